//! The journal of a [buffer](super): a ring of histogram values. Its only writer is the buffer's
//! thread, and its only reader is the aggregator: the thread that collects all buffers in a *cut*.
//!
//! Appending touches one cache line, whichever histogram the value is for. The aggregator sorts the
//! values into buckets.
//!
//! The head is the write position, and the tail is the read position. The writer stores entries
//! and then the head, with release ordering, and the reader acquires the head. Likewise, the reader
//! releases the tail, which the writer acquires before it reuses entries. So the aggregator can
//! read between cuts, while the thread keeps writing. One word always stays free, so equal
//! positions mean that the ring is empty.
//!
//! The ring begins at [`JOURNAL`], unless the cut has moved it into the buffer's pool to enlarge
//! it. The cut moves it only after draining the buffer and before freeing the buffer. Freeing is a
//! release operation, which pairs with the next writer's acquire, so the writer and the reader
//! always use the same ring.

use super::Pool;
use crate::storage::ArenaPtr;
use crate::storage::layout::{
    EMPTY_DESCRIPTOR, JOURNAL, JOURNAL_BYTES, JOURNAL_END, JOURNAL_HEAD, JOURNAL_RING,
    JOURNAL_TAIL, POOL_UNIT,
};
use crate::sync::Ordering;
use crate::sync::weaken::{Site, order};
use std::ops::ControlFlow;

/// The number of low bits that hold the histogram's slot and the `LONG` flag. A short entry is a
/// single word, whose remaining bits hold the value.
const SLOT_BITS: u32 = 20;
/// The flag that marks a long entry, which has three words: the slot with this flag, the value, and
/// the value's *weight* (the number of times that it was recorded).
const LONG: u64 = 1 << (SLOT_BITS - 1);
/// How far a writer continues after an alarm, before it checks for the next one.
const ALARM_REPEAT_BYTES: usize = 32 << 10;

/// The location of a ring, in bytes. Like all positions, `start` is relative to [`JOURNAL`].
#[derive(Clone, Copy, Debug)]
struct Ring {
    start: usize,
    len: usize,
}

impl Ring {
    /// Returns the ring that `buffer` uses. [`JOURNAL_RING`] is zero unless the ring is in the
    /// pool. In that case, the upper half of that word is `start` and the lower half is `len`.
    #[inline]
    fn load(buffer: ArenaPtr) -> Ring {
        match buffer.load_exclusive(JOURNAL_RING) {
            0 => Ring { start: 0, len: JOURNAL_BYTES },
            word => Ring { start: (word >> 32) as usize, len: word as u32 as usize },
        }
    }

    #[inline]
    fn end(self) -> usize {
        self.start + self.len
    }

    /// Maps a position that is less than one lap beyond the end back into the ring.
    #[inline]
    fn wrap(self, position: usize) -> usize {
        if position < self.end() { position } else { position - self.len }
    }

    /// Returns the number of bytes from `from` forward to `to`. Both must be in the ring.
    #[inline]
    fn distance(self, from: usize, to: usize) -> usize {
        if from <= to { to - from } else { to + self.len - from }
    }
}

/// Appends a short entry. Returns `false` if the value does not fit in it, or if the head has
/// reached the limit that [`append`] last stored at [`JOURNAL_END`].
#[inline(always)]
pub(crate) fn try_append(buffer: ArenaPtr, slot: usize, value: u64) -> bool {
    let head = buffer.load_unsync(JOURNAL_HEAD);
    if head >= buffer.load_unsync(JOURNAL_END) || value >> (u64::BITS - SLOT_BITS) != 0 {
        return false;
    }
    // Prefetch the next cache line. The aggregator accessed that line last, so the line is not in
    // this CPU's cache.
    buffer.prefetch_for_write::<{ JOURNAL + 64 }>(head as usize);
    buffer.store(JOURNAL + head as usize, value << SLOT_BITS | slot as u64);
    buffer.word(JOURNAL_HEAD).store(head + 8, order(Site::JournalHead, Ordering::Release));
    true
}

/// Appends `value` with the weight `n`, as a short or a long entry. Returns `false` if the ring is
/// full.
pub(crate) fn append(buffer: ArenaPtr, slot: usize, value: u64, n: u64) -> bool {
    let is_short = n == 1 && value >> (u64::BITS - SLOT_BITS) == 0;
    let short = [value << SLOT_BITS | slot as u64];
    let long = [LONG | slot as u64, value, n];
    let words: &[u64] = if is_short { &short } else { &long };
    let tail = buffer.word(JOURNAL_TAIL).load(order(Site::JournalTail, Ordering::Acquire)) as usize;
    let ring = Ring::load(buffer);
    let mut head = ring.wrap(buffer.load(JOURNAL_HEAD) as usize);
    let free = ring.len - 8 - ring.distance(tail, head);
    let Some(free_after) = free.checked_sub(8 * words.len()) else { return false };
    for &word in words {
        buffer.store(JOURNAL + head, word);
        head = ring.wrap(head + 8);
    }
    // Let `try_append` fill the free space, up to the point where the ring wraps around.
    buffer.store(JOURNAL_END, (head + free_after).min(ring.end()) as u64);
    buffer.word(JOURNAL_HEAD).store(head as u64, order(Site::JournalHead, Ordering::Release));
    true
}

