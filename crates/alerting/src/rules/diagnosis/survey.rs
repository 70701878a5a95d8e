//! Diagnoses every group in a source at one time, without rules or alerts.

use super::Diagnosis;
use super::group::GroupFindings;
use super::reader::{Reader, Reading};
use crate::rules::binding::BindingBudget;
use std::time::Duration;
use tachometer_query::{QueryError, Settings, Source};

/// The result of [`survey`].
#[derive(Clone, Debug)]
pub struct Survey {
    /// The number of replicas that have current series.
    pub replicas: usize,
    /// The number of groups that those replicas form.
    pub groups: usize,
    /// What is wrong, the most important first.
    pub faults: Vec<Fault>,
    /// The reasons why the absence of faults does not prove health, one sentence each.
    pub doubts: Vec<String>,
}

/// One faulty node, or one problem that no single node causes.
#[derive(Clone, Debug)]
pub struct Fault {
    node: Option<(String, String)>,
    cause: &'static str,
    text: String,
    /// The labels that identify its cluster, if there are any.
    pub cluster: Vec<(String, String)>,
    /// The measurements behind the sentence, one short phrase each.
    pub evidence: Vec<String>,
}

impl Fault {
    /// Returns the node, the cause and the sentence.
    pub fn diagnosis(&self) -> Diagnosis<'_> {
        let node = self.node.as_ref();
        let instance = node.map(|(_, instance)| &**instance).filter(|name| !name.is_empty());
        Diagnosis { node: node.map(|(id, _)| &**id), instance, cause: self.cause, text: &self.text }
    }
}

/// Diagnoses the groups in `source` as they were at `time_ms`.
pub fn survey(
    source: &dyn Source,
    time_ms: i64,
    settings: &Settings,
    _expected_latency: Option<Duration>,
) -> Result<Survey, QueryError> {
    let budget = &mut BindingBudget::default();
    let mut reading = Reading { source, bind: None, budget, now_ms: time_ms, settings };
    let all = tachometer_query::Labels::default();
    let evidence = Reader::default().read(&mut reading, [&all; 0].into_iter())?;
    let groups = (0..evidence.groups.len()).map(|group| GroupFindings::new(&evidence, group));
    let findings = groups.flat_map(|group| group.faulty.into_values().chain(group.unattributed));
    let faults = findings.map(|finding| Fault {
        node: finding.node.map(|node| (node.id, node.instance)),
        cause: finding.cause.as_str(),
        text: finding.text,
        cluster: Vec::new(),
        evidence: Vec::new(),
    });
    let (replicas, groups) = (evidence.replicas.len(), evidence.groups.len());
    Ok(Survey { replicas, groups, faults: faults.collect(), doubts: Vec::new() })
}
