//! The state machine. Its values are in memory, and each change is first written to the file
//! `state`. The latest snapshot is in the file `snapshot`.

use crate::journal::Journal;
use crate::protocol::Types;
use futures_util::{Stream, TryStreamExt as _};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::type_config::alias::{
    EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf,
};
use openraft::{
    EntryPayload, OptionalSend, RaftSnapshotBuilder, Snapshot, SnapshotMeta, StoredMembership,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::Mutex as AsyncMutex;

/// The file `state` is rewritten after this many entries, so that it does not grow forever.
const COMPACT_AFTER: usize = 10_000;

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
struct State {
    applied: Option<LogIdOf<Types>>,
    membership: StoredMembershipOf<Types>,
    values: BTreeMap<String, String>,
}

impl State {
    fn to_snapshot(&self) -> io::Result<SnapshotOf<Types, Vec<u8>>> {
        let meta =
            SnapshotMeta { last_log_id: self.applied, last_membership: self.membership.clone() };
        Ok(Snapshot { meta, snapshot: serde_json::to_vec(&self.values)? })
    }
}

#[derive(Debug, Deserialize, Serialize)]
enum Change {
    Apply(EntryOf<Types>),
    Reset(State),
}

#[derive(Debug, Default)]
struct Memory {
    state: State,
    snapshot: Option<State>,
    entries_since_reset: usize,
}

impl Memory {
    fn apply(&mut self, changes: Vec<Change>) {
        for change in changes {
            match change {
                Change::Reset(state) => (self.state, self.entries_since_reset) = (state, 0),
                Change::Apply(entry) => {
                    self.entries_since_reset += 1;
                    self.state.applied = Some(entry.log_id);
                    match entry.payload {
                        EntryPayload::Blank => {}
                        EntryPayload::Normal(put) => {
                            self.state.values.insert(put.key, put.value);
                        }
                        EntryPayload::Membership(members) => {
                            self.state.membership =
                                StoredMembership::new(Some(entry.log_id), members);
                        }
                    }
                }
            }
        }
    }
}

/// Clones share their contents.
#[derive(Clone, Debug)]
pub struct Machine {
    memory: Arc<Mutex<Memory>>,
    state_file: Arc<AsyncMutex<Journal>>,
    snapshot_file: Arc<AsyncMutex<Journal>>,
}

impl Machine {
    pub fn open(directory: &Path) -> io::Result<Self> {
        let (state_file, changes) = Journal::open(directory.join("state"))?;
        let (snapshot_file, mut snapshots) = Journal::open(directory.join("snapshot"))?;
        let mut memory = Memory { snapshot: snapshots.pop(), ..Memory::default() };
        memory.apply(changes);
        Ok(Self {
            memory: Arc::new(Mutex::new(memory)),
            state_file: Arc::new(AsyncMutex::new(state_file)),
            snapshot_file: Arc::new(AsyncMutex::new(snapshot_file)),
        })
    }

    pub fn get(&self, key: &str) -> Option<String> {
        self.memory().state.values.get(key).cloned()
    }

    fn memory(&self) -> MutexGuard<'_, Memory> {
        self.memory.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn reset(&self, state: State) -> io::Result<()> {
        let changes = vec![Change::Reset(state)];
        self.state_file.lock().await.replace(&changes).await?;
        self.memory().apply(changes);
        Ok(())
    }

    /// Saves `state` as the snapshot, unless a newer one was installed while it was being built.
    async fn save_snapshot(&self, state: State) -> io::Result<()> {
        let mut file = self.snapshot_file.lock().await;
        if self.memory().snapshot.as_ref().is_none_or(|saved| saved.applied < state.applied) {
            file.replace(&[&state]).await?;
            self.memory().snapshot = Some(state);
        }
        Ok(())
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotData = Vec<u8>;
    type SnapshotBuilder = Self;

    async fn applied_state(
        &mut self,
    ) -> io::Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        let memory = self.memory();
        Ok((memory.state.applied, memory.state.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        let (mut changes, mut responders) = (Vec::new(), Vec::new());
        while let Some((entry, responder)) = entries.try_next().await? {
            changes.push(Change::Apply(entry));
            responders.extend(responder);
        }
        self.state_file.lock().await.append(&changes).await?;
        self.memory().apply(changes);
        for responder in responders {
            responder.send(());
        }
        if self.memory().entries_since_reset >= COMPACT_AFTER {
            let state = self.memory().state.clone();
            self.reset(state).await?;
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMetaOf<Types>,
        bytes: Vec<u8>,
    ) -> io::Result<()> {
        let state = State {
            applied: meta.last_log_id,
            membership: meta.last_membership.clone(),
            values: serde_json::from_slice(&bytes)?,
        };
        self.save_snapshot(state.clone()).await?;
        self.reset(state).await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Types, Vec<u8>>>> {
        self.memory().snapshot.as_ref().map(State::to_snapshot).transpose()
    }
}

impl RaftSnapshotBuilder<Types> for Machine {
    type SnapshotData = Vec<u8>;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, Vec<u8>>> {
        let state = self.memory().state.clone();
        let snapshot = state.to_snapshot()?;
        self.save_snapshot(state).await?;
        Ok(snapshot)
    }
}
