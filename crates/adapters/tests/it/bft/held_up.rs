//! A node that is held up itself accuses nobody.

use super::changes::spend;
use super::{Chain, Fault, small};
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
