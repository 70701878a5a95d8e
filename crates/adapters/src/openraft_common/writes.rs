//! Times the stages of each client write, such as the log write and replication.
//!
//! The wrappers of the log and the state machine call the hooks below, which record when each
//! entry is appended, durable, committed and applied. When a client write returns, those times are
//! looked up by the write's log index.

use super::state::ProbeState;
use crate::consensus::writes::Batches;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use tachometer_catalogue::raft::{Outcome, RaftMetrics, WriteStage};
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

impl ClientWrites {
    pub fn new(stages: Stages<WriteStage>) -> ClientWrites {
        let (batches, open_writes, last_append, log_ticks) = Default::default();
        ClientWrites { stages, batches, open_writes, last_append, log_ticks }
    }

    #[inline]
    fn has_open_writes(&self) -> bool {
        self.open_writes.load(Ordering::Relaxed) > 0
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
        // Each `ClientWrite` tracks when it was proposed, so `started` is only a placeholder for
        // the batch's proposal time.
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

/// A client's write in progress. It is counted when it is dropped, so that a cancelled write counts
/// as an error.
pub(crate) struct ClientWrite<'a> {
    metrics: &'a RaftMetrics,
    writes: &'a ClientWrites,
    /// The number of application commands in the write.
    commands: u64,
    started_at: Stamp,
    /// The value of [`Batches::log_ticks`] at the start of the write.
    log_ticks: u64,
    /// The log index of the write, set when it succeeds.
    index: Option<u64>,
}

impl<'a> ClientWrite<'a> {
    #[inline]
    pub fn start<Id, K>(state: &'a ProbeState<Id, K>, commands: u64) -> Self {
        let writes = &*state.client_writes;
        writes.open_writes.fetch_add(1, Ordering::Relaxed);
        let started_at = Stamp::now();
        let log_ticks = writes.log_ticks.load(Ordering::Relaxed);
        Self { metrics: &state.metrics, writes, commands, started_at, log_ticks, index: None }
    }

    #[inline]
    pub fn succeeded(mut self, index: u64) {
        self.index = Some(index);
    }
}

impl Drop for ClientWrite<'_> {
    #[inline]
    fn drop(&mut self) {
        let outcome = if self.index.is_some() { Outcome::Ok } else { Outcome::Error };
        self.metrics.proposals.at(outcome).add(self.commands);

        let mut batches = self.writes.batches.lock();
        let batch = self.index.and_then(|index| batches.end_write(index));
        // The last open write clears the batches. Decrement under the lock, so that `clear` cannot
        // remove the batch of a write that starts concurrently.
        if self.writes.open_writes.fetch_sub(1, Ordering::Relaxed) == 1 {
            batches.clear();
        }
        drop(batches);

        if let (Some(index), Some(batch)) = (self.index, batch) {
            let times = batch.stage_times(self.started_at, self.log_ticks, Stamp::now());
            self.writes.stages.finish(times, index);
        }
    }
}
