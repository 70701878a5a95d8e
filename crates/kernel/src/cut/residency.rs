//! Makes the pages of [buffers](crate::buffer) resident before their threads reach them, and
//! releases the memory of idle buffers to the operating system.
//!
//! Each thread records in two buffers. Most of a buffer's memory is histogram storage: a journal of
//! values, and a pool of buckets. A page fault costs the thread as much as thousands of updates, so
//! memory that it may need soon stays resident, within two limits for the whole process:
//!
//! - *Spare* memory belongs to a thread that is recording, but is not in use: pages ahead of the
//!   thread, and a second buffer that recent cuts have not switched to.
//! - *Idle* memory belongs to a thread that has paused.
//!
//! A thread that was prepared with `Slots::prepare_thread` manages its own memory, and keeps it.

use super::wait::StampedBuffer;
use crate::buffer::{ReadMode, journal, scalars};
use crate::domain::domain;
use crate::epoch::parity;
use crate::shard::{FAULTED_JOURNAL_BYTES, TRIMMING};
use crate::shared::Shared;
use crate::storage::layout::{
    HEADER_BYTES, JOURNAL, JOURNAL_BYTES, SLOTS_PER_PAGE, cell_offset, descriptor_link_offset,
    mark_offset,
};
use std::collections::BTreeMap;
use std::time::Duration;

/// A buffer is idle after this many cuts without use. A busy thread uses each of its buffers in
/// every other cut.
const IDLE_CUTS: u64 = 2;
/// How long memory stays resident without being used.
const RETENTION: Duration = Duration::from_secs(90);
/// The most spare memory in the process.
const MAX_SPARE_BYTES: usize = 4 << 20;
/// The most idle memory in the process.
const MAX_IDLE_BYTES: usize = 32 << 20;
/// A live thread keeps this many bytes at the start of its journal. Releasing so little would not
/// pay off.
const KEPT_JOURNAL_BYTES: usize = 16 << 10;
/// The most bytes of a journal that are made resident ahead of a thread. Polls aim to read half as
/// much at a time.
const MAX_AHEAD_BYTES: usize = JOURNAL_BYTES / 2;
/// A thread's other buffer is made resident once the thread has written this much of a journal. A
/// few of those pages stay until the thread exits, which is little in comparison.
const BUSY_JOURNAL_BYTES: usize = 128 << 10;
/// Journals are made resident in steps of this many bytes.
const STEP_BYTES: usize = 32 << 10;
/// The most pages of counters and gauges that [`prepare_switch`] covers.
const MAX_SCALAR_PAGES: usize = 64;

/// A number of bytes from the start of a journal, and from the start of a pool.
#[derive(Clone, Copy, Debug, Default)]
struct Extent {
    journal: usize,
    pool: usize,
}

impl Extent {
    fn max(self, other: Extent) -> Extent {
        Extent { journal: self.journal.max(other.journal), pool: self.pool.max(other.pool) }
    }

    /// The bytes of this extent that lie beyond `other`.
    fn beyond(self, other: Extent) -> usize {
        self.journal.saturating_sub(other.journal) + self.pool.saturating_sub(other.pool)
    }
}

#[derive(Debug)]
struct BufferUsage {
    buffer: StampedBuffer,
    /// The number of the last cut that read the buffer, and the time of that read.
    last_cut: u64,
    last_read: Duration,
    /// The number of the last cut that read either buffer of the thread.
    thread_last_cut: u64,
    /// What the thread has written in this period of [`RETENTION`] and the one before, unless the
    /// buffer has since been idle and trimmed.
    written: Extent,
    /// The part of `written` that is from this period, and the start of the period.
    written_recently: Extent,
    period_start: Duration,
    /// `written`, and any further pages that are resident.
    resident: Extent,
    /// When `resident` last came to have pages beyond `written`.
    spare_since: Duration,
    /// Whether [`prepare_switch`] has prepared for a switch to this buffer.
    has_scalars: bool,
    /// The most bytes that were read from the journal at once since the buffer was last drained.
    backlog: usize,
}

