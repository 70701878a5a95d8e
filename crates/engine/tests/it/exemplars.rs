//! Every exemplar in a snapshot is intact and belongs to an observation in that snapshot. A
//! histogram has one exemplar per power-of-two range, which stays until it is replaced or its
//! series is removed. If an exemplar cannot be stored, its value is still counted.
//!
//! Each thread records in its own *shard*, which has two buffers in a reserved *arena* of memory. A
//! *cut* is the step of taking a snapshot that switches the buffers and collects their contents.

use std::collections::BTreeMap;
use std::sync::Barrier;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tachometer::{
    EnumFamily, Exemplar, FamilyOf, Histogram, ManualClock, ProcessSettings, Registry, Snapshot,
    Unit, group, labels,
};
use test_support::causality::SetOnDrop;
use test_support::random::Random;
use test_support::run_isolated;
use test_support::{
    manual_engine, manual_engine_with_clock, manual_engine_with_own_metrics, stress_duration,
};

const START: Duration = Duration::from_secs(1_700_000_000);

/// An arbitrary odd number. Multiplying by it spreads a value over all 64 bits.
const MIXER: u64 = 0x9E37_79B9_7F4A_7C15;

/// Returns trace and span IDs that encode `value` and `seed`, so that [`assert_intact`] can check
/// that they belong together. The trace ID is never zero.
fn ids(value: u64, seed: u64) -> ([u8; 16], [u8; 8]) {
    let mixed = value.wrapping_mul(MIXER) ^ seed;
    let trace = u128::from(mixed) << 64 | u128::from(value.rotate_left(17) | 1);
    (trace.to_be_bytes(), (!mixed).to_be_bytes())
}

fn record(histogram: &Histogram, value: u64, seed: u64) {
    let (trace, span) = ids(value, seed);
    histogram.record_with_exemplar(value, trace, span);
}

/// Panics unless value, trace and span were recorded together.
fn assert_intact(exemplar: &Exemplar) {
    let trace = u128::from_be_bytes(exemplar.trace_id);
    let mixed = (trace >> 64) as u64;
    let seed = exemplar.value.wrapping_mul(MIXER) ^ mixed;
    let expected = ids(exemplar.value, seed);
    assert_eq!((exemplar.trace_id, exemplar.span_id), expected, "torn: {exemplar:?}");
}

fn exemplars_of<'a>(now: &'a Snapshot, name: &'a str) -> &'a [Exemplar] {
    now.select(name, &[]).next().map_or(&[], |series| series.exemplars())
}

fn values_of(now: &Snapshot, name: &str) -> Vec<u64> {
    exemplars_of(now, name).iter().map(|exemplar| exemplar.value).collect()
}

/// Runs in its own process, because another test's cut could collect an exemplar before this test
/// has replaced it.
#[test]
fn the_last_exemplar_of_each_power_of_two_is_kept() {
    run_isolated(|| {
        let registry = Registry::new();
        let clock = ManualClock::at(START);
        let engine = manual_engine_with_clock(&registry, &clock);
        let histogram = registry.histogram("values", "Values.").unwrap();
        assert!(exemplars_of(&engine.refresh(), "values").is_empty());
        // These values fall in the ranges 0 to 1, 2 to 3, 512 to 1,023, and the highest range.
        for value in [0, 1, 2, 3, 1_000, 700, 513, u64::MAX] {
            record(&histogram, value, 0);
        }
        histogram.record(100);
        let now = engine.refresh();
        assert_eq!(values_of(&now, "values"), [1, 3, 513, u64::MAX]);
        assert_eq!(now.histogram("values").unwrap().count(), 9);
        for exemplar in exemplars_of(&now, "values") {
            assert_intact(exemplar);
            assert_eq!(exemplar.unix_time, START);
        }
        // An exemplar keeps the time of the snapshot that first collected it.
        clock.advance(Duration::from_secs(5));
        let later = engine.refresh();
        assert_eq!(exemplars_of(&later, "values"), exemplars_of(&now, "values"));
        record(&histogram, 600, 7);
        let later = engine.refresh();
        assert_eq!(values_of(&later, "values"), [1, 3, 600, u64::MAX]);
        assert_eq!(exemplars_of(&later, "values")[2].unix_time, START + Duration::from_secs(5));
        assert_eq!(exemplars_of(&later, "values")[3], exemplars_of(&now, "values")[3]);
        assert_eq!(values_of(&now, "values"), [1, 3, 513, u64::MAX], "a snapshot does not change");
    });
}

