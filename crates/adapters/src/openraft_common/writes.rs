//! Times each client write by stage. The log and state machine hooks record when they handle an
//! entry, and the write looks those times up by its log index when it returns.

use crate::consensus::writes::Batches;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use tachometer_catalogue::raft::WriteStage;
use tachometer_engine::{Stages, Stamp};
use tachometer_support::sync::Mutex;

/// The client writes of one node. While no write is in progress, as on a follower, each hook costs
/// one atomic load.
///
/// The atomics and the lock come first, next to the reference counts of the enclosing `Arc`,
/// because a hook updates several of them together.
#[derive(Debug)]
#[repr(C)]
pub(crate) struct Writes {
    /// The number of writes in progress. Relaxed: a write reaches the hooks through openraft's
    /// channel, which makes the increment visible to them.
    open: AtomicU64,
    /// The sequence number of the latest append that may contain a write. Relaxed: only the log's
    /// task uses it.
    appends: AtomicU64,
    /// A copy of [`Batches::log_ticks`] that a write reads without the lock. Relaxed: a statistic.
    log_ticks: AtomicU64,
    batches: Mutex<Batches>,
    stages: Stages<WriteStage>,
}

/// The time and the value of `Batches::log_ticks` at the start of a write.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WriteStart {
    at: Stamp,
    log_ticks: u64,
}

impl Writes {
    pub fn new(stages: Stages<WriteStage>) -> Writes {
        let (batches, open, appends, log_ticks) = Default::default();
        Writes { stages, batches, open, appends, log_ticks }
    }

    #[inline]
    fn has_open_writes(&self) -> bool {
        self.open.load(Ordering::Relaxed) > 0
    }

    /// Starts a write, for which [`Writes::end`] must be called.
    #[inline]
    pub fn begin(&self) -> WriteStart {
        self.open.fetch_add(1, Ordering::Relaxed);
        WriteStart { at: Stamp::now(), log_ticks: self.log_ticks.load(Ordering::Relaxed) }
    }

    /// Ends a write, and records its stages if it succeeded. `index` is its log index, or `None` if
    /// it failed.
    pub fn end(&self, proposed: WriteStart, index: Option<u64>) {
        let mut batches = self.batches.lock();
        let claimed = index.and_then(|index| Some((index, batches.claim(index)?)));
        // Decrement under the lock, so that `clear` cannot remove the batch of a write that starts
        // concurrently.
        if self.open.fetch_sub(1, Ordering::Relaxed) == 1 {
            batches.clear();
        }
        drop(batches);
        if let Some((index, batch)) = claimed {
            self.stages.finish(batch.timer(proposed.at, proposed.log_ticks, Stamp::now()), index);
        }
    }

    /// Assigns a sequence number to a new append. Returns `None` if no write is in progress.
    #[inline]
    pub fn next_append(&self) -> Option<u64> {
        let number = self.current_append()? + 1;
        self.appends.store(number, Ordering::Relaxed);
        Some(number)
    }

    /// Returns the number of the append that the log is handling.
    #[inline]
    pub fn current_append(&self) -> Option<u64> {
        self.has_open_writes().then(|| self.appends.load(Ordering::Relaxed))
    }

    /// Called when the log's `append` has returned.
    pub fn appended(&self, number: u64, indexes: Range<u64>, started: Stamp, is_durable: bool) {
        let mut batches = self.batches.lock();
        batches.append(number, indexes, started, started);
        if is_durable {
            batches.durable(number, Stamp::now());
        }
        self.log_ticks.store(batches.log_ticks(), Ordering::Relaxed);
    }

    pub fn durable(&self, number: u64) {
        let mut batches = self.batches.lock();
        batches.durable(number, Stamp::now());
        self.log_ticks.store(batches.log_ticks(), Ordering::Relaxed);
    }

    #[inline]
    pub fn committed(&self, index: u64) {
        if self.has_open_writes() {
            self.batches.lock().committed(index, Stamp::now());
        }
    }

    #[inline]
    pub fn applied(&self, index: u64) {
        if self.has_open_writes() {
            self.batches.lock().applied(index, Stamp::now());
        }
    }
}
