//! Compares the history's reported size and memory limit with the allocator's counts.

use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::atomic::{AtomicBool, AtomicIsize, Ordering};
use std::time::Duration;
use tachometer::query::{Answer, Query, Settings};
use tachometer::{Counter, Engine, Gauge, Histogram, History, ManualClock, Registry, Unit};

/// Whether allocations are counted. Counting is off by default, so that the other tests of this
/// binary do not contend for the counters.
static IS_COUNTING: AtomicBool = AtomicBool::new(false);

/// The number of bytes allocated, minus those freed, since counting began.
static LIVE_BYTES: AtomicIsize = AtomicIsize::new(0);

/// The highest value of [`LIVE_BYTES`].
static PEAK_BYTES: AtomicIsize = AtomicIsize::new(0);

/// Wraps the system allocator to count bytes.
struct CountingAllocator;

// SAFETY: all calls are forwarded unchanged to the system allocator.
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let size = layout.size() as isize;
        if IS_COUNTING.load(Ordering::Relaxed) {
            let live_bytes = LIVE_BYTES.fetch_add(size, Ordering::Relaxed) + size;
            PEAK_BYTES.fetch_max(live_bytes, Ordering::Relaxed);
        }
        // SAFETY: the caller upholds the same contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        if IS_COUNTING.load(Ordering::Relaxed) {
            LIVE_BYTES.fetch_sub(layout.size() as isize, Ordering::Relaxed);
        }
        // SAFETY: as above.
        unsafe { System.dealloc(pointer, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

/// Runs `body` in its own process, and counts its allocations.
fn count_allocations(body: impl FnOnce()) {
    test_support::run_isolated(|| {
        IS_COUNTING.store(true, Ordering::Relaxed);
        body();
    });
}

/// Fills a history with snapshots. Returns its reported size, and the bytes that dropping it frees.
fn reported_and_freed_bytes(max_bytes: usize, snapshot_count: u64) -> (usize, usize) {
    let registry = Registry::new();
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
    let metric =
        |name: &str, at: usize| registry.metric(name, "Of a test.").label("at", at.to_string());
    let counters: Vec<Counter> =
        (0..40).map(|at| metric("work_total", at).counter().unwrap()).collect();
    let gauges: Vec<Gauge> = (0..40).map(|at| metric("level", at).gauge().unwrap()).collect();
    let wait = |at| metric("wait_seconds", at).unit(Unit::Nanoseconds).histogram().unwrap();
    let histograms: Vec<Histogram> = (0..10).map(wait).collect();
    let history = History::builder().max_bytes(max_bytes).start(&engine).unwrap();
    for step in 0..snapshot_count {
        for (series, at) in counters.iter().zip(0..) {
            series.add(step * step % 1_009 * at);
        }
        for (series, at) in gauges.iter().zip(0..) {
            series.set((step * step % 1_009 * at) as f64 / 8.0);
        }
        for (series, at) in histograms.iter().zip(1..) {
            for observation in 0..10 {
                series.record(at * 100_000 + (step * 31 + observation * 97) % 1_009 * 1_000);
            }
        }
        clock.advance(Duration::from_secs(5));
        engine.refresh();
        assert!(history.bytes() <= max_bytes, "{} of {max_bytes}", history.bytes());
    }
    let reported = history.bytes();
    let before = LIVE_BYTES.load(Ordering::Relaxed);
    drop(history);
    (reported, (before - LIVE_BYTES.load(Ordering::Relaxed)) as usize)
}

/// The bytes per series after a day of snapshots 15 s apart, including both tiers, names and
/// labels.
///
/// The size fluctuates, because each block of 240 snapshots grows and is then compressed. This
/// function therefore returns the peak during the day's last two blocks.
fn bytes_per_series_after_a_day<T>(
    series_count: usize,
    register: impl Fn(tachometer::MetricBuilder<'_>) -> T,
    mut update: impl FnMut(&T, &mut Random),
) -> usize {
    let registry = Registry::new();
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    let builder = Engine::builder().registry(&registry).manual(&clock).own_metrics(false);
    let engine = builder.start().unwrap();
    let labelled =
        |at: usize| registry.metric("test_seconds", "Of a test.").label("at", at.to_string());
    let all_series: Vec<T> = (0..series_count).map(|at| register(labelled(at))).collect();
    let history = History::builder().start(&engine).unwrap();
    let random = &mut Random(88_172_645_463_325_252);
    let mut peak_bytes = 0;
    // A day has 5,760 steps of 15 s, and two blocks have 480.
    for step in 0..5_760 {
        for series in &all_series {
            update(series, random);
        }
        clock.advance(Duration::from_secs(15));
        engine.refresh();
        peak_bytes = peak_bytes.max(if step >= 5_760 - 480 { history.bytes() } else { 0 });
    }
    peak_bytes / series_count
}

/// A deterministic (xorshift) random number generator.
struct Random(u64);

impl Random {
    /// Returns a uniformly distributed value in `0.0..1.0`.
    fn next(&mut self) -> f64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 11) as f64 / (1u64 << 53) as f64
    }

    /// Returns an approximately standard normal value.
    fn normal(&mut self) -> f64 {
        (0..12).map(|_| self.next()).sum::<f64>() - 6.0
    }
}

#[test]
#[ignore = "slow"]
fn a_day_of_history_stays_within_the_size_per_series() {
    count_allocations(|| {
        let counter = bytes_per_series_after_a_day(
            20,
            |metric| metric.counter().unwrap(),
            |series: &Counter, random| series.add((1_000.0 + 32.0 * random.normal()) as u64),
        );
        assert!(counter <= 12 << 10, "{counter} bytes per counter");
        eprintln!("counter {counter}");
        let gauge = bytes_per_series_after_a_day(
            20,
            |metric| metric.gauge().unwrap(),
            |series: &Gauge, random| {
                series.set((4_000.0 + 500.0 * random.normal()).round() / 100.0)
            },
        );
        eprintln!("gauge {gauge}");
        assert!(gauge <= 12 << 10, "{gauge} bytes per noisy gauge");
        let histogram = bytes_per_series_after_a_day(
            10,
            |metric| metric.unit(Unit::Nanoseconds).histogram().unwrap(),
            |series: &Histogram, random| {
                for _ in 0..10 {
                    series.record((400_000.0 * (0.5 * random.normal()).exp()) as u64);
                }
            },
        );
        // The limit allows for the peak, at which a block awaits compression. Compressing one of
        // the ten histograms needs extra memory at that moment.
        assert!(histogram <= 106 << 10, "{histogram} bytes per histogram of ten latencies in 15 s");
    });
}

#[test]
#[ignore = "slow"]
fn the_reported_size_matches_the_allocator() {
    count_allocations(|| {
        for (max_bytes, snapshot_count) in [(256 << 20, 3_000), (400 << 10, 3_000)] {
            let (reported, freed) = reported_and_freed_bytes(max_bytes, snapshot_count);
            // The freed bytes exclude the allocator's overhead and memory shared with the registry
            // or the engine.
            assert!(freed <= reported, "{freed} bytes were freed, {reported} counted");
            assert!(freed >= reported / 2, "{freed} bytes were freed, {reported} counted");
        }
    });
}

/// Runs a history of unchanging series for `seconds`. Checks its reported size against the
/// allocator, and returns that size per series.
///
/// If `ends_series` is set, the series end halfway. Only the history then keeps their labels.
fn bytes_per_constant_series(seconds: u64, ends_series: bool) -> usize {
    let (groups, metrics) = (100, 10);
    let registry = Registry::new();
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    let builder = Engine::builder().registry(&registry).manual(&clock).own_metrics(false);
    let engine = builder.label("service", "broker").start().unwrap();
    let register = |group: usize| {
        let scope = registry.scope([("group", format!("orders/{group}"))]).unwrap();
        for at in 0..metrics {
            let metric = |name: &str| scope.metric(name, "Of a test.").label("at", at.to_string());
            metric("work_total").counter().unwrap();
            metric("level").gauge().unwrap().set((group * metrics + at) as f64);
            metric("size").histogram().unwrap();
        }
        scope
    };
    let scopes: Vec<_> = (0..groups).map(register).collect();
    let history = History::builder().start(&engine).unwrap();
    for second in 0..seconds {
        if ends_series && second == seconds / 2 {
            scopes.iter().for_each(|scope| scope.unregister());
        }
        clock.advance(Duration::from_secs(1));
        engine.refresh();
    }
    assert_eq!(history.series(), 3 * groups * metrics);
    let reported = history.bytes();
    let with_history = LIVE_BYTES.load(Ordering::Relaxed);
    drop(history);
    // The registry frees unused labels over several snapshots.
    for _ in 0..100 {
        engine.refresh();
    }
    let freed = (with_history - LIVE_BYTES.load(Ordering::Relaxed)) as usize;
    assert!((reported / 2..=reported).contains(&freed), "{freed} bytes freed, {reported} counted");
    reported / (3 * groups * metrics)
}

#[test]
#[ignore = "slow"]
fn constant_series_take_little_memory_however_long_they_live() {
    count_allocations(|| {
        for seconds in [30, 4_000] {
            let bytes = bytes_per_constant_series(seconds, false);
            assert!(bytes <= 160, "{bytes} bytes per series after {seconds} s");
        }
        // Series that have ended are larger, because their labels count towards the history.
        let bytes = bytes_per_constant_series(200, true);
        assert!(bytes <= 240, "{bytes} bytes per ended series");
    });
}

#[test]
fn a_refused_query_allocates_little() {
    count_allocations(|| {
        let registry = Registry::new();
        let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
        let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
        let level = |at: usize| registry.metric("level", "Of a test.").label("at", at.to_string());
        let _levels: Vec<Gauge> = (0..400).map(|at| level(at).gauge().unwrap()).collect();
        let history = History::builder().start(&engine).unwrap();
        let now = engine.refresh().unix_time().as_millis() as i64;
        let (query, settings) = (Query::parse("level").unwrap(), Settings::default());
        let before = LIVE_BYTES.load(Ordering::Relaxed);
        PEAK_BYTES.store(before, Ordering::Relaxed);
        // The result would have 400 series of 2,100 points, which is 840,000 points.
        let limited = Settings { max_points: 800_000, ..Settings::default() };
        let error = query.range(&history, (now, now + 2_099), 1, &limited).unwrap_err();
        assert!(error.to_string().contains("points"), "{error}");
        let peak = PEAK_BYTES.load(Ordering::Relaxed) - before;
        assert!(peak < 8 << 20, "{peak} bytes");
        // With the default limit, the same query returns all points.
        let result = query.range(&history, (now, now + 2_099), 1, &settings);
        let Ok(Answer::Matrix(ranges)) = result else { panic!("the result must fit") };
        assert_eq!(ranges.iter().map(|range| range.floats.len()).sum::<usize>(), 400 * 2_100);
    });
}

#[test]
#[ignore = "slow"]
fn the_heap_stays_within_the_limit_after_many_constant_series_change_or_end() {
    const LIMIT: usize = 2 << 20;
    count_allocations(|| {
        for ends_series in [false, true] {
            let registry = Registry::new();
            let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
            let builder = Engine::builder().registry(&registry).manual(&clock).own_metrics(false);
            let engine = builder.start().unwrap();
            let scope = registry.scope([("group", "1")]).unwrap();
            let labelled = |metric: tachometer::MetricBuilder<'_>, at: usize| {
                metric.label("at", at.to_string()).gauge().unwrap()
            };
            let busy: Vec<Gauge> =
                (0..200).map(|at| labelled(registry.metric("busy", "Of a test."), at)).collect();
            let constant: Vec<Gauge> =
                (0..10_000).map(|at| labelled(scope.metric("level", "Of a test."), at)).collect();
            let history = History::builder().max_bytes(LIMIT).start(&engine).unwrap();
            let random = &mut Random(88_172_645_463_325_252);
            let steps = if ends_series { 900 } else { 150 };
            let mut longest_retention = Duration::ZERO;
            for step in 0..steps {
                if ends_series && step == 3 {
                    scope.unregister();
                }
                for gauge in busy.iter().chain(constant.iter().filter(|_| !ends_series && step > 3))
                {
                    gauge.set(random.next());
                }
                clock.advance(Duration::from_secs(1));
                engine.refresh();
                if let Some((from, to)) = history.kept().filter(|_| step >= steps - 50) {
                    longest_retention = longest_retention.max(to - from);
                }
            }
            // The history must not meet its limit by storing nothing.
            assert!(longest_retention >= Duration::from_secs(5), "{longest_retention:?}");
            let before = LIVE_BYTES.load(Ordering::Relaxed);
            drop(history);
            let heap = (before - LIVE_BYTES.load(Ordering::Relaxed)) as usize;
            // The history only estimates its size, so allow 10% more than the limit.
            assert!(heap <= LIMIT / 10 * 11, "{heap} bytes; series end: {ends_series}");
        }
    });
}
