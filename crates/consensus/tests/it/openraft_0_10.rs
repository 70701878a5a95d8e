//! Tests an openraft 0.10 node that a storage error stops, one that is used without the wrapper
//! of `Raft`, and one whose process restarts. The tests in `tests/simulation` cover the rest of the adapter.

#[path = "../../../../examples/openraft_0_10/store.rs"]
mod example;
#[path = "../../../../examples/openraft_0_10/network.rs"]
mod network;
mod silence;
mod store;

use crate::openraft_failures::{assert_fails, assert_stops};
use crate::orders::assert_openraft_in_order;
use futures_util::StreamExt as _;
use openraft_0_10::Raft;
use openraft_0_10::storage::RaftStateMachine as _;
use openraft_0_10::type_config::alias::EntryOf;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use store::{Fault, Parts, Types};
use tachometer::facade::openraft_0_10::{Contents, Probe};
use tachometer::{Engine, Registry, Snapshot};
use test_support::manual_engine;

/// Starts a node, and checks its gauges once it has stopped. If `fails` is set,
/// a failed append stops the node. Otherwise the node is shut down.
async fn start_and_stop(probe: &Probe<Types>, engine: &Engine, fails: bool) {
    let parts = Parts::default();
    if fails {
        parts.fault.set(Fault::FullDisk).unwrap();
    }
    let raft = parts.start(1, probe).await;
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
    let faults = [(Fault::FullDisk, 1.0), (Fault::LogPanics, 3.0), (Fault::ApplyPanics, 3.0)];
    for (keeps_probe, (fault, cause)) in faults.into_iter().flat_map(|it| [(true, it), (false, it)])
    {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let probe = Probe::<Types>::register(&registry, 1).unwrap();
        let parts = Parts::default();
        let raft = Raft::clone(&*parts.start(1, &probe).await);
        let _probe = keeps_probe.then_some(probe);
        raft.initialize(BTreeMap::from([(1, ())])).await.unwrap();
        raft.wait(None).applied_index_at_least(Some(1), "the election").await.unwrap();
        let write = async {
            parts.fault.set(fault).unwrap();
            raft.client_write(1).await.unwrap_err()
        };
        assert_fails(&engine, write, cause, &format!("{fault:?}, {keeps_probe}")).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_end_of_another_nodes_wrappers_does_not_stop_a_running_node() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let register = || Probe::<Types>::register(&registry, 1).unwrap();
    let assert_running = async |after: &str| {
        tokio::time::sleep(Duration::from_secs(2)).await;
        let now = engine.refresh();
        let gauges = ["raft_running", "raft_failed"].map(|name| now.gauge(name));
        assert_eq!(gauges, [Ok(1.0), Ok(0.0)], "after {after}");
    };

    let first = Parts::default().start(1, &register()).await;
    let (parts, probe) = (Parts::default(), register());
    let second = parts.start(1, &probe).await;
    Raft::shutdown(&first).await.unwrap();
    assert_running("the stop of an earlier probe's node").await;

    let _third = Parts::default().start(1, &probe).await;
    parts.fault.set(Fault::LogPanics).unwrap();
    let _ = second.initialize(BTreeMap::from([(1, ())])).await;
    assert_running("the panic of its predecessor").await;

    let unused = probe.network(());
    let start = tokio::spawn(async move {
        let _unused = unused;
        panic!("another node fails to start");
    });
    assert!(start.await.is_err());
    assert_running("a panic that dropped an unused wrapper").await;
}

#[tokio::test(start_paused = true)]
async fn a_probe_that_wraps_no_log_does_not_know_whether_an_idle_core_runs() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let raft = Parts::default().start(1, &Probe::<Types>::off()).await;
    let raft = Probe::<Types>::register(&registry, 1).unwrap().follow(Raft::clone(&raft));
    raft.initialize(BTreeMap::from([(1, ())])).await.unwrap();
    raft.wait(None).applied_index_at_least(Some(1), "the election").await.unwrap();
    assert!(engine.refresh().gauge("raft_loop_silence_seconds").unwrap().is_nan());
}

#[tokio::test]
async fn the_writes_of_a_plain_raft_are_timed_and_counted_once() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let probe = Probe::<Types>::register(&registry, 1).unwrap();
    // Taking the handles must not change what the probe counts.
    assert!(probe.metrics().is_some());
    let raft = Raft::clone(&*Parts::default().start(1, &probe).await);
    raft.initialize(BTreeMap::from([(1, ())])).await.unwrap();
    raft.wait(None).state(openraft_0_10::ServerState::Leader, "the election").await.unwrap();
    for value in 0..5 {
        let index = raft.client_write(value).await.unwrap().log_id.index;
        raft.wait(None).applied_index_at_least(Some(index), "the apply").await.unwrap();
    }
    // After a pause of the machine, the node serves again once it has run.
    let serving = async {
        while engine.refresh().gauge("raft_serving") != Ok(1.0) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(test_support::loopback::WAIT_TIMEOUT, serving).await.expect("it serves");
    let snapshot = engine.snapshot();
    assert!(!snapshot.slowest().is_empty());
    let proposals = snapshot.counter_with("raft_proposals_total", &[("result", "ok")]).unwrap();
    assert_eq!(proposals, 5);
    assert_eq!(snapshot.histogram("raft_write_duration_seconds").unwrap().count(), 5);
}