impl BufferUsage {
    fn is_idle(&self, cut: u64) -> bool {
        cut - self.last_cut >= IDLE_CUTS
    }

    fn is_thread_idle(&self, cut: u64) -> bool {
        cut - self.thread_last_cut >= IDLE_CUTS
    }

    /// Whether most of the buffer's memory held the buckets of an overflow, which a cut has
    /// discarded. The next burst begins in the journal again, so they are not worth keeping.
    fn is_mostly_discarded(&self) -> bool {
        self.resident.pool > JOURNAL_BYTES
            && self.buffer.pool().used_bytes() == 0
            && self.buffer.shard.bucket_allowance() == 0
    }

    /// The memory that the buffer keeps whatever the limits, as long as it has an owner.
    fn needed(&self, cut: u64) -> Extent {
        let journal = self.buffer.shard.prefaulted_journal_bytes().max(KEPT_JOURNAL_BYTES);
        let least = Extent { journal, pool: 0 };
        match () {
            _ if self.buffer.shard.is_prepared() => self.resident,
            _ if self.is_idle(cut) => least,
            _ => least.max(self.written),
        }
    }

    /// Makes `wanted` resident, but no more than `budget` further bytes, which it deducts. The
    /// thread may be writing the buffer.
    fn populate(&mut self, wanted: Extent, budget: &mut usize, now: Duration) {
        let (StampedBuffer { shard, index }, buffer) = (self.buffer, self.buffer.ptr());
        let mut grow = |resident: &mut usize, wanted: usize| {
            let (start, bytes) = (*resident, wanted.saturating_sub(*resident).min(*budget));
            *budget -= bytes;
            *resident += bytes;
            (bytes > 0).then_some((start, *resident))
        };
        if let Some((start, end)) = grow(&mut self.resident.journal, wanted.journal) {
            // The thread only stores to its journal, atomically, so touching the pages is safe.
            if !buffer.populate(JOURNAL + start..JOURNAL + end) {
                buffer.prefault(JOURNAL + start..JOURNAL + end);
            }
            self.spare_since = now;
        }
        if let Some((start, end)) = grow(&mut self.resident.pool, wanted.pool) {
            let pool = shard.arena.plan.pool_start();
            buffer.populate(pool + start..pool + end);
            let links = shard.arena.committed_histograms().min(SLOTS_PER_PAGE);
            buffer.populate(descriptor_link_offset(0)..descriptor_link_offset(links));
            self.spare_since = now;
        }
        // If the budget is spent, the thread has no reason to ask for more.
        let is_granted = self.resident.journal >= wanted.journal;
        shard.set_resident_journal(index, is_granted.then_some(self.resident.journal));
    }

    /// Releases the memory of a buffer that no writer holds, except for `kept`.
    fn release(&mut self, kept: Extent) {
        let (StampedBuffer { shard, index }, buffer) = (self.buffer, self.buffer.ptr());
        let pool = shard.arena.plan.pool_start();
        buffer.release_memory(JOURNAL + kept.journal..JOURNAL + JOURNAL_BYTES);
        buffer.release_memory(pool + kept.pool..pool + shard.arena.committed_pool_bytes());
        self.resident = Extent { journal: kept.journal.min(self.resident.journal), ..kept };
        shard.set_resident_journal(index, Some(self.resident.journal));
    }
}

#[derive(Debug)]
pub(super) struct Residency {
    /// The buffers that may have memory to release, by [`StampedBuffer::key`].
    buffers: BTreeMap<(usize, usize), BufferUsage>,
    /// Whether each shared pool has been used since it was last trimmed.
    is_shared_pool_used: [bool; 2],
}

impl Residency {
    pub(super) const fn new() -> Self {
        Residency { buffers: BTreeMap::new(), is_shared_pool_used: [false; 2] }
    }

