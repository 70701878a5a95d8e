//! Tests that an openraft 0.9 node is reported as failed when a storage error or a panic stops it.

use super::network::Switchboard;
use super::store::{Fault, Log, Machine, Types};
use crate::openraft_failures::{assert_fails, assert_stops};
use openraft::{Config, Raft};
use std::collections::BTreeMap;
use std::sync::Arc;
use tachometer::facade::openraft::Probe;
use tachometer::{Engine, Registry};
use test_support::manual_engine;

/// Starts a node, and checks its gauges once it has stopped. If `fails` is set,
/// a failed append stops the node. Otherwise the node is shut down.
async fn start_and_stop(probe: &Probe<Types>, engine: &Engine, fails: bool) {
    let network = probe.network(Switchboard::default().of(1));
    let log = Log::default();
    if fails {
        log.fault.set(Fault::FullDisk).unwrap();
    }
    let (log, machine) = (probe.log(log), probe.state_machine(Machine::default()));
    let config = Arc::new(Config::default());
    let raft = Raft::new(1, config, network, log, machine).await.unwrap();
    let raft = probe.follow(raft);
    assert_eq!(engine.refresh().gauge("raft_failed"), Ok(0.0));
    let _ = raft.initialize(BTreeMap::from([(1, ())])).await;
    if !fails {
        // Bypass `ProbedRaft::shutdown`, so that the probe has to read the reason for the stop from
        // the node's metrics.
        Raft::shutdown(&raft).await.unwrap();
    }
    assert_stops(engine, fails).await;
}

#[tokio::test]
async fn a_storage_error_is_a_failure_and_a_shutdown_is_not() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let probe = Probe::<Types>::register(&registry, 1).unwrap();
    start_and_stop(&probe, &engine, true).await;
    start_and_stop(&probe, &engine, false).await;
}

#[tokio::test(start_paused = true)]
async fn an_error_or_a_panic_is_a_failure_even_if_the_probe_was_dropped() {
    let faults = [(Fault::FullDisk, 1.0), (Fault::LogPanics, 3.0)];
    for (keeps_probe, (fault, cause)) in faults.into_iter().flat_map(|it| [(true, it), (false, it)])
    {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let probe = Probe::<Types>::register(&registry, 1).unwrap();
        let (network, log) = (probe.network(Switchboard::default().of(1)), Log::default());
        let machine = probe.state_machine(Machine::default());
        let raft =
            Raft::new(1, Arc::default(), network, probe.log(log.clone()), machine).await.unwrap();
        probe.follow(raft.clone());
        let _probe = keeps_probe.then_some(probe);
        raft.initialize(BTreeMap::from([(1, ())])).await.unwrap();
        raft.wait(None).applied_index_at_least(Some(1), "the election").await.unwrap();
        let write = async {
            log.fault.set(fault).unwrap();
            raft.client_write(1).await.unwrap_err()
        };
        assert_fails(&engine, write, cause, &format!("{fault:?}, {keeps_probe}")).await;
    }
}
