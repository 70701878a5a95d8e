//! The PromQL of the alerts on a Raft group's [condition](super::condition), and of their recording
//! rules.
//!
//! A generated rule has a size limit, which leaves room for three lists of node labels. A longer
//! condition is therefore recorded in steps. Each step begins with a cheap test that has no result
//! for a healthy group, so that the evaluator skips the rest.

use super::counts::SERVED;
use crate::continuity::{DIVIDED, several_leaders};
use crate::hotstuff2::limits::{EXECUTION_SHARE, WRITE_SHARE, within_view};
use crate::labels::{ALERT_LABELS, GROUP_LABELS};
use crate::quantile_query;
use crate::served::node_labels;
use crate::thresholds::{AWAITED_SHARE, FAILED_SHARE, Latencies, PEER_RATIO, WAITED_SHARE};

pub(super) const LIMITS: Latencies = Latencies::DEFAULT;

/// PromQL for each node's ID in the label `follower`. If the target has its own label `node`, the
/// scraper has moved the ID to `exported_node`.
const ID_AS_FOLLOWER: &str = r#"label_replace(label_replace(raft_node_info, "follower", "$1", "node", "(.*)"), "follower", "$1", "exported_node", "(.+)")"#;

/// Restricts `condition` to the replicas whose group is not known to have a serving leader. The
/// series in which `Worst` combines its unselected groups (the remainder) are always excluded,
/// because they cover different groups on each node. A troubled group among those still exports a
/// few gauges of its own, and is judged by them.
pub(crate) fn unless_served(condition: &str) -> String {
    format!(
        "{condition} unless ignoring ({}) (raft_serving == 1 or {SERVED} or raft_serving{{remainder!=\"\"}})",
        node_labels()
    )
}

/// Restricts `condition` to the replicas whose group is known to have a serving leader.
pub(super) fn while_served(condition: &str) -> String {
    format!("{condition} and ignoring ({}) (raft_serving == 1 or {SERVED})", node_labels())
}

/// Restricts `condition` to leaders. A leader that is not known to serve is recognized by NaN in
/// `raft_serving`, or by having in-sync replicas. It counts only if no other leader serves its
/// group, since it may have been replaced.
fn on_leader(condition: &str) -> String {
    let unreplaced = unless_served("(raft_serving != 0 or raft_isr_size > 0)");
    format!("{condition} and (raft_serving == 1 or {unreplaced})")
}

/// Returns the condition that over a tenth of the requests in `counter` fail on a leader. Followers
/// refuse requests in order to redirect their clients, so their errors do not count.
fn failing_on_leader(counter: &str) -> String {
    on_leader(&format!(
        "sum without (result) (rate({counter}{{result=\"error\"}}[5s])) \
         > {FAILED_SHARE} * sum without (result) (rate({counter}[5s]))"
    ))
}

/// Returns PromQL for the leaders whose proposals keep failing. It requires new errors in three
/// scrapes, because one interruption shows in at most two.
///
/// This is a recording rule of its own. Inside `RaftWritesFailing`, its short window would stretch
/// that alert's hold to four scrapes, even for a leader that does not serve at all.
pub(super) fn failing_proposals() -> String {
    format!(
        "{} and ignoring (result) changes(raft_proposals_total{{result=\"error\"}}[15s]) > 2",
        failing_on_leader("raft_proposals_total")
    )
}

/// Returns the condition of `RaftReadsFailing`. Reads that hang are compared with those that end in
/// 5 s, so that one lost read does not page on a busy leader.
pub(super) fn reads_failing() -> String {
    let hanging = format!(
        "raft_reads_overdue > {FAILED_SHARE} * 5 * sum without (result) (rate(raft_reads_total[5s]))"
    );
    format!("{} or {}", failing_on_leader("raft_reads_total"), on_leader(&hanging))
}

/// PromQL for the time for which a leader has waited for each follower. Some nodes export only the
/// timestamp of the last response. That is compared with the time of its sample rather than with
/// the current time, so that a long sampling interval does not look like a silent follower.
pub(super) const FOLLOWER_SILENCE: &str = "(raft_follower_silence_seconds and raft_follower_last_heartbeat_timestamp_seconds > 0 \
     or timestamp(raft_follower_last_heartbeat_timestamp_seconds) - (raft_follower_last_heartbeat_timestamp_seconds > 0))";

/// Returns PromQL that removes the learners from the series of replicas before it, whose selector
/// ends in `offset`. `raft_member` is 1 for them too, and only a node's own `raft_node_state` has
/// the labels of its `raft_node_info`.
pub(super) fn unless_learner(offset: &str) -> String {
    format!(
        "unless ignoring (node, exported_node) (raft_node_state{offset} == 4 and raft_node_info{offset})"
    )
}

