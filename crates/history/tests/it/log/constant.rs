//! Checks series that rarely change against a model that remembers every value.
//!
//! The series appear, change, end and return. They outlive the rows (stored snapshots) of both
//! tiers, and they are loaded from disk after restarts.

use crate::log::fixture::{START, TempDir, flush, seconds};
use std::collections::BTreeMap;
use std::time::Duration;
use tachometer::history::HistoryBuilder;
use tachometer::query::{Answer, Query, Settings};
use tachometer::{Counter, FamilyOf, Gauge, Histogram, History, ManualClock, Registry, Value};
use test_support::loopback::WAIT_TIMEOUT;
use test_support::manual_engine_with_clock;
use test_support::random::Random;

// The steps and spans of the two tiers, in seconds. The fine tier's step is one second.
const FINE_SPAN: u64 = 100;
const COARSE_STEP: u64 = 2;
const COARSE_SPAN: u64 = 500;

/// The choices for the mean number of seconds between two events of a series.
const INTERVALS: [u64; 4] = [10, 150, 900, u64::MAX];
/// The number of values of the label `key`. Each key has its own pair of [`INTERVALS`]: one for
/// changing its value, and one for ending or returning.
const KEYS: usize = INTERVALS.len() * INTERVALS.len();

#[derive(Default)]
struct Model {
    /// The published values of each key in `level`, `work_total` and `size_count`, by second.
    values: [[BTreeMap<u64, f64>; 3]; KEYS],
    /// The seconds in which each key's counter and histogram were updated.
    updates: [Vec<u64>; KEYS],
}

fn second_of(time: Duration) -> u64 {
    time.as_secs() - START
}

impl Model {
    /// Checks the last `span` seconds before `now`.
    fn check(&self, history: &History, now: u64, span: u64) {
        let (from, to) = (seconds(START + now - span), seconds(START + now));
        let is_fine = span < FINE_SPAN;
        // The gauge `clock` is in every row, so its points give the times of all rows.
        let clock = history.between("clock", &[], from, to).unwrap();
        let rows = clock.series().next().unwrap().points();
        let rows: Vec<u64> = rows.iter().map(|point| second_of(point.0)).collect();
        assert!(rows.len() as u64 >= if is_fine { span } else { span / COARSE_STEP });
        for (key, ([gauges, counters, counts], updates)) in
            self.values.iter().zip(&self.updates).enumerate()
        {
            let (key, context) = (key.to_string(), format!("key {key}, {span} s before {now}"));
            let window = |name| history.between(name, &[("key", &key)], from, to).ok();
            let points = window("level").map(|window| window.series().next().unwrap().points());
            let levels: BTreeMap<u64, f64> = (points.iter().flatten())
                .filter_map(|(time, level)| Some((second_of(*time), (*level)?)))
                .collect();
            for row in &rows {
                // A coarse row also has the last value of a series that ended during its step.
                let earlier =
                    gauges.get(&(row - 1)).filter(|_| !is_fine && levels.contains_key(row));
                let expected = gauges.get(row).or(earlier).copied();
                assert_eq!(levels.get(row).copied(), expected, "{context}: row {row}");
            }
            let (low, high) = (second_of(clock.bounds().0), second_of(clock.bounds().1));
            let expected = updates.iter().filter(|&&at| low < at && at <= high).count() as u64;
            let increase = window("work_total").map_or(0, |window| window.increase().unwrap());
            let count = window("size").map_or(0, |window| window.count().unwrap());
            assert_eq!((increase, count), (expected, expected), "{context}");
            if is_fine {
                let recent = |values: &BTreeMap<u64, f64>| {
                    Vec::from_iter(values.range(now - span + 1..).map(|entry| *entry.1))
                };
                let recent_levels = recent(gauges);
                let query = |function: &str, name: &str| {
                    query(history, &format!("{function}({name}{{key='{key}'}}[{span}s])"), to)
                };
                let samples = Some(recent_levels.len() as f64).filter(|samples| *samples > 0.0);
                assert_eq!(query("count_over_time", "level"), samples, "{context}");
                for (name, values) in [("work_total", counters), ("size_count", counts)] {
                    assert_eq!(query("last_over_time", name), recent(values).pop(), "{context}");
                }
                // Check `delta` too, because it has its own code path, which reads only the first
                // and the last sample.
                let is_constant = recent_levels.windows(2).all(|pair| pair[0] == pair[1]);
                if is_constant {
                    let delta = (recent_levels.len() > 1).then_some(0.0);
                    assert_eq!(query("delta", "level"), delta, "{context}");
                }
            }
        }
    }

