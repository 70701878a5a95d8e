//! The rules that remember the nodes, and page when all nodes of a cluster or a group are gone.
//!
//! A dead node exports nothing, and a failed scrape does not say which targets are Raft nodes. A recording
//! rule therefore remembers the replicas, and the alerts compare those with the ones that run.

use super::Declaration;
use crate::labels::{CLUSTER_LABELS, GROUP_LABELS};
use crate::meaning::{Meaning, Role, Topic};
use crate::raft::NodeState;
use crate::served::node_labels;
use std::time::Duration;
use tachometer_engine::declare::{Bundle, Series, Severity};
use tachometer_support::late::{MEMORY_SECONDS, RESTART_HOURS};

/// No node is left to report the outage itself.
pub(super) const CLUSTER_DOWN: Declaration = Declaration {
    meaning: Meaning::new("RaftClusterDown", Role::Outage).about(Topic::Roster),
    raised_by: "`tacho fleet`, and the generated `raft_targets.yml`",
    severity: Severity::Critical,
    component: "consensus",
    hold: Duration::from_secs(10),
    keep_firing: Duration::ZERO,
    summary: "All nodes of the Raft cluster are gone",
    description: "Every voter of this cluster or group is down, has left service discovery or no \
             longer runs Raft.",
    action: "Check that the nodes are running, and that they can be scraped. If the cluster was \
             removed or relabelled on purpose, remove its targets. In Prometheus, also silence \
             this alert for 24 hours.",
};

/// A fleet that scrapes has its own alerts for failed scrapes.
pub(super) const NODE_DOWN: Declaration = Declaration {
    meaning: Meaning::new("RaftNodeDown", Role::Cluster).about(Topic::Replica),
    raised_by: "`tacho fleet` if it reads a server, and the generated `raft_targets.yml`",
    severity: Severity::Warning,
    component: "consensus",
    hold: Duration::from_secs(10),
    keep_firing: Duration::ZERO,
    summary: "The Raft node at {{ $labels.instance }} is down",
    description: "Scrapes of {{ $labels.instance }} are failing.",
    action: "Check that its process is running and its listener responds.",
};

/// Has a series for each replica that should be there, with the time at which it was last seen. A last
/// value of 0 means that it was removed.
pub const KNOWN_NODES: &str = "raft:node_known:timestamp_seconds";

/// Is 1 for each of those that had a vote in the last membership that it has reported.
const VOTER: &str = "raft:node_known:voter";

// The steps of the rules. A healthy group of voters has none of these series.
const UNREGISTERED: &str = "raft:node_unregistered:info";
const REMOVED: &str = "raft:node_removed:info";
const BYSTANDER: &str = "raft:node_bystander:info";
const GROUP_GONE: &str = "raft:group_gone:info";
const TARGETS_GONE: &str = "raft:targets_gone:count";

/// The programs that only link etcd's server. They export its commit index, but run no node.
const LINKS_ETCD: &str = "(etcd_server_proposals_committed_total == 0 unless raft_running)";

/// Who scrapes the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scraper {
    /// A server that has `up`, and may discover its targets and drop some of their series.
    Prometheus,
    /// A fleet, whose operator lists the targets.
    Fleet,
}

