//! What each episode does to the cluster, and the alerts that it must fire in time.

use crate::alerts::{expect, expect_anywhere};
use crate::cluster::Cluster;
use crate::environment::{Id, Load, NodeFault};
use crate::episode::Episode;
use crate::run::Run;
use crate::tikv::start_sole_voter;
use crate::truth::Membership;

impl<C: Cluster> Run<C> {
    /// Runs one episode, and then lets the cluster recover.
    pub fn play(&mut self, episode: Episode) {
        use Episode::*;
        self.episode = episode;
        self.wait_until("a leader", |run| run.cluster.leader().is_some());
        let Some((leader, _, members)) = self.cluster.leader() else { return };
        let followers: Vec<Id> = members.keys().copied().filter(|id| *id != leader).collect();
        // One random number makes two choices. Its remainder picks `follower`, and its bit 20 makes
        // `any_node` either the leader or that follower.
        let draw = self.cluster.environment(|environment| environment.random.next() >> 8) as usize;
        let follower = followers.get(draw % followers.len().max(1)).copied().unwrap_or(leader);
        let any_node = if draw & 1 << 20 == 0 { leader } else { follower };
        let silent = |id, seconds| expect("RaftFollowerSilent", "follower", id, seconds);
        match episode {
            Steady => self.run_seconds(10),
            Unobserved(seconds) => {
                for _ in 0..seconds {
                    self.cluster.run_second();
                }
            }
            SlowFollower => self.inject_for(follower, NodeFault::SlowLink, 20),
            OccasionalLoss => self.inject_for(any_node, NodeFault::Lossy(5), 20),
            ShortOutage => self.inject_for(follower, NodeFault::Isolated, 1),
            DiskStall => {
                for id in members.keys() {
                    self.inject(*id, NodeFault::HungDisk);
                }
                self.run_seconds(1);
            }
            Idle => {
                self.set_load(Load::None);
                self.run_seconds(2);
                self.cluster.set_idle(true);
                self.run_seconds(20);
                self.cluster.set_idle(false);
            }
            RestartFollower => self.cluster.start(follower),
            RestartLeader => self.cluster.start(leader),
            TransferLeadership => self.cluster.transfer_leadership(follower),
            RequestSnapshot => {
                self.cluster.request_snapshot(follower);
                self.run_seconds(6);
            }
            ReplaceMember => {
                let (mut members, new) = (members, self.new_id());
                self.cluster.start(new);
                // Add a learner, swap its role with that of a voter, and remove the former voter.
                self.reconfigure(&mut members, &[(new, Some(false))]);
                self.run_seconds(6);
                self.reconfigure(&mut members, &[(new, Some(true)), (follower, Some(false))]);
                self.run_seconds(3);
                self.reconfigure(&mut members, &[(follower, None)]);
                self.cluster.retire(follower);
            }
            Burst => {
                self.set_load(Load::Bursts);
                self.inject_for(follower, NodeFault::SlowLink, 1);
                self.set_load(Load::Light);
            }
            FollowerFarBehind => {
                self.cluster.stop(follower);
                self.is_faulty = true;
                self.set_load(Load::Bursts);
                self.run_seconds(10);
                self.set_load(Load::Light);
                let lags = expect("RaftFollowerLagEntries", "follower", follower, 11);
                self.await_alerts(Some((follower, "down")), vec![lags]);
                self.cluster.start(follower);
            }
            DistantFollower => {
                self.set_load(Load::Light);
                self.inject(follower, NodeFault::DistantLink);
                let slow = expect("RaftFollowerSlow", "follower", follower, 18);
                self.await_alerts(Some((follower, "network")), vec![slow]);
            }
            FollowerDown => {
                self.cluster.stop(follower);
                let mut expected = vec![silent(follower, 10)];
                if self.cluster.environment(|environment| environment.load != Load::None) {
                    expected.push(expect("RaftFollowerLag", "follower", follower, 13));
                }
                self.await_alerts(Some((follower, "down")), expected);
                self.cluster.start(follower);
            }
            LeaderDown => {
                self.cluster.stop(leader);
                self.await_alerts(Some((leader, "down")), vec![silent(leader, 15)]);
                self.cluster.start(leader);
            }
            FollowerIsolated => {
                self.inject(follower, NodeFault::Isolated);
                // After losing an election to a longer log, openraft waits up to 5.4 s before it
                // campaigns. The snapshot at 6 s shows that, the one at 9 s is the first with more than
                // 2 s without a quorum, and the alert waits for 3 s.
                let leaderless = expect("RaftNodeIsolated", "replica", follower, 12);
                self.await_alerts(
                    Some((follower, "network")),
                    vec![silent(follower, 10), leaderless],
                );
            }
            FollowerCannotReceive => {
                self.inject(follower, NodeFault::CannotReceive);
                self.await_alerts(Some((follower, "network")), vec![silent(follower, 10)]);
            }
            LeaderIsolated => {
                self.inject(leader, NodeFault::Isolated);
                let on_leader = expect("RaftNodeIsolated", "replica", leader, 10);
                self.await_alerts(Some((leader, "network")), vec![on_leader, silent(leader, 15)]);
            }
            QuorumLost | LongOutage => {
                let stopped = &followers[..followers.len() / 2 + 1];
                for id in stopped {
                    self.cluster.stop(*id);
                }
                self.await_alerts(None, vec![expect("RaftNoQuorum", "replica", leader, 10)]);
                if episode == LongOutage {
                    self.run_seconds(23);
                }
                for id in stopped {
                    self.cluster.start(*id);
                }
            }
            MemberNeverStarts => {
                // Add a node that is not running, first as a learner and then as a voter.
                let (mut members, new) = (members, self.new_id());
                self.is_faulty = true;
                self.reconfigure(&mut members, &[(new, Some(false))]);
                self.reconfigure(&mut members, &[(new, Some(true))]);
                self.await_alerts(Some((new, "unknown")), vec![silent(new, 10)]);
                self.reconfigure(&mut members, &[(new, None)]);
            }
            HeavyLoss => {
                self.inject(follower, NodeFault::Lossy(400));
                self.await_alerts(
                    Some((follower, "network")),
                    vec![expect("RaftRpcErrors", "peer", follower, 60)],
                );
            }
            SlowDisks => {
                self.set_load(Load::Light);
                for id in members.keys() {
                    self.inject(*id, NodeFault::SlowDisk);
                }
                // Slow disks can also cause a leader change, so the alert may fire on any node.
                let expected = vec![
                    expect_anywhere("RaftCommitLatencyHigh", 50),
                    expect_anywhere("RaftWritesSlow", 40),
                    expect_anywhere("RaftDiskSlow", 30),
                ];
                self.await_alerts(None, expected);
            }
            SlowApply => {
                self.set_load(Load::Light);
                self.inject(leader, NodeFault::SlowApply);
                let expected = vec![
                    expect("RaftApplySlow", "replica", leader, 18),
                    expect("RaftWritesSlow", "replica", leader, 23),
                ];
                self.await_alerts(Some((leader, "state_machine")), expected);
            }
            BrokenDisk | BrokenApply => {
                let (node_fault, cause) = if episode == BrokenDisk {
                    (NodeFault::BrokenDisk, "disk")
                } else {
                    (NodeFault::BrokenApply, "state_machine")
                };
                self.set_load(Load::Light);
                self.inject(follower, node_fault);
                let failed = expect("RaftNodeFailed", "replica", follower, 1);
                self.await_alerts(Some((follower, cause)), vec![failed, silent(follower, 10)]);
                self.cluster.environment(|environment| environment.faults.clear());
                self.cluster.start(follower);
            }
            UnlabeledGroup => {
                let (probe, node) = start_sole_voter(&self.registry);
                self.other_group = Some(node);
                self.await_alerts(None, vec![expect_anywhere("RaftGroupsMixed", 16)]);
                probe.unregister();
                self.other_group = None;
            }
            EngineStops => {
                self.is_engine_running = false;
                // A sample stays visible for five minutes.
                let expected = vec![
                    expect("RaftDataStale", "replica", leader, 11),
                    expect_anywhere("RaftDataAbsent", 311),
                ];
                self.await_alerts(None, expected);
                self.is_engine_running = true;
            }
            HungDisk | HungApply => {
                let (node_fault, operation, cause) = if episode == HungDisk {
                    (NodeFault::HungDisk, "log_write", "disk")
                } else {
                    (NodeFault::HungApply, "apply", "state_machine")
                };
                self.set_load(Load::Light);
                self.inject(any_node, node_fault);
                let mut stalled = expect("RaftOperationStalled", "replica", any_node, 5);
                stalled.labels.push(("operation", operation.to_owned()));
                let mut expected = vec![stalled];
                if followers.is_empty() || (episode == HungApply && any_node == leader) {
                    expected.push(expect("RaftWritesFailing", "replica", leader, 16));
                }
                self.await_alerts(Some((any_node, cause)), expected);
            }
            StoppedLoop => {
                self.inject(follower, NodeFault::StoppedLoop);
                let stalled = expect("RaftLoopStalled", "replica", follower, 4);
                self.await_alerts(
                    Some((follower, "stuck_loop")),
                    vec![stalled, silent(follower, 10)],
                );
            }
            SlowReads => {
                self.set_load(Load::Reads);
                for id in followers {
                    self.inject(id, NodeFault::DistantLink);
                }
                self.inject(leader, NodeFault::SlowLink);
                self.await_alerts(None, vec![expect("RaftReadsSlow", "replica", leader, 25)]);
            }
            RemoveLeader => {
                self.is_faulty = true;
                self.reconfigure(&mut { members }, &[(leader, None)]);
                self.run_seconds(13);
                self.cluster.retire(leader);
            }
            Flapping => self.flap(),
        }
        self.recover();
    }

