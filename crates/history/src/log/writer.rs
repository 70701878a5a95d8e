//! The writer, which runs on the log's thread. It writes each row with one system call, syncs every
//! few seconds, and thins or deletes old segments.

use super::LogSettings;
use super::format::{self, HEADER_BYTES, Header};
use super::queue::{LogStats, QueuedRow};
use super::thin;
use crate::limits::{HISTORY_LOG_SYNC, HISTORY_SPAN_SEGMENTS, SEGMENTS_PER_LOG};
use crate::store::policy;
use std::collections::VecDeque;
use std::io;
use std::path::PathBuf;
use std::time::Instant;
use tachometer_records::{Checksum, LockedFile, LogFile, seal};
use tachometer_support::uninherited::Uninherited;

/// The maximum number of buffers that are kept for reuse.
const MAX_SPARE_BUFFERS: usize = 4;
/// The maximum capacity of a buffer that is kept for reuse.
const MAX_SPARE_BYTES: usize = 4 << 20;

/// The [`Segment::last_time`] of a segment whose age is not known.
pub(super) const UNKNOWN_TIME: i64 = i64::MAX;

/// Whether a segment has [large](crate::store::large) metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Content {
    /// It has none, has not been loaded yet, or cannot be thinned.
    Other,
    Large,
    /// This process has removed them.
    Thinned,
}

/// A segment file on disk.
#[derive(Clone, Debug)]
pub(super) struct Segment {
    pub(super) path: PathBuf,
    pub(super) bytes: u64,
    /// The time of the last row in milliseconds. If it is unknown, this lies far in the future.
    pub(super) last_time: i64,
    /// The retention of the segment's tier, in milliseconds.
    pub(super) span_ms: i64,
    pub(super) content: Content,
    /// Whether an attempt to delete the file has failed, and was reported.
    is_stuck: bool,
}

impl Segment {
    pub(super) fn new(path: PathBuf, bytes: u64, span_ms: i64) -> Segment {
        let (last_time, content) = (UNKNOWN_TIME, Content::Other);
        Segment { path, bytes, last_time, span_ms, content, is_stuck: false }
    }

    /// Notes that the file has grown to `bytes` with `row`.
    fn add(&mut self, row: &QueuedRow, bytes: u64) {
        self.bytes = bytes;
        self.last_time = row.time.unwrap_or(UNKNOWN_TIME);
        if row.has_large_metric {
            self.content = Content::Large;
        }
    }
}

/// The segments of one tier.
#[derive(Debug)]
pub(super) struct TierFiles {
    pub(super) step_ms: i64,
    pub(super) span_ms: i64,
    /// In the order in which they expire.
    pub(super) segments: VecDeque<Segment>,
    /// The file of the last segment while it is being appended to, and the checksum of its last
    /// row.
    open: Option<(LogFile, Checksum)>,
}

impl TierFiles {
    pub(super) fn new(step_ms: i64, span_ms: i64) -> Self {
        TierFiles { step_ms, span_ms, segments: VecDeque::new(), open: None }
    }

    /// The number of segments that are not being appended to.
    fn closed_count(&self) -> usize {
        self.segments.len() - usize::from(self.open.is_some())
    }
}

#[derive(Debug)]
pub(crate) struct Writer {
    pub(super) settings: LogSettings,
    /// Finest first. The last entry holds segments of tiers that this history does not have.
    pub(super) tiers: Vec<TierFiles>,
    /// The sequence number of the next new segment.
    pub(super) next_number: u64,
    pub(super) last_sync: Instant,
    /// Keeps the directory locked for as long as the writer exists.
    pub(super) _lock: Uninherited<LockedFile>,
}

impl Writer {
    /// Writes queued rows and syncs them, until the queue is stopped and empty.
    pub(super) fn run(mut self) {
        let should_wait = true;
        self.serve(should_wait);
    }

    /// Does the work that is due, without waiting for more.
    pub(crate) fn catch_up(&mut self) {
        let should_wait = false;
        self.serve(should_wait);
    }

