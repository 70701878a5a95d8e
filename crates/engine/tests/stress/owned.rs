//! Tests of timers and operations that outlive what they were started from, and end on any thread,
//! while snapshots remove series and reuse their slots.

use super::while_running;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tachometer::{Buckets, FamilyOf, Histogram, Operations, Registry, Timing, UpDownCounter};
use test_support::{manual_engine, run_isolated};

/// Keeps `item` for a while, and returns one that this thread or another has passed earlier.
fn exchange<T>(places: &[Mutex<Option<T>>], step: u64, item: T) -> Option<T> {
    places[step as usize % places.len()].lock().unwrap().replace(item)
}

#[test]
#[ignore = "slow"]
fn each_owned_timer_is_counted_although_its_series_is_removed_when_idle() {
    run_isolated(|| {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let waits = registry.metric("wait", "Waits.").expire_after(Duration::ZERO);
        let waits = waits.limit(10_000).keys(["key"]).family_of();
        let waits: FamilyOf<Histogram, [String; 1]> = waits.unwrap();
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
                let text = key.to_string();
                let is_owned = key.is_multiple_of(2);
                let handle = if is_owned { waits.member([&text]) } else { waits.handle([&text]) };
                let timer = handle.start_owned();
                drop(handle);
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
#[ignore = "slow"]
fn each_timer_and_guard_of_a_lookup_is_counted_although_idle_series_expire() {
    run_isolated(|| {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let metric = |name| {
            registry
                .metric(name, "By key.")
                .keys(["key"])
                .expire_after(Duration::ZERO)
                .limit(10_000)
        };
        let waits: FamilyOf<Timing, u64> =
            metric("wait").buckets(Buckets::Fixed(&[1.0])).family_of().unwrap();
        let open: FamilyOf<UpDownCounter, u64> = metric("open").family_of().unwrap();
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
                let key = step / 8 % 2_000;
                drop(exchange(&places, step, (waits.at(key).start_owned(), open.at(key).track(1))));
            },
            |_| count(),
        );
        (0..4).for_each(|_| count());
        drop(places);
        (0..6).for_each(|_| count());
        assert_eq!(counted, started);
        // An up-down counter expires only at zero.
        assert_eq!(last.len(), 0);
    });
}

#[test]
#[ignore = "slow"]
fn the_guard_of_a_lookup_never_subtracts_from_the_next_series_of_its_slot() {
    run_isolated(|| {
        // Without an engine, this registry drops a removed series at once.
        let registry = Registry::new();
        let open = registry.metric("open", "By key.").keys(["key"]).family_of();
        let open: FamilyOf<UpDownCounter, u64> = open.unwrap();
        let engine = manual_engine(&Registry::new());
        let (steps, places) = (AtomicU64::new(0), [const { Mutex::new(None) }; 61]);
        let step = || {
            let step = steps.fetch_add(1, Ordering::Relaxed);
            drop(exchange(&places, step, open.at(step % 4).track(1)));
        };
        let mut untouched = Vec::new();
        while_running(200, &step, |_| {
            open.clear();
            engine.refresh();
            let metric = registry.metric("untouched", "Untouched.");
            untouched.push(metric.label("n", untouched.len().to_string()).counter().unwrap());
        });
        drop(places);
        assert!(untouched.iter().all(|counter| counter.value() == 0));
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
