//! Times a snapshot of 64 shards, all of which were updated since the previous snapshot.
//!
//! A *shard* holds one thread's *cells*, the words in which that thread records values. Each shard
//! has two buffers of cells. A snapshot switches all threads to their other buffer (the *cut*),
//! merges the cells and publishes the result.
//!
//! The baseline reads memory once, in 64 pieces, which is the minimum cost of merging the cells of
//! 64 threads.
//!
//! | row | series changed | the baseline reads |
//! |---|---|---|
//! | `cut_64_shards` | 1 % | as much as all cells |
//! | `cut_64_shards_1_percent` | 1 % | as much as the cells of the changed series |
//! | `cut_64_shards_all_changed` | all | as much as all cells |

use std::hint::black_box;
use std::sync::Barrier;
use std::time::{Duration, Instant};

use tachometer::{Counter, Engine, Error, Histogram, Registry, Unit};

use super::measure::{Benchmark, Row, Work};
use super::paths::latencies;

const SHARDS: usize = 64;
const COUNTERS: usize = 10_000;
const HISTOGRAMS: usize = 100;
/// The number of values that each thread records in each histogram per round.
const VALUES_PER_ROUND: usize = 500;
/// The number of initial rounds whose times are discarded. The first two fill both buffers of each
/// shard, and two more let the aggregator's tables grow.
const WARM_UP_ROUNDS: usize = 4;

/// For each row: its name, the description of its baseline, the percentage of series that change,
/// and the percentage of memory that the baseline reads.
const ROWS: [(&str, &str, usize, usize); 3] = [
    ("cut_64_shards", "reading all cells once, although only 1 % changed", 1, 100),
    ("cut_64_shards_1_percent", "reading the 1 % of cells that changed", 1, 1),
    ("cut_64_shards_all_changed", "reading all cells once", 100, 100),
];

struct Handles {
    counters: Vec<Counter>,
    histograms: Vec<Histogram>,
    latencies: Vec<u64>,
}

impl Handles {
    fn register(registry: &Registry) -> Result<Handles, Error> {
        let counter = |i| registry.counter(&format!("cut_{i}_total"), "A counter.");
        let histogram = |i| {
            let metric = registry.metric(format!("cut_{i}_seconds"), "A histogram.");
            metric.unit(Unit::Nanoseconds).histogram()
        };
        Ok(Handles {
            counters: (0..COUNTERS).map(counter).collect::<Result<_, _>>()?,
            histograms: (0..HISTOGRAMS).map(histogram).collect::<Result<_, _>>()?,
            latencies: latencies(),
        })
    }

    /// Updates `percent` percent of the series, choosing different ones in each round.
    fn update(&self, percent: usize, round: usize) {
        let stride = 100 / percent;
        for counter in self.counters.iter().skip(round % stride).step_by(stride) {
            counter.inc();
        }
        for histogram in self.histograms.iter().skip(round % stride).step_by(stride) {
            for &ns in self.latencies[..VALUES_PER_ROUND].iter() {
                histogram.record(ns);
            }
        }
    }

    /// Returns the bytes in use in one buffer of one shard.
    ///
    /// A counter takes one word of 8 bytes. A histogram takes a header of 3 words, plus 129 words
    /// (128 buckets and a sum) for each power-of-two range that has values.
    fn buffer_bytes(&self) -> usize {
        // Values below 256 are in range 0, values below 512 in range 1, and so on.
        let range_of = |ns: &u64| (63 - (ns | 255).leading_zeros()) - 7;
        let ranges: std::collections::BTreeSet<u32> =
            self.latencies[..VALUES_PER_ROUND].iter().map(range_of).collect();
        COUNTERS * 8 + HISTOGRAMS * (3 * 8 + ranges.len() * 129 * 8)
    }
}

