//! The journal: a ring of histogram values with one writer, the bank's thread, and one reader, the
//! aggregator.
//!
//! Appending touches one cache line, whichever histogram the value is for. The aggregator sorts the
//! values into buckets.
//!
//! The writer stores entries and then releases the head, which the reader acquires. The reader
//! releases the tail, which the writer acquires before it reuses entries. So the aggregator can
//! read between cuts, without a flip. One word always stays free, so equal positions mean that the
//! ring is empty.

use crate::storage::Cells;
use crate::storage::layout::{JOURNAL, JOURNAL_BYTES, JOURNAL_END, JOURNAL_HEAD, JOURNAL_TAIL};
use crate::sync::Ordering;
use crate::sync::weaken::{Site, order};

/// A short entry is one word: the slot in this many low bits, and the value in the other bits.
const SLOT_BITS: u32 = 20;
/// Marks the first word of a long entry. The next two words are the value and its weight.
const LONG: u64 = 1 << (SLOT_BITS - 1);

/// Appends a short entry. Returns `false` if the value does not fit in it, or if the head has
/// reached [`JOURNAL_END`].
#[inline(always)]
pub(crate) fn try_append(bank: Cells, slot: usize, value: u64) -> bool {
    let head = bank.read_own(JOURNAL_HEAD);
    if head >= bank.read_own(JOURNAL_END) || value >> (u64::BITS - SLOT_BITS) != 0 {
        return false;
    }
    // The aggregator was the last to access the next cache line, so it is not in this CPU's cache.
    bank.prefetch_for_write::<{ JOURNAL + 64 }>(head as usize);
    bank.store(JOURNAL + head as usize, value << SLOT_BITS | slot as u64);
    bank.word(JOURNAL_HEAD).store(head + 8, order(Site::JournalHead, Ordering::Release));
    true
}

/// Appends a short or a long entry. Returns `false` if the ring is full.
pub(crate) fn append(bank: Cells, slot: usize, value: u64, n: u64) -> bool {
    let is_short = n == 1 && value >> (u64::BITS - SLOT_BITS) == 0;
    let (short, long) = ([value << SLOT_BITS | slot as u64], [LONG | slot as u64, value, n]);
    let words: &[u64] = if is_short { &short } else { &long };
    let tail = bank.word(JOURNAL_TAIL).load(order(Site::JournalTail, Ordering::Acquire)) as usize;
    let mut head = bank.load(JOURNAL_HEAD) as usize % JOURNAL_BYTES;
    let free = (tail + JOURNAL_BYTES - head - 8) % JOURNAL_BYTES;
    let Some(free_after) = free.checked_sub(8 * words.len()) else { return false };
    for &word in words {
        bank.store(JOURNAL + head, word);
        head = (head + 8) % JOURNAL_BYTES;
    }
    bank.store(JOURNAL_END, (head + free_after).min(JOURNAL_BYTES) as u64);
    bank.word(JOURNAL_HEAD).store(head as u64, order(Site::JournalHead, Ordering::Release));
    true
}

/// Calls `each` with the slot, value and weight of every new entry, and frees the entries. Returns
/// their size in bytes.
#[inline]
pub(crate) fn read(bank: Cells, mut each: impl FnMut(usize, u64, u64)) -> usize {
    let head = bank.word(JOURNAL_HEAD).load(order(Site::JournalHead, Ordering::Acquire));
    let tail = bank.load(JOURNAL_TAIL) as usize;
    let bytes = (head as usize + JOURNAL_BYTES - tail) % JOURNAL_BYTES;
    let word = |at: usize| bank.load_stable(JOURNAL + at % JOURNAL_BYTES);
    let mut at = tail;
    while at < tail + bytes {
        let first = word(at);
        let slot = (first % LONG) as usize;
        if first & LONG == 0 {
            each(slot, first >> SLOT_BITS, 1);
            at += 8;
        } else {
            each(slot, word(at + 8), word(at + 16));
            at += 24;
        }
    }
    let tail = (at % JOURNAL_BYTES) as u64;
    bank.word(JOURNAL_TAIL).store(tail, order(Site::JournalTail, Ordering::Release));
    bytes
}

/// Rewinds a journal, so that a thread with few values keeps using the same pages. All entries must
/// have been read, and no thread may be writing the journal.
pub(crate) fn rewind(bank: Cells) {
    for word in [JOURNAL_HEAD, JOURNAL_END, JOURNAL_TAIL] {
        bank.store(word, 0);
    }
}

/// Returns the number of bytes that have been read since the ring was rewound or last wrapped
/// around.
pub(crate) fn written(bank: Cells) -> usize {
    bank.load(JOURNAL_TAIL) as usize
}
