//! A validator that had voting power must still have it, keep up with its peers, and cast its final vote.

use super::{Chain, Fault, pages, small};
use test_support::run_isolated;

fn page(chain: &Chain) -> String {
    chain.firing().into_iter().find(|alert| alert.is_page).expect("a page").sentence
}

/// Begins an epoch in which the first position has this name and power.
fn set_power(chain: &mut Chain, name: &str, power: u64) {
    chain.nodes[0].set_validators([(name, power), ("v1", 30), ("v2", 20), ("v3", 20)]);
}

#[test]
#[ignore = "slow"]
fn a_jailed_validator_pages_until_it_is_back() {
    run_isolated(|| {
        for (name, power) in [("v0", 0), ("successor", 30)] {
            Chain::run(small(1), |chain| {
                chain.faults[0] = Fault::NoVotes;
                chain.run_for(10_000);
                assert!(page(chain).starts_with("Validator v0 does not vote"), "{}", page(chain));

                set_power(chain, name, power);
                chain.faults[0] = Fault::None;
                let jailed_ms = chain.now_ms;
                let log = chain.run_for(30_000);
                assert_eq!(pages(&log).count() as u64, chain.now_ms / 1_000 - jailed_ms / 1_000);
                assert!(
                    page(chain).starts_with("Validator v0 has lost its seat"),
                    "{}",
                    page(chain)
                );

                set_power(chain, "v0", 30);
                chain.run_for(3_000);
                assert_eq!(pages(&chain.run_for(10_000)).next(), None);
            });
        }
    });
}

#[test]
fn a_validator_that_catches_up_too_slowly_pages_until_it_has_caught_up() {
    run_isolated(|| {
        Chain::run(small(2), |chain| {
            assert_eq!(chain.run_for(25_000), []);
            chain.faults[0] = Fault::CatchesUp;
            chain.run_for(45_000);
            let sentence = page(chain);
            let end = "blocks behind validator v1, and the evidence does not show why.";
            assert!(
                sentence.starts_with("Validator v0 is ") && sentence.ends_with(end),
                "{sentence}"
            );

            chain.faults[0] = Fault::None;
            chain.run_for(8_000);
            assert_eq!(pages(&chain.run_for(10_000)).next(), None);
        });
    });
}
