//! The PromQL that judges the Raft groups that share their series. Few of them have series of their
//! own, so the rules use each node's [counts](super::groups) of groups.
//!
//! **Unserved groups.** A replica can have its own series while its leader has none, so the two
//! cannot be compared. Instead, each leader counts the groups that it serves for each member. A
//! member's own count of groups, minus those counts, is the number of its unserved groups. A node
//! that is not visible can only raise that number. Each rule begins with a count, so that the
//! evaluator skips it where there is none.
//!
//! **Lost groups.** A group whose voters are all gone is in no count. A falling total does not show
//! that, because groups are also created and removed. So the rules look for a node that is gone,
//! and whose peers in its last sample have not been seen since. That does not match nodes that are
//! replaced in turn, that hand their groups over, or that share no group.

use super::queries::unless_learner;
use super::rows::OTHER_GROUPS;
use crate::served::node_labels;
use tachometer_engine::declare::{Bundle, Series};
use tachometer_support::late::{MEMORY_SECONDS, RESTART_HOURS};

/// For each node, the number of its groups that no visible leader serves.
const UNSERVED: &str = "raft:groups_unserved:count";
/// For each node, the number of its replicas without a quorum, minus the number of leaders that
/// find the node silent. This catches groups whose idle leader is cut off from the others. Such a
/// leader notices nothing, and still counts as serving.
const UNMISSED: &str = "raft:groups_unmissed:count";
/// The recorded series for each *promoted* replica, which is one that has series of its own besides
/// those that its node's groups share. It has the labels of the replica's own series.
const PROMOTED: &str = "raft:group_promoted:info";
/// The replicas that have just ceased to be [`PROMOTED`], or whose node is no longer visible.
const DEMOTED: &str = "raft:group_demoted:info";
/// The [`PROMOTED`] replicas whose group is known to have a serving leader, because all groups of
/// their node have one.
pub(super) const SERVED: &str = "raft:group_served:info";
/// The groups that have series of their own, but not on all of their voters.
const INCOMPLETE: &str = "raft:group_voter_unpromoted:info";
/// The groups whose own series are [`INCOMPLETE`], or that a node has just begun or ceased to export.
pub(super) const PARTIAL: &str = "raft:group_partly_promoted:info";
/// The share of the last minute in which a promoted replica served its group, if that share is low
/// and it has been the leader throughout.
pub(super) const INTERRUPTED: &str = "raft:group_rarely_served:ratio1m";
/// The [`PROMOTED`] replicas whose group is known to have a leader that has not promoted it.
const FOLLOWED: &str = "raft:group_leader_unpromoted:info";
/// For each group and operation, the requests of the last 15 s that may be its own, although they
/// are counted under other labels. Counting them all cannot overstate the share of bad requests.
///
/// - For a group of [`FOLLOWED`] replicas, these are the requests in the shared series, which
///   include the leader's.
/// - For the shared series, these are the good requests of the [`INCOMPLETE`] groups, whose bad
///   ones may be in the shared series of another node.
///
/// A group that its leader has promoted gets none, although followers may serve some of its
/// requests. All other groups' requests would hide even an outage of that group.
pub(super) const ELSEWHERE: &str = "raft:group_requests_elsewhere:increase15s";
/// The part of [`ELSEWHERE`] for the shared series. A single rule would exceed the size limit.
const OF_INCOMPLETE: &str = "raft:group_requests_promoted:increase15s";
/// When each `member` was last seen to share a group with each `peer`, itself included.
const LISTED: &str = "raft:groups_peer_listed:timestamp_seconds";
/// When each member was last seen with a group.
const SEEN: &str = "raft:groups_member_seen:timestamp_seconds";
/// For each member, the number of voters in the smallest group of its last sample, or 0 if it voted
/// in none. The groups of stopped replicas are included.
const FEWEST_VOTERS: &str = "raft:groups_fewest_voters:last";
/// For each member that is gone, the number of peers in its last sample that have not been seen
/// since.
const GONE: &str = "raft:groups_peers_gone:count";

/// PromQL for the leaders that have their quorum.
const LEADS: &str = "(raft_isr_size > 0 and raft_quorum_absent_seconds == 0)";

/// Lists the names of the recording rules that other bundles' alerts read. A `bundle!` names this
/// type after `beside`, as it would a bundle, so that a custom prefix also renames these rules.
pub(super) struct CountRules;

impl CountRules {
    pub const NAMES: &[&str] = &[SERVED, INCOMPLETE, PARTIAL, INTERRUPTED, ELSEWHERE];
}

/// Lets a declaration in `bundle!` say `records_counts()`.
pub(super) trait RecordsCounts {
    /// Adds the recording rules of this module.
    fn records_counts(self) -> Self;
}

