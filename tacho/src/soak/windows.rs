//! The table of a soak test's windows, which shows when throughput, latency and memory changed.

use std::fmt;
use std::time::Duration;

use serde::Serialize;
use tachometer::testing::SoakWindow;

use crate::text::{format_duration, format_integer, format_mebibytes};

/// The maximum number of rows in a table that does not list every window.
const MAX_ROWS: usize = 30;

/// One window of a run. Times are in seconds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Window {
    pub start: f64,
    pub end: f64,
    pub succeeded: u64,
    pub failed: u64,
    pub p99_ns: Option<u64>,
    pub resident_bytes: Option<u64>,
}

impl Window {
    pub fn new(window: &SoakWindow) -> Self {
        Self {
            start: window.start.as_secs_f64(),
            end: window.end.as_secs_f64(),
            succeeded: window.succeeded,
            failed: window.failed,
            p99_ns: window.p99.map(|p99| u64::try_from(p99.as_nanos()).unwrap_or(u64::MAX)),
            resident_bytes: window.resident_bytes,
        }
    }
}

/// Writes the table, if there are any windows. Without `show_all`, a row may cover several windows.
/// It then has their mean rate, and their highest latency and memory.
pub fn write_windows(out: &mut impl fmt::Write, windows: &[Window], show_all: bool) -> fmt::Result {
    if windows.is_empty() {
        return Ok(());
    }
    writeln!(out)?;
    write_row(out, "windows", ["per second", "failed", "p99", "resident"].map(String::from))?;
    let windows_per_row = if show_all { 1 } else { windows.len().div_ceil(MAX_ROWS) };
    for group in windows.chunks(windows_per_row) {
        let mut row = group[0];
        for window in &group[1..] {
            row.end = window.end;
            row.succeeded = row.succeeded.saturating_add(window.succeeded);
            row.failed = row.failed.saturating_add(window.failed);
            row.p99_ns = row.p99_ns.max(window.p99_ns);
            row.resident_bytes = row.resident_bytes.max(window.resident_bytes);
        }
        let seconds = row.end - row.start;
        let per_second = if seconds > 0.0 { row.succeeded as f64 / seconds } else { 0.0 };
        let cells = [
            format!("{per_second:.1}"),
            format_integer(row.failed),
            row.p99_ns.map_or("-".to_owned(), |ns| format_duration(Duration::from_nanos(ns))),
            row.resident_bytes.map_or("-".to_owned(), format_mebibytes),
        ];
        write_row(out, &format!("  {:.1}s to {:.1}s", row.start, row.end), cells)?;
    }
    Ok(())
}

fn write_row(out: &mut impl fmt::Write, name: &str, cells: [String; 4]) -> fmt::Result {
    let [per_second, failed, p99, resident] = cells;
    writeln!(out, "{name:<24}{per_second:>12}{failed:>10}{p99:>10}{resident:>14}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_table_is_shortened_and_keeps_the_worst_latency() {
        let window = |number: u32| Window {
            start: f64::from(10 * number),
            end: f64::from(10 * number + 10),
            succeeded: 1_000,
            failed: 1,
            p99_ns: Some(if number == 1 { 90_000_000 } else { 2_000_000 }),
            resident_bytes: None,
        };
        let windows: Vec<Window> = (0..60).map(window).collect();
        let table = |show_all| {
            let mut text = String::new();
            write_windows(&mut text, &windows, show_all).unwrap();
            text
        };
        let expected = "
windows                   per second    failed       p99      resident
  0.0s to 20.0s                100.0         2   90.0 ms             -
  20.0s to 40.0s               100.0         2   2.00 ms             -
";
        assert!(table(false).starts_with(expected), "{}", table(false));
        assert_eq!((table(false).lines().count(), table(true).lines().count()), (32, 62));
    }
}
