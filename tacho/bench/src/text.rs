//! Compares a Prometheus text scrape with its minimum cost: copying pre-rendered text and
//! formatting the numbers with `itoa`.
//!
//! The row `NAME` times only the encoder, on one unchanged snapshot. The rows `NAME_all_changed`
//! and `NAME_1_percent` update series before each scrape, and time the snapshot as well as the
//! encoder.

use std::hint::black_box;
use std::time::{Duration, Instant};

use tachometer::{Buckets, Engine, Error, ManualClock, Registry, Snapshot, TextEncoder, Unit};

use super::measure::{Benchmark, Row, Work, allocation_count, time_calls};
use super::paths::latencies;

/// Sixteen bucket bounds in seconds, doubling from 1 µs. The benchmarks against other metrics
/// libraries also use sixteen.
const BOUNDS: &[f64] = &[
    1e-6, 2e-6, 4e-6, 8e-6, 16e-6, 32e-6, 64e-6, 128e-6, 256e-6, 512e-6, 1024e-6, 2048e-6, 4096e-6,
    8192e-6, 16384e-6, 32768e-6,
];

/// Scrapes in one timed round.
const SCRAPES: usize = 20;
/// The simulated time between two scrapes. Without it, the engine would take the burst that fills
/// the series for the thread's current rate. It could then keep the thread in dense buckets for
/// seconds, and copy each histogram for each snapshot.
const SCRAPE_INTERVAL: Duration = Duration::from_secs(1);

/// Updates one series.
type Update = Box<dyn Fn()>;

/// Registers and fills the series of a scrape.
type Fill = fn(&Registry) -> Result<Vec<Update>, Error>;

/// For each row: its name, the function that registers the series, and the percentage of series
/// that change before each scrape (`None` to time only the encoder).
const ROWS: [(&str, Fill, Option<usize>); 6] = [
    ("text_10000_counters", fill_counters, None),
    ("text_10000_counters_1_percent", fill_counters, Some(1)),
    ("text_10000_counters_all_changed", fill_counters, Some(100)),
    ("text_1000_histograms", fill_histograms, None),
    ("text_1000_histograms_1_percent", fill_histograms, Some(1)),
    ("text_1000_histograms_all_changed", fill_histograms, Some(100)),
];

/// Runs the benchmarks whose names `is_selected` accepts.
pub fn run(
    rounds: u32,
    is_selected: &impl Fn(&str) -> bool,
    rows: &mut Vec<Row>,
) -> anyhow::Result<()> {
    for (path, fill, changed_percent) in ROWS {
        if is_selected(path) {
            let baseline = match changed_percent {
                None => "text rendered before, and itoa; the path only encodes",
                Some(_) => "text rendered before, and itoa",
            };
            let benchmark = Benchmark { path, baseline, work: Work::Read, calls: SCRAPES };
            rows.push(time_scrapes(rounds, benchmark, fill, changed_percent)?);
        }
    }
    Ok(())
}

/// Registers a hundred counters with a hundred label values each.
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

/// Registers ten histograms with a hundred label values each, and fills each series with 1,000
/// values.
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
            for &ns in latencies.iter().skip(instance * 100).take(1_000) {
                histogram.record(ns);
            }
            let latency = latencies[instance];
            updates.push(Box::new(move || histogram.record(latency)));
        }
    }
    Ok(updates)
}

