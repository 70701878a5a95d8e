//! Runs real nodes of tikv's `raft` through their adapter, and checks the Raft metrics and alerts.
//!
//! `Probe::follow` wraps a node in the adapter, which then records the node's metrics.

#[path = "../../../../examples/raft/cluster.rs"]
mod cluster;

use cluster::{Cluster, ELECTION_TICKS};
use raft::eraftpb::{ConfChange, ConfChangeType};
use std::collections::BTreeSet;
use std::time::Duration;
use tachometer::catalogue::raft::{NodeState, RaftMetrics, SnapshotTrigger};
use tachometer::facade::raft::Probe;
use tachometer::rules::{AlertState, RuleFile, RuleManager};
use tachometer::{Engine, History, ManualClock, Registry};
use test_support::{manual_engine, manual_engine_with_clock};

type Labels<'a> = &'a [(&'a str, &'a str)];

/// A Raft group of three nodes, and the engine that collects their metrics. The methods that read a
/// metric take the node's ID, and the metric's name without `raft_` (or a counter's `_total`).
pub struct Group {
    pub cluster: Cluster,
    engine: Engine,
    clock: ManualClock,
}

impl Group {
    /// Starts a group that node 1 leads. It has committed 11 entries: the empty entry that every
    /// new leader appends, and ten proposals.
    pub fn new() -> Group {
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1 << 30)));
        let cluster = Cluster::of_three(&registry).unwrap();
        let engine = manual_engine_with_clock(&registry, &clock);
        let mut group = Group { cluster, engine, clock };
        group.run(ELECTION_TICKS + 1);
        group.propose(1, 10);
        group.run(3);
        group
    }

    pub fn run(&mut self, ticks: usize) {
        self.cluster.run(ticks).unwrap();
    }

    pub fn node(
        &mut self,
        id: u64,
    ) -> &mut tachometer::facade::raft::ProbedNode<raft::storage::MemStorage> {
        self.cluster.nodes.get_mut(&id).unwrap()
    }

    /// Makes node `id` propose `entries` entries with 88 bytes of data each.
    pub fn propose(&mut self, id: u64, entries: usize) {
        for _ in 0..entries {
            self.node(id).propose(Vec::new(), vec![0; 88]).unwrap();
        }
    }

    pub fn gauge(&self, id: &str, name: &str, labels: Labels<'_>) -> f64 {
        let labels = [labels, &[("replica", id)]].concat();
        self.engine.refresh().gauge_with(&format!("raft_{name}"), &labels).unwrap()
    }

    pub fn counter(&self, id: &str, name: &str, labels: Labels<'_>) -> u64 {
        let labels = [labels, &[("replica", id)]].concat();
        self.engine.refresh().counter_with(&format!("raft_{name}_total"), &labels).unwrap()
    }

    pub fn histogram_count(&self, id: &str, name: &str) -> u64 {
        let now = self.engine.refresh();
        now.histogram_with(&format!("raft_{name}"), &[("replica", id)]).unwrap().count()
    }

    /// Returns the numbers of successful and of failed proposals.
    fn proposals(&self, id: &str) -> [u64; 2] {
        ["ok", "error"].map(|result| self.counter(id, "proposals", &[("result", result)]))
    }

    /// Runs for `seconds` on the engine's clock, and returns the alerts that fire then, as
    /// `name@replica`.
    fn firing_after(&mut self, seconds: u32, rules: &RuleManager) -> BTreeSet<String> {
        for _ in 0..seconds {
            self.run(2);
            self.clock.advance(Duration::from_secs(1));
            self.engine.refresh();
        }
        rules.read(|rules| {
            let firing = rules.alerts().filter(|(.., alert)| alert.state == AlertState::Firing);
            let named = firing.map(|(_, name, alert)| (name, alert.labels.get("replica")));
            named.map(|(name, replica)| format!("{name}@{}", replica.unwrap_or_default())).collect()
        })
    }
}

