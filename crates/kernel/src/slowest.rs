//! The slowest operations of an interval, in a table that any thread can write without a lock.
//!
//! The table has a pool of *records*, which hold the descriptions of operations, and a few *ranks*.
//! A rank is a word that identifies one of the slowest operations by its duration and the index of
//! its record. An empty rank is zero. The *floor* is a lower bound on the durations in all ranks,
//! so a faster operation is rejected with one load and one comparison.
//!
//! Any thread can *offer* an operation to the table. A *take* empties the table and ends the
//! interval. An offer and a take have these steps:
//!
//! - **Offer:** compare with the floor · claim a free record (acquire) · write it · swap it into
//!   the lowest rank if that rank's duration is shorter (release and acquire) · free the record
//!   that is left over (release) · raise the floor.
//! - **Take:** swap zero into each rank (acquire) · read its record · free it (release) · reset the
//!   floor, with the next interval's number (release). One thread takes at a time.
//!
//! # Correctness
//!
//! - **A read of a record is never torn.** A record has one owner at a time: the pool, a thread or
//!   a rank. Ownership moves only by a read-modify-write of the pool's bitmap or of a rank. That
//!   step has release ordering when it gives a record away, and acquire ordering when it receives
//!   one. Single ownership also means that an operation is taken at most once. A rank can change
//!   and then return to a value that a thread saw earlier. That thread's swap then succeeds, which
//!   is harmless: the thread owns the record that is in the rank now, which has the same duration.
//! - **An operation is left out only if every rank held another operation that was at least as
//!   slow.** Between two takes a rank only rises. So a rank that was the lowest in a scan of all
//!   ranks, and is unchanged at the swap, is still the lowest. A floor is the lowest value of a
//!   scan, and so no higher than any rank. An offer that overlaps a take may be compared with the
//!   operations of either interval.
//! - **A floor does not outlive its interval.** A thread loads the floor before the scan, and
//!   raises it with a compare-and-swap. If the thread loaded the new interval's number, its scan
//!   happens after the take. Otherwise the take's reset of the floor either overwrites what the
//!   thread stored, or makes the thread's swap fail. The interval's number has 16 bits, so this
//!   assumes that no thread pauses between its load and its swap for exactly a multiple of 65,536
//!   takes. Such a pause would leave the floor too high for one interval.
//!
//! An offer repeats its scan only if another thread has changed a rank, so it is lock-free. A
//! thread that stops in an offer holds one record and delays no other thread. An offer that finds
//! no free record is dropped, and counted as missed. The loom models are in
//! `loom-tests/tests/models/slowest.rs`.

use crate::sync::weaken::{Site, is_weakened, order};
use crate::sync::{AtomicU64, Ordering};

/// The width of the low field of a rank or of the floor. A rank stores a record's index there, and
/// the floor stores the interval's number. In both words, the remaining bits hold a duration.
const LOW_BITS: u32 = 16;
const LOW_MASK: u64 = (1 << LOW_BITS) - 1;
/// About 78 hours. Longer durations are clamped to this, and so rank as equal.
const MAX_DURATION_NANOS: u64 = u64::MAX >> LOW_BITS;
/// The value of a rank that holds no operation.
const EMPTY: u64 = 0;

/// A word with a cache line of its own.
#[derive(Debug)]
#[repr(align(64))]
struct Padded(AtomicU64);

/// The slowest operations since the last [`Table::take`], each described by `WORDS` words.
#[derive(Debug)]
pub struct Table<const WORDS: usize> {
    floor: Padded,
    ranks: Box<[AtomicU64]>,
    records: Box<[[AtomicU64; WORDS]]>,
    /// One bit for each record that is in the pool.
    free: AtomicU64,
    /// The number of offers that found the pool empty.
    missed: AtomicU64,
}

impl<const WORDS: usize> Table<WORDS> {
    /// Creates a table that keeps `ranks` operations. The remaining `records - ranks` records are
    /// for offers in progress.
    ///
    /// # Panics
    /// Panics unless `0 < ranks < records <= 64`.
    pub fn new(ranks: usize, records: usize) -> Self {
        assert!(0 < ranks && ranks < records && records <= 64);
        let record = |_| std::array::from_fn(|_| AtomicU64::new(0));
        Table {
            floor: Padded(AtomicU64::new(0)),
            ranks: (0..ranks).map(|_| AtomicU64::new(EMPTY)).collect(),
            records: (0..records).map(record).collect(),
            free: AtomicU64::new(u64::MAX >> (64 - records)),
            missed: AtomicU64::new(0),
        }
    }

    /// Returns `false` if an operation of this duration is known not to be among the slowest.
    #[inline(always)]
    pub fn admits(&self, duration: u64) -> bool {
        // Relaxed: no other memory is read on the basis of this load. Coherence ensures that an
        // offer that happens after a take sees that the floor was reset.
        duration > self.floor.0.load(Ordering::Relaxed) >> LOW_BITS
    }

    /// Keeps the operation that `describe` returns if it is among the slowest. An operation of zero
    /// duration is never kept.
    #[inline(always)]
    pub fn offer(&self, duration: u64, describe: impl FnOnce() -> [u64; WORDS]) {
        if self.admits(duration) {
            self.insert(duration.min(MAX_DURATION_NANOS), describe());
        }
    }

