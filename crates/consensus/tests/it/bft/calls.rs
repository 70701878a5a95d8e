//! What single calls of a `Validator` count.

use super::{Chain, small};
use std::time::Duration;
use tachometer::Registry;
use tachometer::facade::consensus::Validator;
use tachometer_support::sync::locks_taken;
use test_support::counting::allocations;
use test_support::{random::Random, run_isolated};

pub const TIMEOUT: Duration = Duration::from_secs(1);

pub fn succeed(node: &mut Validator, view: u64, voters: &[usize]) {
    node.view_began(view, voters[0], TIMEOUT);
    node.proposed(view);
    voters.iter().for_each(|voter| node.voted(view, *voter));
    node.certified(view, voters.iter().copied());
    node.committed(view);
}

#[test]
fn misses_follow_names_through_epochs() {
    run_isolated(|| {
        Chain::run(small(1), |chain| {
            let node = &mut chain.nodes[0];
            (1..=5).for_each(|view| succeed(node, view, &[0, 1, 2]));
            node.view_began(6, 3, TIMEOUT);
            node.view_failed(6);
            node.set_validators([("v3", 1), ("new", 1), ("v2", 5), ("v1", 5), ("v0", 5)]);
            (7..=8).for_each(|view| succeed(node, view, &[2, 3, 4]));
            // This node skips 991 views.
            (1_000..1_003).for_each(|view| succeed(node, view, &[0, 1, 2, 3, 4]));
            chain.wait(2_000);
            let snapshot = chain.engine.refresh();
            let missed = |duty: &str| {
                let name = format!("hotstuff_validator_missed_{duty}_total");
                ["v0", "v1", "v3", "new"]
                    .map(|it| snapshot.counter_with(&name, &[("validator", it)]).unwrap())
            };
            assert_eq!((missed("votes"), missed("proposals")), ([991, 0, 7, 2], [0, 0, 1, 0]));
            let counts = [
                "blocks_committed",
                "blocks_proposed",
                "quorum_certificates",
                "votes_sent",
                "view_changes",
            ];
            assert_eq!(
                counts.map(|it| snapshot.counter(&format!("hotstuff_{it}_total")).unwrap()),
                [10, 5, 10, 10, 2]
            );
        });
    });
}

#[test]
fn prevotes_show_who_is_left_in_a_halt() {
    run_isolated(|| {
        Chain::run(small(1), |chain| {
            let node = &mut chain.nodes[0];
            succeed(node, 1, &[0, 1, 2, 3]);
            node.view_began(2, 1, TIMEOUT);
            (0..2).for_each(|id| node.prevoted(2, id));
            chain.wait(12_000);
            let page = chain.firing().into_iter().find(|alert| alert.is_page).expect("a page");
            assert!(
                page.sentence.ends_with("v2 and v3, with 40 % of the power, do not vote."),
                "{page:?}"
            );
        });
    });
}

#[test]
fn calls_neither_lock_nor_allocate() {
    run_isolated(|| {
        Chain::run(small(1), |chain| {
            let node = &mut chain.nodes[0];
            for round in 0..1_000 {
                chain.clock.advance(TIMEOUT);
                let locks = locks_taken();
                let allocated = allocations(|| {
                    node.tick();
                    node.append_began();
                    node.append_ended();
                    succeed(node, 2 * round, &[0, 1, 2]);
                    node.apply_began();
                    node.apply_ended();
                    node.view_began(2 * round + 1, 3, TIMEOUT);
                    node.view_failed(2 * round + 1);
                    (0..3).for_each(|id| node.voted_to_skip(2 * round + 1, id));
                });
                assert!(round < 4 || (allocated, locks_taken()) == (0, locks), "round {round}");
            }
        });
    });
}

#[test]
fn rounds_fail_within_their_height_and_get_their_late_votes() {
    run_isolated(|| {
        Chain::run(small(1), |chain| {
            let node = &mut chain.nodes[0];
            for height in 100..110 {
                // The first round of each even height has no proposal.
                let last_round = u64::from(height % 2 == 0);
                node.round_began(height, 0, if last_round == 1 { 3 } else { 1 }, TIMEOUT);
                node.round_began(height, last_round, 1, TIMEOUT);
                node.round_began(height - 1, 0, 1, TIMEOUT);
                let (view, previous) =
                    (node.view_of(height, last_round), node.view_of(height - 1, 1 - last_round));
                (0..3).for_each(|id| node.voted(view, id));
                node.voted(previous, 3);
                node.committed(height);
            }
            chain.wait(2_000);
            let snapshot = chain.engine.refresh();
            let counts = ["view_changes", "validator_missed_votes", "validator_missed_proposals"];
            assert_eq!(
                counts.map(|name| snapshot.counter(&format!("hotstuff_{name}_total")).unwrap()),
                [5, 0, 5]
            );
        });
    });
}

#[test]
fn no_order_of_calls_panics() {
    let (mut node, mut random) =
        (Validator::register(&Registry::new(), 0).unwrap(), Random::new(1));
    for _ in 0..50_000 {
        let view = [random.below(8), random.below(400), u64::MAX - random.below(3)]
            [random.below(3) as usize];
        let id = random.below(6) as usize;
        match random.below(12) {
            0 => node.set_validators((0..id).map(|it| (it % 4, view))),
            1 => node.view_failed(view),
            2 => node.proposed(view),
            3 => node.voted(view, id),
            4 => node.voted_to_skip(view, id),
            5 => node.certified(view, 0..id),
            6 => node.committed(view),
            7 => node.tick(),
            8 => node.idle(),
            9 => node.round_began(view, view % 3, id, TIMEOUT),
            _ => node.view_began(view, id, Duration::from_secs(view)),
        }
    }
}

#[test]
fn a_node_that_unregisters_fires_nothing() {
    run_isolated(|| {
        Chain::run(small(1), |chain| {
            chain.run_for(25_000);
            chain.nodes.remove(0).unregister();
            assert_eq!(chain.run_for(20_000), []);
        });
    });
}

#[test]
fn a_node_that_enters_each_view_and_only_commits_does_not_vote() {
    run_isolated(|| {
        for votes in [true, false] {
            Chain::run(small(1), |chain| {
                for view in 1..15 {
                    chain.nodes[0].view_began(view, 1, 3 * TIMEOUT);
                    if votes {
                        chain.nodes[0].voted(view, 0);
                    }
                    chain.wait(1_000);
                    chain.nodes[0].committed(view);
                }
                assert_eq!(chain.firing().iter().any(|alert| alert.is_page), !votes);
            });
        }
    });
}

#[test]
fn a_node_that_commits_without_entering_views_does_not_vote() {
    run_isolated(|| {
        Chain::run(small(1), |chain| {
            succeed(&mut chain.nodes[0], 1, &[0, 1, 2]);
            for height in 2..17 {
                chain.nodes[0].committed(height);
                chain.wait(1_000);
            }
            let page = chain.firing().into_iter().find(|it| it.is_page).unwrap();
            assert!(page.sentence.starts_with("Validator v0 does not vote"), "{page:?}");
        });
    });
}
