//! Tests how snapshots show metrics of the `prometheus` replacement (`ours14`) that are reset,
//! refilled or registered again.

use crate::engine::included_registry;
use ours14::*;
use std::time::Duration;
use tachometer::{History, ManualClock};
use tachometer_engine::columns::{Cursor, LabelSums, SnapshotExt as _, SumOver, Tracked};
use tachometer_engine::runtime::EngineExt as _;

#[test]
fn resetting_and_refilling_a_metric_counts_only_the_net_increase() {
    let (registry, target) = (Registry::new(), tachometer_engine::Registry::new());
    registry.include_in(&target);
    let clock = ManualClock::at(Duration::from_secs(1_000));
    let engine = test_support::manual_engine_with_clock(&target, &clock);
    let history = History::builder().start(&engine).unwrap();
    let single = register_int_counter_with_registry!("one", "Help.", registry).unwrap();
    let vector = register_counter_vec_with_registry!("many", "Help.", &["k"], registry).unwrap();
    let sizes = register_histogram_vec_with_registry!("sizes", "Help.", &["k"], registry).unwrap();
    let mut handles = Vec::new();
    // Copies an external total the way many exporters do, by resetting each metric and adding the
    // whole total. Does so one to three times, and then takes a snapshot.
    let mut mirror = |total: u64| {
        for _ in 0..1 + total % 3 {
            single.reset();
            single.inc_by(total);
            vector.reset();
            vector.with_label_values(&["x"]).inc_by(total as f64);
            handles.push(vector.with_label_values(&["x"]));
            sizes.reset();
            for _ in 0..total {
                sizes.with_label_values(&["x"]).observe(0.5);
            }
        }
        clock.advance(Duration::from_secs(1));
        engine.refresh()
    };
    let first = mirror(100);
    let mut cursor = Cursor::new(Tracked::Values);
    cursor.advance(&first);
    for total in 101..110 {
        let now = mirror(total);
        let since = now.since(&first);
        let window = |name| history.between(name, &[], first.unix_time(), now.unix_time()).unwrap();
        for name in ["one", "many"] {
            assert_eq!((now.counter(name), since.counter(name)), (Ok(total), Ok(total - 100)));
            assert_eq!(window(name).increase(), Ok(total - 100));
        }
        assert_eq!(since.histogram("sizes").unwrap().count(), total - 100);
        assert_eq!(window("sizes").count(), Ok(total - 100));
        assert!(
            now.series()
                .map(|series| series.created)
                .eq(first.series().map(|series| series.created))
        );

        // A delta export sees the first family, `many`, grow by one, and sees no series end.
        let diff = cursor.diff(&now);
        let families = &now.columns().layout.families;
        assert_eq!(
            (diff.float_counter(families[0].series[0].value_index).amount(), diff.ended()),
            (1.0, &[][..])
        );
        cursor.advance(&now);
    }
}

#[test]
fn a_vector_refilled_with_a_lower_total_restarts_without_losing_updates() {
    let (registry, engine) = included_registry();
    let jobs = register_int_counter_vec_with_registry!("jobs", "Help.", &["k"], registry).unwrap();
    jobs.with_label_values(&["x"]).inc_by(5);
    let first = engine.refresh();
    jobs.with_label_values(&["x"]).inc_by(4);
    jobs.reset();
    jobs.with_label_values(&["x"]).inc_by(2);
    let (second, third) = (engine.refresh(), engine.refresh());
    assert_eq!(second.since(&first).counter("jobs"), Ok(4));
    assert_eq!(third.since(&second).counter("jobs"), Ok(2));
}

#[test]
fn reset_counters_are_still_read_at_the_instant_of_the_snapshot() {
    let (registry, engine) = included_registry();
    let single = register_int_counter_with_registry!("one", "Help.", registry).unwrap();
    let vector =
        register_int_counter_vec_with_registry!("many", "Help.", &["k"], registry).unwrap();
    single.inc();
    vector.with_label_values(&["x"]).inc();
    engine.refresh();
    single.reset();
    vector.reset();
    let both = [single, vector.with_label_values(&["x"])];
    // This callback runs after all earlier collectors, and just before the engine reads its
    // storage. A counter that a collector had copied would therefore miss the increment.
    engine.registry().before_snapshots(move || both.iter().for_each(IntCounter::inc));
    for total in 1..4 {
        let now = engine.refresh();
        assert_eq!((now.counter("one"), now.counter("many")), (Ok(total), Ok(total)));
    }
}

#[test]
fn a_counter_that_is_registered_again_continues_unless_it_was_reset() {
    // `None`: never reset. `Some(false)`: reset while unregistered. `Some(true)`: reset after it is
    // registered again.
    for reset in [None, Some(false), Some(true)] {
        // `gap` is the number of snapshots that are taken while the counter is unregistered.
        for gap in 0..4 {
            let (registry, engine) = included_registry();
            let jobs = register_int_counter_with_registry!("jobs", "Help.", registry).unwrap();
            jobs.inc_by(1_000);
            let mut earlier = vec![engine.refresh()];
            registry.unregister(Box::new(jobs.clone())).unwrap();
            earlier.extend((0..gap).map(|_| engine.refresh()));
            for is_registered in [false, true] {
                if is_registered {
                    registry.register(Box::new(jobs.clone())).unwrap();
                }
                if reset == Some(is_registered) {
                    jobs.reset();
                }
            }
            jobs.inc_by(7);
            let now = engine.refresh();
            assert_eq!(now.counter("jobs"), Ok(jobs.get()));
            let series = &now.columns().layout.families[0].series[0];
            assert!(reset.is_none() || series.start().is_zero(), "{reset:?}, {gap}");
            for earlier in &earlier {
                assert_eq!(now.since(earlier).counter("jobs"), Ok(7), "{reset:?}, {gap}");
            }
        }
    }
}

