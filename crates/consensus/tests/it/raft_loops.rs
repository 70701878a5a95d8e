//! The usual shapes of a `Ready` loop of tikv's `raft`, with a slow or stopped part.

use crate::consensus::Lab;
use raft::eraftpb::{ConfChange, ConfChangeType, EntryType, Message};
use raft::storage::MemStorage;
use std::time::Duration;
use tachometer::facade::raft::{Probe, ProbedNode};
use test_support::run_isolated;

/// How a loop orders and reports its work.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Shape {
    /// It applies, appends and calls `advance`.
    Joint,
    /// The same, with marks.
    Marked,
    /// The same, but it marks only the apply.
    HalfMarked,
    /// It appends, calls `advance_append`, and applies.
    Apart,
}

struct Group {
    nodes: Vec<ProbedNode<MemStorage>>,
    shape: Shape,
    /// The milliseconds that node 1 takes to append and to apply.
    millis: [u64; 2],
    messages: Vec<Message>,
}

impl Group {
    fn start(lab: &mut Lab, shape: Shape, configure: fn(Probe) -> Probe) -> Group {
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let nodes = Vec::from_iter((1..=3).map(|id| {
            let scope = lab.registry.scope([("replica", id.to_string())]).unwrap();
            let storage = MemStorage::new_with_conf_state(([1, 2, 3], []));
            let config = raft::Config { max_size_per_msg: 1 << 20, ..raft::Config::new(id) };
            configure(Probe::register(&scope).unwrap())
                .follow(raft::RawNode::new(&config, storage, &logger).unwrap())
        }));
        let mut group = Group { nodes, shape, millis: [0; 2], messages: Vec::new() };
        group.nodes[0].campaign().unwrap();
        for _ in 0..20 {
            lab.wait(100);
            group.turn(lab);
        }
        group
    }

    /// Ticks each node, passes it its messages, and handles one `Ready`.
    fn turn(&mut self, lab: &mut Lab) {
        self.nodes.iter_mut().for_each(|node| _ = node.tick());
        self.exchange(lab);
    }

    fn exchange(&mut self, lab: &mut Lab) {
        for (id, node) in (1..).zip(&mut self.nodes) {
            self.messages.extract_if(.., |it| it.to == id).for_each(|it| _ = node.step(it));
            if !node.has_ready() {
                continue;
            }
            let [append_millis, apply_millis] = if id == 1 { self.millis } else { [0; 2] };
            let apply = |node: &mut ProbedNode<_>,
                         lab: &mut Lab,
                         entries: Vec<raft::eraftpb::Entry>| {
                if matches!(self.shape, Shape::Marked | Shape::HalfMarked) {
                    node.applying();
                }
                lab.wait(if entries.is_empty() { 0 } else { apply_millis });
                for entry in
                    entries.iter().filter(|it| it.get_entry_type() == EntryType::EntryConfChange)
                {
                    let change: ConfChange =
                        protobuf::Message::parse_from_bytes(&entry.data).unwrap();
                    node.apply_conf_change(&change).unwrap();
                }
            };
            let mut ready = node.ready();
            self.messages.extend([ready.take_messages(), ready.take_persisted_messages()].concat());
            let mut committed = ready.take_committed_entries();
            if self.shape != Shape::Apart {
                apply(node, lab, std::mem::take(&mut committed));
            }
            if self.shape == Shape::Marked {
                node.appending();
            }
            node.store().wl().append(ready.entries()).unwrap();
            lab.wait(if ready.entries().is_empty() { 0 } else { append_millis });
            let mut light = if self.shape == Shape::Apart {
                node.advance_append(ready)
            } else {
                node.advance(ready)
            };
            self.messages.extend(light.take_messages());
            apply(node, lab, [committed, light.take_committed_entries()].concat());
            node.advance_apply();
        }
    }

