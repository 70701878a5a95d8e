//! Faults around a change of the node itself: an epoch, a restart, a pause or a lack of CPU time.

use super::calls::{TIMEOUT, succeed};
use super::{Chain, Fault, Setup, pages, small};
use std::collections::BTreeSet;
use tachometer::Unit;
use tachometer::catalogue::hotstuff2::ByzantineBehavior;
use tachometer::facade::consensus::Validator;
use test_support::run_isolated;

fn begin_epoch(chain: &mut Chain, own_power: u64) {
    chain.nodes[0].set_validators([("v0", own_power), ("v1", 30), ("v2", 20), ("v3", 20)]);
}

fn page(chain: &Chain) -> String {
    chain.firing().into_iter().find(|it| it.is_page).expect("a page").sentence
}

/// Runs for `seconds`, in each of which the process spends `share` of the time as `metric` says.
pub fn spend(chain: &mut Chain, metric: &str, share: f64, seconds: u32) {
    let name = format!("process_{metric}_seconds_total");
    let time = chain.engine.registry().metric(&name, "Time.").unit(Unit::Nanoseconds);
    let time = time.counter().unwrap();
    for _ in 0..seconds {
        time.add((share * 1e9) as u64);
        chain.run_for(1_000);
    }
}

#[test]
fn a_validator_that_regains_its_power_starts_afresh() {
    run_isolated(|| {
        Chain::run(Setup { block_ms: 3_000, timeout_ms: 6_000, ..small(1) }, |chain| {
            chain.faults[0] = Fault::NoVotes;
            chain.run_for(20_000);
            assert!(page(chain).starts_with("Validator v0 does not vote"));
            begin_epoch(chain, 0);
            chain.run_for(5_000);
            begin_epoch(chain, 30);
            chain.faults[0] = Fault::None;
            assert_eq!(chain.run_for(10_000), []);
        });
    });
}

#[test]
fn heights_may_restart_with_the_views() {
    run_isolated(|| {
        Chain::run(small(1), |chain| {
            succeed(&mut chain.nodes[0], 1_000, &[0, 1, 2, 3]);
            begin_epoch(chain, 30);
            assert_eq!(chain.run_for(12_000), []);
        });
    });
}

#[test]
fn the_views_before_a_replayed_log_are_not_missed() {
    run_isolated(|| {
        Chain::run(small(1), |chain| {
            chain.nodes[0].view_began(1, 1, TIMEOUT);
            (500..505).for_each(|view| succeed(&mut chain.nodes[0], view, &[0, 1, 2, 3]));
            chain.wait(2_000);
            assert_eq!(
                chain.engine.refresh().counter("hotstuff_validator_missed_votes_total"),
                Ok(0)
            );
        });
    });
}

#[test]
fn a_node_that_starts_in_a_halt_pages_unless_the_chain_is_new() {
    run_isolated(|| {
        for age_ms in [0, 2_000] {
            Chain::run(small(1), |chain| {
                chain.run_for(age_ms);
                chain.faults[2..].fill(Fault::Gone);
                restart(chain);
                let cause = pages(&chain.run_for(10_000)).next().map(|it| it.1.cause.clone());
                assert_eq!(cause.as_deref(), (age_ms > 0).then_some("absent"));
            });
        }
    });
}

