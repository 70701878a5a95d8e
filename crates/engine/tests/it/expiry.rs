//! Series expiry. Idle series are removed and restart from zero, while series that are updated or
//! have a handle remain.
//!
//! A series' *slot* is its position in each thread's storage, and is reused after the series
//! expires. A reused slot shows nothing of its previous series. No update is lost, even from a
//! thread that had recorded in the previous series.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tachometer::{
    Counter, Engine, FamilyOf, Gauge, Histogram, ManualClock, Registry, Snapshot, UpDownCounter,
};
use test_support::causality::SetOnDrop;
use test_support::manual_engine_with_clock;
use test_support::random::Random;
use test_support::run_isolated;

const START: Duration = Duration::from_secs(1_700_000_000);
/// How long a series of [`Fixture::family`] must go without updates before it expires.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
const SECOND: Duration = Duration::from_secs(1);

/// Returns the values of the family `name`, by the label `key`. The value of a histogram is its
/// count. The overflow series, whose label is `overflow="true"`, appears under the key "true".
fn values_of(now: &Snapshot, name: &str) -> BTreeMap<String, u64> {
    now.select(name, &[])
        .map(|series| {
            let key = series.label("key").or(series.label("overflow")).unwrap();
            let value = match series.value {
                tachometer::Value::Counter(count) => count,
                tachometer::Value::UpDownCounter(count) => count as u64,
                tachometer::Value::Gauge(value) => value as u64,
                tachometer::Value::Histogram(histogram) => histogram.count(),
                other => panic!("{other:?}"),
            };
            (key.to_owned(), value)
        })
        .collect()
}

/// A registry with a manual clock and an engine.
struct Fixture {
    registry: Registry,
    clock: ManualClock,
    engine: Engine,
}

impl Fixture {
    fn new() -> Self {
        let (registry, clock) = (Registry::new(), ManualClock::at(START));
        let engine = manual_engine_with_clock(&registry, &clock);
        Fixture { registry, clock, engine }
    }

    fn family<M: tachometer::Metric>(&self, name: &str, limit: usize) -> FamilyOf<M, [String; 1]> {
        let family = self.registry.metric(name, "By key.").limit(limit).expire_after(IDLE_TIMEOUT);
        family.keys(["key"]).family_of().unwrap()
    }

    /// Advances the clock by `duration` and takes a snapshot.
    fn snapshot_after(&self, duration: Duration) -> std::sync::Arc<Snapshot> {
        self.clock.advance(duration);
        self.engine.refresh()
    }

    /// Advances the clock and takes snapshots until idle series have expired. Returns the last
    /// snapshot.
    fn expire_idle(&self) -> std::sync::Arc<Snapshot> {
        self.snapshot_after(SECOND);
        self.snapshot_after(IDLE_TIMEOUT);
        self.snapshot_after(SECOND);
        self.snapshot_after(SECOND)
    }
}

#[test]
fn an_idle_series_expires_and_restarts_from_zero() {
    let fixture = Fixture::new();
    let family: FamilyOf<Counter, [String; 1]> = fixture.family("count_total", 10);
    family.at(["idle"]).add(5);
    family.at(["busy"]).add(5);
    fixture.snapshot_after(SECOND);
    let now = fixture.snapshot_after(IDLE_TIMEOUT - 2 * SECOND);
    assert_eq!(values_of(&now, "count_total").len(), 2, "not idle for long enough");
    family.at(["busy"]).inc();
    fixture.snapshot_after(SECOND * 2);
    fixture.snapshot_after(SECOND);
    let now = fixture.snapshot_after(SECOND);
    assert_eq!(values_of(&now, "count_total"), [("busy".to_owned(), 6)].into());
    family.at(["idle"]).add(2);
    let now = fixture.snapshot_after(SECOND);
    assert_eq!(
        values_of(&now, "count_total"),
        [("busy".to_owned(), 6), ("idle".to_owned(), 2)].into()
    );
    let now = fixture.expire_idle();
    assert!(values_of(&now, "count_total").is_empty());
    assert!(now.is_empty(), "an empty family exports nothing");
}

