//! Are a group's clients served, and what is missing to tell? The bundles share the
//! [query](tachometer_catalogue::served) that decides it.

use super::causes::evidence::Evidence;
use super::roster::Roster;
use super::{Run, Samples};
use tachometer_catalogue::served::Served;
use tachometer_query::QueryError;

/// The mapping of another system has one of these for each metric that a node lacks. The label `series`
/// names it, and `check` says what needs it. The value is 1 if an outage could go unnoticed, or else 0.
pub const MISSING_SERIES: &str = "raft:missing_series:info";

/// Returns the groups whose clients suffer.
pub(super) fn unserved(evidence: &Evidence, run: Run<'_>) -> Result<Samples, QueryError> {
    // As in the alert, a window has at least four samples.
    let windows = Served::default().windows.map(|it| it.max(4 * evidence.pace.interval as u64));
    let (nodes, latency) = (evidence.roster.roles.nodes(), evidence.limits.request);
    run(&Served { nodes, latency, windows }.unserved())
}

/// Returns a sentence for each of the [`MISSING_SERIES`] whose value is at least `least`.
pub(super) fn missing(least: u8, run: Run<'_>) -> Result<Vec<String>, QueryError> {
    let found = run(&format!("count by (series, check) ({MISSING_SERIES} >= {least})"))?;
    let mut sentences = Vec::from_iter(found.iter().map(|(labels, count)| {
        let [series, check] = ["series", "check"].map(|name| labels.get(name).unwrap_or_default());
        let noun = if *count == 1.0 { "node" } else { "nodes" };
        format!("{series} is missing for {count} {noun}, so {check} would not show. Let the scraper keep it.")
    }));
    sentences.sort();
    Ok(sentences)
}

/// Returns what cannot be checked, each with the call, the series or the setting that would show it.
pub(super) fn unchecked(roster: &Roster, run: Run<'_>) -> Result<Vec<String>, QueryError> {
    let mut sentences = Vec::from_iter(roster.ambiguity.clone());
    sentences.extend(missing(0, run)?);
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
                "group {nodes} (raft_loop_stalled_seconds unless ignoring (operation) raft_requests_overdue \
                 unless raft_running == 0)"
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
