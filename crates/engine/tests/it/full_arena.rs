//! Running out of per-thread storage loses no update and weakens no guarantee.
//!
//! Each thread records in its own *shard*, whose memory is its *arena*. Histogram updates that do
//! not fit in the arena, and all updates from threads without a shard, go to storage that all
//! threads share. Such updates are slower, and are counted in `tachometer_overflow_records_total`.
//!
//! Values must stay exact, and groups of updates must stay atomic. Each *cut*, the step that reads
//! all shards for a snapshot, must stay causal: if it includes an update, it also includes every
//! update that happened before.
//!
//! The limits are process-wide, so each test runs in its own process.

use std::time::Duration;
use tachometer::limits::{ARENA_BYTES, MAX_SHARDS};
use tachometer::{
    Counter, Engine, Error, FamilyOf, Histogram, ManualClock, Precision, ProcessSettings, Registry,
};
use test_support::run_isolated;
use test_support::{causality, conservation, manual_engine_with_own_metrics, stress_duration};

/// Starts an engine that takes a snapshot every millisecond.
fn fast_engine(registry: &Registry) -> Engine {
    Engine::builder().registry(registry).interval(Duration::from_millis(1)).start().unwrap()
}

/// Checks that cuts are causal and groups are atomic while threads record.
fn assert_cuts_are_causal() {
    let (tokens, groups) = (Registry::new(), Registry::new());
    causality::run_token_workload(&fast_engine(&tokens), &tokens, stress_duration() / 3);
    causality::run_group_workload(&fast_engine(&groups), &groups, 3, stress_duration() / 3);
}

/// The number of short-lived threads that `conservation::run` starts. Its last two arguments are
/// how many of them run at a time, and how many updates each makes.
const THREAD_LIFETIMES: usize = if cfg!(debug_assertions) { 400 } else { 1_200 };

#[test]
fn histograms_are_exact_without_arena_space() {
    run_isolated(|| {
        ProcessSettings::new().arena_bytes(ProcessSettings::MIN_ARENA_BYTES).apply().unwrap();
        let registry = Registry::new();
        let engine = manual_engine_with_own_metrics(&registry);
        let counter = registry.counter("count_total", "Counted.").unwrap();
        let precision = [Precision::One, Precision::Two, Precision::Three];
        let histograms = precision.map(|precision| {
            let name = format!("values_{}", precision.figures());
            registry.metric(name, "Values.").precision(precision).histogram().unwrap()
        });
        // Every thread records values of every magnitude, so they race to create the same buckets.
        const THREADS: u64 = 4;
        std::thread::scope(|scope| {
            for thread in 0..THREADS {
                let (counter, histograms) = (&counter, &histograms);
                scope.spawn(move || {
                    for round in 0..100 {
                        for bit in 0..44 {
                            let value = (1 << bit) + thread * round;
                            for histogram in histograms.iter() {
                                histogram.record(value);
                            }
                            counter.inc();
                        }
                    }
                });
            }
        });
        let records = 3 * THREADS * 100 * 44;
        let sum: u64 = (0..THREADS)
            .flat_map(|thread| (0..100).map(move |round| 44 * thread * round + (1 << 44) - 1))
            .sum();
        engine.refresh();
        let now = engine.refresh();
        assert!(now.is_complete());
        assert_eq!(now.counter("count_total").unwrap(), records / 3);
        for precision in precision {
            let values = now.histogram(&format!("values_{}", precision.figures())).unwrap();
            assert_eq!((values.count(), values.sum()), (records / 3, u128::from(sum)));
            assert_eq!((values.min(), values.max()), (Some(1), Some((1 << 43) + 3 * 99)));
            causality::check_histogram(&values);
        }
        // Every histogram update overflowed, as did the engine's own two per snapshot. Counters
        // need no arena space, so their updates did not.
        let overflow = || engine.refresh().counter("tachometer_overflow_records_total").unwrap();
        let before = overflow();
        assert!((records..=records + 6).contains(&before), "{before} of {records}");
        drop(engine);
        let engine = manual_engine_with_own_metrics(&registry);
        engine.refresh();
        let after = engine.refresh().counter("tachometer_overflow_records_total").unwrap();
        assert!((before..before + 10).contains(&after), "{after} with the next engine");
    });
}

