//! Times the stages of each client write, such as the log write and replication.
//!
//! The wrappers of the log and the state machine call *hooks* in this file, which record when each
//! entry is appended, durable, committed and applied. When a client write returns, those times are
//! looked up by the write's log index.

use crate::consensus::writes::Batches;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use tachometer_catalogue::raft::WriteStage;
use tachometer_engine::{Stages, Stamp};
use tachometer_support::sync::Mutex;

/// The client writes of one node. While no write is in progress, as on a follower, each hook costs
/// one atomic load.
///
/// The atomics and the lock come first, next to the reference counts of the enclosing `Arc`. A hook
/// updates several of these words together, so they should share a cache line.
#[derive(Debug)]
#[repr(C)]
pub(crate) struct ClientWrites {
    /// The number of writes in progress. Relaxed: a write reaches the hooks through openraft's
    /// channel, which makes the increment visible to them.
    open_writes: AtomicU64,
    /// The sequence number of the latest append that may contain a write. Relaxed: only the log's
    /// task uses it.
    last_append: AtomicU64,
    /// A copy of [`Batches::log_ticks`], the total time spent writing the log, for reading without
    /// the lock. Relaxed: the value is only a statistic.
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

impl ClientWrites {
    pub fn new(stages: Stages<WriteStage>) -> ClientWrites {
        let (batches, open_writes, last_append, log_ticks) = Default::default();
        ClientWrites { stages, batches, open_writes, last_append, log_ticks }
    }

    #[inline]
    fn has_open_writes(&self) -> bool {
        self.open_writes.load(Ordering::Relaxed) > 0
    }

    /// Starts a write, for which [`ClientWrites::end`] must be called.
    #[inline]
    pub fn begin(&self) -> WriteStart {
        self.open_writes.fetch_add(1, Ordering::Relaxed);
        WriteStart { at: Stamp::now(), log_ticks: self.log_ticks.load(Ordering::Relaxed) }
    }

    /// Ends a write, and records its stages if it succeeded. `index` is the write's log index, or
    /// `None` if the write failed.
    pub fn end(&self, start: WriteStart, index: Option<u64>) {
        let mut batches = self.batches.lock();
        let claimed = index.and_then(|index| Some((index, batches.claim(index)?)));
        // The last open write clears the batches. Decrement under the lock, so that `clear` cannot
        // remove the batch of a write that starts concurrently.
        if self.open_writes.fetch_sub(1, Ordering::Relaxed) == 1 {
            batches.clear();
        }
        drop(batches);
        if let Some((index, batch)) = claimed {
            self.stages.finish(batch.stage_times(start.at, start.log_ticks, Stamp::now()), index);
        }
    }

    /// Assigns a sequence number to a new append. Returns `None` if no write is in progress.
    #[inline]
    pub fn next_append(&self) -> Option<u64> {
        let number = self.current_append()? + 1;
        self.last_append.store(number, Ordering::Relaxed);
        Some(number)
    }

    /// Returns the sequence number of the append that the log is handling. Returns `None` if no
    /// write is in progress.
    #[inline]
    pub fn current_append(&self) -> Option<u64> {
        self.has_open_writes().then(|| self.last_append.load(Ordering::Relaxed))
    }

    /// Called when the log's `append` has returned.
    pub fn on_appended(&self, number: u64, indexes: Range<u64>, started: Stamp, is_durable: bool) {
        let mut batches = self.batches.lock();
        // Each write has its own proposal time, so the batch's proposal time is just `started`.
        batches.append(number, indexes, started, started);
        if is_durable {
            batches.on_durable(number, Stamp::now());
        }
        self.log_ticks.store(batches.log_ticks(), Ordering::Relaxed);
    }

    pub fn on_durable(&self, number: u64) {
        let mut batches = self.batches.lock();
        batches.on_durable(number, Stamp::now());
        self.log_ticks.store(batches.log_ticks(), Ordering::Relaxed);
    }

    #[inline]
    pub fn on_committed(&self, index: u64) {
        if self.has_open_writes() {
            self.batches.lock().on_committed(index, Stamp::now());
        }
    }

    #[inline]
    pub fn on_applied(&self, index: u64) {
        if self.has_open_writes() {
            self.batches.lock().on_applied(index, Stamp::now());
        }
    }
}
