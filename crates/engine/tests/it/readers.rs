//! Readers can wait for a condition, share one snapshot between concurrent refreshes, and keep
//! snapshots indefinitely.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::time::Duration;
use tachometer::{Engine, Error, ManualClock, Registry, TextEncoder};
use test_support::process::{thread_id, wait_until_blocked};
use test_support::{manual_engine, manual_engine_with_clock};

#[test]
fn wait_for_returns_on_the_condition_or_the_timeout() {
    let registry = Registry::new();
    let counter = registry.counter("count_total", "Counted.").unwrap();
    let builder = Engine::builder().registry(&registry).interval(Duration::from_millis(2));
    let engine = builder.start().unwrap();
    let timeout = Duration::from_secs(60);
    std::thread::scope(|scope| {
        let waiter = scope.spawn(|| {
            engine
                .wait_for(timeout, |now| now.counter("count_total").is_ok_and(|count| count >= 10))
        });
        for _ in 0..10 {
            let previous = engine.snapshot().generation();
            engine.wait_for(timeout, |now| now.generation() > previous).unwrap();
            counter.inc();
        }
        let matching = waiter.join().unwrap().expect("a periodic snapshot meets the condition");
        assert!(matching.counter("count_total").unwrap() >= 10);
    });
    let short_timeout = Duration::from_millis(20);
    let error = engine.wait_for(short_timeout, |_| false).unwrap_err();
    assert_eq!(error, Error::TimedOut(short_timeout));
    assert!(error.to_string().contains("20ms"), "{error}");
    assert!(engine.wait_for(Duration::ZERO, |_| false).is_err());
    let latest =
        engine.wait_for(Duration::MAX, |_| true).expect("the latest snapshot meets the condition");
    assert!(latest.generation() > 0);
}

#[test]
fn the_condition_of_wait_for_may_refresh_the_engine() {
    let registry = Registry::new();
    let counter = registry.counter("count_total", "Counted.").unwrap();
    let engine = manual_engine(&registry);
    let matching = engine.wait_for(Duration::from_secs(60), |previous| {
        counter.inc();
        engine.refresh();
        previous.counter("count_total").is_ok_and(|count| count >= 3)
    });
    assert_eq!(matching.unwrap().counter("count_total").unwrap(), 3);
}

#[test]
fn concurrent_refreshes_share_a_snapshot() {
    const READERS: u64 = 16;
    let registry = Registry::new();
    let counter = registry.counter("count_total", "Counted.").unwrap();
    let (entered, has_entered) = mpsc::channel();
    let (resume, resumed) = mpsc::channel::<()>();
    let resumed = std::sync::Mutex::new(resumed);
    let slow = registry.metric("slow", "Read in a generation that takes its time.");
    slow.gauge_from(move || {
        let _ = entered.send(());
        // Block until `resume` is dropped. Later calls return immediately.
        let _ = resumed.lock().unwrap().recv();
        1.0
    })
    .unwrap();
    let engine = manual_engine(&registry);
    let requests = AtomicU64::new(0);
    let (thread_ids, threads) = mpsc::channel();
    std::thread::scope(|scope| {
        let first = scope.spawn(|| engine.refresh());
        has_entered.recv().unwrap();
        let readers: Vec<_> = (0..READERS)
            .map(|_| {
                scope.spawn(|| {
                    counter.inc();
                    let minimum = requests.fetch_add(1, Ordering::AcqRel) + 1;
                    thread_ids.send(thread_id()).unwrap();
                    let now = engine.refresh();
                    assert!(
                        now.counter("count_total").unwrap() >= minimum,
                        "earlier updates must be visible"
                    );
                    now.generation()
                })
            })
            .collect();
        threads.iter().take(READERS as usize).for_each(wait_until_blocked);
        drop(resume);
        assert_eq!(first.join().unwrap().generation(), 1);
        let generations: Vec<_> = readers.into_iter().map(|r| r.join().unwrap()).collect();
        let last = generations.iter().max().expect("there are readers");
        assert!(*last < READERS, "requests were not coalesced: {generations:?}");
    });
    assert_eq!(engine.refresh().counter("count_total").unwrap(), READERS);
}

#[test]
fn a_snapshot_outlives_its_engine_and_registry() {
    let clock = ManualClock::at(Duration::from_secs(1_000));
    let registry = Registry::new();
    registry.counter("count_total", "Counted.").unwrap().add(6);
    registry.histogram("values", "Values.").unwrap().record(77);
    let engine = manual_engine_with_clock(&registry, &clock);
    clock.advance(Duration::from_secs(5));
    let snapshot = engine.refresh();
    drop(engine);
    drop(registry);
    // New series reuse the storage of the dropped ones.
    let next = Registry::new();
    next.counter("other_total", "Another.").unwrap().add(1_000);
    next.histogram("others", "Others.").unwrap().record(1);
    manual_engine(&next).refresh();
    manual_engine(&next).refresh();
    assert_eq!(snapshot.counter("count_total").unwrap(), 6);
    assert_eq!(snapshot.histogram("values").unwrap().max(), Some(77));
    assert_eq!(snapshot.unix_time(), Duration::from_secs(1_005));
    assert_eq!(snapshot.elapsed(), Duration::from_secs(5));
    let mut body = Vec::new();
    TextEncoder::new().encode(&snapshot, &mut body);
    let samples = test_support::text_format::parse(std::str::from_utf8(&body).unwrap());
    assert_eq!(test_support::text_format::value(&samples, "count_total", &[]), Some("6"));
}

#[test]
fn before_the_first_snapshot_there_is_an_empty_one() {
    let registry = Registry::new();
    registry.counter("count_total", "Counted.").unwrap().inc();
    let engine = manual_engine(&registry);
    let initial = engine.snapshot();
    assert_eq!((initial.generation(), initial.len()), (0, 0));
    assert!(initial.is_empty() && initial.is_complete());
    let error = initial.counter("count_total").unwrap_err();
    assert!(matches!(error, Error::NoSuchSeries { .. }), "{error}");
    assert_eq!(engine.refresh().generation(), 1);
    assert_eq!(engine.refresh().generation(), 2);
    assert_eq!(engine.snapshot().generation(), 2);
}