#[tokio::test]
async fn writes_beside_the_wrapper_are_timed_and_counted_once() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let probe = Probe::<Types, _>::with_contents(&registry, 1, Opaque).unwrap();
    let probed = Parts::default().start(1, &probe).await;
    let raft = Raft::clone(&probed);
    probed.client_write(0).await.unwrap_err();
    raft.initialize(BTreeMap::from([(1, ())])).await.unwrap();
    raft.wait(None).state(openraft_0_10::ServerState::Leader, "the election").await.unwrap();
    for value in 0..20 {
        let many = async {
            raft.client_write_many([value; 3], Default::default()).await.unwrap().count().await
        };
        let (wrapped, direct, many) =
            tokio::join!(probed.client_write(value), raft.client_write(value), many);
        assert_eq!((wrapped.is_ok(), direct.is_ok(), many), (true, true, 3));
    }
    let last = probed.client_write(0).await.unwrap().log_id.index;
    raft.wait(None).applied_index_at_least(Some(last), "the apply").await.unwrap();

    let snapshot = engine.refresh();
    let count = |result| snapshot.counter_with("raft_proposals_total", &[("result", result)]);
    assert_eq!([count("ok"), count("error")], [Ok(101), Ok(1)]);
    assert_eq!(snapshot.histogram("raft_write_duration_seconds").unwrap().count(), 101);
}

/// Runs a node as a new process would, and returns its metrics after one write.
async fn run_process(parts: &Parts) -> Arc<Snapshot> {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let probe = Probe::<Types>::register(&registry, 1).unwrap();
    let raft = parts.start(1, &probe).await;
    let is_new = raft.initialize(BTreeMap::from([(1, ())])).await.is_ok();
    raft.wait(None).state(openraft_0_10::ServerState::Leader, "the election").await.unwrap();
    while raft.client_write(1).await.is_err() {}
    if is_new {
        let index = raft.add_learner(2, (), false).await.unwrap().log_id.index;
        raft.wait(None).applied_index_at_least(Some(index), "the apply").await.unwrap();
        raft.trigger().snapshot().await.unwrap();
        raft.wait(None).metrics(|now| now.snapshot.is_some(), "a snapshot").await.unwrap();
    }
    engine.refresh();
    let snapshot = engine.refresh();
    raft.shutdown().await.unwrap();
    snapshot
}

#[tokio::test]
async fn a_restart_counts_neither_old_membership_changes_nor_its_own_snapshot() {
    let counts = |snapshot: Arc<Snapshot>| {
        let received = [("direction", "receive"), ("result", "ok")];
        [
            snapshot.counter_with("raft_config_changes_total", &[("change", "add_node")]).unwrap(),
            snapshot.counter_with("raft_snapshot_transfers_total", &received).unwrap(),
        ]
    };
    let first = Parts::default();
    assert_eq!(counts(run_process(&first).await), [2, 0]);
    let restart = |earlier| Parts { log: first.log.clone(), earlier, ..Parts::default() };
    assert_eq!(counts(run_process(&restart(None)).await), [0, 0], "from the log");
    let restarted = restart(Some(first.machine.clone()));
    assert_eq!(counts(run_process(&restarted).await), [0, 0], "from the snapshot");
    let mut restored = restarted.machine;
    assert!(restored.get_current_snapshot().await.unwrap().is_some(), "nothing was installed");
}

#[tokio::test]
async fn no_bytes_are_exported_without_a_size_from_the_application() {
    let snapshot = run_process(&Parts::default()).await;
    assert_eq!(snapshot.gauge("raft_log_entries"), Ok(4.0));
    for name in ["raft_log_bytes", "raft_append_entries_sent_bytes_total"] {
        assert_eq!(snapshot.select(name, &[]).count(), 0, "{name}");
    }
}

/// Entries of 100 bytes. A blank one looks like a write, as with an entry type of the application.
struct Opaque;

impl Contents<Types> for Opaque {
    fn commands(&self, _: &EntryOf<Types>) -> u64 {
        1
    }

    fn bytes(&self, _: &EntryOf<Types>) -> u64 {
        100
    }
}

#[tokio::test]
async fn the_sizes_from_the_application_are_exported() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let probe = Probe::with_contents(&registry, 1, Opaque).unwrap();
    let raft = Parts::default().start(1, &probe).await;
    raft.initialize(BTreeMap::from([(1, ())])).await.unwrap();
    raft.wait(None).state(openraft_0_10::ServerState::Leader, "the election").await.unwrap();
    raft.client_write(1).await.unwrap();
    // The membership, the leader's empty entry and the write.
    assert_eq!(engine.refresh().gauge("raft_log_bytes"), Ok(300.0));
}

#[test]
fn only_contents_that_implement_bytes_export_bytes() {
    /// Has only the defaults.
    struct Unsized;
    impl Contents<Types> for Unsized {}

    /// Has entries that are really empty.
    struct Delegating;
    impl Contents<Types> for Delegating {
        fn bytes(&self, entry: &EntryOf<Types>) -> u64 {
            Unsized.bytes(entry)
        }
    }

    /// Returns the log's bytes in the first snapshot and in a later one.
    fn log_bytes(contents: impl Contents<Types>) -> [Option<f64>; 2] {
        let registry = Registry::new();
        let engine = manual_engine(&registry);
        let _probe = Probe::<Types, _>::with_contents(&registry, 1, contents).unwrap();
        let [first, .., last] = [(); 5].map(|()| engine.refresh().gauge("raft_log_bytes").ok());
        [first.filter(|bytes| !bytes.is_nan()), last]
    }
    assert_eq!(log_bytes(Unsized), [None; 2]);
    assert_eq!(log_bytes(Delegating), [Some(0.0); 2]);
}

#[test]
#[ignore = "slow"]
fn indexes_and_counts_keep_their_order_beside_a_busy_node() {
    assert_openraft_in_order!(|probe| Parts::default().start(1, &probe).await);
}
