//! The report of a soak test, as a table or JSON.

use std::fmt;
use std::time::Duration;

use serde::{Serialize, Serializer};
use tachometer::testing::ProcessMemory;

use super::windows::{Window, write_windows};
use crate::summary::{Distribution, write_distributions, write_events, write_facts};
use crate::text::{format_duration, format_integer, format_mebibytes};
use crate::timeline::{TimedEvent, as_seconds};

/// The process's memory at one moment of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct MemoryReading {
    /// The time since the start of the run.
    #[serde(serialize_with = "as_seconds")]
    pub at: Duration,
    pub resident_bytes: u64,
    pub virtual_bytes: u64,
    pub threads: u64,
}

impl MemoryReading {
    pub fn new(at: Duration, memory: ProcessMemory) -> Self {
        let ProcessMemory { resident_bytes, virtual_bytes, threads } = memory;
        Self { at, resident_bytes, virtual_bytes, threads }
    }
}

/// The approximate number of memory readings to print. They are evenly spaced.
const MEMORY_ROWS: usize = 24;

/// Whether a soak test passed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    Passed,
    /// Interrupted before its end, with no failure until then.
    Stopped,
    /// Failed, for the reasons in [`Report::errors`].
    Failed,
}

/// The result of a soak test.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Report {
    pub workload: &'static str,
    pub seed: u64,
    pub status: Verdict,
    pub errors: Vec<String>,
    /// The limits that could not be checked, if the run failed for another reason or was stopped.
    /// Otherwise they are errors.
    pub warnings: Vec<String>,
    /// The name and the formatted value of each limit, and of what was measured against it.
    #[serde(serialize_with = "as_map")]
    pub figures: Vec<(&'static str, String)>,
    /// The lasting growth of memory after the warm-up, if there were enough readings.
    pub memory_growth_bytes: Option<u64>,
    #[serde(serialize_with = "as_seconds", rename = "seconds")]
    pub duration: Duration,
    pub operations: u64,
    pub succeeded: u64,
    pub failed: u64,
    pub per_second: f64,
    /// The latency of successful operations, or `None` if there were none.
    pub latency: Option<Distribution>,
    pub windows: Vec<Window>,
    pub memory: Vec<MemoryReading>,
    pub events: Vec<TimedEvent>,
    /// The number of events dropped because the timeline was full.
    #[serde(rename = "events_not_kept")]
    pub dropped_events: u64,
}

fn as_map<S: Serializer>(pairs: &[(&str, String)], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(pairs.iter().map(|(name, value)| (name, value)))
}

impl Report {
    /// Joins the reasons for a failure into one message.
    pub fn error_message(&self) -> String {
        self.errors.join("; ")
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verdict = match self.status {
            Verdict::Passed => "passed",
            Verdict::Stopped => "stopped early",
            Verdict::Failed => "failed",
        };
        writeln!(f, "soak of {}, seed {}: {verdict}", self.workload, self.seed)?;
        for error in &self.errors {
            writeln!(f, "  {error}")?;
        }
        for warning in &self.warnings {
            writeln!(f, "  warning: {warning}")?;
        }
        let rows = [
            ("duration", format_duration(self.duration)),
            ("operations", format_integer(self.operations)),
            ("succeeded", format_integer(self.succeeded)),
            ("failed", format_integer(self.failed)),
            ("succeeded per second", format_integer(self.per_second as u64)),
        ];
        write_facts(f, rows)?;
        write_facts(f, self.figures.iter().cloned())?;
        write_distributions(f, self.latency.as_slice())?;
        write_windows(f, &self.windows, false)?;
        writeln!(f, "\n{:<12}{:>14}{:>14}{:>10}", "memory", "resident", "virtual", "threads")?;
        let count = self.memory.len();
        let step = count.div_ceil(MEMORY_ROWS);
        let is_shown = |index: &usize| index.is_multiple_of(step) || index + 1 == count;
        for index in (0..count).filter(is_shown) {
            let MemoryReading { at, resident_bytes, virtual_bytes, threads } = &self.memory[index];
            let seconds = at.as_secs_f64();
            let resident = format_mebibytes(*resident_bytes);
            let virtual_size = format_mebibytes(*virtual_bytes);
            writeln!(f, "{seconds:>10.1}s{resident:>15}{virtual_size:>14}{threads:>10}")?;
        }
        write_events(f, &self.events, self.dropped_events)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_shows_failures_and_resource_use() {
        let reading = |at, mib: u64| {
            let memory =
                ProcessMemory { resident_bytes: mib << 20, virtual_bytes: mib << 24, threads: 9 };
            MemoryReading::new(Duration::from_secs(at), memory)
        };
        let report = Report {
            workload: "raft",
            seed: 42,
            status: Verdict::Failed,
            errors: vec!["too slow".to_owned(), "too large".to_owned()],
            warnings: vec!["too short".to_owned()],
            figures: vec![("memory growth", "2.0 MiB".to_owned())],
            memory_growth_bytes: Some(2 << 20),
            duration: Duration::from_secs(60),
            operations: 60_006,
            succeeded: 60_000,
            failed: 6,
            per_second: 1_000.0,
            latency: None,
            windows: Vec::new(),
            memory: vec![reading(0, 10), reading(60, 12)],
            events: Vec::new(),
            dropped_events: 0,
        };
        let expected = "\
soak of raft, seed 42: failed
  too slow
  too large
  warning: too short
  duration                            60.0 s
  operations                          60,006
  succeeded                           60,000
  failed                                   6
  succeeded per second                 1,000
  memory growth                      2.0 MiB

memory            resident       virtual   threads
       0.0s       10.0 MiB     160.0 MiB         9
      60.0s       12.0 MiB     192.0 MiB         9
";
        assert_eq!(report.to_string(), expected);
        // A day with one reading per minute is thinned out. Each printed row has "MiB" twice.
        let long = Report {
            memory: (0..=1_440).map(|at| reading(60 * at, at)).collect(),
            figures: Vec::new(),
            ..report.clone()
        };
        let text = long.to_string();
        assert!(
            (MEMORY_ROWS..=MEMORY_ROWS + 1).contains(&text.matches("MiB").count().div_euclid(2)),
            "{text}"
        );
        assert!(text.contains("1440.0 MiB"), "the last reading is shown: {text}");
        assert_eq!(report.error_message(), "too slow; too large");
        let json = serde_json::to_value(&report).unwrap();
        assert_eq!(json["figures"]["memory growth"], "2.0 MiB");
        assert_eq!((&json["status"], &json["seconds"]), (&"failed".into(), &60.0.into()));
        assert_eq!(
            (&json["memory"][1]["at"], &json["errors"][0]),
            (&60.0.into(), &"too slow".into())
        );
    }
}
