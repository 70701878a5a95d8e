//! Tests that each snapshot, including the final one, arrives once and in order, even if the host
//! moves to another address.
//!
//! `node.step(&pusher)` increments the counter `n_total` and queues a snapshot for each target.

use crate::node::{Node, SHORT_DELAY, TIMEOUT, start, text_target};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use tachometer::{Engine, Pusher, Registry, TextEncoder};
use test_support::loopback::NEVER;
use test_support::loopback::hang;
use test_support::push::fake::{FakeServer, free_address, wait_until};

#[test]
fn each_snapshot_arrives_once_and_in_order() {
    let (node, server) = (Node::new(), FakeServer::always_ok("127.0.0.1:0"));
    let target = text_target(format!("{}?db=x", server.url())).header("X-Tenant", "a");
    let pusher = start(&node, target.basic_auth("Aladdin", "open sesame"));
    for _ in 1..=20 {
        node.step(&pusher);
    }
    server.wait_for(20);
    assert_eq!(server.values("n_total"), (1..=20).collect::<Vec<_>>());
    let request = &server.requests()[0];
    assert!(request.head.starts_with("POST /push?db=x HTTP/1.1\r\n"), "{}", request.head);
    assert_eq!(request.header("Host"), Some(server.address.to_string().as_str()));
    assert_eq!(request.header("Content-Type"), Some(TextEncoder::CONTENT_TYPE));
    assert_eq!(request.header("X-Tenant"), Some("a"));
    let authorization = request.header("Authorization");
    assert_eq!(authorization, Some("Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ=="));

    wait_until("the last response", || pusher.status()[0].sent == 20);
    let snapshot = node.engine.refresh();
    let labels = [("target", "t")];
    assert_eq!(snapshot.counter_with("tachometer_push_sent_total", &labels), Ok(20));
    assert_eq!(snapshot.counter_with("tachometer_push_failures_total", &labels), Ok(0));
    assert_eq!(snapshot.gauge_with("tachometer_push_spool_entries", &labels), Ok(0.0));
    assert_eq!(snapshot.gauge_with("tachometer_push_spool_bytes", &labels), Ok(0.0));
    let last_success = "tachometer_push_last_success_timestamp_seconds";
    assert!(snapshot.gauge_with(last_success, &labels).unwrap() > 1.7e9);
    let durations = snapshot.histogram_with("tachometer_push_duration_seconds", &labels).unwrap();
    assert_eq!(durations.count(), 20);
}

#[test]
fn the_last_snapshot_is_flushed_exactly_once() {
    for stop_engine_first in [true, false] {
        let (node, server) = (Node::new(), FakeServer::always_ok("127.0.0.1:0"));
        let target = text_target(server.url()).every(Duration::from_secs(3600));
        let pusher = start(&node, target);
        node.count.add(7);
        if stop_engine_first {
            node.engine.stop();
        }
        let flush = pusher.stop();
        assert!(flush.is_complete());
        assert_eq!(flush.targets[0].sent, 1);
        assert_eq!(pusher.stop(), flush);
        drop(pusher);
        node.engine.stop();
        assert_eq!(server.values("n_total"), [7]);
    }
}

#[test]
fn background_snapshots_arrive_at_most_once_and_include_the_final_one() {
    let registry = Registry::new();
    let count = registry.counter("n_total", "Counted.").unwrap();
    let engine = || Engine::builder().registry(&registry).interval(SHORT_DELAY).start().unwrap();
    let first = engine();
    let server = FakeServer::always_ok("127.0.0.1:0");
    let pusher = Pusher::builder(&first).target("t", text_target(server.url())).start().unwrap();
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                for round in 1..=5 {
                    for _ in 0..10 {
                        count.add(3);
                    }
                    server.wait_for(round);
                }
            });
        }
    });
    // The pusher does not keep the engine alive, so a second engine can use the registry.
    drop(first);
    let second = engine();
    count.add(1_000);
    second.refresh();
    assert!(pusher.stop().is_complete());
    let values = server.values("n_total");
    assert!(values.is_sorted() && values.len() > 2, "{values:?}");
    // The total is 4 threads * 50 updates * 3. The extra 1,000 appears only in the second engine's
    // snapshots, which are not pushed.
    assert_eq!(values.last(), Some(&600));
    let generations = server.values("tachometer_generations_total");
    assert!(generations.is_sorted_by(|a, b| a < b), "{generations:?}");
}

