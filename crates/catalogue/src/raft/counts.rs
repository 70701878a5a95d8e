//! The PromQL that judges Raft groups by their [counts](super::groups), because few have series of their own.
//!
//! A replica can have its series while its leader has none. But each leader counts the groups that it serves
//! for each member, so the difference from that member's own count is the number of its unserved groups. A
//! node that is not visible can only raise it. Each rule begins with a count, and is skipped without one.

use crate::served::node_labels;
use tachometer_engine::declare::{Bundle, Series};

/// For each node, its groups that no visible leader serves.
const UNSERVED: &str = "raft:groups_unserved:count";
/// For each node, by how many its replicas without a quorum exceed the leaders that miss it. An idle leader
/// counts as serving, although it would not notice that it is cut off.
const UNMISSED: &str = "raft:groups_unmissed:count";
/// The promoted replicas, with the labels of their own series.
const PROMOTED: &str = "raft:group_promoted:info";
/// Those of the nodes whose groups are all served.
pub(super) const SERVED: &str = "raft:group_served:info";
/// The groups whose series do not cover all voters, or have just begun or ended on a node.
pub(super) const PARTIAL: &str = "raft:group_partly_promoted:info";
/// The share of the last minute in which such a group was served, if it is low and its leader is the same.
pub(super) const INTERRUPTED: &str = "raft:group_rarely_served:ratio1m";
/// For each cluster: its groups, those of each member, and the voters of each member's smallest.
const TOTAL: &str = "raft:groups_shares:sum";
const OF_MEMBER: &str = "raft:groups_expected:max";
const FEWEST_VOTERS: &str = "raft:groups_fewest_voters:min";
/// The number of members that are gone, if they could have had all voters of a group.
const GONE: &str = "raft:groups_members_gone:count";

/// For how long the groups of a node are missed. They may have been removed together with it.
const MEMORY: &str = "1h";

/// Stands among the bundles `beside` which another is declared, so that a prefix also renames these rules.
pub(super) struct CountRules;

impl CountRules {
    pub const NAMES: &[&str] = &[SERVED, PARTIAL, INTERRUPTED];
}

/// Lets a declaration in `bundle!` say `records_counts()`.
pub(super) trait RecordsCounts {
    /// Adds the recording rules of this module.
    fn records_counts(self) -> Self;
}

impl RecordsCounts for Series {
    fn records_counts(self) -> Series {
        let nodes = node_labels();
        let unmissed = format!(
            "(raft_groups{{condition=\"no_quorum\"}} > 0) + ignoring (condition, member) group_right () 0 * raft_groups_expected \
             - ignoring ({nodes}) group_left () sum without (follower, {nodes}) \
             (label_replace(raft_groups_awaiting, \"member\", \"$1\", \"follower\", \"(.*)\")) > 0"
        );
        // A stopped replica may be served without being expected, and so make up for one that is not served.
        // So may one that does not exist yet. A leader that has its quorum therefore speaks for itself.
        let served = format!(
            "{PROMOTED} and ignoring (group, remainder, member) ({UNSERVED} == 0 unless {UNMISSED} \
             unless ignoring (condition, member) raft_groups{{condition=\"stopped\"}} > 0) \
             unless (raft_isr_size > 0 and raft_quorum_absent_seconds == 0)"
        );
        let partial = format!(
            "group without ({nodes}) ({PROMOTED} unless {PROMOTED} offset 5s or {PROMOTED} offset 5s unless {PROMOTED}) \
             or count without ({nodes}) ({PROMOTED}) < max without ({nodes}) (raft_cluster_size)"
        );
        let interrupted = format!(
            "max without ({nodes}) ({PROMOTED} * rate(raft_serving_seconds_total[1m]) < 0.5 and raft_isr_size offset 1m > 0 \
             and changes(raft_current_term[1m]) == 0 and max_over_time(raft_serving[20s]) == 1)"
        );
        let fewest_voters = format!(
            "min without ({nodes}) (0 * raft_groups_expected + ignoring (member) group_left () raft_groups_fewest_voters > 0)"
        );
        // A node that has handed its groups over before it left is not missed.
        let missed = format!("(last_over_time({OF_MEMBER}[{MEMORY}]) > 0 unless {OF_MEMBER})");
        let gone = format!(
            "count without (member) {missed} \
             >= min without (member) (last_over_time({FEWEST_VOTERS}[{MEMORY}]) and {missed})"
        );
        self.step(UNSERVED, unserved_groups(&nodes))
            .step(UNMISSED, unmissed)
            .step(PROMOTED, PROMOTED_REPLICAS)
            .step(SERVED, served)
            .step(PARTIAL, partial)
            .step(INTERRUPTED, interrupted)
            .step(TOTAL, format!("sum without ({nodes}) (raft_groups_shares)"))
            .step(OF_MEMBER, format!("max without ({nodes}) (raft_groups_expected)"))
            .step(FEWEST_VOTERS, fewest_voters)
            .step(GONE, gone)
    }
}

/// Returns the declarations of the bundles of a Raft group that has series of its own.
#[inline]
pub fn raft_group_bundles() -> Vec<Bundle> {
    vec![
        super::RaftMetrics::declaration(),
        super::RaftOperationMetrics::declaration(),
        super::RaftConditionMetrics::declaration(),
    ]
}

/// Returns the promoted replicas, with the labels of their own series. A node can also have plain probes, about
/// which its counts say nothing.
pub const PROMOTED_REPLICAS: &str = r#"max without (promoted, remainder) (label_replace(raft_groups_promoted == 1, "group", "$1", "promoted", "(.*)"))"#;

/// Returns the number of each node's groups that no visible leader serves. `nodes` lists the labels that
/// separate nodes.
pub fn unserved_groups(nodes: &str) -> String {
    format!(
        "raft_groups_expected - ignoring ({nodes}) group_left () sum without ({nodes}) (raft_groups_served) \
         or raft_groups_expected"
    )
}

/// Returns the condition of `RaftGroupsUnserved`.
pub(super) fn unserved_beyond_examples() -> String {
    format!(
        "({UNSERVED} > 0 or {UNMISSED}) \
         and ignoring (condition, member) raft_groups{{condition=\"unlisted\"}} > 0"
    )
}

/// Returns the condition of `RaftGroupsDown`. Without the nodes that are [`GONE`], the same difference would
/// come from removed groups, or from leaders that move between two scrapes.
pub(super) fn down_with_nodes() -> String {
    format!(
        "round((max_over_time({TOTAL}[{MEMORY}]) and {GONE}) \
         - sum without (condition, {}) (raft_groups{{condition=\"leading\"}})) > 0",
        node_labels()
    )
}
