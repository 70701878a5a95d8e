//! Tests that an openraft 0.9 node is reported as failed when a storage error stops it.

use super::network::Switchboard;
use super::store::{Log, Machine, Types};
use openraft::storage::{LogFlushed, LogState, RaftLogStorage};
use openraft::{
    Config, Entry, LogId, OptionalSend, Raft, RaftLogReader, StorageError, StorageIOError, Vote,
};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::RangeBounds;
use std::sync::Arc;
use std::time::Duration;
use tachometer::facade::openraft::Probe;
use tachometer::{Engine, Registry};
use test_support::manual_engine;

type StorageResult<T> = Result<T, StorageError<u64>>;

/// A log that cannot append if `fails` is set.
struct FailingLog {
    log: Log,
    fails: bool,
}

impl RaftLogReader<Types> for FailingLog {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> StorageResult<Vec<Entry<Types>>> {
        self.log.try_get_log_entries(range).await
    }
}

impl RaftLogStorage<Types> for FailingLog {
    type LogReader = Log;

    async fn get_log_state(&mut self) -> StorageResult<LogState<Types>> {
        self.log.get_log_state().await
    }

    async fn get_log_reader(&mut self) -> Log {
        self.log.clone()
    }

    async fn save_vote(&mut self, vote: &Vote<u64>) -> StorageResult<()> {
        self.log.save_vote(vote).await
    }

    async fn read_vote(&mut self) -> StorageResult<Option<Vote<u64>>> {
        self.log.read_vote().await
    }

    async fn append<I>(&mut self, entries: I, callback: LogFlushed<Types>) -> StorageResult<()>
    where
        I: IntoIterator<Item = Entry<Types>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        if self.fails {
            return Err(StorageIOError::write_logs(&std::io::Error::other("disk full")).into());
        }
        self.log.append(entries, callback).await
    }

    async fn truncate(&mut self, from: LogId<u64>) -> StorageResult<()> {
        self.log.truncate(from).await
    }

    async fn purge(&mut self, upto: LogId<u64>) -> StorageResult<()> {
        self.log.purge(upto).await
    }
}

/// Starts a node, and returns the `raft_failed` gauge once the node has stopped. If `fails` is set,
/// a failed append stops the node. Otherwise the node is shut down.
async fn failed_after_stop(probe: &Probe<Types>, engine: &Engine, fails: bool) -> f64 {
    let network = Switchboard::default().of(1);
    let log = FailingLog { log: Log::default(), fails };
    let config = Arc::new(Config::default());
    let raft = Raft::new(1, config, network, log, Machine::default()).await.unwrap();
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