    fn serve(&mut self, should_wait: bool) {
        let queue = self.settings.queue.clone();
        let mut state = queue.lock();
        loop {
            if let Some(mut row) = state.rows.pop_front() {
                state.queued_bytes -= row.record.len();
                queue.claim.set_used(state.queued_bytes);
                state.is_writing = true;
                drop(state);
                self.process(&mut row);
                state = queue.lock();
                self.update_stats(&mut state.stats);
                state.is_writing = false;
                if state.spare_buffers.len() < MAX_SPARE_BUFFERS
                    && row.record.capacity() <= MAX_SPARE_BYTES
                {
                    state.spare_buffers.push(row.record);
                }
                queue.progress.notify_all();
            }

            let syncs_requested = state.syncs_requested;
            let is_sync_due = self.last_sync.elapsed() >= HISTORY_LOG_SYNC && !self.is_synced();
            let is_idle = state.rows.is_empty();
            let should_stop = state.should_stop && is_idle;
            if is_sync_due || should_stop || is_idle && syncs_requested > state.syncs_completed {
                drop(state);
                let result = self.sync();
                self.last_sync = Instant::now();
                state = queue.lock();
                state.stats.errors += u64::from(result.is_err());
                state.last_error = result.err().map(|error| format!("cannot sync: {error}"));
                // A requested sync must cover all queued rows, so this sync completes the request
                // only if the queue was empty.
                if is_idle {
                    state.syncs_completed = syncs_requested;
                }
                queue.progress.notify_all();
                if should_stop && state.rows.is_empty() {
                    return;
                }
                continue;
            }
            if is_idle && !should_wait {
                return;
            }
            if is_idle {
                let remaining = HISTORY_LOG_SYNC.saturating_sub(self.last_sync.elapsed());
                state = if self.is_synced() {
                    queue.work.wait(state)
                } else {
                    queue.work.wait_timeout(state, remaining)
                };
            }
        }
    }

    /// Updates the total size and the number of segments in `stats`.
    pub(super) fn update_stats(&self, stats: &mut LogStats) {
        stats.bytes = self.bytes();
        stats.segments = self.tiers.iter().map(|tier| tier.segments.len()).sum();
    }

    fn is_synced(&self) -> bool {
        self.tiers.iter().filter_map(|tier| tier.open.as_ref()).all(|(file, _)| file.is_synced())
    }

    pub(super) fn bytes(&self) -> u64 {
        self.tiers.iter().flat_map(|tier| &tier.segments).map(|segment| segment.bytes).sum()
    }

    /// Deletes expired segments, makes space for the row and writes it. Records the outcome in the
    /// queue.
    fn process(&mut self, row: &mut QueuedRow) {
        if let Some(now) = row.time {
            self.delete_expired(now);
        }
        if row.starts_segment {
            self.close(row.tier);
        } else if self.tiers[row.tier].open.is_none() {
            // An earlier write failed. This row holds changes relative to the lost row and cannot
            // be decoded without it, so drop this row too.
            self.settings.queue.lock().stats.dropped_failed += 1;
            return;
        }

        let bytes = (row.record.len() + if row.starts_segment { HEADER_BYTES } else { 0 }) as u64;
        if let Err(reason) = self.free_space(bytes, row.time.is_none()) {
            // Closing the segment makes it eligible for deletion, so the next row may fit. Back off
            // only if this row already started a new segment.
            self.close(row.tier);
            self.settings.queue.record_write_failure(row.tier, reason, row.starts_segment);
        } else if let Err(error) = self.write(row) {
            // Stop appending to the segment, but keep the file for the rows that are complete.
            self.close(row.tier);
            let LogSettings { path, queue, .. } = &self.settings;
            queue.lock().stats.errors += 1;
            let reason = format!("cannot write to {}: {error}", path.display());
            let should_back_off = true;
            queue.record_write_failure(row.tier, reason, should_back_off);
        } else {
            self.settings.queue.record_write(row.tier, bytes);
        }
    }