    #[cold]
    #[inline(never)]
    fn insert(&self, duration: u64, words: [u64; WORDS]) {
        let Some(record) = self.claim_record() else {
            // Relaxed: a count that publishes nothing.
            self.missed.fetch_add(1, Ordering::Relaxed);
            return;
        };
        for (cell, word) in self.records[record].iter().zip(words) {
            // Relaxed: this thread owns the record, and the swap below releases it.
            cell.store(word, Ordering::Relaxed);
        }
        let offered = duration << LOW_BITS | record as u64;
        // The word whose record must be freed: the word that `offered` replaces, or `offered`
        // itself if the operation is not slow enough.
        let left_over = loop {
            let (rank, lowest) = self.lowest();
            if lowest >> LOW_BITS >= duration {
                break offered;
            }
            // AcqRel: releases this record to the swap that removes it, here or in `take`, and
            // acquires the record that is replaced.
            let ordering = order(Site::SlowestPublish, Ordering::AcqRel);
            if rank.compare_exchange(lowest, offered, ordering, Ordering::Relaxed).is_ok() {
                break lowest;
            }
        };
        if left_over != EMPTY {
            self.free_record(left_over);
        }
        self.raise_floor();
    }

    /// Takes a record out of the pool.
    fn claim_record(&self) -> Option<usize> {
        // Relaxed: the swap checks the value.
        let mut free = self.free.load(Ordering::Relaxed);
        while free != 0 {
            // Clear the lowest set bit, which stands for the record to claim.
            let rest = free & (free - 1);
            // Acquire, pairs with `free_record`: the last owner has finished with the record.
            match self.free.compare_exchange(free, rest, Ordering::Acquire, Ordering::Relaxed) {
                Ok(_) => return Some(free.trailing_zeros() as usize),
                Err(current) => free = current,
            }
        }
        None
    }

    /// Returns a record that the caller owns to the pool. `rank_value` has the record's index in
    /// its low bits.
    fn free_record(&self, rank_value: u64) {
        // Release, pairs with `claim_record`.
        self.free.fetch_or(1 << (rank_value & LOW_MASK), Ordering::Release);
    }

    /// Returns the lowest rank and its value.
    fn lowest(&self) -> (&AtomicU64, u64) {
        // Relaxed: these values are not used to access a record.
        let all = self.ranks.iter().map(|rank| (rank, rank.load(Ordering::Relaxed)));
        all.min_by_key(|(_, value)| *value).unwrap_or((&self.ranks[0], EMPTY))
    }

    /// Raises the floor to the duration in the lowest rank, and keeps the interval's number.
    fn raise_floor(&self) {
        // Acquire, pairs with the reset in `take`: the scan sees no rank from an interval before
        // this floor's interval.
        let floor = self.floor.0.load(Ordering::Acquire);
        let raised = self.lowest().1 & !LOW_MASK | floor & LOW_MASK;
        if raised > floor {
            // Relaxed: a read-modify-write continues the reset's release sequence. A failure leaves
            // the floor too low, which is safe.
            let _ =
                self.floor.0.compare_exchange(floor, raised, Ordering::Relaxed, Ordering::Relaxed);
        }
    }

    /// Calls `each` with the kept operations, in no particular order, and starts the next interval.
    /// Returns the number of offers that found no free record.
    pub fn take(&self, mut each: impl FnMut([u64; WORDS])) -> u64 {
        for rank in &self.ranks {
            // Acquire, pairs with the swap in `insert`.
            let taken = rank.swap(EMPTY, Ordering::Acquire);
            if taken != EMPTY {
                // Relaxed: this thread owns the record.
                let record = &self.records[(taken & LOW_MASK) as usize];
                let words = record.each_ref().map(|cell| cell.load(Ordering::Relaxed));
                self.free_record(taken);
                each(words);
            }
        }
        // Relaxed: only `take` changes the interval's number.
        let interval = self.floor.0.load(Ordering::Relaxed) & LOW_MASK;
        let next =
            if is_weakened(Site::SlowestInterval) { interval } else { (interval + 1) & LOW_MASK };
        // Release, pairs with `raise_floor`.
        self.floor.0.swap(next, Ordering::Release);
        // Relaxed: see `insert`.
        self.missed.swap(0, Ordering::Relaxed)
    }

    /// Empties the table in a forked child, and frees the records of the parent's offers.
    pub fn wipe(&self) {
        self.take(|_| ());
        // Relaxed: the child has one thread.
        self.free.store(u64::MAX >> (64 - self.records.len()), Ordering::Relaxed);
    }
}

#[cfg(all(test, not(tachometer_loom)))]
mod tests {
    use super::*;

    /// Returns the kept operations in ascending order, and the number of missed offers.
    fn take(table: &Table<1>) -> (Vec<u64>, u64) {
        let mut all = Vec::new();
        let missed = table.take(|[word]| all.push(word));
        all.sort_unstable();
        (all, missed)
    }

    #[test]
    fn an_operation_below_the_floor_is_not_described() {
        let table = Table::new(2, 3);
        for duration in [5, u64::MAX, 7] {
            table.offer(duration, || [duration]);
        }
        table.offer(7, || unreachable!());
        assert_eq!(take(&table), (vec![7, u64::MAX], 0));
        table.offer(0, || unreachable!());
        table.offer(1, || [1]);
        assert_eq!(take(&table), (vec![1], 0));
    }

    #[test]
    fn an_offer_without_a_free_record_is_counted() {
        let table = Table::new(1, 2);
        table.offer(1, || [1]);
        let held_record = table.claim_record().unwrap();
        table.offer(2, || [2]);
        table.free_record(held_record as u64);
        assert_eq!(take(&table), (vec![1], 1));
        assert_eq!(take(&table), (vec![], 0));
    }
}