/// Returns PromQL for the nodes without a log, in a group that has no members. The group is skipped
/// while one of its nodes may still be replaying its log: such a node has NaN for its term, or does
/// not run yet.
pub(super) fn nodes_without_log() -> String {
    format!(
        "raft_current_term == 0 and raft_last_log_index == 0 and raft_running == 1 and raft_member == 0 \
         unless ignoring ({}) (raft_member == 1 or raft_current_term != raft_current_term \
         or raft_running == 0 and raft_current_term == 0)",
        node_labels()
    )
}

/// Returns PromQL for the number of a group's nodes that are not members, if they are too few to
/// have been a majority. They are then taken for spares, rather than for voters without their logs.
pub(super) fn spare_nodes() -> String {
    let nodes = node_labels();
    format!(
        "count without ({nodes}) (raft_member == 0) \
         <= max without ({nodes}) (max_over_time(raft_cluster_size[10m])) / 2"
    )
}

/// Returns PromQL for the groups of the [`nodes_without_log`] that may still have a member, whose
/// series are part of its node's remainder.
///
/// That is ruled out only if all former voters are accounted for: each still has series of its own,
/// or its node has no remainder with a log. Each of them adds its share of the former voters, and
/// the limit for the sum is 1, with room for rounding.
pub(super) fn hidden_members() -> String {
    let (nodes, groups) = (node_labels(), GROUP_LABELS.join(", "));
    let with_log = "raft_commit_index{remainder!=\"\"} > 0";
    format!(
        "group without ({nodes}) (raft:node_without_log:info) \
         and ignoring ({groups}, remainder) group without ({nodes}) ({with_log}) \
         unless sum without ({nodes}) (1 / (max_over_time(raft_cluster_size[10m]) > 0) \
         and max_over_time(raft_member[10m]) == 1 unless (max_over_time(raft_member[10m]) \
         unless raft_member and ignoring ({groups}, remainder) {with_log})) > 0.999"
    )
}

/// Returns the condition of `RaftLogsLost`: the [`nodes_without_log`] whose group had members in
/// the last ten minutes, unless it may have [`hidden_members`].
///
/// After that, the group looks like a new one, so the alert reads its own `ALERTS` series to keep
/// firing. If the group had several voters, more than one must have been seen, because a node that
/// is being replaced may see only its own series.
pub(super) fn logs_lost() -> String {
    let nodes = node_labels();
    format!(
        "raft:node_without_log:info and ignoring ({ALERT_LABELS}, {nodes}) \
         ((count without ({nodes}) (max_over_time(raft_member[10m]) == 1) > 1 unless raft:spare_nodes:count \
         or max without ({nodes}) (max_over_time(raft_cluster_size[10m]) and max_over_time(raft_member[10m]) == 1) == 1) \
         unless raft:group_members_hidden:info \
         or last_over_time(ALERTS{{alertname=\"RaftLogsLost\", alertstate=\"firing\"}}[10m]))"
    )
}

/// Returns PromQL for the 99th percentile of the applies. It leaves out the BFT validators on which
/// that time fits into a view.
pub(super) fn slowest_applies() -> String {
    let p99 = quantile_query("0.99", "raft_apply_duration_seconds", "10s");
    format!("({p99}) unless {}", within_view(&p99, EXECUTION_SHARE))
}

/// Returns PromQL for the 99th percentile of the applies, on the BFT validators where that time
/// fits into a view. No alert fires for these, but the dashboard still plots them.
pub(super) fn applies_in_time() -> String {
    let p99 = quantile_query("0.99", "raft_apply_duration_seconds", "10s");
    format!("({p99}) <= {EXECUTION_SHARE} * hotstuff_own_timeout_seconds")
}

/// Returns PromQL for the nodes whose appends are slow. It leaves out the BFT validators on which
/// that time fits into a view.
pub(super) fn slow_disks() -> String {
    let p99 = quantile_query("0.99", "raft_log_append_duration_seconds", "10s");
    format!(
        "({p99}) > {limit} unless {} or avg_over_time(raft_unflushed_age_seconds[10s]) > {limit}",
        within_view(&p99, WRITE_SHARE),
        limit = LIMITS.append,
    )
}

/// PromQL for the serving leaders whose samples still arrive.
const SERVES: &str = "(raft_serving == 1 and rate(raft_serving_seconds_total[10s]) > 0)";

/// Returns PromQL for the followers that a serving leader has been waiting on for over 10 s. It
/// skips a group in which an ID occurs twice, because its nodes must belong to several groups.
pub(super) fn awaited_followers() -> String {
    let ids = format!("count without (exported_node, {})", node_labels());
    format!(
        "{ids} (raft_follower_silence_seconds > 10 and ignoring (follower) {SERVES}) \
         unless ignoring (follower) {ids} ({ID_AS_FOLLOWER}) > 1"
    )
}