#[test]
fn an_update_during_expiry_keeps_the_series() {
    let fixture = Fixture::new();
    let family: FamilyOf<Counter, [String; 1]> = fixture.family("count_total", 10);
    family.at(["a"]).inc();
    fixture.snapshot_after(SECOND);
    for expected in 2..12 {
        // This snapshot finds the series idle. The series is then updated, before the next snapshot
        // can remove it.
        fixture.snapshot_after(IDLE_TIMEOUT);
        family.at(["a"]).inc();
        let now = fixture.snapshot_after(SECOND);
        assert_eq!(values_of(&now, "count_total"), [("a".to_owned(), expected)].into());
    }
}

#[test]
fn a_series_with_a_handle_does_not_expire() {
    let fixture = Fixture::new();
    let family: FamilyOf<Counter, [String; 1]> = fixture.family("count_total", 10);
    let handle = family.handle(["kept"]);
    let copy = handle.clone();
    drop(handle);
    family.at(["other"]).inc();
    copy.add(3);
    fixture.expire_idle();
    let now = fixture.expire_idle();
    assert_eq!(values_of(&now, "count_total"), [("kept".to_owned(), 3)].into());
    copy.add(4);
    assert_eq!(
        values_of(&fixture.snapshot_after(SECOND), "count_total"),
        [("kept".to_owned(), 7)].into()
    );
    drop(copy);
    assert!(values_of(&fixture.expire_idle(), "count_total").is_empty());
}

#[test]
fn a_member_series_is_removed_with_its_last_handle() {
    let fixture = Fixture::new();
    let family: FamilyOf<Counter, [String; 1]> =
        fixture.registry.metric("count_total", "By key.").keys(["key"]).family_of().unwrap();
    let [first, second] = ["first", "second"].map(|key| family.member([key]));
    for _ in 0..5 {
        drop(fixture.snapshot_after(SECOND));
    }
    // After `forget`, a series remains usable for as long as it has a handle.
    family.forget("key", "second");
    drop(first);
    for _ in 0..4 {
        drop(fixture.snapshot_after(SECOND));
    }
    second.inc();
    assert_eq!(
        values_of(&fixture.snapshot_after(SECOND), "count_total"),
        [("second".to_owned(), 1)].into()
    );
    drop(second);
    for _ in 0..4 {
        drop(fixture.snapshot_after(SECOND));
    }
    assert!(values_of(&fixture.snapshot_after(SECOND), "count_total").is_empty());
}

#[test]
fn a_gauge_expires_only_after_it_had_a_handle() {
    let fixture = Fixture::new();
    let gauges: FamilyOf<Gauge, [String; 1]> = fixture.family("level", 10);
    gauges.at(["open"]).add(3.0);
    gauges.at(["set once"]).set(16.0);
    let [kept, steady] = ["kept", "steady"].map(|key| gauges.handle([key]));
    kept.set(5.0);
    fixture.expire_idle();
    assert_eq!(values_of(&fixture.expire_idle(), "level").len(), 4);
    gauges.at(["open"]).add(-1.0);
    // Both handles are dropped, but `steady` is still set, always to the same value.
    drop((kept, steady));
    for _ in 0..6 {
        gauges.at(["steady"]).set(5.0);
        fixture.snapshot_after(IDLE_TIMEOUT / 2);
    }
    let now = fixture.snapshot_after(SECOND);
    let expected = [("open", 2), ("set once", 16), ("steady", 5)];
    assert_eq!(values_of(&now, "level"), expected.map(|(key, n)| (key.to_owned(), n)).into());
    gauges.forget("key", "open");
    for _ in 0..3 {
        drop(fixture.snapshot_after(SECOND));
    }
    assert!(!values_of(&fixture.snapshot_after(SECOND), "level").contains_key("open"));
    gauges.at(["kept"]).add(1.0);
    assert_eq!(values_of(&fixture.snapshot_after(SECOND), "level")["kept"], 1, "from zero");
}

