//! The start times of operations in progress, in a table that any thread can write and read without
//! a lock.
//!
//! ```text
//!         begin
//! free  ───────▶  start time
//!       ◀───────
//!          end
//! ```
//!
//! Each slot is one word. [`Table::begin`] claims a free slot by writing a start time to it, and
//! returns the [`Ticket`] that is required to free that slot again. An operation that finds no free
//! slot is counted, but its start time is not stored. A *reading* is one call of [`Table::read`].
//!
//! # Correctness
//!
//! - **No two operations share a slot.** A claim is a compare-and-swap, which reads the newest
//!   value of the word, so after one claim succeeds, all others fail until the slot is freed. The
//!   store that frees a slot follows the claim in the word's modification order, because handing
//!   the ticket to the ending thread synchronizes the two threads.
//! - **An operation that is open throughout a reading is counted exactly once.** It never moves, no
//!   other operation writes its slot, and the reader loads each slot once.
//! - **An operation that ended before a reading is not counted**, because the reader's load of the
//!   slot sees the store that freed it, or a later one.
//! - An operation that begins or ends during a reading may or may not be counted. Each start time
//!   that is read belongs to an operation that was open at some moment of the reading.
//!
//! A slot publishes nothing but its own value, so every access is relaxed. `begin` makes a bounded
//! number of attempts on each slot, so it is wait-free. The loom models are in
//! `loom-tests/tests/models/operations.rs`.
//!
//! # Full tables
//!
//! A table fills up during a stall, when searching all of it for each operation would add to the
//! load. So after a search has failed, operations try only a few slots until one with a slot ends.
//! The *hint* that records this can be stale if an operation ended during the failed search. The
//! next operations may then miss a free slot in a nearly full table. No claim above depends on the
//! hint.

use crate::sync::forking::{ResetInChild, forks};
use crate::sync::weaken::{Site, is_weakened};
use crate::sync::{AtomicU64, AtomicUsize, Ordering};

/// The number of slots that an operation tries before it consults the hint.
const SHORT_SEARCH: usize = if cfg!(tachometer_loom) { 0 } else { 16 };
/// The hint of a table in which the last search found no free slot.
const FULL: usize = usize::MAX;
/// The value of a free slot. A start time of zero is therefore stored as one.
const FREE: u64 = 0;

/// The operations of one kind that are in progress.
#[derive(Debug)]
pub struct Table {
    slots: Box<[AtomicU64]>,
    /// The number of open operations that found no slot.
    untimed: AtomicUsize,
    /// [`FULL`], or a slot that was free when few others were.
    hint: AtomicUsize,
}

/// The token that ends one operation. It holds the operation's slot, or an out-of-range index if no
/// slot was assigned.
#[derive(Debug)]
pub struct Ticket {
    slot: usize,
    /// The value of [`forks`] in the process that began the operation.
    forks: u64,
}

/// The result of [`Table::read`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Reading {
    /// The number of open operations that have a slot.
    pub timed: usize,
    /// The number of open operations that have no slot.
    pub untimed: usize,
    /// The earliest start time in a slot.
    pub oldest: Option<u64>,
}

impl Table {
    /// Creates a table with at least `capacity` slots.
    pub fn new(capacity: usize) -> Table {
        let slots = (0..capacity.next_power_of_two()).map(|_| AtomicU64::new(FREE)).collect();
        Table { slots, untimed: AtomicUsize::new(0), hint: AtomicUsize::new(0) }
    }

    /// Returns the number of slots.
    pub fn capacity(&self) -> usize {
        self.slots.len()
    }

    /// Opens an operation that started at the time `start`. The slot `preferred`, modulo the
    /// capacity, is tried first, so that a thread can keep writing the same cache line.
    #[inline]
    pub fn begin(&self, start: u64, preferred: usize) -> Ticket {
        let start = start.max(FREE + 1);
        let slot = preferred & (self.slots.len() - 1);
        let slot = if self.claim(slot, start) { slot } else { self.claim_any(start) };
        Ticket { slot, forks: forks() }
    }

