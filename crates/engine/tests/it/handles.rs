//! A `static`, a field, a clone and a second registration all reach the same series, on any thread.
//! Timers record the duration that they return, and sampled timers are unbiased.

use std::num::NonZeroU32;
use std::sync::Barrier;
use std::time::Duration;
use tachometer::{
    Counter, EnumFamily, FamilyOf, Gauge, Histogram, Precision, Registry, Snapshot, Stamp, Unit,
    UpDownCounter, labels,
};
use test_support::manual_engine;
use test_support::run_isolated;

labels! {
    /// A label with fixed values.
    enum Color("color") { Red = "red", Blue = "blue" }
}

static COUNT: Counter = Counter::new("static_count_total", "Counted.");
static COUNT_AGAIN: Counter = Counter::new("static_count_total", "Counted.");
static BALANCE: UpDownCounter = UpDownCounter::new("static_balance", "Up and down.");
static LEVEL: Gauge = Gauge::new("static_level_ratio", "Set.").unit(Unit::Ratio);
static VALUES: Histogram =
    Histogram::new("static_values_bytes", "Values.").unit(Unit::Bytes).precision(Precision::Three);
static COLORS: EnumFamily<Counter, Color> = EnumFamily::new("static_colors_total", "By color.");
static PEERS: FamilyOf<Counter, [String; 1]> =
    FamilyOf::new("static_peers_total", "By peer.").keys(&["peer"]);

struct Component {
    count: Counter,
    balance: UpDownCounter,
    level: Gauge,
    values: Histogram,
    colors: EnumFamily<Counter, Color>,
    peers: FamilyOf<Counter, [String; 1]>,
}

impl Component {
    /// Registers the same metrics as the statics above.
    fn new(registry: &Registry) -> Self {
        let metric = |name: &str, help: &str| registry.metric(name, help);
        let values = metric("static_values_bytes", "Values.").unit(Unit::Bytes);
        Component {
            count: registry.counter("static_count_total", "Counted.").unwrap(),
            balance: registry.up_down_counter("static_balance", "Up and down.").unwrap(),
            level: metric("static_level_ratio", "Set.").unit(Unit::Ratio).gauge().unwrap(),
            values: values.precision(Precision::Three).histogram().unwrap(),
            colors: metric("static_colors_total", "By color.").enum_family().unwrap(),
            peers: metric("static_peers_total", "By peer.").keys(["peer"]).family_of().unwrap(),
        }
    }

    fn record(&self) {
        self.count.inc();
        self.balance.dec();
        self.level.add(0.25);
        self.values.record(5);
        self.colors.at(Color::Blue).inc();
        self.peers.at(["a"]).inc();
    }
}

/// Asserts that the snapshot has the updates of `times` calls to `Component::record`.
fn check(now: &Snapshot, times: u64) {
    assert_eq!(now.counter("static_count_total").unwrap(), times);
    assert_eq!(now.up_down_counter("static_balance").unwrap(), -(times as i64));
    assert_eq!(now.gauge("static_level_ratio").unwrap(), times as f64 / 4.0);
    let values = now.histogram("static_values_bytes").unwrap();
    assert_eq!((values.count(), values.sum()), (times, 5 * u128::from(times)));
    let blue = now.counter_with("static_colors_total", &[("color", "blue")]);
    assert_eq!((blue.unwrap(), now.counter("static_colors_total").unwrap()), (times, times));
    assert_eq!(now.counter_with("static_peers_total", &[("peer", "a")]).unwrap(), times);
    assert_eq!(now.select("static_count_total", &[]).count(), 1, "one series");
}

