//! The diagnosis of a Raft cluster, on the series that a fleet has of three nodes. The adapters'
//! simulation and the cluster drill test it on running clusters. These tests cover the cases that
//! depend on which series are visible, and on how old they are.

mod canary;
mod causes;
mod clients;
mod held_up;
mod loops;
mod overload;
mod reads;
mod recovery;
mod survey;
mod turnover;

use std::sync::Arc;
use std::time::Duration;
use tachometer::catalogue::raft::{
    PeerMetrics, RaftConditionMetrics, RaftMetrics, RaftOperationMetrics, WriteStage,
};
use tachometer::health::Health;
use tachometer::history::HistoryBuilder;
use tachometer::rules::{AlertState, RuleFile, RuleManager};
use tachometer::{Clock as _, Engine, Gauge, History, ManualClock, Registry, catalogue};
use tachometer_engine::runtime::EngineExt as _;
use test_support::manual_engine_with_clock;

const MS: u64 = 1_000_000;

struct Node {
    raft: RaftMetrics,
    operations: RaftOperationMetrics,
    condition: RaftConditionMetrics,
}

/// Node 1, in the process `n1`, leads the nodes 2 and 3.
struct Fleet {
    registry: Registry,
    clock: ManualClock,
    engine: Engine,
    rules: Arc<RuleManager>,
    health: Health,
    /// The nodes whose series are visible, from node 1 on.
    nodes: Vec<Node>,
    followers: [PeerMetrics; 2],
    history: History,
}

impl Fleet {
    fn new(visible_nodes: usize) -> Fleet {
        Fleet::with_history(visible_nodes, History::builder(), 0)
    }

    /// The registry also has `unread_series` series that nothing reads.
    fn with_history(visible_nodes: usize, history: HistoryBuilder, unread_series: usize) -> Fleet {
        let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1 << 30)));
        let engine = manual_engine_with_clock(&registry, &clock);
        let history = history.start(&engine).unwrap();
        for at in 0..unread_series {
            registry.metric("a_filler", "Unread.").label("at", at.to_string()).gauge().unwrap();
        }
        let mut bundles = catalogue::declarations();
        bundles.retain(|bundle| ["raft_", "fleet_", "canary_"].contains(&bundle.prefix()));
        let health = Health::builder().start(&engine).unwrap();
        let file = RuleFile::of_bundles("fleet.yml", &bundles).unwrap();
        let rules = RuleManager::builder().file(file).observer(Arc::new(health.clone()));
        let rules = Arc::new(rules.start(&engine, &history).unwrap());
        let node = |id: usize| {
            let scope = registry.scope([("instance", format!("n{id}"))]).unwrap();
            let node = Node {
                raft: RaftMetrics::register(&scope).unwrap(),
                operations: RaftOperationMetrics::register(&scope).unwrap(),
                condition: RaftConditionMetrics::register(&scope).unwrap(),
            };
            node.condition.node_info.at([&id.to_string()]).set(1.0);
            node.condition.member.set(1.0);
            node.condition.serving.set((id == 1).into());
            node.raft.running.set(1.0);
            node.raft.cluster_size.set(3.0);
            node.raft.last_log_index.set(1.0);
            node.raft.commit_index.set(1.0);
            node.raft.isr_size.set(if id == 1 { 3.0 } else { 0.0 });
            node.raft.current_leader.set(1.0);
            node
        };
        let nodes: Vec<_> = (1..=visible_nodes).map(node).collect();
        let followers = ["2", "3"].map(|id| nodes[0].raft.peer(id));
        let fleet = Fleet { registry, clock, engine, rules, health, nodes, followers, history };
        fleet.run(10, [true; 2], |_| {});
        fleet
    }

    fn unix_seconds(&self) -> f64 {
        self.clock.now().unix.as_secs_f64()
    }

    /// Returns one of the fleet's own gauges about the process `n3`.
    fn about_n3(&self, name: &'static str, labels: &[(&'static str, &'static str)]) -> Gauge {
        let scope = self.registry.scope([&[("instance", "n3")], labels].concat()).unwrap();
        scope.gauge(name, "About a target.").unwrap()
    }

    /// Runs for `seconds`, with a call of `work` in each. `responds` is for the nodes 2 and 3.
    fn run(&self, seconds: u32, responds: [bool; 2], work: impl Fn(&[Node])) {
        for _ in 0..seconds {
            self.clock.advance(Duration::from_secs(1));
            for (follower, _) in
                self.followers.iter().zip(responds).filter(|(_, responds)| *responds)
            {
                follower.last_heartbeat.set(self.unix_seconds());
            }
            work(&self.nodes);
            self.engine.refresh();
        }
    }

    /// Returns each diagnosis of the health report as `NODE INSTANCE CAUSE`. Also checks that the
    /// firing alerts have the same sentences.
    fn diagnoses(&self) -> Vec<String> {
        let diagnoses = self.health.report().diagnoses;
        self.rules.read(|rules| {
            for (_, name, alert) in
                rules.alerts().filter(|(.., alert)| alert.state == AlertState::Firing)
            {
                let text = alert.annotations.get("diagnosis");
                assert!(
                    diagnoses.iter().any(|diagnosis| Some(&*diagnosis.text) == text),
                    "{name}: {text:?}"
                );
            }
        });
        let lines = diagnoses.iter().map(|diagnosis| {
            let [node, instance] =
                [&diagnosis.node, &diagnosis.instance].map(|name| name.as_deref().unwrap_or("-"));
            format!("{node} {instance} {}", diagnosis.cause)
        });
        lines.collect()
    }

    fn sentences(&self) -> String {
        let diagnoses = self.health.report().diagnoses;
        diagnoses.iter().map(|diagnosis| &*diagnosis.text).collect::<Vec<_>>().join(" ")
    }

    /// Returns the names of the firing alerts, in alphabetical order.
    fn firing(&self) -> Vec<String> {
        let mut names: Vec<_> = self.rules.read(|rules| {
            let firing = rules.alerts().filter(|(.., alert)| alert.state == AlertState::Firing);
            firing.map(|(_, name, _)| name.to_owned()).collect()
        });
        names.sort();
        names
    }
}

