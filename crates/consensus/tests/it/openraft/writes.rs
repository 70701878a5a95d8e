//! Tests that writes count as errors if the client cancels them, and never outnumber the commits.

use super::TIMEOUT;
use super::network::Switchboard;
use super::store::{Log, Machine, Types};
use crate::orders::assert_openraft_in_order;
use openraft::{Config, Raft};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tachometer::Registry;
use tachometer::facade::openraft::Probe;
use test_support::manual_engine;

#[tokio::test]
async fn writes_that_time_out_are_errors() {
    let registry = Registry::new();
    let switchboard = Switchboard::default();
    let mut nodes = Vec::new();
    let engine = manual_engine(&registry);
    for id in 1..=2 {
        let scope = registry.scope([("replica", id.to_string())]).unwrap();
        let probe = Probe::<Types>::register(&scope, id).unwrap();
        // Only the first node campaigns, so it stays the leader.
        let config = Arc::new(Config { enable_elect: id == 1, ..Config::default() });
        let network = probe.network(switchboard.of(id));
        let log = probe.log(Log::default());
        let machine = Probe::<Types>::off().state_machine(Machine::default());
        let raft = Raft::new(id, config, network, log, machine).await.unwrap();
        nodes.push(probe.follow(raft));
        switchboard.ports().nodes.extend(nodes.last().map(|node| (id, node.clone())));
    }
    nodes[0].initialize(BTreeMap::from([(1, ()), (2, ())])).await.unwrap();
    nodes[0].wait(Some(TIMEOUT)).current_leader(1, "elected").await.unwrap();
    nodes[0].client_write(1).await.unwrap();
    switchboard.ports().isolated.insert(1);
    for number in 0..20 {
        let write = tokio::time::timeout(Duration::from_millis(1), nodes[0].client_write(number));
        assert!(write.await.is_err(), "there is no quorum");
    }
    // A future that is never polled proposes nothing, so this write is not counted.
    drop(nodes[0].client_write(0));
    let now = engine.refresh();
    let count = |result| now.counter_with("raft_proposals_total", &[("result", result)]);
    assert_eq!((count("ok"), count("error")), (Ok(1), Ok(20)));
}

#[test]
fn indexes_and_counts_keep_their_order_beside_a_busy_node() {
    assert_openraft_in_order!(|probe| {
        let (network, log) =
            (probe.network(Switchboard::default().of(1)), probe.log(Log::default()));
        let machine = probe.state_machine(Machine::default());
        probe.follow(Raft::new(1, Arc::default(), network, log, machine).await.unwrap())
    });
}
