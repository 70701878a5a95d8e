//! Times the stages of each client write, such as the log write and replication.
//!
//! The wrappers of the log and the state machine call the hooks below, which record when each
//! entry is appended, durable, committed and applied. When a client write returns, those times are
//! looked up by the write's log index.
//!
//! An application may never write through the wrapper of `Raft`. Its writes are called direct.
//! A leader then times each batch from its append until it is applied.

use super::state::ProbeState;
use crate::consensus::writes::{Batches, WriteRecorder};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use tachometer_catalogue::raft::{Outcome, RaftMetrics};
use tachometer_engine::Stamp;
use tachometer_support::sync::Mutex;

/// The value of `first_direct_index` while no direct writes are tracked.
const NOT_DIRECT: u64 = u64::MAX;
/// The value of `first_direct_index` during the first append of direct writes.
const NOT_APPENDED: u64 = NOT_DIRECT - 1;

/// The client writes of one node. While no write is in progress, as on a follower, each hook costs
/// a few atomic loads.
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
    /// The index from which on the entries are direct writes. Relaxed: only the log's task writes
    /// it, and the entries reach the state machine through a channel.
    first_direct_index: AtomicU64,
    /// Whether a write has ever passed through the wrapper. Relaxed: like `open_writes`.
    is_wrapped: AtomicBool,
    /// Whether the application may count direct writes itself. Relaxed: it is set at startup.
    is_counted_by_application: AtomicBool,
    batches: Mutex<Batches>,
    recorder: Arc<WriteRecorder>,
}

impl ClientWrites {
    pub fn new(recorder: Arc<WriteRecorder>) -> ClientWrites {
        ClientWrites {
            open_writes: AtomicU64::new(0),
            last_append: AtomicU64::new(0),
            log_ticks: AtomicU64::new(0),
            first_direct_index: AtomicU64::new(NOT_DIRECT),
            is_wrapped: AtomicBool::new(false),
            is_counted_by_application: AtomicBool::new(false),
            batches: Mutex::default(),
            recorder,
        }
    }

    pub fn leave_counting_to_the_application(&self) {
        set(&self.is_counted_by_application);
    }

    #[inline]
    fn tracks_direct_writes(&self) -> bool {
        self.first_direct_index.load(Ordering::Relaxed) != NOT_DIRECT
    }

    /// Returns `true` if this node appended the entry at `index` as a direct write.
    #[inline]
    pub fn is_direct_write(&self, index: u64) -> bool {
        index >= self.first_direct_index.load(Ordering::Relaxed)
    }

    #[inline]
    fn may_have_writes(&self) -> bool {
        self.open_writes.load(Ordering::Relaxed) > 0 || self.tracks_direct_writes()
    }

    /// Assigns a sequence number to a new append. Returns `None` if no write is in progress.
    #[inline]
    pub fn next_append(&self, is_leader: bool) -> Option<u64> {
        let is_direct = is_leader && !self.is_wrapped.load(Ordering::Relaxed);
        if is_direct != self.tracks_direct_writes() {
            self.batches.lock().clear();
            let first_index = if is_direct { NOT_APPENDED } else { NOT_DIRECT };
            self.first_direct_index.store(first_index, Ordering::Relaxed);
        }
        let number = self.current_append()? + 1;
        self.last_append.store(number, Ordering::Relaxed);
        Some(number)
    }

    /// Returns the sequence number of the append that the log is handling. Returns `None` if no
    /// write is in progress.
    #[inline]
    pub fn current_append(&self) -> Option<u64> {
        self.may_have_writes().then(|| self.last_append.load(Ordering::Relaxed))
    }

    /// Called when the log's `append` has returned. `durable_at` is set if the entries are durable.
    pub fn on_appended(
        &self,
        number: u64,
        indexes: Range<u64>,
        started: Stamp,
        durable_at: Option<Stamp>,
    ) {
        if self.first_direct_index.load(Ordering::Relaxed) == NOT_APPENDED {
            self.first_direct_index.store(indexes.start, Ordering::Relaxed);
        }
        let mut batches = self.batches.lock();
        // Each `ClientWrite` tracks when it was proposed, and a direct write begins with its append.
        batches.append(number, indexes, started, started);
        if let Some(durable_at) = durable_at {
            batches.on_durable(number, durable_at);
        }
        self.log_ticks.store(batches.log_ticks(), Ordering::Relaxed);
    }

    pub fn on_durable(&self, number: u64) {
        let mut batches = self.batches.lock();
        batches.on_durable(number, Stamp::now());
        self.log_ticks.store(batches.log_ticks(), Ordering::Relaxed);
    }

    /// Returns since when the commit had waited for followers, and the current time, if it is the
    /// commit of a write.
    #[inline]
    pub fn on_committed(&self, index: u64) -> Option<(Stamp, Stamp)> {
        let now = self.may_have_writes().then(Stamp::now)?;
        Some((self.batches.lock().on_committed(index, now)?, now))
    }

    /// Called when the entries up to `index` are applied. They held `direct_commands` commands of
    /// direct writes.
    #[inline]
    pub fn on_applied(&self, index: u64, direct_commands: u64, metrics: &RaftMetrics) {
        if self.tracks_direct_writes() {
            // Entries without commands, such as a new leader's first entry, are not writes.
            self.batches.lock().drain_applied(index, |times, index| {
                if direct_commands > 0 {
                    self.recorder.record(times, index);
                }
            });
            if !self.is_counted_by_application.load(Ordering::Relaxed) {
                metrics.proposals.at(Outcome::Ok).add(direct_commands);
            }
        } else if self.may_have_writes() {
            self.batches.lock().on_applied(index, Stamp::now());
        }
    }
}

/// Sets `flag`, without writing to its cache line if it is already set.
#[inline]
fn set(flag: &AtomicBool) {
    if !flag.load(Ordering::Relaxed) {
        flag.store(true, Ordering::Relaxed);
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
        set(&writes.is_wrapped);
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
            self.writes.recorder.record(times, index);
        }
    }
}
