//! `tacho artifact show`: formats the result file of one run as text.

use std::fmt::Write as _;

use tachometer::Unit;
use tachometer::testing::SoakWindow;
use tachometer::testing::artifact::{Fact, Run, Status};

use super::rows::{Row, per_second, quantile, rows};
use crate::report::format_value;
use crate::soak::windows::{Window, write_windows};
use crate::terminal::escape;
use crate::text::{format_duration, format_integer, format_mebibytes};

/// The number of events shown from each end of a run, without `--all`.
const EVENTS_PER_END: usize = 20;

/// Formats the results of a run. With `show_all`, every window, series and event is listed.
pub fn show(run: &Run, windows: &[SoakWindow], show_all: bool) -> String {
    let windows: Vec<Window> = windows.iter().map(Window::new).collect();
    let mut out = String::new();
    // Writing to a `String` cannot fail.
    let _ = write_heading(&mut out, run);
    let _ = write_windows(&mut out, &windows, show_all);
    let _ = write_memory(&mut out, run);
    let _ = write_metrics(&mut out, run, show_all);
    let _ = write_events(&mut out, run, show_all);
    out
}

/// Formats the run's status and error.
pub fn format_verdict(run: &Run) -> String {
    let mut text = run.status.to_string();
    if run.status == Status::Running {
        text += " (still running, or killed)";
    }
    if let Some(error) = &run.error {
        text += &format!(": {}", escape(error));
    }
    text
}

fn write_heading(out: &mut String, run: &Run) -> std::fmt::Result {
    writeln!(out, "{}: {}", escape(&run.name), format_verdict(run))?;
    // RFC 3339 cannot represent years after 9999. The bound below is the Unix time at which the
    // year 10000 begins.
    let started = match run.started.as_secs() {
        0..253_402_300_800 => {
            humantime::format_rfc3339_seconds(std::time::UNIX_EPOCH + run.started).to_string()
        }
        seconds => format!("{seconds} s after 1970"),
    };
    let mut row = |name: &str, value: &str| writeln!(out, "  {name:<28}{value}");
    row("run", &escape(&run.run_id))?;
    if let Some(seed) = run.seed {
        row("seed", &seed.to_string())?;
    }
    row("started", &started)?;
    row("duration", &format_duration(run.duration))?;
    for (name, fact) in &run.facts {
        row(&escape(name), &format_fact(fact))?;
    }
    let counts = [
        (run.panics, "panics"),
        (run.failed_writes, "failed writes"),
        (run.dropped_events, "dropped events"),
        (run.dropped_facts, "dropped facts"),
    ];
    for (count, name) in counts.into_iter().filter(|(count, _)| *count > 0) {
        row(name, &format_integer(count))?;
    }
    Ok(())
}

fn write_memory(out: &mut String, run: &Run) -> std::fmt::Result {
    let (Some(first), Some(last)) = (run.memory.first(), run.memory.last()) else { return Ok(()) };
    let highest =
        run.memory.iter().max_by_key(|reading| reading.memory.resident_bytes).unwrap_or(last);
    writeln!(out, "\n{:<12}{:>14}{:>14}{:>10}", "memory", "resident", "virtual", "threads")?;
    for (name, reading) in [("first", first), ("highest", highest), ("last", last)] {
        let resident = format_mebibytes(reading.memory.resident_bytes);
        let virtual_size = format_mebibytes(reading.memory.virtual_bytes);
        let threads = reading.memory.threads;
        let time = format_duration(reading.at);
        writeln!(out, "  {name:<10}{resident:>14}{virtual_size:>14}{threads:>10}  at {time}")?;
    }
    Ok(())
}

fn write_metrics(out: &mut String, run: &Run, show_all: bool) -> std::fmt::Result {
    let rows = rows(run, show_all);
    if rows.is_empty() {
        let reason = if run.metrics_left_out { "dropped at the limit" } else { "none" };
        return writeln!(out, "\nmetrics: {reason}");
    }
    writeln!(out, "\n{:<48}{:>16}{:>14}", "counters and gauges", "", "per second")?;
    for (name, (unit, row)) in &rows {
        match row {
            Row::Counter(count) => {
                let rate = per_second(*count as f64 / unit.divisor() as f64, run);
                writeln!(out, "  {name:<46}{:>16}{rate:>14.1}", format_count(*count, *unit))?;
            }
            Row::FloatCounter(total) => {
                let rate = per_second(*total, run);
                writeln!(out, "  {name:<46}{:>16}{rate:>14.1}", format_number(*total))?;
            }
            Row::GaugeRange(min_value, max_value) => {
                writeln!(out, "  {name:<46}{:>16}", format_range(*min_value, *max_value))?
            }
            Row::Histogram(_) => {}
        }
    }

    write!(out, "\n{:<48}", "distributions")?;
    for name in ["count", "p50", "p90", "p99", "p99.9", "max"] {
        write!(out, "{name:>11}")?;
    }
    writeln!(out)?;
    for (name, (unit, row)) in &rows {
        let Row::Histogram(histogram) = row else { continue };
        if histogram.is_empty() && !show_all {
            continue;
        }
        write!(out, "  {name:<46}{:>11}", format_integer(histogram.count()))?;
        for q in [0.5, 0.9, 0.99, 0.999, 1.0] {
            let value =
                quantile(histogram, q).map_or("-".to_owned(), |value| format_signed(value, *unit));
            write!(out, "{value:>11}")?;
        }
        writeln!(out)?;
    }
    Ok(())
}

