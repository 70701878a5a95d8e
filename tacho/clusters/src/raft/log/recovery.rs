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
    MissingEntries {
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
            Self::MissingEntries { segment, index } => {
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
            Self::Damaged { .. } | Self::MissingEntries { .. } => None,
        }
    }
}

/// Recovers or creates the log in `folder`, and opens its journal for writing.
pub fn open(folder: &Path) -> Result<(Entries, Journal), RecoveryError> {
    fs::create_dir_all(folder)?;
    let numbers = segment::list(folder)?;
    let mut entries = Entries::default();
    let mut closed_segments = VecDeque::new();
    for &number in &numbers {
        let path = segment::path(folder, number);
        let bytes = fs::read(&path)?;
        let (intact_bytes, last_index) = replay_segment(&mut entries, &path, &bytes)?;
        if intact_bytes < bytes.len() as u64 {
            if Some(&number) != numbers.last() {
                return Err(RecoveryError::Damaged {
                    segment: path,
                    offset: intact_bytes as usize,
                });
            }
            // Remove the partial record: `LogFile::open` truncates the file to `intact_bytes`.
            let file = OpenOptions::new().write(true).open(&path)?;
            LogFile::open(file, intact_bytes)?.sync()?;
        }
        closed_segments.push_back(SegmentInfo { number, last_index });
    }

    // No entries may be missing between the last purged entry and the first replayed one.
    let last_purged = entries.last_purged();
    if let Some(index) = entries.first_index()
        && index != last_purged.map_or(0, |id| id.index + 1)
    {
        return Err(RecoveryError::MissingEntries { segment: folder.to_path_buf(), index });
    }

    let next_number = numbers.last().map_or(1, |last| last + 1);
    let journal = Journal::create(
        folder.to_path_buf(),
        closed_segments,
        next_number,
        entries.vote(),
        last_purged,
    )?;
    Ok((entries, journal))
}

/// Applies a segment's records to `entries`. Returns the length of the segment's intact part, and
/// its highest entry index.
fn replay_segment(
    entries: &mut Entries,
    path: &Path,
    bytes: &[u8],
) -> Result<(u64, Option<u64>), RecoveryError> {
    let mut last_index = None;
    let mut index_after_gap = None;
    let intact_bytes = record::decode(bytes, |record| {
        if let Record::Entry(entry) = &record {
            let index = entry.log_id.index;
            last_index = last_index.max(Some(index));
            // The first entry can have any index, because earlier segments may have been deleted.
            // `open` checks that index against the last purged entry.
            if !entries.is_empty() && entries.last().is_some_and(|last| last.index + 1 != index) {
                index_after_gap = Some(index);
                return Err("entries are missing before this one");
            }
        }
        apply(entries, record);
        Ok(())
    });
    match index_after_gap {
        Some(index) => Err(RecoveryError::MissingEntries { segment: path.to_path_buf(), index }),
        None => Ok((intact_bytes, last_index)),
    }
}

fn apply(entries: &mut Entries, record: Record) {
    match record {
        Record::State { vote, last_purged } => {
            if let Some(vote) = vote {
                entries.set_vote(vote);
            }
            if let Some(up_to) = last_purged {
                entries.purge(up_to);
            }
        }
        Record::Entry(entry) => entries.append([entry]),
        Record::Vote(vote) => entries.set_vote(vote),
        Record::Truncate(from) => entries.truncate(from),
        Record::Purge(up_to) => {
            entries.purge(up_to);
        }
    }
}
