//! The journal, which stores the changes to a Raft log as records in a sequence of segment files.
//!
//! Records are appended to the last segment. When [`Journal::commit`] returns, all records added so
//! far are on disk, in order.
//!
//! An entry is *purged* from the log once a snapshot covers it. Each segment starts with a record
//! of the vote and the last purged entry, so that this state outlives older segments. A segment is
//! deleted only when all its entries are purged, and both the purge record and a later segment's
//! first record have been synced.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::{fs, io};

use tachometer_records::LogFile;

use super::record::{self, RecordRef};
use super::segment;
use crate::raft::types::{Entry, LogId, Vote};

/// A new segment is started when the last one reaches this size.
const SEGMENT_BYTES: u64 = 16 << 20;

/// A segment's sequence number, and the highest entry index in it.
#[derive(Clone, Copy, Debug)]
pub struct SegmentInfo {
    pub number: u64,
    /// `None` if the segment has no entries.
    pub last_index: Option<u64>,
}

/// The writing end of a journal. Only the writer thread holds it.
#[derive(Debug)]
pub struct Journal {
    folder: PathBuf,
    /// The segments before the active one, oldest first.
    closed_segments: VecDeque<SegmentInfo>,
    active_file: LogFile,
    active_segment: SegmentInfo,
    /// The encoded records that the next commit writes.
    pending_records: Vec<u8>,
    needs_sync: bool,
    vote: Option<Vote>,
    last_purged: Option<LogId>,
}

impl Journal {
    /// Starts segment `number`, which follows the segments in `closed_segments`.
    pub fn create(
        folder: PathBuf,
        closed_segments: VecDeque<SegmentInfo>,
        number: u64,
        vote: Option<Vote>,
        last_purged: Option<LogId>,
    ) -> io::Result<Self> {
        let active_file = create_segment(&folder, number, vote, last_purged)?;
        Ok(Self {
            folder,
            closed_segments,
            active_file,
            active_segment: SegmentInfo { number, last_index: None },
            pending_records: Vec::new(),
            needs_sync: false,
            vote,
            last_purged,
        })
    }

    pub fn append(&mut self, entries: &[Entry]) -> io::Result<()> {
        for entry in entries {
            self.add(RecordRef::Entry(entry))?;
        }
        let last = entries.last().map(|entry| entry.log_id.index);
        self.active_segment.last_index = self.active_segment.last_index.max(last);
        self.needs_sync |= !entries.is_empty();
        Ok(())
    }

    pub fn save_vote(&mut self, vote: Vote) -> io::Result<()> {
        self.vote = Some(vote);
        self.needs_sync = true;
        self.add(RecordRef::Vote(vote))
    }

    pub fn truncate(&mut self, from: u64) -> io::Result<()> {
        self.needs_sync = true;
        self.add(RecordRef::Truncate(from))
    }

    /// Records a purge. This needs no sync unless it deletes a segment, because entries that
    /// reappear after a crash are purged again.
    pub fn purge(&mut self, up_to: LogId) -> io::Result<()> {
        self.last_purged = self.last_purged.max(Some(up_to));
        self.add(RecordRef::Purge(up_to))
    }

    /// Writes the records added since the last commit, and syncs them if necessary.
    pub fn commit(&mut self) -> io::Result<()> {
        self.active_file.append(&self.pending_records)?;
        self.pending_records.clear();
        if self.needs_sync {
            self.active_file.sync()?;
            self.needs_sync = false;
        }
        if self.active_file.length() >= SEGMENT_BYTES {
            self.roll()?;
        }
        self.remove_purged()
    }

    fn add(&mut self, record: RecordRef<'_>) -> io::Result<()> {
        record::encode(record, &mut self.pending_records).map_err(io::Error::other)
    }

    /// Closes the active segment and starts the next one.
    fn roll(&mut self) -> io::Result<()> {
        self.active_file.sync()?;
        let number = self.active_segment.number + 1;
        let active_file = create_segment(&self.folder, number, self.vote, self.last_purged)?;
        self.closed_segments.push_back(self.active_segment);
        self.active_file = active_file;
        self.active_segment = SegmentInfo { number, last_index: None };
        Ok(())
    }

    /// Deletes the oldest segments whose entries are all purged.
    fn remove_purged(&mut self) -> io::Result<()> {
        let Some(last_purged) = self.last_purged else { return Ok(()) };
        let is_purged = |segment: &mut SegmentInfo| segment.last_index <= Some(last_purged.index);
        while let Some(segment) = self.closed_segments.pop_front_if(is_purged) {
            // Sync the purge record first. If a power failure lost that record after the segment
            // was deleted, recovery would report the segment's entries as missing.
            self.active_file.sync()?;
            fs::remove_file(segment::path(&self.folder, segment.number))?;
        }
        Ok(())
    }
}

/// Creates a segment, and syncs its first record.
fn create_segment(
    folder: &Path,
    number: u64,
    vote: Option<Vote>,
    last_purged: Option<LogId>,
) -> io::Result<LogFile> {
    let mut header = Vec::new();
    record::encode(RecordRef::State { vote, last_purged }, &mut header)
        .map_err(io::Error::other)?;
    let mut file = LogFile::create(&segment::path(folder, number), &header)?;
    file.sync()?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use openraft::{CommittedLeaderId, EntryPayload};

    use super::*;

    fn log_id(index: u64) -> LogId {
        LogId::new(CommittedLeaderId::new(1, 1), index)
    }

    #[test]
    fn a_purge_is_synced_only_if_it_deletes_a_segment() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        let mut journal = Journal::create(folder.into(), VecDeque::new(), 1, None, None).unwrap();
        let entry = |index| Entry { log_id: log_id(index), payload: EntryPayload::Blank };
        journal.append(&[entry(0), entry(1)]).unwrap();
        journal.commit().unwrap();
        journal.roll().unwrap();

        journal.purge(log_id(0)).unwrap();
        journal.commit().unwrap();
        assert_eq!(segment::list(folder).unwrap(), [1, 2]);
        assert!(!journal.active_file.is_synced());

        journal.purge(log_id(1)).unwrap();
        journal.commit().unwrap();
        assert_eq!(segment::list(folder).unwrap(), [2]);
        assert!(journal.active_file.is_synced());
    }
}