#[test]
fn every_kind_of_series_starts_from_zero_in_a_reused_slot() {
    let fixture = Fixture::new();
    let counters: FamilyOf<Counter, [String; 1]> = fixture.family("count_total", 4);
    let up_down: FamilyOf<UpDownCounter, [String; 1]> = fixture.family("balance", 4);
    let gauges: FamilyOf<Gauge, [String; 1]> = fixture.family("level", 4);
    let histograms: FamilyOf<Histogram, [String; 1]> = fixture.family("values", 4);
    for round in 0..12 {
        for index in 0..4 {
            let (key, value) = (format!("{round}-{index}"), 1_000 * (round + 1) + index);
            counters.at([&key]).add(value);
            up_down.at([&key]).add(value as i64);
            gauges.handle([&key]).add(value as f64);
            histograms.at([&key]).record_n(value, value);
        }
        let now = fixture.snapshot_after(SECOND);
        for name in ["count_total", "balance", "level", "values"] {
            let expected = |index| (format!("{round}-{index}"), 1_000 * (round + 1) + index);
            assert_eq!(values_of(&now, name), (0..4).map(expected).collect(), "{name}");
        }
        for index in 0..4 {
            let (key, value) = (format!("{round}-{index}"), 1_000 * (round + 1) + index);
            let values = now.histogram_with("values", &[("key", &key)]).unwrap();
            assert_eq!(values.sum(), u128::from(value * value));
            assert_eq!((values.min(), values.max()), (Some(value), Some(value)));
        }
        // An up-down counter expires only at zero.
        for index in 0..4 {
            let value = 1_000 * (round + 1) + index;
            up_down.at([&format!("{round}-{index}")]).add(-(value as i64));
        }
        assert!(fixture.expire_idle().is_empty());
        // Take a varying number of extra snapshots. In some rounds, the thread is then idle for so
        // long that snapshots skip its storage, and old counts must not reappear from there.
        for _ in 0..round % 9 {
            drop(fixture.snapshot_after(SECOND));
        }
    }
}

#[test]
fn a_series_recreated_between_two_snapshots_is_new() {
    let fixture = Fixture::new();
    let histograms: FamilyOf<Histogram, [String; 1]> = fixture.family("values", 4);
    let counters: FamilyOf<Counter, [String; 1]> = fixture.family("count_total", 4);
    let record_both = |value: u64, n: u64| {
        histograms.at(["a"]).record_n(value, n);
        counters.at(["a"]).add(n);
    };
    record_both(200, 10);
    fixture.snapshot_after(SECOND);
    fixture.snapshot_after(IDLE_TIMEOUT);
    // This is the last snapshot that has the series.
    let before = fixture.snapshot_after(SECOND);
    assert_eq!(before.histogram("values").unwrap().count(), 10);
    record_both(50, 12);
    let now = fixture.snapshot_after(SECOND);
    let values = now.histogram("values").unwrap();
    assert_eq!((values.count(), values.sum()), (12, 600));
    assert_eq!((values.min(), values.max()), (Some(50), Some(50)));
    // The count rose from 10 to 12, so the counts do not reveal the reset. `since` must detect that
    // the series is a new one, and report 12 instead of 2.
    let since = now.since(&before);
    assert_eq!(since.counter("count_total").unwrap(), 12);
    let values = since.histogram("values").unwrap();
    assert_eq!((values.count(), values.sum()), (12, 600));
}

#[test]
#[ignore = "slow"]
fn a_family_limited_to_100_series_counts_10_000_label_sets_exactly() {
    const LIMIT: usize = 100;
    let fixture = Fixture::new();
    let counters: FamilyOf<Counter, [String; 1]> = fixture.family("count_total", LIMIT);
    let histograms: FamilyOf<Histogram, [String; 1]> = fixture.family("values", LIMIT);
    let mut expired = BTreeMap::new();
    let mut live = BTreeMap::new();
    for round in 0..100u64 {
        for index in 0..100 {
            let key = format!("{}", 100 * round + index);
            counters.at([&key]).add(1 + index);
            histograms.at([&key]).record(1 + index);
            histograms.at([&key]).record(1_000_000);
            live.insert(key, 1 + index);
        }
        let now = fixture.snapshot_after(SECOND);
        assert_eq!(values_of(&now, "count_total"), live, "round {round}");
        assert!(values_of(&now, "values").values().all(|count| *count == 2));
        let values = now.histogram("values").unwrap();
        // 5,050 is the sum of 1 to 100.
        assert_eq!(values.sum(), 100 * 1_000_000 + 5_050);
        // The family is still full, so a new label goes to the overflow series and is not lost.
        counters.at([&format!("late-{round}")]).add(7);
        let now = fixture.snapshot_after(SECOND);
        assert_eq!(now.counter("count_total").unwrap(), 5_050 + 7 * (round + 1));
        assert_eq!(values_of(&now, "count_total")["true"], 7 * (round + 1));
        expired.append(&mut live);
        assert_eq!(values_of(&fixture.expire_idle(), "values").len(), 0);
        live.insert("true".to_owned(), 7 * (round + 1));
    }
    // The extra key is that of the overflow series, which never expires.
    assert_eq!(expired.len(), 10_000 + 1);
    assert_eq!(fixture.expire_idle().counter("count_total").unwrap(), 700);
}

