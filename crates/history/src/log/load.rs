//! Loads segments, which are the files of the log, into a store.

use super::Damage;
use super::codec::Input;
use super::decode::{Decoder, Row};
use super::format::{HEADER_BYTES, Header, HeaderError};
use super::replay::Replay;
use crate::limits::{MAX_HISTORY_DAMAGE, MAX_HISTORY_RECORD_BYTES};
use crate::store::Store;
use std::cmp::Reverse;
use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tachometer_records::{Checksum, StopReason};

/// The outcome of loading a directory.
#[derive(Debug, Default)]
pub(crate) struct LoadReport {
    /// The first [`MAX_HISTORY_DAMAGE`] damaged segments.
    pub(crate) damage: Vec<Damage>,
    /// The number of damaged segments, including those that `damage` omits.
    pub(crate) damaged: usize,
    /// The number of bytes skipped in all damaged segments.
    pub(crate) damaged_bytes: u64,
    /// The number of rows loaded.
    pub(crate) rows: u64,
    /// How long loading took.
    pub(crate) time: Duration,
}

impl LoadReport {
    /// Records that `file`, which has `length` bytes, was skipped from `offset` on.
    pub(super) fn record_damage(
        &mut self,
        file: &Path,
        offset: u64,
        length: u64,
        reason: &impl ToString,
    ) {
        let bytes = length.saturating_sub(offset);
        self.damaged += 1;
        self.damaged_bytes += bytes;
        if self.damage.len() < MAX_HISTORY_DAMAGE {
            let (file, reason) = (file.to_owned(), reason.to_string());
            self.damage.push(Damage { file, offset, bytes, reason });
        }
    }
}

/// A segment whose header has been read.
#[derive(Debug)]
pub(crate) struct SegmentReader<R = File> {
    pub(super) path: PathBuf,
    pub(super) header: Header,
    /// The size of the file, in bytes.
    pub(super) length: u64,
    /// Positioned after the header.
    pub(super) reader: R,
    /// The checksum of the header, from which the first row's checksum is chained.
    checksum: Checksum,
    /// The time of the last row that was read, in milliseconds.
    pub(super) last_time: Option<i64>,
    /// Whether the rows that were read have a [large](crate::store::large) metric.
    pub(super) has_large_metric: bool,
    /// The offset at which the rows that were read end.
    pub(super) read_until: u64,
    /// The reason why reading stopped before the end of the segment, if it did.
    pub(crate) stopped: Option<StopReason>,
}

impl SegmentReader {
    /// Opens a segment whose header was valid before.
    pub(super) fn reopen(path: &Path) -> io::Result<SegmentReader> {
        let file = File::open(path)?;
        let length = file.metadata()?.len();
        SegmentReader::new(path, file, length)?.map_err(|error| io::Error::other(error.to_string()))
    }

    /// Returns the time of the last intact row in milliseconds. It opens the file again, and decodes
    /// only the times, which is far quicker than loading.
    pub(super) fn find_last_time(&self) -> Option<i64> {
        let mut last_time = None;
        SegmentReader::reopen(&self.path).ok()?.scan(|payload| {
            last_time = Some(Input(payload).signed()?.saturating_add(last_time.unwrap_or(0)));
            Ok(())
        });
        last_time
    }

    /// Returns the size of the first row, which has the names of all series.
    pub(super) fn find_first_row_bytes(&self) -> Option<u64> {
        let mut bytes = None;
        SegmentReader::reopen(&self.path).ok()?.scan(|payload| {
            bytes = Some(payload.len() as u64);
            Err("one row is enough")
        });
        bytes
    }
}

impl<R: Read> SegmentReader<R> {
    /// Reads the header of a segment of `length` bytes.
    pub(crate) fn new(
        path: &Path,
        mut reader: R,
        length: u64,
    ) -> io::Result<Result<Self, HeaderError>> {
        let mut bytes = Vec::with_capacity(HEADER_BYTES);
        reader.by_ref().take(HEADER_BYTES as u64).read_to_end(&mut bytes)?;
        Ok(Header::read(&bytes).map(|header| SegmentReader {
            path: path.to_owned(),
            header,
            length,
            reader,
            checksum: Checksum::chained(&bytes),
            last_time: None,
            has_large_metric: false,
            read_until: HEADER_BYTES as u64,
            stopped: None,
        }))
    }

    /// Calls `each` with the encoded bytes of every row. Stops at the first row that is damaged or
    /// that `each` rejects.
    pub(crate) fn scan(&mut self, each: impl FnMut(&[u8]) -> Result<(), &'static str>) {
        let reader = BufReader::new(&mut self.reader);
        let range = self.read_until..self.length;
        let scanned =
            tachometer_records::scan(reader, range, self.checksum, MAX_HISTORY_RECORD_BYTES, each);
        self.read_until = scanned.end;
        self.stopped = scanned.stopped;
    }

    /// The index of the segment's tier in `store`, or `None` if no tier matches.
    pub(super) fn tier(&self, store: &Store) -> Option<usize> {
        if self.header.is_finest {
            return Some(0);
        }
        (1..store.tiers().len()).find(|&tier| store.tiers()[tier].step_ms == self.header.step_ms)
    }
}

/// Sorts `segments` and reads them into the empty `store`, coarse tiers first. A segment that
/// matches no tier is only validated, to find the time of its last row.
///
/// `proceed` is called with the number of bytes read so far. If it returns `false`, loading is
/// cancelled and the result is `None`.
pub(super) fn replay<'a>(
    store: &'a mut Store,
    segments: &mut [SegmentReader<impl Read>],
    proceed: &mut dyn FnMut(u64) -> bool,
) -> Option<Replay<'a>> {
    segments.sort_by_key(|segment| {
        (Reverse(segment.tier(store).unwrap_or(usize::MAX)), segment.header.number)
    });

    let mut replay = Replay::new(store);
    let mut bytes_read = 0;
    for segment in segments {
        let tier = segment.tier(&replay.store);
        let bytes_after_segment = bytes_read + segment.length;
        let mut decoder = Decoder::default();
        let mut row = Row::default();
        let mut series_ids = Vec::new();
        let mut last_time = None;
        let mut is_cancelled = false;
        segment.scan(|payload| {
            bytes_read += payload.len() as u64;
            is_cancelled = !proceed(bytes_read);
            if is_cancelled {
                return Err("reading was cancelled");
            }
            decoder.read(payload, &mut replay.resolver.names, &mut row)?;
            if let Some(tier) = tier {
                replay.add_row(tier, &mut series_ids, payload, &mut row)?;
            } else {
                // Decode the labels only to validate them.
                for named in &row.named {
                    replay.resolver.names.shared_labels(&payload[named.labels.clone()])?;
                }
            }
            last_time = Some(row.time);
            Ok(())
        });

        if is_cancelled {
            return None;
        }
        segment.last_time = last_time;
        segment.has_large_metric = !row.large_metrics().is_empty();
        bytes_read = bytes_after_segment;
    }
    Some(replay)
}