    /// Checks a short span, and nearly the whole span of each tier, if the test has run that long.
    fn check_all(&self, history: &History, now: u64) {
        for span in [7, FINE_SPAN - 10, COARSE_SPAN - 10].into_iter().filter(|span| span + 5 < now)
        {
            self.check(history, now, span);
        }
    }

    /// Runs a process that takes a snapshot in each second from `first` to `last`, inclusive.
    fn run(&mut self, builder: &HistoryBuilder, (first, last): (u64, u64), random: &mut Random) {
        let (registry, clock) = (Registry::new(), ManualClock::at(seconds(START + first - 1)));
        let engine = manual_engine_with_clock(&registry, &clock);
        let history = builder.clone().start(&engine).unwrap();
        history.loaded(WAIT_TIMEOUT).unwrap();
        let metric = |name: &str| registry.metric(name, "Of a model.");
        let work: FamilyOf<Counter, [String; 1]> =
            metric("work_total").keys(["key"]).family_of().unwrap();
        let level: FamilyOf<Gauge, [String; 1]> =
            metric("level").keys(["key"]).family_of().unwrap();
        let size: FamilyOf<Histogram, [String; 1]> =
            metric("size").keys(["key"]).family_of().unwrap();
        let clock_gauge = metric("clock").gauge().unwrap();
        let mut is_present = [false; KEYS];
        for second in first..=last {
            for (index, is_present) in is_present.iter_mut().enumerate() {
                let (key, len) = (index.to_string(), INTERVALS.len());
                let changes = random.below(INTERVALS[index % len]) == 0;
                let toggles = second == first || random.below(INTERVALS[index / len]) == 0;
                *is_present ^= toggles;
                if toggles && *is_present {
                    let _ = (work.handle([&key]), size.handle([&key]));
                    level.at([&key]).set(1.0);
                } else if toggles {
                    work.remove([&key]);
                    level.remove([&key]);
                    size.remove([&key]);
                } else if changes && *is_present {
                    work.at([&key]).inc();
                    level.at([&key]).set(random.below(3) as f64);
                    size.at([&key]).record(second);
                    self.updates[index].push(second);
                }
            }
            clock_gauge.set(second as f64);
            clock.advance(seconds(1));
            for series in engine.refresh().series() {
                let Some((_, key)) = series.labels.first() else { continue };
                let (metric, value) = match series.value {
                    Value::Gauge(level) => (0, level),
                    Value::Counter(count) => (1, count as f64),
                    Value::Histogram(all) => (2, all.count() as f64),
                    other => panic!("{other:?}"),
                };
                self.values[key.parse::<usize>().unwrap()][metric].insert(second, value);
            }
            if second % 59 == 0 || second == last {
                flush(&history);
                self.check_all(&history, second);
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn rarely_changing_series_match_the_model() {
    for seed in 1..=3 {
        let (dir, mut model, mut random) = (TempDir::new(), Model::default(), Random::new(seed));
        let builder = History::builder()
            .directory(dir.log())
            .tier(seconds(1), seconds(FINE_SPAN))
            .tier(seconds(COARSE_STEP), seconds(COARSE_SPAN));
        let mut first = 1;
        for length in [1_500, 40, 300, 1_100] {
            let last = first + length + random.below(240);
            model.run(&builder, (first, last), &mut random);
            model.check_all(&builder.clone().open().unwrap(), last);
            first = last + 1;
        }
    }
}

/// Evaluates the query `text` at `time`, and returns the value of its first sample, if any.
fn query(history: &History, text: &str, time: Duration) -> Option<f64> {
    let time = time.as_millis() as i64;
    let result = Query::parse(text).unwrap().instant(history, time, &Settings::default());
    let Ok(Answer::Vector(samples)) = result else { panic!("{result:?}") };
    samples.first().and_then(|sample| sample.value.as_float())
}
