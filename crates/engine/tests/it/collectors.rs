//! The series that a callback of `Registry::collect` writes are published together when it returns.

use crate::degraded::problems;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex, mpsc};
use std::time::{Duration, Instant};
use tachometer::{Collector, Engine, Registry};
use tachometer_engine::limits::MAX_COLLECTED_AGE;
use test_support::loopback::wait_until;
use test_support::manual_engine;

/// Starts an engine that runs callbacks on threads, but takes snapshots only on request.
fn threaded_engine(registry: &Registry) -> Engine {
    Engine::builder().registry(registry).interval(Duration::from_secs(3_600)).start().unwrap()
}

/// Adds the collector `shards`. Each call writes the gauge `first`, blocks until it is sent a total,
/// and then writes that total. `first` is the number of the call.
fn add_gated_collector(registry: &Registry) -> (Collector, mpsc::Sender<f64>) {
    let (sender, receiver) = mpsc::channel();
    let (receiver, calls) = (Mutex::new(receiver), AtomicU64::new(1));
    let collector = registry.collect("shards", move |series| {
        series.gauge("first", "First.", &[], calls.fetch_add(1, SeqCst) as f64);
        let total = receiver.lock().unwrap().recv();
        if let Ok(total) = total {
            series.counter("written_total", "Bytes.", &[], total);
        }
    });
    (collector, sender)
}

#[test]
fn a_total_keeps_its_identity_whatever_the_order_of_its_labels() {
    let (registry, total) = (Registry::new(), Arc::new(AtomicU64::new(1_000_000)));
    let source = total.clone();
    registry.collect("shards", move |series| {
        let total = source.load(SeqCst);
        let mut labels = [("shard", "1"), ("disk", "a")];
        labels.rotate_left((total / 10 % 2) as usize);
        series.counter("written_total", "Bytes.", &labels, total as f64);
    });
    let engine = manual_engine(&registry);
    let mut earlier = engine.refresh();
    for _ in 0..4 {
        let expected = total.fetch_add(10, SeqCst) + 10;
        let later = engine.refresh();
        assert_eq!(later.counter("written_total"), Ok(expected));
        assert_eq!(later.since(&earlier).counter("written_total"), Ok(10));
        earlier = later;
    }
    assert_eq!(problems(&engine), [""; 0]);
}

#[test]
fn a_series_that_is_not_written_ends() {
    let (registry, peers) = (Registry::new(), Arc::new(Mutex::new(vec![("a", 1.0), ("b", 2.0)])));
    let source = peers.clone();
    registry.collect("peers", move |series| {
        for &(peer, lag) in source.lock().unwrap().iter() {
            series.gauge("lag", "Lag.", &[("peer", peer)], lag);
        }
    });
    let engine = manual_engine(&registry);
    assert_eq!(engine.refresh().gauge("lag"), Ok(3.0));
    *peers.lock().unwrap() = vec![("b", 5.0)];
    let now = engine.refresh();
    assert!(now.gauge_with("lag", &[("peer", "a")]).is_err());
    assert_eq!(now.gauge("lag"), Ok(5.0));
}

#[test]
fn a_call_that_panics_publishes_nothing_and_totals_resume_afterwards() {
    let (registry, total) = (Registry::new(), Arc::new(AtomicU64::new(100)));
    let source = total.clone();
    registry.collect("shards", move |series| {
        let total = source.load(SeqCst);
        series.counter("written_total", "Bytes.", &[], total as f64);
        assert_ne!(total, 105, "on purpose");
    });
    let engine = manual_engine(&registry);
    let before = engine.refresh();
    total.store(105, SeqCst);
    assert!(engine.refresh().counter("written_total").is_err());
    total.store(110, SeqCst);
    assert_eq!(engine.refresh().since(&before).counter("written_total"), Ok(10));
}

#[test]
fn an_invalid_series_is_reported_and_the_others_are_published() {
    let registry = Registry::new();
    registry.collect("queues", |series| {
        series.gauge("", "No name.", &[], 1.0);
        series.gauge("length", "Length.", &[], 2.0);
    });
    let engine = manual_engine(&registry);
    assert_eq!(engine.refresh().gauge("length"), Ok(2.0));
    assert!(problems(&engine).iter().any(|problem| problem.contains("a series is omitted")));
}

#[test]
fn a_slow_collector_shows_its_last_complete_result() {
    let registry = Registry::new();
    let (_, sender) = add_gated_collector(&registry);
    let engine = threaded_engine(&registry);
    assert!(engine.refresh().gauge("first").is_err(), "the first call has not returned");
    sender.send(7.0).unwrap();
    wait_until("the late result", || engine.refresh().counter("written_total") == Ok(7));
    // The second call has written `first` too, but has not returned.
    let now = engine.refresh();
    assert_eq!((now.gauge("first"), now.counter("written_total")), (Ok(1.0), Ok(7)));
}

