//! Collects what `tacho diagnose` says during routine work, and compares it with what happens.
//!
//! The only right cause is `down`, for a node that is away or whose return the server may not have seen yet. A fault
//! whose cause is `unknown` is listed, but is not wrong.

use crate::Result;
use crate::evaluator::Evaluator;
use serde_json::Value;
use std::net::SocketAddr;
use std::ops::Range;
use std::process::Command;
use std::time::Duration;

pub const INTERVAL: Duration = Duration::from_secs(10);

/// The result of one run of `tacho diagnose`.
pub struct Diagnosis {
    /// When the run began.
    after: Duration,
    status: String,
    /// The node and the cause of each fault.
    faults: Vec<(String, String)>,
}

/// The time for which a node is away.
pub struct Absence {
    pub node: usize,
    pub span: Range<Duration>,
}

impl Diagnosis {
    pub fn run(
        tacho: &str,
        evaluator: Evaluator,
        server: SocketAddr,
        after: Duration,
    ) -> Result<Diagnosis> {
        let server = match evaluator {
            Evaluator::Prometheus => format!("--prometheus={server}"),
            Evaluator::Fleet => format!("--url={server}"),
        };
        let output = Command::new(tacho).args(["diagnose", "--json", &server]).output()?;
        let json: Value = serde_json::from_slice(&output.stdout)?;
        let text = |value: &Value| value.as_str().unwrap_or("none").to_owned();
        let mut faults = Vec::new();
        for fault in json["faults"].as_array().ok_or("the diagnosis has no list of faults")? {
            faults.push((text(&fault["node"]), text(&fault["cause"])));
        }
        Ok(Diagnosis { after, status: text(&json["status"]), faults })
    }

    fn text(&self) -> String {
        let mut text = self.status.clone();
        for (node, cause) in &self.faults {
            text += &format!("; node {node}: {cause}");
        }
        text
    }
}

/// Prints each change of the diagnosis.
pub fn print_changes(diagnoses: &[Diagnosis]) {
    for same in diagnoses.chunk_by(|a, b| a.text() == b.text()) {
        println!("  {:>5.1} s  diagnosed {}", same[0].after.as_secs_f64(), same[0].text());
    }
}

/// Fails if a diagnosis has a wrong cause, or if none names a node that was away for long enough.
pub fn check(diagnoses: &[Diagnosis], absence: Option<&Absence>, evaluator: Evaluator) -> Result {
    let mut is_named = false;
    for Diagnosis { after, faults, .. } in diagnoses {
        let away =
            absence.filter(|it| (it.span.start..it.span.end + evaluator.delay()).contains(after));
        for (node, cause) in faults {
            if cause == "down" && away.is_some_and(|it| it.node.to_string() == *node) {
                is_named = true;
            } else if cause != "unknown" {
                return Err(
                    format!("after {after:.0?}, node {node} was wrongly blamed: {cause}").into()
                );
            }
        }
    }
    let is_long = |it: &&Absence| it.span.end - it.span.start > evaluator.delay() + 2 * INTERVAL;
    match absence.filter(is_long) {
        Some(Absence { node, .. }) if !is_named => {
            Err(format!("node {node} was never diagnosed as down").into())
        }
        _ => Ok(()),
    }
}
