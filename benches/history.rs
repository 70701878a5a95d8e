//! The memory that a day of history takes, for each kind of series: `cargo bench --bench history`.
//!
//! A step is the 15 s between two snapshots, so the history's long-term tier keeps them all. Each
//! row is measured in a fresh process.

use bench_harness::system::resident_bytes;
use bench_harness::{XorShift, fresh};
use std::time::Duration;
use tachometer::{Engine, Gauge, Histogram, History, ManualClock, Registry, Unit};

const SERIES: usize = 20;
const STEP: Duration = Duration::from_secs(15);
const STEPS_PER_DAY: usize = 5_760;
/// In this many steps, two blocks of the history grow and are compressed.
const MEASURED_STEPS: usize = 480;

struct MemoryUse {
    /// The bytes that the history accounts for, without allocator overhead.
    history: usize,
    /// The resident bytes of the whole process.
    resident: u64,
}

/// Takes a day of snapshots of the global registry, and calls `update` before each. Returns the peak
/// memory at the end of the day.
fn run_day(mut update: impl FnMut()) -> MemoryUse {
    // This time is a multiple of the step.
    let clock = ManualClock::at(Duration::from_secs(1_700_000_010));
    let engine = Engine::builder().manual(&clock).own_metrics(false).start().expect("an engine");
    let history = History::builder().max_bytes(4 << 30).start(&engine).expect("a history");
    let initial_bytes = history.bytes();
    let mut peak = MemoryUse { history: 0, resident: 0 };
    for step in 0..STEPS_PER_DAY {
        update();
        clock.advance(STEP);
        engine.refresh();
        if step >= STEPS_PER_DAY - MEASURED_STEPS {
            peak.history = peak.history.max(history.bytes() - initial_bytes);
            peak.resident = peak.resident.max(resident_bytes());
        }
    }
    peak
}

/// Measures the memory of `SERIES` counters. `increment` returns a counter's increase in one step.
fn counters(random: &mut XorShift, mut increment: impl FnMut(&mut XorShift) -> f64) -> MemoryUse {
    let counter = |index: usize| {
        Registry::global().metric("work_total", "Work.").label("at", index.to_string()).counter()
    };
    let counters: Vec<_> = (0..SERIES).map(|index| counter(index).expect("a counter")).collect();
    run_day(|| {
        for counter in &counters {
            counter.add(increment(random) as u64);
        }
    })
}

/// Measures the memory of `SERIES` gauges. `next` maps a gauge's value to its next value.
fn gauges(random: &mut XorShift, mut next: impl FnMut(&mut XorShift, f64) -> f64) -> MemoryUse {
    let gauge = |index: usize| {
        Registry::global().metric("level", "Level.").label("at", index.to_string()).gauge()
    };
    let gauges: Vec<Gauge> = (0..SERIES).map(|index| gauge(index).expect("a gauge")).collect();
    let mut levels = [40.0; SERIES];
    run_day(|| {
        for (series, level) in gauges.iter().zip(&mut levels) {
            *level = next(random, *level);
            series.set(*level);
        }
    })
}

/// Measures the memory of `series` histograms that each record `values` values per step. The total
/// includes one shared compression buffer, so more series give a more accurate cost per series.
fn histograms(series: usize, values: usize, random: &mut XorShift) -> MemoryUse {
    let histogram = |index: usize| {
        let metric = Registry::global().metric("wait_seconds", "Wait.").unit(Unit::Nanoseconds);
        metric.label("at", index.to_string()).histogram()
    };
    let histograms: Vec<Histogram> =
        (0..series).map(|index| histogram(index).expect("a histogram")).collect();
    run_day(|| {
        for series in &histograms {
            for _ in 0..values {
                // A lognormal latency around 400 µs.
                series.record((400_000.0 * (0.5 * random.normal()).exp()) as u64);
            }
        }
    })
}

/// Measures the memory of a small program's metrics: eight counters and seven gauges.
fn small_program(random: &mut XorShift) -> MemoryUse {
    let counter = |index| {
        Registry::global().counter(&format!("work{index}_total"), "Work.").expect("a counter")
    };
    let gauge =
        |index| Registry::global().gauge(&format!("level{index}"), "Level.").expect("a gauge");
    let counters: Vec<_> = (0..8).map(counter).collect();
    let gauges: Vec<_> = (0..7).map(gauge).collect();
    run_day(|| {
        for series in &counters {
            series.add((1_000.0 + 32.0 * random.normal()) as u64);
        }
        for series in &gauges {
            series.set((4_000.0 + 500.0 * random.normal()).round() / 100.0);
        }
    })
}

/// A row of the memory table: its name, and the function that measures it. Each row measures 20
/// series unless its name gives another number.
type MemoryRow = (&'static str, fn(&mut XorShift) -> MemoryUse);

const MEMORY_ROWS: [MemoryRow; 19] = [
    ("counters, 1,000 ± 32 per step", |r| counters(r, |r| 1_000.0 + 32.0 * r.normal())),
    ("counters, 15,000 ± 122 per step", |r| counters(r, |r| 15_000.0 + 122.0 * r.normal())),
    ("counters, 15,000 per step, exponential", |r| {
        counters(r, |r| -15_000.0 * r.uniform().max(1e-9).ln())
    }),
    ("counters of nanoseconds, 6 s ± 0.5 s per step", |r| counters(r, |r| 6e9 + 5e8 * r.normal())),
    ("constant counters", |r| counters(r, |_| 0.0)),
    ("gauges, 40 ± 5 with two decimals", |r| {
        gauges(r, |r, _| ((40.0 + 5.0 * r.normal()) * 100.0).round() / 100.0)
    }),
    ("gauges, integers, random walk of ± 1,000", |r| {
        gauges(r, |r, last| last + (1_000.0 * r.normal()).round())
    }),
    ("gauges, bytes, random walk of ± 100 pages", |r| {
        gauges(r, |r, last| last.floor() + (100.0 * r.normal()).round() * 4096.0)
    }),
    ("gauges, 53 random bits", |r| gauges(r, |r, _| 40.0 + 5.0 * r.normal())),
    ("constant gauges", |r| gauges(r, |_, last| last)),
    ("histograms, no values", |r| histograms(SERIES, 0, r)),
    ("histograms, 1 value per step", |r| histograms(SERIES, 1, r)),
    ("histograms, 5 values per step", |r| histograms(SERIES, 5, r)),
    ("histograms, 10 values per step", |r| histograms(SERIES, 10, r)),
    ("histograms, 25 values per step", |r| histograms(SERIES, 25, r)),
    ("histograms, 100 values per step", |r| histograms(SERIES, 100, r)),
    ("histograms, 1,000 values per step", |r| histograms(SERIES, 1_000, r)),
    ("1,000 histograms, 10 values per step", |r| histograms(1_000, 10, r)),
    ("15 series: 8 counters, 7 gauges", small_program),
];

fn main() -> bench_harness::Result {
    if let Some(name) = fresh::case() {
        let (_, measure) = MEMORY_ROWS.iter().find(|row| row.0 == name).ok_or("no such row")?;
        let before = resident_bytes();
        let MemoryUse { history, resident } = measure(&mut XorShift(88_172_645_463_325_252));
        println!("{name:<48} {history:>14} {:>28}", resident.saturating_sub(before));
        return Ok(());
    }
    println!("peak bytes after a day of snapshots 15 s apart, for {SERIES} series unless stated:");
    println!("{:<48} {:>14} {:>28}", "", "History::bytes", "resident, with the engine");
    MEMORY_ROWS.iter().try_for_each(|(name, _)| fresh::run(name))
}
