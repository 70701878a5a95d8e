//! The PromQL that finds a Raft group which has split into separate memberships, or has lost
//! entries that it had committed. This module is only for the other tachometer crates.
//!
//! Each replica is compared with its own past, so separate clusters that lack distinguishing labels
//! are never mistaken for one broken group. A healthy group has none of the recorded series.

use crate::served::node_labels;

/// How far back a replica's former membership and commit index are looked up.
const MEMORY: &str = "10m";
/// The parts of a split group together have at most all of its former voters. This is the limit for
/// the sum of their shares: 1, with room for rounding.
const WHOLE: f64 = 1.001;

/// The number of a group's serving leaders, if it has several.
pub(crate) const LEADERS: &str = "raft:several_leaders:count";
/// The recorded series with a leader's number of voters as a share of its former number. It exists
/// only if the group has several leaders, and the number fell without the removal of a node.
pub(crate) const SHRUNK: &str = "raft:shrunk_membership:ratio";
/// The value of [`LEADERS`] for a group that has split into separate memberships.
pub(crate) const DIVIDED: &str = "raft:leaders_of_divided_group:count";
/// A replica's recent commit index, if it now has a lower one or none.
pub(crate) const FORMER_COMMIT: &str = "raft:fallen_commit_index:offset15s";

/// Returns the expression of [`LEADERS`].
pub(crate) fn several_leaders(nodes: &str) -> String {
    format!("count without ({nodes}) (raft_serving == 1) > 1")
}

/// Returns the expression of [`SHRUNK`]. `leaders` is the first operand, so that the evaluator
/// skips the rest unless a group has several leaders.
pub(crate) fn shrunk_memberships(leaders: &str, nodes: &str) -> String {
    let removals = r#"raft_config_changes_total{change="remove_node"}"#;
    format!(
        "0 * {leaders} + ignoring ({nodes}) group_right () \
         ((raft_cluster_size{{remainder=\"\"}} > 0) / max_over_time(raft_cluster_size[{MEMORY}]) < 1 \
         and raft_serving == 1 unless ignoring (change) {removals} > min_over_time({removals}[{MEMORY}]))"
    )
}

/// Returns PromQL for the groups that have split: several leaders have each lost voters, and
/// together have no more than the group had. `shrunk` gives each leader's share of those voters.
fn parts_of_one(shrunk: &str, nodes: &str) -> String {
    format!("count without ({nodes}) ({shrunk}) > 1 and sum without ({nodes}) ({shrunk}) < {WHOLE}")
}

/// Returns the expression of [`DIVIDED`]. The rule reads its own earlier result, so that it lasts
/// for as long as the group has several leaders.
pub(crate) fn divided_groups() -> String {
    let parts = parts_of_one(SHRUNK, &node_labels());
    format!("{LEADERS} and ({parts} or last_over_time({DIVIDED}[{MEMORY}]))")
}

/// Returns PromQL for the value that `metric` had a time `ago`, if it has since fallen or ended.
fn before_fall(metric: &str, ago: &str) -> String {
    format!("{metric}{{remainder=\"\"}} offset {ago} > 0 unless {metric} >= {metric} offset {ago}")
}

/// Returns the expression of [`FORMER_COMMIT`], which must be evaluated at least once per `period`.
/// It looks back only one period, because reading further costs much more. The expression contains
/// a range so that its offsets, too, are stretched when samples are rare.
///
/// It excludes a replica whose counter of commits has ended while its process ran on. Only
/// `unregister` does that, and the name of a removed group may be used for a new one.
pub(crate) fn former_commits(period: &str) -> String {
    format!(
        "{} unless ({} and on (instance, job) \
         process_start_time_seconds == last_over_time(process_start_time_seconds[{period}] offset {period}))",
        before_fall("raft_commit_index", period),
        before_fall("raft_entries_committed_total", period)
    )
}

/// Returns PromQL for the leaders that lack committed entries: their log ends before the `former`
/// commit index of a replica that has lost those entries too. A correct group never has any.
///
/// A restart can reset the commit index, so the last log index is compared where a node reports it.
/// A group with several `leaders` is skipped, because another leader may have the entries.
fn leaders_behind(former: &str, leaders: &str, nodes: &str) -> String {
    format!(
        "(max without ({nodes}) ({former} > (raft_commit_index > 0) unless raft_last_log_index >= {former}) \
         unless {leaders}) > ignoring ({nodes}) group_right () \
         ((raft_last_log_index or raft_commit_index) * (raft_serving == 1) > 0 and raft_commit_index > 0)"
    )
}

/// Returns the condition of `RaftCommitsLost`.
pub(crate) fn commits_lost() -> String {
    leaders_behind(&format!("max_over_time({FORMER_COMMIT}[{MEMORY}])"), LEADERS, &node_labels())
}

/// Returns two queries that need no recording rules: one for the groups that have split, and one
/// for the leaders that have lost commits. `nodes` lists the labels that separate nodes.
pub fn without_rules(nodes: &str) -> [String; 2] {
    let leaders = format!("({})", several_leaders(nodes));
    let parts = parts_of_one(&shrunk_memberships(&leaders, nodes), nodes);
    let former = format!("max_over_time(({})[{MEMORY}:30s])", former_commits("1m"));
    [format!("{parts} or {leaders} and {DIVIDED}"), leaders_behind(&former, &leaders, nodes)]
}