#[test]
fn a_family_that_found_no_slot_grows_again_when_slots_are_free() {
    run_isolated(|| {
        ProcessSettings::new().arena_bytes(ProcessSettings::MIN_ARENA_BYTES).apply().unwrap();
        let (registry, other) = (Registry::new(), Registry::new());
        let engine = manual_engine_with_own_metrics(&registry);
        let sizes: FamilyOf<Histogram, [String; 1]> =
            registry.metric("size", "Sizes.").keys(["peer"]).family_of().unwrap();
        let register = |index: &usize| other.histogram(&format!("other_{index}"), "Other.").is_ok();
        // Use up all histogram slots, of which each series needs one.
        assert!((0..).take_while(register).count() > 0);
        sizes.at(["a"]).record(1);
        drop(other);
        engine.refresh();
        sizes.at(["b"]).record(2);
        let now = engine.refresh();
        let sum = |label| now.histogram_with("size", &[label]).unwrap().sum();
        assert_eq!((sum(("overflow", "true")), sum(("peer", "b"))), (1, 2));
    });
}

#[test]
#[ignore = "slow"]
fn cuts_are_consistent_without_arena_space() {
    run_isolated(|| {
        ProcessSettings::new().arena_bytes(ProcessSettings::MIN_ARENA_BYTES).apply().unwrap();
        assert_cuts_are_causal();
        let registry = Registry::new();
        conservation::run(&fast_engine(&registry), &registry, THREAD_LIFETIMES, 4, 100);
    });
}

#[test]
fn histograms_are_exact_when_the_arena_fills_up() {
    run_isolated(|| {
        let bytes = ProcessSettings::MIN_ARENA_BYTES + (96 << 10);
        ProcessSettings::new().arena_bytes(bytes).apply().unwrap();
        let registry = Registry::new();
        let engine = manual_engine_with_own_metrics(&registry);
        let values = registry.metric("values", "Values.").precision(Precision::Three);
        let values = values.histogram().unwrap();
        // The values first fill the thread's arena, and then go to the shared storage.
        let inputs = (0..200_000).map(|index: u64| (1 << (index % 44)) + index);
        for value in inputs.clone() {
            values.record(value);
        }
        let now = engine.refresh();
        let overflow = now.counter("tachometer_overflow_records_total").unwrap();
        assert!((1..150_000).contains(&overflow), "only some values must overflow: {overflow}");
        let values = now.histogram("values").unwrap();
        assert_eq!((values.count(), values.sum()), (200_000, inputs.map(u128::from).sum()));
        causality::check_histogram(&values);
    });
}

#[test]
fn an_exemplar_that_does_not_fit_is_dropped_and_its_value_is_kept() {
    run_isolated(|| {
        let bytes = ProcessSettings::MIN_ARENA_BYTES + (16 << 10);
        ProcessSettings::new().arena_bytes(bytes).apply().unwrap();
        let registry = Registry::new();
        let engine = manual_engine_with_own_metrics(&registry);
        let family: FamilyOf<Histogram, [String; 1]> =
            registry.metric("values", "Values.").keys(["id"]).family_of().unwrap();
        for id in 0..50 {
            family.at([&id.to_string()]).record_with_exemplar(id, [1; 16], [1; 8]);
        }
        let now = engine.refresh();
        let exemplar_count: usize =
            now.select("values", &[]).map(|series| series.exemplars().len()).sum();
        assert!((1..50).contains(&exemplar_count), "{exemplar_count}");
        assert_eq!(
            now.counter("tachometer_dropped_exemplars_total"),
            Ok(50 - exemplar_count as u64)
        );
        assert_eq!(now.histogram("values").unwrap().count(), 50);
    });
}

#[test]
#[ignore = "slow"]
fn updates_are_exact_with_more_threads_than_shards() {
    run_isolated(|| {
        ProcessSettings::new().max_shards(2).apply().unwrap();
        let registry = Registry::new();
        let engine = fast_engine(&registry);
        conservation::run(&engine, &registry, THREAD_LIFETIMES, 8, 100);
        let now = engine.refresh();
        assert_eq!(now.gauge("tachometer_shards").unwrap(), 2.0);
        assert!(now.counter("tachometer_overflow_records_total").unwrap() > 0);
        assert_cuts_are_causal();
    });
}

#[test]
#[ignore = "slow"]
fn updates_are_exact_without_shards() {
    run_isolated(|| {
        ProcessSettings::new().max_shards(0).apply().unwrap();
        let registry = Registry::new();
        let engine = fast_engine(&registry);
        conservation::run(&engine, &registry, THREAD_LIFETIMES, 4, 100);
        assert_eq!(engine.refresh().gauge("tachometer_shards").unwrap(), 0.0);
        assert_cuts_are_causal();
    });
}

