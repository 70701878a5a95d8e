//! The history on disk: a directory of append-only segments.
//!
//! Each row of a tier is one record. The aggregator's thread encodes it into one buffer and puts it into a bounded queue;
//! the log's own thread writes it with one system call. A segment has rows of one tier, and its first row has all series with
//! their names and all that they have. So old segments are deleted as whole files, and damage costs the rest of one.
//!
//! - [`encode`], [`decode`]: a row as bytes, and back; [`codec`]: the numbers in it.
//! - [`format`]: a segment's header.
//! - [`thread`]: opens the directory and reads it, then writes.
//! - [`queue`], [`writer`]: from the aggregator to the disk, and the bound of bytes.
//! - [`directory`], [`reading`], [`replay`], [`histogram`]: from a directory back into the store; [`looking`]: the same of one that is not ours.

mod codec;
mod decode;
mod directory;
mod encode;
mod format;
mod histogram;
mod looking;
mod queue;
mod reading;
mod replay;
mod status;
mod thread;
mod writer;

pub use status::{Damage, Persistence};

pub(super) use directory::Directory;
pub(super) use encode::Value;
pub(super) use format::{assemble, take_apart};
pub(super) use looking::look;
pub(super) use queue::{Counts, Queue};
pub(super) use reading::{Opened, read_slices};
pub(super) use thread::{OnDisk, Place};

use encode::Encoder;
use queue::Job;
use std::sync::Arc;
use tachometer_limits::MAX_HISTORY_RECORD_BYTES;
use tachometer_log::FRAME;

/// A log that is written.
#[derive(Debug)]
pub(super) struct Log {
    /// Of each tier.
    pub(super) encoders: Vec<Encoder>,
    /// How long a segment of each tier may be, in milliseconds.
    longest: Vec<i64>,
    segment_bytes: usize,
    pub(super) queue: Arc<Queue>,
}

impl Log {
    /// Begins a row of `tier`. Returns `true` if it is the first of a segment, which must be shown all series.
    pub(super) fn begin(&mut self, tier: usize, time: i64) -> bool {
        let encoder = &mut self.encoders[tier];
        let Some(begins) = self.queue.admits(tier) else {
            encoder.leave_out(time);
            return false;
        };
        let begins = begins || encoder.is_over(time, self.longest[tier], self.segment_bytes);
        encoder.begin(time, begins);
        begins
    }

    /// Ends the row, and has it written. Its segment ages by `time`.
    pub(super) fn end(&mut self, tier: usize, time: i64) {
        let encoder = &mut self.encoders[tier];
        if !encoder.is_recording() {
            return;
        }
        let mut record = self.queue.buffer();
        record.clear();
        record.resize(FRAME, 0);
        let begins = encoder.end(&mut record);
        if record.len() > MAX_HISTORY_RECORD_BYTES {
            let why = format!(
                "a row of {} bytes exceeds the limit of {MAX_HISTORY_RECORD_BYTES}: there are too many series",
                record.len()
            );
            return self.queue.fail(tier, why, true);
        }
        self.queue.push(Job { tier, time, begins, record });
    }

    /// The store has no such series any more, and gives its number away.
    pub(super) fn forget(&mut self, id: u32) {
        self.encoders.iter_mut().for_each(|encoder| encoder.forget(id));
    }

    /// Forgets the series that were loaded, so that a store with other IDs and values can write to the log.
    pub(super) fn for_another_store(mut self) -> Log {
        self.encoders.fill_with(Encoder::default);
        self
    }

    /// Frees the buffers that are kept between rows.
    pub(super) fn release_buffers(&mut self) {
        self.encoders.iter_mut().for_each(Encoder::release_buffers);
    }

    /// Bytes of memory that it takes, but for rows that wait to be written.
    pub(super) fn heap(&self) -> usize {
        self.encoders.iter().map(Encoder::heap).sum()
    }
}