    fn usage(&mut self, buffer: StampedBuffer, cut: u64, now: Duration) -> &mut BufferUsage {
        self.buffers.entry(buffer.key()).or_insert_with(|| BufferUsage {
            buffer,
            last_cut: cut,
            last_read: now,
            thread_last_cut: cut,
            written: Extent::default(),
            written_recently: Extent::default(),
            period_start: now,
            resident: Extent::default(),
            spare_since: now,
            has_scalars: false,
            backlog: 0,
        })
    }

    /// Records that the cut numbered `cut`, or a poll before that cut, has just read `bytes` from a
    /// buffer's journal.
    pub(super) fn record_use(
        &mut self,
        buffer: StampedBuffer,
        bytes: usize,
        cut: u64,
        now: Duration,
    ) {
        let journal = journal::written_bytes(buffer.ptr(), bytes);
        let usage = self.usage(buffer, cut, now);
        (usage.last_cut, usage.thread_last_cut, usage.last_read) = (cut, cut, now);
        // A thread that goes on with only a counter is never idle, but must not keep the memory of
        // an old burst.
        if now.saturating_sub(usage.period_start) >= RETENTION {
            usage.written = std::mem::take(&mut usage.written_recently);
            usage.period_start = now;
        }
        let used = Extent { journal, pool: buffer.pool().used_bytes() };
        usage.written_recently = usage.written_recently.max(used);
        usage.written = usage.written.max(used);
        usage.resident = usage.resident.max(usage.written);
        usage.backlog = usage.backlog.max(bytes);
        if let Some(other) = self.buffers.get_mut(&buffer.other().key()) {
            other.thread_last_cut = cut;
        }
    }

    /// Returns the most bytes that were read from a buffer's journal at once, since the last call.
    pub(super) fn take_backlog(&mut self, buffer: StampedBuffer) -> usize {
        self.buffers.get_mut(&buffer.key()).map_or(0, |usage| std::mem::take(&mut usage.backlog))
    }

    /// Makes the part of a buffer's pool that is not allocated count as spare memory.
    pub(super) fn shrink_pool(&mut self, buffer: StampedBuffer, now: Duration) {
        if let Some(usage) = self.buffers.get_mut(&buffer.key()) {
            (usage.written.pool, usage.spare_since) = (buffer.pool().used_bytes(), now);
            usage.written_recently.pool = usage.written.pool;
        }
    }

    /// Makes the pages resident that threads will write before the next poll. `polled` has the
    /// buffers that a poll has just read, and the bytes that it read from each journal.
    pub(super) fn populate(&mut self, polled: &[(StampedBuffer, usize)], cut: u64, now: Duration) {
        let (mut wishes, mut other_wishes) = (Vec::new(), Vec::new());
        for &(buffer, bytes) in polled {
            let (shard, written) = (buffer.shard, journal::written_bytes(buffer.ptr(), bytes));
            if written < FAULTED_JOURNAL_BYTES || shard.is_prepared() || !shard.is_owned() {
                continue;
            }
            // The time between polls at most doubles. A thread that has outrun its pages may have
            // only just begun, so `bytes` says little about its rate.
            let has_outrun = written >= shard.journal_alarm(buffer.index);
            let least = if has_outrun { MAX_AHEAD_BYTES / 2 } else { 0 };
            let ahead = (4 * bytes).clamp(least, MAX_AHEAD_BYTES);
            let pool = shard.bucket_allowance().min(shard.arena.committed_pool_bytes());
            let wanted = |start: usize| Extent {
                journal: (start + ahead).next_multiple_of(STEP_BYTES).min(JOURNAL_BYTES),
                pool,
            };
            wishes.push((buffer, wanted(written)));
            // A cut can switch the thread to its other buffer at any moment.
            if written >= BUSY_JOURNAL_BYTES {
                other_wishes.push((buffer.other(), wanted(0)));
            }
        }
        if wishes.is_empty() {
            return;
        }

        let recording = self
            .buffers
            .iter_mut()
            .map(|(_, usage)| usage)
            .filter(|usage| !usage.is_thread_idle(cut));
        let spare: usize = recording.map(|usage| usage.resident.beyond(usage.needed(cut))).sum();
        let mut budget = MAX_SPARE_BYTES.saturating_sub(spare);
        // The buffers that are in use come first.
        for (buffer, wanted) in wishes {
            self.usage(buffer, cut, now).populate(wanted, &mut budget, now);
        }
        for (buffer, wanted) in other_wishes {
            let usage = self.usage(buffer, cut, now);
            usage.populate(wanted, &mut budget, now);
            if budget > 0 && !std::mem::replace(&mut usage.has_scalars, true) {
                prepare_switch(buffer.other());
            }
        }
    }