/// Formats a possibly negative value in `unit`.
pub fn format_signed(value: f64, unit: Unit) -> String {
    let sign = if value < 0.0 { "-" } else { "" };
    format!("{sign}{}", format_value(value.abs().round() as u64, unit))
}

/// Formats the value of a fact, which is a named setting or result of a run.
pub fn format_fact(fact: &Fact) -> String {
    match fact {
        Fact::Number(number) => format_number(*number),
        other => escape(&other.to_string()).into_owned(),
    }
}

/// Formats a number with thousands separators, or with three decimals if it is fractional.
pub fn format_number(number: f64) -> String {
    if number.is_finite() && number.fract() != 0.0 {
        format!("{number:.3}")
    } else if (0.0..1e15).contains(&number) {
        format_integer(number as u64)
    } else {
        number.to_string()
    }
}

/// Formats the range of a gauge across its series.
pub fn format_range(min_value: f64, max_value: f64) -> String {
    if min_value == max_value {
        format_number(min_value)
    } else {
        format!("{} to {}", format_number(min_value), format_number(max_value))
    }
}

/// Formats a count, in seconds if its unit is nanoseconds.
pub fn format_count(count: u64, unit: Unit) -> String {
    match unit {
        Unit::Nanoseconds => format!("{:.3} s", count as f64 / 1e9),
        _ => format_integer(count),
    }
}

fn write_events(out: &mut String, run: &Run, show_all: bool) -> std::fmt::Result {
    if run.events.is_empty() {
        return Ok(());
    }
    writeln!(out, "\nevents")?;
    let count = run.events.len();
    let omitted = if show_all { 0 } else { count.saturating_sub(2 * EVENTS_PER_END) };
    for (index, event) in run.events.iter().enumerate() {
        if omitted > 0 && (EVENTS_PER_END..count - EVENTS_PER_END).contains(&index) {
            if index == EVENTS_PER_END {
                writeln!(out, "  … {} more (--all) …", format_integer(omitted as u64))?;
            }
            continue;
        }
        let seconds = event.at.as_secs_f64();
        writeln!(out, "{seconds:>9.1}s  {:<20} {}", escape(&event.name), escape(&event.text))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn explicit_buckets_have_interpolated_quantiles_and_no_maximum() {
        let registry = tachometer::Registry::new();
        let scores = registry.metric("score", "Scores.").float_histogram(&[-2.0, 0.0]).unwrap();
        scores.record(-0.5);
        let clock = tachometer::ManualClock::at(std::time::Duration::ZERO);
        let engine = tachometer::Engine::builder().registry(&registry).manual(&clock).start();
        let scores = engine.unwrap().refresh().histogram("score").unwrap();
        let text = |q| quantile(&scores, q).map(|value| format_signed(value, scores.unit()));
        // The value is in the bucket from -2 to 0, and a quarter of the way through that is -1.5.
        assert_eq!((text(0.25).as_deref(), text(1.0)), (Some("-1.5"), None));
    }

    #[test]
    fn numbers_are_formatted_for_reading() {
        let formatted = [0.0, 46_228.0, 1_977.660_89, -3.0, f64::NAN, 1e300].map(format_number);
        assert_eq!(formatted[..4], ["0", "46,228", "1977.661", "-3"]);
        // 1e300 is written out as a 1 and 300 zeros.
        assert_eq!((&*formatted[4], formatted[5].len()), ("NaN", 301));
        assert_eq!(
            (format_range(2.0, 2.0), format_range(-1.0, 1.5)),
            ("2".into(), "-1 to 1.500".into())
        );
        assert_eq!(format_fact(&Fact::Text("12s".into())), "12s");
    }
}
