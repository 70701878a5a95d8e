//! What is missing to judge a Raft group or a chain.

use super::ceased::{ADD_CANARY, Traffic, without_canary};
use super::in_services;
use crate::Run;
use crate::roster::Roster;
use crate::served::expecting;
use tachometer_catalogue::served::{PROMOTED_REPLICAS, unserved_groups};
use tachometer_catalogue::thresholds::DEFAULT_LATENCY;
use tachometer_query::QueryError;
use tachometer_support::sort;

/// The mapping of another system has one of these for each metric that a node lacks. The label `series`
/// names it, and `check` says what needs it. The value is 1 if an outage could go unnoticed, or else 0.
pub const MISSING_SERIES: &str = "raft:missing_series:info";

/// The running replicas of a Raft probe or bundle. A validator has other series, and the mapping of etcd lists
/// what its members lack.
const REPLICAS: &str = "raft_commit_index{remainder=\"\"} unless raft_running == 0 unless hotstuff_own_state \
                        unless etcd_server_proposals_committed_total";

/// Selects the nodes that report their requests, even if a filter or a sum has removed one of these series.
const REPORTS: &str = "ignoring (operation, result) \
                       (raft_requests_overdue{operation=\"write\"} or raft_requests_total{operation=\"write\", result=\"error\"})";

/// The nodes that have run for a while, and whose probes have seen neither a tick nor a message.
const UNDRIVEN: &str = "raft_loop_silence_seconds{remainder=\"\"} unless raft_loop_silence_seconds >= 0 \
                        and raft_running == 1 and raft_running offset 10s == 1 \
                        unless raft_serving == 1 unless hotstuff_own_state \
                        unless ignoring (peer) raft_append_entries_sent_total > 0 \
                        unless ignoring (peer) raft_append_entries_received_total > 0";

/// The metrics that the pages need from each replica, and what each shows.
const REPLICA_INPUTS: [(&str, &str); 4] = [
    ("raft_quorum_absent_seconds", "a lost quorum"),
    ("raft_serving_seconds_total", "the time without a leader"),
    ("raft_proposals_total", "the failure of proposals"),
    ("raft_write_duration_seconds", "the latency of proposals"),
];

/// The same for a replica that reports its requests.
const REQUEST_INPUTS: [(&str, &str); 3] = [
    ("raft_requests_total", "the failure of requests"),
    ("raft_request_duration_seconds", "the latency of requests"),
    ("raft_requests_overdue", "whether requests hang"),
];

const UNSEEN_VOTERS: &str = "not all voters are visible, so the requests to the others are not checked. \
    Let one fleet scrape raft_member and the other series of all nodes.";
const UNREPORTED_REQUESTS: &str = "a node does not report its requests, so errors and queues outside consensus \
    are not checked. Wrap its handlers with Probe::requests or Validator::requests, which record raft_requests_total.";
const UNSEEN_LEADER: &str = "no leader is seen to have its quorum (raft_serving). Scrape the leader. If its \
    loop is silent, Probe::always_ticks tells a stuck one from an idle one.";
const STOPPED: &str = "no visible replica is running (raft_running), and whether that is intended is not checked. \
    Start the replicas, or unregister those that were removed.";

/// So many redirects in a minute prove nothing, even if no request was served.
const FEW_REDIRECTS: u32 = 5;

/// Returns a sentence for each of the [`MISSING_SERIES`] whose value is at least `least`.
pub(crate) fn missing(least: u8, run: Run<'_>) -> Result<Vec<String>, QueryError> {
    let found = run(&format!("count by (series, check) ({MISSING_SERIES} >= {least})"))?;
    let mut sentences = Vec::from_iter(found.iter().map(|(labels, count)| {
        let [series, check] = ["series", "check"].map(|name| labels.get(name).unwrap_or_default());
        let noun = if *count == 1.0 { "node" } else { "nodes" };
        format!("{series} is missing for {count} {noun}, so {check} would not show. Let the scraper keep it.")
    }));
    sort::sort(&mut sentences);
    Ok(sentences)
}