#[test]
fn a_healthy_cluster_reports_its_election_commits_and_traffic() {
    let mut group = Group::new();
    for id in ["1", "2", "3"] {
        for name in ["commit_index", "last_log_index", "last_applied", "log_entries"] {
            assert_eq!(group.gauge(id, name, &[]), 11.0, "{name} of {id}");
        }
        assert_eq!(group.gauge(id, "current_leader", &[]), 1.0);
        assert_eq!(group.gauge(id, "cluster_size", &[]), 3.0);
        // `raft` adds 12 bytes to the size of each entry: 11 * 12 + 10 * 88.
        assert_eq!(group.gauge(id, "log_bytes", &[]), 1_012.0);
        assert_eq!(group.gauge(id, "node_state", &[("node", "1")]), NodeState::Leader.value());
        assert_eq!(group.gauge(id, "node_state", &[("node", "3")]), NodeState::Follower.value());
        assert_eq!(group.counter(id, "entries_committed", &[]), 11);
        assert_eq!(group.counter(id, "leader_changes", &[]), 1);
        assert_eq!(group.counter(id, "rpc_errors", &[]), 0);
        // The leader appends twice: its empty entry, and then all proposals together. It sends each
        // entry in a separate message, so a follower appends 11 times.
        let appends = if id == "1" { 2 } else { 11 };
        assert_eq!(group.histogram_count(id, "log_append_duration_seconds"), appends);
        assert_eq!(group.histogram_count(id, "apply_duration_seconds"), 11);
    }
    assert_eq!(group.proposals("1"), [10, 0]);
    assert_eq!(group.counter("1", "elections", &[("result", "won")]), 1);
    assert_eq!(group.counter("1", "elections", &[("result", "lost")]), 0);
    assert_eq!(
        group.gauge("1", "votes_received", &[]),
        2.0,
        "the first response wins the election"
    );
    assert_eq!(group.gauge("1", "isr_size", &[]), 3.0);
    assert_eq!(group.gauge("1", "last_quorum_acked_index", &[]), 11.0);
    assert_eq!(group.histogram_count("1", "commit_latency_seconds"), 11);
    assert_eq!(group.histogram_count("2", "commit_latency_seconds"), 0);
    let sent = group.counter("1", "append_entries_sent", &[("peer", "2")]);
    assert_eq!(group.counter("2", "append_entries_received", &[("peer", "1")]), sent);
    assert_eq!(
        group.counter("1", "rpc_requests", &[("peer", "2"), ("rpc", "append_entries")]),
        sent
    );
    assert_eq!(group.counter("1", "append_entries_sent_bytes", &[("peer", "2")]), 1_012);

    // A forwarded proposal is counted once, by the leader.
    group.propose(2, 1);
    group.run(2);
    assert_eq!((group.proposals("1"), group.proposals("2")), ([11, 0], [0, 0]));
}

