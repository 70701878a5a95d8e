//! Tests the log and the state machine with openraft's storage suite, and tests recovery from disk.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use openraft::storage::{RaftLogReader, RaftLogStorage, RaftLogStorageExt, RaftStateMachine};
use openraft::testing::{StoreBuilder, Suite};
use openraft::{CommittedLeaderId, EntryPayload};
use tacho_clusters::clock::Stamp;
use tacho_clusters::raft::log::{LogStore, OpenLog, RecoveryError};
use tacho_clusters::raft::probe::{Commands, NodeProbe};
use tacho_clusters::raft::router::Router;
use tacho_clusters::raft::snapshots::Snapshots;
use tacho_clusters::raft::state_machine::StateMachine;
use tacho_clusters::raft::types::{Command, Entry, LogId, StorageError, Types, Vote};
use tachometer::Registry;
use tachometer::facade::openraft::{ProbedLog, ProbedStateMachine};
use tachometer::limits::DEFAULT_SAMPLE_EVERY;
use tempfile::TempDir;

/// Attaches `log` to a node that has no metrics.
fn attached(log: OpenLog) -> LogStore {
    log.attach(Arc::new(Router::new(3)), NodeProbe::off().hooks.append_timer())
}

fn machine(snapshots: Snapshots) -> StateMachine {
    StateMachine::restore(Arc::new(snapshots)).expect("an empty state")
}

/// An in-memory log and state machine, wrapped in tachometer's openraft adapter.
struct InMemory;

type Log = ProbedLog<Types, LogStore, Commands>;
type Machine = ProbedStateMachine<Types, StateMachine, Commands>;

impl StoreBuilder<Types, Log, Machine> for InMemory {
    async fn build(&self) -> Result<((), Log, Machine), StorageError> {
        let probe = NodeProbe::register(&Registry::new(), "demo/0", 1, DEFAULT_SAMPLE_EVERY);
        let hooks = probe.expect("an empty registry").hooks;
        let log = hooks.log(attached(OpenLog::in_memory(Arc::default())));
        Ok(((), log, hooks.state_machine(machine(Snapshots::default()))))
    }
}

/// A log and state machine in a temporary directory, without the adapter.
struct OnDisk;

impl StoreBuilder<Types, LogStore, StateMachine, TempDir> for OnDisk {
    async fn build(&self) -> Result<(TempDir, LogStore, StateMachine), StorageError> {
        let folder = tempfile::tempdir().expect("a folder");
        let snapshots = Snapshots::on_disk(folder.path()).expect("no snapshot yet");
        let log = open(folder.path()).expect("an empty log");
        Ok((folder, log, machine(snapshots)))
    }
}

/// Runs the same tests as `Suite::test_all`, but on the caller's runtime, whose clock can be
/// paused. Under `test_all`, the tests would sleep for eight seconds in total.
///
/// Compare the list of tests with `Suite::test_store` when upgrading openraft.
async fn run_suite<L, M, B, G>(builder: B)
where
    L: RaftLogStorage<Types>,
    M: RaftStateMachine<Types>,
    B: StoreBuilder<Types, L, M, G>,
    G: Send + Sync,
{
    macro_rules! run {
        ($($test:ident,)*) => {$({
            let (_guard, log, machine) = builder.build().await.expect("an empty store");
            let test = Box::pin(Suite::<Types, L, M, B, G>::$test(log, machine));
            test.await.expect(stringify!($test));
        })*};
    }
    run! {
        last_membership_in_log_initial,
        last_membership_in_log,
        last_membership_in_log_multi_step,
        get_membership_initial,
        get_membership_from_log_and_empty_sm,
        get_membership_from_empty_log_and_sm,
        get_membership_from_log_le_sm_last_applied,
        get_membership_from_log_gt_sm_last_applied_1,
        get_membership_from_log_gt_sm_last_applied_2,
        get_initial_state_without_init,
        get_initial_state_membership_from_log_and_sm,
        get_initial_state_with_state,
        get_initial_state_last_log_gt_sm,
        get_initial_state_last_log_lt_sm,
        get_initial_state_log_ids,
        get_initial_state_re_apply_committed,
        save_vote,
        get_log_entries,
        limited_get_log_entries,
        try_get_log_entry,
        initial_logs,
        get_log_state,
        get_log_id,
        last_id_in_log,
        last_applied_state,
        purge_logs_upto_0,
        purge_logs_upto_5,
        purge_logs_upto_20,
        delete_logs_since_11,
        delete_logs_since_0,
        append_to_log,
        snapshot_meta,
        apply_single,
        apply_multiple,
    }
    Suite::<Types, L, M, B, G>::transfer_snapshot(&builder).await.expect("transfer_snapshot");
}

#[tokio::test(start_paused = true)]
async fn openraft_accepts_the_log_in_memory_with_its_hooks() {
    run_suite(InMemory).await;
}

#[tokio::test(start_paused = true)]
async fn openraft_accepts_the_log_on_disk() {
    run_suite(OnDisk).await;
}

fn open(folder: &Path) -> Result<LogStore, RecoveryError> {
    OpenLog::on_disk(folder).map(attached)
}

fn log_id(index: u64) -> LogId {
    LogId::new(CommittedLeaderId::new(1, 1), index)
}

