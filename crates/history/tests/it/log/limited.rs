//! A history with little memory may drop data, but stays within its limit and returns only values
//! that were recorded.

use crate::log::fixture::{Run, START, TempDir, builder, flush, seconds};
use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use std::time::Duration;
use tachometer::query::{Answer, Labels, Query, Sample, Settings};
use tachometer::{
    Counter, FamilyOf, Gauge, Histogram, HistogramSnapshot, History, ManualClock, Registry,
    Snapshot, Value,
};
use test_support::loopback::WAIT_TIMEOUT;
use test_support::manual_engine_with_clock;

/// Returns the samples of each series of a metric, with times in seconds since [`START`]. A
/// histogram's value is its count. A series can appear twice: once for the last 30 seconds, and
/// once for the whole history.
fn samples(history: &History, name: &str) -> Vec<(Labels, Vec<(u64, f64)>)> {
    let Some((from, to)) = history.kept() else { return Vec::new() };
    let mut all = Vec::new();
    // A query reads only the finest tier that covers its range, so use two ranges to read both
    // tiers.
    for span in [seconds(30), to - from + seconds(1)] {
        let query = Query::parse(&format!("{name}[{}s]", span.as_secs())).unwrap();
        let result = query.instant(history, to.as_millis() as i64, &Settings::default());
        let Ok(Answer::Matrix(matrix)) = result else { panic!("{result:?}") };
        for series in matrix.iter() {
            let counts = series.histograms.iter().map(|(time, value)| (*time, value.count()));
            let points = series.floats.iter().copied().chain(counts);
            let points = points.map(|(time, value)| (time as u64 / 1_000 - START, value));
            all.push((series.labels.clone(), points.collect()));
        }
    }
    all
}

#[test]
fn cumulative_counts_are_correct_after_snapshots_that_the_history_missed() {
    let dir = TempDir::new();
    let mut run = Run::begin(0);
    let history = builder(&dir.log()).start(&run.engine).unwrap();
    run.steps(3);
    drop(history);
    run.steps(3);
    let history = builder(&dir.log()).start(&run.engine).unwrap();
    run.steps(2);
    flush(&history);

    // Pairs of a second and a value. Step `n` records the value `n`, `n` times. Seconds 4 and 5 are
    // missing, and the second history starts with the snapshot of second 6.
    let counts = [(1, 1.0), (2, 3.0), (3, 6.0), (6, 21.0), (7, 28.0), (8, 36.0)];
    let sums = [(1, 1.0), (2, 5.0), (3, 14.0), (6, 91.0), (7, 140.0), (8, 204.0)];
    for history in [history, builder(&dir.log()).open().unwrap()] {
        for (name, expected) in [("size", counts), ("size_count", counts), ("size_sum", sums)] {
            assert_eq!(samples(&history, name)[0].1, expected, "{name}");
        }
        // No window includes the values recorded while the history was not running.
        let window = history.window("size", &[], seconds(60)).unwrap();
        assert_eq!(window.count().unwrap(), (1 + 2 + 3) + (7 + 8));
    }
}

#[test]
fn loading_long_help_texts_stays_within_the_memory_limit() {
    const LIMIT: usize = 64 << 10;
    let dir = TempDir::new();
    let registry = Registry::new();
    let help = "A long description. ".repeat(20);
    for at in 0..300 {
        registry.gauge(&format!("level_{at:03}"), &help).unwrap().set(at.into());
    }
    let engine = manual_engine_with_clock(&registry, &ManualClock::at(seconds(START)));
    let history = builder(&dir.log()).start(&engine).unwrap();
    engine.refresh();
    flush(&history);
    drop((history, engine));

    let read_only = builder(&dir.log()).max_bytes(LIMIT).open().unwrap();
    assert!(read_only.bytes() <= LIMIT, "{} bytes", read_only.bytes());
    assert_eq!(samples(&read_only, "level_007")[0].1, [(0, 7.0)]);

    let mut run = Run::begin(10);
    let history = builder(&dir.log()).max_bytes(LIMIT).start(&run.engine).unwrap();
    history.loaded(WAIT_TIMEOUT).unwrap();
    run.steps(3);
    assert!(history.bytes() <= LIMIT, "{} bytes", history.bytes());
    assert_eq!(samples(&history, "work_total")[0].1, [(11, 1.0), (12, 3.0), (13, 6.0)]);
}

