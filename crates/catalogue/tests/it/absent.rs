//! Bundles that a program may have or not.

use tachometer_catalogue::raft::RaftMetrics;
use tachometer_engine::declare::Bundle;
use test_support::own_process;

#[test]
fn where_a_bundle_may_be_absent_nothing_fires_for_that() {
    own_process(|| {
        let names = |bundle: &Bundle| bundle.alerts().map(|alert| alert.name).collect::<Vec<_>>();
        let whole = RaftMetrics::declaration();
        let (all, left) = (names(&whole), names(&whole.clone().where_present()));
        assert!(all.contains(&"RaftDataAbsent") && !left.contains(&"RaftDataAbsent"));
        assert_eq!(left.len() + 1, all.len());
    });
}
