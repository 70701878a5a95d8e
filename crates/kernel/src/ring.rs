//! A ring that keeps the newest records of one writer, and that any thread can read. Neither side
//! ever waits for the other.
//!
//! Records are numbered from zero, and record `n` is stored in slot `n % N`. `len` is the number of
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
#[repr(C)]
pub struct Ring<const W: usize, const N: usize> {
    len: AtomicU64,
    slots: [[AtomicU64; W]; N],
}

impl<const W: usize, const N: usize> Default for Ring<W, N> {
    fn default() -> Self {
        let slots = std::array::from_fn(|_| std::array::from_fn(|_| AtomicU64::new(0)));
        Ring { len: AtomicU64::new(0), slots }
    }
}

impl<const W: usize, const N: usize> Ring<W, N> {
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
        if number >= self.next_number() {
            return None;
        }
        let record = self.slot(number).each_ref().map(|word| word.load(Ordering::Relaxed));
        fence(Ordering::Acquire);
        (self.len.load(Ordering::Relaxed) < number + N as u64).then_some(record)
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
        end.saturating_sub(N as u64 - 1)..end
    }

    /// Returns the records that the ring holds, newest first.
    #[inline]
    pub fn newest(&self) -> impl Iterator<Item = [u64; W]> {
        self.numbers().rev().map_while(|number| self.get(number))
    }

    #[inline]
    fn slot(&self, number: u64) -> &[AtomicU64; W] {
        &self.slots[(number % N as u64) as usize]
    }
}