#[test]
fn a_thread_does_not_write_to_its_old_slot_after_it_is_reused() {
    let fixture = Fixture::new();
    let family: FamilyOf<Counter, [String; 1]> = fixture.family("count_total", 8);
    let (requests, request_receiver) = std::sync::mpsc::sync_channel::<(String, u64)>(0);
    let (done, acknowledged) = std::sync::mpsc::sync_channel(0);
    let thread_family = family.clone();
    // A long-lived thread that records on request.
    let thread = std::thread::spawn(move || {
        while let Ok((key, n)) = request_receiver.recv() {
            thread_family.at([&key]).add(n);
            done.send(()).unwrap();
        }
    });
    let record = |key: &str, n: u64| {
        requests.send((key.to_owned(), n)).unwrap();
        acknowledged.recv().unwrap();
    };
    for round in 0..20 {
        for index in 0..8 {
            record(&format!("{round}-{index}"), 10);
        }
        fixture.expire_idle();
        // Other series reuse the slots in which the thread has recorded.
        for index in 0..7 {
            family.at([&format!("next-{round}-{index}")]).add(1);
        }
        record(&format!("{round}-3"), 5);
        let now = fixture.snapshot_after(SECOND);
        let values = values_of(&now, "count_total");
        assert_eq!(values.len(), 8);
        assert_eq!(values[&format!("{round}-3")], 5, "from zero");
        assert_eq!(now.counter("count_total").unwrap(), 12);
        assert!(fixture.expire_idle().is_empty());
    }
    drop(requests);
    thread.join().unwrap();
}

/// Families whose series are created and expire while threads record.
struct Churn {
    counters: FamilyOf<Counter, [String; 1]>,
    histograms: FamilyOf<Histogram, [String; 1]>,
    /// The first of the keys that are in use now.
    first_key: AtomicU64,
    /// The number of calls to `record`.
    records: AtomicU64,
    /// The sum of all recorded values.
    sum: AtomicU64,
}

impl Churn {
    fn record(&self, random: &mut Random) {
        // Usually a current key, and occasionally an old one.
        let key_age = if random.below(8) == 0 { random.below(200) } else { 0 };
        let first = self.first_key.load(Ordering::Relaxed).saturating_sub(key_age);
        let key = format!("{}", first + random.below(12));
        let value = random.magnitude(30);
        // Occasionally record through a handle.
        match random.below(20) {
            0 => self.counters.handle([&key]).add(value),
            _ => self.counters.at([&key]).add(value),
        }
        self.histograms.at([&key]).record(value);
        self.sum.fetch_add(value, Ordering::Relaxed);
        self.records.fetch_add(1, Ordering::Relaxed);
    }
}

/// The sum of the deltas between snapshots, which includes each removed series exactly once.
#[derive(Default)]
struct Sums {
    counter_total: u64,
    histogram_count: u64,
    histogram_sum: u128,
    /// Every key that has appeared in a snapshot.
    keys: BTreeSet<String>,
}

impl Sums {
    fn add(&mut self, previous: &Snapshot, now: &Snapshot) {
        assert!(now.is_complete());
        let since = now.since(previous);
        self.counter_total += since.counter("count_total").unwrap_or(0);
        if let Ok(values) = since.histogram("values") {
            self.histogram_count += values.count();
            self.histogram_sum += values.sum();
        }
        self.keys.extend(values_of(now, "values").into_keys());
    }
}