/// Returns the condition of `RaftSplitBrain`: one of the [`awaited_followers`] serves as a leader
/// too, or the group has split.
///
/// The query begins by counting the leaders, although a rule records that count. The evaluator
/// skips the rest of an alert only after it has read some data, and a healthy group lacks the
/// recorded series.
pub(super) fn split_brain() -> String {
    let nodes = node_labels();
    format!(
        "{} and ({DIVIDED} or count without (follower) (count without (exported_node, {nodes}) \
         ({ID_AS_FOLLOWER} and ignoring (follower, node, exported_node) {SERVES}) and raft:follower_awaited:count))",
        several_leaders(&nodes)
    )
}

/// Returns PromQL for the median of `histogram` over 15 s, with the label `stage` added. It has no
/// result if the histogram has no values in that time.
pub(super) fn typical(stage: &str, histogram: &str) -> String {
    let median = quantile_query("0.5", histogram, "15s");
    format!("label_replace(({median}) > 0, \"stage\", \"{stage}\", \"\", \"\")")
}

/// Returns PromQL for a node's median append or apply time, if that is noticeable and over
/// [`PEER_RATIO`] times the mean of its peers' medians.
pub(super) fn outlying_stages() -> String {
    let (nodes, own) = (node_labels(), "raft:stage_seconds:p50");
    format!(
        "{own} > {} > ignoring ({nodes}) group_left () \
         {PEER_RATIO} * sum without ({nodes}) ({own}) / ((count without ({nodes}) ({own}) > 1) - 1 + {PEER_RATIO})",
        LIMITS.noticeable
    )
}

/// PromQL for the append and apply times that are far above those of the peers, as recorded from
/// [`outlying_stages`]. The first operand does not change the result. It is there because it has
/// data in a healthy group, and the evaluator skips the rest of a rule only after reading some.
const OUTLYING: &str = "(raft:stage_seconds:p50 and raft:outlying_stage_seconds:p50)";

/// Returns PromQL for the unusually slow appends and applies ([`outlying_stages`]) that are still
/// short enough to fit into a median commit. Only those can be what commits wait for.
pub(super) fn stages_within_commits() -> String {
    let nodes = node_labels();
    format!(
        "{OUTLYING} < ignoring (stage, {nodes}) group_left () max without ({nodes}) (({}) > 0) / {AWAITED_SHARE}",
        quantile_query("0.5", "raft_commit_latency_seconds", "15s")
    )
}

/// Returns the condition of `RaftNodeSlowerThanPeers`: a node appends or applies much more slowly
/// than its peers, and writes wait for that. Either the node leads and its writes spend much of
/// their time in that stage, or it is a follower for which typical commits wait.
pub(super) fn slower_than_peers() -> String {
    let stages =
        "rate(raft_write_stage_seconds_total{stage=~\"log_write|replication|apply\"}[15s])";
    let waits = "rate(raft_quorum_wait_seconds_total[15s])";
    format!(
        "{OUTLYING} and ({stages} > ignoring (stage) group_left () {WAITED_SHARE} * sum without (stage) ({stages}) \
         or raft:outlying_stage_within_commit_seconds:p50 \
         and ignoring (stage, follower, node, exported_node) ({ID_AS_FOLLOWER} and ignoring (exported_node, {}) \
         {waits} > ignoring (follower) group_left () {WAITED_SHARE} * sum without (follower) ({waits})))",
        node_labels()
    )
}

/// Builds the description of an alert about slow writes, as a Prometheus template. The template
/// names the stage in which the replica's slowest writes of the last minute spent the most time. If
/// that minute has fewer than two samples, it uses the last two. `$of` holds the alert's labels as
/// matchers, so that the query selects the same replica.
///
/// The stage is not a label of the alert, because a change of label would create a new alert and
/// so restart its `for` timer.
macro_rules! slow_writes_description {
    ($summary:literal) => {
        concat!(
            $summary,
            ": {{ $value | humanizeDuration }}.",
            r#"{{ $of := "" }}{{ range $name, $text := $labels }}{{ if ne $name "__name__" }}"#,
            r#"{{ $of = printf "%s%s=%q," $of $name $text }}{{ end }}{{ end }}"#,
            r#"{{ with printf "topk(1, (rate(raft_slowest_write_stage_seconds_total{%s}[1m]) or irate(raft_slowest_write_stage_seconds_total{%s}[15m])) > 0)" $of $of | query }}"#,
            r#" The slowest writes spent the most time in {{ . | first | label "stage" }}.{{ end }}"#,
        )
    };
}
pub(super) use slow_writes_description;
