//! Runs the built-in rules second by second on clusters with one dead node. Checks that the alerts
//! are quickly attributed to that node, and never to another node.

use super::lab::Lab;
use std::ops::Range;
use tachometer::Registry;
use tachometer::catalogue::fleet::FleetMetrics;
use tachometer::catalogue::hotstuff2::{
    ConsensusMetrics, HotStuffMetrics, Message, NetworkMetrics, PeerMetrics, ViewChange,
};
use tachometer::catalogue::raft::{PeerMetrics as RaftPeer, RaftMetrics, Rpc, RpcError};
use tachometer::rules::RuleFile;

/// A HotStuff replica, and its metrics for each peer.
struct Replica {
    metrics: HotStuffMetrics,
    peers: Vec<(usize, PeerMetrics)>,
}

/// A simulated HotStuff cluster, whose replicas are numbered from 1.
struct HotStuff {
    replicas: Vec<Replica>,
    lab: Lab,
}

impl HotStuff {
    fn new(count: usize) -> HotStuff {
        let registry = Registry::new();
        let replicas = (1..=count).map(|id| {
            let replica_scope = registry.scope([("replica", &*id.to_string())]).unwrap();
            let metrics = HotStuffMetrics::register(&replica_scope).unwrap();
            let others = (1..=count).filter(|peer| *peer != id);
            let peers = others.map(|peer| (peer, metrics.peer(&peer.to_string()))).collect();
            Replica { metrics, peers }
        });
        let replicas = replicas.collect();
        let bundles = [ConsensusMetrics::declaration(), NetworkMetrics::declaration()];
        let rules = RuleFile::of_bundles("hotstuff.yml", &bundles).unwrap();
        HotStuff { replicas, lab: Lab::new(&registry, rules) }
    }

    /// Simulates a second in which each replica sends `messages(second, id)` messages to every
    /// peer. `messages` returns `None` for a replica that is down.
    fn run_one_second(&mut self, messages: impl Fn(i64, usize) -> Option<u64>) {
        let second = self.lab.second;
        let are_all_up = (1..=self.replicas.len()).all(|id| messages(second, id).is_some());
        for (Replica { metrics, peers }, id) in self.replicas.iter().zip(1..) {
            let Some(sent_count) = messages(second, id) else { continue };
            let consensus = &metrics.consensus;
            for (peer, handles) in peers {
                handles.sent(Message::Vote).add(sent_count);
                handles.received(Message::Vote).add(messages(second, *peer).unwrap_or(0));
            }
            consensus.committed_height.set(second as f64);
            consensus.blocks_committed.add(if are_all_up { 100 } else { 2 });
            if !are_all_up {
                consensus.liveness_timeouts.add(2);
                consensus.view_changes.at(ViewChange::Timeout).inc();
            }
        }
        self.lab.step();
    }

    /// Runs for `seconds`, and returns each second in which a node was blamed, with that node.
    fn run(
        &mut self,
        seconds: i64,
        messages: impl Fn(i64, usize) -> Option<u64>,
    ) -> Vec<(i64, String)> {
        let mut blamed_nodes = Vec::new();
        for _ in 0..seconds {
            self.run_one_second(&messages);
            blamed_nodes
                .extend(self.lab.blamed_nodes().into_iter().map(|node| (self.lab.second, node)));
        }
        blamed_nodes
    }
}

fn first_and_last(blamed_nodes: &[(i64, String)]) -> (i64, i64) {
    (blamed_nodes.first().unwrap().0, blamed_nodes.last().unwrap().0)
}

#[test]
#[ignore = "slow"]
fn only_the_stopped_replica_is_named_and_within_seconds() {
    // The seconds during which replica 4 is down, and the last second in which it may be blamed.
    for (stop, last) in [(10..20, 21), (50..100, 101)] {
        let stop: Range<i64> = stop;
        let begin = stop.start;
        let mut cluster = HotStuff::new(4);
        let blamed_nodes = cluster.run(130, |second, id| {
            // Live replicas send only 12 messages per second, as on a heavily overloaded machine.
            (id != 4 || !stop.contains(&second)).then_some(12)
        });
        assert!(blamed_nodes.iter().all(|(_, node)| node == "replica 4"), "{blamed_nodes:?}");
        let (first, until) = first_and_last(&blamed_nodes);
        assert!(first <= begin + 7 && (last - 1..=last).contains(&until), "{first} to {until}");
        // The alerts about timeouts outlast the outage, but blame no node.
        assert!(
            cluster
                .lab
                .incidents
                .iter()
                .any(|incident| incident.rule == "HotStuffLivenessTimeouts")
        );
    }
}

