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
//! slot gets no ticket. A *reading* is one call of [`Table::read`].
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
//! A slot publishes nothing but its own value, so these claims need only relaxed accesses. `begin`
//! makes a bounded number of attempts on each slot, so it is wait-free. The loom models are in
//! `loom-tests/tests/models/operations.rs`.
//!
//! # Idle tables
//!
//! A reading skips the slots if the table's *state* is zero. After its claim, `begin` sets the bit
//! `USED` unless it is set. A reader that has found no operation replaces exactly `USED` by
//! `CHECKING`, reads the slots again, and restores `USED` if it finds one. Only then does it clear
//! `CHECKING`. So there is one such check at a time, and other readers read the slots meanwhile.
//!
//! **The state is not zero from the return of `begin` until the operation ends.** `begin` has seen
//! or set `USED`, and only a later check clears that bit. The claim, the accesses of `begin` to the
//! state, the start of the check and the fence after it are sequentially consistent, and occur in
//! that order. So the check sees the claim and restores `USED`, unless the operation has ended.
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
use crate::sync::{AtomicU64, AtomicUsize, Ordering, fence};

/// The number of slots that an operation tries near its preferred one: a cache line of them.
const NEAR_SEARCH: usize = if cfg!(tachometer_loom) { 1 } else { 8 };
/// Those slots are within this fraction of the table, so that so many threads can keep apart.
const REGIONS: usize = 4;
/// The number of slots that an operation tries before it consults the hint.
const SHORT_SEARCH: usize = if cfg!(tachometer_loom) { 0 } else { 16 };
/// The words of two cache lines, which a CPU fetches together. They keep the outer slots of a table
/// away from other allocations, unless it is too small to give threads separate lines anyway.
const PADDING: usize = 16;
/// The hint of a table in which the last search found no free slot.
const FULL: usize = usize::MAX;
/// The value of a free slot. A start time of zero is therefore stored as one.
const FREE: u64 = 0;
/// A bit of the state: a slot may be in use.
const USED: usize = 1;
/// A bit of the state: a reader is checking whether all slots are free.
const CHECKING: usize = 2;

/// Returns 24 bits that vary with a start time.
fn hash_of(start: u64) -> usize {
    // Fibonacci hashing: the multiplier is 2⁶⁴ divided by the golden ratio, and the high bits of
    // the product are the best mixed.
    (start.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 40) as usize
}

/// The operations of one kind that are in progress.
#[derive(Debug)]
pub struct Table {
    /// The slots, with `padding` unused words on each side.
    words: Box<[AtomicU64]>,
    padding: usize,
    /// A power of two.
    capacity: usize,
    /// [`FULL`], or a slot that was free when few others were.
    hint: AtomicUsize,
    /// [`USED`] and [`CHECKING`].
    state: AtomicUsize,
}

/// The token that ends one operation.
#[derive(Debug)]
pub struct Ticket {
    slot: usize,
    /// The value of [`forks`] in the process that began the operation.
    forks: u64,
}

/// The result of [`Table::read`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Reading {
    /// The number of open operations.
    pub count: usize,
    /// The earliest start time in a slot.
    pub oldest: Option<u64>,
}

impl Table {
    /// Creates a table with at least `capacity` slots.
    pub fn new(capacity: usize) -> Table {
        let capacity = capacity.next_power_of_two();
        let padding = if capacity >= PADDING { PADDING } else { 0 };
        let words = (0..capacity + 2 * padding).map(|_| AtomicU64::new(FREE)).collect();
        let [hint, state] = [0; 2].map(AtomicUsize::new);
        Table { words, padding, capacity, hint, state }
    }

    #[inline(always)]
    fn slot(&self, index: usize) -> &AtomicU64 {
        &self.words[self.padding + index]
    }

    fn slots(&self) -> &[AtomicU64] {
        &self.words[self.padding..][..self.capacity]
    }

    /// Returns the number of slots.
    #[inline]
    pub fn capacity(&self) -> usize {
        self.capacity
    }

    /// Opens an operation that started at the time `start`. The slot `preferred`, modulo the
    /// capacity, is tried first, so that a thread can keep writing the same cache line. Returns
    /// `None` if it finds no free slot.
    #[inline]
    pub fn begin(&self, start: u64, preferred: usize) -> Option<Ticket> {
        let start = start.max(FREE + 1);
        let slot = preferred & (self.capacity - 1);
        let slot = if self.claim(slot, start) { slot } else { self.claim_near(slot, start)? };
        // Loom orders only fences in a sequentially consistent way, and not other accesses.
        if cfg!(tachometer_loom) {
            fence(Ordering::SeqCst);
        }
        // SeqCst, like the claim: pairs with the start of a check in `check_if_idle`.
        if self.state.load(Ordering::SeqCst) & USED == 0 {
            self.state.fetch_or(USED, Ordering::SeqCst);
        }
        Some(Ticket { slot, forks: forks() })
    }

    /// Claims a slot shortly after `preferred` if it finds one, and otherwise any slot. A thread with
    /// several operations then still writes cache lines of its own.
    #[inline(never)]
    fn claim_near(&self, preferred: usize, start: u64) -> Option<usize> {
        let region = (self.capacity / REGIONS).max(NEAR_SEARCH);
        let first = hash_of(start);
        for step in 0..NEAR_SEARCH {
            let slot = (preferred + ((first + step) & (region - 1))) & (self.capacity - 1);
            if self.claim(slot, start) {
                return Some(slot);
            }
        }
        self.claim_any(start)
    }

