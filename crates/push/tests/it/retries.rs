//! Tests that a server's response causes a retry or drops the payload, and that targets do not
//! delay each other.
//!
//! `Node::step` adds 1 to the counter `n_total` and pushes a snapshot, so the counter's value
//! identifies each payload.

use crate::node::{
    Node, OK, OversizedProtocol, SHORT_DELAY, TIMEOUT, start, text_target, with_short_delays,
};
use std::time::Duration;
use tachometer::{Pusher, Target};
use test_support::loopback::NEVER;
use test_support::loopback::hang;
use test_support::loopback::refusing_address;
use test_support::push::fake::{self, FakeServer, send_text, wait_until};

#[test]
fn server_errors_retry_only_the_failed_payload() {
    let node = Node::new();
    let server = FakeServer::with_handler("127.0.0.1:0", |number, stream| match number {
        1 | 2 => send_text(stream, "HTTP/1.1 500 Oops\r\nContent-Length: 4\r\n\r\noops"),
        _ => send_text(stream, OK),
    });
    let pusher = start(&node, text_target(server.url()));
    for _ in 1..=4 {
        node.step(&pusher);
    }
    wait_until("four payloads", || pusher.status()[0].sent == 4);
    assert_eq!(server.values("n_total"), [1, 2, 2, 2, 3, 4]);
    assert_eq!(node.failures("t", "status"), 2);
    assert_eq!(pusher.status()[0].last_error, None);
}

#[test]
fn retry_after_is_respected() {
    let check = |status: &'static str| {
        let node = Node::new();
        let server = FakeServer::with_handler("127.0.0.1:0", move |number, stream| match number {
            0 => send_text(stream, &format!("HTTP/1.1 {status}\r\nRetry-After: 1\r\n\r\n")),
            _ => send_text(stream, OK),
        });
        let pusher = start(&node, text_target(server.url()));
        node.step(&pusher);
        server.wait_for(2);
        let requests = server.requests();
        let delay = requests[1].at - requests[0].at;
        // The server records a request's time after reading it, so the measured delay can be
        // slightly less than the 1 s of `Retry-After`.
        assert!(delay >= Duration::from_millis(900), "{delay:?}");
        assert_eq!(server.values("n_total"), [1, 1]);
        wait_until("the response", || pusher.status()[0].sent == 1);
    };
    std::thread::scope(|scope| {
        scope.spawn(|| check("429 Slow Down"));
        check("503 Busy");
    });
}

#[test]
fn rejected_payload_is_dropped_and_delivery_continues() {
    let node = Node::new();
    let server = FakeServer::with_handler("127.0.0.1:0", |number, stream| match number {
        0 => send_text(stream, "HTTP/1.1 400 Bad Request\r\n\r\nno"),
        1 => send_text(stream, "HTTP/1.1 301 Moved\r\nLocation: /there\r\n\r\n"),
        _ => send_text(stream, OK),
    });
    let pusher = start(&node, text_target(server.url()));
    node.step(&pusher);
    wait_until("the first response", || pusher.status()[0].dropped == 1);
    let error = pusher.status()[0].last_error.clone().unwrap();
    assert!(error.starts_with("the server answered 400: no; "), "{error}");
    node.step(&pusher);
    wait_until("the second response", || pusher.status()[0].dropped == 2);
    assert!(pusher.status()[0].last_error.as_ref().unwrap().contains("redirect"));
    node.step(&pusher);
    wait_until("the third response", || pusher.status()[0].sent == 1);
    assert_eq!(server.values("n_total"), [1, 2, 3]);
    assert_eq!((node.failures("t", "refused"), node.dropped("t", "refused")), (2, 2));
    // Self-monitoring counters at zero are in snapshots, but are not exported.
    assert_eq!(node.failures("t", "timeout"), 0);
    let requests = server.requests();
    assert!(
        requests[2].body.contains("reason=\"refused\",target=\"t\"} 2\n"),
        "{}",
        requests[2].body
    );
    assert!(requests.iter().all(|request| !request.body.contains("timeout")));
}

#[test]
fn invalid_or_missing_responses_are_retried() {
    for (response, reason) in [
        ("220 mail.example.com ESMTP ready\r\n", "malformed"),
        ("\u{0}\u{1}\u{2}", "malformed"),
        ("HTTP/1.1 200 OK\r\nContent-Le", "closed"),
        ("", "closed"),
    ] {
        let node = Node::new();
        let server = FakeServer::with_handler("127.0.0.1:0", move |number, stream| match number {
            0 => send_text(stream, response),
            _ => send_text(stream, OK),
        });
        let pusher = start(&node, text_target(server.url()));
        node.step(&pusher);
        wait_until("the response", || pusher.status()[0].sent == 1);
        assert_eq!(server.values("n_total"), [1, 1]);
        assert_eq!(node.failures("t", reason), 1, "{response:?}");
    }
}

