//! The rules that remember the nodes, and page when all nodes of a cluster or a group are gone.
//!
//! A dead node exports nothing, and a failed scrape does not say which targets are Raft nodes. A
//! recording rule therefore remembers the replicas, and the alerts compare those with the ones that
//! run.

use super::Declaration;
use crate::labels::{CLUSTER_LABELS, GROUP_LABELS};
use crate::meaning::{Meaning, Role, Topic};
use crate::raft::NodeState;
use crate::served::node_labels;
use std::time::Duration;
use tachometer_engine::declare::{Bundle, Series, Severity};
use tachometer_support::late::{MEMORY_SECONDS, RESTART_HOURS};

/// The page for a cluster or a group that has no node left to report the outage itself.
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

/// The warning for one node that cannot be scraped. A fleet that scrapes the nodes itself does not
/// use it, because it has its own alerts for failed scrapes.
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

/// The recorded series for each replica that should be there. Its value is the time at which the
/// replica was last seen, or 0 if it was removed.
pub const KNOWN_NODES: &str = "raft:node_known:timestamp_seconds";

/// The recorded series that is 1 for each known replica that had a vote in the last membership that
/// it reported.
const VOTER: &str = "raft:node_known:voter";

// The names under which `rules` records its intermediate results. These series do not exist while
// all replicas are healthy voters.
const UNREGISTERED: &str = "raft:node_unregistered:info";
const REMOVED: &str = "raft:node_removed:info";
const BYSTANDER: &str = "raft:node_bystander:info";
const GROUP_GONE: &str = "raft:group_gone:info";
const TARGETS_GONE: &str = "raft:targets_gone:count";

/// PromQL for the programs that link etcd's server but run no node. They export its commit index
/// too, and must not be taken for replicas.
const LINKS_ETCD: &str = "(etcd_server_proposals_committed_total == 0 unless raft_running)";

/// Who scrapes the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scraper {
    /// A server that reports its scrapes in `up`. It may discover its targets, and drop some of
    /// their series.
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
    // Match targets by `job` and `instance` only. A node may set the other labels itself, and then
    // they are on its series but not on `up`.
    let target = "on (job, instance)";
    // Bystanders are the replicas that run without a vote, and so would not report a lost quorum.
    let bystanders = format!(
        "(raft_running == 1 and ignoring (node, exported_node) \
         (raft_member == 0 unless hotstuff_own_state or raft_node_state == {} and raft_node_info))",
        NodeState::Learner.value()
    );
    // Read the rule's own earlier result over a range, so that the memory survives a restart of the
    // scraper.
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
            // Remember a node while it is a target. If all of a cluster's targets are replaced,
            // remember the old nodes until one of the new ones has a voter.
            let is_kept = format!(
                "({earlier} and on (instance) fleet_target_up or {earlier} and on ({cluster}) \
                 (process_start_time_seconds{{cluster!=\"\", instance!=\"\"}} unless on ({cluster}) (raft_commit_index unless {bystanders})))"
            );
            let sign_of_life =
                "on (instance) (process_start_time_seconds or on (instance) raft_commit_index)";
            (is_kept, sign_of_life.to_owned())
        }
    };

    // If a process exports only its worst groups, remember just the series that sums up all the
    // others (its remainder), because the selection of groups keeps changing.
    let remainder = "raft_commit_index{remainder!=\"\"}";
    let replicas = |series: &str| {
        format!("group by ({node}, {groups}) ({series} unless {target} {remainder} or {remainder})")
    };
    let seen = replicas("raft_commit_index");
    // Remote write can end a dead node's series one by one. So a replica counts as unregistered
    // only if a successful scrape has lacked it.
    let was_missed = match scraper {
        Scraper::Prometheus => format!(
            " unless count_over_time(raft_commit_index[20s]) >= {target} group_left () \
             max by (job, instance) (sum_over_time(up[20s]))"
        ),
        Scraper::Fleet => String::new(),
    };
    // A replica whose series end while its process runs on was unregistered. If that leaves no
    // replica of the group, the group's replicas on nodes that are down count as removed too.
    let unregistered = format!(
        "group by ({node}, {groups}) (present_over_time(raft_commit_index[20s]){was_missed}) unless {seen} \
         and {sign_of_life} unless {target} changes(process_start_time_seconds[20s]) > 0"
    );
    let removed = format!(
        "{UNREGISTERED} or {earlier} and on ({group}) ({UNREGISTERED} unless on ({group}) {seen})"
    );
    // When a node's labels change, forget the old ones only if the same target has a new series
    // that is already remembered, with a later time. A failed scrape can arrive between two rules,
    // and must not make the node be forgotten.
    let relabelled = format!(
        "{earlier} > 0 unless {seen} and {earlier} < on (job, instance, {groups}) group_left () \
         max by (job, instance, {groups}) ({earlier} unless {KNOWN_NODES} offset 5m > 0) unless on ({node}) up == 0"
    );
    // While nothing is remembered yet, search the last ten minutes. This finds a node that died
    // just before these rules were loaded.
    let lately = format!(
        "group by ({node}) (present_over_time(raft_commit_index[10m]) unless {target} raft_commit_index \
         unless max_over_time(etcd_server_proposals_committed_total[10m]) == 0) unless on () {earlier}"
    );

    // Select the replicas that export series now. Check `up` too, because samples with their own
    // timestamps outlast a failed scrape. Start from the commit index, because only an adapter is
    // sure to set `raft_running`. One of several groups may be stopped on purpose, so `started`
    // below still counts a stopped replica that has had a term.
    let exporting = format!("(raft_commit_index unless on ({node}) up == 0)");
    // A running replica without a vote does not count as a survivor of its group once a voter is
    // known. So it prevents the page only while the group is being formed, or if the voters were
    // never scraped.
    let uncounted = format!("{bystanders} and on ({group}) {VOTER} == 1");
    let counted = format!("{exporting} unless {BYSTANDER}");
    // Select the stopped replicas. A node whose groups share their series, and that votes in none
    // of them, also counts as stopped while another node is stopped. Otherwise it would hide that
    // all voters are gone.
    let stopped = format!(
        "(raft_running == 0 and raft_member or raft_groups_shares == 0 and on ({group}) raft_running == 0)"
    );
    let running = format!("({counted} unless ({stopped}))");
    let started = format!("({counted} unless ({stopped} unless raft_current_term > 0))");
    // An unknown label may be what separates clusters. So three or more dead targets that agree in
    // all labels except those of nodes count as a lost cluster, unless a live target agrees too.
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
