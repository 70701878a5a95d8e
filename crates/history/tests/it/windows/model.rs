//! Compares windows with a naive store that keeps every snapshot's updates. The random workloads
//! include pauses, jumps of the wall clock, and series that expire and reappear.
//!
//! All times are in milliseconds since the Unix epoch. A *row* is a snapshot that the history has
//! stored.

mod regressions;

use proptest::prelude::*;
use std::time::Duration;
use tachometer::history::{HistoryBuilder, Window};
use tachometer::limits::CLOCK_SLEW;
use tachometer::{
    Clock, Counter, Engine, FamilyOf, Gauge, Histogram, History, ManualClock, Registry,
};
use test_support::manual_engine_with_clock;
use test_support::random::Random;

const START: u64 = 1_700_000_000_000;
/// The values of the label `key`.
const KEYS: [&str; 3] = ["a", "b", "c"];

/// A sequence of similar snapshots.
#[derive(Clone, Copy, Debug)]
struct Phase {
    /// The number of snapshots.
    snapshots: usize,
    /// The interval between snapshots, in milliseconds.
    interval_ms: u64,
    /// The maximum number of updates per snapshot.
    max_updates: u64,
    /// The event that precedes the snapshots.
    event: Event,
}

#[derive(Clone, Copy, Debug)]
enum Event {
    None,
    /// The process pauses for this many milliseconds.
    Gap(u64),
    /// The wall clock is moved by this many milliseconds.
    Wall(i64),
    /// The process restarts.
    Restart,
}

/// Generates a phase. `restarts` is the relative weight of [`Event::Restart`].
fn phase(restarts: u32) -> impl Strategy<Value = Phase> {
    let event = prop_oneof![
        4 => Just(Event::None),
        1 => (1_000u64..200_000).prop_map(Event::Gap),
        1 => (-50_000i64..50_000).prop_map(Event::Wall),
        restarts => Just(Event::Restart),
    ];
    let interval_ms =
        prop_oneof![3 => Just(1_000u64), 1 => Just(0), 1 => 1u64..3_000, 1 => Just(7_000)];
    (1usize..350, interval_ms, 0u64..6, event).prop_map(
        |(snapshots, interval_ms, max_updates, event)| Phase {
            snapshots,
            interval_ms,
            max_updates,
            event,
        },
    )
}