#[test]
fn series_that_rules_record_stay_within_the_limit() {
    const LIMIT: usize = 64 << 10;
    let mut run = Run::begin(0);
    let history = History::builder().max_bytes(LIMIT).start(&run.engine).unwrap();
    // Fill most of the memory, and then record far more series than fit.
    while history.bytes() < LIMIT / 8 * 7 {
        for at in 0..50 {
            run.size.record(history.bytes() as u64 * at);
        }
        run.step();
    }
    let record = |at: usize| {
        let labels = Labels::new([("__name__", "recorded"), ("at", &*at.to_string())]);
        (labels, 0, Sample::Float(1.0))
    };
    let records: Vec<_> = (0..2_000).map(record).collect();
    for _ in 0..3 {
        tachometer_history::rules::record(&history, &records);
        assert!(history.bytes() <= LIMIT, "{} bytes", history.bytes());
        run.step();
    }
    // The history still stores the engine's series. `level` grows by 10 per second.
    assert_eq!(history.window("level", &[], seconds(2)).unwrap().delta().unwrap(), 20.0);
}

/// A deterministic (linear congruential) random number generator.
struct Random(u64);

impl Random {
    fn below(&mut self, end: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) % end
    }
}

/// The state of a series in one snapshot.
#[derive(Clone, Copy)]
struct SeriesState {
    /// For a histogram, this is its count.
    value: u64,
    /// The time at which the series started. It changes when the series is removed and returns.
    created: Duration,
    /// The sum of the series' increases since the test began.
    total: u64,
}

/// The values in all snapshots.
#[derive(Default)]
struct Model {
    /// The state of each series in each second. A series is identified by its metric's name and
    /// the value of its `key` label.
    series: HashMap<(String, String), BTreeMap<u64, SeriesState>>,
    /// The number of samples that were compared with the model.
    checked: usize,
}

impl Model {
    fn add(&mut self, snapshot: &Snapshot) {
        for series in snapshot.series() {
            let values = match series.value {
                Value::Counter(value) => vec![("", value)],
                Value::Gauge(value) => vec![("", value as u64)],
                Value::Histogram(all) => {
                    vec![("", all.count()), ("_count", all.count()), ("_sum", all.sum() as u64)]
                }
                other => panic!("{other:?}"),
            };
            for (suffix, value) in values {
                let name = format!("{}{suffix}", series.definition.name);
                let by_second = self.series.entry((name, series.labels[0].1.clone())).or_default();
                let (last, created) = (by_second.values().next_back(), series.created);
                let baseline =
                    last.filter(|last| last.created == created).map_or(0, |last| last.value);
                let total = last.map_or(0, |last| last.total) + value - baseline;
                by_second.insert(
                    snapshot.unix_time().as_secs() - START,
                    SeriesState { value, created, total },
                );
            }
        }
    }

    fn values_of(&self, name: &str, key: Option<&str>) -> &BTreeMap<u64, SeriesState> {
        &self.series[&(name.to_owned(), key.unwrap().to_owned())]
    }

    /// Asserts that `history` is within `limit`, that its samples match the model, and that no
    /// window has a larger increase than the model.
    fn check(&mut self, history: &History, limit: usize, context: &str) {
        assert!(history.bytes() <= limit, "{context}: {} bytes", history.bytes());
        for name in ["work_total", "level", "size", "size_count", "size_sum"] {
            for (labels, points) in samples(history, name) {
                self.checked += points.len();
                let published = self.values_of(name, labels.get("key"));
                for (second, value) in points {
                    // If a series ended during a 5-second step of the coarse tier, that step's row
                    // has the series' last value. So search back to the start of the step.
                    let last = published.range(second - second % 5..=second).next_back();
                    let expected = last.map(|(_, published)| published.value as f64);
                    assert_eq!(Some(value), expected, "{context}: {labels} at {second}");
                }
            }
        }
        for (name, span) in ["work_total", "size"].map(|name| [(name, 20), (name, 200)]).concat() {
            let Ok(window) = history.window(name, &[], seconds(span)) else { continue };
            let (from, to) = window.bounds();
            let [mut from, to] = [from, to].map(|time| time.as_secs() - START);
            if to - from < span {
                // The window starts at the oldest row. A series that started during that row's step
                // counts from zero, so allow for one more step.
                from = from.saturating_sub(5);
            }
            for series in window.series() {
                let key = series.label("key");
                let count = |histogram: HistogramSnapshot| histogram.count();
                let actual = series.increase().or_else(|_| series.histogram().map(count)).unwrap();
                let until = |second| self.values_of(name, key).range(..=second).next_back();
                let [before, after] =
                    [from, to].map(|at| until(at).map_or(0, |entry| entry.1.total));
                assert!(actual <= after - before, "{context}: {name} of {key:?}, {from} to {to}");
            }
        }
    }
}

