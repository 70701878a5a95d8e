//! The alerts and the diagnosis of BFT chains, in a seeded simulation.

mod calls;
mod chain;
mod changes;
mod duties;
mod held_up;
mod messages;

use chain::{Chain, Fault, Seen, Setup};
use std::collections::BTreeSet;
use tachometer::catalogue::hotstuff2::{ByzantineBehavior, SafetyViolation};
use test_support::{random::Random, run_isolated};

fn setup(seed: u64, count: usize, block_ms: u64, votes_to_all: bool, visible: usize) -> Setup {
    let mut random = Random::new(seed);
    // None of four validators may have a third of the power.
    let power = |_| if count == 4 { 20 + random.below(9) } else { 1 + random.below(10).pow(2) };
    let (powers, timeout_ms) = ((0..count).map(power).collect(), (2 * block_ms).max(1_000));
    Setup {
        seed,
        powers,
        block_ms,
        timeout_ms,
        votes_to_all,
        draws_leaders: count > 4 && seed % 2 == 1,
        visible,
    }
}

fn small(visible: usize) -> Setup {
    Setup { powers: vec![30, 30, 20, 20], ..setup(1, 4, 200, true, visible) }
}

fn named(log: &[(u64, Seen)]) -> BTreeSet<usize> {
    log.iter().flat_map(|(_, seen)| seen.named.clone()).collect()
}

fn pages(log: &[(u64, Seen)]) -> impl Iterator<Item = &(u64, Seen)> {
    log.iter().filter(|(_, seen)| seen.is_page)
}

/// Runs a healthy chain, halts it, lets it recover, and then stops one validator.
fn life_cycle(chain: &mut Chain) {
    let setup = chain.setup.clone();
    let (count, limit_ms) = (setup.powers.len(), (10 * setup.block_ms).max(10_000));
    let log = chain.run_for(3 * limit_ms);
    assert_eq!((pages(&log).next(), named(&log).first()), (None, None), "{setup:?}");

    let (mut up, mut gone) = (Vec::from_iter(0..count), BTreeSet::new());
    while chain.is_quorum(&up) {
        gone.insert(up.remove(1 + chain.random.below(up.len() as u64 - 1) as usize));
    }
    gone.iter().for_each(|id| chain.faults[*id] = Fault::Gone);
    let log = chain.run_for(3 * limit_ms / 2);
    let (paged_ms, page) = pages(&log).next().unwrap_or_else(|| panic!("no page: {setup:?}"));
    assert!(
        paged_ms - chain.committed_ms <= limit_ms,
        "{paged_ms} after {}: {setup:?}",
        chain.committed_ms
    );
    assert_eq!(pages(&log).count() as u64, (chain.now_ms - paged_ms) / 1_000 + 1, "{setup:?}");
    assert!(named(&log).is_subset(&gone), "{:?}: {setup:?}", named(&log));
    if setup.visible > 0 {
        assert_eq!((&*page.cause, named(&log)), ("absent", gone.clone()), "{page:?}: {setup:?}");
    }

    chain.faults.fill(Fault::None);
    assert!(named(&chain.run_for(limit_ms * 3 / 4)).is_subset(&gone), "{setup:?}");
    assert_eq!(chain.firing().iter().find(|it| it.is_page), None, "{setup:?}");

    // Where votes go to the next leader, absence shows only in this node's or the validator's turns.
    let views = if setup.votes_to_all { 20 } else { 8 * count as u64 };
    let needed_ms = views * setup.block_ms + 35_000;
    let dead = (1..count).max_by_key(|id| setup.powers[*id]).unwrap();
    chain.faults[dead] = Fault::Gone;
    let log = chain.run_for(if needed_ms <= 250_000 { needed_ms } else { limit_ms });
    if setup.visible > 0 {
        assert_eq!(pages(&log).next(), None, "{setup:?}");
        assert!(named(&log).iter().all(|id| *id == dead), "{:?}: {setup:?}", named(&log));
    } else {
        // The counters alone show neither a view's timeout, nor at once who is back.
        assert!(setup.block_ms > 1_000 || pages(&log).next().is_none(), "{setup:?}");
        assert!(named(&log).iter().all(|id| *id == dead || gone.contains(id)), "{setup:?}");
    }
    let can_show = needed_ms <= 250_000 && (setup.visible > 0 || setup.votes_to_all);
    assert!(!can_show || named(&log).contains(&dead), "{setup:?}");
}

