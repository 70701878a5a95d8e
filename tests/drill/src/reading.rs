//! Reads a row as an operator would: which node does it name, and which cause?

use crate::operator::{Alert, Row, View};
use crate::score::Identity;

/// Returns the nodes that `row` names. There are two if its ID and its instance disagree.
pub fn named_nodes(row: &Row, nodes: &[Identity]) -> Vec<usize> {
    let (id, instance) = match &row.diagnosis {
        Some(diagnosis) => (diagnosis.node.as_deref(), diagnosis.instance.as_deref()),
        None => {
            let name = row.node.as_deref();
            (name.and_then(|name| name.strip_prefix("node ")), name)
        }
    };
    let is_named = |node: &Identity| id == Some(&node.id) || instance == Some(&node.instance);
    (0..nodes.len()).filter(|index| is_named(&nodes[*index])).collect()
}

/// Returns the cause that the first row of `view` gives.
///
/// Without a diagnosis, the cause follows from the most specific alert in any row about the same
/// node. See [`suggested_cause`].
pub fn first_cause<'a>(view: &'a View, nodes: &[Identity]) -> Option<&'a str> {
    let first = view.rows.first()?;
    if let Some(diagnosis) = &first.diagnosis {
        return Some(&diagnosis.cause);
    }
    let rows = view.rows.iter().filter(|row| named_nodes(row, nodes) == named_nodes(first, nodes));
    let causes = rows.flat_map(|row| &row.alerts).filter_map(suggested_cause);
    Some(causes.min().map_or("unknown", |(_, cause)| cause))
}

/// Returns the cause that an alert suggests, after its rank. The lowest rank is the most specific.
fn suggested_cause(alert: &Alert) -> Option<(u8, &'static str)> {
    let names_stage =
        |stage: &str| alert.annotations.get("description").is_some_and(|text| text.contains(stage));
    Some(match alert.name() {
        "FleetTargetDown" => (0, "down"),
        "FleetTargetStale" | "RaftDataStale" => (1, "paused"),
        "RaftNodeFailed" => (2, "disk"),
        "RaftOperationStalled" if alert.label("operation") == "log_write" => (2, "disk"),
        "RaftOperationStalled" => (3, "state_machine"),
        "RaftCommitLatencyHigh" if names_stage("is log_write") => (4, "disk"),
        "RaftCommitLatencyHigh" if names_stage("is apply") => (4, "state_machine"),
        "RaftCommitLatencyHigh" if names_stage("is replication") => (4, "network"),
        // The process answers scrapes and reports no fault of its own, but its peers do not hear it.
        "RaftFollowerSilent" | "RaftLeaderIsolated" | "RaftNoLeader" | "RaftRpcErrors" => {
            (5, "network")
        }
        _ => return None,
    })
}