#[test]
fn already_pushed_snapshot_is_not_flushed_again() {
    let (node, server) = (Node::new(), FakeServer::always_ok("127.0.0.1:0"));
    let pusher = start(&node, text_target(server.url()));
    node.count.inc();
    node.engine.stop();
    server.wait_for(1);
    wait_until("the response", || pusher.status()[0].sent == 1);
    assert!(pusher.stop().is_complete());
    assert_eq!(server.values("n_total"), [1]);
}

#[test]
fn flush_to_a_silent_target_times_out_and_reports_the_backlog() {
    let node = Node::new();
    let silent = FakeServer::with_handler("127.0.0.1:0", |_, _| hang());
    let good = FakeServer::always_ok("127.0.0.1:0");
    let pusher = Pusher::builder(&node.engine)
        .target("silent", text_target(silent.url()).every(NEVER).time_limit(NEVER))
        .target("good", text_target(good.url()).every(Duration::from_secs(3600)))
        .flush_within(TIMEOUT)
        .start()
        .unwrap();
    node.count.inc();
    let started = Instant::now();
    let flush = pusher.stop();
    assert!(started.elapsed() >= TIMEOUT);
    assert!(!flush.is_complete());
    assert_eq!((flush.targets[0].waiting, flush.targets[1].waiting), (1, 0));
    assert_eq!(good.values("n_total"), [1]);
    assert_eq!(node.dropped("silent", "shutdown"), 1);
    assert_eq!(node.dropped("good", "shutdown"), 0);
}

#[test]
fn names_are_looked_up_again_when_a_host_has_moved() {
    let node = Node::new();
    let (first, second) =
        (FakeServer::always_ok("127.0.0.1:0"), FakeServer::always_ok("127.0.0.1:0"));
    let (old, new) = (first.address, second.address);
    let lookups = Arc::new(AtomicUsize::new(0));
    let lookup_count = lookups.clone();
    let pusher = Pusher::builder(&node.engine)
        .target("t", text_target("http://store.example/push"))
        .resolver(move |host, port| {
            assert_eq!((host, port), ("store.example", 80));
            // Nothing listens at the first address, so the pusher must go on to the second.
            Ok(vec![
                free_address(),
                if lookup_count.fetch_add(1, Ordering::SeqCst) == 0 { old } else { new },
            ])
        })
        .start()
        .unwrap();
    for _ in 1..=3 {
        node.step(&pusher);
    }
    wait_until("three payloads", || pusher.status()[0].sent == 3);
    assert_eq!(lookups.load(Ordering::SeqCst), 1);
    drop(first);
    for _ in 4..=6 {
        node.step(&pusher);
    }
    wait_until("six payloads", || pusher.status()[0].sent == 6);
    assert_eq!(second.values("n_total"), [4, 5, 6]);
    assert_eq!(lookups.load(Ordering::SeqCst), 2);
}

#[test]
fn unresponsive_address_is_tried_only_once() {
    let node = Node::new();
    let silent = FakeServer::with_handler("127.0.0.1:0", |_, _| hang());
    let good = FakeServer::always_ok("127.0.0.1:0");
    let both = vec![silent.address, good.address];
    let target = text_target("http://store.example/push").time_limit(TIMEOUT);
    let pusher = Pusher::builder(&node.engine).target("t", target);
    let pusher = pusher.resolver(move |_, _| Ok(both.clone())).start().unwrap();
    for sent in 1..=5 {
        node.step(&pusher);
        wait_until("a payload", || pusher.status()[0].sent == sent);
    }
    assert_eq!(good.values("n_total"), [1, 2, 3, 4, 5]);
    assert_eq!(node.failures("t", "timeout"), 1);
}