    /// Appends a row to its tier's open segment or to a new one.
    fn write(&mut self, row: &mut QueuedRow) -> io::Result<()> {
        let tier = &mut self.tiers[row.tier];
        if !row.starts_segment
            && let Some((file, checksum)) = &mut tier.open
            && let Some(segment) = tier.segments.back_mut()
        {
            seal(&mut row.record, checksum);
            file.append(&row.record)?;
            segment.add(row, file.length());
            return Ok(());
        }

        let header = Header {
            step_ms: tier.step_ms,
            span_ms: tier.span_ms,
            is_finest: row.tier == 0,
            number: self.next_number,
            registry_id: self.settings.registry_id,
        };
        let mut header_and_row = header.write();
        let mut checksum = Checksum::chained(&header_and_row);
        seal(&mut row.record, &mut checksum);
        header_and_row.extend_from_slice(&row.record);

        let path = self.settings.path.join(format::name(tier.step_ms, self.next_number));
        self.next_number += 1;
        let file = LogFile::create(&path, &header_and_row)?;
        let mut segment = Segment::new(path, 0, tier.span_ms);
        segment.add(row, file.length());
        tier.segments.push_back(segment);
        tier.open = Some((file, checksum));
        Ok(())
    }

    /// Syncs and closes the tier's open segment, if there is one.
    fn close(&mut self, tier: usize) {
        if let Some((mut file, _)) = self.tiers[tier].open.take()
            && let Err(error) = file.sync()
        {
            self.settings.queue.record_error(format!("cannot sync: {error}"));
        }
    }

    /// Closes each open segment whose file was deleted, because writes to it succeed but are lost.
    fn close_deleted(&mut self) {
        for (index, tier) in self.tiers.iter_mut().enumerate() {
            if tier.open.is_some()
                && let Some(segment) = tier.segments.back()
                && segment.path.try_exists().is_ok_and(|exists| !exists)
            {
                let reason = format!("{} was deleted while in use", segment.path.display());
                tier.open = None;
                tier.segments.pop_back();
                let should_back_off = false;
                self.settings.queue.record_write_failure(index, reason, should_back_off);
            }
        }
    }

    fn sync(&mut self) -> io::Result<()> {
        self.close_deleted();
        let mut result = Ok(());
        for (file, _) in self.tiers.iter_mut().filter_map(|tier| tier.open.as_mut()) {
            result = result.and(file.sync());
        }
        result
    }

    /// Deletes expired segments. A window over a tier's whole span also needs the last row before
    /// the span, so a segment stays until a later one ends before the span.
    fn delete_expired(&mut self, now: i64) {
        for tier in 0..self.tiers.len() {
            let deleted = self.delete_while(tier, |writer, index| {
                let segments = &writer.tiers[tier].segments;
                // Nothing reads or follows the segments that match no tier.
                let is_unmatched = tier == writer.tiers.len() - 1;
                let mut later = segments.range(index + 1..).filter(|later| later.last_time <= now);
                let deciding = if is_unmatched { segments.get(index) } else { later.next() };
                let cutoff = now.saturating_sub(segments[index].span_ms);
                deciding.is_some_and(|segment| segment.last_time <= cutoff)
            });
            if deleted > 0 {
                self.settings.queue.lock().stats.expired_segments += deleted;
            }
        }
    }

    /// Makes space for `bytes` within the disk limit. Segments of removed tiers are deleted first,
    /// in order of expiry. Then large metrics lose their oldest rows, down to their share. Then
    /// coarser tiers go before finer ones, and within a tier the oldest segments go first.
    ///
    /// While the log `is_loading`, it is not known which segments have large metrics. Some space is
    /// therefore kept free for the rows of that time.
    fn free_space(&mut self, bytes: u64, is_loading: bool) -> Result<(), String> {
        let limit = self.settings.disk_bytes;
        let target = if is_loading { limit } else { limit - limit / SEGMENTS_PER_LOG };
        // Nothing is given up for a row that cannot fit.
        let is_full = |writer: &Writer| bytes <= limit && writer.bytes() + bytes > target;
        for tier in (0..self.tiers.len()).rev() {
            let deleted = self.delete_while(tier, |writer, _| is_full(writer));
            if deleted > 0 {
                self.settings.queue.lock().stats.evicted_segments += deleted;
            }
            while is_full(self)
                && let Some((tier, index)) = self.next_to_thin()
            {
                self.thin(tier, index);
            }
        }
        if self.bytes() + bytes <= limit {
            return Ok(());
        }
        let stuck = self.tiers.iter().flat_map(|tier| &tier.segments).find(|file| file.is_stuck);
        let advice = stuck.map_or("raise disk_bytes".to_owned(), |segment| {
            format!("let the process delete {}, or raise disk_bytes", segment.path.display())
        });
        Err(format!("a row of {bytes} bytes does not fit within disk_bytes ({limit}); {advice}"))
    }

