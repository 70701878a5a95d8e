//! Calls that are left out, repeated or unusual do no harm.

use super::Lab;
use std::time::Duration;
use tachometer::catalogue::raft::Rpc;
use tachometer::facade::consensus::{Probe, Role};
use test_support::run_isolated;

/// Runs a healthy node for 70 s, with a pause of 20 s, making only the calls whose bits are in `calls`.
fn run_with_calls(lab: &mut Lab, calls: u64, role: Role) {
    let makes = |call: u32| calls >> call & 1 == 1;
    let probe = Probe::register(&lab.registry).unwrap();
    let (mut node, writes) = (probe.start(1), makes(0).then(|| probe.writes()));
    let peers: &[u64] = if role == Role::Leader { &[2, 3] } else { &[] };
    if makes(1) {
        node.set_members(&[&[1, 2, 3]], &[]);
    }
    if makes(2) {
        node.set_log(1..1, 0);
    }
    for index in 1..=100 {
        if makes(3) {
            node.set_role(4, role);
        }
        if makes(4) {
            node.tick();
        }
        let write = writes.as_ref().map(|writes| writes.start());
        if makes(5) && role == Role::Leader {
            node.proposed(index..index + 1, Duration::ZERO);
        }
        let requests = Vec::from_iter(
            peers.iter().map(|it| makes(6).then(|| node.sent(*it, Rpc::AppendEntries, 1))),
        );
        if makes(7) {
            node.append_began(index..index + 1, 1);
            lab.wait(1);
            node.append_ended();
        }
        lab.wait(1);
        for (peer, request) in peers.iter().zip(requests) {
            if makes(8) {
                node.answered(*peer, request);
            }
            if makes(9) {
                node.matched(*peer, index);
            }
        }
        if makes(10) {
            node.committed(index);
        }
        if makes(11) {
            node.apply_began(index..index + 1);
            node.apply_ended(index);
        }
        write.into_iter().for_each(|write| write.succeeded(index));
        lab.wait(if index == 50 { 20_000 } else { 500 });
    }
}

#[test]
#[ignore = "slow"]
fn no_call_that_is_left_out_fires_an_alert() {
    run_isolated(|| {
        let mut random = test_support::random::Random::new(69);
        let single = (0..12).flat_map(|call| [1 << call, !(1 << call)]);
        for (number, calls) in single.chain((0..24).map(|_| random.next() >> 8)).enumerate() {
            let role = if number % 5 == 4 { Role::Follower(2) } else { Role::Leader };
            Lab::run(|lab| {
                run_with_calls(lab, calls, role);
                assert!(
                    lab.fired.is_empty(),
                    "{role:?} with {:012b}: {:?}",
                    calls & 0xfff,
                    lab.fired
                );
            });
        }
    });
}

#[test]
fn a_node_that_has_a_successor_does_not_disturb_it() {
    run_isolated(|| {
        Lab::run(|lab| {
            let probe = Probe::register(&lab.registry).unwrap();
            let mut old = lab.leader(&probe);
            let mut node = lab.leader(&probe);
            old.matched(2, 1);
            old.append_began(1..2, 1);
            drop(old);
            (0..150).for_each(|_| lab.beat(&mut node, &[2, 3]));
            lab.assert_fired(&[]);
            assert_eq!(["raft_serving", "raft_last_log_index"].map(|it| lab.gauge(it)), [1.0, 0.0]);
        });
    });
}

#[test]
fn index_0_and_huge_sizes_are_harmless() {
    run_isolated(|| {
        Lab::run(|lab| {
            let mut node = lab.leader(&Probe::register(&lab.registry).unwrap());
            node.apply_began(0..1);
            node.apply_ended(0);
            for index in 1..=3 {
                node.append_began(index..index + 1, 1 << 63);
                node.append_ended();
            }
            node.committed(3);
            (0..150).for_each(|_| lab.beat(&mut node, &[2, 3]));
            lab.assert_fired(&[]);
        });
    });
}

#[test]
#[ignore = "slow"]
fn only_the_latest_senders_that_are_not_members_keep_their_series() {
    run_isolated(|| {
        for calls in 0..8 {
            Lab::run(|lab| {
                let mut node = Probe::register(&lab.registry).unwrap().start(1);
                if calls & 1 > 0 {
                    node.set_members(&[&[1, 2, 3]], &[]);
                }
                node.received(2);
                for sender in 10..60 {
                    if calls & 2 > 0 {
                        node.set_role(sender, Role::Follower(sender));
                    }
                    node.received(sender);
                    if calls & 4 > 0 {
                        node.tick();
                    }
                    lab.wait(100);
                }
                lab.wait(2_000);
                let snapshot = lab.engine.refresh();
                let has_series = |peer: &u64| {
                    let labels = [("peer", &*peer.to_string())];
                    snapshot.counter_with("raft_append_entries_received_total", &labels) == Ok(1)
                };
                let kept = Vec::from_iter((10..60).filter(has_series));
                assert!(kept.len() <= 16 && kept.contains(&59), "{calls:03b}: {kept:?}");
                assert_eq!(has_series(&2), calls & 1 > 0, "{calls:03b}");
            });
        }
    });
}