#[test]
fn every_handle_of_a_series_updates_the_same_series() {
    run_isolated(|| {
        let registry = Registry::global();
        let engine = manual_engine(registry);
        // Record through fields, which are registered before the statics are first used.
        let component = Component::new(registry);
        component.record();
        check(&engine.refresh(), 1);
        // Record through the statics.
        COUNT.inc();
        BALANCE.dec();
        LEVEL.add(0.25);
        VALUES.record(5);
        COLORS.at(Color::Blue).inc();
        PEERS.at(["a"]).inc();
        check(&engine.refresh(), 2);
        // Record on other threads, through clones of the statics and of the fields.
        let from_static = Component {
            count: COUNT_AGAIN.clone(),
            balance: BALANCE.clone(),
            level: LEVEL.clone(),
            values: VALUES.clone(),
            colors: COLORS.clone(),
            peers: PEERS.clone(),
        };
        let from_field = Component {
            count: component.count.clone(),
            balance: component.balance.clone(),
            level: component.level.clone(),
            values: component.values.clone(),
            colors: component.colors.clone(),
            peers: component.peers.clone(),
        };
        for copy in [from_static, from_field] {
            std::thread::spawn(move || copy.record()).join().unwrap();
        }
        check(&engine.refresh(), 4);
        // Register everything again, and record through handles to single series of the families.
        // Together, the updates below equal three calls to `Component::record`.
        let registered =
            [COUNT.register(), BALANCE.register(), LEVEL.register(), VALUES.register()];
        registered
            .into_iter()
            .chain([COLORS.register(), PEERS.register()])
            .for_each(Result::unwrap);
        Component::new(registry).record();
        COLORS.handle(Color::Blue).inc();
        component.colors.handle(Color::Blue).clone().inc();
        PEERS.handle(["a"]).inc();
        component.peers.handle(["a"]).clone().inc();
        COUNT.add(2);
        BALANCE.add(-2);
        LEVEL.add(0.5);
        VALUES.record_n(5, 2);
        check(&engine.refresh(), 7);
        assert!(registry.rejected().is_empty());
    });
}

fn leaked(text: String) -> &'static str {
    Box::leak(text.into_boxed_str())
}

/// Handles that, like statics, register on first use, and that have not been used yet.
struct UnusedHandles {
    count: Counter,
    values: Histogram,
    colors: EnumFamily<Counter, Color>,
    peers: FamilyOf<Histogram, [String; 1]>,
    refused: Counter,
}

impl UnusedHandles {
    fn new(round: usize) -> &'static UnusedHandles {
        let name = |what: &str| leaked(format!("fresh_{what}_{round}"));
        test_support::occupy_name(name("refused"));
        Box::leak(Box::new(UnusedHandles {
            count: Counter::new(name("count"), "Counted."),
            values: Histogram::new(name("values"), "Values."),
            colors: EnumFamily::new(name("colors"), "By color."),
            peers: FamilyOf::new(name("peers"), "By peer.").keys(&["peer"]),
            refused: Counter::new(name("refused"), "Its name is taken."),
        }))
    }
}

#[test]
fn concurrent_first_uses_of_a_static_lose_nothing() {
    test_support::run_isolated(|| {
        const THREADS: usize = 8;
        // Each round has one rejected handle. Stay below `MAX_REJECTED`, so that all are listed.
        const ROUNDS: usize = 40;
        let start = Barrier::new(THREADS);
        let handles_by_round: Vec<_> = (0..ROUNDS).map(UnusedHandles::new).collect();
        std::thread::scope(|scope| {
            for thread in 0..THREADS {
                let (start, handles_by_round) = (&start, &handles_by_round);
                scope.spawn(move || {
                    for fresh in handles_by_round {
                        start.wait();
                        fresh.count.inc();
                        fresh.values.record(thread as u64);
                        fresh.colors.at([Color::Red, Color::Blue][thread % 2]).inc();
                        fresh.peers.at(["same"]).record(1);
                        fresh.refused.inc();
                    }
                });
            }
        });
        let now = manual_engine(Registry::global()).refresh();
        for round in 0..ROUNDS {
            check_first_uses(&now, round, THREADS as u64);
        }
    });
}

fn check_first_uses(now: &Snapshot, round: usize, threads: u64) {
    let name = |what: &str| format!("fresh_{what}_{round}");
    assert_eq!(now.counter(&name("count")).unwrap(), threads);
    let values = now.histogram(&name("values")).unwrap();
    assert_eq!((values.count(), values.max()), (threads, Some(threads - 1)));
    let red = now.counter_with(&name("colors"), &[("color", "red")]).unwrap();
    assert_eq!((red, now.counter(&name("colors")).unwrap()), (threads / 2, threads));
    assert_eq!(now.histogram(&name("peers")).unwrap().count(), threads);
    let refused = name("refused");
    let counted = now.rejected_records().iter().find(|(name, _)| *name == refused);
    assert_eq!(counted.map(|(_, count)| *count), Some(threads));
}