    fn new_id(&mut self) -> Id {
        self.next_id += 1;
        self.next_id - 1
    }

    fn set_load(&mut self, load: Load) {
        self.cluster.environment(|environment| environment.load = load);
    }

    fn inject(&mut self, id: Id, node_fault: NodeFault) {
        self.cluster.environment(|environment| environment.faults.insert((id, node_fault)));
    }

    fn inject_for(&mut self, id: Id, node_fault: NodeFault, seconds: u64) {
        self.inject(id, node_fault);
        self.run_seconds(seconds);
    }

    /// Gives members new roles in one change, and waits until the leader has applied it. A role is
    /// `Some(true)` for a voter, `Some(false)` for a learner, or `None` to remove the member.
    fn reconfigure(&mut self, members: &mut Membership, roles: &[(Id, Option<bool>)]) {
        for (id, role) in roles {
            members.remove(id);
            members.extend(role.map(|is_voter| (*id, is_voter)));
        }
        self.wait_until("a membership change", |run| {
            let is_done = run.cluster.leader().is_some_and(|(.., applied)| applied == *members);
            if !is_done {
                run.cluster.propose_membership(members);
            }
            is_done
        });
    }

    /// Transfers leadership five times, and expects `RaftLeaderFlapping`.
    fn flap(&mut self) {
        self.is_faulty = true;
        for _ in 0..5 {
            self.wait_until("a leader", |run| run.cluster.leader().is_some());
            let Some((leader, _, members)) = self.cluster.leader() else { return };
            self.cluster.transfer_leadership(members.into_keys().find(|id| *id != leader).unwrap());
            self.run_seconds(6);
        }
        self.await_alerts(None, vec![expect_anywhere("RaftLeaderFlapping", 1)]);
    }
}