#[test]
#[ignore = "slow"]
fn only_a_halt_pages_and_only_absent_validators_are_named() {
    run_isolated(|| {
        let chains = [(4, 10_000, false), (50, 50, false), (4, 1_000, true)];
        for (seed, (count, block_ms, votes_to_all)) in (0..).zip(chains) {
            for visible in [1, 0] {
                Chain::run(setup(seed, count, block_ms, votes_to_all, visible), life_cycle);
            }
        }
    });
}

#[test]
#[ignore = "slow"]
fn every_size_block_time_and_route_of_votes() {
    run_isolated(|| {
        let mut random = Random::new(std::env::var("SEED").map_or(1, |it| it.parse().unwrap()));
        for count in [4, 50, 200] {
            for block_ms in [50, 200 + random.below(3_000), 10_000] {
                for (votes_to_all, visible) in [(true, 1), (false, 1), (random.below(2) == 0, 0)] {
                    Chain::run(
                        setup(random.next(), count, block_ms, votes_to_all, visible),
                        life_cycle,
                    );
                }
            }
        }
    });
}

#[test]
#[ignore = "slow"]
fn each_fault_has_its_sentence() {
    use Fault::*;
    let halt = "s: validators v2 and v3, with 40 % of the power, do not vote.";
    // The visible nodes, the faulty ones, whether that pages, the cause, and a part of the sentence.
    type Case<'a> = (usize, &'a [usize], Fault, bool, &'a str, &'a str);
    let cases: [Case<'_>; 15] = [
        (1, &[2, 3], Gone, true, "absent", halt),
        (2, &[2, 3], NoVotes, true, "absent", halt),
        (4, &[2, 3], Gone, true, "absent", halt),
        (
            1,
            &[3],
            Gone,
            false,
            "absent",
            "it has 20 % of the power, and the chain has 13 % to spare.",
        ),
        (1, &[3], NoVotes, false, "absent", "Validator v3 does not vote"),
        (1, &[3], NoProposals, false, "absent", "Validator v3 misses its proposals"),
        (1, &[0], NoVotes, true, "unknown", "Validator v0 does not vote"),
        (1, &[0], NoFinalVote, true, "unknown", "Validator v0 does not vote"),
        (1, &[3], NoFinalVote, false, "absent", "Validator v3 does not vote"),
        (1, &[0], NoProposals, true, "unknown", "Validator v0 misses its proposals"),
        (1, &[0], SlowDisk, true, "disk", "ms; it does not vote."),
        (1, &[0], StuckLoop, true, "stuck_loop", "Validator v0 has a stopped loop"),
        (4, &[0], StuckLoop, true, "stuck_loop", "Validator v0 has a stopped loop"),
        (1, &[0], Gone, true, "network", "Validator v0 hears from no other validator"),
        (4, &[0], Gone, true, "network", "Validator v0 is cut off from the other validators"),
    ];
    run_isolated(|| {
        for (case, votes_to_all) in cases.iter().flat_map(|it| [(it, true), (it, false)]) {
            let &(visible, faulty, fault, is_page, cause, text) = case;
            Chain::run(Setup { votes_to_all, ..small(visible) }, |chain| {
                assert_eq!(chain.run_for(5_000), []);
                faulty.iter().for_each(|id| chain.faults[*id] = fault);
                let mut log = chain.run_for(20_000);
                let firing = chain.firing();
                let context = format!("{case:?}, {votes_to_all}: {firing:#?}");
                let is_right = |it: &Seen| {
                    it.is_page == is_page && it.cause == cause && it.sentence.contains(text)
                };
                assert!(firing.iter().any(is_right), "{context}");
                chain.faults.fill(None);
                log.extend(chain.run_for(8_000));
                assert_eq!(pages(&log).next().is_some(), is_page, "{context}");
                assert_eq!(Vec::from_iter(named(&log)), faulty, "{context}");
                assert_eq!(
                    log.iter().any(|it| it.1.sentence.contains("halted")),
                    text == halt,
                    "{context}"
                );
                assert_eq!(chain.firing().iter().find(|it| it.is_page), Option::None, "{context}");
            });
        }
    });
}