#[test]
fn concurrent_additions_to_a_gauge_are_not_lost() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let level = registry.gauge("level", "Set and added to.").unwrap();
    level.set(0.5);
    std::thread::scope(|scope| {
        for thread in 0..4 {
            let level = &level;
            scope.spawn(move || {
                for _ in 0..5_000 {
                    level.add(if thread == 0 { -1.0 } else { 1.0 });
                }
            });
        }
    });
    // Three threads added 5,000 each, and one subtracted 5,000.
    assert_eq!(level.value(), 10_000.5);
    assert_eq!(engine.refresh().gauge("level").unwrap(), 10_000.5);
}

#[test]
fn timers_record_the_duration_that_they_return() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let waits = registry.metric("wait_seconds", "Waited.").unit(Unit::Nanoseconds);
    let waits = waits.histogram().unwrap();
    let (mut sum, mut longest) = (Duration::ZERO, Duration::ZERO);
    for _ in 0..50 {
        let timer = waits.start();
        let elapsed = timer.elapsed();
        let duration = timer.stop();
        assert!(duration >= elapsed);
        sum += duration;
        longest = longest.max(duration);
    }
    waits.start().discard();
    let now = engine.refresh().histogram("wait_seconds").unwrap();
    assert_eq!((now.count(), now.sum()), (50, sum.as_nanos()));
    assert_eq!(now.max(), Some(longest.as_nanos() as u64));
    // Record four more durations: by dropping a timer, by timing a closure, by unwinding past a
    // timer, and by reading a stamp on another thread.
    drop(waits.start());
    assert_eq!(waits.time(|| 7), 7);
    let has_panicked = std::thread::scope(|scope| {
        scope
            .spawn(|| {
                let _timer = waits.start();
                std::panic::resume_unwind(Box::new("failed"));
            })
            .join()
            .is_err()
    });
    assert!(has_panicked);
    let stamp = Stamp::from_bits(Stamp::now().to_bits());
    std::thread::scope(|scope| {
        scope.spawn(|| waits.record(stamp.elapsed_ns()));
    });
    assert_eq!(stamp.ns_since(Stamp::now()), 0, "a negative span is zero");
    let now = engine.refresh().histogram("wait_seconds").unwrap();
    assert_eq!(now.count(), 54);
    waits.record_duration(Duration::MAX);
    assert_eq!(engine.refresh().histogram("wait_seconds").unwrap().max(), Some(u64::MAX));
}

/// Asserts that `estimate` is within five standard deviations of `calls`.
fn check_estimate(estimate: u64, calls: u64, deviation: f64, what: &str) {
    let error = (estimate as f64 - calls as f64).abs();
    assert!(error <= 5.0 * deviation, "{what}: {estimate} for {calls} calls, σ = {deviation:.0}");
}

#[test]
fn sampled_timers_count_without_bias() {
    // The sampling state is stored with the histogram, in storage that later histograms reuse. In a
    // shared process, the first sample could therefore get another test's weight.
    run_isolated(check_sampled_counts);
}

fn check_sampled_counts() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let warm_up = registry.counter("warm_total", "First records of threads.").unwrap();
    for one_in in [1, 2, 10, 100, 1_000u32] {
        let name = format!("sampled_{one_in}");
        let histogram = registry.histogram(&name, "One in so many.").unwrap();
        const THREADS: u64 = 3;
        const CALLS: u64 = 100_000;
        std::thread::scope(|scope| {
            for _ in 0..THREADS {
                scope.spawn(|| {
                    let one_in = NonZeroU32::new(one_in).unwrap();
                    // A thread times every call until it has storage of its own. Its first update
                    // acquires that storage.
                    warm_up.inc();
                    for _ in 0..CALLS {
                        histogram.start_sampled(one_in).stop();
                    }
                });
            }
        });
        let count = engine.refresh().histogram(&name).unwrap().count();
        assert!(count.is_multiple_of(one_in.into()), "each sample stands for {one_in}");
        // With N = `one_in`, the gaps between samples are uniform from 1 to 2N - 1, with variance
        // N(N - 1) / 3. By the renewal theorem, the count then has variance calls × (N - 1) / 3.
        // This is approximate, because each thread's first and last gap may be truncated.
        let (n, calls) = (f64::from(one_in), (THREADS * CALLS) as f64);
        let deviation = (calls * (n - 1.0) / 3.0).sqrt();
        check_estimate(count, THREADS * CALLS, deviation, &name);
    }
}