fn time_scrapes(
    rounds: u32,
    benchmark: Benchmark,
    fill: Fill,
    changed_percent: Option<usize>,
) -> Result<Row, Error> {
    let registry = Registry::new();
    let clock = ManualClock::at(Duration::from_secs(1));
    let updates = fill(&registry)?;
    let engine = Engine::builder().registry(&registry).manual(&clock).start()?;
    let snapshot = engine.refresh();

    let mut encoder = TextEncoder::new();
    let mut response = Vec::new();
    let mut encode = |snapshot: &Snapshot| {
        response.clear();
        encoder.encode(snapshot, &mut response);
        black_box(&response);
    };
    let mut rendered = Vec::new();
    TextEncoder::new().encode(&snapshot, &mut rendered);
    let template = Template::from_response(&rendered);
    let mut copy = Vec::new();
    let mut copy_template = |_| {
        copy.clear();
        template.write(&mut copy);
        black_box(&copy);
    };

    let row = if let Some(percent) = changed_percent {
        let stride = 100 / percent;
        let mut scrape_number = 0;
        let (mut path_samples, mut baseline_samples) = (Vec::new(), Vec::new());
        let mut allocations = 0;
        // The first round warms up.
        for round in 0..=rounds {
            let mut elapsed = Duration::ZERO;
            let allocations_before = allocation_count();
            for _ in 0..SCRAPES {
                scrape_number += 1;
                for update in updates.iter().skip(scrape_number % stride).step_by(stride) {
                    update();
                }
                clock.advance(SCRAPE_INTERVAL);
                let start = Instant::now();
                encode(&engine.refresh());
                elapsed += start.elapsed();
            }
            if round > 0 {
                allocations = allocations.max(allocation_count() - allocations_before);
            }
            path_samples.push(elapsed.as_nanos() as f64 / SCRAPES as f64);
            baseline_samples.push(time_calls(SCRAPES, &mut copy_template));
        }
        benchmark.row(path_samples.split_off(1), baseline_samples.split_off(1), Some(allocations))
    } else {
        benchmark.time(rounds, |_| encode(&snapshot), copy_template)
    };
    assert_eq!(copy.len(), rendered.len(), "the baseline writes a response of the same length");
    Ok(row)
}

/// A scrape response split into its numbers and the text between them.
struct Template {
    text: Vec<u8>,
    /// For each number, the offset in `text` at which to insert it, and its integer part. Any
    /// fraction stays in `text`.
    numbers: Vec<(usize, u64)>,
}

impl Template {
    fn from_response(response: &[u8]) -> Template {
        let (mut text, mut numbers) = (Vec::new(), Vec::new());
        for line in response.split_inclusive(|&byte| byte == b'\n') {
            // A sample's value starts after the last space of its line.
            let start = line.iter().rposition(|&byte| byte == b' ').map_or(0, |space| space + 1);
            let digits = line[start..].iter().take_while(|byte| byte.is_ascii_digit()).count();
            let number =
                std::str::from_utf8(&line[start..start + digits]).ok().and_then(|n| n.parse().ok());
            match number {
                Some(number) if line[0] != b'#' => {
                    text.extend_from_slice(&line[..start]);
                    numbers.push((text.len(), number));
                    text.extend_from_slice(&line[start + digits..]);
                }
                _ => text.extend_from_slice(line),
            }
        }
        Template { text, numbers }
    }

    fn write(&self, response: &mut Vec<u8>) {
        let mut from = 0;
        for &(end, number) in &self.numbers {
            response.extend_from_slice(&self.text[from..end]);
            response.extend_from_slice(itoa::Buffer::new().format(number).as_bytes());
            from = end;
        }
        response.extend_from_slice(&self.text[from..]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_earlier_burst_of_values_does_not_affect_a_scrape() {
        let registry = Registry::new();
        let histogram = registry.metric("burst_seconds", "A histogram.").histogram().unwrap();
        let clock = ManualClock::at(Duration::from_secs(1));
        let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
        for _ in 0..2 {
            (0..4_000_000).for_each(|_| histogram.record(50_000));
            engine.refresh();
        }

        let mut rows = Vec::new();
        run(1, &|name| name == "text_1000_histograms_all_changed", &mut rows).unwrap();
        // A changed histogram takes one allocation for its exported counts, and three for a copy.
        let per_histogram = rows[0].allocations.unwrap() as f64 / (1_000 * SCRAPES) as f64;
        assert!((0.5..2.0).contains(&per_histogram), "{per_histogram}");
    }
}
