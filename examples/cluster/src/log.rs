//! The Raft log. Its entries are in memory, and each change is first written to the file `log`.

use crate::journal::Journal;
use crate::protocol::Types;
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::type_config::alias::{EntryOf, LogIdOf, VoteOf};
use openraft::{OptionalSend, RaftLogReader};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io;
use std::ops::RangeBounds;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

#[derive(Debug, Deserialize, Serialize)]
enum Change {
    Vote(VoteOf<Types>),
    Append(EntryOf<Types>),
    TruncateAfter(Option<LogIdOf<Types>>),
    Purge(LogIdOf<Types>),
}

#[derive(Debug, Default)]
struct Contents {
    entries: BTreeMap<u64, EntryOf<Types>>,
    purged: Option<LogIdOf<Types>>,
    vote: Option<VoteOf<Types>>,
}

impl Contents {
    fn apply(&mut self, changes: Vec<Change>) {
        for change in changes {
            match change {
                Change::Vote(vote) => self.vote = Some(vote),
                Change::Append(entry) => drop(self.entries.insert(entry.log_id.index, entry)),
                Change::TruncateAfter(last) => {
                    self.entries.split_off(&last.map_or(0, |id| id.index + 1));
                }
                Change::Purge(last) => {
                    self.entries = self.entries.split_off(&(last.index + 1));
                    self.purged = Some(last);
                }
            }
        }
    }

    /// Returns the fewest changes that produce these contents.
    fn to_changes(&self) -> Vec<Change> {
        let entries = self.entries.values().cloned().map(Change::Append);
        let others = [self.vote.map(Change::Vote), self.purged.map(Change::Purge)];
        others.into_iter().flatten().chain(entries).collect()
    }
}

#[derive(Clone, Debug, Default)]
pub struct Reader(Arc<Mutex<Contents>>);

impl Reader {
    fn contents(&self) -> MutexGuard<'_, Contents> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl RaftLogReader<Types> for Reader {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<EntryOf<Types>>> {
        Ok(self.contents().entries.range(range).map(|(_, entry)| entry.clone()).collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        Ok(self.contents().vote)
    }
}

#[derive(Debug)]
pub struct Log {
    journal: Journal,
    reader: Reader,
}

impl Log {
    pub fn open(directory: &Path) -> io::Result<Self> {
        let (journal, changes) = Journal::open(directory.join("log"))?;
        let reader = Reader::default();
        reader.contents().apply(changes);
        Ok(Self { journal, reader })
    }

    async fn write(&mut self, changes: Vec<Change>) -> io::Result<()> {
        self.journal.append(&changes).await?;
        self.reader.contents().apply(changes);
        Ok(())
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Reader;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let contents = self.reader.contents();
        let last = contents.entries.values().next_back().map(|entry| entry.log_id);
        Ok(LogState { last_purged_log_id: contents.purged, last_log_id: last.or(contents.purged) })
    }

    async fn get_log_reader(&mut self) -> Reader {
        self.reader.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        self.write(vec![Change::Vote(*vote)]).await
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = EntryOf<Types>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        self.write(entries.into_iter().map(Change::Append).collect()).await?;
        callback.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> io::Result<()> {
        self.write(vec![Change::TruncateAfter(last)]).await
    }

    async fn purge(&mut self, last: LogIdOf<Types>) -> io::Result<()> {
        self.reader.contents().apply(vec![Change::Purge(last)]);
        let changes = self.reader.contents().to_changes();
        self.journal.replace(&changes).await
    }
}