#[test]
fn sampled_timers_that_are_rarely_started_count_without_bias() {
    // Each timer rarely gets more than one sample, so the result depends on how the number of calls
    // before the first sample is drawn.
    const TIMERS: u64 = 3_000;
    const CALLS: u64 = 30;
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let one_in = NonZeroU32::new(100).unwrap();
    registry.counter("warm_total", "The thread's first record.").unwrap().inc();
    for index in 0..TIMERS {
        let histogram = registry.metric("sampled", "One in a hundred.").precision(Precision::One);
        let histogram = histogram.label("index", index.to_string()).histogram().unwrap();
        for _ in 0..CALLS {
            drop(histogram.start_sampled(one_in));
        }
    }
    let count = engine.refresh().histogram("sampled").unwrap().count();
    // Three in ten timers record a weight of 100, and few record twice.
    let deviation = 100.0 * (TIMERS as f64 * 0.3 * 0.7).sqrt();
    check_estimate(count, TIMERS * CALLS, deviation, "rarely started");
}

#[test]
fn sampled_timers_of_different_rates_share_a_histogram() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let histogram = registry.histogram("sampled", "At two rates.").unwrap();
    let (often, seldom) = (NonZeroU32::new(5).unwrap(), NonZeroU32::new(200).unwrap());
    const CALLS: u64 = 400_000;
    for call in 0..CALLS {
        let timer = histogram.start_sampled(if call % 3 == 0 { often } else { seldom });
        timer.stop();
    }
    for _ in 0..1_000 {
        histogram.start_sampled(often).discard();
    }
    let count = engine.refresh().histogram("sampled").unwrap().count();
    // The formula of `check_sampled_counts` with N = 200, the rate with the higher variance.
    let deviation = (CALLS as f64 * 199.0 / 3.0).sqrt();
    check_estimate(count, CALLS, deviation, "two rates");
}

#[test]
fn a_handle_that_outlives_its_registry_does_not_affect_other_series() {
    let registry = Registry::new();
    let counter = registry.counter("count_total", "Counted.").unwrap();
    let values = registry.histogram("values", "Values.").unwrap();
    let family: FamilyOf<Counter, [String; 1]> =
        registry.metric("peers_total", "By peer.").keys(["peer"]).family_of().unwrap();
    drop(registry);
    // Meanwhile, another registry creates series and takes snapshots. Its series must not reuse the
    // storage that the handles still write to.
    let other = Registry::new();
    let engine = manual_engine(&other);
    for round in 0..20u64 {
        counter.inc();
        values.record(round);
        family.at(["a"]).inc();
        let fresh = other.metric("fresh_total", "Fresh.").label("round", round.to_string());
        let fresh = fresh.counter().unwrap();
        fresh.add(round);
        let sizes = other.metric("sizes", "Fresh.").label("round", round.to_string());
        sizes.histogram().unwrap().record(7);
        let now = engine.refresh();
        assert_eq!(now.counter("fresh_total").unwrap(), (0..=round).sum::<u64>());
        let sizes = now.histogram("sizes").unwrap();
        assert_eq!((sizes.count(), sizes.sum()), (round + 1, 7 * u128::from(round + 1)));
    }
}

#[test]
fn reading_a_counter_does_not_need_the_lock_of_a_snapshot() {
    test_support::run_isolated(|| {
        let registry = Registry::new();
        let jobs = registry.counter("jobs_total", "Jobs.").unwrap();
        let work = registry.metric("work_total", "Work.").float_counter().unwrap();
        let record = || {
            jobs.add(2);
            work.add(0.5);
        };
        record();
        test_support::manual_engine(&registry).refresh();
        record();
        // Hold the lock that an engine holds while it reads the updates for a snapshot.
        let _cutter = tachometer_kernel::locks::cutter();
        assert_eq!((jobs.value(), work.value()), (4, 1.0));
    });
}
