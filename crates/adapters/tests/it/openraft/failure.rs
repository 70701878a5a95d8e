//! Tests that an openraft 0.9 node is reported as failed when a storage error or a panic stops it.

use super::network::Switchboard;
use super::store::{Fault, Log, Machine, Types};
use openraft::{Config, Raft};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tachometer::facade::openraft::Probe;
use tachometer::{Engine, Registry};
use test_support::manual_engine;

/// Starts a node, and returns the `raft_failed` gauge once the node has stopped. If `fails` is set,
/// a failed append stops the node. Otherwise the node is shut down.
async fn failed_after_stop(probe: &Probe<Types>, engine: &Engine, fails: bool) -> f64 {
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
    let stopped = async {
        while engine.refresh().gauge("raft_running") != Ok(0.0) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), stopped).await.unwrap();
    engine.refresh().gauge("raft_failed").unwrap()
}

#[tokio::test]
async fn a_storage_error_is_a_failure_and_a_shutdown_is_not() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let probe = Probe::<Types>::register(&registry, 1).unwrap();
    assert_eq!(failed_after_stop(&probe, &engine, true).await, 1.0);
    assert_eq!(failed_after_stop(&probe, &engine, false).await, 0.0);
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
        assert_eq!(engine.refresh().gauge("raft_running"), Ok(1.0));

        log.fault.set(fault).unwrap();
        raft.client_write(1).await.unwrap_err();
        // Paused time advances only when no task has anything left to do.
        tokio::time::sleep(Duration::from_secs(2)).await;
        // A series that has ended is still in the first snapshots.
        let [.., now] = [(); 4].map(|()| engine.refresh());
        let gauges = ["running", "serving", "failed", "failure_cause", "node_info"]
            .map(|name| now.gauge(&format!("raft_{name}")).ok());
        assert_eq!(gauges, [0.0, 0.0, 1.0, cause, 1.0].map(Some), "{fault:?}, {keeps_probe}");
    }
}
