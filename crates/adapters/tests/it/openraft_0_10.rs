//! Tests that an openraft 0.10 node is reported as failed when a storage error stops it. The tests
//! in `tests/simulation` cover the rest of the adapter.

#[path = "../../../../examples/openraft_0_10/network.rs"]
#[allow(dead_code, reason = "these tests have one node")]
mod network;
#[path = "../../../../examples/openraft_0_10/store.rs"]
mod store;

use network::Network;
use openraft_0_10::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft_0_10::type_config::alias::{EntryOf, LogIdOf, VoteOf};
use openraft_0_10::{Config, OptionalSend, Raft};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use store::{Log, Machine, Types};
use tachometer::facade::openraft_0_10::Probe;
use tachometer::{Engine, Registry};
use test_support::manual_engine;

/// A log that cannot append if `fails` is set.
struct FailingLog {
    log: Log,
    fails: bool,
}

impl RaftLogStorage<Types> for FailingLog {
    type LogReader = Log;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        self.log.get_log_state().await
    }

    async fn get_log_reader(&mut self) -> Log {
        self.log.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        self.log.save_vote(vote).await
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = EntryOf<Types>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        if self.fails {
            return Err(io::Error::other("disk full"));
        }
        self.log.append(entries, callback).await
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> io::Result<()> {
        self.log.truncate_after(last).await
    }

    async fn purge(&mut self, upto: LogIdOf<Types>) -> io::Result<()> {
        self.log.purge(upto).await
    }
}

/// Starts a node, and returns the `raft_failed` gauge once the node has stopped. If `fails` is set,
/// a failed append stops the node. Otherwise the node is shut down.
async fn failed_after_stop(probe: &Probe<Types>, engine: &Engine, fails: bool) -> f64 {
    let network = Network::default();
    let log = FailingLog { log: Log::default(), fails };
    let config = Arc::new(Config::default());
    let raft =
        Raft::new(1, config, network, log, probe.state_machine(Machine::default())).await.unwrap();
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
