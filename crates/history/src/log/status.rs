//! The status of a log, and the damage found when it was opened.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

/// A part of the on-disk log that could not be read and was skipped.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Damage {
    /// The path of the segment file.
    pub file: PathBuf,
    /// The byte offset at which the skipped part begins.
    pub offset: u64,
    /// The number of bytes skipped.
    pub bytes: u64,
    /// The reason why the part could not be read.
    pub reason: String,
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Damage { file, offset, bytes, reason } = self;
        write!(f, "{}: skipped {bytes} bytes at offset {offset}: {reason}", file.display())
    }
}

/// The status of a history's on-disk log.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Persistence {
    /// The total size of all segments, in bytes.
    pub bytes: u64,
    /// The number of segments, which are the files of the log.
    pub segments: usize,
    /// The number of bytes written since startup.
    pub written_bytes: u64,
    /// The number of rows written since startup: one per snapshot for the finest tier, and one per
    /// step for each coarser tier.
    pub written_rows: u64,
    /// The number of rows that were not written because the disk was too slow, rejected the write
    /// or was full. These rows are still in the in-memory history.
    pub dropped_rows: u64,
    /// The number of segments deleted because they were older than their tier's span or the size
    /// limit was reached.
    pub deleted_segments: u64,
    /// The number of failed write, sync and delete operations.
    pub errors: u64,
    /// The reason why the last row could not be written, or `None` if it was written.
    pub failing: Option<String>,
    /// The number of rows loaded at startup.
    pub replayed_rows: u64,
    /// The time that loading took.
    pub replay_time: Duration,
}