impl RecordsCounts for Series {
    fn records_counts(self) -> Series {
        let nodes = node_labels();
        let partial = format!(
            "group without ({nodes}) ({PROMOTED} unless {PROMOTED} offset 5s or {DEMOTED}) or {INCOMPLETE}"
        );
        // A replica that was demoted and promoted again counted the time between in the shared
        // series. Its own counter then understates its service, so its gauge has to agree.
        let interrupted = format!(
            "max without ({nodes}) ({PROMOTED} * rate(raft_serving_seconds_total[1m]) < 0.5 and raft_isr_size offset 1m > 0 \
             and changes(raft_current_term[1m]) == 0 and max_over_time(raft_serving[20s]) == 1 \
             unless (last_over_time({DEMOTED}[1m]) unless avg_over_time(raft_serving[1m]) < 0.5))"
        );
        // The windows here must be as long as those of the suffering requests. With a longer one,
        // such as that of `PARTIAL`, a page after a start would wait for it to fill.
        let [followed_lately, incomplete_lately] =
            [FOLLOWED, INCOMPLETE].map(|series| format!("last_over_time({series}[15s])"));
        let [of_groups, of_shared] = elsewhere(&followed_lately, &incomplete_lately, &nodes, "15s");
        // `topk` picks one ID for each node. A node with several IDs would otherwise make the join
        // fail, and with it the rule for all other nodes.
        let listed = format!(
            "group without ({nodes}) ({} * ignoring (member, peer) group_left (member) \
             topk without (member) (1, raft_groups_expected > 0)) * time() \
             or last_over_time({LISTED}[{RESTART_HOURS}h]) > time() - {MEMORY_SECONDS}",
            as_peer(&in_last_sample("raft_groups_served"))
        );
        let fewest_voters = format!(
            "max without ({nodes}) (0 * raft_groups_expected + ignoring (member) group_left () ({}) > 0 \
             or 0 * raft_groups_expected) or last_over_time({FEWEST_VOTERS}[{RESTART_HOURS}h]) and {SEEN}",
            in_last_sample("raft_groups_fewest_voters")
        );
        let gone = format!(
            "count without (peer) (({SEEN} unless ignoring ({nodes}) raft_groups_expected) == ignoring (peer) group_right () {LISTED} \
             unless {LISTED} < ignoring (member) group_left () {})",
            as_peer(SEEN)
        );
        self.step(UNSERVED, unserved_groups(&nodes))
            .step(UNMISSED, unmissed(&nodes))
            .step(PROMOTED, PROMOTED_REPLICAS)
            .step(DEMOTED, format!("{PROMOTED} offset 5s unless {PROMOTED}"))
            .step(SERVED, served(PROMOTED, UNSERVED, UNMISSED))
            .step(INCOMPLETE, incomplete(PROMOTED, &nodes))
            .step(PARTIAL, partial)
            .step(INTERRUPTED, interrupted)
            .step(FOLLOWED, followed(SERVED, PROMOTED, &nodes))
            .step(OF_INCOMPLETE, of_shared)
            .step(ELSEWHERE, format!("{of_groups} or {OF_INCOMPLETE}"))
            .step(LISTED, listed)
            .step(SEEN, format!("max without (peer) ({LISTED})"))
            .step(FEWEST_VOTERS, fewest_voters)
            .step(GONE, gone)
    }
}

/// Returns the expression of [`UNMISSED`].
fn unmissed(nodes: &str) -> String {
    format!(
        "(raft_groups{{condition=\"no_quorum\"}} > 0) + ignoring (condition, member) group_right () 0 * raft_groups_expected \
         - ignoring ({nodes}) group_left () sum without (follower, {nodes}) \
         (label_replace(raft_groups_awaiting, \"member\", \"$1\", \"follower\", \"(.*)\")) > 0"
    )
}

/// Returns the expression of [`SERVED`].
///
/// A promoted replica counts as served if its node's counts show no unserved group. Those counts
/// can mislead: a leader may count a replica that is stopped or does not exist yet, which then
/// cancels out an unserved one. So this excludes nodes with stopped replicas, and leaders that have
/// their quorum, whose own `raft_serving` decides.
fn served(promoted: &str, unserved: &str, unmissed: &str) -> String {
    format!(
        "{promoted} and ignoring (group, remainder, member) ({unserved} == 0 unless {unmissed} \
         unless ignoring (condition, member) raft_groups{{condition=\"stopped\"}} > 0) \
         unless {LEADS}"
    )
}

/// Returns the expression of [`INCOMPLETE`].
fn incomplete(promoted: &str, nodes: &str) -> String {
    let unless_learner = unless_learner("");
    // Each voter counts as 1 and any other replica as 0, so that a group without a promoted voter
    // has a sum too.
    format!(
        "sum without ({nodes}) ({promoted} unless raft_member == 0 {unless_learner} or 0 * {promoted}) \
         < max without ({nodes}) (raft_cluster_size)"
    )
}