#[test]
fn a_zero_trace_id_records_only_the_value() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let histogram = registry.histogram("values", "Values.").unwrap();
    histogram.record_with_exemplar(5, [0; 16], [1; 8]);
    let now = engine.refresh();
    assert_eq!(now.histogram("values").unwrap().count(), 1);
    assert!(exemplars_of(&now, "values").is_empty());
}

#[test]
fn a_timer_records_its_duration_as_an_exemplar() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let wait = registry.metric("wait_seconds", "Waited.").unit(Unit::Nanoseconds);
    let wait = wait.histogram().unwrap();
    let (trace, span) = ids(40, 9);
    let elapsed_time = wait.start().stop_with_exemplar(trace, span);
    wait.start().stop_with_exemplar([0; 16], span);
    wait.start().discard();
    let now = engine.refresh();
    assert_eq!(now.histogram("wait_seconds").unwrap().count(), 2, "each timer records once");
    let [exemplar] = exemplars_of(&now, "wait_seconds") else { panic!("expected one exemplar") };
    assert_eq!(exemplar.value, elapsed_time.as_nanos() as u64);
    assert_eq!((exemplar.trace_id, exemplar.span_id), (trace, span));
}

labels! { enum Color("color") { Red = "red", Blue = "blue" } }

#[test]
fn families_and_groups_record_exemplars() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let plain = registry.histogram("plain", "Values.").unwrap();
    let colors: EnumFamily<Histogram, Color> =
        registry.metric("colors", "Values.").enum_family().unwrap();
    let peers: FamilyOf<Histogram, [String; 1]> =
        registry.metric("peers", "Values.").keys(["peer"]).family_of().unwrap();
    let (trace, span) = ids(40, 9);
    for _ in 0..2 {
        colors.at(Color::Blue).record_with_exemplar(40, trace, span);
        peers.at(["a"]).record_with_exemplar(40, trace, span);
        peers.handle(["b"]).record_with_exemplar(40, trace, span);
        let _open = group();
        plain.record_with_exemplar(40, trace, span);
        record(&plain, 80, 9);
    }
    let now = engine.refresh();
    assert_eq!(values_of(&now, "plain"), [40, 80]);
    for (name, label, has_exemplar) in
        [("colors", ("color", "blue"), true), ("colors", ("color", "red"), false)]
    {
        let series = now.select(name, &[]).find(|s| s.label(label.0) == Some(label.1)).unwrap();
        assert_eq!(series.exemplars().len(), usize::from(has_exemplar));
    }
    for series in now.select("peers", &[]) {
        assert_eq!(series.exemplars().len(), 1);
        assert_intact(&series.exemplars()[0]);
    }
}

/// Runs in its own process, because another test's cut could collect an exemplar before this test
/// has replaced it.
#[test]
fn the_largest_exemplar_wins_among_threads() {
    run_isolated(|| {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let histogram = registry.histogram("values", "Values.").unwrap();
        // Keep all threads alive at once, so that each has its own shard.
        let all_recorded = Barrier::new(8);
        std::thread::scope(|scope| {
            for thread in 0..8 {
                let (histogram, all_recorded) = (&histogram, &all_recorded);
                scope.spawn(move || {
                    // Both values are in the same range, so the second replaces the first.
                    record(histogram, 2_000, thread);
                    record(histogram, 1_100 + thread, thread);
                    all_recorded.wait();
                });
            }
        });
        let now = engine.refresh();
        let reason = "the largest of the threads' last exemplars is kept";
        assert_eq!(values_of(&now, "values"), [1_107], "{reason}");
        assert_eq!(now.histogram("values").unwrap().count(), 16);
    });
}

