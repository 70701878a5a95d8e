//! Idle series of the `metrics` adapter expire, and the next update restores them. That update is
//! never lost, even through an old handle or while other threads are recording.

use metrics::{
    Key, Level, Metadata, Recorder as _, counter, gauge, histogram, with_local_recorder,
};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tachometer::facade::metrics::Recorder;
use tachometer::{Counter, Engine, ManualClock, Registry, Snapshot};
use test_support::causality::SetOnDrop;
use test_support::manual_engine_with_clock;
use test_support::random::Random;
use test_support::run_isolated;

const START: Duration = Duration::from_secs(1_700_000_000);
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
const SECOND: Duration = Duration::from_secs(1);

struct Fixture {
    registry: Registry,
    clock: ManualClock,
    engine: Engine,
    recorder: Recorder,
}

impl Fixture {
    fn new(idle_timeout: Duration) -> Self {
        let (registry, clock) = (Registry::new(), ManualClock::at(START));
        let engine = manual_engine_with_clock(&registry, &clock);
        let recorder = Recorder::new(&registry).unwrap().idle_timeout(idle_timeout);
        Fixture { registry, clock, engine, recorder }
    }

    fn snapshot_after(&self, elapsed: Duration) -> Arc<Snapshot> {
        self.clock.advance(elapsed);
        self.engine.refresh()
    }

    /// Takes the four snapshots that expire an idle series, and returns the last one.
    ///
    /// The first snapshot sees the series' last update. The second finds the series idle, and
    /// revokes its handles' permission to write. The third unregisters the series, and the fourth
    /// no longer exports it.
    fn expire_idle_series(&self) -> Arc<Snapshot> {
        self.snapshot_after(SECOND);
        self.snapshot_after(IDLE_TIMEOUT);
        self.snapshot_after(SECOND);
        self.snapshot_after(SECOND)
    }

    fn with_recorder<T>(&self, record: impl FnOnce() -> T) -> T {
        with_local_recorder(&self.recorder, record)
    }
}

fn series_count(snapshot: &Snapshot, name: &str) -> usize {
    snapshot.select(name, &[]).count()
}

#[test]
fn idle_series_expire_and_restart_from_zero_through_old_handles() {
    let test = Fixture::new(IDLE_TIMEOUT);
    let (count, spread) =
        test.with_recorder(|| (counter!("count_total"), histogram!("spread_seconds")));
    for round in 1..=5 {
        count.increment(round);
        spread.record(round as f64);
        let snapshot = test.snapshot_after(SECOND);
        assert_eq!(snapshot.counter("count_total").unwrap(), round, "from zero");
        let values = snapshot.histogram("spread_seconds").unwrap();
        assert_eq!((values.count(), values.sum()), (1, u128::from(round) * 1_000_000_000));
        let snapshot = test.expire_idle_series();
        for name in ["count_total", "spread_seconds"] {
            assert_eq!(series_count(&snapshot, name), 0, "{name}");
        }
        // The macros find the same series as the handles that were kept.
        test.with_recorder(|| counter!("count_total").increment(7));
        count.increment(1);
        assert_eq!(test.snapshot_after(SECOND).counter("count_total").unwrap(), 8);
        test.expire_idle_series();
    }
}

#[test]
fn active_series_and_constant_gauges_do_not_expire() {
    let test = Fixture::new(IDLE_TIMEOUT);
    test.with_recorder(|| {
        let silent = counter!("silent_total");
        silent.increment(1);
        for round in 1..=8 {
            counter!("busy_total").increment(1);
            gauge!("steady").set(5.0);
            histogram!("values").record(3.0);
            let snapshot = test.snapshot_after(IDLE_TIMEOUT / 2);
            assert_eq!(snapshot.counter("busy_total").unwrap(), round);
            assert_eq!(snapshot.gauge("steady").unwrap(), 5.0);
            assert_eq!(snapshot.histogram("values").unwrap().count(), round);
        }
        assert_eq!(series_count(&test.engine.refresh(), "silent_total"), 0);
    });
}

