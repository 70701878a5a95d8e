//! Releases the memory of idle [buffers](crate::buffer) to the operating system.
//!
//! Each thread records in two buffers. Most of a buffer's memory is histogram storage: a journal of
//! values, and a pool of buckets.

use super::wait::StampedBuffer;
use crate::buffer::{Pool, journal};
use crate::epoch::parity;
use crate::shard::TRIMMING;
use crate::shared::Shared;
use crate::storage::layout::{HEADER_BYTES, JOURNAL, JOURNAL_BYTES};
use std::collections::BTreeMap;

/// A buffer is idle after this many cuts without use. A busy thread uses each of its buffers in
/// every other cut.
const IDLE_CUTS: u64 = 2;
/// A live thread keeps this many bytes at the start of its journal. Releasing so little would not
/// pay off.
const KEPT_JOURNAL_BYTES: usize = 16 << 10;

#[derive(Debug)]
struct BufferUsage {
    buffer: StampedBuffer,
    /// The number of the last cut that read the buffer.
    last_cut: u64,
    /// Whether the buffer's pool, or more than [`KEPT_JOURNAL_BYTES`] of its journal, has been used
    /// since the buffer was last trimmed.
    is_large: bool,
    /// The most bytes that were read from the journal at once since the buffer was last drained.
    backlog: usize,
}

#[derive(Debug)]
pub(super) struct Trimmer {
    /// The buffers that may have memory to release, by [`StampedBuffer::key`].
    buffers: BTreeMap<(usize, usize), BufferUsage>,
    /// Whether each shared pool has been used since it was last trimmed.
    is_shared_pool_used: [bool; 2],
}

impl Trimmer {
    pub(super) const fn new() -> Self {
        Trimmer { buffers: BTreeMap::new(), is_shared_pool_used: [false; 2] }
    }

    /// Records that the cut numbered `cut`, or a poll before that cut, read `journal_bytes` from a
    /// buffer's journal, and that `pool_bytes` of the buffer's pool were in use.
    pub(super) fn record_use(
        &mut self,
        buffer: StampedBuffer,
        cut: u64,
        journal_bytes: usize,
        pool_bytes: usize,
    ) {
        let unused = BufferUsage { buffer, last_cut: cut, is_large: false, backlog: 0 };
        let usage = self.buffers.entry(buffer.key()).or_insert(unused);
        let written = journal::tail_position(buffer.ptr()).max(journal_bytes);
        usage.last_cut = cut;
        usage.is_large |= written > KEPT_JOURNAL_BYTES || pool_bytes > 0;
        usage.backlog = usage.backlog.max(journal_bytes);
    }

    /// Returns the most bytes that were read from a buffer's journal at once, since the last call.
    pub(super) fn take_backlog(&mut self, buffer: StampedBuffer) -> usize {
        self.buffers.get_mut(&buffer.key()).map_or(0, |usage| std::mem::take(&mut usage.backlog))
    }

    /// Releases the memory of idle buffers that no writer holds. If a buffer's thread has exited,
    /// all of the buffer's memory is released. Otherwise only the histogram storage is released,
    /// and nothing is released for a thread that was prepared with `Slots::prepare_thread`.
    pub(super) fn trim(&mut self, cut: u64) {
        self.buffers.retain(|_, usage| {
            let StampedBuffer { shard, index } = usage.buffer;
            let is_owned = shard.is_owned();
            let is_idle = cut - usage.last_cut >= IDLE_CUTS;
            let has_spare_memory = !is_owned || (usage.is_large && !shard.is_prepared());
            // Only a free buffer can be taken. Once taken, it is closed to its thread until the
            // trim ends.
            if !(is_idle && has_spare_memory && shard.take_buffer(index, TRIMMING)) {
                return true;
            }

            let arena = &shard.arena;
            let buffer = usage.buffer.ptr();
            journal::reset(Pool { arena, buffer }, JOURNAL_BYTES);
            let (pool_start, pool_bytes) = (arena.plan.pool_start(), arena.committed_pool_bytes());
            if is_owned {
                let kept_bytes = shard.prefaulted_journal_bytes().max(KEPT_JOURNAL_BYTES);
                buffer.release_memory(JOURNAL + kept_bytes..JOURNAL + JOURNAL_BYTES);
                buffer.release_memory(pool_start..pool_start + pool_bytes);
            } else {
                buffer.release_memory(HEADER_BYTES..arena.plan.buffer_end(pool_bytes));
                // Sampled timers keep one word of state for each histogram.
                shard.sampling.release_memory(0..8 * arena.committed_histograms());
            }
            shard.free_buffer(index);
            usage.is_large = false;
            // Stop tracking the buffer of an exited thread, which has nothing left to release.
            is_owned
        });
    }

    /// Empties the shared pool of an epoch that has been drained. Epochs alternate between two such
    /// pools. A pool's memory is released if it was used two epochs earlier, but not in `epoch`.
    pub(super) fn clear_shared(&mut self, shared: &Shared, epoch: u64) {
        let pool = shared.pool(epoch);
        let is_used = pool.used_bytes() > 0;
        pool.clear();
        let was_used = std::mem::replace(&mut self.is_shared_pool_used[parity(epoch)], is_used);
        if was_used && !is_used {
            let start = shared.arena.plan.pool_start();
            pool.buffer.release_memory(start..start + shared.arena.committed_pool_bytes());
        }
    }
}