/// Short-lived threads record continuously while snapshots are taken.
#[test]
#[ignore = "slow"]
fn concurrent_exemplars_are_never_torn() {
    run_isolated(|| {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let histogram = registry.histogram("values", "Values.").unwrap();
        let stop = AtomicBool::new(false);
        let mut new_exemplars = 0;
        std::thread::scope(|scope| {
            let _stop = SetOnDrop(&stop);
            for thread in 0..3u64 {
                let (histogram, stop) = (&histogram, &stop);
                scope.spawn(move || {
                    let mut random = Random::new(thread + 1);
                    while !stop.load(Ordering::Relaxed) {
                        std::thread::scope(|inner_scope| {
                            let seed = random.next();
                            inner_scope.spawn(move || {
                                let mut random = Random::new(seed);
                                for _ in 0..2_000 {
                                    let bits = random.below(64);
                                    record(histogram, random.next() >> bits, random.next());
                                }
                            });
                        });
                    }
                });
            }
            let start = Instant::now();
            let mut latest_by_range = BTreeMap::new();
            while start.elapsed() < stress_duration() {
                let now = engine.refresh();
                let values = now.histogram("values").unwrap();
                let exemplars = exemplars_of(&now, "values");
                assert!(exemplars.len() <= 64 && exemplars.is_sorted_by_key(|e| e.value));
                for exemplar in exemplars {
                    assert_intact(exemplar);
                    let range = (exemplar.value | 1).ilog2();
                    let is_new =
                        latest_by_range.insert(range, exemplar.trace_id) != Some(exemplar.trace_id);
                    new_exemplars += usize::from(is_new);
                    assert!(
                        (values.min().unwrap()..=values.max().unwrap()).contains(&exemplar.value)
                    );
                }
            }
        });
        assert!(new_exemplars > 100, "only {new_exemplars} exemplars in all");
    });
}

/// The exemplars of a thread that is inside an update appear only once a cut is complete. Runs in
/// its own process, because other tests' cuts would also wait for that thread.
#[test]
fn an_incomplete_cut_defers_new_exemplars() {
    run_isolated(|| {
        let registry = Registry::new();
        let clock = ManualClock::at(START);
        let engine = tachometer::Engine::builder()
            .registry(&registry)
            .manual(&clock)
            .cut_timeout(Duration::from_millis(5))
            .start()
            .unwrap();
        let histogram = registry.histogram("values", "Values.").unwrap();
        record(&histogram, 10, 1);
        engine.refresh();
        let open = group();
        record(&histogram, 11, 2);
        record(&histogram, 300, 3);
        std::thread::scope(|scope| {
            // Use another thread, because this one is inside the group.
            let snapshots = scope.spawn(|| [engine.refresh(), engine.refresh(), engine.refresh()]);
            for now in snapshots.join().unwrap() {
                assert!(!now.is_complete());
                assert_eq!(values_of(&now, "values"), [10], "only the earlier exemplar is visible");
            }
        });
        drop(open);
        clock.advance(Duration::from_secs(1));
        let now = engine.refresh();
        assert!(now.is_complete());
        assert_eq!(values_of(&now, "values"), [11, 300]);
        exemplars_of(&now, "values").iter().for_each(assert_intact);
        assert_eq!(exemplars_of(&now, "values")[0].unix_time, START + Duration::from_secs(1));
    });
}

