//! Recovers a Raft log after a restart, by replaying the segment files of its journal.
//!
//! Each segment is synced before the next one starts, so only the last segment can end in a partial
//! record. Such a record comes from a write that a crash interrupted. That write was never
//! acknowledged, so recovery removes the record. Corruption anywhere else is an error, because a
//! node must not start if it has lost entries that it acknowledged.

use std::collections::VecDeque;
use std::fmt;
use std::fs::{self, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};

use tachometer_records::LogFile;

use super::super::types::{Entry, LogId, Vote};
use super::entries::Entries;
use super::journal::{Journal, SegmentInfo};
use super::record::{self, Record};
use super::segment;

/// Why a journal could not be recovered.
#[derive(Debug)]
pub enum RecoveryError {
    Io(io::Error),
    /// A segment other than the last is corrupt.
    Damaged {
        segment: PathBuf,
        offset: usize,
    },
    /// Entries are missing before this index.
    Hole {
        segment: PathBuf,
        index: u64,
    },
}

impl From<io::Error> for RecoveryError {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

impl fmt::Display for RecoveryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Io(error) => write!(f, "the log cannot be recovered: {error}"),
            Self::Damaged { segment, offset } => {
                let segment = segment.display();
                write!(f, "log segment {segment} is damaged at byte {offset}")
            }
            Self::Hole { segment, index } => {
                let segment = segment.display();
                write!(f, "log segment {segment}: entries are missing before index {index}")
            }
        }
    }
}

impl std::error::Error for RecoveryError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Self::Io(error) => Some(error),
            Self::Damaged { .. } | Self::Hole { .. } => None,
        }
    }
}

/// Recovers or creates the log in `folder`, and opens its journal for writing.
pub fn open(folder: &Path) -> Result<(Entries, Journal), RecoveryError> {
    fs::create_dir_all(folder)?;
    let numbers = segment::list(folder)?;
    let mut replay = Replay::default();
    let mut closed = VecDeque::new();
    for &number in &numbers {
        let path = segment::path(folder, number);
        let bytes = fs::read(&path)?;
        let (intact_bytes, last_index) = replay.apply_segment(&path, &bytes)?;
        if intact_bytes < bytes.len() as u64 {
            if Some(&number) != numbers.last() {
                return Err(RecoveryError::Damaged {
                    segment: path,
                    offset: intact_bytes as usize,
                });
            }
            let file = OpenOptions::new().write(true).open(&path)?;
            LogFile::open(file, intact_bytes)?.sync()?;
        }
        closed.push_back(SegmentInfo { number, last_index });
    }
    let next_number = numbers.last().map_or(1, |last| last + 1);
    let Replay { list, vote, purged } = replay.finish(folder)?;
    let journal = Journal::create(folder.to_path_buf(), closed, next_number, vote, purged)?;
    Ok((Entries::restored(list, purged, vote), journal))
}

/// The log's state after the records replayed so far.
#[derive(Default)]
struct Replay {
    list: VecDeque<Entry>,
    vote: Option<Vote>,
    purged: Option<LogId>,
}

impl Replay {
    /// Replays a segment. Returns the length of its intact part, and its highest entry index.
    fn apply_segment(
        &mut self,
        path: &Path,
        bytes: &[u8],
    ) -> Result<(u64, Option<u64>), RecoveryError> {
        let (mut last_index, mut hole) = (None, None);
        let intact_bytes = record::decode(bytes, |record| {
            if let Record::Entry(entry) = &record {
                let index = entry.log_id.index;
                last_index = last_index.max(Some(index));
                // The first entry can have any index, because earlier segments may have been
                // deleted. `finish` checks that index against the last purged entry.
                if self.list.back().is_some_and(|last| last.log_id.index + 1 != index) {
                    hole = Some(index);
                    return Err("entries are missing before this one");
                }
            }
            self.apply(record);
            Ok(())
        });
        match hole {
            Some(index) => Err(RecoveryError::Hole { segment: path.to_path_buf(), index }),
            None => Ok((intact_bytes, last_index)),
        }
    }

    fn apply(&mut self, record: Record) {
        match record {
            Record::State { vote, purged } => {
                self.vote = vote.or(self.vote);
                self.purge(purged);
            }
            Record::Entry(entry) => self.list.push_back(entry),
            Record::Vote(vote) => self.vote = Some(vote),
            Record::Truncate(from) => {
                while self.list.pop_back_if(|last| last.log_id.index >= from).is_some() {}
            }
            Record::Purge(upto) => self.purge(Some(upto)),
        }
    }

    fn purge(&mut self, upto: Option<LogId>) {
        self.purged = self.purged.max(upto);
        let Some(purged) = self.purged else { return };
        while self.list.pop_front_if(|first| first.log_id.index <= purged.index).is_some() {}
    }

    /// Checks that no entries are missing between the last purged entry and the first replayed one.
    fn finish(self, folder: &Path) -> Result<Self, RecoveryError> {
        let expected = self.purged.map_or(0, |purged| purged.index + 1);
        match self.list.front().map(|first| first.log_id.index) {
            Some(index) if index != expected => {
                Err(RecoveryError::Hole { segment: folder.to_path_buf(), index })
            }
            _ => Ok(self),
        }
    }
}