#[test]
fn a_failed_leader_is_replaced_and_alerts_fire_and_resolve() {
    let mut group = Group::new();
    let history = History::builder().start(&group.engine).unwrap();
    let file = RuleFile::of_bundles("raft.yml", &[RaftMetrics::declaration()]).unwrap();
    let rules = RuleManager::builder().file(file).start(&group.engine, &history).unwrap();
    assert_eq!(group.firing_after(3, &rules), BTreeSet::new());

    group.cluster.nodes.remove(&1);
    let firing = group.firing_after(30, &rules);
    assert!(firing.contains("RaftRpcErrors@2"), "{firing:?}");
    assert!(!firing.iter().any(|alert| alert.starts_with("RaftNoLeader")), "{firing:?}");
    assert_eq!(group.gauge("1", "running", &[]), 0.0);
    assert_eq!(group.gauge("1", "node_state", &[("node", "1")]), NodeState::None.value());
    assert_eq!(group.gauge("2", "node_state", &[("node", "1")]), NodeState::None.value());
    // Node 1 lacks only the new leader's empty entry.
    assert_eq!(group.gauge("2", "follower_lag_entries", &[("follower", "1")]), 1.0);
    assert_eq!(group.counter("2", "elections", &[("result", "won")]), 1);
    for id in ["2", "3"] {
        assert_eq!(group.gauge(id, "current_leader", &[]), 2.0);
        assert_eq!(group.counter(id, "leader_changes", &[]), 2);
    }

    // Without a quorum, the last node loses every election.
    group.cluster.nodes.remove(&2);
    let firing = group.firing_after(20, &rules);
    assert!(firing.contains("RaftNoLeader@3"), "{firing:?}");
    assert_eq!(group.counter("3", "elections", &[("result", "lost")]), 1);
    assert!(group.node(3).propose(Vec::new(), vec![1]).is_err());
    assert_eq!(group.proposals("3"), [0, 1]);

    group.cluster.start(1).unwrap();
    group.cluster.start(2).unwrap();
    let firing = group.firing_after(25, &rules);
    let is_resolved = |name| !firing.iter().any(|alert| alert.starts_with(name));
    assert!(is_resolved("RaftNoLeader") && is_resolved("RaftRpcErrors"), "{firing:?}");
    // Each of the two later leaders added an empty entry to the first 11 entries.
    for id in ["1", "2", "3"] {
        assert_eq!(group.counter(id, "entries_committed", &[]), 13, "each entry once on {id}");
    }
}

#[test]
fn proposals_of_an_isolated_leader_fail() {
    let mut group = Group::new();
    group.cluster.isolated.insert(1);
    // The adapter keeps only the total size of the entries appended within one millisecond. Start a
    // new millisecond, so that `log_bytes` stays exact when the next entries are replaced.
    std::thread::sleep(Duration::from_millis(2));
    // A proposal times out after five election timeouts, so these four fail in the tick after
    // this run. The next three are still waiting then.
    group.propose(1, 4);
    group.run(5 * ELECTION_TICKS);
    assert_eq!(group.proposals("1"), [10, 0]);
    group.propose(1, 3);
    group.run(1);
    assert_eq!(group.proposals("1"), [10, 4], "timed out");
    assert_eq!(group.gauge("1", "max_follower_lag_entries", &[]), 7.0);
    // The leader sent a heartbeat in each of 51 ticks, and all but the last ten or so timed out.
    assert!(group.counter("1", "rpc_errors", &[("peer", "2"), ("error", "timeout")]) >= 40);

    assert_eq!(group.cluster.leader().unwrap().raft.id, 2);
    group.propose(2, 10);
    group.cluster.isolated.clear();
    group.run(3);
    assert_eq!(group.proposals("1"), [10, 7], "replaced by the entries of the new leader");
    assert_eq!(group.counter("2", "append_entries_rejected", &[("reason", "stale_term")]), 1);
    assert_eq!(group.gauge("1", "log_bytes", &[]), group.gauge("2", "log_bytes", &[]));
    assert_eq!(group.gauge("1", "max_follower_lag_entries", &[]), 0.0);
}

