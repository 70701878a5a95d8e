//! The bounded queue that carries rows from the thread that takes snapshots to the thread that
//! writes them to disk. The queue also holds the writer's status.
//!
//! A row holds only the changes since the previous row, so after a lost row its tier must start a
//! new segment file.

use crate::limits::{HISTORY_LOG_RETRY, MAX_HISTORY_QUEUE_BYTES, MAX_HISTORY_QUEUE_ROWS};
use std::collections::VecDeque;
use std::time::{Duration, Instant};
use tachometer_engine::resources::{Claim, MemoryPart};
use tachometer_support::sync::{Condvar, Mutex, MutexGuard};

/// A queued row.
#[derive(Debug, Default)]
pub(super) struct QueuedRow {
    pub(super) tier: usize,
    /// The time of the row in milliseconds, which determines when its segment expires. It is
    /// `None` while the log is being loaded.
    pub(super) time: Option<i64>,
    /// Whether the row starts a segment.
    pub(super) starts_segment: bool,
    /// Whether the row's segment has a [large](crate::store::large) metric so far.
    pub(super) has_large_metric: bool,
    /// The payload, preceded by space for its frame header.
    pub(super) record: Vec<u8>,
}

/// The statistics of a log.
#[derive(Clone, Debug, Default)]
pub(crate) struct LogStats {
    /// The total size of all segments.
    pub(crate) bytes: u64,
    pub(crate) segments: usize,
    pub(crate) written_bytes: u64,
    /// The number of rows written.
    pub(crate) rows: u64,
    /// The number of rows dropped because too many earlier rows were waiting to be written.
    pub(crate) dropped_queue_full: u64,
    /// The number of rows dropped because of an I/O error or the size limit.
    pub(crate) dropped_failed: u64,
    /// The number of segments deleted because they were older than their tier's retention.
    pub(crate) expired_segments: u64,
    /// The number of segments deleted before they expired, because of the size limit.
    pub(crate) evicted_segments: u64,
    /// The number of segments that lost their large metrics because of the size limit.
    pub(crate) thinned_segments: u64,
    /// The number of failed attempts to open, write, sync or delete.
    pub(crate) errors: u64,
    /// The reason why a tier's last write, or the last sync, failed.
    pub(crate) failing: Option<String>,
}

/// The write status of one tier.
#[derive(Clone, Debug, Default)]
struct TierStatus {
    /// Whether the tier's last row was dropped before it was queued.
    has_skipped: bool,
    /// Whether a write has failed since the last row was admitted. The writer then has no open
    /// segment, so the next row must start one.
    has_failed: bool,
    /// The reason why the last write failed, if it did.
    reason: Option<String>,
    /// The end of the backoff after a failed write.
    retry_at: Option<Instant>,
    /// The stored time of the last row that was admitted.
    last_time: Option<i64>,
}

#[derive(Debug, Default)]
pub(super) struct QueueState {
    pub(super) rows: VecDeque<QueuedRow>,
    /// The total size of `rows`, in bytes.
    pub(super) queued_bytes: usize,
    /// Buffers for reuse.
    pub(super) spare_buffers: Vec<Vec<u8>>,
    tiers: Vec<TierStatus>,
    /// Why the directory could not be opened, or why the last sync or deletion failed.
    pub(super) last_error: Option<String>,
    pub(super) stats: LogStats,
    /// Whether the writer is processing a row.
    pub(super) is_writing: bool,
    /// Whether the writer should exit once the queue is empty.
    pub(super) should_stop: bool,
    /// Whether [`Queue::wait_for_capacity`] has timed out since it last found the queue empty.
    has_stalled: bool,
    /// The numbers of requested and completed syncs.
    pub(super) syncs_requested: u64,
    pub(super) syncs_completed: u64,
}

#[derive(Debug)]
pub(crate) struct Queue {
    state: Mutex<QueueState>,
    /// The queue's share of the memory budget.
    pub(super) claim: Claim,
    /// Notified when the writer has work.
    pub(super) work: Condvar,
    /// Notified when the writer has made progress.
    pub(super) progress: Condvar,
}