    /// Claims any free slot, or counts the operation as untimed if there is none.
    ///
    /// The search begins at a hash of `start`, so that one thread's operations do not form a
    /// cluster that every search must scan.
    #[inline(never)]
    fn claim_any(&self, start: u64) -> usize {
        // Fibonacci hashing: the multiplier is 2⁶⁴ divided by the golden ratio, and the high bits
        // of the product are the best mixed.
        let first = start.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 40;
        let slots = self.slots.len();
        let mut candidates = (0..slots).map(|step| (first as usize + step) & (slots - 1));
        let claim = |slot: &usize| self.claim(*slot, start);
        // Relaxed, here and below: the hint and the count publish nothing.
        let hint = self.hint.load(Ordering::Relaxed);
        let found = match candidates.by_ref().take(SHORT_SEARCH).find(claim) {
            Some(slot) if hint != FULL => return slot,
            None if hint != FULL => std::iter::once(hint).chain(candidates).find(claim),
            found => found,
        };
        if found.unwrap_or(FULL) != hint {
            self.hint.store(found.unwrap_or(FULL), Ordering::Relaxed);
        }
        found.unwrap_or_else(|| {
            // `end` subtracts it again.
            self.untimed.fetch_add(1, Ordering::Relaxed);
            slots
        })
    }

    /// Stores `start` in `slot`. Returns `false`, and does nothing, if the slot is not free.
    #[inline]
    fn claim(&self, slot: usize, start: u64) -> bool {
        let slot = &self.slots[slot];
        // All accesses are relaxed; see the module's documentation. Loading first keeps a search
        // from taking exclusive ownership of other operations' cache lines.
        if slot.load(Ordering::Relaxed) != FREE {
            return false;
        }
        if is_weakened(Site::OperationClaim) {
            slot.store(start, Ordering::Relaxed);
            return true;
        }
        slot.compare_exchange(FREE, start, Ordering::Relaxed, Ordering::Relaxed).is_ok()
    }

    /// Ends the operation for which this table returned `ticket`.
    #[inline]
    pub fn end(&self, ticket: Ticket) {
        // In a forked child, the table no longer has the operations of the parent.
        if ticket.forks != forks() {
            return;
        }
        // All accesses are relaxed; see the module's documentation.
        let Some(slot) = self.slots.get(ticket.slot) else {
            self.untimed.fetch_sub(1, Ordering::Relaxed);
            return;
        };
        slot.store(FREE, Ordering::Relaxed);
        if self.hint.load(Ordering::Relaxed) == FULL {
            self.hint.store(ticket.slot, Ordering::Relaxed);
        }
    }

    /// Counts the open operations and finds the oldest.
    pub fn read(&self) -> Reading {
        // All accesses are relaxed; see the module's documentation.
        let untimed = self.untimed.load(Ordering::Relaxed);
        let starts = self.slots.iter().map(|slot| slot.load(Ordering::Relaxed));
        let mut reading = Reading { untimed, ..Reading::default() };
        for start in starts.filter(|start| *start != FREE) {
            reading.timed += 1;
            reading.oldest = Some(reading.oldest.map_or(start, |oldest| oldest.min(start)));
        }
        reading
    }
}

impl ResetInChild for Table {
    fn reset_in_child(&self) {
        // Relaxed: the child has one thread.
        self.slots.iter().for_each(|slot| slot.store(FREE, Ordering::Relaxed));
        self.untimed.store(0, Ordering::Relaxed);
        self.hint.store(0, Ordering::Relaxed);
    }
}

#[cfg(all(test, not(tachometer_loom)))]
mod tests {
    use super::*;

    #[test]
    fn a_full_table_is_searched_again_only_after_an_operation_has_ended() {
        let table = Table::new(4_096);
        let mut tickets = Vec::from_iter((1..=4_097).map(|start| table.begin(start, 0)));
        assert_eq!((table.read().timed, table.read().untimed), (4_096, 1));
        // Free a slot without telling the table. Only a long search can find it.
        table.slots[1_000].store(FREE, Ordering::Relaxed);
        table.end(table.begin(1, 0));
        let _untimed = table.begin(1, 0);
        assert_eq!((table.read().timed, table.read().untimed), (4_095, 2));
        table.end(tickets.swap_remove(7));
        let _timed = [1, 2].map(|start| table.begin(start, 0));
        assert_eq!((table.read().timed, table.read().untimed), (4_096, 2));
    }
}
