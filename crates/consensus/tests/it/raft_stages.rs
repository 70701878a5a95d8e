//! The stages of writes in the adapter for tikv's `raft`, and the alert that names the slow stage.

use crate::consensus::Lab;
use raft::eraftpb::{Message, MessageType};
use raft::storage::MemStorage;
use std::time::Duration;
use tachometer::Registry;
use tachometer::facade::raft::{Probe, ProbedNode};
use test_support::run_isolated;

/// Starts node 1 of a group with `voters`.
fn start(registry: &Registry, voters: &[u64]) -> ProbedNode<MemStorage> {
    let logger = slog::Logger::root(slog::Discard, slog::o!());
    let storage = MemStorage::new_with_conf_state((voters.to_vec(), []));
    let node = raft::RawNode::new(&raft::Config::new(1), storage, &logger).unwrap();
    Probe::register(registry).unwrap().follow(node)
}

/// The only voter of a group. Each stage of its `Ready` loop takes a given time.
struct Leader(ProbedNode<MemStorage>);

impl Leader {
    fn start(lab: &mut Lab, group: &str) -> Leader {
        let mut leader = Leader(start(
            &lab.registry.scope([("group", group), ("instance", group)]).unwrap(),
            &[1],
        ));
        leader.0.campaign().unwrap();
        leader.handle_ready(lab, [0; 3]);
        leader
    }

    /// Proposes an entry and applies it. `millis` is passed to [`Leader::handle_ready`].
    fn write(&mut self, lab: &mut Lab, millis: [u64; 3]) {
        self.0.propose(Vec::new(), vec![1]).unwrap();
        self.handle_ready(lab, millis);
    }

    /// Runs the `Ready` loop once, and spends the given milliseconds in each of three stages.
    fn handle_ready(&mut self, lab: &mut Lab, [waiting, log_write, apply]: [u64; 3]) {
        lab.wait(waiting);
        let ready = self.0.ready();
        lab.wait(log_write);
        self.0.store().wl().append(ready.entries()).unwrap();
        let _ = self.0.advance_append(ready);
        lab.wait(apply);
        self.0.advance_apply();
    }
}

#[test]
fn a_write_records_the_time_of_each_stage_of_the_ready_loop() {
    run_isolated(|| {
        Lab::run(|lab| {
            Leader::start(lab, "a").write(lab, [2, 30, 400]);
            let snapshot = lab.engine.refresh();
            let [write] = snapshot.slowest() else { panic!("{:?}", snapshot.slowest()) };
            // A write's ID is its log index. Index 1 is the leader's initial empty entry.
            assert_eq!((write.metric(), write.id()), ("raft_write_duration_seconds", 2));
            assert_eq!(write.start(), Duration::from_secs(1 << 30));
            let stages =
                Vec::from_iter(write.stages().map(|(name, took)| (name, took.as_millis())));
            let expected = [
                ("waiting", 2),
                ("log_write", 30),
                ("replication", 0),
                ("apply", 400),
                ("response", 0),
            ];
            assert_eq!(stages, expected);
        })
    });
}

/// Elects node 1 of three, and runs `test` when its first entry is committed but not in a `Ready`.
fn with_leader_of_three(test: fn(&mut ProbedNode<MemStorage>, &mut Lab)) {
    Lab::run(|lab| {
        let mut node = start(&lab.registry, &[1, 2, 3]);
        node.campaign().unwrap();
        node.step(response(MessageType::MsgRequestVoteResponse, 2, 0)).unwrap();
        persist(&mut node);
        node.tick();
        node.step(response(MessageType::MsgAppendResponse, 2, 1)).unwrap();
        test(&mut node, lab);
    });
}

fn response(kind: MessageType, from: u64, index: u64) -> Message {
    let mut message = Message { from, to: 1, term: 1, index, ..Message::default() };
    message.set_msg_type(kind);
    message
}

fn persist(node: &mut ProbedNode<MemStorage>) {
    let ready = node.ready();
    node.store().wl().append(ready.entries()).unwrap();
    let _ = node.advance_append(ready);
}

/// Lets node 2 acknowledge entry 2 after `millis`, and applies that entry.
fn commit_after(node: &mut ProbedNode<MemStorage>, lab: &mut Lab, millis: u64) {
    lab.wait(millis);
    node.step(response(MessageType::MsgAppendResponse, 2, 2)).unwrap();
    persist(node);
    node.advance_apply();
}

