//! Builds the figures of a run's summary from its last snapshot.

use std::num::NonZeroU32;
use std::time::Duration;

use tachometer::notify::HandlerStatus;
use tachometer::push::Flush;
use tachometer::rules::RuleManager;
use tachometer::testing::ProcessMemory;
use tachometer::{HistogramSnapshot, History, Snapshot, Unit, Value};

use crate::monitor::EngineUsage;
use crate::promotions::Promotions;
use crate::summary::{Distribution, Fact};
use crate::text::{format_duration, format_integer, format_mebibytes};

/// One row of the summary's table of distributions: the row's title, the name of a histogram, and
/// the labels that select the histogram's series.
pub type RowSpec = (&'static str, &'static str, &'static [(&'static str, &'static str)]);

/// Returns the non-empty distributions of a run, merged across replicas. They include the
/// `promotions` that have ended.
pub(crate) fn distributions(
    snapshot: &Snapshot,
    rows: &[RowSpec],
    promotions: Option<&Promotions>,
) -> Vec<Distribution> {
    let mut all = Vec::new();
    for row @ (title, name, labels) in rows {
        let mut total = snapshot.histogram_with(name, labels).ok();
        if let Some(promotions) = promotions {
            promotions.add_ended(row, &mut total);
        }
        all.extend(total.and_then(|total| summarize(title, &total)));
    }
    all
}

/// Returns one distribution, or `None` if it has no values.
pub fn distribution(
    snapshot: &Snapshot,
    title: &str,
    name: &str,
    labels: &[(&str, &str)],
) -> Option<Distribution> {
    let histogram = snapshot.histogram_with(name, labels).ok()?;
    summarize(title, &histogram)
}

fn summarize(title: &str, histogram: &HistogramSnapshot) -> Option<Distribution> {
    let quantile = |q| histogram.quantile(q);
    Some(Distribution {
        name: title.to_owned(),
        one_in: NonZeroU32::MIN,
        unit: histogram.unit(),
        count: histogram.count(),
        p50: quantile(0.5)?,
        p90: quantile(0.9)?,
        p99: quantile(0.99)?,
        p999: quantile(0.999)?,
        max: histogram.max()?,
    })
}

/// Returns the 99th percentile of the values recorded between two snapshots, across all replicas.
pub fn p99(earlier: &Snapshot, later: &Snapshot, histogram: &str) -> Option<Duration> {
    later.since(earlier).histogram(histogram).ok()?.quantile_duration(0.99)
}

/// Summarizes the engine's self-monitoring metrics, including the `promotions` that have ended.
pub(crate) fn facts(
    snapshot: &Snapshot,
    usage: EngineUsage,
    promotions: Option<&Promotions>,
) -> Vec<Fact> {
    let values = count_histogram_values(snapshot) + promotions.map_or(0, Promotions::ended_values);
    let counter = |name: &str| format_integer(snapshot.counter(name).unwrap_or(0));
    let gauge = |name: &str| snapshot.gauge(name).unwrap_or(0.0) as u64;
    let p99 = |name: &str| {
        let histogram =
            snapshot.histogram(name).ok().and_then(|histogram| histogram.quantile_duration(0.99));
        histogram.map_or("none".to_owned(), format_duration)
    };
    // "Cut" and "generation" both stand for a snapshot here; see `Fact::label`.
    let mut facts = vec![
        ("values in histograms", format_integer(values)),
        ("series", format_integer(snapshot.len() as u64)),
        ("cuts", counter("tachometer_generations_total")),
        ("incomplete cuts", counter("tachometer_incomplete_cuts_total")),
        ("cut wait, p99", p99("tachometer_cut_wait_seconds")),
        ("generation, p99", p99("tachometer_generation_seconds")),
        ("processor time", cpu_share(snapshot, usage)),
        ("shards", format_integer(gauge("tachometer_shards"))),
        ("address space reserved", format_mebibytes(gauge("tachometer_arena_bytes"))),
        ("overflow records", counter("tachometer_overflow_records_total")),
    ];
    if let Some(memory) = ProcessMemory::read() {
        facts.push(("process memory", format_mebibytes(memory.resident_bytes)));
    }
    facts.into_iter().map(|(name, value)| Fact { name: name.to_owned(), value }).collect()
}

/// Summarizes the size of the history and the number of rule evaluations.
pub fn history_facts(history: &History, rules: &RuleManager) -> [Fact; 2] {
    let bytes = format_mebibytes(history.bytes() as u64);
    let series = format_integer(history.series() as u64);
    let mut evaluations = 0;
    let mut failures = 0;
    rules.read(|rules| {
        for status in rules.status().flat_map(|(_, _, statuses)| statuses) {
            evaluations += status.evaluations;
            failures += status.failures;
        }
    });
    let rule_counts =
        format!("{} evaluations, {} failed", format_integer(evaluations), format_integer(failures));
    let fact = |name: &str, value| Fact { name: name.to_owned(), value };
    [fact("history", format!("{bytes}, {series} series")), fact("rules", rule_counts)]
}

/// Summarizes the notifications sent to one alert handler.
pub fn handler_fact(handler: &HandlerStatus) -> Fact {
    let value = format_deliveries(handler.sent, handler.dropped, handler.waiting);
    Fact { name: format!("alerts to {}", handler.handler), value }
}

/// Summarizes the deliveries to each push target, from the result of the final flush.
pub fn push_facts(flush: &Flush) -> impl Iterator<Item = Fact> {
    flush.targets.iter().map(|target| {
        let mut value = format_deliveries(target.sent, target.dropped, target.waiting);
        if let Some(error) = &target.last_error {
            value += &format!("; {error}");
        }
        Fact { name: format!("pushed to {}", target.name), value }
    })
}

/// Formats the counts of sent, dropped and pending messages.
fn format_deliveries(sent: u64, dropped: u64, waiting: usize) -> String {
    let mut text = format!("{} sent", format_integer(sent));
    for (count, outcome) in [(dropped, "dropped"), (waiting as u64, "pending")] {
        if count > 0 {
            text += &format!(", {} {outcome}", format_integer(count));
        }
    }
    text
}

/// Counts the values in all histograms of `snapshot`.
fn count_histogram_values(snapshot: &Snapshot) -> u64 {
    let count = |value| match value {
        Value::Histogram(histogram) => histogram.count(),
        _ => 0,
    };
    snapshot.series().map(|series| count(series.value)).sum()
}

/// Formats the share of one core that the engine and its components used. Without CPU times from
/// the operating system, only the time spent taking snapshots is known.
fn cpu_share(snapshot: &Snapshot, usage: EngineUsage) -> String {
    let (seconds, scope) = match usage.cpu_time {
        Some(time) => (time.as_secs_f64(), ""),
        None => {
            let histogram = snapshot.histogram("tachometer_generation_seconds");
            (histogram.map_or(0.0, |histogram| histogram.sum_exported()), ", snapshots only")
        }
    };
    format!("{:.3} % of one core{scope}", 100.0 * seconds / usage.wall_time.as_secs_f64())
}

/// Formats a value in a readable form for its unit.
pub fn format_value(value: u64, unit: Unit) -> String {
    match unit {
        Unit::Nanoseconds => format_duration(Duration::from_nanos(value)),
        Unit::Bytes => format!("{:.1} KiB", value as f64 / 1024.0),
        Unit::Billionths => (value as f64 / 1e9).to_string(),
        _ => format_integer(value),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_formatted_by_unit() {
        assert_eq!(format_value(1_500, Unit::None), "1,500");
        assert_eq!(format_value(400_000_000, Unit::Billionths), "0.4");
    }
}