/// Returns what cannot be checked, each with the call, the series or the setting that would show it.
pub(super) fn unchecked(
    roster: &Roster,
    latency: f64,
    run: Run<'_>,
) -> Result<Vec<String>, QueryError> {
    let mut sentences = missing_inputs(REPLICAS, &REPLICA_INPUTS, roster, run)?;
    sentences.extend(missing_requests(roster, latency, run)?);
    if roster.identities.is_empty() {
        return Ok(sentences);
    }
    let nodes = format!("without (operation, result, {})", roster.roles.nodes());
    // The other replicas of a promoted group are checked through their nodes' counts.
    let mut members = "raft_member".to_owned();
    if roster.has_remainder() {
        members += &format!(" unless {PROMOTED_REPLICAS}");
        sentences.extend(of_remainders(roster, run)?);
    }
    let stopped = format!("max {nodes} (raft_running{{remainder=\"\"}} and ({members})) == 0");
    let gaps = [
        (format!("count {nodes} ({members}) < max {nodes} (raft_cluster_size)"), UNSEEN_VOTERS),
        (
            format!(
                "group {nodes} (({REPLICAS} or hotstuff_own_state and raft_running == 1) unless {REPORTS})"
            ),
            UNREPORTED_REQUESTS,
        ),
        (
            format!(
                "group {nodes} ({members} unless hotstuff_own_state) unless group {nodes} (raft_serving == 1) \
                 unless {stopped}"
            ),
            UNSEEN_LEADER,
        ),
        (stopped, STOPPED),
        (
            format!("group {nodes} ({UNDRIVEN})"),
            "a node's probe is not driven, so its loop and its peers are not checked. Start the loop, and \
             call tick on ProbedNode or Node. Calls through a Deref to RawNode bypass the wrapper.",
        ),
        (
            format!("group {nodes} (hotstuff_own_state < 0)"),
            "a node is not among the validators, so its own votes are not checked. If it should be, \
             give Validator::register the name that it has in set_validators.",
        ),
    ];
    for (groups, gap) in gaps {
        sentences.extend(in_groups(count(&groups, run)?, gap));
    }
    sentences.extend(unanswered(roster, run)?);
    Ok(sentences)
}

/// Returns what cannot be checked about the groups that share their series.
fn of_remainders(roster: &Roster, run: Run<'_>) -> Result<Vec<String>, QueryError> {
    let nodes = roster.roles.nodes();
    let [identities, members] =
        ["raft_node_info", "raft_node_state"].map(|name| format!("{name}{{remainder!=\"\"}}"));
    let unseen = format!(
        "count without (exported_node, {nodes}) ({identities}) \
         < max without ({nodes}) (count without (node, exported_node) ({members}))"
    );
    let unserved = format!(
        "({}) > 0 or raft_groups{{condition=\"leading\"}} > ignoring (condition) raft_groups{{condition=\"serving\"}}",
        unserved_groups(&nodes)
    );
    let gaps = [
        (unseen, UNSEEN_VOTERS),
        (format!("raft_groups_shares > 0 unless {REPORTS}"), UNREPORTED_REQUESTS),
        (unserved, UNSEEN_LEADER),
        (
            format!("{identities} unless ignoring (node, exported_node, condition) raft_groups"),
            "a node has no raft_groups, so only its promoted groups are checked. Exempt raft_groups* from filters.",
        ),
        (
            "raft_groups{condition=\"all\"} > ignoring (condition) raft_groups{condition=\"promoted\"}".to_owned(),
            "a split brain and lost commits are not checked. Groups::pin gives a group the series for that.",
        ),
        (
            "raft_groups{condition=\"all\"}".to_owned(),
            "the loss of a whole group is not checked if a voter returns without it, or if the rules pause \
             for an hour. After either, compare /api/v1/groups with the groups that should exist.",
        ),
        (
            "raft_groups{condition=\"stopped\"} > 0".to_owned(),
            "a node has stopped replicas, and whether their groups run elsewhere is not checked. \
             /api/v1/groups?condition=stopped lists them. Unregister those that were removed.",
        ),
    ];
    let mut sentences = Vec::new();
    for (query, gap) in gaps {
        if count(&query, run)? > 0 {
            sentences.push(format!("In groups that share their series, {gap}"));
        }
    }
    Ok(sentences)
}

