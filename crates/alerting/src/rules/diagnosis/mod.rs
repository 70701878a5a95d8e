//! Diagnoses a Raft cluster: names the node and the cause behind its alerts.
//!
//! After an evaluation that leaves an alert about Raft active, [`evidence`] reads the series of the
//! groups that have alerts, and [`findings`] and [`group`] decide what is wrong with each. The result is
//! attached to the alerts as annotations. The dashboard, the health report, `tacho top` and
//! notifications all read those, so they agree with each other. [`rows`] groups alerts for display.

mod evidence;
mod findings;
mod group;
pub(super) mod reader;
pub(super) mod rows;
pub(super) mod survey;
mod topology;

use super::alert::{Alert, Transition};
use super::engine::GroupState;
use evidence::Evidence;
use findings::Finding;
use group::GroupFindings;
use reader::{Reader, Reading};
use std::collections::HashMap;
use tachometer_query::Labels;

/// The annotations that hold a diagnosis: its sentence, its cause, the Raft ID and the process.
const TEXT: &str = "diagnosis";
const CAUSE: &str = "diagnosis_cause";
const NODE: &str = "diagnosis_node";
const INSTANCE: &str = "diagnosis_instance";

/// The diagnosis of an alert.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Diagnosis<'a> {
    /// The Raft ID of the faulty node, or `None` if the evidence points to no single node.
    pub node: Option<&'a str>,
    /// The `instance` label of that node's process, if it has one.
    pub instance: Option<&'a str>,
    /// `down`, `paused`, `disk`, `state_machine`, `network` or `unknown`.
    pub cause: &'a str,
    /// One sentence with the node, the cause and the evidence.
    pub text: &'a str,
}

impl<'a> Diagnosis<'a> {
    /// Reads the diagnosis from an alert's annotations.
    pub fn of(annotations: &'a Labels) -> Option<Diagnosis<'a>> {
        Some(Diagnosis {
            node: annotations.get(NODE),
            instance: annotations.get(INSTANCE),
            cause: annotations.get(CAUSE)?,
            text: annotations.get(TEXT)?,
        })
    }

    /// Returns what to do about the cause, unless it is unknown.
    pub fn advice(&self) -> Option<&'static str> {
        match self.cause {
            "down" => Some("Find out from its log why the node stopped, and start it again."),
            "disk" => Some("Check the disk of the log, and what else is using it."),
            "network" => Some("Check the network path between the nodes."),
            _ => None,
        }
    }

    /// Returns the health component at fault, unless the cause is unknown.
    pub fn component(&self) -> Option<&'static str> {
        match self.cause {
            "disk" | "state_machine" => Some("storage"),
            "network" => Some("network"),
            _ => None,
        }
    }
}

/// Whether an active alert with this name starts a diagnosis.
pub(super) fn is_diagnosed(alert_name: &str) -> bool {
    alert_name.starts_with("Raft") || alert_name.starts_with("FleetTarget")
}

/// Annotates the active alerts of `groups`, and their copies in `transitions`.
pub(super) fn annotate(
    groups: &mut [GroupState],
    transitions: &mut [Transition],
    reader: &mut Reader,
    mut reading: Reading<'_>,
) {
    let states = groups.iter().flat_map(|group| &group.rules);
    let active = states.flat_map(|state| state.alerts.values()).filter(|alert| alert.is_active());
    let is_about_cluster =
        |alert: &Alert| is_diagnosed(alert.labels.get("alertname").unwrap_or_default());
    if !active.clone().any(is_about_cluster) {
        return reader.release_if_unused(reading.now_ms);
    }
    // Without complete evidence, a diagnosis could blame a healthy node, so none is given. A query
    // limit that is reached here is reached by the rules too, which report it.
    let about_cluster = active.clone().filter(|alert| is_about_cluster(alert));
    let Ok(evidence) = reader.read(&mut reading, about_cluster.map(|alert| &alert.labels)) else {
        return;
    };
    let findings = diagnose(&evidence, active);

    let states = groups.iter_mut().flat_map(|group| &mut group.rules);
    let alerts = states.flat_map(|state| state.alerts.values_mut());
    let copies = transitions.iter_mut().map(|transition| &mut transition.alert);
    for alert in alerts.chain(copies).filter(|alert| alert.is_active()) {
        let Some(finding) = findings.get(&alert.labels) else { continue };
        let (node, instance) =
            finding.node.as_ref().map_or(("", ""), |node| (&node.id, &node.instance));
        let added = [
            (TEXT, &*finding.text),
            (CAUSE, finding.cause.as_str()),
            (NODE, node),
            (INSTANCE, instance),
        ];
        let own = alert
            .annotations
            .iter()
            .filter(|(name, _)| added.iter().all(|(other, _)| other != name));
        alert.annotations = Labels::new(own.chain(added).filter(|(_, text)| !text.is_empty()));
    }
}

/// Returns the finding that explains each alert, by the alert's labels. All alerts that concern the
/// same node get the same finding, even if they come from different groups.
fn diagnose<'a>(
    evidence: &Evidence,
    alerts: impl Iterator<Item = &'a Alert>,
) -> HashMap<Labels, Finding> {
    let mut groups = HashMap::new();
    let mut explained = Vec::new();
    for alert in alerts {
        let name = alert.labels.get("alertname").unwrap_or_default();
        let finding = match evidence.replica_of(&alert.labels).filter(|_| name.starts_with("Raft"))
        {
            Some(replica) => groups
                .entry(replica.group)
                .or_insert_with(|| GroupFindings::new(evidence, replica.group))
                .explain(alert, replica),
            None => {
                let instance = alert.labels.get("instance").or(alert.labels.get("source"));
                instance.and_then(|instance| findings::of_process(evidence, instance, None))
            }
        };
        explained.extend(finding.map(|finding| (&alert.labels, finding)));
    }

    let mut strongest = HashMap::new();
    for (_, finding) in &explained {
        if let Some(node) = &finding.node {
            let best = strongest.entry(&node.key).or_insert(finding);
            if finding.strength > best.strength {
                *best = finding;
            }
        }
    }
    let merged = explained.iter().map(|(labels, finding)| {
        let finding = finding.node.as_ref().map_or(finding, |node| strongest[&node.key]);
        (Labels::clone(labels), finding.clone())
    });
    merged.collect()
}