/// Returns the expression of [`FOLLOWED`].
///
/// A follower's word that it has a leader counts only if other nodes are visible. A node that sees
/// only its own series judges its own clients, as it does without shared series.
fn followed(served: &str, promoted: &str, nodes: &str) -> String {
    format!(
        "({served} or {promoted} and raft_quorum_absent_seconds == 0 and ignoring (group, remainder) \
         (raft_groups_shares and ignoring ({nodes}) count without ({nodes}) (raft_groups_shares) > 1)) \
         unless ignoring ({nodes}) {LEADS}"
    )
}

/// Returns the two parts of [`ELSEWHERE`] for `window`: that for the groups, and that for the shared
/// series. `followed` and `incomplete` must cover the whole window, because requests stay in it
/// after their group is promoted.
fn elsewhere(followed: &str, incomplete: &str, nodes: &str, window: &str) -> [String; 2] {
    let of_groups = format!(
        "sum without (result, {nodes}) (0 * {followed} \
         * ignoring (operation, result) group_right () raft_requests_total) \
         + ignoring (group, remainder) group_left () sum without (group, remainder) (sum without (result, {nodes}) \
         (increase(raft_requests_total{{remainder=\"true\", result=~\"ok|error|cancelled\"}}[{window}])))"
    );
    let of_incomplete = format!(
        "sum without (group) (0 * {incomplete} + ignoring (operation) group_right () sum without (result, {nodes}) \
         (increase(raft_requests_total{{remainder=\"\", result=~\"ok|cancelled\"}}[{window}])))"
    );
    let of_shared = format!(
        "label_replace(label_replace({of_incomplete}, \
         \"group\", \"{OTHER_GROUPS}\", \"\", \"\"), \"remainder\", \"true\", \"\", \"\")"
    );
    [of_groups, of_shared]
}

/// Returns PromQL for the requests of the last `seconds` that may be a group's own, although they
/// are counted under other labels. It is what the alerts record, but needs no recording rules.
pub fn requests_elsewhere(nodes: &str, seconds: u64) -> String {
    let (window, step) = (format!("{seconds}s"), seconds.div_ceil(15));
    // A subquery's last step can be older than the newest samples.
    let lately =
        |series: String| format!("({series} or last_over_time(({series})[{window}:{step}s]))");
    let promoted = PROMOTED_REPLICAS;
    let [unserved, unmissed] =
        [unserved_groups(nodes), unmissed(nodes)].map(|it| format!("({it})"));
    let followed = followed(&served(promoted, &unserved, &unmissed), promoted, nodes);
    elsewhere(&lately(followed), &lately(incomplete(promoted, nodes)), nodes, &window).join(" or ")
}

/// Selects the `series` in each node's last sample. Remote write can end a dead node's series one
/// by one, so a series that has ended still counts, unless one of the node's samples lacked it.
fn in_last_sample(series: &str) -> String {
    format!(
        "{series} or last_over_time({series}[20s]) and count_over_time({series}[20s]) >= ignoring (member) \
         group_left () max without (member) (count_over_time(raft_groups_expected[20s]))"
    )
}

fn as_peer(members: &str) -> String {
    format!("label_replace({members}, \"peer\", \"$1\", \"member\", \"(.*)\")")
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

/// PromQL for the replicas that have been promoted from their node's shared series to series of
/// their own, with the labels of the latter. The rules need this list because a node can also have
/// groups that never share their series, and that its counts of groups do not cover.
pub const PROMOTED_REPLICAS: &str = r#"max without (promoted, remainder) (label_replace(raft_groups_promoted == 1, "group", "$1", "promoted", "(.*)"))"#;

/// Returns PromQL for the number of each node's groups that no visible leader serves. `nodes` lists
/// the labels that separate nodes.
pub fn unserved_groups(nodes: &str) -> String {
    format!(
        "raft_groups_expected - ignoring ({nodes}) group_left () sum without ({nodes}) (raft_groups_served) \
         or raft_groups_expected"
    )
}

/// Returns the condition of `RaftGroupsUnserved`: some of a node's groups are not served, and not
/// all such replicas have the series of their own (`unlisted`) that other alerts need.
pub(super) fn unserved_beyond_examples() -> String {
    format!(
        "({UNSERVED} > 0 or {UNMISSED}) \
         and ignoring (condition, member) raft_groups{{condition=\"unlisted\"}} > 0"
    )
}

/// Returns the condition of `RaftGroupsDown`. It needs more than one known member, because a node
/// that sees only its own series cannot tell that its peers are gone. It also needs a node that is
/// left, because `RaftClusterDown` pages otherwise.
pub(super) fn down_with_nodes() -> String {
    format!(
        "max without (member) ({GONE} >= ({FEWEST_VOTERS} > 0)) and count without (member) ({SEEN}) > 1 \
         and ignoring ({}) raft_groups_shares",
        node_labels()
    )
}