/// Makes [`try_append`] fail once the journal is half full, or has reached the position `alarm` in
/// its initial ring. If that has already happened, returns `false` and makes it fail again after
/// [`ALARM_REPEAT_BYTES`]. Only the writer may call this.
///
/// This only lowers the limit that [`append`] has stored, so a stale tail does no harm.
pub(crate) fn set_alarm(buffer: ArenaPtr, alarm: usize) -> bool {
    let (ring, head) = (Ring::load(buffer), buffer.load(JOURNAL_HEAD) as usize);
    let unread = ring.distance(buffer.load(JOURNAL_TAIL) as usize, ring.wrap(head));
    let half_full = head + (ring.len / 2).saturating_sub(unread);
    let limit = if ring.start == 0 { half_full.min(alarm) } else { half_full };
    let end = if head < limit { limit } else { head + ALARM_REPEAT_BYTES };
    buffer.store(JOURNAL_END, buffer.load(JOURNAL_END).min(end as u64));
    head < limit
}

/// Calls `each` with the slot, value and weight of the new entries, until it breaks. Returns the
/// size of all new entries in bytes.
#[inline(always)]
pub(crate) fn peek(
    buffer: ArenaPtr,
    mut each: impl FnMut(usize, u64, u64) -> ControlFlow<()>,
) -> usize {
    let head = buffer.word(JOURNAL_HEAD).load(order(Site::JournalHead, Ordering::Acquire));
    let ring = Ring::load(buffer);
    let tail = buffer.load(JOURNAL_TAIL) as usize;
    let bytes = ring.distance(tail, ring.wrap(head as usize));
    let word = |position: usize| buffer.load_exclusive(JOURNAL + ring.wrap(position));
    let mut position = tail;
    while position < tail + bytes {
        let first = word(position);
        let slot = (first % LONG) as usize;
        let (value, n, len) = if first & LONG == 0 {
            (first >> SLOT_BITS, 1, 8)
        } else {
            (word(position + 8), word(position + 16), 24)
        };
        // With a single call, `each` is inlined.
        if each(slot, value, n).is_break() {
            break;
        }
        position += len;
    }
    bytes
}

/// Calls `each` with the slot, value and weight of every new entry, and frees the entries. Returns
/// their size in bytes.
#[inline]
pub(crate) fn read(buffer: ArenaPtr, mut each: impl FnMut(usize, u64, u64)) -> usize {
    let bytes = peek(buffer, |slot, value, n| {
        each(slot, value, n);
        ControlFlow::Continue(())
    });
    let tail = Ring::load(buffer).wrap(tail_position(buffer) + bytes) as u64;
    buffer.word(JOURNAL_TAIL).store(tail, order(Site::JournalTail, Ordering::Release));
    bytes
}

/// Rewinds a journal, so that a thread with few values keeps using the same pages. All entries must
/// have been read, and no thread may be writing the journal.
pub(crate) fn rewind(buffer: ArenaPtr) {
    let start = Ring::load(buffer).start as u64;
    for word in [JOURNAL_HEAD, JOURNAL_END, JOURNAL_TAIL] {
        buffer.store(word, start);
    }
}

/// Returns the size of the journal in bytes.
pub(crate) fn capacity(buffer: ArenaPtr) -> usize {
    Ring::load(buffer).len
}

/// Returns the bytes of the buffer's pool that the journal occupies.
pub(crate) fn bytes_in_pool(buffer: ArenaPtr) -> usize {
    let capacity = capacity(buffer);
    if capacity > JOURNAL_BYTES { capacity } else { 0 }
}

/// Empties a pool and its buffer's journal, and gives the journal a capacity of `bytes`.
///
/// The capacity is at least [`JOURNAL_BYTES`]. A larger ring is allocated from the pool, and takes
/// at most half of the pool. All entries must have been read, and no thread may be writing the
/// buffer.
pub(crate) fn reset(pool: Pool<'_>, bytes: usize) {
    pool.clear();
    let plan = pool.arena.plan;
    let len = bytes.min(plan.pool_bytes / 2) / POOL_UNIT * POOL_UNIT;
    // Positions are unsigned, so a pool that lies before `JOURNAL` cannot hold a ring.
    let can_grow = len > JOURNAL_BYTES
        && plan.has_journal
        && plan.pool_start() > JOURNAL
        && pool.arena.commit_pool(2 * len);
    if can_grow && let Some(link) = pool.allocate(len) {
        let start = EMPTY_DESCRIPTOR as u64 + link - JOURNAL as u64;
        pool.buffer.store(JOURNAL_RING, start << 32 | len as u64);
    } else {
        pool.buffer.take(JOURNAL_RING);
    }
    rewind(pool.buffer);
}

/// Returns the position of the tail, in bytes from [`JOURNAL`]. Once all entries have been read,
/// the tail equals the head, so the result is how far the writer has got in its current lap.
pub(crate) fn tail_position(buffer: ArenaPtr) -> usize {
    buffer.load(JOURNAL_TAIL) as usize
}

/// Returns how many bytes at [`JOURNAL`] the writer has used, given that the last [`read`] returned
/// `bytes`. That is none if the ring is in the pool, and all if the read wrapped around.
pub(crate) fn written_bytes(buffer: ArenaPtr, bytes: usize) -> usize {
    match tail_position(buffer) {
        _ if bytes_in_pool(buffer) > 0 => 0,
        tail if tail < bytes => JOURNAL_BYTES,
        tail => tail,
    }
}