/// The updates in one snapshot.
#[derive(Debug, Default)]
struct SnapshotUpdates {
    time: u64,
    /// The counter increments, each with its key. The empty key stands for the metric without
    /// labels.
    counts: Vec<(&'static str, u64)>,
    /// The histogram values, each with its key as in `counts`.
    values: Vec<(&'static str, u64)>,
    /// The value of the gauge.
    level: f64,
}

/// The metrics and the history of one process.
struct Process {
    /// Declared first, so that it is dropped before the engine. The engine takes a final snapshot
    /// on drop, which the model does not have.
    history: History,
    engine: Engine,
    plain: Counter,
    keyed: FamilyOf<Counter, [String; 1]>,
    size: Histogram,
    keyed_size: FamilyOf<Histogram, [String; 1]>,
    level: Gauge,
}

/// A restartable process, and the model of what it has recorded.
struct Fixture {
    clock: ManualClock,
    settings: HistoryBuilder,
    process: Option<Process>,
    /// The updates of all snapshots, in ascending order of time.
    snapshots: Vec<SnapshotUpdates>,
}

impl Process {
    fn begin(clock: &ManualClock, settings: &HistoryBuilder) -> Self {
        let registry = Registry::new();
        let engine = manual_engine_with_clock(&registry, clock);
        let metric =
            |name: &str| registry.metric(name, "Of a model.").expire_after(Duration::from_secs(5));
        Process {
            history: settings.clone().start(&engine).unwrap(),
            plain: registry.counter("plain_total", "Of a model.").unwrap(),
            keyed: metric("keyed_total").keys(["key"]).family_of().unwrap(),
            size: registry.histogram("size", "Of a model.").unwrap(),
            keyed_size: metric("keyed_size").keys(["key"]).family_of().unwrap(),
            level: registry.gauge("level", "Of a model.").unwrap(),
            engine,
        }
    }
}

impl Fixture {
    fn new(settings: HistoryBuilder) -> Self {
        let clock = ManualClock::at(Duration::from_millis(START));
        let process = Some(Process::begin(&clock, &settings));
        Fixture { clock, settings, process, snapshots: Vec::new() }
    }

    fn process(&self) -> &Process {
        self.process.as_ref().unwrap()
    }

    fn run(&mut self, phase: Phase, random: &mut Random) {
        match phase.event {
            Event::None => {}
            Event::Gap(millis) => {
                self.clock.advance(Duration::from_millis(millis));
            }
            Event::Wall(shift_ms) => {
                let wall = self.clock.now().unix.as_millis() as u64;
                let wall = Duration::from_millis(wall.saturating_add_signed(shift_ms));
                // Keep the wall clock less than `CLOCK_SLEW` behind the engine's time. After a
                // larger jump, the engine's time steps back and readers see shifted times, which
                // this model does not simulate.
                let time = self.process().engine.snapshot().unix_time();
                self.clock
                    .set_wall(wall.max(time.max(Duration::from_millis(START)) - CLOCK_SLEW / 2));
            }
            Event::Restart => {
                // Correct the clock first. Restarts with a clock that is behind are tested in
                // `log::clock`.
                let time = self.process().engine.snapshot().unix_time();
                self.clock.set_wall(time.max(Duration::from_millis(START)));
                self.process = None;
                self.process = Some(Process::begin(&self.clock, &self.settings));
                let history = &self.process().history;
                assert!(history.damage().is_empty(), "{:?}", history.damage());
            }
        }
        let mut elapsed_ms = if let Event::Gap(millis) = phase.event { millis } else { 0 };
        for index in 0..phase.snapshots {
            if index % 100 == 0 {
                self.process().history.flush(Duration::from_secs(60)).unwrap();
            }
            let process = self.process.as_ref().unwrap();
            let mut updates = SnapshotUpdates::default();
            for _ in 0..random.below(phase.max_updates + 1) {
                let key = KEYS[random.below(3) as usize];
                let value = random.below(1 << 40) >> random.below(40);
                match random.below(4) {
                    0 => {
                        process.plain.add(value);
                        updates.counts.push(("", value));
                    }
                    1 => {
                        process.keyed.at([key]).add(value);
                        updates.counts.push((key, value));
                    }
                    2 => {
                        process.size.record(value);
                        updates.values.push(("", value));
                    }
                    _ => {
                        process.keyed_size.at([key]).record(value);
                        updates.values.push((key, value));
                    }
                }
            }
            updates.level = random.below(1_000) as f64 / 10.0;
            process.level.set(updates.level);
            self.clock.advance(Duration::from_millis(phase.interval_ms));
            elapsed_ms += phase.interval_ms;
            let time = process.engine.refresh().unix_time().as_millis() as u64;
            // Like the history, keep the times increasing even if the engine's time does not.
            let last = self.snapshots.last().map(|last| last.time);
            updates.time = match last {
                Some(last) if time <= last => last + elapsed_ms.max(1),
                _ => time,
            };
            elapsed_ms = 0;
            self.snapshots.push(updates);
        }
    }

    /// The snapshots at or before `time`.
    fn until(&self, time: u64) -> &[SnapshotUpdates] {
        &self.snapshots[..self.snapshots.partition_point(|row| row.time <= time)]
    }

    /// The snapshots after `from`, up to and including `to`.
    fn between(&self, from: u64, to: u64) -> impl Iterator<Item = &SnapshotUpdates> {
        self.until(to).iter().skip(self.until(from).len())
    }

    fn increase_of(&self, key: &str, from: u64, to: u64) -> u64 {
        let counts = self.between(from, to).flat_map(|row| &row.counts);
        counts.filter(|count| count.0 == key).map(|count| count.1).sum()
    }

    /// The histogram values recorded for `key` after `from` up to `to`, in ascending order.
    fn values(&self, key: &str, from: u64, to: u64) -> Vec<u64> {
        let values = self.between(from, to).flat_map(|row| &row.values);
        let mut all: Vec<u64> =
            values.filter(|value| value.0 == key).map(|value| value.1).collect();
        all.sort_unstable();
        all
    }

    /// Returns the times after which a window may start counting. `from` is the requested start,
    /// and `low` is the window's actual lower bound.
    ///
    /// Usually the only such time is `low`. If the history does not reach back to `from`, then
    /// `low` is its oldest row. A series that began during that row's step (at most a minute)
    /// counts from zero, so the window may also start just before any snapshot of that step.
    fn possible_starts(&self, low: u64, from: u64) -> impl Iterator<Item = u64> {
        let step = self.between(low.saturating_sub(60_001), low).map(|row| row.time - 1);
        std::iter::once(low).chain(step.filter(move |_| low > from))
    }

    /// Checks the window of each series from `from` (exclusive) to `to`. If `exact` is set, the
    /// bounds of each window must also be the last snapshots at or before `from` and `to`.
    fn check(
        &self,
        history: &History,
        from: u64,
        to: u64,
        exact: bool,
    ) -> Result<(), TestCaseError> {
        let millis = Duration::from_millis;
        let evaluate = |name: &str, labels: &[(&str, &str)]| {
            history.between(name, labels, millis(from), millis(to)).ok()
        };
        let last_row = |time| self.until(time).last().map(|row| row.time);
        let row_bounds = (last_row(from), last_row(to));
        for key in ["", "a", "b", "c"] {
            let labels = [("key", key)];
            let labels: &[_] = if key.is_empty() { &[] } else { &labels };
            let (counter_name, histogram_name) = if key.is_empty() {
                ("plain_total", "size")
            } else {
                ("keyed_total", "keyed_size")
            };
            let bounds = |window: &Window| {
                let (low, high) = window.bounds();
                (low.as_millis() as u64, high.as_millis() as u64)
            };
            match evaluate(counter_name, labels) {
                None if exact => {
                    prop_assert_eq!(self.increase_of(key, row_bounds.0.unwrap_or(0), to), 0)
                }
                None => {}
                Some(window) => {
                    let (low, high) = bounds(&window);
                    if exact {
                        prop_assert_eq!((Some(low), Some(high)), (row_bounds.0, row_bounds.1));
                    }
                    let increase = window.increase().unwrap();
                    let matches_model = self
                        .possible_starts(low, from)
                        .any(|low| increase == self.increase_of(key, low, high));
                    prop_assert!(
                        matches_model,
                        "{increase}, not {} of {key:?}",
                        self.increase_of(key, low, high)
                    );
                }
            }
            match evaluate(histogram_name, labels) {
                None if exact => {
                    prop_assert!(self.values(key, row_bounds.0.unwrap_or(0), to).is_empty())
                }
                None => {}
                Some(window) => {
                    let (low, high) = bounds(&window);
                    let histogram = window.histogram().unwrap();
                    let sum = |values: &[u64]| {
                        values.iter().map(|&value| u128::from(value)).sum::<u128>()
                    };
                    let matches_model = |values: &Vec<u64>| {
                        (histogram.count(), histogram.sum()) == (values.len() as u64, sum(values))
                    };
                    let expected = self
                        .possible_starts(low, from)
                        .map(|low| self.values(key, low, high))
                        .find(matches_model);
                    let Some(expected) = expected else {
                        let expected = self.values(key, low, high);
                        return Err(TestCaseError::fail(format!(
                            "{histogram:?}, not {expected:?} of {key:?}"
                        )));
                    };
                    for q in [0.0, 0.25, 0.5, 0.99, 1.0] {
                        let rank = (q * expected.len() as f64).ceil().max(1.0) as usize;
                        let quantiles = expected.get(rank - 1).zip(histogram.quantile(q));
                        // At the default precision, a quantile is within 0.8% of the true value.
                        if let Some((&expected, found)) = quantiles {
                            prop_assert!(
                                found.abs_diff(expected) as f64 <= 0.008 * expected as f64,
                                "{found}, not {expected}"
                            );
                        } else {
                            prop_assert!(expected.is_empty() && histogram.is_empty());
                        }
                    }
                }
            }
        }
        if let Some(window) = evaluate("level", &[]) {
            let level = |time: Duration| {
                let time = time.as_millis() as u64;
                self.until(time).last().filter(|row| row.time == time).map(|row| row.level)
            };
            let points = window.series().next().unwrap().points();
            prop_assert!(points.is_sorted_by_key(|point| point.0));
            prop_assert!(points.iter().all(|(time, value)| *value == level(*time)), "{points:?}");
            if exact {
                prop_assert_eq!(points.len(), self.between(from, to).count());
            }
        }
        Ok(())
    }
}

fn phases(restarts: u32) -> impl Strategy<Value = Vec<Phase>> {
    proptest::collection::vec(phase(restarts), 1..12)
}

/// Generates the `ranges` of [`run`].
fn ranges() -> impl Strategy<Value = Vec<(f64, f64)>> {
    proptest::collection::vec((0.0f64..1.1, 0.0f64..1.0), 40)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_few_windows_match_the_model(phases in phases(0), seed in any::<u64>(), ranges in ranges()) {
        run(settings(64 << 10), phases, seed, 64 << 10, &ranges)?;
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 8, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    #[ignore = "slow"]
    fn windows_match_the_model(phases in phases(0), seed in any::<u64>(), ranges in ranges()) {
        run(settings(256 << 20), phases, seed, 256 << 20, &ranges)?;
    }

    #[test]
    #[ignore = "slow"]
    fn windows_match_the_model_in_64_kib(
        phases in phases(0),
        seed in any::<u64>(),
        ranges in ranges(),
    ) {
        run(settings(64 << 10), phases, seed, 64 << 10, &ranges)?;
    }

    #[test]
    #[ignore = "slow"]
    fn windows_match_the_model_in_96_kib(
        phases in phases(0),
        seed in any::<u64>(),
        ranges in ranges(),
    ) {
        run(settings(96 << 10), phases, seed, 96 << 10, &ranges)?;
    }

    #[test]
    #[ignore = "slow"]
    fn windows_match_the_model_across_restarts(
        phases in phases(6),
        seed in any::<u64>(),
        max_bytes in prop_oneof![Just(96 << 10), Just(256 << 20)],
        ranges in ranges(),
    ) {
        let name = format!("tachometer-history-model-{}", std::process::id());
        let path = std::env::temp_dir().join(name);
        let _ = std::fs::remove_dir_all(&path);
        let result = run(settings(max_bytes).directory(&path), phases, seed, max_bytes, &ranges);
        let _ = std::fs::remove_dir_all(&path);
        result?;
    }
}

fn settings(max_bytes: usize) -> HistoryBuilder {
    let span = |seconds| Duration::from_secs(seconds);
    let builder = History::builder().max_bytes(max_bytes);
    builder.tier(span(1), span(120)).tier(span(15), span(900)).tier(span(60), span(7200))
}

/// Runs the phases, and checks the windows in `ranges` after each phase.
///
/// A range is a pair of fractions: how far back in the run the window starts, and how much of the
/// remaining time it covers. In a run of 100 seconds, `(0.4, 0.5)` is seconds 60 to 80.
fn run(
    settings: HistoryBuilder,
    phases: Vec<Phase>,
    seed: u64,
    max_bytes: usize,
    ranges: &[(f64, f64)],
) -> Result<(), TestCaseError> {
    let mut fixture = Fixture::new(settings);
    let mut random = Random::new(seed);
    let has_ample_memory = max_bytes > 1 << 20;
    for phase in phases {
        fixture.run(phase, &mut random);
        let history = &fixture.process().history;
        prop_assert!(history.bytes() <= max_bytes, "{} bytes", history.bytes());
        let first = fixture.snapshots[0].time;
        let last = fixture.snapshots[fixture.snapshots.len() - 1].time;
        fixture.check(history, 0, last, false)?;
        for (index, (start_fraction, length_fraction)) in ranges.iter().enumerate() {
            let from = last - ((last - first) as f64 * start_fraction).min(last as f64) as u64;
            let to = from + ((last - from.min(last)) as f64 * length_fraction) as u64;
            // The window is exact if the finest tier has all of its snapshots.
            let is_exact = has_ample_memory && from >= first && last - from <= 120_000;
            for to in [to, last] {
                fixture.check(history, from, to, is_exact)?;
                // Reading individual samples is slow, so do that only for every eighth range.
                if index % 8 == 0 {
                    crate::windows::queried::check(history, (from, to), |key, from, to| {
                        is_exact.then(|| fixture.values(key, from, to))
                    })?;
                }
            }
        }
    }
    Ok(())
}
