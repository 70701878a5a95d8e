//! The bounded queue between the aggregator's thread and the writer's, and how writing goes.

use std::collections::VecDeque;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tachometer_engine::resources::{Claim, Kept};
use tachometer_limits::{HISTORY_LOG_RETRY, MAX_HISTORY_QUEUE_BYTES, MAX_HISTORY_QUEUE_ROWS};

/// A row that waits to be written.
#[derive(Debug)]
pub(super) struct Job {
    pub(super) tier: usize,
    /// By which segments age.
    pub(super) time: i64,
    /// Whether a segment begins with it.
    pub(super) begins: bool,
    /// The payload, behind as many bytes as its frame takes.
    pub(super) record: Vec<u8>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Counts {
    /// Bytes of all segments, and how many there are.
    pub(crate) bytes: u64,
    pub(crate) segments: usize,
    pub(crate) written_bytes: u64,
    pub(crate) rows: u64,
    /// Rows that were not written, because too many waited; because the system or the bound did not let them.
    pub(crate) dropped_waiting: u64,
    pub(crate) dropped_failed: u64,
    pub(crate) aged_segments: u64,
    pub(crate) displaced_segments: u64,
    pub(crate) errors: u64,
    /// Why a tier's last row was not written, or the last sync not made.
    pub(crate) failing: Option<String>,
}

/// How writing a tier goes.
#[derive(Clone, Debug, Default)]
struct Course {
    left_out: bool,
    /// Whether the writer has no open segment, although one was begun.
    failed: bool,
    /// Why the last row was not written, if so.
    why: Option<String>,
    retry: Option<Instant>,
}

#[derive(Debug, Default)]
pub(super) struct QueueState {
    pub(super) jobs: VecDeque<Job>,
    /// Bytes of them.
    pub(super) waiting: usize,
    /// Buffers to be used again.
    pub(super) spare: Vec<Vec<u8>>,
    tiers: Vec<Course>,
    /// Why the last sync was not made, or a segment not deleted, if so.
    pub(super) refused: Option<String>,
    pub(super) counts: Counts,
    /// Whether the writer is at a job.
    pub(super) busy: bool,
    pub(super) stop: bool,
    /// Whether [`Queue::wait_for_room`] has timed out since it last found the queue empty.
    has_stalled: bool,
    /// Syncs that were asked for, and that were made.
    pub(super) asked: u64,
    pub(super) done: u64,
}

#[derive(Debug)]
pub(crate) struct Queue {
    state: Mutex<QueueState>,
    /// What waits may keep.
    pub(super) claim: Claim,
    /// There is something for the writer to do.
    pub(super) work: Condvar,
    /// The writer did something.
    pub(super) news: Condvar,
}

impl Queue {
    pub(crate) fn new(tiers: usize) -> Queue {
        let state = QueueState { tiers: vec![Course::default(); tiers], ..QueueState::default() };
        let claim = Claim::new(Kept::Queues, MAX_HISTORY_QUEUE_BYTES);
        let (work, news) = Default::default();
        Queue { state: Mutex::new(state), claim, work, news }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, QueueState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a row of `tier` may be written, and if so, whether it has to begin a segment: rows before it are missing.
    pub(super) fn admits(&self, tier: usize) -> Option<bool> {
        let mut state = self.lock();
        let state = &mut *state;
        let full =
            state.jobs.len() >= MAX_HISTORY_QUEUE_ROWS || state.waiting >= self.claim.limit();
        let course = &mut state.tiers[tier];
        let begins = course.failed || course.left_out;
        let admitted = if begins {
            // A segment's first row is a large one: not before the writer has caught up, or can be expected to succeed.
            let later = course.retry.is_some_and(|at| Instant::now() < at);
            state.jobs.is_empty() && !state.busy && !later
        } else {
            !full
        };
        course.left_out = !admitted;
        match (admitted, course.failed) {
            (true, _) => course.failed = false,
            (false, true) => state.counts.dropped_failed += 1,
            (false, false) => state.counts.dropped_waiting += 1,
        }
        admitted.then_some(begins)
    }

    /// Waits until the queue is less than half full, for at most `limit`.
    ///
    /// After a timeout it returns at once until the queue is empty, so that a disk that hangs does not delay every snapshot.
    pub(crate) fn wait_for_room(&self, limit: Duration) {
        let is_crowded = |state: &mut QueueState| {
            let is_half_full = state.jobs.len() >= MAX_HISTORY_QUEUE_ROWS / 2
                || state.waiting > self.claim.limit() / 2;
            is_half_full && !state.has_stalled
        };
        let waited = self.news.wait_timeout_while(self.lock(), limit, is_crowded);
        let (mut state, result) = waited.unwrap_or_else(PoisonError::into_inner);
        state.has_stalled = result.timed_out() || state.has_stalled && !state.jobs.is_empty();
    }

    pub(super) fn buffer(&self) -> Vec<u8> {
        self.lock().spare.pop().unwrap_or_default()
    }

    pub(super) fn push(&self, job: Job) {
        let mut state = self.lock();
        state.waiting += job.record.len();
        state.jobs.push_back(job);
        self.claim.hold(state.waiting);
        drop(state);
        self.work.notify_one();
    }

    /// Notes that a row of a tier could not be written: its next one begins a segment, after a pause if that is asked for.
    pub(super) fn fail(&self, tier: usize, why: String, pause: bool) {
        let mut state = self.lock();
        state.counts.dropped_failed += 1;
        let retry = pause.then(|| Instant::now() + HISTORY_LOG_RETRY);
        state.tiers[tier] = Course { left_out: false, failed: true, why: Some(why), retry };
    }

    pub(super) fn written(&self, tier: usize, bytes: u64) {
        let mut state = self.lock();
        state.counts.written_bytes += bytes;
        state.counts.rows += 1;
        let course = &mut state.tiers[tier];
        (course.why, course.retry) = (None, None);
    }

    /// Notes that the system refused to sync or to delete.
    pub(super) fn refused(&self, why: String) {
        let mut state = self.lock();
        state.counts.errors += 1;
        state.refused = Some(why);
    }

    /// Notes that nothing can be written yet, and waits until it is to be tried again; `false` if the history has ended.
    pub(super) fn put_off(&self, why: String) -> bool {
        let mut state = self.lock();
        state.counts.errors += 1;
        (state.refused, state.done) = (Some(why), state.asked);
        self.news.notify_all();
        let is_idle = |state: &mut QueueState| !state.stop && state.asked == state.done;
        let waited = self.work.wait_timeout_while(state, HISTORY_LOG_RETRY, is_idle);
        !waited.unwrap_or_else(PoisonError::into_inner).0.stop
    }

    /// Notes rows that no log was given: too many waited for the past, or there is no log yet.
    pub(crate) fn lose(&self, waiting: u64, failed: u64) {
        let mut state = self.lock();
        state.counts.dropped_waiting += waiting;
        state.counts.dropped_failed += failed;
    }

    pub(crate) fn counts(&self) -> Counts {
        let state = self.lock();
        let mut why = state.tiers.iter().map(|course| &course.why).chain([&state.refused]);
        Counts { failing: why.find_map(Clone::clone), ..state.counts.clone() }
    }

    /// Waits until the writer has nothing left to do, and has synced if that is asked for, at most `limit`; whether it has.
    pub(crate) fn wait(&self, sync: bool, limit: Duration) -> bool {
        let mut state = self.lock();
        state.asked += u64::from(sync);
        let ticket = state.asked;
        self.work.notify_one();
        let is_at_work = |state: &mut QueueState| {
            !state.jobs.is_empty() || state.busy || sync && state.done < ticket
        };
        let waited = self.news.wait_timeout_while(state, limit, is_at_work);
        !waited.unwrap_or_else(PoisonError::into_inner).1.timed_out()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fill_half(queue: &Queue) {
        for _ in 0..MAX_HISTORY_QUEUE_ROWS / 2 {
            queue.push(Job { tier: 0, time: 0, begins: false, record: Vec::new() });
        }
    }

    #[test]
    fn a_stalled_writer_is_waited_for_once_until_it_catches_up() {
        let queue = Queue::new(1);
        fill_half(&queue);
        queue.wait_for_room(Duration::from_millis(1));
        assert!(queue.lock().has_stalled);
        // This would never return if it waited again.
        queue.wait_for_room(Duration::MAX);
        assert!(queue.lock().has_stalled);
        queue.lock().jobs.clear();
        queue.wait_for_room(Duration::MAX);
        assert!(!queue.lock().has_stalled);
    }
}
