//! A loop that is slow, silent or idle.

use super::Lab;
use std::collections::VecDeque;
use std::time::Duration;
use tachometer::catalogue::raft::Rpc;
use tachometer::facade::consensus::{Probe, Role};
use test_support::run_isolated;

#[test]
fn requests_that_are_open_when_a_slowly_ticking_loop_stops_leave_the_quorum() {
    run_isolated(|| {
        for is_idle in [false, true] {
            Lab::run(|lab| {
                let mut node = lab.leader(&Probe::register(&lab.registry).unwrap());
                for up in std::iter::repeat_n(&[2, 3][..], 30).chain([&[][..]]) {
                    lab.wait(900);
                    lab.beat(&mut node, up);
                }
                if is_idle {
                    node.idle();
                }
                lab.wait(20_000);
                lab.assert_fired(&[]);
            });
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_loop_that_is_slow_in_every_turn_for_an_unreported_reason_blames_no_follower() {
    run_isolated(|| {
        for ticks in [true, false] {
            Lab::run(|lab| {
                let probe = Probe::register(&lab.registry).unwrap();
                let mut node = if ticks { lab.leader(&probe) } else { probe.start(1) };
                node.set_members(&[&[1, 2, 3]], &[]);
                node.set_role(1, Role::Leader);
                for _ in 0..300 {
                    ticks.then(|| node.tick());
                    let requests = [2, 3].map(|it| (it, node.sent(it, Rpc::AppendEntries, 1)));
                    lab.wait(300);
                    requests.into_iter().for_each(|(peer, it)| node.answered(peer, Some(it)));
                }
                lab.assert_fired(&[]);
            });
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_log_that_is_busy_but_fast_is_not_blamed_for_distant_followers() {
    run_isolated(|| {
        Lab::run(|lab| {
            let mut node = lab.leader(&Probe::register(&lab.registry).unwrap());
            let mut in_flight = VecDeque::new();
            // Each append takes 10 ms, and the followers respond 40 appends later.
            for index in 1..6_000 {
                if index % 10 == 0 {
                    node.tick();
                }
                node.proposed(index..index + 1, Duration::ZERO);
                in_flight.push_back([2, 3].map(|it| (it, node.sent(it, Rpc::AppendEntries, 10))));
                node.append_began(index..index + 1, 10);
                lab.wait(10);
                node.append_ended();
                if index >= 40 {
                    let index = index - 39;
                    for (peer, request) in in_flight.pop_front().unwrap() {
                        node.accepted(peer, Some(request), index);
                    }
                    node.committed(index);
                    node.apply_began(index..index + 1);
                    node.apply_ended(index);
                }
            }
            assert!(lab.fired.contains("RaftWritesSlow"));
            assert!(!lab.diagnoses.contains("1 disk"), "{:?}", lab.diagnoses);
            let [fault] = &lab.survey().faults[..] else { panic!("{:?}", lab.survey()) };
            let text = fault.diagnosis().text;
            assert!(text.starts_with("Node 1 has trouble reaching nodes 2, 3"), "{text}");
        });
    });
}

#[test]
fn a_stall_of_the_loop_is_not_charged_to_a_follower() {
    run_isolated(|| {
        Lab::run(|lab| {
            let mut node = lab.leader(&Probe::register(&lab.registry).unwrap());
            node.proposed(1..2, Duration::ZERO);
            lab.replicate(&mut node, 1, [0, 2_500, 0]);
            // A loop may wait for its next tick.
            assert_eq!(lab.stages(), [2_400, 0, 100, 0, 0]);
            let snapshot = lab.engine.refresh();
            let round_trips =
                snapshot.histogram_with("raft_rpc_duration_seconds", &[("rpc", "append_entries")]);
            assert_eq!(round_trips.unwrap().max().unwrap() / 1_000_000, 100);
        });
    });
}

#[test]
#[ignore = "slow"]
fn a_silent_loop_is_stuck_only_if_it_should_tick_or_work_waits() {
    run_isolated(|| {
        let stuck = ["RaftLoopStalled", "RaftWritesFailing"];
        for (always_ticks, is_idle, has_work) in
            (0..8).map(|it| (it & 1 > 0, it & 2 > 0, it & 4 > 0))
        {
            Lab::run(|lab| {
                let probe = Probe::register(&lab.registry).unwrap();
                let probe = if always_ticks { probe.always_ticks() } else { probe };
                let mut node = lab.leader(&probe);
                if is_idle {
                    node.idle();
                }
                lab.wait(2_000);
                let write = has_work.then(|| probe.writes().start());
                lab.wait(20_000);
                let is_stuck = always_ticks && !is_idle || has_work;
                lab.assert_fired(if is_stuck { &stuck } else { &[] });
                assert_eq!(lab.gauge("raft_serving").is_nan(), !is_stuck);
                assert_eq!(lab.gauge("raft_loop_silence_seconds"), 22.0);
                drop(write);
                lab.beat(&mut node, &[2, 3]);
                assert_eq!(
                    ["raft_serving", "raft_loop_stalled_seconds"].map(|it| lab.gauge(it)),
                    [1.0, 0.0]
                );
            });
        }
    });
}

#[test]
fn the_silence_of_a_loop_is_known_from_its_first_tick_until_it_stops() {
    run_isolated(|| {
        Lab::run(|lab| {
            let silence = |lab: &Lab| lab.gauge("raft_loop_silence_seconds");
            let probe = Probe::register(&lab.registry).unwrap();
            assert!(silence(lab).is_nan());
            let (mut node, writes) = (probe.start(1), probe.writes());
            node.set_role(1, Role::Leaderless);
            lab.wait(5_000);
            assert!(silence(lab).is_nan());
            node.tick();
            for seconds in 1..=5 {
                lab.wait(1_000);
                drop(writes.start());
                assert_eq!(silence(lab), f64::from(seconds));
            }
            node.tick();
            assert_eq!(silence(lab), 0.0);
            drop(node);
            assert!(silence(lab).is_nan());
        });
    });
}

#[test]
fn a_loop_that_panics_has_failed_until_it_starts_again() {
    run_isolated(|| {
        Lab::run(|lab| {
            let mut node = lab.leader(&Probe::register(&lab.registry).unwrap());
            (0..20).for_each(|_| lab.beat(&mut node, &[2, 3]));
            let run = std::panic::AssertUnwindSafe(move || {
                let _node = node;
                panic!("a bug in the loop");
            });
            assert!(std::panic::catch_unwind(run).is_err());
            lab.wait(20_000);
            assert!(lab.fired.contains("RaftNodeFailed"), "{:?}", lab.fired);
            assert_eq!(lab.gauge("raft_failure_cause"), 3.0);

            let node = Probe::register(&lab.registry).unwrap().start(1);
            assert_eq!(lab.gauge("raft_failed"), 0.0);
            drop(node);
            assert_eq!(lab.gauge("raft_failed"), 0.0);
        });
    });
}