#[test]
fn an_open_group_without_a_shard_makes_cuts_incomplete() {
    run_isolated(|| {
        ProcessSettings::new().max_shards(0).apply().unwrap();
        let registry = Registry::new();
        // Keep the short default cut timeout, because each cut below waits that long for the open
        // group.
        let engine = Engine::builder().registry(&registry).manual(&ManualClock::at(Duration::ZERO));
        let engine = engine.start().unwrap();
        let counter = registry.counter("count_total", "Counted.").unwrap();
        let values = registry.histogram("values", "Values.").unwrap();
        for round in 1..=4 {
            let group = tachometer::group();
            group.add(&counter, 1);
            std::thread::scope(|scope| {
                let check_snapshots = || {
                    for _ in 0..round {
                        let now = engine.refresh();
                        assert!(!now.is_complete());
                        assert_eq!(now.moving_shards(), 1, "threads without a shard count as one");
                    }
                };
                scope.spawn(check_snapshots).join().unwrap();
            });
            group.record(&values, 7);
            counter.inc();
            drop(group);
            let now = engine.refresh();
            assert!(now.is_complete());
            assert_eq!(now.counter("count_total").unwrap(), 2 * round);
            assert_eq!(now.histogram("values").unwrap().sum(), 7 * u128::from(round));
        }
    });
}

static NO_SLOT_COUNTER: Counter = Counter::new("nowhere_total", "There is no cell for it.");
static NO_SLOT_HISTOGRAM: Histogram = Histogram::new("nowhere", "There is no cell for it.");

#[test]
#[cfg(target_os = "linux")]
#[cfg_attr(tachometer_portable, ignore = "no address space is reserved")]
fn exhausted_address_space_rejects_metrics_without_panicking() {
    run_isolated(|| {
        limit_address_space(4 << 20);
        let error = Registry::new().counter("count_total", "Counted.").unwrap_err();
        assert_eq!(error, Error::OutOfAddressSpace);
        assert!(error.to_string().contains("raise RLIMIT_AS (ulimit -v)"), "{error}");
        // Recording does not fail, and the registry lists the rejected metrics.
        for value in 0..100 {
            NO_SLOT_COUNTER.inc();
            NO_SLOT_HISTOGRAM.record((value as u64) << (value % 60));
            let group = tachometer::group();
            group.add(&NO_SLOT_COUNTER, 1);
            group.record(&NO_SLOT_HISTOGRAM, value);
        }
        let rejected = Registry::global().rejected();
        let error = |name| &rejected.iter().find(|r| r.name == name).unwrap().error;
        assert_eq!(*error("nowhere_total"), Error::OutOfAddressSpace);
        assert_eq!(*error("nowhere"), Error::OutOfAddressSpace);
    });
}

/// Limits the address space to `extra_bytes` bytes beyond its current size.
#[cfg(target_os = "linux")]
fn limit_address_space(extra_bytes: u64) {
    let limit = test_support::process::virtual_bytes() + extra_bytes;
    let limits = libc::rlimit { rlim_cur: limit as libc::rlim_t, rlim_max: limit as libc::rlim_t };
    // SAFETY: `limits` is a valid `rlimit`, and `setrlimit` only reads it.
    let status = unsafe { libc::setrlimit(libc::RLIMIT_AS, &limits) };
    assert_eq!(status, 0, "{}", std::io::Error::last_os_error());
}

#[test]
fn settings_are_validated_and_must_precede_recording() {
    run_isolated(|| {
        let small = ProcessSettings::MIN_ARENA_BYTES - 1;
        let settings = ProcessSettings::new();
        for (settings, name, reason) in [
            (settings.clone().arena_bytes(small), "arena_bytes", small.to_string()),
            (settings.clone().arena_bytes(ARENA_BYTES + 1), "arena_bytes", ARENA_BYTES.to_string()),
            (settings.clone().max_shards(MAX_SHARDS + 1), "max_shards", MAX_SHARDS.to_string()),
        ] {
            let error = settings.apply().unwrap_err();
            let Error::InvalidSetting { setting, .. } = &error else { panic!("{error:?}") };
            assert_eq!(*setting, name);
            assert!(error.to_string().contains(&reason), "{error}");
        }
        settings.clone().apply().expect("no thread has recorded yet");
        Registry::new().counter("count_total", "Counted.").unwrap().inc();
        let error = settings.apply().unwrap_err();
        assert!(error.to_string().contains("at the start of main()"), "{error}");
    });
}