    /// Proposes an entry in each turn, so that each `Ready` of the leader has both kinds of work.
    fn write_for(&mut self, lab: &mut Lab, seconds: u64, waited: Duration) {
        let end = lab.elapsed() + Duration::from_secs(seconds);
        while lab.elapsed() < end {
            self.nodes[0].propose_after(waited, Vec::new(), vec![1]).unwrap();
            self.turn(lab);
            lab.wait(if self.millis == [0; 2] { 100 } else { 0 });
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_slow_part_is_named_only_if_the_calls_show_it() {
    run_isolated(|| {
        for shape in [Shape::Joint, Shape::Marked, Shape::HalfMarked, Shape::Apart] {
            for (millis, alert, cause) in
                [([300, 0], "RaftDiskSlow", "disk"), ([0, 300], "RaftApplySlow", "state_machine")]
            {
                Lab::run(|lab| {
                    let mut group = Group::start(lab, shape, |probe| probe);
                    group.write_for(lab, 20, Duration::ZERO);
                    group.millis = millis;
                    group.write_for(lab, 28, Duration::ZERO);
                    let is_known = matches!(shape, Shape::Marked | Shape::Apart);
                    let (alert, cause) =
                        if is_known { (alert, cause) } else { ("RaftTurnsSlow", "unknown") };
                    let expected = [alert, "RaftWritesSlow"].map(String::from);
                    assert_eq!(lab.fired, expected.into(), "{shape:?}");
                    assert_eq!(
                        Vec::from_iter(&lab.diagnoses),
                        [&format!("1 {cause}")],
                        "{shape:?}"
                    );
                    let [_, log, replication, apply, _] = lab.stages();
                    // Only the first 20 s wait for followers.
                    assert!(replication <= 20_000, "{shape:?}: {replication}");
                    assert_eq!(
                        [log > 0, apply > 0],
                        millis.map(|it| is_known && it > 0),
                        "{shape:?}"
                    );
                });
            }
        }
    });
}

#[test]
fn a_queue_in_front_of_propose_pages() {
    run_isolated(|| {
        Lab::run(|lab| {
            let mut group = Group::start(lab, Shape::Joint, |probe| probe);
            group.write_for(lab, 30, Duration::from_secs(1));
            lab.assert_fired(&["RaftWritesSlow"]);
            assert_eq!(lab.stages(), [299_000, 0, 29_900, 0, 0]);
        });
    });
}

#[test]
fn loops_that_stop_page_if_they_should_tick() {
    run_isolated(|| {
        Lab::run(|lab| {
            let _group = Group::start(lab, Shape::Joint, Probe::always_ticks);
            lab.wait(20_000);
            lab.assert_fired(&["RaftLoopStalled", "RaftWritesFailing"]);
            assert_eq!(
                lab.engine.refresh().counter("raft_serving_seconds_total"),
                Ok(4_000_000_000)
            );
        });
    });
}

#[test]
fn a_group_whose_last_tick_was_before_its_last_commit_is_idle() {
    run_isolated(|| {
        Lab::run(|lab| {
            let mut group = Group::start(lab, Shape::Joint, |probe| probe);
            group.nodes[0].propose(Vec::new(), vec![1]).unwrap();
            group.turn(lab);
            (0..5).for_each(|_| group.exchange(lab));
            lab.wait(90_000);
            lab.assert_fired(&[]);
        });
    });
}

#[test]
fn a_leader_that_has_removed_itself_does_not_serve() {
    run_isolated(|| {
        Lab::run(|lab| {
            let mut group = Group::start(lab, Shape::Apart, |probe| probe);
            let serving =
                |lab: &Lab| lab.engine.refresh().gauge_with("raft_serving", &[("replica", "1")]);
            assert_eq!(serving(lab), Ok(1.0));
            let mut change = ConfChange { node_id: 1, ..ConfChange::default() };
            change.set_change_type(ConfChangeType::RemoveNode);
            group.nodes[0].propose_conf_change(Vec::new(), change).unwrap();
            (0..5).for_each(|_| group.turn(lab));
            assert_eq!(group.nodes[0].raft.state, raft::StateRole::Leader);
            assert!(group.nodes[0].propose(Vec::new(), vec![1]).is_err());
            assert_eq!(serving(lab), Ok(0.0));
            assert_eq!(
                lab.engine.refresh().gauge_with("raft_member", &[("replica", "1")]),
                Ok(0.0)
            );
        });
    });
}