#[test]
fn gauges_do_not_expire() {
    let test = Fixture::new(IDLE_TIMEOUT);
    test.with_recorder(|| {
        gauge!("worker_limit").set(16.0);
        gauge!("connections_active").increment(3);
    });
    for _ in 0..3 {
        test.expire_idle_series();
    }
    test.with_recorder(|| gauge!("connections_active").decrement(1));
    let snapshot = test.snapshot_after(SECOND);
    assert_eq!(
        (snapshot.gauge("worker_limit"), snapshot.gauge("connections_active")),
        (Ok(16.0), Ok(2.0))
    );
}

#[test]
fn an_update_during_expiry_keeps_the_series() {
    let test = Fixture::new(IDLE_TIMEOUT);
    let (retained, level) = test.with_recorder(|| (counter!("count_total"), gauge!("level")));
    retained.increment(1);
    test.snapshot_after(SECOND);
    for expected in 2..12 {
        // This snapshot starts the expiry. The update arrives before the next snapshot, which would
        // unregister the series.
        test.snapshot_after(IDLE_TIMEOUT);
        retained.increment(1);
        level.increment(1.0);
        let snapshot = test.snapshot_after(SECOND);
        assert_eq!(snapshot.counter("count_total").unwrap(), expected);
        assert_eq!(snapshot.gauge("level").unwrap(), (expected - 1) as f64);
    }
}

#[test]
fn an_absolute_counter_is_restored_with_its_total() {
    let test = Fixture::new(IDLE_TIMEOUT);
    let retained = test.with_recorder(|| counter!("absolute_total"));
    retained.absolute(100);
    assert_eq!(test.snapshot_after(SECOND).counter("absolute_total").unwrap(), 100);
    let expired = test.expire_idle_series();
    assert_eq!(series_count(&expired, "absolute_total"), 0);
    retained.absolute(120);
    let restored = test.snapshot_after(SECOND);
    assert_eq!(restored.counter("absolute_total"), Ok(120));
    assert_eq!(restored.since(&expired).counter("absolute_total"), Ok(20));
    retained.absolute(110);
    assert_eq!(test.snapshot_after(SECOND).counter("absolute_total").unwrap(), 120);
}

impl Fixture {
    /// Lets all series expire, and the recorder drop the handles that it does not need.
    fn forget_idle_series(&self) -> Arc<Snapshot> {
        self.expire_idle_series();
        self.expire_idle_series()
    }
}

#[test]
fn an_absolute_counter_keeps_its_increases_without_a_handle() {
    let test = Fixture::new(IDLE_TIMEOUT);
    // A total that has fallen was reset.
    for (total, increase) in [(1_000, 0), (1_007, 7), (1_007, 0), (1_020, 13), (4, 4), (9, 5)] {
        let expired = test.forget_idle_series();
        assert_eq!(series_count(&expired, "absolute_total"), 0);
        test.with_recorder(|| counter!("absolute_total").absolute(total));
        let now = test.snapshot_after(SECOND);
        assert_eq!(now.counter("absolute_total"), Ok(total));
        assert_eq!(now.since(&expired).counter("absolute_total"), Ok(increase), "at {total}");
    }
}

#[test]
#[ignore = "slow"]
fn only_the_absolute_counters_that_expired_first_are_forgotten() {
    let test = Fixture::new(IDLE_TIMEOUT);
    let recorder = Recorder::new(&test.registry).unwrap().idle_timeout(IDLE_TIMEOUT).limit(20_000);
    let set = |ids: std::ops::Range<u32>, total| {
        for id in ids {
            let handle = || counter!("absolute_total", "id" => id.to_string());
            with_local_recorder(&recorder, handle).absolute(total);
        }
    };
    set(0..5, 100);
    test.forget_idle_series();
    set(5..10_005, 100);
    let expired = test.forget_idle_series();
    set(0..10_005, 101);
    let now = test.snapshot_after(SECOND);
    assert_eq!(now.since(&expired).counter("absolute_total"), Ok(10_000));
    assert_eq!(now.since(&expired).counter_with("absolute_total", &[("id", "4")]), Ok(0));
}

