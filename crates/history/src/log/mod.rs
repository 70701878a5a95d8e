//! The history on disk: a directory of append-only segments.
//!
//! The aggregator's thread, which takes the snapshots, encodes each row as one record and pushes
//! the record onto a bounded queue. The log's thread writes each record with one system call.
//!
//! Each segment file has rows of one tier, and its first row has the names and full values of all
//! series. Old segments can therefore be deleted as whole files, and damage loses at most the rest
//! of one segment.
//!
//! - [`encode`], [`decode`]: the encoding of a row; [`codec`]: the numbers in it; [`slowest`]: the
//!   slowest operations that a row stores.
//! - [`format`]: a segment's header.
//! - [`thread`]: opens and loads the directory, then runs the writer.
//! - [`queue`], [`writer`]: move rows from the aggregator to the disk, within the size limit;
//!   [`thin`]: removes large metrics from old segments.
//! - [`directory`], [`startup`], [`load`], [`replay`]: load a directory into the store;
//!   [`read_only`]: loads another process's directory without writing to it.
//! - [`resolve`], [`pending`], [`deltas`]: find the series of a row, and turn rows into columns.

mod codec;
mod decode;
mod deltas;
mod directory;
mod encode;
mod format;
mod load;
mod pending;
mod queue;
mod read_only;
mod replay;
mod resolve;
mod slowest;
mod startup;
mod status;
mod thin;
mod thread;
mod writer;

pub use status::{Damage, Persistence};

pub(super) use directory::Directory;
pub(super) use format::Header;
pub(super) use load::{LoadReport, SegmentReader};
pub(super) use queue::{LogStats, Queue};
pub(super) use read_only::{load_read_only, load_segments};
#[cfg(all(test, feature = "promql"))]
pub(super) use startup::Startup;
pub(super) use thread::{LogSettings, LogThread};

use crate::column::Origin;
use crate::limits::{HISTORY_SPAN_SEGMENTS, MAX_HISTORY_RECORD_BYTES};
use crate::store::Store;
use crate::store::compaction::Renumbering;
use crate::store::sink::{RowSink, Value};
use crate::store::table::SeriesTable;
use encode::Encoder;
use queue::QueuedRow;
use std::ops::Range;
use std::sync::Arc;
use tachometer_engine::SlowOperation;
use tachometer_records::HEADER_BYTES;

/// Which store a [`Log`] belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    /// A store that has only the newest rows. It lacks the earlier gaps, so it cannot tell the age
    /// of a row.
    Recent,
    Loaded,
}

/// The aggregator's side of a log that is open for writing.
#[derive(Debug)]
struct Log {
    role: Role,
    /// The tiers that it writes. While a store catches up with the rows of its predecessor, it
    /// leaves the finer tiers to that one.
    tiers: Range<usize>,
    /// One per tier.
    encoders: Vec<Encoder>,
    /// The maximum duration of a segment in each tier, in milliseconds.
    max_durations: Vec<i64>,
    /// The size at which a segment is full.
    segment_bytes: usize,
    queue: Arc<Queue>,
}

impl Log {
    fn new(store: &Store, settings: &LogSettings, role: Role, tiers: Range<usize>) -> Log {
        let durations =
            store.tiers().iter().map(|tier| (tier.span_ms / HISTORY_SPAN_SEGMENTS).max(1));
        Log {
            role,
            tiers,
            encoders: store.tiers().iter().map(|_| Encoder::default()).collect(),
            max_durations: durations.collect(),
            segment_bytes: settings.segment_bytes(),
            queue: settings.queue.clone(),
        }
    }
}

impl RowSink for Log {
    /// The first row of a segment lists all series.
    fn begin_row(&mut self, tier: usize, time: i64, zero_time: Option<i64>) -> bool {
        let encoder = &mut self.encoders[tier];
        let is_writing = self.tiers.contains(&tier);
        let Some(starts_segment) = is_writing.then(|| self.queue.admit_row(tier, time)).flatten()
        else {
            encoder.skip_row(time);
            return false;
        };
        let starts_segment = starts_segment
            || encoder.needs_new_segment(time, self.max_durations[tier], self.segment_bytes);
        encoder.begin(time, zero_time, starts_segment);
        starts_segment
    }

    fn add_series(
        &mut self,
        tier: usize,
        table: &SeriesTable,
        id: u32,
        value: Value<'_>,
        origin: Option<Origin>,
    ) {
        self.encoders[tier].add_series(id, || Some(&table.get(id)?.key), value, origin);
    }

    fn has_series(&self, tier: usize, id: u32) -> bool {
        self.encoders[tier].has(id)
    }

    fn end_series(&mut self, tier: usize, id: u32) {
        self.encoders[tier].remove(id);
    }

    /// Queues the row for writing. `time` determines when the row's segment expires.
    fn end_row(&mut self, tier: usize, time: i64, slowest: &[SlowOperation]) {
        let encoder = &mut self.encoders[tier];
        if !encoder.is_recording {
            return;
        }
        let mut record = self.queue.lock().spare_buffers.pop().unwrap_or_default();
        record.clear();
        // Reserve space for the frame header, which the writer fills in.
        record.resize(HEADER_BYTES, 0);
        let starts_segment = encoder.end(&mut record, slowest);
        if record.len() > MAX_HISTORY_RECORD_BYTES {
            let reason = format!(
                "a row of {} bytes exceeds the limit of {MAX_HISTORY_RECORD_BYTES}: there are too many series",
                record.len()
            );
            let backoff = true;
            return self.queue.record_write_failure(tier, reason, backoff);
        }
        let time = (self.role == Role::Loaded).then_some(time);
        let has_large_metric = encoder.definitions.has_large_metric;
        self.queue.push(QueuedRow { tier, time, starts_segment, has_large_metric, record });
    }

    fn kept_tiers(&self) -> usize {
        self.tiers.end
    }

    /// No row of the added tiers has been recorded yet, so the next one starts a segment.
    fn take_over(&mut self) {
        self.tiers.start = 0;
    }

    fn forget(&mut self, id: u32) {
        for encoder in &mut self.encoders {
            encoder.forget(id);
        }
    }

    /// The numbers of the series in the files stay the same.
    fn renumber(&mut self, renumbering: &Renumbering) {
        for encoder in &mut self.encoders {
            encoder.renumber(renumbering);
        }
    }

    fn forget_all(&mut self) {
        self.encoders.fill_with(Encoder::default);
    }

    fn release_buffers(&mut self) {
        for encoder in &mut self.encoders {
            encoder.release_buffers();
        }
    }

    /// Excludes the queued rows.
    fn heap_bytes(&self) -> usize {
        self.encoders.iter().map(Encoder::heap_bytes).sum()
    }
}
