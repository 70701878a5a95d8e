//! A Prometheus text scrape, against the least that writing its numbers costs: copying text rendered before, and `itoa`.
//!
//! The row `NAME` times only the encoder, on one unchanged snapshot. The rows `NAME_all_changed` and `NAME_1_percent` update
//! series before each scrape, and time the snapshot as well as the encoder.

use std::hint::black_box;
use std::time::{Duration, Instant};

use tachometer::{Buckets, Engine, Error, ManualClock, Registry, Snapshot, TextEncoder, Unit};

use super::measure::{Pair, Row, allocated, stretch};
use super::paths::latencies;

/// Sixteen bounds, as the figures of other libraries have them: from 1 µs, doubling.
const BOUNDS: &[f64] = &[
    1e-6, 2e-6, 4e-6, 8e-6, 16e-6, 32e-6, 64e-6, 128e-6, 256e-6, 512e-6, 1024e-6, 2048e-6, 4096e-6,
    8192e-6, 16384e-6, 32768e-6,
];

/// Scrapes in one timed round.
const SCRAPES: usize = 20;

/// Records to one series.
type Update = Box<dyn Fn()>;

/// Registers and fills the series of a page.
type Fill = fn(&Registry) -> Result<Vec<Update>, Error>;

/// Name, series, limit, and the percentage of series that change before each scrape.
const ROWS: [(&str, Fill, f64, Option<usize>); 6] = [
    ("text_10000_counters", fill_counters, 2.0, None),
    ("text_10000_counters_1_percent", fill_counters, 2.0, Some(1)),
    ("text_10000_counters_all_changed", fill_counters, 2.0, Some(100)),
    ("text_1000_histograms", fill_histograms, 2.3, None),
    ("text_1000_histograms_1_percent", fill_histograms, 2.3, Some(1)),
    ("text_1000_histograms_all_changed", fill_histograms, 2.3, Some(100)),
];

/// Runs the benches whose names are wanted.
pub fn run(rounds: u32, wanted: &impl Fn(&str) -> bool, rows: &mut Vec<Row>) -> anyhow::Result<()> {
    for (path, fill, limit, changed_percent) in ROWS {
        if wanted(path) {
            let baseline = match changed_percent {
                None => "text rendered before, and itoa; the path only encodes",
                Some(_) => "text rendered before, and itoa",
            };
            let pair = Pair { path, baseline, limit, calls: SCRAPES };
            rows.push(page(rounds, pair, fill, changed_percent)?);
        }
    }
    Ok(())
}

/// A hundred counters with a hundred label values each.
fn fill_counters(registry: &Registry) -> Result<Vec<Update>, Error> {
    let mut updates: Vec<Update> = Vec::new();
    for name in 0..100 {
        let name = format!("text_{name}_total");
        for instance in 0..100 {
            let metric =
                registry.metric(&name, "A counter.").label("instance", instance.to_string());
            let counter = metric.counter()?;
            counter.add(1_234_567 + instance);
            updates.push(Box::new(move || counter.inc()));
        }
    }
    Ok(updates)
}

/// Ten histograms with a hundred label values each.
fn fill_histograms(registry: &Registry) -> Result<Vec<Update>, Error> {
    let latencies = latencies();
    let mut updates: Vec<Update> = Vec::new();
    for name in 0..10 {
        let name = format!("text_{name}_seconds");
        for instance in 0..100 {
            let metric = registry
                .metric(&name, "A histogram.")
                .unit(Unit::Nanoseconds)
                .buckets(Buckets::Fixed(BOUNDS))
                .label("instance", instance.to_string());
            let histogram = metric.histogram()?;
            latencies.iter().skip(instance * 100).take(1_000).for_each(|&ns| histogram.record(ns));
            let latency = latencies[instance];
            updates.push(Box::new(move || histogram.record(latency)));
        }
    }
    Ok(updates)
}

fn page(rounds: u32, pair: Pair, fill: Fill, changed_percent: Option<usize>) -> Result<Row, Error> {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1)));
    let updates = fill(&registry)?;
    let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
    let snapshot = engine.refresh();
    let (mut encoder, mut page, mut copy) = (TextEncoder::new(), Vec::new(), Vec::new());
    let mut encode = |snapshot: &Snapshot| {
        page.clear();
        encoder.encode(snapshot, &mut page);
        black_box(&page);
    };
    let mut rendered = Vec::new();
    TextEncoder::new().encode(&snapshot, &mut rendered);
    let parts = Parts::of(&rendered);
    let mut copied = |_| {
        copy.clear();
        parts.write(&mut copy);
        black_box(&copy);
    };
    let row = if let Some(percent) = changed_percent {
        let (stride, mut scrapes) = (100 / percent, 0);
        let (mut ours, mut theirs, mut allocations) = (Vec::new(), Vec::new(), 0);
        // The first round warms up.
        for _ in 0..=rounds {
            let (mut took, before) = (Duration::ZERO, allocated());
            for _ in 0..SCRAPES {
                scrapes += 1;
                updates.iter().skip(scrapes % stride).step_by(stride).for_each(|update| update());
                let start = Instant::now();
                encode(&engine.refresh());
                took += start.elapsed();
            }
            allocations = allocated() - before;
            ours.push(took.as_nanos() as f64 / SCRAPES as f64);
            theirs.push(stretch(SCRAPES, &mut copied));
        }
        pair.row(ours.split_off(1), theirs.split_off(1), Some(allocations))
    } else {
        pair.time(rounds, |_| encode(&snapshot), copied)
    };
    assert_eq!(copy.len(), rendered.len(), "the baseline writes a page of the same length");
    Ok(row)
}

/// A page taken apart: the text before each number, and the number.
struct Parts {
    text: Vec<u8>,
    /// Where the text before a number ends, the number, and how many digits of a fraction follow it as text.
    numbers: Vec<(usize, u64)>,
}

impl Parts {
    fn of(page: &[u8]) -> Parts {
        let (mut text, mut numbers) = (Vec::new(), Vec::new());
        for line in page.split_inclusive(|&byte| byte == b'\n') {
            let at = line.iter().rposition(|&byte| byte == b' ').map_or(0, |at| at + 1);
            let digits = line[at..].iter().take_while(|byte| byte.is_ascii_digit()).count();
            let number =
                std::str::from_utf8(&line[at..at + digits]).ok().and_then(|n| n.parse().ok());
            match number {
                Some(number) if line[0] != b'#' => {
                    text.extend_from_slice(&line[..at]);
                    numbers.push((text.len(), number));
                    text.extend_from_slice(&line[at + digits..]);
                }
                _ => text.extend_from_slice(line),
            }
        }
        Parts { text, numbers }
    }

    fn write(&self, page: &mut Vec<u8>) {
        let mut from = 0;
        for &(end, number) in &self.numbers {
            page.extend_from_slice(&self.text[from..end]);
            page.extend_from_slice(itoa::Buffer::new().format(number).as_bytes());
            from = end;
        }
        page.extend_from_slice(&self.text[from..]);
    }
}