/// Returns the rules, as a bundle without metrics.
#[inline]
pub fn rules(scraper: Scraper) -> Bundle {
    let (cluster, nodes) = (CLUSTER_LABELS.join(", "), node_labels());
    let groups = GROUP_LABELS.join(", ");
    let (node, group) = (format!("{cluster}, instance"), format!("{cluster}, {groups}"));
    let known = format!("({KNOWN_NODES} > 0)");
    // Only these labels are on both `up` and the series, because a node may set the others itself.
    let target = "on (job, instance)";
    // The replicas that run without a vote, and so miss no quorum.
    let bystanders = format!(
        "(raft_running == 1 and ignoring (node, exported_node) \
         (raft_member == 0 unless hotstuff_own_state or raft_node_state == {} and raft_node_info))",
        NodeState::Learner.value()
    );
    // The range bridges a restart of the scraper.
    let range =
        if scraper == Scraper::Fleet { "10m".to_owned() } else { format!("{RESTART_HOURS}h") };
    let earlier = format!("last_over_time({KNOWN_NODES}[{range}])");
    let (is_kept, sign_of_life) = match scraper {
        Scraper::Prometheus => {
            let is_kept =
                format!("({earlier} > time() - {MEMORY_SECONDS} or {earlier} and {target} up)");
            (is_kept, format!("on ({node}) raft_commit_index"))
        }
        Scraper::Fleet => {
            // Targets that replace all others of their cluster must come to have a voter.
            let is_kept = format!(
                "({earlier} and on (instance) fleet_target_up or {earlier} and on ({cluster}) \
                 (process_start_time_seconds{{cluster!=\"\", instance!=\"\"}} unless on ({cluster}) (raft_commit_index unless {bystanders})))"
            );
            let sign_of_life =
                "on (instance) (process_start_time_seconds or on (instance) raft_commit_index)";
            (is_kept, sign_of_life.to_owned())
        }
    };

    // A process that exports only its worst groups is remembered by their remainder.
    let remainder = "raft_commit_index{remainder!=\"\"}";
    let replicas = |series: &str| {
        format!("group by ({node}, {groups}) ({series} unless {target} {remainder} or {remainder})")
    };
    let seen = replicas("raft_commit_index");
    // Remote write can end a dead node's series one by one, so a successful scrape must have lacked the replica.
    let was_missed = match scraper {
        Scraper::Prometheus => format!(
            " unless count_over_time(raft_commit_index[20s]) >= {target} group_left () \
             max by (job, instance) (sum_over_time(up[20s]))"
        ),
        Scraper::Fleet => String::new(),
    };
    // Only `unregister` ends a replica's series while its process goes on. If that leaves no replica of
    // the group, it also goes for the nodes that are down.
    let unregistered = format!(
        "group by ({node}, {groups}) (present_over_time(raft_commit_index[20s]){was_missed}) unless {seen} \
         and {sign_of_life} unless {target} changes(process_start_time_seconds[20s]) > 0"
    );
    let removed = format!(
        "{UNREGISTERED} or {earlier} and on ({group}) ({UNREGISTERED} unless on ({group}) {seen})"
    );
    // A failed scrape can arrive before the next rule. So that the node is not forgotten then, its
    // successor must be a new series that is already remembered, with a later time.
    let relabelled = format!(
        "{earlier} > 0 unless {seen} and {earlier} < on (job, instance, {groups}) group_left () \
         max by (job, instance, {groups}) ({earlier} unless {KNOWN_NODES} offset 5m > 0) unless on ({node}) up == 0"
    );
    // This finds a node that died just before these rules were loaded.
    let lately = format!(
        "group by ({node}) (present_over_time(raft_commit_index[10m]) unless {target} raft_commit_index \
         unless max_over_time(etcd_server_proposals_committed_total[10m]) == 0) unless on () {earlier}"
    );

    // Samples with their own timestamps outlast a failed scrape. Only an adapter is sure to set
    // `raft_running`. One of several groups may be stopped on purpose, once it has run.
    let exporting = format!("(raft_commit_index unless on ({node}) up == 0)");
    // Bystanders count only while their group is being formed, or if its voters were never scraped.
    let uncounted = format!("{bystanders} and on ({group}) {VOTER} == 1");
    let counted = format!("{exporting} unless {BYSTANDER}");
    // A node that shares its series and votes in no group does not make up for the others.
    let stopped = format!(
        "(raft_running == 0 and raft_member or raft_groups_shares == 0 and on ({group}) raft_running == 0)"
    );
    let running = format!("({counted} unless ({stopped}))");
    let started = format!("({counted} unless ({stopped} unless raft_current_term > 0))");
    // Three dead targets that share a label without a role are taken for a cluster.
    let labelled = format!(
        "count without ({nodes}) (up == 0 and {target} ({known} and on ({group}) {started})) > 2 \
         unless ignoring ({nodes}) up == 1"
    );
    let ungrouped = GROUP_LABELS.map(|name| format!("{name}=\"\"")).join(", ");

    let known_nodes = format!(
        "time() * {seen} unless {target} {LINKS_ETCD} or {REMOVED} or {earlier} > 0 and {is_kept} \
         or time() * ({lately})"
    );
    let voter = format!(
        "(0 * group by ({node}, {groups}) ({bystanders} and raft_cluster_size > 0) \
         or group by ({node}, {groups}) (raft_member == 1) or last_over_time({VOTER}[{range}])) and {known}"
    );
    let group_gone = format!(
        "group by ({group}) ({known} unless {KNOWN_NODES}{{{ungrouped}}}) unless on ({group}) {started}"
    );
    let mut series = Series::recorded("targets", "")
        .step(UNREGISTERED, unregistered)
        .step(REMOVED, format!("0 * ({removed} or {relabelled})"))
        .step(KNOWN_NODES, known_nodes)
        .step(VOTER, voter)
        .step(BYSTANDER, format!("{uncounted} or {LINKS_ETCD}"))
        .step(GROUP_GONE, group_gone)
        .step(TARGETS_GONE, labelled);

    let is_unreported = match scraper {
        Scraper::Prometheus => {
            series = series.alert(NODE_DOWN.when(format!(
                "group by ({node}) ({known}) and {target} up == 0 unless on ({node}) {exporting}"
            )));
            ""
        }
        Scraper::Fleet => " unless on (instance) fleet_target_stale == 1",
    };
    series = series.alert(CLUSTER_DOWN.when(format!(
        "group by ({cluster}) ({known}{is_unreported}) unless on ({cluster}) {running} \
         or ({GROUP_GONE} or {TARGETS_GONE}) and on ({cluster}) {running}"
    )));
    Bundle::new(("RaftTargets", "Raft targets", ""), ("", "", &[]), vec![series])
}