/// Returns a sentence for each input of the clients' page that a node lacks, although it reports its requests.
pub(crate) fn missing_requests(
    roster: &Roster,
    latency: f64,
    run: Run<'_>,
) -> Result<Vec<String>, QueryError> {
    let mut sentences =
        missing_inputs(&format!("{REPLICAS} and {REPORTS}"), &REQUEST_INPUTS, roster, run)?;
    let groups = format!("group without (operation, le, {})", roster.roles.nodes());

    let without_results = format!(
        "{groups} (raft_requests_total{{result=\"\"}} and ignoring (operation) raft_requests_overdue)"
    );
    let gap = "raft_requests_total has no label result, so the failure of requests is not checked. \
               Exempt that label from filters and sum_over.";
    sentences.extend(in_groups(count(&without_results, run)?, gap));

    let durations = "raft_request_duration_seconds";
    let without_bound = format!(
        "{groups} ({durations}_bucket{{le=\"+Inf\"}} unless ignoring (le) {durations} \
         unless ignoring (le) last_over_time({durations}_bucket{{le=\"{DEFAULT_LATENCY}\"}}[5m]))"
    );
    let gap = "raft_request_duration_seconds lacks the default bucket bound at or above the expected \
               latency, so the latency of requests is not checked. Export that bound, or a native histogram.";
    sentences.extend(in_groups(count(&expecting(latency, &without_bound)?, run)?, gap));
    Ok(sentences)
}

/// Returns a sentence for each of the `inputs` that some of the `replicas` lack.
fn missing_inputs(
    replicas: &str,
    inputs: &[(&str, &str)],
    roster: &Roster,
    run: Run<'_>,
) -> Result<Vec<String>, QueryError> {
    let nodes = roster.roles.nodes();
    let mut sentences = Vec::new();
    for (metric, shown) in inputs {
        let groups = format!(
            "group without ({nodes}) ({replicas} unless ignoring (operation, result) {metric} \
             unless ignoring (operation, le) {metric}_bucket)"
        );
        let gap = format!(
            "a node has no {metric} of that group, so {shown} is not checked for the group by itself. \
             Exempt that metric from filters and sum_over, or upgrade the node."
        );
        sentences.extend(in_groups(count(&groups, run)?, &gap));
    }
    Ok(sentences)
}

/// Returns sentences about the groups that have a leader and no canary, and whose nodes answer no request. Either
/// the clients have left, or they cannot get through.
fn unanswered(roster: &Roster, run: Run<'_>) -> Result<Vec<String>, QueryError> {
    let nodes = roster.roles.nodes();
    let of_group = |results| Traffic {
        counters: format!("raft_requests_total{{result=~\"{results}\"}}"),
        without: format!("operation, result, {nodes}"),
    };
    let of_operation =
        |results| Traffic { without: format!("result, {nodes}"), ..of_group(results) };
    let gaps = [
        (
            of_group("ok|error|cancelled").has_ceased(&of_group("ok")),
            "steady requests have ceased on all nodes",
        ),
        (
            format!(
                "group without (operation) ({} > {FEW_REDIRECTS} and {} == 0)",
                of_operation("redirected").lately(),
                of_operation("ok|error|ignored").lately(),
            ),
            "all writes or all reads are redirected",
        ),
    ];
    let mut sentences = Vec::new();
    for (groups, gap) in gaps {
        // A follower that sees only itself has no requests of its own. Sums of requests have lost their group.
        let groups = run(&format!(
            "{groups} unless (group without ({nodes}) (raft_serving) unless ignoring ({nodes}) raft_serving == 1) \
             unless sum without (condition, {nodes}) (raft_groups{{condition=\"serving\"}}) == 0"
        ))?;
        let count = without_canary(groups, &nodes, run)?;
        sentences.extend(in_groups(count, &format!("{gap}, and {ADD_CANARY}")));
    }
    Ok(sentences)
}

fn count(query: &str, run: Run<'_>) -> Result<usize, QueryError> {
    Ok(run(&format!("count({query})"))?.first().map_or(0, |(_, count)| *count as usize))
}

fn in_groups(count: usize, gap: &str) -> Option<String> {
    in_services(count, "group", gap)
}
