//! `Bundle::where_present` removes the alert for absent data, for systems that may not export the
//! bundle's metrics.

use tachometer_catalogue::raft::RaftMetrics;
use tachometer_engine::declare::Bundle;
use test_support::run_isolated;

#[test]
fn an_optional_bundle_has_no_absence_alert() {
    run_isolated(|| {
        let names = |bundle: &Bundle| bundle.alerts().map(|alert| alert.name).collect::<Vec<_>>();
        let raft = RaftMetrics::declaration();
        let all = names(&raft);
        let remaining = names(&raft.clone().where_present());
        assert!(all.contains(&"RaftDataAbsent") && !remaining.contains(&"RaftDataAbsent"));
        assert_eq!(remaining.len() + 1, all.len());
    });
}