#[test]
fn no_update_is_lost_under_series_churn() {
    run_isolated(|| {
        let fixture = Fixture::new();
        let metric = |name| fixture.registry.metric(name, "By key.").limit(40).expire_after(SECOND);
        let churn = Churn {
            counters: metric("count_total").keys(["key"]).family_of().unwrap(),
            histograms: metric("values").keys(["key"]).family_of().unwrap(),
            first_key: AtomicU64::new(0),
            records: AtomicU64::new(0),
            sum: AtomicU64::new(0),
        };
        let done = AtomicBool::new(false);
        let mut sums = Sums::default();
        let mut previous = fixture.engine.snapshot();
        std::thread::scope(|scope| {
            let _done = SetOnDrop(&done);
            for seed in 0..3 {
                let (churn, done) = (&churn, &done);
                scope.spawn(move || {
                    let mut random = Random::new(seed);
                    while !done.load(Ordering::Relaxed) {
                        churn.record(&mut random);
                        for _ in 0..random.below(200) {
                            std::hint::spin_loop();
                        }
                        // With fewer CPUs than threads, a thread may be preempted inside an update,
                        // and a snapshot then waits for whole time slices. Yield to avoid that.
                        if random.below(16) == 0 {
                            std::thread::yield_now();
                        }
                    }
                });
            }
            for generation in 0.. {
                let target = churn.records.load(Ordering::Relaxed) + 20;
                while churn.records.load(Ordering::Relaxed) < target {
                    std::thread::yield_now();
                }
                churn.first_key.store(generation, Ordering::Relaxed);
                let now = fixture.snapshot_after(SECOND);
                sums.add(&previous, &now);
                previous = now;
                if generation >= 80 && sums.keys.len() > 60 {
                    break;
                }
            }
        });
        sums.add(&previous, &fixture.engine.refresh());
        assert_eq!(sums.histogram_count, churn.records.into_inner());
        let sum = churn.sum.into_inner();
        assert_eq!((sums.counter_total, sums.histogram_sum), (sum, u128::from(sum)));
    });
}

#[test]
fn an_owned_timer_keeps_its_series_as_a_handle_does() {
    let fixture = Fixture::new();
    let family = fixture.family::<Histogram>("wait", 10_000);
    // A thread cannot count the timers of so many series by itself.
    let keys = Vec::from_iter((0..1_500).map(|key| key.to_string()));
    let handle = |(index, key): (usize, &String)| match index % 2 {
        0 => family.handle([key]),
        _ => family.member([key]),
    };
    let timers = Vec::from_iter(keys.iter().enumerate().map(|it| handle(it).start_owned()));
    let all = |count| BTreeMap::from_iter(keys.iter().map(|key| (key.clone(), count)));
    assert_eq!(values_of(&fixture.expire_idle(), "wait"), all(0));
    std::thread::spawn(|| drop(timers)).join().unwrap();
    assert_eq!(values_of(&fixture.snapshot_after(SECOND), "wait"), all(1));
    assert_eq!(values_of(&fixture.expire_idle(), "wait"), BTreeMap::new());
}

#[test]
fn a_timer_that_outlives_its_series_records_in_no_later_one() {
    run_isolated(|| {
        let Fixture { registry, engine, .. } = Fixture::new();
        let scope = registry.scope([("key", "a")]).unwrap();
        let timer = scope.histogram("wait", "Waits.").unwrap().start_owned();
        scope.unregister();
        for _ in 0..4 {
            engine.refresh();
        }
        let _later = scope.histogram("wait", "Waits.").unwrap();
        timer.stop();
        assert_eq!(values_of(&engine.refresh(), "wait"), [("a".to_owned(), 0)].into());
    });
}

#[test]
fn a_series_that_becomes_a_member_later_is_removed_with_its_last_handle() {
    let fixture = Fixture::new();
    let family = fixture.registry.metric("jobs_total", "Jobs.").keys(["key"]).family_of();
    let family: FamilyOf<Counter, [String; 1]> = family.unwrap();
    let earlier = family.handle(["a"]);
    family.member(["a"]).inc();
    assert_eq!(values_of(&fixture.expire_idle(), "jobs_total"), [("a".to_owned(), 1)].into());
    drop(earlier);
    assert_eq!(values_of(&fixture.expire_idle(), "jobs_total"), BTreeMap::new());
}

#[test]
fn a_handle_that_no_snapshot_has_seen_restarts_the_idle_time() {
    let fixture = Fixture::new();
    let family = fixture.family::<Counter>("jobs_total", 10);
    family.at(["a"]).inc();
    for _ in 0..10 {
        drop(family.handle(["a"]));
        for _ in 0..4 {
            let now = fixture.snapshot_after(IDLE_TIMEOUT / 5);
            assert_eq!(values_of(&now, "jobs_total"), [("a".to_owned(), 1)].into());
        }
    }
    assert_eq!(values_of(&fixture.expire_idle(), "jobs_total"), BTreeMap::new());
}

