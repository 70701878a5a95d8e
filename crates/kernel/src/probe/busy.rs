//! A clock that runs only while a task is busy.

use crate::sync::weaken::{Site, is_weakened};
use crate::sync::{AtomicU64, Ordering::Relaxed};

const RUNNING: u64 = 1;
const LENT: u64 = 2;
/// The number of loans, modulo 4.
const LOANS: u64 = 0b1100;
const ONE_LOAN: u64 = 0b0100;
/// The bits from here on hold the reading, minus the current time while the clock runs.
const SHIFT: u32 = 4;

/// A clock that one task, its *owner*, starts and stops. While the owner waits for another thread, it can
/// *lend* the clock, so that the other thread stops it.
///
/// ```text
///            start             lend
/// stopped  ───────▶  running  ───────▶  lent  ───────▶  stopped
///          ◀───────           ◀───────        end_loan
///            stop              start
/// ```
///
/// # Correctness
///
/// - **A reader never sees half of a change**, because the state is one word. That word publishes
///   nothing else, so all accesses are relaxed.
/// - **No change is lost.** Unless the clock is lent, only the owner changes it. Both ways out of a loan
///   are a compare-and-swap, so exactly one succeeds. An owner that loses starts the clock again.
/// - **A late thread does not end another loan.** Its swap expects the whole word, which recurs only
///   after a multiple of four loans between which the clock has never stood still.
#[derive(Debug, Default)]
pub struct BusyClock(AtomicU64);

/// The right to stop a [`BusyClock`] from another thread.
#[derive(Debug)]
pub struct Loan(u64);

#[inline(always)]
fn started(stopped: u64, now: u64) -> u64 {
    stopped.wrapping_sub(now << SHIFT) | RUNNING
}

#[inline(always)]
fn stopped(running: u64, now: u64) -> u64 {
    running.wrapping_add(now << SHIFT) & !(RUNNING | LENT)
}

impl BusyClock {
    /// Starts the clock unless it is running, and takes back any loan.
    #[inline]
    pub fn start(&self, now: u64) {
        let word = self.0.load(Relaxed);
        if word & RUNNING == 0 {
            self.0.store(started(word, now), Relaxed);
        } else if word & LENT != 0
            && !is_weakened(Site::BusyTakeBack)
            && let Err(word) = self.0.compare_exchange(word, word & !LENT, Relaxed, Relaxed)
        {
            self.0.store(started(word, now), Relaxed);
        }
    }

    /// Stops the clock, if it is running and not lent. Only then is `now` called.
    #[inline]
    pub fn stop(&self, now: impl FnOnce() -> u64) {
        let word = self.0.load(Relaxed);
        if word & RUNNING != 0 && word & LENT == 0 {
            self.0.store(stopped(word, now()), Relaxed);
        }
    }

    /// Adds a time that is only known afterwards, unless the clock is running.
    #[inline]
    pub fn add(&self, time: u64) {
        let word = self.0.load(Relaxed);
        if word & RUNNING == 0 {
            self.0.store(word.wrapping_add(time << SHIFT), Relaxed);
        }
    }

    /// Starts the clock, and keeps it running until the loan ends or is taken back.
    #[inline]
    pub fn lend(&self, now: u64) -> Loan {
        self.start(now);
        let word = self.0.load(Relaxed);
        let step = if is_weakened(Site::BusyLoanNumber) { 0 } else { ONE_LOAN };
        let lent = word & !LOANS | word.wrapping_add(step) & LOANS | LENT;
        self.0.store(lent, Relaxed);
        Loan(lent)
    }

    /// Stops the clock from any thread, unless the owner has taken it back.
    #[inline]
    pub fn end_loan(&self, Loan(lent): Loan, now: u64) {
        let _ = self.0.compare_exchange(lent, stopped(lent, now), Relaxed, Relaxed);
    }

    /// Returns the time for which the clock has run, as a two's complement of 60 significant bits. It is
    /// too low if the clock was started after `now`.
    #[inline(always)]
    pub fn read(&self, now: u64) -> u64 {
        let word = self.0.load(Relaxed);
        let running = if word & RUNNING == 0 { 0 } else { now << SHIFT };
        (word.wrapping_add(running) as i64 >> SHIFT) as u64
    }
}