#[test]
#[ignore = "slow"]
fn a_process_that_cannot_be_scraped_and_its_raft_id_are_one_diagnosis() {
    for (failure, expected) in [(1.0, "3 n3 down"), (2.0, "3 n3 paused"), (3.0, "3 n3 unknown")] {
        let fleet = Fleet::new(2);
        fleet.about_n3("fleet_target_node", &[("node", "3")]).set(1.0);
        fleet.about_n3("fleet_target_up", &[]).set(0.0);
        fleet.about_n3("fleet_target_failure", &[]).set(failure);
        fleet.about_n3("fleet_target_age_seconds", &[]).set(20.0);
        fleet.run(20, [true, false], |_| {});
        assert_eq!(fleet.rules.read(|rules| rules.count(AlertState::Firing)), 2);
        assert_eq!(fleet.diagnoses(), [expected]);
        assert!(fleet.health.report().ok, "one lost replica is a warning");

        // If the leader hears from the node, only the path of the scrapes is broken.
        fleet.run(2, [true; 2], |_| {});
        assert_eq!(fleet.diagnoses(), ["3 n3 unknown"]);
    }
}

#[test]
fn the_network_is_blamed_only_if_newer_series_of_the_follower_show_no_fault() {
    let fleet = Fleet::new(3);
    let age = fleet.about_n3("fleet_target_age_seconds", &[]);
    age.set(11.0);
    fleet.run(12, [true, false], |_| {});
    assert_eq!(fleet.diagnoses(), ["3 n3 unknown"]);
    age.set(1.0);
    fleet.run(1, [true, false], |_| {});
    assert_eq!(fleet.diagnoses(), ["3 n3 network"]);
    fleet.run(1, [true, false], |nodes| nodes[2].operations.oldest_age.at(["log_write"]).set(13.0));
    assert_eq!(fleet.diagnoses(), ["3 n3 disk"]);
}