#[test]
fn the_idle_time_begins_when_a_long_timer_is_discarded() {
    let fixture = Fixture::new();
    let timer = fixture.family::<Histogram>("wait", 10).handle(["a"]).start_owned();
    fixture.expire_idle();
    timer.discard();
    for _ in 0..4 {
        assert_eq!(values_of(&fixture.snapshot_after(IDLE_TIMEOUT / 5), "wait").len(), 1);
    }
    assert_eq!(values_of(&fixture.expire_idle(), "wait"), BTreeMap::new());
}

#[test]
fn a_series_of_two_families_ends_when_it_has_expired_in_both() {
    for expires in [[true, true], [true, false], [false, true]] {
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
        let engine = manual_engine_with_clock(&registry, &clock);
        let scope = registry.scope([("shard", "7")]).unwrap();
        let [of_all, of_scope] =
            [(&registry, expires[0]), (&scope, expires[1])].map(|(view, expires)| {
                let metric = view.metric("calls_total", "Calls.");
                if expires { metric.expire_after(IDLE_TIMEOUT) } else { metric }
            });
        let of_all: FamilyOf<Counter, [String; 2]> =
            of_all.keys(["shard", "key"]).family_of().unwrap();
        let of_scope: FamilyOf<Counter, [String; 1]> = of_scope.keys(["key"]).family_of().unwrap();
        let after_a_long_time = || {
            for _ in 0..10 {
                clock.advance(IDLE_TIMEOUT);
                engine.refresh();
            }
            engine.refresh().counter("calls_total").ok()
        };
        of_all.at(["7", "a"]).inc();
        let handle = of_scope.handle(["a"]);
        assert_eq!(after_a_long_time(), Some(1));
        handle.inc();
        of_scope.at(["a"]).inc();
        assert_eq!(after_a_long_time(), Some(3));
        drop(handle);
        assert_eq!(after_a_long_time(), expires.contains(&false).then_some(3), "{expires:?}");
    }
}

#[test]
fn a_series_of_three_families_ends_when_it_has_left_the_last() {
    for first in 0..3 {
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
        let engine = manual_engine_with_clock(&registry, &clock);
        let keys = [["a", "b", "c"], ["b", "c", "a"], ["c", "a", "b"]];
        let families = keys.map(|[constant, keys @ ..]| {
            let calls = registry.metric("calls_total", "Calls.").label(constant, "1");
            let calls: FamilyOf<Counter, [String; 2]> = calls.keys(keys).family_of().unwrap();
            calls.at(["1", "1"]).inc();
            calls
        });
        let exported = || {
            (0..6).map(|_| engine.refresh()).fold(None, |_, now| now.counter("calls_total").ok())
        };
        for index in (first..first + 3).map(|index| index % 3) {
            assert_eq!(exported(), Some(3), "{first}, {index}");
            families[index].forget(keys[index][1], "1");
        }
        assert_eq!(exported(), None, "{first}");
    }
}

#[test]
fn a_gauge_of_two_families_ends_with_the_last_of_them() {
    for step in 0..4 {
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::ZERO));
        let engine = manual_engine_with_clock(&registry, &clock);
        let of_all: FamilyOf<Gauge, [String; 2]> =
            registry.metric("lag", "Lag.").keys(["shard", "key"]).family_of().unwrap();
        let scope = registry.scope([("shard", "7")]).unwrap();
        let of_scope: FamilyOf<Gauge, [String; 1]> =
            scope.metric("lag", "Lag.").keys(["key"]).family_of().unwrap();
        let exported =
            || (0..6).map(|_| engine.refresh()).fold(None, |_, now| now.gauge("lag").ok());
        of_all.at(["7", "a"]).set(1.0);
        of_scope.at(["a"]).add(1.0);
        if step % 2 == 0 {
            of_all.unregister()
        } else {
            of_all.forget("key", "a")
        }
        assert_eq!(exported(), Some(2.0), "{step}");
        if step / 2 == 0 {
            of_scope.unregister()
        } else {
            of_scope.forget("key", "a")
        }
        assert_eq!(exported(), None, "{step}");
    }
}
