//! Tests of timers and operations that outlive what they were started from, and end on any thread,
//! while snapshots remove series and reuse their slots.

use super::while_running;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tachometer::{Family, Histogram, Operations, Registry};
use test_support::{manual_engine, run_isolated};

/// Keeps `item` for a while, and returns one that this thread or another has passed earlier.
fn exchange<T>(places: &[Mutex<Option<T>>], step: u64, item: T) -> Option<T> {
    places[step as usize % places.len()].lock().unwrap().replace(item)
}

#[test]
fn each_owned_timer_is_counted_although_its_series_is_removed_when_idle() {
    run_isolated(|| {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let waits = registry.metric("wait", "Waits.").expire_after(Duration::ZERO);
        let waits = waits.limit(10_000).family(["key"]);
        let waits: Family<Histogram, 1> = waits.unwrap();
        let (steps, places) = (AtomicU64::new(0), [const { Mutex::new(None) }; 61]);
        let (mut last, mut counted) = (engine.refresh(), 0);
        let mut count = || {
            let now = engine.refresh();
            counted += now.since(&last).histogram("wait").map_or(0, |new| new.count());
            last = now;
        };
        let started = while_running(
            100,
            &|| {
                let step = steps.fetch_add(1, Ordering::Relaxed);
                // Only its timers keep a series, and each key rests for most of the time.
                let key = step / 8 % 2_000;
                let handle = if key.is_multiple_of(2) { Family::member } else { Family::handle };
                let timer = handle(&waits, [&key.to_string()]).start_owned();
                drop(exchange(&places, step, timer));
            },
            |_| count(),
        );
        // The timers that are left see several sweeps before they end.
        (0..4).for_each(|_| count());
        drop(places);
        count();
        assert_eq!(counted, started);
    });
}

#[test]
fn a_timer_never_records_in_the_next_series_of_its_slot() {
    run_isolated(|| {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let (steps, places) = (AtomicU64::new(0), [const { Mutex::new(None) }; 1_021]);
        let mut untimed = Vec::new();
        let step = || {
            let step = steps.fetch_add(1, Ordering::Relaxed);
            let scope = registry.scope([("step", step.to_string())]).unwrap();
            let timer = scope.histogram("timed", "Timed.").unwrap().start_owned();
            scope.unregister();
            drop(exchange(&places, step, timer));
            // Do not run out of slots while a snapshot is slow.
            if step.is_multiple_of(256) {
                engine.refresh();
            }
        };
        while_running(50, &step, |_| {
            let metric = registry.metric("untimed", "Untimed.");
            untimed.push(metric.label("n", untimed.len().to_string()).histogram().unwrap());
            engine.refresh();
        });
        drop(places);
        assert!(untimed.iter().all(|histogram| histogram.count() == 0));
    });
}

#[test]
fn an_owned_operation_ends_only_itself_after_its_tracker_is_gone() {
    run_isolated(|| {
        let engine = manual_engine(&Registry::new());
        let (steps, places) = (AtomicU64::new(0), [const { Mutex::new(None) }; 61]);
        let step = || {
            let step = steps.fetch_add(1, Ordering::Relaxed);
            // A table that was freed too early would be this one now.
            let tracker = Operations::with_capacity(1);
            let operation = tracker.start().into_owned();
            let own = tracker.start();
            drop(exchange(&places, step, Operations::with_capacity(1).start().into_owned()));
            assert_eq!(tracker.count(), 2);
            drop((operation, own));
            assert_eq!(tracker.count(), 0);
        };
        assert!(while_running(100, &step, |_| drop(engine.refresh())) > 0);
    });
}
