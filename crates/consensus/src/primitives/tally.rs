//! Words that any number of threads change, and that a collector empties.

use super::sync::AtomicU64;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};

/// A sum that has not been passed on yet.
///
/// # Correctness
///
/// - **Each unit is taken once**, because every change is one read-modify-write of one word. A take
///   that loads a stale zero leaves the units to the next.
/// - **Whoever takes a unit sees what happened before it was added.** An addition releases, a take
///   acquires, and the changes between them continue the release sequence. So what a collector
///   records for a unit is never in a snapshot without the counts and indexes that came before it.
#[derive(Debug, Default)]
pub(crate) struct Tally(AtomicU64);

impl Tally {
    #[inline(always)]
    pub fn add(&self, amount: u64) {
        self.0.fetch_add(amount, Release);
    }

    /// Returns the sum without taking it. Relaxed: the result is only a hint or an estimate.
    #[inline(always)]
    pub fn peek(&self) -> u64 {
        self.0.load(Relaxed)
    }

    pub fn take(&self) -> u64 {
        if self.peek() == 0 { 0 } else { self.0.swap(0, Acquire) }
    }
}

/// The least value since the last take.
///
/// # Correctness
///
/// **For each offer, some take returns that value or a lower one.** An offer either sees such a
/// value in the word or puts its own there, and only a take raises the word. Each change is one
/// read-modify-write. The word publishes nothing, so all accesses are relaxed.
#[derive(Debug)]
pub(crate) struct Least(AtomicU64);

impl Default for Least {
    fn default() -> Least {
        Least(AtomicU64::new(u64::MAX))
    }
}

impl Least {
    #[inline(always)]
    pub fn offer(&self, value: u64) {
        if value < self.0.load(Relaxed) {
            self.0.fetch_min(value, Relaxed);
        }
    }

    pub fn take(&self) -> Option<u64> {
        self.0.fetch_update(Relaxed, Relaxed, |it| (it < u64::MAX).then_some(u64::MAX)).ok()
    }
}