#[test]
fn snapshots_and_membership_changes_are_counted() {
    let mut group = Group::new();
    group.cluster.isolated.insert(3);
    group.propose(1, 9);
    group.run(2);
    // The log now ends at index 20. Purge the entries before that index, and report a snapshot of
    // 64 bytes, which node 3 then needs to catch up.
    group.node(1).store().wl().compact(20).unwrap();
    group.node(1).snapshot_created(SnapshotTrigger::Size, 20, 64, Duration::from_millis(1));
    group.cluster.isolated.clear();
    group.run(4);
    assert_eq!(group.counter("1", "log_compactions", &[]), 1);
    assert_eq!(group.gauge("1", "purged_index", &[]), 19.0);
    assert_eq!(group.counter("1", "snapshots_created", &[("trigger", "size")]), 1);
    for (id, direction) in [("1", "send"), ("3", "receive")] {
        let labels = [("direction", direction), ("result", "ok")];
        assert_eq!(group.counter(id, "snapshot_transfers", &labels), 1);
        assert_eq!(group.gauge(id, "snapshot_index", &[]), 20.0);
    }
    assert!(group.counter("3", "append_entries_rejected", &[("reason", "log_inconsistency")]) > 0);

    let mut change = ConfChange { node_id: 3, ..ConfChange::default() };
    change.set_change_type(ConfChangeType::RemoveNode);
    group.node(1).propose_conf_change(Vec::new(), change).unwrap();
    group.run(2);
    assert_eq!(group.counter("1", "config_changes", &[("change", "remove_node")]), 1);
    assert_eq!(group.gauge("1", "cluster_size", &[]), 2.0);
    // The series of a removed member disappear only after a few metrics snapshots.
    for _ in 0..4 {
        group.engine.refresh();
    }
    let (now, removed) = (group.engine.refresh(), [("replica", "1"), ("follower", "3")]);
    assert_eq!(now.select("raft_follower_lag_entries", &removed).count(), 0);
}

#[test]
fn a_sole_voter_wins_its_election_and_a_dropped_node_fails_its_proposals() {
    let registry = Registry::new();
    let storage = raft::storage::MemStorage::new_with_conf_state(([1], []));
    let logger = slog::Logger::root(slog::Discard, slog::o!());
    let node = raft::RawNode::new(&raft::Config::new(1), storage, &logger).unwrap();
    let probe = Probe::register(&registry).unwrap();
    let mut node = probe.follow(node);
    node.campaign().unwrap();
    node.propose(Vec::new(), vec![1]).unwrap();
    drop(node);
    let engine = manual_engine(&registry);
    let now = engine.refresh();
    assert_eq!(now.counter_with("raft_elections_total", &[("result", "won")]), Ok(1));
    assert_eq!(now.counter_with("raft_proposals_total", &[("result", "error")]), Ok(1));
    probe.unregister();
    // Unregistered series disappear only after a few metrics snapshots.
    for _ in 0..3 {
        engine.refresh();
    }
    assert!(engine.refresh().gauge("raft_running").is_err());
}

fn sole_voter(storage: &raft::storage::MemStorage) -> raft::RawNode<raft::storage::MemStorage> {
    let logger = slog::Logger::root(slog::Discard, slog::o!());
    raft::RawNode::new(&raft::Config::new(1), storage.clone(), &logger).unwrap()
}

#[test]
fn work_that_bypasses_the_adapter_does_not_look_stalled() {
    let registry = Registry::new();
    let storage = raft::storage::MemStorage::new_with_conf_state(([1], []));
    let mut node = Probe::register(&registry).unwrap().follow(sole_voter(&storage));
    let engine = manual_engine(&registry);
    let in_progress = || {
        let now = engine.refresh();
        ["ready", "log_write"].map(|name| {
            now.gauge_with("raft_operations_in_progress", &[("operation", name)]).unwrap()
        })
    };
    node.campaign().unwrap();
    let ready = node.ready();
    assert_eq!(in_progress(), [1.0; 2]);
    storage.wl().append(ready.entries()).unwrap();
    // Call `RawNode` directly, so that the adapter does not see the `Ready` end.
    let _ = raft::RawNode::advance(&mut node, ready);
    node.tick();
    assert_eq!(in_progress(), [0.0; 2]);
}

#[test]
fn a_new_process_that_finds_the_same_leader_counts_no_change() {
    let mut group = Group::new();
    let registry = Registry::new();
    // Restart node 3 with its old storage but a new registry, as a new process would.
    let probe = Probe::register(&registry).unwrap();
    let storage = group.node(3).store().clone();
    let logger = slog::Logger::root(slog::Discard, slog::o!());
    *group.node(3) =
        probe.follow(raft::RawNode::new(&raft::Config::new(3), storage, &logger).unwrap());
    group.propose(1, 2);
    group.run(3);
    let now = manual_engine(&registry).refresh();
    assert_eq!(now.gauge("raft_current_leader"), Ok(1.0));
    assert_eq!(now.counter("raft_leader_changes_total"), Ok(0));
    assert_eq!(now.counter("raft_entries_committed_total"), Ok(2));
}

