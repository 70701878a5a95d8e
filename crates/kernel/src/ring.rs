//! A ring that keeps the newest records of one writer, and that any thread can read. Neither side
//! ever waits for the other.
//!
//! Records are numbered from zero, and record `n` is stored in slot `n % N` of `N`. `len` is the number of
//! records that are complete, so it is also the number of the only record that can be half written.
//!
//! # Why a reader gets a whole record or none
//!
//! To read record `n`, a reader first checks that `len > n`. That load acquires the store that
//! completed the record, so no word that it then reads is older than record `n`.
//!
//! A word can be newer, if the writer has begun record `n + N` or a later one. Before the writer
//! stores any word of such a record, it has set `len` to at least `n + N` and passed a release
//! fence. The reader passes an acquire fence after its reads. So if it has read a newer word, its
//! second load of `len` returns at least `n + N`, and it discards the record.

use crate::sync::weaken::{Site, is_weakened, order};
use crate::sync::{AtomicU64, Ordering, fence};
use std::ops::Range;

/// The newest `N - 1` records, each of `W` words.
#[derive(Debug)]
pub struct Ring<const W: usize> {
    len: AtomicU64,
    /// The number of the oldest record that the ring has ever held.
    first: u64,
    slots: Box<[[AtomicU64; W]]>,
}

impl<const W: usize> Ring<W> {
    /// Creates a ring of `N` slots, where `N` is `slots` rounded up to a power of two.
    pub fn new(slots: usize) -> Self {
        let slot = |_| std::array::from_fn(|_| AtomicU64::new(0));
        Ring {
            len: AtomicU64::new(0),
            first: 0,
            slots: (0..slots.next_power_of_two()).map(slot).collect(),
        }
    }

    /// Returns a ring of `slots` slots that continues this one. Only the writer may call this.
    pub fn grown(&self, slots: usize) -> Self {
        let first = self.numbers().start;
        let grown = Ring { len: AtomicU64::new(first), first, ..Ring::new(slots) };
        self.numbers().map_while(|number| self.get(number)).for_each(|record| grown.push(record));
        grown
    }

    /// Appends a record. Calls must not overlap; if they do, records can be lost or mixed.
    #[inline]
    pub fn push(&self, record: [u64; W]) {
        // Relaxed: only the writer changes `len`.
        let number = self.len.load(Ordering::Relaxed);
        if !is_weakened(Site::RingReuse) {
            fence(Ordering::Release);
        }
        for (word, value) in self.slot(number).iter().zip(record) {
            word.store(value, Ordering::Relaxed);
        }
        self.len.store(number + 1, order(Site::RingPublish, Ordering::Release));
    }

    /// Returns the record `number`, or `None` if it is not complete or has been overwritten.
    #[inline]
    pub fn get(&self, number: u64) -> Option<[u64; W]> {
        if !(self.first..self.next_number()).contains(&number) {
            return None;
        }
        let record = self.slot(number).each_ref().map(|word| word.load(Ordering::Relaxed));
        fence(Ordering::Acquire);
        (self.len.load(Ordering::Relaxed) < number + self.slots.len() as u64).then_some(record)
    }

    /// Returns the number that the next record will have.
    #[inline]
    pub fn next_number(&self) -> u64 {
        self.len.load(Ordering::Acquire)
    }

    /// Returns the numbers of the records that the ring holds.
    #[inline]
    pub fn numbers(&self) -> Range<u64> {
        let end = self.next_number();
        end.saturating_sub(self.slots.len() as u64 - 1).max(self.first)..end
    }

    /// Returns the records that the ring holds, newest first.
    #[inline]
    pub fn newest(&self) -> impl Iterator<Item = [u64; W]> {
        self.numbers().rev().map_while(|number| self.get(number))
    }

    /// Returns the number of the first record from `from` on for which `is_before` is `false`, or the
    /// next number if there is none. The records for which it is `true` must come first.
    #[inline]
    pub fn partition_point(&self, from: u64, is_before: impl Fn([u64; W]) -> bool) -> u64 {
        let Range { start, end } = self.numbers();
        let (mut low, mut high) = (start.max(from).min(end), end);
        // Search outwards from the newest record, because the point is usually near it.
        let mut step = 1;
        while low < high {
            let probe = high.saturating_sub(step).max(low + (high - low) / 2);
            // A record that has just been overwritten is older than all others.
            if self.get(probe).is_none_or(&is_before) {
                low = probe + 1;
            } else {
                (high, step) = (probe, 2 * step);
            }
        }
        low
    }

    #[inline]
    fn slot(&self, number: u64) -> &[AtomicU64; W] {
        &self.slots[number as usize & (self.slots.len() - 1)]
    }
}

#[cfg(all(test, not(tachometer_loom)))]
mod tests {
    use super::*;

    #[test]
    fn a_grown_ring_keeps_its_records_and_finds_each() {
        let small = Ring::new(8);
        (0..20).for_each(|value| small.push([value]));
        let ring = small.grown(64);
        (20..50).for_each(|value| ring.push([value]));
        assert_eq!((ring.numbers(), ring.get(12), ring.get(13)), (13..50, None, Some([13])));
        for (from, limit) in (0..60).flat_map(|from| (0..60).map(move |limit| (from, limit))) {
            let expected = limit.max(from).clamp(13, 50);
            assert_eq!(ring.partition_point(from, |[value]| value < limit), expected);
        }
    }

    #[test]
    fn a_reader_never_gets_a_torn_record() {
        const RECORDS: u64 = if cfg!(miri) { 100 } else { 5_000_000 };
        let ring = Ring::<8>::new(2);
        std::thread::scope(|scope| {
            scope.spawn(|| (0..RECORDS).for_each(|value| ring.push([value; 8])));
            while ring.next_number() < RECORDS {
                let number = ring.numbers().start;
                assert!(ring.get(number).is_none_or(|record| record == [number; 8]));
            }
        });
    }
}
