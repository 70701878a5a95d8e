//! The status line that a run prints to standard error every second.
//!
//! On a terminal it is updated in place: `\r` returns to the start of the line, and `\x1b[K` erases
//! the rest of the old text. Otherwise each update is a new line.

use std::io::{self, IsTerminal, Write};
use std::time::Duration;

use crate::system::Descriptor;
use crate::terminal::escape;
use crate::text::{format_duration, format_integer};
use crate::timeline::TimedEvent;

/// The values in one status line.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Reading {
    pub elapsed: Duration,
    /// The throughput, in operations per second.
    pub per_second: f64,
    /// The p99 of [`Descriptor::latency_histogram`] over the last second, or `None` if metrics are
    /// disabled.
    pub p99: Option<Duration>,
    /// The formatted state of the cluster, such as its leader and the lag of its followers.
    pub cluster_state: String,
    pub retried: u64,
    pub failed: u64,
}

/// Formats a status line.
pub fn format_line(descriptor: &Descriptor, reading: &Reading) -> String {
    let seconds = reading.elapsed.as_secs();
    let rate = format_integer(reading.per_second as u64);
    let mut line =
        format!("{seconds:>5}s {rate:>9} {}/s  {}", descriptor.operations, reading.cluster_state);
    if let Some(p99) = reading.p99 {
        line += &format!("  {} p99 {:>7}", descriptor.latency_title, format_duration(p99));
    }
    for (count, name) in [(reading.retried, "retried"), (reading.failed, "failed")] {
        if count > 0 {
            line += &format!("  {} {name}", format_integer(count));
        }
    }
    line
}

/// Prints status lines to standard error.
#[derive(Debug)]
pub struct StatusPrinter {
    is_terminal: bool,
}

impl StatusPrinter {
    pub fn stderr() -> Self {
        Self { is_terminal: io::stderr().is_terminal() }
    }

    /// Returns whether each line replaces the previous one.
    pub fn overwrites(&self) -> bool {
        self.is_terminal
    }

    /// Prints new events, followed by the status line.
    pub fn show(&self, events: &[TimedEvent], line: &str) {
        let line = escape(line);
        let mut text = String::new();
        for entry in events {
            text += &self.permanent_line(&escape(&entry.to_string()));
        }
        text += &if self.is_terminal { format!("\r{line}\x1b[K") } else { format!("{line}\n") };
        print(&text);
    }

    /// Ends the last status line, so that later output does not overwrite it.
    pub fn finish(&self) {
        if self.is_terminal {
            print("\n");
        }
    }

    /// Formats a line that the next status line does not overwrite.
    fn permanent_line(&self, text: &str) -> String {
        if self.is_terminal { format!("\r{text}\x1b[K\n") } else { format!("{text}\n") }
    }
}

/// Writes `text` to standard error. Errors are ignored, so that a run continues after its standard
/// error is closed.
fn print(text: &str) {
    let mut out = io::stderr().lock();
    let _ = out.write_all(text.as_bytes()).and_then(|()| out.flush());
}

#[cfg(test)]
mod tests {
    use super::*;

    const DESCRIPTOR: Descriptor =
        <crate::raft::cluster::Cluster as crate::system::System>::DESCRIPTOR;

    #[test]
    fn line_shows_rate_and_cluster_state() {
        let reading = Reading {
            elapsed: Duration::from_secs(12),
            per_second: 412_345.6,
            p99: Some(Duration::from_micros(412)),
            cluster_state: "leader 2     term 4    lag 1:1,250 3:-".to_owned(),
            retried: 64,
            failed: 0,
        };
        let expected = "   12s   412,345 writes/s  leader 2     term 4    lag 1:1,250 3:-  \
                        commit p99  412 µs  64 retried";
        assert_eq!(format_line(&DESCRIPTOR, &reading), expected);
    }

    #[test]
    fn a_line_without_metrics_leaves_the_latency_out() {
        assert_eq!(format_line(&DESCRIPTOR, &Reading::default()), "    0s         0 writes/s  ");
    }
}