#[test]
fn a_series_that_reuses_expired_storage_has_no_old_exemplars() {
    const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
    let registry = Registry::new();
    let clock = ManualClock::at(START);
    let engine = manual_engine_with_clock(&registry, &clock);
    let family: FamilyOf<Histogram, [String; 1]> = registry
        .metric("values", "By key.")
        .expire_after(IDLE_TIMEOUT)
        .keys(["key"])
        .family_of()
        .unwrap();
    for round in 0..20u64 {
        let key = format!("key-{round}");
        let record_value = |value| {
            let (trace, span) = ids(value, round);
            family.at([&key]).record_with_exemplar(value, trace, span);
        };
        record_value(100 + round);
        // Put an exemplar in each of the two buffers.
        engine.refresh();
        record_value(10_000 + round);
        engine.refresh();
        let now = engine.refresh();
        let series = now.select("values", &[]).find(|s| s.label("key") == Some(&key)).unwrap();
        let values: Vec<u64> = series.exemplars().iter().map(|exemplar| exemplar.value).collect();
        assert_eq!(values, [100 + round, 10_000 + round], "only the exemplars of {key}");
        series.exemplars().iter().for_each(assert_intact);
        for _ in 0..3 {
            clock.advance(IDLE_TIMEOUT);
            engine.refresh();
        }
        // Take two more snapshots, because each clears the expired series from only one buffer.
        engine.refresh();
        assert_eq!(engine.refresh().select("values", &[]).count(), 0);
    }
}

#[test]
fn a_new_engine_keeps_existing_exemplars() {
    let registry = Registry::new();
    let histogram = registry.histogram("values", "Values.").unwrap();
    let clock = ManualClock::at(START);
    let first = manual_engine_with_clock(&registry, &clock);
    record(&histogram, 10, 1);
    let before = first.refresh();
    drop(first);
    clock.advance(Duration::from_secs(60));
    let second = manual_engine_with_clock(&registry, &clock);
    assert_eq!(exemplars_of(&second.refresh(), "values"), exemplars_of(&before, "values"));
}

/// Records `records` values with exemplars, and one more in a group. Checks that no exemplar is
/// kept, and returns the number of dropped exemplars and the number of counted values.
fn dropped_and_counted(records: u64) -> (u64, u64) {
    let registry = Registry::new();
    let engine = manual_engine_with_own_metrics(&registry);
    let histogram = registry.histogram("values", "Values.").unwrap();
    for value in 0..records {
        record(&histogram, value, 1);
    }
    let open = group();
    let (trace, span) = ids(5, 5);
    histogram.record_with_exemplar(5, trace, span);
    drop(open);
    let now = engine.refresh();
    assert!(exemplars_of(&now, "values").is_empty());
    let dropped = now.counter("tachometer_dropped_exemplars_total").unwrap();
    (dropped, now.histogram("values").unwrap().count())
}

#[test]
fn a_full_arena_drops_exemplars_and_counts_values() {
    run_isolated(|| {
        ProcessSettings::new().arena_bytes(ProcessSettings::MIN_ARENA_BYTES).apply().unwrap();
        assert_eq!(dropped_and_counted(1_000), (1_001, 1_001));
    });
}

#[test]
fn a_thread_without_a_shard_drops_exemplars_and_counts_values() {
    run_isolated(|| {
        ProcessSettings::new().max_shards(0).apply().unwrap();
        assert_eq!(dropped_and_counted(1_000), (1_001, 1_001));
    });
}

/// 90 ms and 120 ms are in one power-of-two range, but only 55 ms and 90 ms are in one bucket.
#[test]
fn the_exemplar_of_a_bucket_never_gets_older() {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
    let engine = manual_engine_with_clock(&registry, &clock);
    let metric = registry.metric("call_seconds", "Calls.").unit(Unit::Nanoseconds);
    let calls = metric.buckets(tachometer::Buckets::Fixed(&[0.01, 0.1])).histogram().unwrap();
    let record = |millis: u64| {
        calls.record_with_exemplar(millis * 1_000_000, [1; 16], [1; 8]);
        clock.advance(Duration::from_secs(15));
        let now = engine.refresh();
        let exemplars = now.select("call_seconds", &[]).next().unwrap().exemplars().to_vec();
        Vec::from_iter(exemplars.iter().map(|exemplar| exemplar.value / 1_000_000))
    };
    record(2);
    record(55);
    assert_eq!(record(90), [2, 55, 90]);
    assert_eq!(record(95), [2, 55, 95]);
    assert_eq!(record(120), [2, 120]);
}
