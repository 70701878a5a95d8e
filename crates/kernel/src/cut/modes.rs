//! Decides whether a thread records histogram values in its journal or in dense buckets.
//!
//! Buckets save the aggregator's work on each value, and are faster for the thread if it uses them
//! often enough to keep them in the CPU's cache. So the decision compares the thread's values per
//! second with the size of the buckets that they need. It does not depend on how often cuts are
//! made, or on whether the journal is read between them.
//!
//! A thread is *in buckets* while its [allowance](Shard::bucket_allowance) is not zero.

use super::wait::StampedBuffer;
use crate::buffer::{buckets, journal};
use crate::domain::domain;
use crate::shard::Shard;
use crate::storage::layout::DESCRIPTOR_BYTES;
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::time::Duration;

/// Buckets need this many values per second for each of their bytes.
const RATE_PER_BYTE: f64 = 2.0;
/// Below this many values per second, the application has time to evict any buckets from the cache
/// between two updates.
const MIN_RATE: f64 = 80_000.0;
/// Buckets of any size are kept at this many values per second, which would take the aggregator a
/// few percent of a core to sort.
const MAX_RATE: f64 = 1_000_000.0;
/// A thread stays in buckets down to this share of the rate that it needs to enter them.
const HYSTERESIS: f64 = 0.75;
/// Buckets are kept only if their blocks had more than this many values on average. A block holds
/// one histogram's buckets for one power of two.
const HOT_BLOCK_VALUES: u64 = 64;
/// A thread leaves its buckets once it has been too slow for this long. Epochs in which the thread
/// made no update do not count.
const PATIENCE: Duration = Duration::from_secs(3);
/// The largest allowance. A thread allocates further buckets only when its journal is full.
const MAX_ALLOWANCE: usize = 1 << 20;
/// The rate of a journal is measured over this many bytes of entries.
const MEASURED_BYTES: usize = 256 << 10;
/// The fewest bytes of entries from which the size of their buckets is estimated.
const MIN_SAMPLE_BYTES: usize = 4 << 10;

/// What a cut found in a thread's buckets.
#[derive(Clone, Copy, Debug)]
pub(super) struct BucketUse {
    pub(super) blocks: u64,
    pub(super) values: u64,
    pub(super) bytes: usize,
}

/// The measurement in progress for one thread.
#[derive(Clone, Copy, Debug, Default)]
struct Pace {
    /// The bytes that were read from the thread's journals since `journal_since`.
    journal_bytes: usize,
    journal_since: Duration,
    /// The values in the thread's buckets since they last proved their worth, and the time that
    /// those values took.
    bucket_values: u64,
    bucket_time: Duration,
    /// The end of the time that `bucket_time` covers.
    counted_until: Duration,
}

#[derive(Debug)]
pub(super) struct Modes {
    /// By the index of the shard.
    paces: Vec<Pace>,
    /// When the last cut was made.
    last_cut: Duration,
}

impl Modes {
    pub(super) const fn new() -> Self {
        Modes { paces: Vec::new(), last_cut: Duration::ZERO }
    }

    fn pace(&mut self, shard: &Shard) -> &mut Pace {
        if shard.index >= self.paces.len() {
            self.paces.resize(shard.index + 1, Pace::default());
        }
        &mut self.paces[shard.index]
    }

    pub(super) fn end_cut(&mut self, now: Duration) {
        self.last_cut = now;
    }

    /// Moves a thread to buckets if the unread entries of its journal show that they would be
    /// faster. Call it before each read of the journal.
    pub(super) fn review_journal(&mut self, buffer: StampedBuffer, now: Duration) {
        // A loom model records too few values.
        if cfg!(tachometer_loom) {
            return;
        }
        let unread_bytes = journal::peek(buffer.ptr(), |_, _, _| ControlFlow::Break(()));
        let pace = self.pace(buffer.shard);
        pace.journal_bytes += unread_bytes;
        if pace.journal_bytes < MEASURED_BYTES || unread_bytes < MIN_SAMPLE_BYTES {
            return;
        }
        // An entry takes 8 bytes.
        let values = std::mem::take(&mut pace.journal_bytes) / 8;
        let time = now.saturating_sub(std::mem::replace(&mut pace.journal_since, now));
        if time.is_zero() || buffer.shard.bucket_allowance() > 0 {
            return;
        }
        let rate = values as f64 / time.as_secs_f64();
        let limit = MAX_ALLOWANCE.min((rate / RATE_PER_BYTE) as usize);
        if rate >= MIN_RATE
            && let Some(bytes) = bucket_bytes(buffer, limit)
        {
            // Leave space for the rarer values, which the sample did not have.
            buffer.shard.set_bucket_allowance(limit.min(2 * bytes));
            *pace = Pace { journal_since: now, counted_until: now, ..Pace::default() };
        }
    }

    /// Returns whether a thread should keep the buckets that a cut has just drained. Moves the
    /// thread back to its journal if its buckets do not pay off.
    pub(super) fn review_buckets(&mut self, shard: &Shard, used: BucketUse, now: Duration) -> bool {
        let (last_cut, allowance) = (self.last_cut, shard.bucket_allowance());
        let pace = self.pace(shard);
        let began = std::mem::replace(&mut pace.counted_until, now).max(last_cut);
        let values = std::mem::take(&mut pace.bucket_values).saturating_add(used.values);
        let time = std::mem::take(&mut pace.bucket_time) + now.saturating_sub(began);

        let share = if allowance > 0 { HYSTERESIS } else { 1.0 };
        let rate = share * (RATE_PER_BYTE * used.bytes as f64).clamp(MIN_RATE, MAX_RATE);
        // Less than a second of values does not prove a rate. A loom model has only a few values.
        let is_fast = values as f64 >= rate * time.as_secs_f64().max(1.0) || cfg!(tachometer_loom);
        if is_fast && values > HOT_BLOCK_VALUES * used.blocks {
            shard.set_bucket_allowance(allowance.max(used.bytes).min(MAX_ALLOWANCE));
        } else if allowance > 0 && time < PATIENCE {
            (pace.bucket_values, pace.bucket_time) = (values, time);
        } else {
            shard.set_bucket_allowance(0);
            return false;
        }
        used.blocks > 0
    }
}

/// Returns the size of the buckets for the unread entries of a journal, unless it exceeds `limit`.
fn bucket_bytes(buffer: StampedBuffer, limit: usize) -> Option<usize> {
    // For each histogram, one bit for each power of two that has a value.
    let mut blocks_by_slot = BTreeMap::<usize, u64>::new();
    let mut bytes = 0;
    journal::peek(buffer.ptr(), |slot, value, _| {
        let blocks = blocks_by_slot.entry(slot).or_insert(0);
        let block = 1 << (value | 1).ilog2();
        if *blocks & block == 0 {
            bytes += buckets::local_block_bytes(domain().scheme(slot).shape, value);
            bytes += if *blocks == 0 { DESCRIPTOR_BYTES } else { 0 };
            *blocks |= block;
        }
        if bytes > limit { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    (bytes <= limit).then_some(bytes)
}
