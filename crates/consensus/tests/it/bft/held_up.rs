//! A node that is held up itself accuses nobody.

use super::calls::{TIMEOUT, succeed};
use super::changes::spend;
use super::{Chain, Fault, small};
use std::collections::BTreeSet;
use test_support::run_isolated;

#[test]
fn a_node_that_barely_runs_blames_itself_for_the_votes_that_it_lacks() {
    run_isolated(|| {
        for (metric, cause) in [("cpu_wait", "cpu"), ("paused", "paused")] {
            Chain::run(small(1), |chain| {
                chain.run_for(2_000);
                chain.faults[2..].fill(Fault::Gone);
                spend(chain, metric, 0.8, 20);
                let firing = chain.firing();
                let page = firing.iter().find(|alert| alert.is_page).expect("a page");
                assert_eq!(page.cause, cause, "{page:?}");
                assert!(page.sentence.contains("; it has committed nothing for"), "{page:?}");
                assert!(firing.iter().all(|alert| alert.cause != "absent"), "{firing:#?}");
            });
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_node_with_a_slow_disk_names_nobody_else_until_its_disk_is_fast() {
    run_isolated(|| {
        Chain::run(small(1), |chain| {
            (1..=5).for_each(|view| succeed(&mut chain.nodes[0], view, &[0, 1, 2, 3]));
            chain.nodes[0].view_began(6, 0, 3 * TIMEOUT);
            for turn in 0..20 {
                chain.nodes[0].append_began();
                chain.wait(900);
                chain.nodes[0].append_ended();
                if turn == 3 {
                    chain.nodes[0].view_failed(6);
                    (0..2).for_each(|id| chain.nodes[0].voted_to_skip(6, id));
                }
            }
            let firing = chain.firing();
            let page = firing.iter().find(|alert| alert.is_page).expect("a page");
            assert_eq!(page.cause, "disk", "{page:?}");
            assert!(
                firing.iter().all(|alert| alert.named.iter().all(|id| *id == 0)),
                "{firing:#?}"
            );

            chain.wait(130_000);
            let page = chain.firing().into_iter().find(|alert| alert.is_page).expect("a page");
            assert_eq!((&*page.cause, &page.named), ("absent", &BTreeSet::from([2, 3])));
        });
    });
}

#[test]
#[ignore = "slow"]
fn an_execution_is_slow_only_for_the_timeout_of_the_views() {
    run_isolated(|| {
        for (execution_ms, cause) in [(400, "unknown"), (3_000, "state_machine")] {
            Chain::run(small(1), |chain| {
                for view in 1..=20 {
                    let node = &mut chain.nodes[0];
                    node.view_began(view, 1, 5 * TIMEOUT);
                    (1..4).for_each(|id| node.voted(view, id));
                    node.committed(view);
                    node.apply_began();
                    chain.wait(execution_ms);
                    chain.nodes[0].apply_ended();
                    chain.wait(1_000);
                }
                let page = chain.firing().into_iter().find(|alert| alert.is_page).expect("a page");
                assert_eq!(page.cause, cause, "{page:?}");
            });
        }
    });
}

#[test]
#[ignore = "slow"]
fn storage_warns_only_if_it_is_slow_for_the_timeout_of_the_views() {
    run_isolated(|| {
        for (write_ms, execution_ms, warns) in
            [(300, 400, false), (1_500, 400, true), (300, 2_800, true)]
        {
            Chain::run(small(1), |chain| {
                for view in 1..=25 {
                    let node = &mut chain.nodes[0];
                    node.tick();
                    node.view_began(view, 1, 5 * TIMEOUT);
                    node.proposed(view);
                    (0..4).for_each(|id| node.voted(view, id));
                    node.certified(view, 0..4);
                    node.committed(view);
                    node.append_began();
                    chain.wait(write_ms);
                    chain.nodes[0].append_ended();
                    chain.nodes[0].apply_began();
                    chain.wait(execution_ms);
                    chain.nodes[0].apply_ended();
                    chain.wait(500);
                }
                let firing = chain.firing();
                assert_eq!(!firing.is_empty(), warns, "{write_ms}, {execution_ms}: {firing:#?}");
            });
        }
    });
}