    /// Returns the tier and the index of the oldest closed segment that has large metrics, if such
    /// segments exceed their share.
    fn next_to_thin(&self) -> Option<(usize, usize)> {
        let is_large = |segment: &Segment| segment.content == Content::Large;
        let all = self.tiers.iter().flat_map(|tier| &tier.segments);
        let bytes: u64 = all.filter(|it| is_large(it)).map(|segment| segment.bytes).sum();
        let limit = usize::try_from(self.settings.disk_bytes).unwrap_or(usize::MAX);
        let oldest = self.tiers.iter().enumerate().filter_map(|(tier, files)| {
            Some((tier, files.segments.range(..files.closed_count()).position(is_large)?))
        });
        // File names sort in the order of creation.
        let oldest = oldest.min_by_key(|&(tier, index)| &self.tiers[tier].segments[index].path);
        oldest.filter(|_| bytes > policy::LARGE.of(limit) as u64)
    }

    /// Removes the large metrics from a segment. The rest joins the previous segment if that was
    /// thinned too and has space, which bounds the number of files.
    fn thin(&mut self, tier: usize, index: usize) {
        let TierFiles { segments, span_ms, .. } = &mut self.tiers[tier];
        let max_duration = (*span_ms / HISTORY_SPAN_SEGMENTS).max(1);
        let period = |index: usize| segments[index].last_time.div_euclid(max_duration);
        let previous = index.checked_sub(1).filter(|&previous| {
            segments[previous].content == Content::Thinned
                && segments[previous].bytes < self.settings.segment_bytes() as u64
                && period(previous) == period(index)
        });
        let first = previous.unwrap_or(index);
        let paths = Vec::from_iter(segments.range(first..=index).map(|segment| &*segment.path));
        let result = thin::replace_first(&paths);
        segments[index].content = Content::Other;
        let bytes = match result {
            Ok(bytes) => bytes,
            Err(error) => {
                let reason = format!("cannot rewrite {}: {error}", segments[index].path.display());
                return self.settings.queue.record_error(reason);
            }
        };

        let last_time = segments[index].last_time;
        let thinned = &mut segments[first];
        (thinned.bytes, thinned.last_time, thinned.content) = (bytes, last_time, Content::Thinned);
        // If the joined file cannot be deleted, loading skips it, because its rows are not new.
        if first < index && std::fs::remove_file(&segments[index].path).is_ok() {
            segments.remove(index);
        }
        self.settings.queue.lock().stats.thinned_segments += 1;
    }

    /// Deletes the first closed segments of a tier for as long as `should_delete` returns `true`
    /// for their index, and returns their number. A segment that cannot be deleted is skipped. It
    /// still counts towards the disk limit, and is tried again by the next call.
    fn delete_while(&mut self, tier: usize, should_delete: impl Fn(&Writer, usize) -> bool) -> u64 {
        let (mut index, mut deleted) = (0, 0);
        while index < self.tiers[tier].closed_count() && should_delete(self, index) {
            let segment = &mut self.tiers[tier].segments[index];
            match std::fs::remove_file(&segment.path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    if !std::mem::replace(&mut segment.is_stuck, true) {
                        let reason = format!("cannot delete {}: {error}", segment.path.display());
                        self.settings.queue.record_error(reason);
                    }
                    index += 1;
                }
                _ => {
                    self.tiers[tier].segments.remove(index);
                    deleted += 1;
                }
            }
        }
        deleted
    }
}
