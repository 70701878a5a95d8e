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
//! A slot publishes nothing but its own value, so every access is relaxed. `begin` makes one
//! attempt on its preferred slot and then at most one per slot, so it is wait-free. The loom models
//! are in `loom-tests/tests/models/operations.rs`.

use crate::sync::weaken::{Site, is_weakened};
use crate::sync::{AtomicU64, AtomicUsize, Ordering};

/// The value of a free slot. A start time of zero is therefore stored as one.
const FREE: u64 = 0;

/// The operations of one kind that are in progress.
#[derive(Debug)]
pub struct Table {
    slots: Box<[AtomicU64]>,
    /// The number of open operations that found no slot.
    untimed: AtomicUsize,
}

/// The token that ends one operation. It holds the operation's slot, or an out-of-range index if no
/// slot was assigned.
#[derive(Debug)]
pub struct Ticket(usize);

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
        Table { slots, untimed: AtomicUsize::new(0) }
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
        if self.claim(slot, start) { Ticket(slot) } else { self.claim_any(start) }
    }

    /// Claims any free slot, or counts the operation as untimed if there is none.
    ///
    /// The search begins at a hash of `start`, so that one thread's operations do not form a
    /// cluster that every search must scan.
    #[inline(never)]
    fn claim_any(&self, start: u64) -> Ticket {
        // Fibonacci hashing: the multiplier is 2⁶⁴ divided by the golden ratio, and the high bits
        // of the product are the best mixed.
        let first = start.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 40;
        let slots = self.slots.len();
        let mut candidates = (0..slots).map(|step| (first as usize + step) & (slots - 1));
        Ticket(candidates.find(|slot| self.claim(*slot, start)).unwrap_or_else(|| {
            // Relaxed: a count that publishes nothing. `end` subtracts it again.
            self.untimed.fetch_add(1, Ordering::Relaxed);
            slots
        }))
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
        // Both accesses are relaxed; see the module's documentation.
        match self.slots.get(ticket.0) {
            Some(slot) => slot.store(FREE, Ordering::Relaxed),
            None => _ = self.untimed.fetch_sub(1, Ordering::Relaxed),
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
