//! What one task of a Raft node is doing. The task says so with plain stores, and any thread can
//! read it.

use super::sync::probe::{self, Loan};
use super::sync::{AtomicU64, Mutex, Published};
use crate::time::{Instant, Span, now};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// A [`probe::BusyClock`] for instants and spans.
#[derive(Debug, Default)]
pub(crate) struct BusyClock(probe::BusyClock);

impl BusyClock {
    #[inline]
    pub fn start(&self, now: Instant) {
        self.0.start(now.0);
    }

    #[inline]
    pub fn stop(&self, now: impl FnOnce() -> Instant) {
        self.0.stop(|| now().0);
    }

    #[inline]
    pub fn add(&self, time: Span) {
        self.0.add(time.0);
    }

    #[inline]
    pub fn lend(&self, now: Instant) -> Loan {
        self.0.lend(now.0)
    }

    #[inline]
    pub fn end_loan(&self, loan: Loan, now: Instant) {
        self.0.end_loan(loan, now.0);
    }

    #[inline(always)]
    pub fn read(&self, now: Instant) -> Span {
        Span(self.0.read(now.0))
    }
}

/// The operations of one kind that a task has in progress.
///
/// # Correctness
///
/// **An operation is never given the start of an earlier one**, which would show idle time as a
/// stall. The writer sets `oldest` before `count`, and a reader loads `count` first; see
/// [`Published`].
#[derive(Debug, Default)]
pub(crate) struct InProgress {
    count: Published,
    /// The start of the oldest operation. It is set before `count`, and means nothing if that is 0.
    oldest: Published,
}

impl InProgress {
    #[inline]
    pub fn set(&self, count: usize, oldest: Option<Instant>) {
        if let Some(oldest) = oldest {
            self.oldest.set(oldest.0);
        }
        self.count.set(count as u64);
    }

    #[inline]
    pub fn is_any(&self) -> bool {
        self.count.get() > 0
    }

    /// Returns the number of operations, and the age of the oldest.
    pub fn read(&self) -> (usize, Duration) {
        if !self.is_any() {
            return (0, Duration::ZERO);
        }
        // Read the clock first, so that an operation cannot seem older than it became.
        match (now(), self.count.get()) {
            (_, 0) => (0, Duration::ZERO),
            (now, count) => (count as usize, (now - Instant(self.oldest.get())).duration()),
        }
    }
}

/// The start of one operation that can end on any thread.
///
/// # Correctness
///
/// **The slot shows its holder's start until that holder frees it.** A claim is a compare-and-swap
/// from zero, so no other succeeds in between. The word publishes nothing, so all accesses are
/// relaxed.
#[derive(Debug, Default)]
pub(crate) struct Slot(AtomicU64);

impl Slot {
    /// Returns `false` if another operation has the slot.
    #[inline]
    pub fn claim(&self, now: Instant) -> bool {
        self.0.compare_exchange(0, now.0.max(1), Relaxed, Relaxed).is_ok()
    }

    #[inline]
    pub fn free(&self) {
        self.0.store(0, Relaxed);
    }

    /// Returns 1 and the age of the operation in the slot, or 0 and zero if the slot is free.
    pub fn read(&self) -> (usize, Duration) {
        let now = (self.0.load(Relaxed) != 0).then(now);
        match (now, self.0.load(Relaxed)) {
            (Some(now), started @ 1..) => (1, (now - Instant(started)).duration()),
            _ => (0, Duration::ZERO),
        }
    }
}

/// Shows that a task is in a call, without a reading of the clock. The age of a call is counted
/// from when a reader first saw it.
///
/// # Correctness
///
/// **Two calls are never taken for one long call.** They have different sequence numbers. A reader
/// takes a call's start time after it has first seen the number, and its end time before it sees
/// the same number again.
#[derive(Debug, Default)]
#[repr(C)]
pub(crate) struct Calls {
    /// Rises when a call begins or ends, and is odd in between.
    sequence: Published,
    /// The last call that a reader saw in progress, given by its `sequence`, and when a reader
    /// first saw it.
    seen: Mutex<(u64, Instant)>,
}

impl Calls {
    #[inline(always)]
    pub fn begin(&self) {
        self.sequence.set(self.sequence.get() | 1);
    }

    #[inline(always)]
    pub fn end(&self) {
        self.sequence.add(1);
    }

    #[inline]
    pub fn is_any(&self) -> bool {
        self.sequence.get() & 1 == 1
    }

    /// Returns the age of the call in progress, if there is one.
    pub fn read(&self) -> Option<Duration> {
        if !self.is_any() {
            return None;
        }
        let (before, sequence) = (now(), self.sequence.get());
        (sequence & 1 == 1).then(|| {
            let mut seen = self.seen.lock();
            if seen.0 != sequence {
                *seen = (sequence, now());
            }
            (before - seen.1).duration()
        })
    }
}