    /// Releases the spare and idle memory that is too old, exceeds its limit or is left from an
    /// overflow. If a buffer's thread has exited, all of the buffer's memory is released once it is
    /// idle. Otherwise only histogram storage is released.
    pub(super) fn trim(&mut self, cut: u64, now: Duration) {
        let (mut spare_budget, mut idle_budget) = (MAX_SPARE_BYTES, MAX_IDLE_BYTES);
        self.buffers.retain(|_, usage| {
            let StampedBuffer { shard, index } = usage.buffer;
            let (is_idle, is_thread_idle) = (usage.is_idle(cut), usage.is_thread_idle(cut));
            let has_exited = is_idle && !shard.is_owned();
            let needed = usage.needed(cut);
            let unused = usage.resident.beyond(needed);
            let since =
                usage.spare_since.max(if is_idle { usage.last_read } else { Duration::ZERO });
            let budget = if is_thread_idle { &mut idle_budget } else { &mut spare_budget };
            let may_stay = now.saturating_sub(since) < RETENTION
                && unused <= *budget
                && !(is_idle && usage.is_mostly_discarded());
            if !has_exited && (unused == 0 || may_stay) {
                *budget -= unused;
                return true;
            }
            // Only a free buffer can be taken. Once taken, it is closed to its thread until the
            // trim ends.
            if !shard.take_buffer(index, TRIMMING) {
                return true;
            }

            if is_idle {
                journal::reset(usage.buffer.pool(), JOURNAL_BYTES);
                (usage.written, usage.written_recently) = Default::default();
            }
            if is_thread_idle {
                shard.set_bucket_allowance(0);
            }
            if has_exited {
                let arena = &shard.arena;
                let end = arena.plan.buffer_end(arena.committed_pool_bytes());
                usage.buffer.ptr().release_memory(HEADER_BYTES..end);
                // Sampled timers keep one word of state for each histogram.
                shard.sampling.release_memory(0..8 * arena.committed_histograms());
                shard.set_resident_journal(index, Some(0));
            } else {
                usage.release(needed);
            }
            shard.free_buffer(index);
            // Stop tracking the buffer of an exited thread, which has nothing left to release.
            !has_exited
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

/// Makes the pages resident that a thread first writes when a cut switches it away from `active`,
/// for the counters and gauges that it has changed there.
fn prepare_switch(active: StampedBuffer) {
    let Some(shared) = domain().shared() else { return };
    let slots = active.shard.arena.committed_scalars().min(shared.arena.committed_scalars());
    let mut pages = Vec::new();
    scalars::for_each_marked(active.ptr(), slots, ReadMode::Peek, |slot| {
        if pages.len() < MAX_SCALAR_PAGES && pages.last() != Some(&(slot / SLOTS_PER_PAGE)) {
            pages.push(slot / SLOTS_PER_PAGE);
        }
    });
    let other = active.other().ptr();
    other.populate(0..HEADER_BYTES);
    for page in pages {
        let (start, end) = (page * SLOTS_PER_PAGE, slots.min((page + 1) * SLOTS_PER_PAGE));
        other.populate(mark_offset(start)..mark_offset(end));
        other.populate(cell_offset(start)..cell_offset(end));
        shared.prefault_saves(start..end);
    }
}