impl Queue {
    pub(crate) fn new(tiers: usize) -> Queue {
        let state =
            QueueState { tiers: vec![TierStatus::default(); tiers], ..QueueState::default() };
        let claim = Claim::new(MemoryPart::Queues, MAX_HISTORY_QUEUE_BYTES);
        let (work, progress) = Default::default();
        Queue { state: Mutex::new(state), claim, work, progress }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, QueueState> {
        self.state.lock()
    }

    /// Decides whether the next row of `tier` may be queued, and updates the tier's status.
    ///
    /// If the row is rejected, counts it as dropped and returns `None`. Otherwise returns
    /// `Some(starts_segment)`, which is `true` if the row must start a segment because earlier rows
    /// are missing.
    pub(super) fn admit_row(&self, tier: usize, time: i64) -> Option<bool> {
        let mut state = self.lock();
        let state = &mut *state;
        let is_full =
            state.rows.len() >= MAX_HISTORY_QUEUE_ROWS || state.queued_bytes >= self.claim.limit();
        let status = &mut state.tiers[tier];
        // A row that is not later than the last would make its segment unreadable. The loaded store
        // can be a few milliseconds behind the recent one if the engine's clock is behind both.
        if status.last_time >= Some(time) {
            return None;
        }
        let starts_segment = status.has_failed || status.has_skipped;
        let is_admitted = if starts_segment {
            // A segment's first row is large, so admit it only once the writer has caught up and
            // the backoff has elapsed.
            let is_backing_off = status.retry_at.is_some_and(|retry_at| Instant::now() < retry_at);
            state.rows.is_empty() && !state.is_writing && !is_backing_off
        } else {
            !is_full
        };

        status.has_skipped = !is_admitted;
        match (is_admitted, status.has_failed) {
            (true, _) => (status.has_failed, status.last_time) = (false, Some(time)),
            (false, true) => state.stats.dropped_failed += 1,
            (false, false) => state.stats.dropped_queue_full += 1,
        }
        is_admitted.then_some(starts_segment)
    }

    /// Waits until the queue is less than half full, for at most `timeout`.
    ///
    /// After one timeout, later calls return at once, until a call finds the queue empty. A disk
    /// that hangs therefore does not delay every snapshot.
    pub(crate) fn wait_for_capacity(&self, timeout: Duration) {
        let must_wait = |state: &mut QueueState| {
            let is_half_full = state.rows.len() >= MAX_HISTORY_QUEUE_ROWS / 2
                || state.queued_bytes > self.claim.limit() / 2;
            is_half_full && !state.has_stalled
        };
        let mut state = self.progress.wait_timeout_while(self.lock(), timeout, must_wait);
        let timed_out = must_wait(&mut state);
        state.has_stalled = timed_out || state.has_stalled && !state.rows.is_empty();
    }

    pub(super) fn push(&self, row: QueuedRow) {
        let mut state = self.lock();
        state.queued_bytes += row.record.len();
        state.rows.push_back(row);
        self.claim.set_used(state.queued_bytes);
        drop(state);
        self.work.notify_one();
    }

    /// Records a failed write, after which the tier must start a new segment. If `backoff` is set,
    /// the tier's rows are rejected until `HISTORY_LOG_RETRY` has elapsed.
    pub(super) fn record_write_failure(&self, tier: usize, reason: String, backoff: bool) {
        let mut state = self.lock();
        state.stats.dropped_failed += 1;
        let retry_at = backoff.then(|| Instant::now() + HISTORY_LOG_RETRY);
        let (reason, last_time) = (Some(reason), state.tiers[tier].last_time);
        state.tiers[tier] =
            TierStatus { has_skipped: false, has_failed: true, reason, retry_at, last_time };
    }

    /// Records that a row of `tier` was written, which ends any backoff.
    pub(super) fn record_write(&self, tier: usize, bytes: u64) {
        let mut state = self.lock();
        state.stats.written_bytes += bytes;
        state.stats.rows += 1;
        let status = &mut state.tiers[tier];
        status.reason = None;
        status.retry_at = None;
    }

    /// Records a failed sync or deletion.
    pub(super) fn record_error(&self, reason: String) {
        let mut state = self.lock();
        state.stats.errors += 1;
        state.last_error = Some(reason);
    }

    /// Records that the directory cannot be opened yet, and waits until the next attempt is due.
    /// Returns `false` if the history has stopped.
    pub(super) fn wait_to_retry(&self, reason: &str) -> bool {
        let mut state = self.lock();
        state.stats.errors += 1;
        state.last_error = Some(reason.to_owned());

        // Nothing can be synced yet. Release the callers that wait for a sync, so that they see the
        // error. A new request for a sync ends this thread's wait early.
        state.syncs_completed = state.syncs_requested;
        self.progress.notify_all();
        let is_idle = |state: &mut QueueState| {
            !state.should_stop && state.syncs_requested == state.syncs_completed
        };
        !self.work.wait_timeout_while(state, HISTORY_LOG_RETRY, is_idle).should_stop
    }

    /// Counts dropped rows: `backlog_full` rows because too many snapshots arrived while the log
    /// was loading, and `without_log` rows because no log was open.
    pub(crate) fn count_dropped(&self, backlog_full: u64, without_log: u64) {
        let mut state = self.lock();
        state.stats.dropped_queue_full += backlog_full;
        state.stats.dropped_failed += without_log;
    }

    pub(crate) fn stats(&self) -> LogStats {
        let state = self.lock();
        let mut reasons =
            state.tiers.iter().map(|status| &status.reason).chain([&state.last_error]);
        LogStats { failing: reasons.find_map(Clone::clone), ..state.stats.clone() }
    }

    /// Waits until the writer is idle and, if `sync` is set, has synced. Returns `false` if that
    /// takes longer than `timeout`.
    pub(crate) fn wait_until_written(&self, sync: bool, timeout: Duration) -> bool {
        let mut state = self.lock();
        state.syncs_requested += u64::from(sync);
        let syncs_needed = state.syncs_requested;
        self.work.notify_one();
        let is_busy = |state: &mut QueueState| {
            !state.rows.is_empty()
                || state.is_writing
                || sync && state.syncs_completed < syncs_needed
        };
        let mut state = self.progress.wait_timeout_while(state, timeout, is_busy);
        !is_busy(&mut state)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fill_half(queue: &Queue) {
        for _ in 0..MAX_HISTORY_QUEUE_ROWS / 2 {
            queue.push(QueuedRow::default());
        }
    }

    #[test]
    fn a_stalled_writer_is_waited_for_once_until_it_catches_up() {
        let queue = Queue::new(1);
        fill_half(&queue);
        queue.wait_for_capacity(Duration::from_millis(1));
        assert!(queue.lock().has_stalled);
        // This would never return if it waited again.
        queue.wait_for_capacity(Duration::MAX);
        assert!(queue.lock().has_stalled);
        queue.lock().rows.clear();
        queue.wait_for_capacity(Duration::MAX);
        assert!(!queue.lock().has_stalled);
    }
}
