//! The log, the state machine and the latest snapshot. They are in memory, and each change is first
//! written to the file `log`, `state` or `snapshot`.

use crate::journal::Journal;
use crate::protocol::Packed;
use raft::eraftpb::{ConfState, Entry, HardState, Snapshot};
use raft::{GetEntriesContext, RaftState, Storage, StorageError};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};

/// The state machine, or a change of it that has only the new values.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct State {
    pub index: u64,
    pub term: u64,
    pub members: Option<Packed<ConfState>>,
    pub values: BTreeMap<String, String>,
}

impl State {
    fn merge(&mut self, change: State) {
        (self.index, self.term) = (change.index, change.term);
        self.members = change.members.or(self.members.take());
        self.values.extend(change.values);
    }

    fn conf_state(&self) -> ConfState {
        self.members.clone().unwrap_or_default().0
    }

    fn to_snapshot(&self) -> io::Result<Snapshot> {
        let mut snapshot = Snapshot { data: serde_json::to_vec(self)?.into(), ..Snapshot::new() };
        let metadata = snapshot.mut_metadata();
        (metadata.index, metadata.term) = (self.index, self.term);
        metadata.set_conf_state(self.conf_state());
        Ok(snapshot)
    }
}

#[derive(Debug, Deserialize, Serialize)]
enum Record {
    /// The index and the term of the entry before the first.
    Purged(u64, u64),
    /// Also removes all later entries.
    Entry(Packed<Entry>),
    HardState(Packed<HardState>),
}

#[derive(Debug)]
pub struct Store {
    purged: (u64, u64),
    entries: Vec<Entry>,
    hard_state: HardState,
    state: Arc<Mutex<State>>,
    snapshot: Snapshot,
    log_file: Journal,
    state_file: Journal,
    snapshot_file: Journal,
}

impl Store {
    pub fn open(directory: &Path) -> io::Result<Self> {
        let (log_file, records) = Journal::open(directory.join("log"))?;
        let (state_file, changes) = Journal::open(directory.join("state"))?;
        let (snapshot_file, mut snapshots) =
            Journal::open::<Packed<Snapshot>>(directory.join("snapshot"))?;
        let mut store = Self {
            purged: (0, 0),
            entries: Vec::new(),
            hard_state: HardState::new(),
            state: Arc::default(),
            snapshot: snapshots.pop().unwrap_or_default().0,
            log_file,
            state_file,
            snapshot_file,
        };
        records.into_iter().for_each(|record| store.replay(record));
        changes.into_iter().for_each(|change| store.lock().merge(change));
        if store.snapshot_index() > store.applied() {
            store.restore()?;
        }
        // A new commit index alone is not written.
        store.hard_state.commit = store.hard_state.commit.max(store.applied());
        Ok(store)
    }

    pub fn state(&self) -> Arc<Mutex<State>> {
        self.state.clone()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("a reader has panicked")
    }

    pub fn is_empty(&self) -> bool {
        self.hard_state.term == 0
    }

    pub fn applied(&self) -> u64 {
        self.lock().index
    }

    pub fn purged(&self) -> u64 {
        self.purged.0
    }

    pub fn snapshot_index(&self) -> u64 {
        self.snapshot.get_metadata().index
    }

    /// Whether the membership has changed since the snapshot.
    pub fn has_new_members(&self) -> bool {
        self.lock().conf_state() != *self.snapshot.get_metadata().get_conf_state()
    }

    fn replay(&mut self, record: Record) {
        match record {
            Record::Purged(index, term) => self.purged = (index, term),
            Record::Entry(Packed(entry)) => {
                self.entries.truncate((entry.index - self.purged() - 1) as usize);
                self.entries.push(entry);
            }
            Record::HardState(Packed(hard_state)) => self.hard_state = hard_state,
        }
    }

    pub fn append(&mut self, entries: &[Entry], hard_state: HardState) -> io::Result<()> {
        let entries = entries.iter().cloned().map(Packed).map(Record::Entry);
        let records: Vec<_> = entries.chain([Record::HardState(Packed(hard_state))]).collect();
        self.log_file.append(&records)?;
        records.into_iter().for_each(|record| self.replay(record));
        Ok(())
    }

    pub fn apply(&mut self, change: State) -> io::Result<()> {
        self.state_file.append(&[&change])?;
        self.lock().merge(change);
        Ok(())
    }

    /// Starts a cluster from a snapshot, which the other nodes receive from their first leader.
    pub fn bootstrap(&mut self, voters: Vec<u64>) -> io::Result<()> {
        let members = Some(Packed(ConfState { voters, ..ConfState::new() }));
        self.install(State { index: 1, term: 1, members, ..State::default() }.to_snapshot()?)
    }

    pub fn install(&mut self, snapshot: Snapshot) -> io::Result<()> {
        self.save(snapshot)?;
        self.restore()
    }

