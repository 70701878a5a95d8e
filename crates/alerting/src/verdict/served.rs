//! Are a group's clients served, and what is missing to tell? The bundles share the
//! [query](tachometer_catalogue::served) that decides it.

use super::roster::Roster;
use super::{Run, Samples};
use tachometer_catalogue::served::Served;
use tachometer_query::QueryError;

/// Returns the groups whose clients suffer, if they expect a response within `latency` seconds.
pub(super) fn unserved(roster: &Roster, latency: f64, run: Run<'_>) -> Result<Samples, QueryError> {
    for windows in [Served::default().windows, [60, 60], [240, 240]] {
        let has_samples = format!("count(count_over_time(raft_node_info[{}s]) > 2)", windows[0]);
        if !run(&has_samples)?.is_empty() {
            return run(&Served { nodes: roster.roles.nodes(), latency, windows }.unserved());
        }
    }
    Ok(Samples::new())
}

/// Returns what cannot be checked, each with the call, the series or the setting that would show it.
pub(super) fn unchecked(roster: &Roster, run: Run<'_>) -> Result<Vec<String>, QueryError> {
    let mut sentences = Vec::from_iter(roster.ambiguity.clone());
    if roster.identities.is_empty() {
        return Ok(sentences);
    }
    let nodes = format!("without (operation, result, {})", roster.roles.nodes());
    let gaps = [
        (
            format!("count {nodes} (raft_member) < max {nodes} (raft_cluster_size)"),
            "not all voters are visible, so the requests to the others are not checked. Let one \
             fleet scrape raft_member and the other series of all nodes.",
        ),
        (
            // Only a probe has the first series, and can be given requests.
            format!(
                "group {nodes} (raft_loop_stalled_seconds unless ignoring (operation) raft_requests_overdue)"
            ),
            "a node does not report its requests, so errors and queues outside Raft are not checked. \
             Wrap its handlers with Probe::requests, which records raft_requests_total.",
        ),
        (
            format!(
                "group {nodes} (raft_member unless hotstuff_own_state) unless group {nodes} (raft_serving == 1)"
            ),
            "no leader is seen to have its quorum (raft_serving). Scrape the leader. If its loop is \
             silent, Probe::always_ticks tells a stuck one from an idle one.",
        ),
        (
            format!("group {nodes} (hotstuff_own_state < 0)"),
            "a node is not among the validators, so its own votes are not checked. If it should be, \
             give Validator::register the name that it has in set_validators.",
        ),
    ];
    for (groups, gap) in gaps {
        if let Some((_, count)) = run(&format!("count({groups})"))?.first() {
            let noun = if *count == 1.0 { "group" } else { "groups" };
            sentences.push(format!("In {count} {noun}, {gap}"));
        }
    }
    Ok(sentences)
}