#[test]
fn a_blocked_collector_is_named_and_its_series_are_left_out_until_it_returns() {
    let registry = Registry::new();
    let (_, sender) = add_gated_collector(&registry);
    let engine = threaded_engine(&registry);
    let start = Instant::now();
    sender.send(100.0).unwrap();
    wait_until("the first result", || engine.refresh().counter("written_total") == Ok(100));
    let before = engine.snapshot();
    wait_until("the series are left out", || engine.refresh().counter("written_total").is_err());
    assert!(start.elapsed() >= MAX_COLLECTED_AGE);
    assert!(problems(&engine).iter().any(|problem| problem.ends_with(": shards")));
    sender.send(110.0).unwrap();
    wait_until("the next result", || engine.refresh().counter("written_total") == Ok(110));
    assert_eq!(engine.refresh().since(&before).counter("written_total"), Ok(10));
}

#[test]
fn unregistering_a_blocked_collector_or_its_scope_ends_its_series() {
    for is_whole_scope in [false, true] {
        let registry = Registry::new();
        let scope = registry.scope([("node", "n1")]).unwrap();
        let (collector, sender) = add_gated_collector(&scope);
        let engine = threaded_engine(&registry);
        let total = || engine.refresh().counter_with("written_total", &[("node", "n1")]);
        sender.send(7.0).unwrap();
        wait_until("the first result", || total() == Ok(7));
        // This snapshot leaves the second call blocked.
        engine.refresh();
        if is_whole_scope {
            scope.unregister();
        } else {
            collector.unregister();
        }
        wait_until("the series end", || total().is_err());
        sender.send(8.0).unwrap();
        wait_until("the blocked call returns", || {
            assert!(total().is_err());
            !problems(&engine).iter().any(|problem| problem.ends_with(": shards"))
        });
    }
}

#[test]
fn a_total_that_is_negative_or_not_finite_is_left_out() {
    let registry = Registry::new();
    registry.collect("shards", |series| {
        for (shard, total) in [("a", -1.0), ("b", f64::NAN), ("c", f64::INFINITY), ("d", 4.0)] {
            series.counter("written_total", "Bytes.", &[("shard", shard)], total);
        }
    });
    let engine = manual_engine(&registry);
    let now = engine.refresh();
    let series = now.series().filter(|series| series.definition.name == "written_total");
    assert_eq!((series.count(), now.counter("written_total")), (1, Ok(4)));
    let problems = problems(&engine);
    let is_named = |it: &String| it.contains("3 series") && it.contains(r#""written_total" is -1"#);
    assert!(problems.iter().any(is_named), "{problems:?}");
}

#[test]
fn a_metric_beyond_the_limit_keeps_the_series_that_it_had() {
    let (registry, first) = (Registry::new(), AtomicU64::new(3));
    registry.configure(tachometer::RegistrySettings::new().family_limit(2)).unwrap();
    registry.collect("peers", move |series| {
        for peer in first.fetch_sub(1, SeqCst)..5 {
            series.gauge("lag", "Lag.", &[("peer", &peer.to_string())], peer as f64);
        }
        series.gauge("other", "Other.", &[], 1.0);
    });
    let engine = manual_engine(&registry);
    for _ in 0..2 {
        let now = engine.refresh();
        let lags = ["3", "4"].map(|peer| now.gauge_with("lag", &[("peer", peer)]));
        assert_eq!((now.len(), lags), (3, [Ok(3.0), Ok(4.0)]));
    }
    assert!(problems(&engine).iter().any(|problem| problem.contains(r#"metric "lag""#)));
}

#[test]
fn a_large_collected_metric_is_warned_about_once() {
    let stderr = test_support::process::isolated_stderr(|| {
        let registry = Registry::new();
        registry.collect("queues", |series| {
            for queue in 0..1_000 {
                series.gauge(
                    "depth",
                    "Jobs.",
                    &[("kind", "a"), ("queue", &queue.to_string())],
                    1.0,
                );
            }
        });
        let engine = manual_engine(&registry);
        (0..2).for_each(|_| drop(engine.refresh()));
    });
    let Some(stderr) = stderr else { return };
    let warning = r#""depth" has 1000 series, and its label "queue" has the most values"#;
    assert_eq!(stderr.matches(warning).count(), 1, "{stderr}");
}
