//! The replicated state machine: a key-value map and a revision counter.
//!
//! openraft's state machine task applies entries. A snapshot is built from a copy that is taken
//! between two calls of `apply`, and is encoded outside the lock.

use std::io::{self, Cursor};
use std::sync::Arc;

use hashbrown::HashMap;
use openraft::storage::RaftStateMachine;
use openraft::{AnyError, EntryPayload, OptionalSend, RaftSnapshotBuilder, StorageIOError};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::snapshots::{Snapshots, StoredSnapshot};
use super::stalls::{NextStall, Stall};
use super::types::{
    Batch, Entry, LogId, Membership, Snapshot, SnapshotMeta, StorageError, Types, Value,
};

/// The replicated state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// The last entry that was applied.
    pub applied: Option<LogId>,
    pub membership: Membership,
    /// The number of commands applied since the cluster was created.
    pub revision: u64,
    pub values: HashMap<u64, Value>,
}

/// Gives read access to the state of a running node.
#[derive(Clone, Debug)]
pub struct StateHandle {
    state: Arc<Mutex<State>>,
}

impl StateHandle {
    /// Calls `read` with the state. The node cannot apply entries until `read` returns.
    pub fn with<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        read(&self.state.lock())
    }
}

/// The state machine of a running node.
#[derive(Debug)]
pub struct StateMachine {
    handle: StateHandle,
    snapshots: Arc<Snapshots>,
    next_stall: NextStall,
}

impl StateMachine {
    /// Restores the state from the latest snapshot.
    pub fn restore(snapshots: Arc<Snapshots>) -> io::Result<Self> {
        let state = match snapshots.latest() {
            Some(stored) => decode(&stored.meta, &stored.state)?,
            None => State::default(),
        };
        let handle = StateHandle { state: Arc::new(Mutex::new(state)) };
        Ok(Self { handle, snapshots, next_stall: NextStall::default() })
    }

    /// Delays the next call of `apply` whenever `next_stall` is set to [`Stall::Apply`].
    pub fn with_stalls(self, next_stall: NextStall) -> Self {
        Self { next_stall, ..self }
    }

    pub fn handle(&self) -> StateHandle {
        self.handle.clone()
    }
}

/// Applies the commands of one entry, and returns the revision after the first command.
fn apply_batch(state: &mut State, batch: &Batch) -> u64 {
    let first = state.revision + 1;
    state.revision += batch.commands().len() as u64;
    for command in batch.commands() {
        state.values.insert(command.key, command.value);
    }
    first
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, Membership), StorageError> {
        Ok(self.handle.with(|state| (state.applied, state.membership.clone())))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<u64>, StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        self.next_stall.wait_if_set(Stall::Apply).await;
        let entries = entries.into_iter();
        let mut revisions = Vec::with_capacity(entries.size_hint().0);
        let mut state = self.handle.state.lock();
        for entry in entries {
            state.applied = Some(entry.log_id);
            revisions.push(match entry.payload {
                EntryPayload::Blank => state.revision,
                EntryPayload::Normal(batch) => apply_batch(&mut state, &batch),
                EntryPayload::Membership(membership) => {
                    state.membership = Membership::new(Some(entry.log_id), membership);
                    state.revision
                }
            });
        }
        Ok(revisions)
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        SnapshotBuilder { state: self.handle.with(State::clone), snapshots: self.snapshots.clone() }
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<Cursor<Vec<u8>>>, StorageError> {
        Ok(Box::default())
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: Box<Cursor<Vec<u8>>>,
    ) -> Result<(), StorageError> {
        let bytes = snapshot.into_inner();
        let to_storage_error =
            |error| StorageIOError::write_snapshot(Some(meta.signature()), AnyError::new(&error));
        let state = decode(meta, &bytes).map_err(to_storage_error)?;
        let snapshots = self.snapshots.clone();
        let stored = StoredSnapshot { meta: meta.clone(), state: bytes.into() };
        run_blocking(move || snapshots.save(stored)).await.map_err(to_storage_error)?;
        *self.handle.state.lock() = state;
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, StorageError> {
        Ok(self.snapshots.latest().map(|stored| stored.to_snapshot()))
    }
}

/// Builds one snapshot from a copy of the state.
#[derive(Debug)]
pub struct SnapshotBuilder {
    state: State,
    snapshots: Arc<Snapshots>,
}

impl RaftSnapshotBuilder<Types> for SnapshotBuilder {
    async fn build_snapshot(&mut self) -> Result<Snapshot, StorageError> {
        let state = std::mem::take(&mut self.state);
        let snapshots = self.snapshots.clone();
        let build_task = run_blocking(move || {
            let stored =
                StoredSnapshot { meta: snapshot_meta(&state), state: encode(&state)?.into() };
            snapshots.save(stored.clone())?;
            Ok(stored)
        });
        let to_storage_error = |error| StorageIOError::write_snapshot(None, AnyError::new(&error));
        let stored = build_task.await.map_err(to_storage_error)?;
        Ok(stored.to_snapshot())
    }
}

fn snapshot_meta(state: &State) -> SnapshotMeta {
    SnapshotMeta {
        last_log_id: state.applied,
        last_membership: state.membership.clone(),
        snapshot_id: format!("revision-{}", state.revision),
    }
}

fn encode(state: &State) -> io::Result<Vec<u8>> {
    postcard::to_stdvec(state).map_err(io::Error::other)
}

/// Decodes a snapshot's state. The last applied entry and the membership are taken from `meta`.
fn decode(meta: &SnapshotMeta, bytes: &[u8]) -> io::Result<State> {
    let state: State = postcard::from_bytes(bytes).map_err(io::Error::other)?;
    Ok(State { applied: meta.last_log_id, membership: meta.last_membership.clone(), ..state })
}

/// Runs blocking or CPU-intensive work outside the runtime's worker threads.
async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await.unwrap_or_else(|error| Err(io::Error::other(error)))
}
