//! `tacho artifact diff`: two runs, side by side.
//!
//! Runs may differ in length, so counters are compared by rate. Quantiles come from each run's
//! merged buckets, and are exact within the histogram's precision.

use std::collections::BTreeSet;
use std::fmt::{self, Write as _};

use tachometer::testing::artifact::Run;
use tachometer::{HistogramSnapshot, Unit};

use super::rows::{Row, per_second, quantile, rows};
use super::show::{format_fact, format_range, format_signed, format_verdict};
use crate::terminal::escape;
use crate::text::{format_duration, format_integer, format_mebibytes};

/// The width of the first column: two spaces of indentation and 46 characters for a name.
const NAME_WIDTH: usize = 48;

/// Formats the differences between two runs. With `show_all`, unchanged values are included, and
/// each series is listed separately.
pub fn diff(before: &Run, after: &Run, show_all: bool) -> String {
    let mut out = String::new();
    // Writing to a `String` cannot fail.
    let _ = write_run_summaries(&mut out, before, after);
    let _ = write_facts(&mut out, before, after, show_all);
    let _ = write_memory(&mut out, before, after);
    let _ = write_metrics(&mut out, before, after, show_all);
    out
}

/// Writes each run's name, ID, duration and verdict.
fn write_run_summaries(out: &mut String, before: &Run, after: &Run) -> fmt::Result {
    for (name, run) in [("before", before), ("after", after)] {
        let duration = format_duration(run.duration);
        writeln!(out, "{name:<8}{}, {}, {duration}", escape(&run.name), escape(&run.run_id))?;
        writeln!(out, "        {}", format_verdict(run))?;
    }
    Ok(())
}

/// Compares the runs' named settings and results.
fn write_facts(out: &mut String, before: &Run, after: &Run, show_all: bool) -> fmt::Result {
    let seed = |run: &Run| run.seed.map(|seed| seed.to_string());
    let events = |run: &Run| Some(format_integer(run.events.len() as u64 + run.dropped_events));
    let panics = |run: &Run| Some(format_integer(run.panics));
    let mut rows = vec![
        ("seed".to_owned(), seed(before), seed(after)),
        ("events".to_owned(), events(before), events(after)),
        ("panics".to_owned(), panics(before), panics(after)),
    ];
    let names: BTreeSet<&String> = before.facts.keys().chain(after.facts.keys()).collect();
    for name in names {
        let fact = |run: &Run| run.facts.get(name).map(format_fact);
        rows.push((escape(name).into_owned(), fact(before), fact(after)));
    }
    rows.retain(|(_, before, after)| show_all || before != after);
    if rows.is_empty() {
        return Ok(());
    }
    writeln!(out, "\n{:<NAME_WIDTH$}{:>18}{:>18}", "facts", "before", "after")?;
    for (name, before, after) in rows {
        let text = |fact: Option<String>| fact.unwrap_or("-".to_owned());
        writeln!(out, "  {name:<46}{:>18}{:>18}", text(before), text(after))?;
    }
    Ok(())
}

fn write_memory(out: &mut String, before: &Run, after: &Run) -> fmt::Result {
    type Accessor = fn(&Run) -> Option<u64>;
    let accessors: [(&str, Accessor); 4] = [
        ("resident, first", |run| Some(run.memory.first()?.memory.resident_bytes)),
        ("resident, last", |run| Some(run.memory.last()?.memory.resident_bytes)),
        ("resident, highest", |run| {
            run.memory.iter().map(|reading| reading.memory.resident_bytes).max()
        }),
        ("virtual, last", |run| Some(run.memory.last()?.memory.virtual_bytes)),
    ];
    write_header(out, "memory")?;
    for (name, read) in accessors {
        let bytes = |run| read(run).map(|bytes| bytes as f64);
        write_row(out, name, bytes(before), bytes(after), |bytes| format_mebibytes(bytes as u64))?;
    }
    let threads = |run: &Run| run.memory.last().map(|reading| reading.memory.threads as f64);
    write_row(out, "threads, last", threads(before), threads(after), format_count)
}

fn format_count(count: f64) -> String {
    format_integer(count as u64)
}

/// Writes the title and column names of a table.
fn write_header(out: &mut String, title: &str) -> fmt::Result {
    writeln!(out, "\n{title:<NAME_WIDTH$}{:>18}{:>18}{:>12}", "before", "after", "change")
}