fn entry(index: u64) -> Entry {
    let command = |key| Command { proposed_at: Stamp::now(), key, value: [index as u8; 16] };
    let payload = EntryPayload::Normal((0..200).map(command).collect());
    Entry { log_id: log_id(index), payload }
}

async fn indexes(log: &mut LogStore) -> Vec<u64> {
    let entries = log.try_get_log_entries(..).await.expect("entries can be read");
    entries.iter().map(|entry| entry.log_id.index).collect()
}

fn segments(folder: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(folder).expect("the folder can be read");
    let mut paths: Vec<PathBuf> = files.map(|file| file.expect("a file").path()).collect();
    paths.sort();
    paths
}

#[tokio::test]
async fn the_log_survives_a_restart() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = open(folder.path()).expect("an empty log");
    log.save_vote(&Vote::new_committed(3, 2)).await.expect("saved");
    log.blocking_append((0..10).map(entry)).await.expect("appended");
    log.truncate(log_id(7)).await.expect("truncated");
    log.blocking_append((7..9).map(entry)).await.expect("appended");
    log.purge(log_id(2)).await.expect("purged");
    let expected = log.try_get_log_entries(..).await.expect("entries");
    drop(log);

    let mut log = open(folder.path()).expect("the same log");
    assert_eq!(log.try_get_log_entries(..).await.expect("entries"), expected);
    assert_eq!(log.read_vote().await.expect("a vote"), Some(Vote::new_committed(3, 2)));
    let state = log.get_log_state().await.expect("a state");
    assert_eq!(state.last_purged_log_id, Some(log_id(2)));
    assert_eq!(state.last_log_id, Some(log_id(8)));
}

/// Wherever a crash interrupted the last write, the earlier entries are recovered and appends
/// continue after them.
#[tokio::test]
async fn a_torn_write_is_truncated() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = open(folder.path()).expect("an empty log");
    log.blocking_append((0..3).map(entry)).await.expect("appended");
    let path = segments(folder.path()).pop().expect("a segment");
    let intact_len = fs::read(&path).expect("the segment").len();
    log.blocking_append([entry(3)]).await.expect("appended");
    drop(log);
    let bytes = fs::read(&path).expect("the segment");
    assert!(bytes.len() > intact_len);

    // Cut the last record before, inside and after its 8-byte header, and inside its payload.
    for length in [intact_len, intact_len + 1, intact_len + 8, intact_len + 9, bytes.len() - 1] {
        let folder = tempfile::tempdir().expect("a folder");
        let copy = folder.path().join(path.file_name().expect("a name"));
        fs::write(copy, &bytes[..length]).expect("a copy");
        let mut log = open(folder.path()).expect("the log without its tail");
        assert_eq!(indexes(&mut log).await, [0, 1, 2], "cut at {length}");
        log.blocking_append([entry(3)]).await.expect("appended");
        drop(log);
        let mut log = open(folder.path()).expect("the log");
        assert_eq!(indexes(&mut log).await, [0, 1, 2, 3], "cut at {length}");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn segments_roll_over_and_are_deleted_when_purged() {
    const ENTRIES: u64 = 5_000;
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = open(folder.path()).expect("an empty log");
    log.save_vote(&Vote::new(5, 3)).await.expect("saved");
    for first in (0..ENTRIES).step_by(500) {
        log.blocking_append((first..first + 500).map(entry)).await.expect("appended");
    }
    let segments_before = segments(folder.path()).len();
    assert!(segments_before > 1, "a segment is full after {ENTRIES} entries");
    log.purge(log_id(ENTRIES - 10)).await.expect("purged");
    assert!(segments(folder.path()).len() < segments_before);
    drop(log);

    let mut log = open(folder.path()).expect("the log");
    assert_eq!(indexes(&mut log).await, (ENTRIES - 9..ENTRIES).collect::<Vec<_>>());
    assert_eq!(log.read_vote().await.expect("a vote"), Some(Vote::new(5, 3)));
}

#[tokio::test]
async fn corruption_in_a_closed_segment_is_an_error() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = open(folder.path()).expect("an empty log");
    log.blocking_append((0..3).map(entry)).await.expect("appended");
    drop(log);
    // Opening starts another segment, so the corrupt one is no longer the last.
    drop(open(folder.path()).expect("the log"));
    let path = segments(folder.path()).remove(0);
    let mut bytes = fs::read(&path).expect("the segment");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&path, bytes).expect("written");
    let error = open(folder.path()).expect_err("damage is found");
    assert!(
        matches!(&error, RecoveryError::Damaged { segment, .. } if *segment == path),
        "{error}"
    );
}

#[tokio::test]
async fn a_missing_segment_is_an_error() {
    let folder = tempfile::tempdir().expect("a folder");
    // Each opening starts a new segment, so the three segments have three entries each.
    for first in [0, 3, 6] {
        let mut log = open(folder.path()).expect("the log");
        log.blocking_append((first..first + 3).map(entry)).await.expect("appended");
    }
    fs::remove_file(&segments(folder.path())[1]).expect("removed");
    let error = open(folder.path()).expect_err("the hole is found");
    assert!(matches!(error, RecoveryError::MissingEntries { index: 6, .. }), "{error}");
}
