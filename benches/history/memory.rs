//! The memory that a day of history takes, for each kind of series.
//!
//! A step is the 15 s between two snapshots.

use crate::fixture::{MemoryUse, Random, fixture};
use bench_workloads::fresh;
use tachometer::{Gauge, Histogram, Unit};

const SERIES: usize = 20;

/// Measures the memory of `SERIES` counters. `increment` returns a counter's increase in one step.
fn counters(random: &mut Random, mut increment: impl FnMut(&mut Random) -> f64) -> MemoryUse {
    let fixture = fixture();
    let counter = |index: usize| {
        fixture.registry.metric("work_total", "Work.").label("at", index.to_string()).counter()
    };
    let counters: Vec<_> = (0..SERIES).map(|index| counter(index).expect("a counter")).collect();
    fixture.run_day(|_| {
        for counter in &counters {
            counter.add(increment(random) as u64);
        }
    })
}

/// Measures the memory of `SERIES` gauges. `next` maps a gauge's value to its next value.
fn gauges(random: &mut Random, mut next: impl FnMut(&mut Random, f64) -> f64) -> MemoryUse {
    let fixture = fixture();
    let gauge = |index: usize| {
        fixture.registry.metric("level", "Level.").label("at", index.to_string()).gauge()
    };
    let gauges: Vec<Gauge> = (0..SERIES).map(|index| gauge(index).expect("a gauge")).collect();
    let mut levels = [40.0; SERIES];
    fixture.run_day(|_| {
        for (series, level) in gauges.iter().zip(&mut levels) {
            *level = next(random, *level);
            series.set(*level);
        }
    })
}

/// Measures the memory of `series` histograms that each record `values` values per step. The total
/// includes one shared compression buffer, so more series give a more accurate cost per series.
fn histograms(series: usize, values: usize, random: &mut Random) -> MemoryUse {
    let fixture = fixture();
    let histogram = |index: usize| {
        let metric = fixture.registry.metric("wait_seconds", "Wait.").unit(Unit::Nanoseconds);
        metric.label("at", index.to_string()).histogram()
    };
    let histograms: Vec<Histogram> =
        (0..series).map(|index| histogram(index).expect("a histogram")).collect();
    fixture.run_day(|_| {
        for series in &histograms {
            for _ in 0..values {
                series.record(random.latency());
            }
        }
    })
}

/// Measures the memory of a small program's metrics: eight counters and seven gauges.
fn small_program(random: &mut Random) -> MemoryUse {
    let fixture = fixture();
    let counter = |index| {
        fixture.registry.counter(&format!("work{index}_total"), "Work.").expect("a counter")
    };
    let gauge =
        |index| fixture.registry.gauge(&format!("level{index}"), "Level.").expect("a gauge");
    let counters: Vec<_> = (0..8).map(counter).collect();
    let gauges: Vec<_> = (0..7).map(gauge).collect();
    fixture.run_day(|_| {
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
type MemoryRow = (&'static str, fn(&mut Random) -> MemoryUse);

const MEMORY_ROWS: [MemoryRow; 19] = [
    ("counters, 1,000 ± 32 per step", |r| counters(r, |r| 1_000.0 + 32.0 * r.normal())),
    ("counters, 15,000 ± 122 per step", |r| counters(r, |r| 15_000.0 + 122.0 * r.normal())),
    ("counters, 15,000 per step, exponential", |r| {
        counters(r, |r| -15_000.0 * r.next().max(1e-9).ln())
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

pub fn print_memory_table() {
    println!(
        "peak bytes after a day of generations 15 s apart, for {SERIES} series unless stated:"
    );
    println!("{:<48} {:>14} {:>28}", "", "History::bytes", "resident, with the engine");
    for (name, _) in MEMORY_ROWS {
        fresh::run(name).expect("the row is measured");
    }
}

pub fn print_memory_row(name: &str) {
    let (_, measure) = MEMORY_ROWS.iter().find(|row| row.0 == name).expect("a row of the table");
    let before = fresh::resident_bytes();
    let MemoryUse { history, resident } = measure(&mut Random(88_172_645_463_325_252));
    println!("{name:<48} {history:>14} {:>28}", resident.saturating_sub(before));
}
