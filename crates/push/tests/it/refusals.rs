//! Tests that no payload holds back the later ones, and that an outage loses nothing.
//!
//! `Node::step` adds 1 to the counter `n_total` and pushes a snapshot, so the counter's value
//! identifies each payload.

use crate::node::{Node, OVER_SERIES_LIMIT, start, text_target};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tachometer::Pusher;
use tachometer_engine::runtime::EngineExt as _;
use test_support::push::fake::{FakeServer, send_text, wait_until};

/// Starts a server that responds with the status that `status_of` returns for the payload.
fn server(status_of: impl Fn(u64) -> u16 + Send + Sync + 'static) -> Arc<FakeServer> {
    server_saying("", status_of)
}

/// Like [`server`], with `message` as the body of each response.
fn server_saying(
    message: &'static str,
    status_of: impl Fn(u64) -> u16 + Send + Sync + 'static,
) -> Arc<FakeServer> {
    let cell = Arc::new(OnceLock::<Weak<FakeServer>>::new());
    let this = cell.clone();
    let server = Arc::new(FakeServer::with_handler("127.0.0.1:0", move |number, stream| {
        let Some(value) = this.wait().upgrade().map(|it| it.values("n_total")[number]) else {
            return;
        };
        send_text(stream, &format!("HTTP/1.1 {} X\r\n\r\n{message}", status_of(value)));
    }));
    cell.set(Arc::downgrade(&server)).unwrap();
    server
}

#[test]
fn a_limit_on_series_gives_each_payload_its_turn() {
    let server = server_saying(OVER_SERIES_LIMIT, |value| if value < 20 { 429 } else { 200 });
    let node = Node::new();
    let pusher = start(&node, text_target(server.url()));
    for _ in 1..20 {
        node.step(&pusher);
    }
    wait_until("the refusals", || server.requests().len() >= 19);
    let problems = node.engine.handle().degradations();
    assert!(
        problems.iter().any(|it| it.what.contains("data is dropped: an attempt failed for good"))
    );

    node.step(&pusher);
    wait_until("the last payload to be accepted", || pusher.status()[0].sent == 1);
    assert_eq!(server.values("n_total"), Vec::from_iter(1..=20));
    assert_eq!(pusher.status()[0].dropped, 19);
}

#[test]
fn a_payload_that_breaks_the_server_is_dropped_once_the_next_is_accepted() {
    let (node, server) = (Node::new(), server(|value| if value == 2 { 500 } else { 200 }));
    let pusher = start(&node, text_target(server.url()));
    for _ in 1..=5 {
        node.step(&pusher);
    }
    wait_until("the other payloads", || pusher.status()[0].sent == 4);
    let mut values = server.values("n_total");
    values.dedup();
    assert_eq!(values, [1, 2, 3, 4, 5]);
    assert_eq!((pusher.status()[0].waiting, pusher.status()[0].dropped), (0, 1));
}

#[test]
fn several_payloads_in_a_row_that_break_the_server_give_way() {
    for last in [3, 9] {
        let server = server(move |value| if (2..=last).contains(&value) { 500 } else { 200 });
        let node = Node::new();
        let pusher = start(&node, text_target(server.url()));
        for _ in 1..=last + 2 {
            node.step(&pusher);
        }
        wait_until("the other payloads", || pusher.status()[0].sent == 3);
        assert!(server.values("n_total").ends_with(&[last + 1, last + 2]));
        assert_eq!((pusher.status()[0].waiting, pusher.status()[0].dropped), (0, last - 1));
    }
}

#[test]
fn a_declined_payload_does_not_keep_the_final_one_back() {
    for status in [429, 500] {
        let message = if status == 429 { OVER_SERIES_LIMIT } else { "" };
        let server = server_saying(message, move |value| if value == 1 { status } else { 200 });
        let node = Node::new();
        // Ten attempts would take longer than the flush.
        let backoff = Duration::from_secs(1);
        let target = text_target(server.url()).retry(backoff, backoff);
        let pusher = Pusher::builder(&node.engine).target("t", target).flush_within(4 * backoff);
        let pusher = pusher.start().unwrap();
        node.step(&pusher);
        node.step(&pusher);
        pusher.stop();
        assert!(server.values("n_total").contains(&2), "{status}");
    }
}

#[test]
fn a_long_outage_loses_nothing() {
    for status in [429, 500, 503] {
        let node = Node::new();
        let is_down = Arc::new(AtomicBool::new(true));
        let (may_recover, down) = (Arc::new(AtomicBool::new(false)), is_down.clone());
        let recover = may_recover.clone();
        let server = server(move |value| {
            if value == 1 && recover.load(Ordering::SeqCst) {
                down.store(false, Ordering::SeqCst);
            }
            if down.load(Ordering::SeqCst) { status } else { 200 }
        });
        let pusher = start(&node, text_target(server.url()));
        for _ in 1..=5 {
            node.step(&pusher);
        }
        server.wait_for(30);
        assert_eq!(pusher.status()[0].dropped, 0, "{status}");
        may_recover.store(true, Ordering::SeqCst);
        wait_until("all payloads", || pusher.status()[0].waiting == 0);
        assert!(server.values("n_total").ends_with(&[1, 2, 3, 4, 5]), "{status}");
        assert_eq!((pusher.status()[0].sent, pusher.status()[0].dropped), (5, 0));
    }
}

#[test]
#[cfg(target_os = "linux")]
fn pushes_to_a_hostname_go_on_at_the_limit_on_threads() {
    use std::io::Read as _;
    test_support::process::run_isolated(|| {
        let receiver = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = format!("localhost:{}", receiver.local_addr().unwrap().port());
        // This server needs no thread for a connection.
        std::thread::spawn(move || {
            for stream in receiver.incoming() {
                _ = stream.unwrap().read_to_end(&mut Vec::new());
            }
        });
        let node = Node::new();
        let target = crate::node::with_short_delays(tachometer::Target::graphite(address));
        let pusher = start(&node, target);
        // SAFETY: The pointer is valid for the call, and no other test runs in this process.
        unsafe {
            libc::setrlimit(libc::RLIMIT_NPROC, &libc::rlimit { rlim_cur: 1, rlim_max: 1 });
            // The limit does not apply to root.
            libc::setuid(65_534);
        }
        assert!(std::thread::Builder::new().spawn(|| ()).is_err(), "the limit applies");
        node.step(&pusher);
        wait_until("delivery", || pusher.status()[0].sent == 1);
    });
}
