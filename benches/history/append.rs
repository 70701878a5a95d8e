//! The time to append a snapshot, and to reopen a persisted history.
//!
//! The history's fine tier stores a row for each snapshot, and its coarse tier one row per 15 s.
//! Each tier compresses its rows in blocks of 240.

use crate::fixture::{Fixture, Random, fixture_with};
use std::path::Path;
use std::time::Duration;
use tachometer::{Gauge, Histogram, Unit};

/// A process with 5,000 counters, 5,000 gauges and 1,000 histograms, all of which change between
/// snapshots.
pub struct BusyProcess {
    pub fixture: Fixture,
    counters: Vec<tachometer::Counter>,
    gauges: Vec<Gauge>,
    histograms: Vec<Histogram>,
    random: Random,
}

impl BusyProcess {
    pub fn new(directory: Option<&Path>) -> Self {
        let fixture = fixture_with(true, directory);
        let label = |index: usize| index.to_string();
        let counter = |index| {
            fixture.registry.metric("work_total", "Work.").label("at", label(index)).counter()
        };
        let gauge =
            |index| fixture.registry.metric("level", "Level.").label("at", label(index)).gauge();
        let metric = || fixture.registry.metric("wait_seconds", "Wait.").unit(Unit::Nanoseconds);
        let histogram = |index| metric().label("at", label(index)).histogram();
        let counters = (0..5_000).map(|index| counter(index).expect("a counter")).collect();
        let gauges = (0..5_000).map(|index| gauge(index).expect("a gauge")).collect();
        let histograms = (0..1_000).map(|index| histogram(index).expect("a histogram")).collect();
        BusyProcess { fixture, counters, gauges, histograms, random: Random(7) }
    }

    fn record(&mut self) {
        let random = &mut self.random;
        for series in &self.counters {
            series.add((1_000.0 + 100.0 * random.next()) as u64);
        }
        for series in &self.gauges {
            series.set((1_000.0 * random.next()).round() / 10.0);
        }
        for series in &self.histograms {
            for _ in 0..10 {
                series.record(random.latency());
            }
        }
    }

    pub fn take_snapshots(&mut self, count: usize) {
        for _ in 0..count {
            self.record();
            self.fixture.step(Duration::from_secs(1));
        }
    }

    /// Takes `count` snapshots, `interval_s` apart. Returns each append's duration, from the
    /// history's self-monitoring metrics, and the kind of work it did.
    fn time_appends(&mut self, count: u64, interval_s: u64) -> Vec<(Duration, AppendKind)> {
        let mut appends = Vec::new();
        let mut previous_sum_ns = 0;
        for index in 0..=count {
            self.record();
            self.fixture.step(Duration::from_secs(interval_s));
            if index % 100 == 0 {
                // Let the disk catch up, because snapshots come much faster here than in real time.
                self.fixture
                    .history
                    .flush(Duration::from_secs(600))
                    .expect("the disk has free space");
            }
            let snapshot = self.fixture.engine.snapshot();
            let append =
                snapshot.histogram("tachometer_history_append_seconds").expect("own metrics");
            // Each snapshot contains the duration of the previous append.
            let elapsed = Duration::from_nanos((append.sum() - previous_sum_ns) as u64);
            previous_sum_ns = append.sum();
            let previous = index.saturating_sub(1);
            let coarse_steps = |snapshots: u64| snapshots * interval_s / 15;
            let adds_coarse_row = coarse_steps(previous + 1) > coarse_steps(previous);
            let closes_block = previous % 240 == 239;
            let kind = if closes_block {
                AppendKind::Closed
            } else if adds_coarse_row {
                AppendKind::Coarse
            } else {
                AppendKind::Plain
            };
            if index > 1 {
                appends.push((elapsed, kind));
            }
        }
        appends
    }
}

/// The work that an append does in addition to adding a row to the fine tier.
#[derive(Clone, Copy, Debug, PartialEq)]
enum AppendKind {
    /// Nothing else.
    Plain,
    /// It also adds a row to the coarse tier.
    Coarse,
    /// It also closes a block of 240 rows and compresses it.
    Closed,
}

