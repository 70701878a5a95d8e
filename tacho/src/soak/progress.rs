//! The progress bar of a soak test, with the remaining time.

use std::time::Duration;

use tachometer::Snapshot;
use tachometer::testing::ProcessMemory;

use super::operations::{LATENCY, totals};
use crate::text::{format_duration, format_integer, format_mebibytes, rate};

/// The width of the bar, in characters.
const WIDTH: usize = 24;

/// The values in one progress line.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Progress {
    pub elapsed: Duration,
    pub total_duration: Duration,
    /// Successful operations per second since the previous line.
    pub per_second: f64,
    /// The p99 latency since the previous line.
    pub p99: Option<Duration>,
    /// The number of failed operations since the start of the run.
    pub failed: u64,
    pub resident_bytes: Option<u64>,
}

/// Computes the values of a progress line. The rate and latency cover the time since `previous`.
pub fn measure(
    previous: &Snapshot,
    snapshot: &Snapshot,
    elapsed: Duration,
    total_duration: Duration,
) -> Progress {
    let delta = snapshot.since(previous);
    let latency = delta.histogram(LATENCY).ok();
    let (before, now) = (totals(previous), totals(snapshot));
    Progress {
        elapsed,
        total_duration,
        per_second: rate(now.succeeded.saturating_sub(before.succeeded), delta.span()),
        p99: latency.and_then(|latency| latency.quantile_duration(0.99)),
        failed: now.failed,
        resident_bytes: ProcessMemory::read().map(|memory| memory.resident_bytes),
    }
}

/// Formats a progress line.
pub fn line(progress: &Progress) -> String {
    let Progress { elapsed, total_duration, .. } = *progress;
    let fraction = (elapsed.as_secs_f64() / total_duration.as_secs_f64()).clamp(0.0, 1.0);
    let filled = (fraction * WIDTH as f64) as usize;
    let bar = "█".repeat(filled) + &"░".repeat(WIDTH - filled);
    // Round up, so that zero only appears when the run has ended.
    let remaining = total_duration.saturating_sub(elapsed).as_secs_f64().ceil() as u64;
    let remaining = humantime::format_duration(Duration::from_secs(remaining)).to_string();
    let mut line = format!("{bar} {:>3.0} %  {remaining} left", (100.0 * fraction).floor());
    line += &format!("  {}/s", format_integer(progress.per_second as u64));
    if let Some(p99) = progress.p99 {
        line += &format!("  p99 {}", format_duration(p99));
    }
    line += &format!("  {} failed", format_integer(progress.failed));
    if let Some(resident_bytes) = progress.resident_bytes {
        line += &format!("  {}", format_mebibytes(resident_bytes));
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_shows_progress_and_remaining_time() {
        let progress = Progress {
            elapsed: Duration::from_millis(900_500),
            total_duration: Duration::from_secs(3_600),
            per_second: 12_345.6,
            p99: Some(Duration::from_micros(1_234)),
            failed: 7,
            resident_bytes: Some(64 << 20),
        };
        let expected =
            "██████░░░░░░░░░░░░░░░░░░  25 %  45m left  12,345/s  p99 1.23 ms  7 failed  64.0 MiB";
        assert_eq!(line(&progress), expected);
        let overdue = Progress {
            total_duration: Duration::from_secs(1),
            p99: None,
            resident_bytes: None,
            ..progress
        };
        assert!(line(&overdue).contains("████ 100 %  0s left"), "{}", line(&overdue));
    }
}
