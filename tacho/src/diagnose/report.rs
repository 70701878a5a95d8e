//! The result of `tacho diagnose`, as text and as JSON.

use std::fmt;

use serde_json::{Map, Value, json};
use tachometer_diagnosis::Fault;
use tachometer_query::calendar::rfc3339;

use crate::open::Ending;
use crate::terminal::escape;

/// The most groups that the text names for one fault.
const MAX_LISTED_GROUPS: usize = 5;

/// The verdict, with its exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Status {
    Healthy = 0,
    Faulty = 1,
    Unknown = 2,
}

#[derive(Debug, Default)]
pub(super) struct Report {
    /// The time that was diagnosed, in Unix milliseconds, unless an error came before it was known.
    pub(super) time_ms: Option<i64>,
    pub(super) replicas: usize,
    pub(super) groups: usize,
    pub(super) faults: Vec<Fault>,
    /// The reasons why the absence of faults does not prove health, including any error.
    pub(super) doubts: Vec<String>,
    /// What could not be checked. It does not affect the status.
    pub(super) unchecked: Vec<String>,
    /// How each process ended, by the name of its directory. It does not affect the status.
    pub(super) endings: Vec<(String, Ending)>,
}

impl Report {
    pub(super) fn status(&self) -> Status {
        if !self.faults.is_empty() {
            Status::Faulty
        } else if self.doubts.is_empty() {
            Status::Healthy
        } else {
            Status::Unknown
        }
    }

    pub(super) fn to_json(&self) -> Value {
        let status = match self.status() {
            Status::Healthy => "healthy",
            Status::Faulty => "faulty",
            Status::Unknown => "unknown",
        };
        json!({
            "status": status,
            "time": self.time_ms.map(|ms| ms as f64 / 1e3),
            "replicas": self.replicas,
            "groups": self.groups,
            "faults": self.faults.iter().map(fault_json).collect::<Vec<_>>(),
            "doubts": self.doubts,
            "unchecked": self.unchecked,
            "endings": self.endings.iter().map(ending_json).collect::<Vec<_>>(),
        })
    }
}

fn ending_json((name, ending): &(String, Ending)) -> Value {
    json!({
        "name": name,
        "how": ending.manner.name(),
        "time": ending.time.as_secs_f64(),
        "text": ending.to_string(),
    })
}

fn fault_json(fault: &Fault) -> Value {
    let diagnosis = fault.diagnosis();
    let cluster = fault.cluster.iter().map(|(name, value)| (name.clone(), json!(value)));
    json!({
        "node": diagnosis.node,
        "instance": diagnosis.instance,
        "cause": diagnosis.cause,
        "text": diagnosis.text,
        "advice": diagnosis.advice(),
        "cluster": cluster.collect::<Map<_, _>>(),
        "groups": fault.groups,
        "evidence": fault.evidence,
    })
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write_verdict(f)?;
        for (name, ending) in &self.endings {
            writeln!(f, "end of {}: {ending}", escape(name))?;
        }
        self.unchecked.iter().try_for_each(|gap| writeln!(f, "not checked: {}", escape(gap)))
    }
}

impl Report {
    fn write_verdict(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at = self.time_ms.map(|ms| format!(" at {}", format_time(ms))).unwrap_or_default();
        let seen =
            format!("{} in {}", count(self.replicas, "replica"), count(self.groups, "group"));
        match self.status() {
            Status::Healthy => return writeln!(f, "healthy{at}: no fault among {seen}"),
            Status::Unknown => {
                return writeln!(f, "could not tell{at}: {}", self.doubts.join("\n"));
            }
            Status::Faulty => {
                writeln!(f, "faulty{at}: {}; {seen} visible", count(self.faults.len(), "fault"))?;
            }
        }
        for fault in &self.faults {
            let diagnosis = fault.diagnosis();
            writeln!(f, "\n{}\n  cause:    {}", escape(diagnosis.text), diagnosis.cause)?;
            if !fault.cluster.is_empty() {
                let labels = fault.cluster.iter().map(|(name, value)| format!("{name}={value:?}"));
                writeln!(f, "  cluster:  {}", labels.collect::<Vec<_>>().join(", "))?;
            }
            if !fault.groups.is_empty() {
                writeln!(f, "  groups:   {}", escape(&list_groups(&fault.groups)))?;
            }
            for evidence in &fault.evidence {
                writeln!(f, "  evidence: {}", escape(evidence))?;
            }
            if let Some(advice) = diagnosis.advice() {
                writeln!(f, "  advice:   {advice}")?;
            }
        }
        self.doubts.iter().try_for_each(|doubt| writeln!(f, "\nThere may be more: {doubt}"))
    }
}

/// Lists the first few groups. A name can contain commas.
fn list_groups(names: &[String]) -> String {
    let listed = names[..names.len().min(MAX_LISTED_GROUPS)].join("; ");
    if names.len() > MAX_LISTED_GROUPS { format!("{listed}; --json lists more") } else { listed }
}

fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Formats a Unix time in milliseconds, to the second.
pub(super) fn format_time(time_ms: i64) -> String {
    rfc3339(time_ms.div_euclid(1_000) * 1_000)
}
