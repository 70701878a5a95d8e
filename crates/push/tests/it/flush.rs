//! Tests of flushing without stopping, and of what a flush waits for.

use crate::node::{Node, OK};
use std::sync::atomic::{AtomicUsize, Ordering};
use tachometer::{Pusher, Target, TextEncoder};
use test_support::loopback::{NEVER, free_address, hang, refusing_address};
use test_support::push::fake::{FakeServer, send_text, wait_until};

/// Returns a target that only a flush pushes to, and that never retries by itself.
fn idle_target(url: String) -> Target {
    Target::http(url, TextEncoder::new()).every(NEVER).retry(NEVER, NEVER).time_limit(NEVER)
}

fn start(node: &Node, target: Target) -> Pusher {
    Pusher::builder(&node.engine).target("t", target).flush_within(NEVER).start().unwrap()
}

#[test]
fn each_flush_delivers_the_updates_before_it() {
    let (node, server) = (Node::new(), FakeServer::always_ok("127.0.0.1:0"));
    let pusher = start(&node, idle_target(server.url()));
    for count in 1..=3 {
        node.count.inc();
        assert!(pusher.flush().is_complete());
        assert_eq!(server.values("n_total"), Vec::from_iter(1..=count));
    }
    let last = pusher.stop();
    assert_eq!(pusher.flush(), last);
}

/// Starts a server that refuses the request with this number, and accepts all others.
fn server_that_refuses(refused: usize) -> FakeServer {
    FakeServer::with_handler("127.0.0.1:0", move |number, stream| {
        send_text(stream, if number == refused { "HTTP/1.1 400 Bad Request\r\n\r\n" } else { OK });
    })
}

#[test]
fn only_the_flush_whose_payload_is_refused_is_incomplete() {
    for refused in 0..3 {
        let (node, server) = (Node::new(), server_that_refuses(refused));
        let pusher = start(&node, idle_target(server.url()));
        let results = [pusher.flush(), pusher.flush(), pusher.stop()].map(|it| it.is_complete());
        assert_eq!(results, [0, 1, 2].map(|number| number != refused));
    }
}

#[test]
fn a_flush_is_incomplete_if_its_snapshot_was_refused_before_the_call() {
    let (node, server) = (Node::new(), server_that_refuses(0));
    let pusher = start(&node, crate::node::text_target(server.url()));
    node.engine.stop();
    wait_until("the refusal", || pusher.status()[0].dropped == 1);
    assert!(!pusher.flush().is_complete() && !pusher.stop().is_complete());
}

#[test]
fn concurrent_flushes_all_return_after_their_update_has_arrived() {
    let (node, server) = (Node::new(), FakeServer::always_ok("127.0.0.1:0"));
    let pusher = start(&node, idle_target(server.url()));
    let counted = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| {
                node.count.inc();
                let at_least = counted.fetch_add(1, Ordering::SeqCst) as u64 + 1;
                assert!(pusher.flush().is_complete());
                assert!(server.values("n_total").last() >= Some(&at_least));
            });
        }
    });
}

#[test]
fn a_flush_includes_a_series_that_has_replaced_a_removed_one() {
    let (node, server) = (Node::new(), FakeServer::always_ok("127.0.0.1:0"));
    let pusher = start(&node, idle_target(server.url()));
    let scope = node.engine.registry().scope([("peer", "a")]).unwrap();
    scope.counter("sent_total", "Sent.").unwrap().add(5);
    scope.unregister();
    node.engine.refresh();
    node.engine.refresh();
    scope.counter("sent_total", "Sent.").unwrap().add(2);
    assert!(pusher.flush().is_complete());
    assert_eq!(server.values(r#"sent_total{peer="a"}"#), [5, 2]);
}

#[test]
fn a_flush_that_times_out_keeps_its_payload() {
    let node = Node::new();
    let server = FakeServer::with_handler("127.0.0.1:0", |_, _| hang());
    let builder = Pusher::builder(&node.engine).target("t", idle_target(server.url()));
    let pusher = builder.flush_within(crate::node::SHORT_DELAY).start().unwrap();
    let status = &pusher.flush().targets[0];
    assert_eq!((status.waiting, status.dropped), (1, 0));
}

#[test]
fn a_flush_does_not_wait_for_a_refusing_target_and_the_next_one_catches_up() {
    let (node, address) = (Node::new(), free_address());
    let pusher = start(&node, idle_target(format!("http://{address}")));
    node.count.inc();
    assert!(!pusher.flush().is_complete());
    let server = FakeServer::always_ok(&address.to_string());
    node.count.inc();
    assert!(pusher.flush().is_complete());
    assert_eq!(server.values("n_total"), [1, 2]);
}

#[test]
fn stopping_waits_for_a_busy_target_but_not_for_a_refusing_one() {
    let node = Node::new();
    let busy = FakeServer::with_handler("127.0.0.1:0", |number, stream| {
        send_text(stream, if number < 3 { "HTTP/1.1 503 Busy\r\n\r\n" } else { OK });
    });
    let pusher = Pusher::builder(&node.engine)
        .target("busy", crate::node::text_target(busy.url()).every(NEVER))
        .target("http", idle_target(format!("http://{}", refusing_address())))
        .target("lines", Target::graphite(refusing_address().to_string()).every(NEVER))
        .flush_within(NEVER)
        .start()
        .unwrap();
    let targets = pusher.stop().targets;
    let outcomes = Vec::from_iter(targets.iter().map(|target| (target.sent, target.dropped)));
    assert_eq!(outcomes, [(1, 0), (0, 1), (0, 1)]);
}

#[test]
fn stopping_finds_a_server_that_has_moved() {
    let (node, server) = (Node::new(), FakeServer::always_ok("127.0.0.1:0"));
    let (addresses, lookups) = ([refusing_address(), server.address], AtomicUsize::new(0));
    let pusher = Pusher::builder(&node.engine)
        .target("t", idle_target("http://store.test".to_owned()))
        .resolver(move |_, _| Ok(vec![addresses[lookups.fetch_add(1, Ordering::SeqCst).min(1)]]))
        .flush_within(NEVER)
        .start()
        .unwrap();
    node.count.inc();
    assert!(pusher.stop().is_complete());
    assert_eq!(server.values("n_total"), [1]);
}
