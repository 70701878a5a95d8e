//! Measures the time of a scrape when series have changed since the previous one.
//!
//! The aggregator skips series that did not change, and several encoders cache their bytes, so
//! encoding one snapshot repeatedly would measure only those caches. In this workload, series are
//! updated before each scrape, and the time includes everything that makes the new values visible:
//! the snapshot and the encoding.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tachometer::{Counter, Engine, Gauge, Histogram, ManualClock, Registry, Snapshot};

/// How many series are updated between two scrapes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangedShare {
    /// Every series.
    All,
    /// Every hundredth series, and different ones for each scrape.
    OnePercent,
}

impl ChangedShare {
    /// Both cases, which are reported side by side.
    pub const BOTH: [ChangedShare; 2] = [ChangedShare::All, ChangedShare::OnePercent];

    /// The indices, below `series`, that are updated before scrape number `scrape`.
    pub fn indices(self, series: usize, scrape: usize) -> impl Iterator<Item = usize> {
        let stride = match self {
            ChangedShare::All => 1,
            ChangedShare::OnePercent => 100,
        };
        (scrape % stride..series).step_by(stride)
    }
}

impl fmt::Display for ChangedShare {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            ChangedShare::All => "all changed",
            ChangedShare::OnePercent => "1 % changed",
        })
    }
}

/// The handles that [`Scrapes`] updates.
#[derive(Debug, Default)]
pub struct Series {
    pub counters: Vec<Counter>,
    pub gauges: Vec<Gauge>,
    pub histograms: Vec<Histogram>,
}

/// An engine with a manual clock, and series that are updated before each snapshot.
#[derive(Debug)]
pub struct Scrapes {
    engine: Engine,
    clock: ManualClock,
    series: Series,
    /// The number of scrapes so far.
    scrapes: usize,
}

impl Scrapes {
    /// Starts an engine for `registry`, in which `series` are registered.
    pub fn new(registry: &Registry, series: Series) -> Self {
        let clock = ManualClock::at(Duration::from_millis(1_700_000_000_123));
        let builder = Engine::builder().registry(registry).manual(&clock).own_metrics(false);
        let engine = builder.start().expect("the registry has no other engine");
        // The first snapshot computes the order of the series, which later snapshots reuse.
        engine.refresh();
        Self { engine, clock, series, scrapes: 0 }
    }

    /// The engine that takes the snapshots.
    pub fn engine(&self) -> &Engine {
        &self.engine
    }

    /// Runs `count` scrapes and returns their total time. A scrape takes a snapshot and passes it
    /// to `encode`. The updates before each scrape are not timed.
    pub fn time(
        &mut self,
        count: u64,
        change: ChangedShare,
        mut encode: impl FnMut(&Arc<Snapshot>),
    ) -> Duration {
        let mut total = Duration::ZERO;
        for _ in 0..count {
            self.update(change);
            let start = Instant::now();
            encode(&self.engine.refresh());
            total += start.elapsed();
        }
        total
    }

    fn update(&mut self, change: ChangedShare) {
        self.scrapes += 1;
        let Series { counters, gauges, histograms } = &self.series;
        let scrape = self.scrapes;
        // The constants are arbitrary. They only make the values vary.
        for i in change.indices(counters.len(), scrape) {
            counters[i].add(1 + 7 * i as u64);
        }
        for i in change.indices(gauges.len(), scrape) {
            gauges[i].set(i as f64 / 8.0 + scrape as f64);
        }
        for i in change.indices(histograms.len(), scrape) {
            histograms[i].record(50_000 + ((scrape + i) * 7_919 % 50_000) as u64);
        }
        self.clock.advance(Duration::from_secs(1));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_percent_visits_each_series_once_in_a_hundred_scrapes() {
        let mut visited: Vec<usize> =
            (0..100).flat_map(|scrape| ChangedShare::OnePercent.indices(1_000, scrape)).collect();
        visited.sort_unstable();
        assert_eq!(visited, Vec::from_iter(ChangedShare::All.indices(1_000, 7)));
    }

    #[test]
    fn each_scrape_sees_the_updates_before_it() {
        let registry = Registry::new();
        let histogram = |i: usize| registry.metric("h", "H.").label("i", i.to_string()).histogram();
        let histograms = (0..200).map(histogram).collect::<Result<_, _>>().unwrap();
        let mut scrapes = Scrapes::new(&registry, Series { histograms, ..Series::default() });
        let mut counts = Vec::new();
        for change in ChangedShare::BOTH {
            scrapes
                .time(2, change, |snapshot| counts.push(snapshot.histogram("h").unwrap().count()));
        }
        // Two scrapes update all 200 histograms, and then two scrapes update 2 histograms each.
        assert_eq!(counts, [200, 400, 402, 404]);
    }
}