#[test]
fn a_leader_blocks_commits_only_if_its_views_alone_break_the_pipeline() {
    run_isolated(|| {
        // Validator 3 fails one view in each `period`.
        for (period, do_all_fail, is_blamed) in
            [(3, false, true), (3, true, false), (6, false, false)]
        {
            Chain::run(small(1), |chain| {
                succeed(&mut chain.nodes[0], 1, &[0, 1, 2]);
                // The commit is overdue before the first failure.
                chain.wait(8_000);
                for view in 2..60 {
                    let node = &mut chain.nodes[0];
                    let leader = if view % period == 0 { 3 } else { 1 };
                    node.view_began(view, leader, TIMEOUT);
                    if leader != 3 {
                        (0..3).for_each(|id| node.voted(view, id));
                    }
                    if leader == 3 || do_all_fail {
                        (0..3).for_each(|id| node.voted_to_skip(view, id));
                    }
                    chain.wait(100);
                }
                chain.wait(1_000);
                assert_eq!(page(chain).contains("v3"), is_blamed, "{period}: {}", page(chain));
            });
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_process_that_does_not_run_explains_its_misses() {
    run_isolated(|| {
        for (metric, sentence) in [
            ("cpu_wait", "Validator v0 is starved of CPU: in each second"),
            ("cgroup_cpu_throttled", "Validator v0 is starved of CPU: its CPU limit"),
            ("paused", "Validator v0 is being paused"),
        ] {
            Chain::run(small(1), |chain| {
                chain.faults[0] = Fault::NoVotes;
                spend(chain, metric, 0.8, 15);
                assert!(page(chain).starts_with(sentence), "{}", page(chain));
            });
        }
    });
}

#[test]
fn a_past_pause_does_not_hide_a_violation() {
    run_isolated(|| {
        Chain::run(small(1), |chain| {
            spend(chain, "paused", 0.9, 15);
            chain.run_for(20_000);
            chain.nodes[0].misbehaved(0, ByzantineBehavior::Equivocation);
            chain.run_for(6_000);
            assert_eq!(page(chain), "Validator v0 has violated the protocol: equivocation.");
        });
    });
}

fn restart(chain: &mut Chain) {
    chain.nodes.clear();
    let scope = chain.engine.registry().scope([("replica", "v0")]).unwrap();
    chain.nodes.push(Validator::register(&scope, "v0").unwrap());
    begin_epoch(chain, 30);
}

#[test]
#[ignore = "slow"]
fn a_stored_height_or_further_restarts_do_not_hide_a_halt() {
    run_isolated(|| {
        for (alive, lives, life_ms) in [(2, 1, 10_000), (1, 5, 30_000)] {
            Chain::run(small(1), |chain| {
                chain.run_for(2_000);
                chain.faults[alive..].fill(Fault::Gone);
                for _ in 0..lives {
                    restart(chain);
                    chain.nodes[0].committed(5);
                    chain.run_for(life_ms);
                }
                assert!(chain.firing().iter().any(|it| it.is_page), "{alive} alive");
            });
        }
    });
}

#[test]
#[ignore = "slow"]
fn misses_count_on_a_chain_that_idles_between_its_blocks() {
    run_isolated(|| {
        for enters_next in [0, 1] {
            Chain::run(small(1), |chain| {
                for view in 1..10 {
                    succeed(&mut chain.nodes[0], view, &[1, 2, 3]);
                    chain.nodes[0].view_began(view + enters_next, 1, TIMEOUT);
                    chain.nodes[0].idle();
                    chain.nodes[0].view_began(view, 1, TIMEOUT);
                    chain.wait(10_000);
                }
                assert!(page(chain).starts_with("Validator v0 does not vote"), "{}", page(chain));
                assert!(chain.engine.refresh().gauge("hotstuff_stalled_seconds").unwrap().is_nan());
            });
        }
    });
}

#[test]
fn heights_restart_after_an_idle_time_and_the_last_commits_of_an_epoch() {
    run_isolated(|| {
        Chain::run(small(1), |chain| {
            succeed(&mut chain.nodes[0], 1_000, &[0, 1, 2, 3]);
            chain.nodes[0].idle();
            begin_epoch(chain, 30);
            chain.nodes[0].view_began(1, 1, TIMEOUT);
            [1_000, 1_001, 1, 2, 1, 3].into_iter().for_each(|it| chain.nodes[0].committed(it));
            assert_eq!(chain.engine.refresh().counter("hotstuff_blocks_committed_total"), Ok(5));
        });
    });
}

#[test]
fn an_old_commit_is_ignored_if_only_the_views_have_restarted() {
    run_isolated(|| {
        Chain::run(small(1), |chain| {
            succeed(&mut chain.nodes[0], 100, &[0, 1, 2, 3]);
            begin_epoch(chain, 30);
            for view in 1..=200 {
                chain.nodes[0].view_began(view, 1, TIMEOUT);
                [100 + view, 99].into_iter().for_each(|it| chain.nodes[0].committed(it));
            }
            assert_eq!(chain.engine.refresh().counter("hotstuff_blocks_committed_total"), Ok(201));
        });
    });
}

#[test]
fn a_late_proposal_is_the_fault_of_its_leader_and_not_of_those_who_skip() {
    run_isolated(|| {
        Chain::run(small(1), |chain| {
            for view in 1..60 {
                let node = &mut chain.nodes[0];
                node.view_began(view, if view % 3 == 0 { 3 } else { 1 }, TIMEOUT);
                if view % 3 == 0 {
                    (2..4).for_each(|id| node.voted(view, id));
                    node.view_failed(view);
                    (0..4).for_each(|id| node.voted_to_skip(view, id));
                    node.proposed(view);
                } else {
                    succeed(node, view, &[0, 1, 2, 3]);
                }
                chain.wait(300);
            }
            let named = BTreeSet::from_iter(chain.firing().into_iter().flat_map(|it| it.named));
            assert_eq!(named, BTreeSet::from([3]));
        });
    });
}