#[test]
fn a_leader_without_responses_is_blamed_only_if_its_followers_still_follow_it() {
    let lose_quorum = |nodes: &[Node]| {
        nodes[0].condition.serving.set(0.0);
        nodes[0].condition.quorum_absent.set(12.0);
    };
    let fleet = Fleet::new(3);
    fleet.run(12, [false; 2], lose_quorum);
    assert_eq!(fleet.diagnoses(), ["1 n1 network"]);
    fleet.run(5, [false; 2], |nodes| {
        nodes[1..].iter().for_each(|node| node.condition.quorum_absent.set(5.0))
    });
    assert_eq!(fleet.diagnoses(), ["- - network"]);

    // A node that sees only itself cannot tell its own isolation from the death of its peers.
    let alone = Fleet::new(1);
    alone.run(12, [false; 2], lose_quorum);
    assert_eq!(alone.diagnoses(), ["- - unknown"]);
    assert!(!alone.health.report().ok);
}

#[test]
#[ignore = "slow"]
fn slow_writes_are_explained_by_the_stage_of_the_slowest_ones() {
    for (stage, slow_follower_disk, expected) in [
        (WriteStage::LogWrite, false, "1 n1 disk"),
        (WriteStage::Apply, false, "1 n1 state_machine"),
        (WriteStage::Replication, true, "2 n2 disk"),
        (WriteStage::Replication, false, "- - unknown"),
        (WriteStage::Waiting, false, "- - unknown"),
    ] {
        let fleet = Fleet::new(3);
        fleet.run(30, [true; 2], |nodes| {
            nodes[0].operations.write_duration.record(Duration::from_millis(400));
            nodes[0].condition.slowest_write_stages.at(stage).add(400 * MS);
            nodes[0].condition.quorum_wait.at(["2"]).add(100 * MS);
            nodes[1].raft.log_append_duration.record(if slow_follower_disk {
                400 * MS
            } else {
                MS
            });
        });
        assert_eq!(fleet.diagnoses(), [expected], "{stage:?}");
        assert!(!fleet.health.report().ok, "slow writes are critical");
    }
}

#[test]
fn a_full_history_keeps_the_evidence_that_no_rule_reads() {
    let fleet = Fleet::with_history(3, History::builder().max_bytes(1 << 20), 6_000);
    fleet.run(30, [true; 2], |nodes| {
        nodes[0].operations.write_duration.record(Duration::from_millis(400));
        nodes[0].condition.slowest_write_stages.at(WriteStage::Apply).add(400 * MS);
    });
    let problems = fleet.engine.handle().degradations();
    assert!(problems.iter().any(|problem| problem.what.contains("cannot fit")), "{problems:?}");
    assert!(fleet.rules.read(|rules| rules.count(AlertState::Firing)) > 0);
    assert_eq!(fleet.diagnoses(), ["1 n1 state_machine"]);
}

#[test]
fn one_slow_append_does_not_hide_a_network_fault() {
    let fleet = Fleet::new(3);
    let append = |nodes: &[Node]| nodes[2].raft.log_append_duration.record_n(MS, 2);
    fleet.run(10, [true, false], append);
    fleet.nodes[2].raft.log_append_duration.record(300 * MS);
    fleet.run(2, [true, false], append);
    assert_eq!(fleet.diagnoses(), ["3 n3 network"]);
}

#[test]
fn rare_stalls_of_the_leaders_disk_explain_writes_that_wait_for_their_commit() {
    let fleet = Fleet::new(3);
    for second in 0..30 {
        fleet.run(1, [true; 2], |nodes| {
            nodes[0].raft.log_append_duration.record_n(MS / 10, 1_000);
            if second % 5 == 0 {
                nodes[0].raft.log_append_duration.record(400 * MS);
                nodes[0].operations.write_duration.record(Duration::from_millis(400));
                nodes[0].condition.slowest_write_stages.at(WriteStage::Replication).add(400 * MS);
            }
        });
    }
    assert_eq!(fleet.diagnoses(), ["1 n1 disk"]);
}