#[test]
fn a_metric_in_two_included_registries_is_one_series_until_it_has_left_both() {
    let (first, second) = (Registry::new(), Registry::new());
    let target = tachometer_engine::Registry::new();
    first.include_in(&target);
    second.include_in(&target);
    let engine = test_support::manual_engine(&target);
    let jobs = register_int_counter_with_registry!("jobs", "Help.", first).unwrap();
    jobs.inc_by(10);
    let mut last = engine.refresh();
    for (from, to) in [(&first, &second), (&second, &first)] {
        to.register(Box::new(jobs.clone())).unwrap();
        from.unregister(Box::new(jobs.clone())).unwrap();
        for _ in 0..3 {
            jobs.inc();
            let now = engine.refresh();
            assert_eq!(now.counter("jobs"), Ok(jobs.get()));
            assert_eq!(now.since(&last).counter("jobs"), Ok(1));
            last = now;
        }
    }
    first.unregister(Box::new(jobs)).unwrap();
    engine.refresh();
    assert!(engine.refresh().counter("jobs").is_err());
}

#[test]
fn a_histogram_refilled_with_different_values_restarts() {
    let (registry, engine) = included_registry();
    let sizes = register_histogram_vec_with_registry!("sizes", "Help.", &["k"], registry).unwrap();
    for _ in 0..10 {
        sizes.with_label_values(&["x"]).observe(0.375);
    }
    let first = engine.refresh();
    sizes.reset();
    // The new values fall in the same exported bucket as the old ones.
    for _ in 0..11 {
        sizes.with_label_values(&["x"]).observe(0.3125);
    }
    engine.refresh();
    let added = engine.refresh().since(&first).histogram("sizes").unwrap();
    assert_eq!((added.count(), added.sum_exported()), (11, 11.0 * 0.3125));
}

#[test]
fn a_histogram_continues_when_it_is_refilled_with_values_from_before_its_first_snapshot() {
    let registry = Registry::new();
    let sizes = register_histogram_vec_with_registry!("sizes", "Help.", &["k"], registry).unwrap();
    let fill = |count| (0..count).for_each(|_| sizes.with_label_values(&["x"]).observe(0.375));
    fill(10);
    let target = tachometer_engine::Registry::new();
    registry.include_in(&target);
    let engine = crate::manual_engine(&target);
    let first = engine.refresh();
    sizes.reset();
    fill(11);
    engine.refresh();
    let added = engine.refresh().since(&first).histogram("sizes").unwrap();
    assert_eq!((added.count(), added.sum_exported()), (1, 0.375));
}

#[test]
fn a_delta_continues_when_a_float_counter_joins_an_integer_one() {
    let (registry, engine) = included_registry();
    let options = |kind| Opts::new("jobs", "Help.").const_label("kind", kind);
    let integer = register_int_counter_with_registry!(options("whole"), registry).unwrap();
    integer.inc_by(5);
    let first = engine.refresh();
    integer.inc_by(100);
    engine.refresh();
    register_counter_with_registry!(options("float"), registry).unwrap().inc_by(0.5);
    integer.inc();
    assert_eq!(engine.refresh().since(&first).float_counter("jobs"), Ok(101.5));
}

#[test]
fn a_sum_keeps_ended_integer_series_when_a_float_counter_joins() {
    let (registry, engine) = included_registry();
    let mut sum_over = SumOver::new();
    sum_over.add("kind", "*");
    let mut sums = LabelSums::new(&engine.handle(), &sum_over);
    let options = |kind| Opts::new("jobs", "Help.").const_label("kind", kind);
    let integer = register_int_counter_with_registry!(options("whole"), registry).unwrap();
    integer.inc_by(10);
    registry.unregister(Box::new(integer)).unwrap();
    engine.refresh();
    engine.refresh();
    register_counter_with_registry!(options("float"), registry).unwrap().inc_by(0.5);
    assert_eq!(sums.combine(&engine.refresh()).float_counter("jobs"), Ok(10.5));
}

#[test]
fn a_delta_from_before_the_first_registration_has_every_update() {
    let (registry, engine) = included_registry();
    let counter = IntCounter::new("jobs", "Help.").unwrap();
    let before = engine.refresh();
    registry.register(Box::new(counter.clone())).unwrap();
    counter.inc_by(5);
    registry.unregister(Box::new(counter.clone())).unwrap();
    engine.refresh();
    let between = engine.refresh();
    registry.register(Box::new(counter.clone())).unwrap();
    counter.inc_by(2);
    let now = engine.refresh();
    assert_eq!(now.since(&between).counter("jobs"), Ok(2));
    assert_eq!(now.since(&before).counter("jobs"), Ok(7));
}