#[test]
fn expired_series_no_longer_count_towards_the_limit() {
    let test = Fixture::new(IDLE_TIMEOUT);
    let recorder = Recorder::new(&test.registry).unwrap().idle_timeout(IDLE_TIMEOUT).limit(10);
    for round in 0..30 {
        with_local_recorder(&recorder, || {
            for i in 0..10 {
                counter!("logins", "user" => (10 * round + i).to_string()).increment(1);
            }
        });
        let snapshot = test.snapshot_after(SECOND);
        assert_eq!(
            (snapshot.counter("logins").unwrap(), series_count(&snapshot, "logins")),
            (10, 10),
            "{round}"
        );
        assert_eq!(series_count(&test.expire_idle_series(), "logins"), 0);
    }
    let refused = [("facade", "metrics"), ("reason", "limit")];
    let snapshot = test.engine.refresh();
    assert_eq!(snapshot.counter_with("tachometer_facade_refused_total", &refused).unwrap(), 0);
}

/// A name is released when all of its series have expired, so that short-lived names do not
/// accumulate. The name can then be reused with another type.
#[test]
fn an_expired_name_can_be_reused() {
    let test = Fixture::new(IDLE_TIMEOUT);
    let retained = test.with_recorder(|| {
        counter!("job.42", "step" => "a").increment(1);
        counter!("job.42", "step" => "b")
    });
    retained.increment(1);
    assert_eq!(test.snapshot_after(SECOND).counter("job_42").unwrap(), 2);
    test.expire_idle_series();
    assert!(test.expire_idle_series().counter("job_42").is_err());
    test.with_recorder(|| gauge!("job_42").set(5.0));
    assert_eq!(test.snapshot_after(SECOND).gauge("job_42").unwrap(), 5.0);
    test.registry.counter("job_43", "A native counter.").unwrap();
    // The old metric is restored with a hash suffix, because its exported name is now taken.
    retained.increment(3);
    let snapshot = test.snapshot_after(SECOND);
    let restored =
        snapshot.series().find(|series| series.definition.name.starts_with("job_42_")).unwrap();
    assert_eq!(restored.label("step"), Some("b"));
    assert!(matches!(restored.value, tachometer::Value::Counter(3)));
}

/// A handle in a `static` has no reference count, so its series must stay registered for as long as
/// the process lives.
#[test]
fn a_series_shared_with_a_static_does_not_expire() {
    run_isolated(|| {
        static SHARED: Counter = Counter::new("static_total", "static_total");
        SHARED.inc();
        let clock = ManualClock::at(Duration::ZERO);
        let engine = manual_engine_with_clock(Registry::global(), &clock);
        let recorder = Recorder::new(Registry::global()).unwrap().idle_timeout(IDLE_TIMEOUT);
        with_local_recorder(&recorder, || counter!("static_total").increment(1));
        for _ in 0..8 {
            clock.advance(IDLE_TIMEOUT);
            engine.refresh();
        }
        // If the series had expired, this counter would reuse its storage and receive the 10 below.
        let other = Registry::global().counter("heir_total", "Would reuse a freed slot.").unwrap();
        SHARED.add(10);
        let snapshot = engine.refresh();
        assert_eq!(
            (snapshot.counter("static_total"), snapshot.counter("heir_total")),
            (Ok(12), Ok(0))
        );
        drop(other);
    });
}