/// Returns the milliseconds of the slowest write's stages, and those that it waited for node 2.
fn stages_and_wait(lab: &Lab) -> (Vec<u128>, u64) {
    let snapshot = lab.engine.refresh();
    let stages = snapshot.slowest()[0].stages().map(|(_, took)| took.as_millis());
    let wait = snapshot.counter_with("raft_quorum_wait_seconds_total", &[("follower", "2")]);
    (stages.collect(), wait.unwrap() / 1_000_000)
}

#[test]
fn a_response_that_waits_for_the_leaders_own_loop_is_not_charged_to_the_follower() {
    run_isolated(|| {
        with_leader_of_three(|node, lab| {
            // The loop appends entry 2, and then takes long to apply entry 1.
            node.propose(Vec::new(), vec![1]).unwrap();
            persist(node);
            lab.wait(300);
            node.advance_apply();
            commit_after(node, lab, 1);
            assert_eq!(stages_and_wait(lab), (vec![0, 0, 1, 300, 0], 0));
        });
    });
}

#[test]
fn an_apply_on_another_thread_does_not_excuse_a_slow_follower() {
    run_isolated(|| {
        with_leader_of_three(|node, lab| {
            node.propose(Vec::new(), vec![1]).unwrap();
            persist(node);
            // A tick shows that the loop runs while entry 1 is being applied.
            lab.wait(300);
            node.tick();
            node.advance_apply();
            commit_after(node, lab, 1);
            assert_eq!(stages_and_wait(lab), (vec![0, 0, 301, 0, 0], 301));
        });
    });
}

#[test]
fn a_rejection_does_not_complete_a_quorum() {
    run_isolated(|| {
        with_leader_of_three(|node, lab| {
            node.propose(Vec::new(), vec![1]).unwrap();
            persist(node);
            node.advance_apply();
            let rejection = response(MessageType::MsgAppendResponse, 3, 2);
            node.step(Message { reject: true, ..rejection }).unwrap();
            commit_after(node, lab, 50);
            assert_eq!(stages_and_wait(lab), (vec![0, 0, 50, 0, 0], 50));
        });
    });
}

#[test]
#[ignore = "slow"]
fn the_latency_alert_names_the_stage_of_the_slowest_writes_in_its_group() {
    run_isolated(|| {
        Lab::run(|lab| {
            let mut groups = ["a", "b", "c"].map(|group| Leader::start(lab, group));
            // The milliseconds of `[waiting, log_write, apply]` for groups a, b and c. In group a,
            // the many fast writes spend more time in `apply` than the slow ones in `log_write`.
            let fast = [[1, 1, 40], [1, 1, 1], [1, 1, 1]];
            let slow = [[1, 300, 40], [300, 1, 1], [1, 1, 300]];
            for _ in 0..40 {
                for times in std::iter::repeat_n(fast, 20).chain([slow]) {
                    for (group, millis) in groups.iter_mut().zip(times) {
                        group.write(lab, millis);
                    }
                }
            }
            let descriptions: Vec<String> = lab.rules.read(|rules| {
                let alerts = rules.alerts().filter(|(_, name, _)| *name == "RaftWritesSlow");
                alerts
                    .map(|(.., alert)| alert.annotations.get("description").unwrap().to_owned())
                    .collect()
            });
            // The sentence about the stage follows the latency, which ends in "ms.".
            let stage_sentences =
                descriptions.iter().map(|text| text.split_once("ms.").expect(text).1);
            let expected = [
                " The slowest writes spent the most time in log_write.",
                " The slowest writes spent the most time in waiting.",
                " The slowest writes spent the most time in apply.",
            ];
            assert_eq!(Vec::from_iter(stage_sentences), expected);
        });
    });
}

#[test]
fn a_node_that_waits_to_join_fires_no_alert() {
    run_isolated(|| {
        Lab::run(|lab| {
            let mut node = start(&lab.registry, &[]);
            for _ in 0..30 {
                lab.wait(1_000);
                node.tick();
                assert_eq!(lab.engine.refresh().gauge("raft_current_leader"), Ok(-1.0));
                assert_eq!(lab.rules.read(|rules| rules.alerts().count()), 0);
            }
        });
    });
}