#[test]
#[ignore = "slow"]
fn slow_late_or_resuming_peers_are_not_reported_as_silent() {
    let has_silent_peer =
        |lab: &Lab| lab.incidents.iter().any(|incident| incident.rule == "HotStuffPeerSilent");
    // One of four replicas sends a message only every three seconds.
    let mut slow = HotStuff::new(4);
    slow.run(60, |second, id| Some(if id == 4 { u64::from(second % 3 == 0) } else { 100 }));
    assert!(!has_silent_peer(&slow.lab));
    // In a large cluster, each replica sends a message only every twelve seconds.
    let mut many = HotStuff::new(12);
    many.run(60, |second, id| Some(u64::from(second % 12 == id as i64 - 1)));
    assert!(!has_silent_peer(&many.lab));
    // One replica starts twenty seconds after the others.
    let mut late = HotStuff::new(4);
    late.run(60, |second, id| (id != 4 || second >= 20).then_some(100));
    assert!(!has_silent_peer(&late.lab));
    // The machine is suspended for a minute, and one replica resumes three seconds after the
    // others.
    let mut asleep = HotStuff::new(4);
    asleep.run(40, |_, _| Some(100));
    asleep.lab.suspend(60);
    asleep.run(40, |second, id| (id != 4 || second >= 103).then_some(100));
    assert!(!has_silent_peer(&asleep.lab));
}

/// A simulated cluster of three Raft nodes, numbered from 1.
struct Raft {
    /// The metrics of each node, and the ID and metrics of each of its two peers.
    nodes: Vec<(RaftMetrics, Vec<(usize, RaftPeer)>)>,
    lab: Lab,
}

impl Raft {
    fn new() -> Raft {
        let registry = Registry::new();
        let node = |id: usize| {
            let replica_scope = registry.scope([("replica", &*id.to_string())]).unwrap();
            let raft = RaftMetrics::register(&replica_scope).unwrap();
            raft.running.set(1.0);
            let others = (1..=3).filter(|peer| *peer != id);
            let peers = others.map(|peer| (peer, raft.peer(&peer.to_string()))).collect();
            (raft, peers)
        };
        let nodes = (1..=3).map(node).collect();
        let rules = RuleFile::of_bundles("raft.yml", &[RaftMetrics::declaration()]).unwrap();
        Raft { nodes, lab: Lab::new(&registry, rules) }
    }

    /// Simulates a second in which `leader` calls its followers and all calls to `dead` fail.
    /// Returns the blamed nodes.
    fn run_one_second(&mut self, leader: usize, dead: Option<usize>) -> Vec<String> {
        let now = self.lab.unix_seconds() + 1.0;
        for ((raft, peers), id) in self.nodes.iter().zip(1..) {
            raft.current_leader.set(leader as f64);
            raft.commit_index.set(self.lab.second as f64);
            raft.last_log_index.set(self.lab.second as f64);
            for (peer, handles) in peers.iter().filter(|_| dead != Some(id)) {
                let calls = handles.requests(Rpc::AppendEntries);
                match (dead == Some(*peer), id == leader) {
                    (true, _) => calls.failed(RpcError::Timeout),
                    (false, true) => calls.ok.add(100),
                    (false, false) => {}
                }
                if id != leader {
                    handles.last_heartbeat.set(0.0);
                } else if dead != Some(*peer) {
                    handles.last_heartbeat.set(now);
                }
            }
        }
        self.lab.step();
        self.lab.blamed_nodes()
    }
}

#[test]
fn a_dead_follower_is_named_within_ten_seconds() {
    let mut raft = Raft::new();
    for _ in 0..60 {
        assert_eq!(raft.run_one_second(1, None), [""; 0]);
    }
    let delay = (1..=30).find(|_| raft.run_one_second(1, Some(2)) == ["replica 2"]);
    assert!(delay.is_some_and(|seconds| seconds <= 9), "{delay:?}");
    assert_eq!(raft.run_one_second(1, Some(2)), ["replica 2"]);
    for _ in 0..4 {
        raft.run_one_second(1, None);
    }
    for _ in 0..60 {
        assert_eq!(raft.run_one_second(1, None), [""; 0]);
    }
}

