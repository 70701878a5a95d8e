//! Implements openraft's log storage. The entries are kept in memory. With `--log disk`, all
//! changes are also written to a journal, a sequence of append-only files.
//!
//! Reads are served from memory, which holds all entries that are not purged. A log on disk also
//! sends every change to the node's writer thread, and acknowledges the change once it is synced.
//!
//! Only openraft's core task changes the log. Replication tasks only read it.

mod entries;
mod journal;
mod record;
mod recovery;
mod segment;
mod writer;

use std::fmt::Debug;
use std::io;
use std::ops::RangeBounds;
use std::path::Path;
use std::sync::Arc;

use openraft::storage::{LogFlushed, LogState, RaftLogReader, RaftLogStorage};
use openraft::{AnyError, OptionalSend, StorageIOError};
use parking_lot::Mutex;
use tachometer::facade::openraft::AppendTimer;

pub use self::entries::Entries;
pub use self::recovery::RecoveryError;
use self::writer::Writer;
use super::router::Router;
use super::stalls::{NextStall, Stall};
use super::types::{Entry, LogId, StorageError, Types, Vote};
use crate::profiler::profile_as_adapter;

/// An open log that is not yet attached to a node.
#[derive(Debug)]
pub struct OpenLog {
    entries: Arc<Mutex<Entries>>,
    writer: Option<Arc<Writer>>,
}

impl OpenLog {
    /// Creates a log that is stored only in `entries`.
    pub fn in_memory(entries: Arc<Mutex<Entries>>) -> Self {
        Self { entries, writer: None }
    }

    /// Recovers or creates the journal in `folder`. Blocks on disk I/O.
    pub fn on_disk(folder: &Path) -> Result<Self, RecoveryError> {
        let (entries, journal) = recovery::open(folder)?;
        let writer = Writer::start(journal)?;
        Ok(Self { entries: Arc::new(Mutex::new(entries)), writer: Some(Arc::new(writer)) })
    }

    /// Attaches the log to a node. The log reports the leader of each committed vote to `router`,
    /// and times appends to disk with `timer`.
    pub fn attach(self, router: Arc<Router>, timer: AppendTimer) -> LogStore {
        let reader = LogReader { entries: self.entries };
        LogStore { reader, writer: self.writer, router, timer, next_stall: NextStall::default() }
    }
}

/// The log of a running node.
#[derive(Debug)]
pub struct LogStore {
    reader: LogReader,
    /// `None` if the log is only in memory.
    writer: Option<Arc<Writer>>,
    router: Arc<Router>,
    timer: AppendTimer,
    next_stall: NextStall,
}

impl LogStore {
    /// Delays the next append whenever `next_stall` is set to [`Stall::Disk`].
    pub fn with_stalls(self, next_stall: NextStall) -> Self {
        Self { next_stall, ..self }
    }

    /// Returns a handle for inspecting and closing the log after openraft has taken the store.
    pub fn handle(&self) -> LogHandle {
        LogHandle { reader: self.reader.clone(), writer: self.writer.clone() }
    }

    /// If `vote` is committed, reports the elected leader to the router. openraft saves a vote
    /// before it acts on the vote, so the router is updated before the node follows that leader.
    fn report_leader(&self, vote: &Vote) {
        if vote.is_committed() {
            self.router.leader_elected(vote.leader_id().term, vote.leader_id().node_id);
        }
    }
}

/// A handle to a running node's log.
#[derive(Clone, Debug)]
pub struct LogHandle {
    reader: LogReader,
    writer: Option<Arc<Writer>>,
}

impl LogHandle {
    /// Stops the writer thread after its pending jobs. Blocks on disk I/O.
    pub fn close(&self) {
        if let Some(writer) = &self.writer {
            writer.close();
        }
    }

    /// Calls `read` with the entries. The node cannot use its log until `read` returns.
    pub fn with<T>(&self, read: impl FnOnce(&Entries) -> T) -> T {
        read(&self.reader.entries.lock())
    }
}

/// Reads the log for replication.
#[derive(Clone, Debug)]
pub struct LogReader {
    entries: Arc<Mutex<Entries>>,
}

impl RaftLogReader<Types> for LogReader {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> Result<Vec<Entry>, StorageError> {
        Ok(self.entries.lock().range(range))
    }
}

impl RaftLogReader<Types> for LogStore {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> Result<Vec<Entry>, StorageError> {
        self.reader.try_get_log_entries(range).await
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = LogReader;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, StorageError> {
        let entries = self.reader.entries.lock();
        Ok(LogState { last_purged_log_id: entries.last_purged(), last_log_id: entries.last() })
    }

    async fn get_log_reader(&mut self) -> LogReader {
        self.reader.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), StorageError> {
        if let Some(writer) = &self.writer {
            let result = writer.save_vote(*vote).await;
            result.map_err(|error| StorageIOError::write_vote(AnyError::new(&error)))?;
        }
        self.reader.entries.lock().set_vote(*vote);
        self.report_leader(vote);
        Ok(())
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, StorageError> {
        let vote = self.reader.entries.lock().vote();
        if let Some(vote) = &vote {
            self.report_leader(vote);
        }
        Ok(vote)
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: LogFlushed<Types>,
    ) -> Result<(), StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        match &self.writer {
            None => {
                self.next_stall.wait_if_set(Stall::Disk).await;
                self.reader.entries.lock().append(entries);
                callback.log_io_completed(Ok(()));
            }
            Some(writer) => {
                let appending = profile_as_adapter(|| self.timer.start());
                self.next_stall.wait_if_set(Stall::Disk).await;
                self.reader.entries.lock().append(entries.clone());
                writer.append(entries, appending, callback);
            }
        }
        Ok(())
    }

    async fn truncate(&mut self, from: LogId) -> Result<(), StorageError> {
        self.reader.entries.lock().truncate(from.index);
        if let Some(writer) = &self.writer {
            writer.truncate(from.index).await.map_err(write_failed)?;
        }
        Ok(())
    }

    async fn purge(&mut self, up_to: LogId) -> Result<(), StorageError> {
        self.reader.entries.lock().purge(up_to);
        if let Some(writer) = &self.writer {
            writer.purge(up_to).await.map_err(write_failed)?;
        }
        Ok(())
    }
}

fn write_failed(error: io::Error) -> StorageIOError<u64> {
    StorageIOError::write_logs(AnyError::new(&error))
}
