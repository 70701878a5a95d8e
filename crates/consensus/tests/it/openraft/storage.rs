//! Tests `Probe::storage`, which wraps openraft's combined `RaftStorage` trait.
//!
//! A node uses that trait through openraft's `Adaptor`. This workspace enables `storage-v2`, which
//! removes `Adaptor`, so the test calls the storage directly, as `Adaptor` would.

#![allow(deprecated)]

use super::store::{Log, Machine, Types};
use openraft::storage::{
    LogState, RaftLogStorage, RaftLogStorageExt, RaftStateMachine, RaftStorage,
};
use openraft::{
    CommittedLeaderId, Entry, EntryPayload, LogId, OptionalSend, RaftLogReader,
    RaftSnapshotBuilder as _, Snapshot, SnapshotMeta, StorageError, StoredMembership, Vote,
};
use std::fmt::Debug;
use std::io::Cursor;
use std::ops::RangeBounds;
use tachometer::Registry;
use tachometer::facade::openraft::Probe;
use test_support::manual_engine;

type Result<T> = std::result::Result<T, StorageError<u64>>;
type Data = Box<Cursor<Vec<u8>>>;

#[derive(Default)]
struct CombinedStorage(Log, Machine);

impl RaftLogReader<Types> for CombinedStorage {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> Result<Vec<Entry<Types>>> {
        self.0.try_get_log_entries(range).await
    }
}

/// Implements methods by forwarding. `= 0 truncate` forwards to the method `truncate` of field 0,
/// which is the log. Field 1 is the state machine.
macro_rules! forward {
    ($($name:ident($($argument:ident: $type:ty),*) -> $result:ty = $part:tt $to:ident;)*) => { $(
        async fn $name(&mut self, $($argument: $type),*) -> $result {
            self.$part.$to($($argument),*).await
        }
    )* };
}

impl RaftStorage<Types> for CombinedStorage {
    type LogReader = Log;
    type SnapshotBuilder = Machine;

    forward! {
        save_vote(vote: &Vote<u64>) -> Result<()> = 0 save_vote;
        read_vote() -> Result<Option<Vote<u64>>> = 0 read_vote;
        get_log_state() -> Result<LogState<Types>> = 0 get_log_state;
        get_log_reader() -> Log = 0 get_log_reader;
        delete_conflict_logs_since(from: LogId<u64>) -> Result<()> = 0 truncate;
        purge_logs_upto(upto: LogId<u64>) -> Result<()> = 0 purge;
        last_applied_state() -> Result<(Option<LogId<u64>>, StoredMembership<u64, ()>)> = 1 applied_state;
        get_snapshot_builder() -> Machine = 1 get_snapshot_builder;
        begin_receiving_snapshot() -> Result<Data> = 1 begin_receiving_snapshot;
        install_snapshot(meta: &SnapshotMeta<u64, ()>, data: Data) -> Result<()> = 1 install_snapshot;
        get_current_snapshot() -> Result<Option<Snapshot<Types>>> = 1 get_current_snapshot;
    }

    async fn append_to_log<I>(&mut self, entries: I) -> Result<()>
    where
        I: IntoIterator<Item = Entry<Types>> + OptionalSend,
    {
        let entries = Vec::from_iter(entries);
        self.0.blocking_append(entries).await
    }

    async fn apply_to_state_machine(&mut self, entries: &[Entry<Types>]) -> Result<Vec<u64>> {
        self.1.apply(entries.to_vec()).await
    }
}

#[tokio::test]
async fn a_combined_storage_records_both_log_and_state_machine_metrics() {
    let registry = Registry::new();
    let mut storage =
        Probe::<Types>::register(&registry, 1).unwrap().storage(CombinedStorage::default());
    let id = |index| LogId::new(CommittedLeaderId::new(1, 1), index);
    let entries = [1, 2, 3].map(|n| Entry { log_id: id(n), payload: EntryPayload::Normal(n) });
    storage.get_log_state().await.unwrap();
    storage.save_vote(&Vote::new(1, 1)).await.unwrap();
    storage.save_vote(&Vote::new_committed(1, 1)).await.unwrap();
    storage.append_to_log(entries.clone()).await.unwrap();
    storage.save_committed(Some(id(3))).await.unwrap();
    // The state machine responds to each entry with the sum so far.
    assert_eq!(storage.apply_to_state_machine(&entries).await.unwrap(), [1, 3, 6]);
    let snapshot = storage.get_snapshot_builder().await.build_snapshot().await.unwrap();
    storage.install_snapshot(&snapshot.meta, snapshot.snapshot).await.unwrap();
    storage.purge_logs_upto(id(2)).await.unwrap();
    assert_eq!(storage.try_get_log_entries(..).await.unwrap().len(), 1);
    let now = manual_engine(&registry).refresh();
    for name in [
        "elections",
        "leader_changes",
        "snapshots_created",
        "snapshot_transfers",
        "log_compactions",
    ] {
        assert_eq!(now.counter(&format!("raft_{name}_total")), Ok(1), "{name}");
    }
    // The first entry of a term is taken to be the leader's blank one.
    assert_eq!(now.histogram("raft_commit_batch_entries").unwrap().sum(), 2);
    assert_eq!(now.histogram("raft_commit_latency_seconds").unwrap().count(), 3);
}