/// Runs the benchmarks whose names `is_selected` accepts.
pub fn run(
    rounds: u32,
    is_selected: &impl Fn(&str) -> bool,
    rows: &mut Vec<Row>,
) -> anyhow::Result<()> {
    for (path, baseline, changed_percent, read_percent) in ROWS {
        if is_selected(path) {
            let benchmark = Benchmark { path, baseline, work: Work::Read, calls: 1 };
            rows.push(time_snapshots(rounds as usize, benchmark, changed_percent, read_percent)?);
        }
    }
    Ok(())
}

fn time_snapshots(
    rounds: usize,
    benchmark: Benchmark,
    changed_percent: usize,
    read_percent: usize,
) -> anyhow::Result<Row> {
    let registry = Registry::new();
    let handles = Handles::register(&registry)?;
    // The interval never elapses, so only the benchmark takes snapshots.
    let day = Duration::from_secs(86_400);
    let engine = Engine::builder().registry(&registry).interval(day).own_metrics(false).start()?;

    // The first two rounds update all series, to fill both buffers.
    let percent_in = |round| if round < 2 { 100 } else { changed_percent };
    let barrier = Barrier::new(SHARDS + 1);
    let rounds = WARM_UP_ROUNDS + rounds;
    let memory = vec![vec![1u64; handles.buffer_bytes() / 8]; SHARDS];
    let (mut path_ns, mut baseline_ns) = (Vec::new(), Vec::new());
    std::thread::scope(|scope| {
        for _ in 0..SHARDS {
            scope.spawn(|| {
                for round in 0..rounds {
                    handles.update(percent_in(round), round);
                    // The main thread takes its snapshot between these two waits.
                    barrier.wait();
                    barrier.wait();
                }
            });
        }
        for round in 0..rounds {
            barrier.wait();
            let start = Instant::now();
            black_box(engine.refresh());
            path_ns.push(start.elapsed().as_nanos() as f64);
            baseline_ns.push(time_read(&memory, read_percent, round).as_nanos() as f64);
            barrier.wait();
        }
    });

    // Check that the timed snapshots merged every recorded value.
    let histogram_name = |i| format!("cut_{i}_seconds");
    let snapshot = engine.snapshot();
    let actual = (0..HISTOGRAMS).map(|i| Ok(snapshot.histogram(&histogram_name(i))?.count()));
    let actual = actual.sum::<Result<u64, Error>>()?;
    let expected =
        (0..rounds).map(percent_in).sum::<usize>() * HISTOGRAMS / 100 * VALUES_PER_ROUND * SHARDS;
    anyhow::ensure!(actual == expected as u64, "the snapshot has {actual} of {expected} values");
    Ok(benchmark.row(
        path_ns.split_off(WARM_UP_ROUNDS),
        baseline_ns.split_off(WARM_UP_ROUNDS),
        None,
    ))
}

/// Times reading `percent` of each shard's memory, a different part in each round.
fn time_read(memory: &[Vec<u64>], percent: usize, round: usize) -> Duration {
    let start = Instant::now();
    for shard in black_box(memory) {
        let parts = 100 / percent;
        let length = shard.len() / parts;
        black_box(shard[round % parts * length..][..length].iter().sum::<u64>());
    }
    start.elapsed()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_update_changes_the_stated_share_of_series() {
        // There are `COUNTERS + HISTOGRAMS` = 10,100 series.
        for (percent, expected) in [(1, 101), (100, 10_100)] {
            let registry = Registry::new();
            let handles = Handles::register(&registry).unwrap();
            let engine = Engine::builder().registry(&registry).own_metrics(false).start().unwrap();
            handles.update(percent, 7);
            let snapshot = engine.refresh();
            let changed = snapshot.series().filter(|series| match series.value {
                tachometer::Value::Counter(count) => count > 0,
                tachometer::Value::Histogram(histogram) => histogram.count() > 0,
                _ => false,
            });
            assert_eq!(changed.count(), expected);
        }
    }
}