#[test]
fn a_series_with_another_owner_does_not_expire() {
    let test = Fixture::new(IDLE_TIMEOUT);
    let native = test.registry.counter("shared_total", "shared_total").unwrap();
    test.with_recorder(|| {
        counter!("shared_total").increment(1);
        // These two keys name the same series, because `a.b` is sanitized to `a_b`.
        gauge!("size", "a.b" => "x").set(1.0);
        gauge!("size", "a_b" => "x").increment(1.0);
    });
    native.inc();
    test.expire_idle_series();
    let snapshot = test.expire_idle_series();
    assert_eq!(snapshot.counter("shared_total").unwrap(), 2);
    assert_eq!(snapshot.gauge("size").unwrap(), 2.0);
    drop(native);
    assert_eq!(series_count(&test.expire_idle_series(), "shared_total"), 0);
}

#[test]
fn recorders_keep_separate_series_and_handles_outlive_their_recorder() {
    let tests: Vec<Fixture> = (0..20).map(|_| Fixture::new(IDLE_TIMEOUT)).collect();
    std::thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                for _ in 0..50 {
                    for (n, test) in (1..).zip(&tests) {
                        test.with_recorder(|| counter!("same_total", "a" => "b").increment(n));
                        test.with_recorder(|| {
                            counter!("same_total", "a" => "c".to_owned()).increment(1)
                        });
                    }
                }
            });
        }
    });
    for (n, test) in (1..).zip(&tests) {
        let snapshot = test.engine.refresh();
        // Each of the 3 threads ran 50 rounds.
        assert_eq!(snapshot.counter_with("same_total", &[("a", "b")]).unwrap(), 150 * n);
        assert_eq!(snapshot.counter_with("same_total", &[("a", "c")]).unwrap(), 150);
    }
    // A handle keeps working after its recorder is dropped, even if its series is about to expire.
    let test = tests.into_iter().next().unwrap();
    let retained = test.with_recorder(|| counter!("same_total", "a" => "b"));
    test.snapshot_after(SECOND);
    test.snapshot_after(IDLE_TIMEOUT);
    let Fixture { recorder, engine, .. } = test;
    drop(recorder);
    retained.increment(5);
    assert_eq!(engine.refresh().counter_with("same_total", &[("a", "b")]).unwrap(), 155);
}

/// Creates more series in total than the process can store at once. This only succeeds if dropping
/// a recorder frees the storage of its series.
#[test]
#[ignore = "slow"]
fn the_storage_of_a_dropped_recorder_is_reused() {
    run_isolated(|| {
        // Each new series copies a part of the recorder's map, so small recorders are quicker.
        const SERIES: usize = 200;
        // `configure_small_arenas` lowers the process's series limit, and returns that limit.
        let rounds = test_support::process::configure_small_arenas() / SERIES + 100;
        for round in 0..rounds {
            let registry = Registry::new();
            let recorder = Recorder::new(&registry).unwrap();
            with_local_recorder(&recorder, || {
                for i in 0..SERIES {
                    counter!("c", "i" => i.to_string()).increment(1);
                }
            });
            let snapshot = test_support::manual_engine(&registry).refresh();
            assert_eq!(snapshot.counter("c").unwrap(), SERIES as u64, "round {round}");
            assert_eq!(series_count(&snapshot, "c"), SERIES);
        }
    });
}

