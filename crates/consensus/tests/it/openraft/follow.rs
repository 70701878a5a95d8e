//! Tests `Probe::follow`, which keeps the gauges of a running node up to date, and
//! `Probe::unregister`.

use super::TIMEOUT;
use super::network::Switchboard;
use super::store::{Log, Machine, Types};
use openraft::{Config, Raft};
use std::collections::BTreeMap;
use std::sync::Arc;
use tachometer::Registry;
use tachometer::facade::consensus::Groups;
use tachometer::facade::openraft::Probe;
use test_support::manual_engine;

#[tokio::test]
async fn two_probes_of_one_node_count_its_commits_once() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let probes = [(); 2].map(|()| Probe::<Types>::register(&registry, 1).unwrap());
    let network = Probe::<Types>::off().network(Switchboard::default().of(1));
    let log = probes[0].log(Log::default());
    let config = Arc::new(Config::default());
    let machine = Probe::<Types>::off().state_machine(Machine::default());
    let raft = Raft::new(1, config, network, log, machine).await.unwrap();
    // Follow the node with both probes, and with the first probe twice. Do so outside the runtime:
    // `follow` spawns no task, because the thread that takes a snapshot reads the node's metrics.
    std::thread::scope(|scope| {
        scope.spawn(|| [0, 1, 0].map(|index| drop(probes[index].follow(raft.clone()))));
    });
    raft.initialize(BTreeMap::from([(1, ())])).await.unwrap();
    raft.wait(Some(TIMEOUT)).current_leader(1, "elected").await.unwrap();
    for number in 0..5 {
        let index = raft.client_write(number).await.unwrap().log_id.index;
        raft.wait(Some(TIMEOUT)).applied_index(Some(index), "applied").await.unwrap();
        let now = engine.refresh();
        assert_eq!(now.gauge("raft_last_applied"), Ok(index as f64));
        assert_eq!(now.counter("raft_entries_committed_total"), Ok(index));
    }
    raft.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_group_whose_probe_only_follows_counts_as_stopped_once_that_is_dropped() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let groups = Groups::register(&registry).unwrap();
    groups.pin("a");
    let off = Probe::<Types>::off();
    let network = off.network(Switchboard::default().of(1));
    let (log, machine) = (off.log(Log::default()), off.state_machine(Machine::default()));
    let raft = Raft::new(1, Arc::new(Config::default()), network, log, machine).await.unwrap();
    raft.initialize(BTreeMap::from([(1, ())])).await.unwrap();
    raft.wait(Some(TIMEOUT)).current_leader(1, "elected").await.unwrap();
    let index = raft.client_write(1).await.unwrap().log_id.index;
    raft.wait(Some(TIMEOUT)).applied_index(Some(index), "applied").await.unwrap();

    let gauge = |name: &str| engine.refresh().gauge_with(name, &[("group", "a")]).unwrap();
    let probe = Probe::<Types>::register(&groups.group("a"), 1).unwrap();
    let followed = probe.follow(raft.clone());
    engine.refresh();
    assert_eq!([gauge("raft_running"), gauge("raft_isr_size")], [1.0, 1.0]);

    raft.shutdown().await.unwrap();
    drop((followed, probe));
    for name in ["raft_running", "raft_serving", "raft_isr_size"] {
        assert_eq!(gauge(name), 0.0, "{name}");
    }
    let snapshot = engine.refresh();
    assert_eq!(snapshot.gauge_with("raft_groups", &[("condition", "stopped")]), Ok(1.0));
    assert_eq!(snapshot.gauge("raft_groups_fewest_voters"), Ok(1.0));
}

#[test]
fn an_unregistered_probe_shows_its_final_values_once_and_can_be_replaced() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let scope = registry.scope([("group", "a")]).unwrap();
    let committed = || engine.refresh().counter("raft_entries_committed_total").ok();
    let old = Probe::<Types>::register(&scope, 1).unwrap();
    old.metrics().unwrap().entries_committed.add(5);
    old.unregister();
    assert_eq!(committed(), Some(5));
    assert!(engine.refresh().is_empty());
    let _new = Probe::<Types>::register(&scope, 1).unwrap();
    // The old probe can neither update nor unregister the series of its replacement.
    old.metrics().unwrap().entries_committed.inc();
    old.unregister();
    assert_eq!([committed(), committed()], [Some(0); 2]);
}
