//! Fixtures: a restartable program with a history on disk and predictable values.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tachometer::history::HistoryBuilder;
use tachometer::{Counter, Engine, Gauge, Histogram, History, ManualClock, Registry};
use test_support::loopback::WAIT_TIMEOUT;
use test_support::manual_engine_with_clock;

/// The Unix time, in seconds, at which the tests' clocks start.
pub const START: u64 = 1_700_000_000;

pub fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// A temporary directory that is deleted on drop.
pub struct TempDir(pub PathBuf);

impl TempDir {
    pub fn new() -> TempDir {
        static NUMBER: AtomicU32 = AtomicU32::new(0);
        let number = NUMBER.fetch_add(1, Ordering::Relaxed);
        let name = format!("tachometer-history-{}-{number}", std::process::id());
        let path = std::env::temp_dir().join(name);
        let _ = std::fs::remove_dir_all(&path);
        std::fs::create_dir(&path).unwrap();
        TempDir(path)
    }

    /// The path for the history, which does not exist yet.
    pub fn log(&self) -> PathBuf {
        self.0.join("history")
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// The paths and contents of the segments (the history's files) in a directory, sorted by name.
pub fn segments(directory: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let entries = std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let mut paths: Vec<_> =
        entries.filter(|path| path.extension().is_some_and(|e| e == "history")).collect();
    paths.sort();
    paths.into_iter().map(|path| (path.clone(), std::fs::read(&path).unwrap())).collect()
}

/// A builder with two tiers. The fine tier keeps one snapshot per second for two minutes, and the
/// coarse tier keeps one every five seconds for an hour.
pub fn builder(directory: &Path) -> HistoryBuilder {
    let builder = History::builder().directory(directory);
    builder.tier(seconds(1), seconds(120)).tier(seconds(5), seconds(3600))
}

/// The step and the span of each tier of [`builder`], in milliseconds.
pub const TIERS: [(i64, i64); 2] = [(1_000, 120_000), (5_000, 3_600_000)];

/// One run of the simulated process.
pub struct Run {
    pub engine: Engine,
    pub clock: ManualClock,
    pub work: Counter,
    pub level: Gauge,
    pub size: Histogram,
    /// The number of calls of [`Run::step`] so far.
    generation: u64,
}

impl Run {
    /// Starts a run `second` seconds after [`START`].
    pub fn begin(second: u64) -> Run {
        let registry = Registry::new();
        let clock = ManualClock::at(seconds(START + second));
        Run {
            work: registry.counter("work_total", "Work.").unwrap(),
            level: registry.gauge("level", "Level.").unwrap(),
            size: registry.histogram("size", "Size.").unwrap(),
            engine: manual_engine_with_clock(&registry, &clock),
            clock,
            generation: 0,
        }
    }

    /// Updates the metrics, advances the clock by a second, and takes a snapshot.
    ///
    /// The `n`th call adds `n` to `work`, sets `level` to `10 * n`, and records `n` observations of
    /// the value `n` in `size`.
    pub fn step(&mut self) {
        self.generation += 1;
        self.work.add(self.generation);
        self.level.set(10.0 * self.generation as f64);
        self.size.record_n(self.generation, self.generation);
        self.clock.advance(seconds(1));
        self.engine.refresh();
    }

    pub fn steps(&mut self, count: u64) {
        for _ in 0..count {
            self.step();
        }
    }
}

pub fn flush(history: &History) {
    history.flush(WAIT_TIMEOUT).unwrap();
}

/// The samples of a scalar series, with times in seconds since [`START`].
pub fn points(history: &History, name: &str) -> Vec<(u64, f64)> {
    let Ok(window) = history.between(name, &[], Duration::ZERO, seconds(2 * START)) else {
        return Vec::new();
    };
    let series = window.series().next().unwrap();
    let points = series.points();
    let present = points.into_iter().filter_map(|(time, value)| Some((time, value?)));
    present.map(|(time, value)| (time.as_secs() - START, value)).collect()
}