    /// Claims any free slot.
    ///
    /// The search begins at a hash of `start`, so that one thread's operations do not form a
    /// cluster that every search must scan.
    fn claim_any(&self, start: u64) -> Option<usize> {
        let first = hash_of(start);
        let slots = self.capacity;
        let mut candidates = (0..slots).map(|step| (first + step) & (slots - 1));
        let claim = |slot: &usize| self.claim(*slot, start);
        // Relaxed, here and below: the hint publishes nothing.
        let hint = self.hint.load(Ordering::Relaxed);
        let found = match candidates.by_ref().take(SHORT_SEARCH).find(claim) {
            Some(slot) if hint != FULL => return Some(slot),
            None if hint != FULL => std::iter::once(hint).chain(candidates).find(claim),
            found => found,
        };
        if found.unwrap_or(FULL) != hint {
            self.hint.store(found.unwrap_or(FULL), Ordering::Relaxed);
        }
        found
    }

    /// Stores `start` in `slot`. Returns `false`, and does nothing, if the slot is not free.
    #[inline]
    fn claim(&self, slot: usize, start: u64) -> bool {
        let slot = self.slot(slot);
        // Relaxed: this load only keeps a search from taking exclusive ownership of other
        // operations' cache lines.
        if slot.load(Ordering::Relaxed) != FREE {
            return false;
        }
        if is_weakened(Site::OperationClaim) {
            slot.store(start, Ordering::Relaxed);
            return true;
        }
        // SeqCst: pairs with the fence in `check_if_idle`.
        slot.compare_exchange(FREE, start, Ordering::SeqCst, Ordering::Relaxed).is_ok()
    }

    /// Ends the operation for which this table returned `ticket`.
    #[inline]
    pub fn end(&self, ticket: Ticket) {
        // In a forked child, the table no longer has the operations of the parent.
        if ticket.forks != forks() {
            return;
        }
        // All accesses are relaxed; see the module's documentation.
        self.slot(ticket.slot).store(FREE, Ordering::Relaxed);
        if self.hint.load(Ordering::Relaxed) == FULL {
            self.hint.store(ticket.slot, Ordering::Relaxed);
        }
    }

    /// Returns `true` if a reading would find no start time. `false` means that it may find one.
    #[inline]
    pub fn is_idle(&self) -> bool {
        // Relaxed: a load that follows the return of `begin` cannot see an earlier state.
        self.state.load(Ordering::Relaxed) == 0
    }

    /// Counts the open operations and finds the oldest.
    #[inline]
    pub fn read(&self) -> Reading {
        let mut reading = Reading::default();
        if !self.is_idle() {
            self.read_slots(&mut reading);
        }
        reading
    }

    fn read_slots(&self, reading: &mut Reading) {
        for start in self.starts() {
            reading.count += 1;
            reading.oldest = Some(reading.oldest.map_or(start, |oldest| oldest.min(start)));
        }
        if reading.count == 0 {
            self.check_if_idle();
        }
    }

    /// Returns the start times in the slots.
    fn starts(&self) -> impl Iterator<Item = u64> {
        // Relaxed; see the module's documentation.
        self.slots().iter().map(|slot| slot.load(Ordering::Relaxed)).filter(|start| *start != FREE)
    }

    /// Makes the state zero if all slots are free, unless another reader is checking that.
    fn check_if_idle(&self) {
        let checking = if is_weakened(Site::OperationChecking) { 0 } else { CHECKING };
        // SeqCst, here and in the fence: pairs with the claim and the load of the state in `begin`.
        if self.state.compare_exchange(USED, checking, Ordering::SeqCst, Ordering::Relaxed).is_err()
        {
            return;
        }
        if !is_weakened(Site::OperationFence) {
            fence(Ordering::SeqCst);
        }
        // Relaxed: the argument needs only the order of the changes to this word.
        if self.starts().next().is_some() {
            self.state.fetch_or(USED, Ordering::Relaxed);
        }
        self.state.fetch_and(!CHECKING, Ordering::Relaxed);
    }
}

impl ResetInChild for Table {
    fn reset_in_child(&self) {
        // Relaxed: the child has one thread.
        self.slots().iter().for_each(|slot| slot.store(FREE, Ordering::Relaxed));
        self.hint.store(0, Ordering::Relaxed);
        self.state.store(0, Ordering::Relaxed);
    }
}

#[cfg(all(test, not(tachometer_loom)))]
mod tests {
    use super::*;

    #[test]
    fn the_slots_of_an_idle_table_are_not_read() {
        let table = Table::new(4);
        for start in 1..4 {
            let ticket = table.begin(start, 0).unwrap();
            assert_eq!([table.read().oldest, table.read().oldest], [Some(start); 2]);
            table.end(ticket);
            assert_eq!(table.read(), Reading::default());
        }
        // Fill a slot without telling the table.
        table.slots()[1].store(7, Ordering::Relaxed);
        assert_eq!(table.read(), Reading::default());
    }

    #[test]
    fn the_operations_of_a_thread_stay_near_its_preferred_slot() {
        let table = Table::new(256);
        for start in 1..=20 {
            assert!((128..192).contains(&table.begin(1_000 * start, 128).unwrap().slot));
        }
    }

    #[test]
    fn a_full_table_is_searched_again_only_after_an_operation_has_ended() {
        let table = Table::new(4_096);
        let mut tickets = Vec::from_iter((1..=4_097).filter_map(|start| table.begin(start, 0)));
        assert_eq!((tickets.len(), table.read().count), (4_096, 4_096));
        // Free a slot without telling the table. Only a long search can find it.
        table.slots()[1_000].store(FREE, Ordering::Relaxed);
        assert!(table.begin(1, 0).is_none());
        table.end(tickets.swap_remove(7));
        assert!([1, 2].map(|start| table.begin(start, 0)).iter().all(Option::is_some));
        assert_eq!(table.read().count, 4_096);
    }
}
