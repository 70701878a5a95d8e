//! The alerts and diagnoses of slow disks, dead followers and lost quorums.

use super::Lab;
use std::time::Duration;
use tachometer::catalogue::raft::{Rpc, RpcError};
use tachometer::facade::consensus::{Probe, Role};
use test_support::run_isolated;

#[test]
fn a_slow_disk_is_named_and_its_followers_are_not() {
    run_isolated(|| {
        Lab::run(|lab| {
            let probe = Probe::register(&lab.registry).unwrap();
            let mut node = lab.leader(&probe);
            for index in 1..=100 {
                node.tick();
                node.proposed(index..index + 1, Duration::ZERO);
                lab.replicate(&mut node, index, [300, 1, 2]);
            }
            assert_eq!(lab.stages(), [0, 30_000, 100, 200, 0]);
            lab.assert_fired(&["RaftDiskSlow", "RaftWritesSlow"]);
            assert_eq!(Vec::from_iter(&lab.diagnoses), ["1 disk"]);
        });
    });
}

#[test]
#[ignore = "slow"]
fn stalls_that_repeat_page_without_requests_and_a_single_one_does_not() {
    run_isolated(|| {
        // The seconds of each stall, and the writes from one to the next.
        for (stall, period) in [(5, 15), (3, 11), (8, 24), (8, 1_000)] {
            Lab::run(|lab| {
                let probe = Probe::register(&lab.registry).unwrap();
                let (mut node, writes) = (lab.leader(&probe), probe.writes());
                for second in 10..90 {
                    // Clients keep writing during a stall, and one entry takes all that wait.
                    let millis = if second % period == 10 { 1_000 * stall } else { 1 };
                    let mut open = vec![writes.start()];
                    node.append_began(second..second + 1, 1);
                    for _ in 1..millis / 1_000 {
                        lab.wait(1_000);
                        open.push(writes.start());
                    }
                    lab.wait(millis.min(1_000));
                    node.append_ended();
                    [2, 3].into_iter().for_each(|peer| node.matched(peer, second));
                    node.committed(second);
                    open.into_iter().for_each(|write| write.succeeded(second));
                    (0..10).for_each(|_| lab.beat(&mut node, &[2, 3]));
                }
                let pages = lab.fired.contains("RaftClientsUnserved");
                assert_eq!(pages, period < 60, "{stall} s in {period} s: {:?}", lab.fired);
            });
        }
    });
}

#[test]
fn a_dead_follower_is_named_even_while_the_leaders_disk_is_always_busy() {
    run_isolated(|| {
        Lab::run(|lab| {
            let mut node = lab.leader(&Probe::register(&lab.registry).unwrap());
            for index in 1..=150 {
                node.tick();
                let [request, _] = [2, 3].map(|peer| node.sent(peer, Rpc::AppendEntries, 1));
                node.append_began(index..index + 1, 1);
                lab.wait(80);
                node.append_ended();
                node.answered(2, Some(request));
                node.committed(index);
            }
            lab.assert_fired(&["RaftFollowerSilent"]);
            assert_eq!(Vec::from_iter(&lab.diagnoses), ["3 unknown"]);
        });
    });
}

#[test]
fn a_lost_quorum_pages() {
    run_isolated(|| {
        Lab::run(|lab| {
            let mut node = lab.leader(&Probe::register(&lab.registry).unwrap());
            node.failed(2, Rpc::AppendEntries, RpcError::Network);
            (0..80).for_each(|_| lab.beat(&mut node, &[]));
            assert!(lab.fired.contains("RaftNoQuorum"), "{:?}", lab.fired);
        });
    });
}

#[test]
fn a_commit_that_hangs_although_the_quorum_has_its_entries_ends_serving() {
    run_isolated(|| {
        Lab::run(|lab| {
            let mut node = lab.leader(&Probe::register(&lab.registry).unwrap());
            for index in 1..=50 {
                node.append_began(index..index + 1, 1);
                node.append_ended();
                [2, 3].into_iter().for_each(|peer| node.matched(peer, index));
                lab.beat(&mut node, &[2, 3]);
            }
            assert_eq!(lab.gauge("raft_serving"), 0.0);
        });
    });
}

#[test]
fn a_new_leader_whose_followers_confirm_nothing_has_no_replica_in_sync() {
    run_isolated(|| {
        // The leader appends after the log that it had, or replaces its end.
        for first in [101, 51] {
            Lab::run(|lab| {
                let mut node = lab.leader(&Probe::register(&lab.registry).unwrap());
                node.append_began(1..101, 1);
                node.append_ended();
                node.matched(2, 50);
                node.committed(50);
                node.set_role(2, Role::Leader);
                node.append_began(first..first + 2, 1);
                node.append_ended();
                (0..50).for_each(|_| lab.beat(&mut node, &[2, 3]));
                assert_eq!(["raft_serving", "raft_isr_size"].map(|it| lab.gauge(it)), [0.0, 1.0]);
            });
        }
    });
}

#[test]
fn a_leader_with_a_very_slow_log_still_misses_its_quorum() {
    run_isolated(|| {
        Lab::run(|lab| {
            let mut node = lab.leader(&Probe::register(&lab.registry).unwrap());
            for index in 1..=20 {
                node.tick();
                let up = if index <= 15 { &[2, 3][..] } else { &[] };
                for peer in [2, 3] {
                    node.sent(peer, Rpc::AppendEntries, 1);
                }
                node.append_began(index..index + 1, 1);
                lab.wait(1_000);
                node.append_ended();
                up.iter().for_each(|peer| node.answered(*peer, None));
            }
            assert!(lab.gauge("raft_quorum_absent_seconds") >= 4.0);
        });
    });
}