#[test]
fn proposals_can_be_bytes_or_inferred_vectors() {
    let mut group = Group::new();
    group.node(1).propose(vec![], "inferred".into()).unwrap();
    group.node(1).propose_bytes("context", bytes::Bytes::from_static(b"leader")).unwrap();
    group.node(2).propose_bytes(vec![], b"forwarded".to_vec()).unwrap();
    group.run(3);
    assert_eq!(group.proposals("1"), [13, 0]);
    let context = raft::GetEntriesContext::empty(false);
    let entries = group.node(3).raft.raft_log.entries(12, None, context).unwrap();
    let contents: Vec<_> =
        entries.iter().map(|entry| [entry.get_context(), entry.get_data()]).collect();
    let expected = [["", "inferred"], ["context", "leader"], ["", "forwarded"]];
    assert_eq!(contents, expected.map(|entry| entry.map(str::as_bytes)));
}

/// A storage that calls a function whenever entries are read.
struct NotifyingStorage<F>(raft::storage::MemStorage, F);

impl<F: Fn()> raft::Storage for NotifyingStorage<F> {
    fn initial_state(&self) -> raft::Result<raft::RaftState> {
        self.0.initial_state()
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        context: raft::GetEntriesContext,
    ) -> raft::Result<Vec<raft::eraftpb::Entry>> {
        self.1();
        self.0.entries(low, high, max_size, context)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        self.0.term(index)
    }

    fn first_index(&self) -> raft::Result<u64> {
        self.0.first_index()
    }

    fn last_index(&self) -> raft::Result<u64> {
        self.0.last_index()
    }

    fn snapshot(&self, index: u64, to: u64) -> raft::Result<raft::eraftpb::Snapshot> {
        self.0.snapshot(index, to)
    }
}

#[test]
fn a_storage_read_counts_as_a_ready_operation_in_progress() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    // The number of `ready` operations in progress during each read of the storage.
    let during_reads = std::cell::RefCell::new(Vec::new());
    let in_progress = || {
        let now = engine.refresh();
        now.gauge_with("raft_operations_in_progress", &[("operation", "ready")]).unwrap()
    };
    // Node 1 is the only voter, and node 2 is a learner.
    let log = raft::storage::MemStorage::new_with_conf_state(([1], [2]));
    let storage = NotifyingStorage(log.clone(), || during_reads.borrow_mut().push(in_progress()));
    let logger = slog::Logger::root(slog::Discard, slog::o!());
    let node = raft::RawNode::new(&raft::Config::new(1), storage, &logger).unwrap();
    let mut node = Probe::register(&registry).unwrap().follow(node);
    node.campaign().unwrap();

    let ready = node.ready();
    log.wl().append(ready.entries()).unwrap();
    let _ = node.advance(ready);
    let reads = during_reads.take();
    assert!(!reads.is_empty() && reads.iter().all(|count| *count == 1.0), "in advance: {reads:?}");

    node.propose(Vec::new(), vec![1]).unwrap();
    let ready = node.ready();
    log.wl().append(ready.entries()).unwrap();
    let number = ready.number();
    node.advance_append_async(ready);
    node.on_persist_ready(number);
    during_reads.take();
    let ready = node.ready();
    assert_eq!(during_reads.take(), [1.0], "in ready");
    let _ = node.advance(ready);

    // The learner responds, so the leader reads the entries that the learner lacks.
    let mut response = raft::eraftpb::Message { from: 2, to: 1, term: 1, ..Default::default() };
    response.set_msg_type(raft::eraftpb::MessageType::MsgHeartbeatResponse);
    node.step(response).unwrap();
    assert_eq!(during_reads.take(), [1.0], "in step");
    assert_eq!(in_progress(), 0.0);
}
