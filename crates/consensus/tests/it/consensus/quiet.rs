//! The collector skips most of its work for a group in which nothing happens, and exports the same.

use super::Lab;
use std::time::Duration;
use tachometer::catalogue::raft::Rpc;
use tachometer::facade::consensus::{Node, Probe, Role};
use test_support::random::Random;

fn act(node: &mut Node, action: u64, last: u64, step: u64) {
    match action {
        0 => {
            node.append_began(last..last + 1, 10 + step);
            node.append_ended();
        }
        1..=6 => node.matched(2 + action % 2, last),
        7 => node.committed(last),
        8 => node.set_applied(last),
        9 => node.set_log(last..last + 1, last),
        10 => node.idle(),
        11 => node.set_role(
            step,
            [Role::Leader, Role::Leader, Role::Follower(2), Role::Leaderless][step as usize % 4],
        ),
        12 => node.received(2 + step % 3),
        13..=16 => _ = node.sent(2 + action % 2, Rpc::AppendEntries, 0),
        17..=22 => node.answered(2 + action % 2, None),
        23..=25 => {
            [2, 3].into_iter().for_each(|peer| node.accepted(peer, None, last));
            node.committed(last);
            node.idle();
        }
        26..=29 => node.tick(),
        _ => {}
    }
}

#[test]
#[ignore = "slow"]
fn a_settled_group_exports_what_a_full_update_would() {
    test_support::run_isolated(|| {
        Lab::run(|lab| {
            let registries = [(); 2].map(|()| tachometer::Registry::new());
            let engines = registries
                .each_ref()
                .map(|it| test_support::manual_engine_with_clock(it, &lab.clock));
            let probes = registries.each_ref().map(|it| Probe::register(it).unwrap());
            let (mut nodes, mut write) = (probes.each_ref().map(|it| it.start(1)), None);
            // A probe that has shared its scope skips nothing.
            drop(Probe::register(&registries[1]).unwrap());
            nodes.iter_mut().for_each(|node| node.set_members(&[&[1, 2, 3]], &[]));
            let (mut random, mut last, mut rests_until) = (Random::new(1), 0, 0);
            for step in 1..=2_000 {
                let action = if step < rests_until { u64::MAX } else { random.below(32) };
                match action {
                    10 | 23..=25 => rests_until = step + random.below(16),
                    30 => write = Some(probes.each_ref().map(|it| it.writes().start())),
                    31 => {
                        let _failing = probes.each_ref().map(|it| it.writes().start());
                        lab.clock.advance(Duration::from_millis(5));
                    }
                    0..=9 => drop(write.take()),
                    _ => {}
                }
                last += u64::from(action == 0);
                nodes.iter_mut().for_each(|node| act(node, action, last, step));
                lab.clock.advance(Duration::from_millis(1_100));
                let [settled, full] = engines.each_ref().map(|engine| {
                    let snapshot = engine.refresh();
                    let series = snapshot.series().filter(|it| {
                        it.definition.name.starts_with("raft_")
                            && it.definition.kind != tachometer::Kind::Histogram
                    });
                    Vec::from_iter(
                        series.map(|it| format!("{} {:?}", it.definition.name, it.value)),
                    )
                });
                assert_eq!(settled.len(), full.len(), "step {step}");
                assert_eq!(settled.iter().zip(&full).find(|(a, b)| a != b), None, "step {step}");
            }
        });
    });
}
