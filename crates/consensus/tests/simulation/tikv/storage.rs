//! The log and the applied state of a simulated node of tikv's `raft`. Both survive a restart.

use raft::eraftpb::{ConfState, Entry, HardState, Snapshot};
use raft::{Error, GetEntriesContext, RaftState, Ready, Result, Storage, StorageError};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

/// A shared handle to a [`Disk`], through which `raft` reads the log.
#[derive(Clone, Default)]
pub struct Store(pub Rc<RefCell<Disk>>);

#[derive(Default)]
pub struct Disk {
    pub hard_state: HardState,
    /// The membership as of `applied`.
    pub members: ConfState,
    /// The index of the last applied entry.
    pub applied: u64,
    /// The index of the entry that precedes `entries`.
    purged_index: u64,
    /// The term of the entry at `purged_index`.
    purged_term: u64,
    entries: VecDeque<Entry>,
}

impl Disk {
    /// Returns the disk of one of the group's initial members.
    ///
    /// The log starts as if a snapshot had replaced entry 1. A member that joins later therefore
    /// has to receive a snapshot, from which it learns the initial membership.
    pub fn founding(members: ConfState) -> Disk {
        let hard_state = HardState { term: 1, commit: 1, ..HardState::default() };
        let entries = VecDeque::new();
        Disk { hard_state, members, applied: 1, purged_index: 1, purged_term: 1, entries }
    }

    /// Stores the snapshot, entries and hard state of `ready`.
    pub fn write(&mut self, ready: &Ready) {
        if !ready.snapshot().is_empty() {
            let meta = ready.snapshot().get_metadata();
            (self.purged_index, self.purged_term) = (meta.index, meta.term);
            self.applied = meta.index;
            self.members = meta.get_conf_state().clone();
            self.entries.clear();
        }
        if let Some(first) = ready.entries().first() {
            self.entries.truncate((first.index - self.purged_index - 1) as usize);
            self.entries.extend(ready.entries().iter().cloned());
        }
        if let Some(state) = ready.hs() {
            self.hard_state = state.clone();
        }
    }

    /// Removes the entries up to and including the index `upto`.
    pub fn purge(&mut self, upto: u64) {
        let last = self.entries.drain(..(upto - self.purged_index) as usize).next_back().unwrap();
        (self.purged_index, self.purged_term) = (last.index, last.term);
    }
}

impl Storage for Store {
    fn initial_state(&self) -> Result<RaftState> {
        let disk = self.0.borrow();
        let commit = disk.hard_state.commit.max(disk.applied);
        Ok(RaftState::new(HardState { commit, ..disk.hard_state.clone() }, disk.members.clone()))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        _: GetEntriesContext,
    ) -> Result<Vec<Entry>> {
        let disk = self.0.borrow();
        let start =
            low.checked_sub(disk.purged_index + 1).ok_or(Error::Store(StorageError::Compacted))?;
        let range = disk.entries.range(start as usize..(start + high - low) as usize);
        let mut entries = range.cloned().collect();
        raft::util::limit_size(&mut entries, max_size.into());
        Ok(entries)
    }

    fn term(&self, index: u64) -> Result<u64> {
        let disk = self.0.borrow();
        match index.checked_sub(disk.purged_index) {
            None => Err(Error::Store(StorageError::Compacted)),
            Some(0) => Ok(disk.purged_term),
            Some(nth) => Ok(disk
                .entries
                .get(nth as usize - 1)
                .ok_or(Error::Store(StorageError::Unavailable))?
                .term),
        }
    }

    fn first_index(&self) -> Result<u64> {
        Ok(self.0.borrow().purged_index + 1)
    }

    fn last_index(&self) -> Result<u64> {
        let disk = self.0.borrow();
        Ok(disk.purged_index + disk.entries.len() as u64)
    }

    fn snapshot(&self, request_index: u64, _: u64) -> Result<Snapshot> {
        let disk = self.0.borrow();
        if disk.applied < request_index {
            return Err(Error::Store(StorageError::SnapshotTemporarilyUnavailable));
        }
        let mut snapshot = Snapshot::default();
        let meta = snapshot.mut_metadata();
        (meta.index, meta.term) = (disk.applied, self.term(disk.applied)?);
        meta.set_conf_state(disk.members.clone());
        Ok(snapshot)
    }
}