    /// Replaces the log and the state machine with the snapshot. After a crash, `open` repeats this.
    fn restore(&mut self) -> io::Result<()> {
        let state: State = serde_json::from_slice(&self.snapshot.data)?;
        if self.hard_state.term < state.term {
            (self.hard_state.term, self.hard_state.vote) = (state.term, raft::INVALID_ID);
        }
        self.hard_state.commit = state.index;
        self.purged = (state.index, state.term);
        self.entries.clear();
        self.rewrite_log()?;
        self.state_file.replace(&[&state])?;
        *self.lock() = state;
        Ok(())
    }

    /// Takes a snapshot, and returns its size.
    pub fn take_snapshot(&mut self) -> io::Result<u64> {
        let state = self.lock().clone();
        self.save(state.to_snapshot()?)?;
        self.state_file.replace(&[&state])?;
        Ok(self.snapshot.data.len() as u64)
    }

    /// Removes the entries that are in the snapshot, except for the last `keep`.
    pub fn compact(&mut self, keep: u64) -> io::Result<()> {
        let count = self.snapshot_index().saturating_sub(keep).saturating_sub(self.purged());
        let Some(last) = self.entries.drain(..count as usize).next_back() else { return Ok(()) };
        self.purged = (last.index, last.term);
        self.rewrite_log()
    }

    fn save(&mut self, snapshot: Snapshot) -> io::Result<()> {
        self.snapshot_file.replace(&[Packed(snapshot.clone())])?;
        self.snapshot = snapshot;
        Ok(())
    }

    fn rewrite_log(&mut self) -> io::Result<()> {
        let mut records = vec![Record::Purged(self.purged.0, self.purged.1)];
        records.extend(self.entries.iter().cloned().map(Packed).map(Record::Entry));
        records.push(Record::HardState(Packed(self.hard_state.clone())));
        self.log_file.replace(&records)
    }
}

impl Storage for Store {
    fn initial_state(&self) -> raft::Result<RaftState> {
        Ok(RaftState::new(self.hard_state.clone(), self.lock().conf_state()))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        _: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        let start = low.checked_sub(self.purged() + 1).ok_or(StorageError::Compacted)? as usize;
        let entries = self.entries.get(start..start + (high - low) as usize);
        let mut entries = entries.ok_or(StorageError::Unavailable)?.to_vec();
        raft::util::limit_size(&mut entries, max_size.into());
        Ok(entries)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        Ok(match index.checked_sub(self.purged()).ok_or(StorageError::Compacted)? as usize {
            0 => self.purged.1,
            offset => self.entries.get(offset - 1).ok_or(StorageError::Unavailable)?.term,
        })
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.purged() + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.purged() + self.entries.len() as u64)
    }

    fn snapshot(&self, request_index: u64, to: u64) -> raft::Result<Snapshot> {
        // A node ignores a snapshot from before it joined.
        let members = self.snapshot.get_metadata().get_conf_state();
        let is_member = [&members.voters, &members.voters_outgoing, &members.learners]
            .iter()
            .any(|ids| ids.contains(&to));
        if !is_member || self.snapshot_index() < request_index {
            return Err(StorageError::SnapshotTemporarilyUnavailable.into());
        }
        Ok(self.snapshot.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(index: u64, term: u64) -> Entry {
        Entry { index, term, ..Entry::new() }
    }

    fn change(index: u64, term: u64, key: &str) -> State {
        State { index, term, members: None, values: [(key.to_owned(), String::new())].into() }
    }

    #[test]
    fn a_restart_keeps_replaced_entries_and_a_compaction() -> io::Result<()> {
        let directory = tempfile::tempdir()?;
        let mut store = Store::open(directory.path())?;
        store.bootstrap(vec![1, 2, 3])?;
        let hard_state = HardState { term: 3, vote: 2, commit: 1, ..HardState::new() };
        store.append(&[entry(2, 2), entry(3, 2), entry(4, 2), entry(5, 2)], hard_state.clone())?;
        store.apply(change(3, 2, "a"))?;
        store.take_snapshot()?;
        store.compact(1)?;
        store.append(&[entry(4, 3)], hard_state.clone())?;
        store.apply(change(4, 3, "b"))?;

        let store = Store::open(directory.path())?;
        assert_eq!((store.purged, store.snapshot_index()), ((2, 2), 3));
        assert_eq!(store.entries, [entry(3, 2), entry(4, 3)]);
        assert_eq!(store.hard_state, HardState { commit: 4, ..hard_state });
        assert_eq!(store.lock().conf_state().voters, [1, 2, 3]);
        assert_eq!(Vec::from_iter(store.lock().values.keys()), ["a", "b"]);
        assert!(!store.has_new_members());
        Ok(())
    }

    #[test]
    fn a_restart_finishes_an_installation() -> io::Result<()> {
        let directory = tempfile::tempdir()?;
        let mut store = Store::open(directory.path())?;
        store.bootstrap(vec![1])?;
        store.append(&[entry(2, 1)], store.hard_state.clone())?;
        store.save(change(9, 4, "a").to_snapshot()?)?;

        let store = Store::open(directory.path())?;
        assert_eq!((store.applied(), store.last_index(), store.term(9)), (9, Ok(9), Ok(4)));
        assert_eq!((store.hard_state.term, store.hard_state.commit), (4, 9));
        Ok(())
    }
}