/// Runs a process from second `start`, and returns its last second. The process adds and removes
/// series in bursts that need more than `limit` bytes.
fn run(directory: &Path, limit: usize, start: u64, random: &mut Random, model: &mut Model) -> u64 {
    let (registry, clock) = (Registry::new(), ManualClock::at(seconds(START + start)));
    let engine = manual_engine_with_clock(&registry, &clock);
    let history = builder(directory).max_bytes(limit).start(&engine).unwrap();
    history.loaded(WAIT_TIMEOUT).unwrap();
    let work: FamilyOf<Counter, [String; 1]> =
        registry.metric("work_total", "Work.").keys(["key"]).family_of().unwrap();
    let level: FamilyOf<Gauge, [String; 1]> =
        registry.metric("level", "Level.").keys(["key"]).family_of().unwrap();
    let size: FamilyOf<Histogram, [String; 1]> =
        registry.metric("size", "Size.").keys(["key"]).family_of().unwrap();
    let key = |number: u64| format!("{number:0>40}");
    // Use enough keys that the series of all keys together do not fit in `limit`.
    let (keys, end) = (limit as u64 / 1_200, start + 300);
    for second in start + 1..=end {
        let (updates, key_range) = if random.below(15) == 0 { (keys / 2, keys) } else { (3, 8) };
        for _ in 0..updates {
            let key = key(random.below(key_range));
            work.at([&key]).inc();
            level.at([&key]).set(second as f64);
            size.at([&key]).record(random.below(1 << 20));
        }
        clock.advance(seconds(1));
        model.add(&engine.refresh());
        flush(&history);
        assert!(history.bytes() <= limit, "{} of {limit} bytes at {second}", history.bytes());
        // In 10% of the seconds, remove two thirds of the keys. In 2%, check the history.
        match random.below(100) {
            0..10 => {
                for key in (0..keys).filter(|_| random.below(3) > 0).map(key) {
                    work.remove([&key]);
                    level.remove([&key]);
                    size.remove([&key]);
                }
            }
            10..12 => model.check(&history, limit, &format!("running at {second}")),
            _ => {}
        }
    }
    end
}

#[test]
#[ignore = "slow"]
fn samples_are_correct_while_series_are_refused_and_rows_are_dropped() {
    for (seed, kib) in [(0, 64), (1, 100), (2, 160)] {
        let (dir, limit) = (TempDir::new(), kib << 10);
        let (mut random, mut model, mut second) = (Random(seed), Model::default(), 0);
        for _ in 0..2 {
            second = run(&dir.log(), limit, second + 2, &mut random, &mut model);
            for limit in [64 << 10, limit, 64 << 20] {
                let read_only = builder(&dir.log()).max_bytes(limit).open().unwrap();
                model.check(&read_only, limit, &format!("seed {seed}, opened with {limit} bytes"));
            }
        }
        assert!(model.checked > 10_000, "only {} samples were checked", model.checked);
    }
}

#[test]
fn a_directory_whose_changing_series_do_not_fit_opens_with_some_of_them() {
    const SERIES: u64 = 3_000;
    const STEPS: u64 = 40;
    let dir = TempDir::new();
    let (registry, clock) = (Registry::new(), ManualClock::at(seconds(START)));
    let gauge = |at: u64| {
        let scope = registry.scope([("group", (at / 50).to_string())]).unwrap();
        scope.metric(format!("level_{}", at % 50), "Level.").gauge().unwrap()
    };
    let gauges: Vec<Gauge> = (0..SERIES).map(gauge).collect();
    let engine = manual_engine_with_clock(&registry, &clock);
    let history = builder(&dir.log()).start(&engine).unwrap();
    history.loaded(WAIT_TIMEOUT).unwrap();
    for step in 1..=STEPS {
        for (at, gauge) in (0..).zip(&gauges) {
            gauge.set((at * 100 + step) as f64);
        }
        clock.advance(seconds(1));
        engine.refresh();
        flush(&history);
    }
    drop((history, engine));

    for limit in [256 << 10, 512 << 10, 768 << 10, 1 << 20, 2 << 20] {
        let read_only = builder(&dir.log()).max_bytes(limit).open().unwrap();
        assert!(read_only.bytes() <= limit, "{} of {limit} bytes", read_only.bytes());
        let all = samples(&read_only, "level_0");
        assert!(all.iter().any(|(_, points)| points.len() >= 5), "no rows within {limit} bytes");
        for (labels, points) in all {
            let group: u64 = labels.get("group").unwrap().parse().unwrap();
            for (step, value) in points {
                // `level_0` of a group is the gauge with the index `50 * group`.
                assert_eq!(value, (group * 5_000 + step) as f64, "{labels:?}, limit {limit}");
            }
        }
    }
}