/// Returns the nodes that are blamed when the `silent` followers stop responding to an idle leader
/// for a minute. The leader is the only replica in its process, and its metrics have the labels
/// `replica_scope`. `voters` is the size of the cluster, including the leader.
fn blamed_by_idle_leader(
    replica_scope: &[(&str, &str)],
    voters: u32,
    silent: &[u32],
) -> Vec<String> {
    let registry = Registry::new();
    let raft =
        RaftMetrics::register(&registry.scope(replica_scope.iter().copied()).unwrap()).unwrap();
    raft.running.set(1.0);
    raft.current_leader.set(1.0);
    raft.cluster_size.set(voters.into());
    // With a single voter, the only peer is a learner.
    let peers: Vec<_> = (2..=voters.max(2)).map(|id| (id, raft.peer(&id.to_string()))).collect();
    let rules = RuleFile::of_bundles("raft.yml", &[RaftMetrics::declaration()]).unwrap();
    let mut lab = Lab::new(&registry, rules);
    let mut blamed_nodes = std::collections::BTreeSet::new();
    for second in 0..100 {
        for (id, peer) in &peers {
            if (30..90).contains(&second) && silent.contains(id) {
                peer.requests(Rpc::AppendEntries).failed(RpcError::Timeout);
            } else {
                peer.requests(Rpc::AppendEntries).ok.inc();
                peer.last_heartbeat.set(lab.unix_seconds() + 1.0);
            }
        }
        lab.step();
        blamed_nodes.extend(lab.blamed_nodes());
    }
    assert!(
        lab.incidents.iter().all(|incident| incident.resolved.is_some()),
        "{:?}",
        lab.incidents
    );
    let is_isolated = lab.incidents.iter().any(|incident| incident.rule == "RaftLeaderIsolated");
    assert_eq!(is_isolated, voters > 1 && silent.len() == peers.len());
    blamed_nodes.into_iter().collect()
}

#[test]
fn an_isolated_leader_without_writes_names_itself() {
    assert_eq!(blamed_by_idle_leader(&[("replica", "1")], 3, &[2, 3]), ["replica 1"]);
    assert_eq!(blamed_by_idle_leader(&[("group", "orders")], 3, &[2, 3]), ["this node"]);
}

#[test]
#[ignore = "slow"]
fn an_idle_leader_that_is_not_isolated_names_its_dead_followers() {
    assert_eq!(blamed_by_idle_leader(&[("replica", "1")], 3, &[3]), ["replica 3"]);
    assert_eq!(blamed_by_idle_leader(&[("replica", "1")], 5, &[4, 5]), ["replica 4", "replica 5"]);
    assert_eq!(blamed_by_idle_leader(&[("replica", "1")], 2, &[2]), ["replica 2"]);
    assert_eq!(blamed_by_idle_leader(&[("replica", "1")], 1, &[2]), ["replica 2"]);
}

#[test]
fn leaders_that_die_one_after_the_other_are_not_blamed_once_they_are_back() {
    let mut raft = Raft::new();
    for second in 0..300 {
        // Every 15 s, node 1 or node 2 dies for two seconds, in turn. The other node leads.
        let dying = 1 + usize::from(second / 15 % 2 == 0);
        let dead = (second >= 15 && second % 15 < 2).then_some(dying);
        let blamed_nodes = raft.run_one_second(3 - dying, dead);
        assert_eq!(blamed_nodes, [""; 0], "after {second} s");
    }
}

#[test]
fn a_dead_target_is_named_after_three_seconds() {
    let registry = Registry::new();
    let fleet = FleetMetrics::register(&registry).unwrap();
    let rules = RuleFile::of_bundles("fleet.yml", &[FleetMetrics::declaration()]).unwrap();
    let mut lab = Lab::new(&registry, rules);
    let up = ["n1", "n2"].map(|name| fleet.target_up.member([name]));
    for second in 0..30 {
        // `n1` fails three polls out of every ten, which is too few to count as dead. `n2` dies at
        // second 20.
        up[0].set(f64::from(second % 10 > 2));
        up[1].set(f64::from(second < 20));
        lab.step();
        assert_eq!(
            lab.blamed_nodes(),
            if second < 23 { vec![] } else { vec!["n2"] },
            "after {second} s"
        );
    }
}