#[test]
fn no_alert_outlasts_a_halt_by_minutes() {
    run_isolated(|| {
        Chain::run(small(1), |chain| {
            chain.run_for(2_000);
            chain.faults[2..].fill(Fault::Gone);
            chain.run_for(20_000);
            assert!(chain.firing().iter().any(|it| it.name == "HotStuffLivenessTimeouts"));
            chain.faults.fill(Fault::None);
            chain.run_for(35_000);
            assert_eq!(chain.firing(), []);
        });
    });
}

#[test]
#[ignore = "slow"]
fn the_long_timeouts_of_dead_leaders_are_no_halt() {
    run_isolated(|| {
        Chain::run(Setup { timeout_ms: 20_000, ..setup(2, 50, 50, false, 1) }, |chain| {
            chain.faults[10..13].fill(Fault::Gone);
            let log = chain.run_for(170_000);
            assert_eq!((pages(&log).next(), named(&log)), (None, [10, 11, 12].into()));
        });
    });
}

#[test]
#[ignore = "slow"]
fn the_bundles_alone_show_missing_votes_and_proposals() {
    run_isolated(|| {
        for (count, id, fault, seconds, alert) in [
            (1_000, 999, Fault::Gone, 8, "HotStuffPeerSilent"),
            (7, 5, Fault::NoVotes, 35, "HotStuffVotesMissing"),
            (7, 5, Fault::NoProposals, 65, "HotStuffProposalsMissing"),
            (7, 0, Fault::NoVotes, 20, "HotStuffOwnVotesMissing"),
        ] {
            Chain::run(Setup { powers: vec![1; count], ..small(0) }, |chain| {
                assert_eq!(chain.run_for(1_000 * seconds), []);
                chain.faults[id] = fault;
                let log = chain.run_for(1_000 * seconds);
                assert!(log.iter().any(|it| it.1.name == alert), "{alert}: {log:?}");
                assert_eq!(pages(&log).next().is_some(), id == 0, "{alert}");
                assert_eq!(named(&log), BTreeSet::from_iter((id > 0).then_some(id)), "{alert}");
            });
        }
    });
}

#[test]
#[ignore = "slow"]
fn violations_and_a_stopped_node_are_reported_and_an_idle_chain_is_not() {
    type Case = (fn(&mut Chain), bool, &'static str);
    let cases: [Case; 4] = [
        (
            |it| it.nodes[0].misbehaved(2, ByzantineBehavior::Equivocation),
            false,
            "Validator v2 has violated the protocol: equivocation.",
        ),
        (
            |it| it.nodes[0].misbehaved(0, ByzantineBehavior::Equivocation),
            true,
            "Validator v0 has violated the protocol: equivocation.",
        ),
        (
            |it| it.nodes[0].safety_violated(SafetyViolation::ConflictingCommit),
            true,
            "Safety was violated: validator v0 has proof of a conflicting commit.",
        ),
        (
            |it| it.nodes.clear(),
            true,
            "Validator v0 is down: its process is running, but its consensus is not.",
        ),
    ];
    run_isolated(|| {
        for (event, is_page, sentence) in cases {
            Chain::run(small(1), |chain| {
                chain.run_for(2_000);
                chain.nodes[0].idle();
                chain.wait(12_000);
                assert_eq!(chain.run_for(2_000), []);
                event(chain);
                let log = chain.run_for(6_000);
                let sentences = BTreeSet::from_iter(log.iter().map(|it| &*it.1.sentence));
                assert_eq!((sentences, pages(&log).next().is_some()), ([sentence].into(), is_page));
            });
        }
    });
}