/// Prints the append times, including those that add a coarse row or close and compress a block.
pub fn print_append_times(directory: Option<&Path>) {
    let disk = if directory.is_some() { ", on disk too" } else { "" };
    println!(
        "append of a generation of 10,000 scalars and 1,000 histograms, all of them changed{disk}:"
    );
    // A coarse block closes after an hour. With snapshots 15 s apart, the blocks of both tiers
    // close in the same append.
    for (count, interval_s) in [(4_000, 1), (1_000, 15)] {
        let mut appends = BusyProcess::new(directory).time_appends(count, interval_s);
        appends.sort_by_key(|append| append.0);
        print_appends(interval_s, "All", appends.iter());
        for kind in [AppendKind::Plain, AppendKind::Coarse, AppendKind::Closed] {
            let of_kind = appends.iter().filter(|append| append.1 == kind);
            print_appends(interval_s, &format!("{kind:?}"), of_kind);
        }
    }
}

/// Prints the quantiles of append times, which must be sorted.
fn print_appends<'a>(
    interval_s: u64,
    kind: &str,
    times: impl Iterator<Item = &'a (Duration, AppendKind)>,
) {
    let times: Vec<Duration> = times.map(|append| append.0).collect();
    let time_at = |quantile: f64| {
        let index = (quantile * times.len().saturating_sub(1) as f64) as usize;
        times.get(index).copied().unwrap_or_default()
    };
    let [p50, p90, p99, max] = [0.5, 0.9, 0.99, 1.0].map(time_at);
    println!(
        "{interval_s:>2} s apart, {kind:<7} {:>5}: p50 {p50:?}, p90 {p90:?}, p99 {p99:?}, max {max:?}",
        times.len()
    );
}

/// Times reopening a day of history: 1,000 counters, 1,000 gauges and 100 histograms that all
/// change in each of 5,760 snapshots, 15 s apart.
pub fn print_reopen_time(directory: &Path) {
    let fixture = fixture_with(false, Some(directory));
    let label = |index: usize| index.to_string();
    let counter =
        |index| fixture.registry.metric("work_total", "Work.").label("at", label(index)).counter();
    let gauge =
        |index| fixture.registry.metric("level", "Level.").label("at", label(index)).gauge();
    let metric = || fixture.registry.metric("wait_seconds", "Wait.").unit(Unit::Nanoseconds);
    let histogram = |index| metric().label("at", label(index)).histogram();
    let counters: Vec<_> = (0..1_000).map(|index| counter(index).expect("a counter")).collect();
    let gauges: Vec<_> = (0..1_000).map(|index| gauge(index).expect("a gauge")).collect();
    let histograms: Vec<_> = (0..100).map(|index| histogram(index).expect("a histogram")).collect();
    let mut random = Random(23);
    fixture.run_day(|step| {
        for series in &counters {
            series.add((1_000.0 + 32.0 * random.normal()) as u64);
        }
        for series in &gauges {
            series.set((4_000.0 + 500.0 * random.normal()).round() / 100.0);
        }
        for series in &histograms {
            for _ in 0..10 {
                series.record(random.latency());
            }
        }
        if step % 100 == 0 {
            fixture.history.flush(Duration::from_secs(600)).expect("the disk has free space");
        }
    });
    fixture.history.sync(Duration::from_secs(600)).expect("the disk has free space");
    let disk = fixture.history.persistence().expect("the history has a directory");
    drop(fixture);
    let reopened = fixture_with(false, Some(directory))
        .history
        .persistence()
        .expect("the history has a directory");
    println!(
        "opening a day of 2,000 scalars and 100 histograms, all of them changed each 15 s: {:?}, {} rows, {} bytes in \
         {} segments",
        reopened.replay_time, reopened.replayed_rows, disk.bytes, disk.segments
    );
}
