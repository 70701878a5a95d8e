//! The example's storage, with faults and counts. All nodes use these types, because openraft's core is
//! compiled again for each combination of network, log and state machine.

pub use super::example::{Machine, Types};

use openraft::storage::{LogFlushed, LogState, RaftLogStorage, RaftLogStorageExt as _};
use openraft::{Entry, LogId, OptionalSend, RaftLogReader, StorageError, StorageIOError, Vote};
use std::fmt::Debug;
use std::ops::RangeBounds;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use tokio::sync::mpsc::UnboundedSender;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Fault {
    FullDisk,
    LogPanics,
}

#[derive(Clone, Default)]
pub struct Log {
    log: super::example::Log,
    pub entries_read: Arc<AtomicUsize>,
    pub fault: Arc<OnceLock<Fault>>,
    /// Once this is set, appends leave their callbacks to its receiver.
    pub flusher: Arc<OnceLock<UnboundedSender<LogFlushed<Types>>>>,
}

type StorageResult<T> = Result<T, StorageError<u64>>;

impl RaftLogReader<Types> for Log {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> StorageResult<Vec<Entry<Types>>> {
        let entries = self.log.try_get_log_entries(range).await?;
        self.entries_read.fetch_add(entries.len(), Ordering::SeqCst);
        Ok(entries)
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Log;

    async fn get_log_state(&mut self) -> StorageResult<LogState<Types>> {
        self.log.get_log_state().await
    }

    async fn get_log_reader(&mut self) -> Log {
        self.clone()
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
        if self.fault.get() == Some(&Fault::FullDisk) {
            return Err(StorageIOError::write_logs(&std::io::Error::other("disk full")).into());
        }
        assert_ne!(self.fault.get(), Some(&Fault::LogPanics));
        let Some(flusher) = self.flusher.get() else {
            return self.log.append(entries, callback).await;
        };
        self.log.blocking_append(entries).await?;
        assert!(flusher.send(callback).is_ok());
        Ok(())
    }

    async fn truncate(&mut self, from: LogId<u64>) -> StorageResult<()> {
        self.log.truncate(from).await
    }

    async fn purge(&mut self, upto: LogId<u64>) -> StorageResult<()> {
        self.log.purge(upto).await
    }
}