/// Writes one value from both runs, with the relative change.
fn write_row(
    out: &mut String,
    name: &str,
    before: Option<f64>,
    after: Option<f64>,
    format_value: impl Fn(f64) -> String,
) -> fmt::Result {
    let text = |value: Option<f64>| value.map_or("-".to_owned(), &format_value);
    let change = match (before, after) {
        (Some(before), Some(after)) if before == after => "=".to_owned(),
        (Some(before), Some(after)) if before != 0.0 => {
            format!("{:+.1} %", 100.0 * (after - before) / before.abs())
        }
        _ => String::new(),
    };
    writeln!(out, "  {name:<46}{:>18}{:>18}{change:>12}", text(before), text(after))
}

/// The value of one row in one run. At most one field is set, and none if the run lacks the row.
#[derive(Default)]
struct RowValue<'a> {
    rate: Option<f64>,
    gauge_range: Option<(f64, f64)>,
    histogram: Option<&'a HistogramSnapshot>,
}

impl<'a> RowValue<'a> {
    fn new(row: Option<&'a (Unit, Row<'_>)>, run: &Run) -> Self {
        let mut value = Self::default();
        let Some((unit, row)) = row else { return value };
        match row {
            // The unit can differ between runs, because an earlier version stored float counters
            // as integer counts of billionths.
            Row::Counter(count) => {
                value.rate = Some(per_second(*count as f64 / unit.divisor() as f64, run));
            }
            Row::FloatCounter(total) => value.rate = Some(per_second(*total, run)),
            Row::GaugeRange(min, max) => value.gauge_range = Some((*min, *max)),
            Row::Histogram(histogram) => value.histogram = Some(histogram),
        }
        value
    }

    fn format_gauge_range(&self) -> String {
        self.gauge_range.map_or("-".to_owned(), |(min, max)| format_range(min, max))
    }
}

fn write_metrics(out: &mut String, before: &Run, after: &Run, show_all: bool) -> fmt::Result {
    let rows_before = rows(before, show_all);
    let rows_after = rows(after, show_all);
    let names: BTreeSet<&String> = rows_before.keys().chain(rows_after.keys()).collect();
    let (mut rates, mut gauges, mut distributions) = (String::new(), String::new(), String::new());
    for name in names {
        let before = RowValue::new(rows_before.get(name), before);
        let after = RowValue::new(rows_after.get(name), after);
        if [before.rate, after.rate].into_iter().flatten().any(|rate| show_all || rate != 0.0) {
            write_row(&mut rates, name, before.rate, after.rate, |rate| format!("{rate:.1}"))?;
        }
        if before.gauge_range != after.gauge_range || (show_all && before.gauge_range.is_some()) {
            let (before, after) = (before.format_gauge_range(), after.format_gauge_range());
            writeln!(gauges, "  {name:<46}{before:>18}{after:>18}")?;
        }
        let mut histograms = [before.histogram, after.histogram].into_iter().flatten();
        if histograms.any(|histogram| show_all || !histogram.is_empty()) {
            write_distribution(&mut distributions, name, before.histogram, after.histogram)?;
        }
    }

    let parts =
        [("counters, per second", rates), ("levels", gauges), ("distributions", distributions)];
    for (title, part) in parts.into_iter().filter(|(_, part)| !part.is_empty()) {
        write_header(out, title)?;
        out.push_str(&part);
    }
    Ok(())
}

fn write_distribution(
    out: &mut String,
    name: &str,
    before: Option<&HistogramSnapshot>,
    after: Option<&HistogramSnapshot>,
) -> fmt::Result {
    let count = |histogram: &HistogramSnapshot| histogram.count() as f64;
    write_row(out, &format!("{name}, count"), before.map(count), after.map(count), format_count)?;

    // The runs may have different units, for example if only one of them recorded durations.
    // Convert the values of both runs to the finer unit.
    let units = [before, after].into_iter().flatten().map(HistogramSnapshot::unit);
    let unit = units.max_by_key(|unit| unit.divisor()).unwrap_or(Unit::None);
    for (title, q) in [("p50", 0.5), ("p90", 0.9), ("p99", 0.99), ("p99.9", 0.999), ("max", 1.0)] {
        // Right-align the title with the end of "<name>, count" above it, where ", count" takes 7
        // characters. The cap keeps the title within the name column.
        let title = format!("{:>width$}", title, width = name.chars().count().min(38) + 7);
        let scaled_quantile = |histogram: &HistogramSnapshot| {
            Some(quantile(histogram, q)? * (unit.divisor() / histogram.unit().divisor()) as f64)
        };
        let (before, after) = (before.and_then(scaled_quantile), after.and_then(scaled_quantile));
        write_row(out, &title, before, after, |value| format_signed(value, unit))?;
    }
    Ok(())
}