#[test]
fn status_200_confirms_delivery_even_if_the_body_is_incomplete() {
    let node = Node::new();
    let server = FakeServer::with_handler("127.0.0.1:0", |number, stream| {
        send_text(stream, "HTTP/1.1 200 OK\r\nContent-Length: 1000\r\n\r\nhalf");
        if number == 1 {
            hang();
        }
    });
    let pusher = start(&node, text_target(server.url()).time_limit(TIMEOUT));
    for _ in 1..=3 {
        node.step(&pusher);
    }
    wait_until("the responses", || pusher.status()[0].sent == 3);
    assert_eq!(server.values("n_total"), [1, 2, 3]);
}

#[test]
#[ignore = "slow"]
fn failing_targets_do_not_delay_a_healthy_one() {
    let node = Node::new();
    let hangs = FakeServer::with_handler("127.0.0.1:0", |_, _| hang());
    // This server never reads, so writing a payload larger than the socket buffers blocks.
    let never_reads = FakeServer::start(
        "127.0.0.1:0",
        |_, _| {
            hang();
            false
        },
        |_, _| {},
    );
    // This server sends an incomplete response, one byte at a time, for longer than the timeout.
    let drips = FakeServer::with_handler("127.0.0.1:0", |_, stream| {
        send_text(stream, "HTTP/1.1 100 Continue\r\n");
        for _ in 0..1_000 {
            send_text(stream, "x");
            std::thread::sleep(SHORT_DELAY);
        }
    });
    let floods = FakeServer::with_handler("127.0.0.1:0", |_, stream| {
        let filler = "x".repeat(1 << 20);
        for _ in 0..100 {
            send_text(stream, &filler);
        }
    });
    let good = FakeServer::always_ok("127.0.0.1:0");
    let timeout = Duration::from_millis(400);
    let pusher = Pusher::builder(&node.engine)
        .target("hangs", text_target(hangs.url()).time_limit(timeout))
        .target(
            "deaf",
            with_short_delays(Target::http_with(never_reads.url(), OversizedProtocol))
                .time_limit(timeout),
        )
        .target("drips", text_target(drips.url()).time_limit(timeout))
        .target("floods", text_target(floods.url()).time_limit(timeout))
        .target("down", text_target(format!("http://{}/", refusing_address())))
        .target("nameless", text_target("http://no.such.host.invalid/").time_limit(timeout))
        .target("good", text_target(good.url()))
        // The next two targets never time out. If the pusher waited for either of them, the good
        // target would get nothing.
        .target("stuck", text_target(hangs.url()).time_limit(NEVER))
        .target("unresolved", text_target("http://stuck.invalid/").time_limit(NEVER))
        .resolver(|host, _| {
            if host == "stuck.invalid" {
                hang();
            }
            Err(std::io::Error::other("lookup failed"))
        })
        .flush_within(SHORT_DELAY)
        .start()
        .unwrap();
    for count in 1..=50 {
        node.step(&pusher);
        good.wait_for(count);
    }
    assert_eq!(good.values("n_total"), (1..=50).collect::<Vec<_>>());
    for (target, reason) in [
        ("hangs", "timeout"),
        ("deaf", "timeout"),
        ("drips", "timeout"),
        ("floods", "malformed"),
        ("down", "connect"),
        ("nameless", "resolve"),
    ] {
        wait_until(target, || node.failures(target, reason) >= 2);
        assert_eq!(node.counter("tachometer_push_sent_total", &[("target", target)]), 0);
    }
    assert_eq!(node.counter("tachometer_push_failures_total", &[("target", "good")]), 0);
    // Target 5 is `nameless`.
    assert!(pusher.status()[5].last_error.as_ref().unwrap().contains("name"));
}

#[test]
fn a_large_payload_to_a_slow_reader_arrives_whole() {
    let node = Node::new();
    let server = FakeServer::start(
        "127.0.0.1:0",
        |_, _| {
            std::thread::sleep(Duration::from_millis(300));
            true
        },
        |_, stream| send_text(stream, OK),
    );
    let target = with_short_delays(Target::http_with(server.url(), OversizedProtocol))
        .time_limit(fake::WAIT_TIMEOUT);
    let pusher = start(&node, target.spool(2, 64 << 20));
    node.step(&pusher);
    wait_until("the response", || pusher.status()[0].sent == 1);
    assert_eq!(server.requests()[0].body.len(), 12 << 20);
}