#[test]
#[ignore = "slow"]
fn no_update_is_lost_while_series_expire_concurrently() {
    run_isolated(|| {
        let test = Fixture::new(SECOND);
        let (records, sum) = (AtomicU64::new(0), AtomicU64::new(0));
        let (first_active_series, done) = (AtomicU64::new(0), AtomicBool::new(false));
        let key =
            |name, i: u64| Key::from_parts(name, vec![metrics::Label::new("i", i.to_string())]);
        let (mut counter_total, mut histogram_count, mut histogram_sum, mut expired) = (0, 0, 0, 0);
        // Adds the increase between two snapshots to the totals. Returns the number of counter
        // series that have expired so far.
        let mut add_increase = |previous: &Snapshot, snapshot: &Snapshot| {
            assert!(snapshot.is_complete());
            let since = snapshot.since(previous);
            counter_total += since.counter("count_total").unwrap_or(0);
            histogram_count += since.histogram("values").map_or(0, |values| values.count());
            histogram_sum += since.histogram("values").map_or(0, |values| values.sum());
            let is_exported =
                |labels: &[(&str, &str)]| snapshot.select("count_total", labels).next().is_some();
            let has_expired =
                |s: &tachometer::SeriesView<'_>| !is_exported(&[("i", s.label("i").unwrap())]);
            expired += previous.select("count_total", &[]).filter(has_expired).count();
            expired
        };
        let mut previous = test.engine.refresh();
        std::thread::scope(|scope| {
            let _done = SetOnDrop(&done);
            for seed in 0..3 {
                let (recorder, key) = (&test.recorder, &key);
                let (records, sum, first_active_series, done) =
                    (&records, &sum, &first_active_series, &done);
                scope.spawn(move || {
                    let metadata = Metadata::new("", Level::INFO, None);
                    let mut random = Random::new(seed);
                    // Long-lived handles that are used occasionally.
                    let retained: Vec<_> = (0..40)
                        .map(|i| recorder.register_counter(&key("count_total", i), &metadata))
                        .collect();
                    while !done.load(Ordering::Relaxed) {
                        // Update a sliding window of six series, so that the others become idle.
                        let i =
                            (first_active_series.load(Ordering::Relaxed) + random.below(6)) % 40;
                        let value = random.magnitude(20);
                        match random.below(2) {
                            0 => retained[i as usize].increment(value),
                            _ => recorder
                                .register_counter(&key("count_total", i), &metadata)
                                .increment(value),
                        }
                        recorder
                            .register_histogram(&key("values", i), &metadata)
                            .record(value as f64);
                        sum.fetch_add(value, Ordering::Relaxed);
                        records.fetch_add(1, Ordering::Relaxed);
                    }
                });
            }
            for round in 0.. {
                let target_records = records.load(Ordering::Relaxed) + 20;
                while records.load(Ordering::Relaxed) < target_records {
                    std::thread::yield_now();
                }
                first_active_series.store(round, Ordering::Relaxed);
                let snapshot = test.snapshot_after(SECOND);
                let expired = add_increase(&previous, &snapshot);
                previous = snapshot;
                if round >= 100 && expired > 100 {
                    break;
                }
            }
        });
        add_increase(&previous, &test.engine.refresh());
        assert_eq!(histogram_count, records.into_inner());
        let sum = sum.into_inner();
        assert_eq!((counter_total, histogram_sum), (sum, u128::from(sum) * 1_000_000_000));
    });
}

#[test]
fn an_absolute_counter_follows_its_source_through_a_reset_and_an_expiry() {
    let test = Fixture::new(IDLE_TIMEOUT);
    let set = |total| test.with_recorder(|| counter!("absolute_total").absolute(total));
    [0, 1_000, 5, 7, 20].into_iter().for_each(set);
    assert_eq!(test.snapshot_after(SECOND).counter("absolute_total"), Ok(1_020));
    let expired = test.forget_idle_series();
    assert_eq!(series_count(&expired, "absolute_total"), 0);
    set(23);
    let now = test.snapshot_after(SECOND);
    assert_eq!(now.since(&expired).counter("absolute_total"), Ok(3));
    set(30);
    assert_eq!(test.snapshot_after(SECOND).since(&now).counter("absolute_total"), Ok(7));
}

#[test]
fn an_absolute_zero_only_declares_a_counter() {
    let test = Fixture::new(IDLE_TIMEOUT);
    let jobs = test.with_recorder(|| counter!("jobs_total"));
    for _ in 0..5 {
        jobs.absolute(0);
        jobs.increment(10);
    }
    assert_eq!(test.snapshot_after(SECOND).counter("jobs_total"), Ok(50));
}