#[test]
fn a_dead_process_does_not_explain_the_lost_quorum_of_another_group() {
    let fleet = Fleet::new(2);
    fleet.about_n3("fleet_target_node", &[("node", "9")]).set(1.0);
    fleet.about_n3("fleet_target_failure", &[]).set(1.0);
    for follower in &fleet.followers {
        follower.last_heartbeat.set(0.0);
    }
    fleet.run(10, [false; 2], |nodes| {
        nodes[0].condition.serving.set(0.0);
        nodes[0].raft.isr_size.set(0.0);
        for node in nodes {
            node.condition.quorum_absent.set(10.0);
            node.raft.node_state.at(["3"]).set(3.0);
        }
    });
    assert_eq!(fleet.diagnoses(), ["- - unknown"]);
}

#[test]
fn a_slow_leader_does_not_hide_a_silent_follower() {
    let fleet = Fleet::new(3);
    fleet.run(20, [true, false], |nodes| nodes[0].raft.log_append_duration.record(150 * MS));
    assert_eq!(fleet.diagnoses(), ["3 n3 network", "1 n1 disk"]);
}

#[test]
#[ignore = "slow"]
fn short_outages_page_if_they_fill_most_of_a_minute() {
    for (served_seconds, pages) in [(4, false), (2, true)] {
        let fleet = Fleet::new(3);
        for second in 0..70 {
            let is_serving = second % 5 < served_seconds;
            fleet.run(1, [true; 2], |nodes| {
                nodes[0].condition.serving.set(is_serving.into());
                nodes[0].condition.serving_time.add(u64::from(is_serving) * 1_000 * MS);
            });
        }
        assert_eq!(fleet.health.report().ok, !pages, "{served_seconds} s out of 5");
    }
}

#[test]
#[ignore = "slow"]
fn silence_fires_at_the_same_time_whatever_the_clock_of_a_leader_that_exports_it() {
    // Returns the firing alerts and the diagnoses of each second. Without a skew, the leader exports
    // only timestamps.
    let timeline = |skew: Option<f64>, responds: [bool; 2]| -> Vec<_> {
        let fleet = Fleet::new(3);
        let start = fleet.unix_seconds();
        let second = |second: u8| {
            fleet.run(1, [false; 2], |nodes| {
                nodes[0].condition.serving.set(responds[0].into());
                for (index, id) in ["2", "3"].into_iter().enumerate() {
                    let silence = f64::from(if responds[index] { 0 } else { second });
                    let responded_at = start + f64::from(second) - silence;
                    fleet.followers[index].last_heartbeat.set(responded_at + skew.unwrap_or(0.0));
                    if skew.is_some() {
                        nodes[0].condition.follower_silence.at([id]).set(silence);
                        // Neither a former member nor the peer of a follower is waited for.
                        nodes[0].condition.follower_silence.at(["4"]).set(0.0);
                        nodes[1].condition.follower_silence.at(["1"]).set(0.0);
                        nodes[0].raft.follower_last_heartbeat.at(["4"]).set(0.0);
                    }
                }
            });
            (fleet.firing(), fleet.diagnoses())
        };
        (1..=10).map(second).collect()
    };
    for (responds, alerts) in [
        ([true, true], &[][..]),
        ([true, false], &["RaftFollowerSilent"]),
        ([false, false], &["RaftFollowerSilent", "RaftFollowerSilent", "RaftLeaderIsolated"]),
    ] {
        let expected = timeline(None, responds);
        assert_eq!(expected[9].0, alerts);
        for skew in [-60.0, 0.0, 60.0] {
            assert_eq!(timeline(Some(skew), responds), expected, "{responds:?}, {skew} s");
        }
    }
}
