//! The pusher's thread, which encodes snapshots as payloads and queues them for each target.
//!
//! Each target has a [`TargetState`], which holds its schedule and its spool of queued payloads. It
//! also has a [`Sender`], a separate thread that sends the first payload in the spool. The pusher's
//! thread therefore never waits for the network.

use super::sender::{Attempt, Sender, SpoolHead};
use super::status::{Flush, TargetStatus};
use super::target_state::{DueSnapshot, TargetState};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};
use tachometer_engine::Snapshot;
use tachometer_engine::columns::{RemovedSeries, SnapshotExt as _, SnapshotPreparer, SumTracker};
use tachometer_engine::resources::{CpuGuard, Work};
use tachometer_engine::runtime::EngineHandle;
use tachometer_net::client::Deadline;
use tachometer_net::delivery::{Delivery, Outcome, Reason};
use tachometer_support::sync::Mutex;

/// How often a target checks whether the pusher that it replaces has stopped.
const STANDBY_INTERVAL: Duration = Duration::from_millis(50);

/// The state shared by the pusher's thread and its handle.
#[derive(Debug)]
pub(super) struct Shared {
    pub(super) status: Mutex<Vec<TargetStatus>>,
    pub(super) latest_snapshot: Mutex<LatestSnapshot>,
}

/// The latest snapshot, and the final values of the series that were removed before it.
#[derive(Debug)]
pub(super) struct LatestSnapshot {
    pub(super) latest: Arc<Snapshot>,
    /// The removed series of each target.
    pub(super) removals: Vec<Removals>,
    /// The maximum number of series in each [`RemovedSeries`]. It grows to the size of the largest
    /// snapshot, so that all series can be removed at once.
    pub(super) max_removed: usize,
}

/// The final values of the removed series that one target exports.
#[derive(Debug)]
pub(super) struct Removals {
    /// The series removed since the target's last push was due, unless they are part of a sum.
    pub(super) series: RemovedSeries,
    /// Tracks the removed series that are part of a sum.
    pub(super) tracker: Arc<SumTracker>,
}

impl Shared {
    /// Stores `snapshot` as the latest, and collects the series removed since the previous one.
    /// Does nothing unless `snapshot` is newer.
    pub(super) fn record_snapshot(&self, snapshot: Arc<Snapshot>) {
        let LatestSnapshot { latest, removals, max_removed } = &mut *self.latest_snapshot.lock();
        if snapshot.generation() > latest.generation() {
            *max_removed = latest.len().max(*max_removed);
            for Removals { series, tracker } in removals.iter_mut() {
                tracker.collect_removed(&snapshot, series, *max_removed);
            }
            // Targets can share a tracker, so none advances until all have collected.
            for Removals { tracker, .. } in removals.iter() {
                tracker.advance(snapshot.clone());
            }
            *latest = snapshot;
        }
    }

    /// Returns the latest snapshot, and takes the series removed since the last call for the
    /// target at index `target`.
    fn take_push_input(&self, target: usize) -> (DueSnapshot, RemovedSeries) {
        let LatestSnapshot { latest, removals, .. } = &mut *self.latest_snapshot.lock();
        let Removals { series, tracker } = &mut removals[target];
        let sum_state = tracker.advance(latest.clone());
        let due_snapshot = DueSnapshot { snapshot: latest.clone(), sum_state };
        (due_snapshot, std::mem::take(series))
    }
}

/// An event that wakes the pusher's thread.
#[derive(Debug)]
pub(super) enum Event {
    /// An attempt to send to the target with this index has ended.
    Finished(usize, Attempt),
    /// A snapshot has been recorded, and a caller waits for its delivery.
    Flush(FlushRequest),
    /// The final snapshot, which has this generation, has been recorded, so the thread flushes and
    /// exits.
    Stop(u64),
}

/// A call of [`Pusher::flush`](crate::Pusher::flush).
#[derive(Debug)]
pub(super) struct FlushRequest {
    /// The generation of the snapshot that the call took.
    pub(super) generation: u64,
    pub(super) deadline: Instant,
    pub(super) reply: mpsc::Sender<FlushReply>,
}

#[derive(Debug)]
pub(super) struct FlushReply {
    pub(super) flush: Flush,
    /// Whether a target has left out a live series, which its next push includes.
    pub(super) has_withheld_series: bool,
}

/// Drives all targets on the pusher's thread.
pub(super) struct Scheduler {
    pub(super) engine: EngineHandle,
    pub(super) events: Receiver<Event>,
    pub(super) targets: Vec<TargetState>,
    /// The sender of each target.
    pub(super) senders: Vec<Sender>,
    pub(super) shared: Arc<Shared>,
    pub(super) flush_timeout: Duration,
    /// When the latest flush began. `None` if no flush is in progress.
    pub(super) flush_started_at: Option<Instant>,
    pub(super) flush_requests: Vec<FlushRequest>,
    /// Whether the final flush has begun.
    pub(super) is_stopping: bool,
}

impl Scheduler {
    pub(super) fn run(mut self) -> Flush {
        // Start sending any payloads that an earlier process left in a spool file.
        for index in 0..self.targets.len() {
            self.update_target(index, |_, _, _| {});
        }

        let (mut flush_deadline, mut final_generation) = (None, 0);
        loop {
            let push_times = self.targets.iter().filter_map(|target| target.next_push_at);
            let deadlines = self.flush_requests.iter().map(|request| request.deadline);
            let is_standing_by = self.targets.iter().any(TargetState::is_standing_by);
            let next_check = is_standing_by.then(|| Instant::now() + STANDBY_INTERVAL);
            let wake_at = push_times.chain(deadlines).chain(flush_deadline).chain(next_check).min();
            let timeout =
                wake_at.map_or(Duration::MAX, |at| at.saturating_duration_since(Instant::now()));
            let event = self.events.recv_timeout(timeout);

            let _cpu_guard = CpuGuard::begin(Work::Pushes);
            self.resume_targets();
            match event {
                Ok(Event::Finished(index, attempt)) => self.finish_attempt(index, attempt),
                Ok(Event::Flush(request)) if !self.is_stopping => self.begin_flush(request),
                Ok(Event::Stop(generation)) => {
                    final_generation = generation;
                    flush_deadline = Some(self.begin_final_flush());
                }
                Ok(Event::Flush(_)) | Err(_) => {}
            }
            self.prepare_due_pushes();
            self.answer_flush_requests();

            let is_over = |sender: &Sender| sender.mailbox.lock().is_flush_over(Instant::now());
            if flush_deadline.is_some() && self.senders.iter().all(is_over) {
                return self.close(final_generation);
            }
        }
    }

    /// Applies `change` to the target at `index`. Then offers the target's first payload to its
    /// sender, and publishes its status.
    ///
    /// The sender's lock is held throughout, so no attempt starts while the spool changes.
    fn update_target(
        &mut self,
        index: usize,
        change: impl FnOnce(&mut TargetState, &mut Delivery<SpoolHead>, &Shared),
    ) {
        let target = &mut self.targets[index];
        let status = self.senders[index].mailbox.update(|delivery| {
            target.spool.is_sending = delivery.is_attempting();
            change(target, delivery, &self.shared);
            delivery.queue.payload = target.spool.first().map(|entry| entry.payload.clone());
            // Start the attempt here, so that a newer payload cannot displace this one before the
            // sender's thread wakes.
            delivery.start_attempt_if_due(Instant::now());
            target.update_status()
        });
        self.shared.status.lock()[index] = status;
    }

    /// Lets each target that stands by continue where an earlier pusher has stopped, if one has.
    pub(super) fn resume_targets(&mut self) {
        if !self.is_stopping {
            (0..self.targets.len()).for_each(|index| self.resume_target(index, false));
        }
    }

    /// Ends the standby of the target at `index`, unless it must wait for another pusher.
    fn resume_target(&mut self, index: usize, is_push_due: bool) {
        let Some(position) = self.targets[index].claim_destination(is_push_due) else { return };
        // Only a snapshot of this engine shows which series have ended with an earlier one.
        if self.engine.latest().generation() == 0 {
            self.engine.refresh();
        }
        let mut removed_until = position.gap.end(&self.engine);
        // The earlier pusher may have sent a snapshot that this one has not seen yet.
        let latest = self.engine.latest();
        self.shared.record_snapshot(latest.clone());
        let with_missed = |latest: &Arc<Snapshot>, missed: &RemovedSeries| {
            let is_final = false;
            SnapshotPreparer::default().prepare(latest, missed, is_final).0
        };
        let current = with_missed(&latest, &removed_until(&latest));
        let engine = self.engine.clone();
        self.update_target(index, |target, _, shared| {
            let new_tracker = target.resume(position, &engine, &current);
            let LatestSnapshot { latest, removals, .. } = &mut *shared.latest_snapshot.lock();
            // The position has the removed series that the earlier pusher has not sent.
            removals[index].series = RemovedSeries::default();
            let missed = removed_until(latest);
            if let Some(tracker) = new_tracker {
                // The tracker sees the missed series end, and filters and sums them like any others.
                let before = with_missed(latest, &missed).before_first_generation();
                tracker.pass_through(Arc::new(before));
                tracker.collect_removed(latest, &mut removals[index].series, usize::MAX);
                tracker.advance(latest.clone());
                removals[index].tracker = tracker;
            } else if removals[index].tracker.is_idle() {
                target.add_missed(missed);
            }
        });
    }

    /// Calls `push` with the latest snapshot, and the series removed since the target's last push.
    fn push_to(
        &mut self,
        index: usize,
        push: impl FnOnce(&mut TargetState, &mut Delivery<SpoolHead>, DueSnapshot, RemovedSeries),
    ) {
        self.resume_target(index, true);
        self.update_target(index, |target, delivery, shared| {
            let (latest, removed_series) = shared.take_push_input(index);
            push(target, delivery, latest, removed_series);
        });
    }

    fn prepare_due_pushes(&mut self) {
        let now = Instant::now();
        for index in 0..self.targets.len() {
            if self.targets[index].next_push_at.is_some_and(|due| due <= now) {
                self.push_to(index, |target, _, latest, removed| {
                    target.start_push(now, latest, removed);
                });
            }
        }
    }

    fn finish_attempt(&mut self, index: usize, attempt: Attempt) {
        let is_flushing = self.flush_started_at.is_some();
        let is_in_flush = self.flush_started_at.is_some_and(|start| start <= attempt.started_at);
        let is_stopping = self.is_stopping;
        let is_short_of_time = is_stopping
            && self.flush_started_at.is_some_and(|start| start.elapsed() >= self.flush_timeout / 4);
        self.update_target(index, |target, delivery, _| {
            if is_short_of_time {
                target.hurry();
            }
            if attempt.datagram_bytes_sent > 0 {
                delivery.record_progress();
            }
            let outcome = target.finish_attempt(attempt);
            delivery.finish_attempt(&outcome);
            let Outcome::Failed { reason, .. } = outcome else { return };
            if is_in_flush {
                target.count_flush_failure(reason);
            }
            if is_flushing && target.is_left_out_of_flush() {
                if is_stopping {
                    delivery.begin_flush(Deadline::after(Duration::ZERO));
                }
            } else if is_flushing && (!is_in_flush || reason == Reason::Connect) {
                // A flush makes an attempt of its own, and a second one after a refusal.
                delivery.record_progress();
            }
        });
    }

    /// Queues the latest snapshot for each target, and cuts their backoffs short.
    fn begin_flush(&mut self, request: FlushRequest) {
        self.flush_started_at = Some(Instant::now());
        self.flush_requests.push(request);
        for index in 0..self.targets.len() {
            self.push_to(index, |target, delivery, latest, removed| {
                target.begin_flush(latest, removed);
                delivery.record_progress();
            });
        }
    }

    /// Replies to the callers whose flush has ended or timed out.
    fn answer_flush_requests(&mut self) {
        if self.flush_requests.is_empty() {
            return;
        }
        let is_done =
            |target: &TargetState| target.spool.len() == 0 || target.is_left_out_of_flush();
        let is_over = self.targets.iter().all(is_done);
        let now = Instant::now();
        let last_loss = self.last_loss();
        let mut status = self.shared.status.lock().clone();
        for (status, target) in status.iter_mut().zip(&self.targets) {
            // The snapshot is not delivered until the pusher that is being replaced sends it.
            status.waiting += usize::from(target.is_standing_by());
        }
        let has_withheld_series = self.targets.iter().any(|target| target.has_withheld_series);
        for request in self.flush_requests.extract_if(.., |it| is_over || it.deadline <= now) {
            let flush = Flush::new(status.clone(), request.generation, last_loss);
            let _ = request.reply.send(FlushReply { flush, has_withheld_series });
        }
        if self.flush_requests.is_empty() && !self.is_stopping {
            self.flush_started_at = None;
        }
    }

    /// Returns the latest [`TargetState::last_loss`] of all targets.
    fn last_loss(&self) -> Option<u64> {
        self.targets.iter().filter_map(|target| target.last_loss).max()
    }

    /// Queues the final snapshot for each target, and returns the deadline for delivering it.
    fn begin_final_flush(&mut self) -> Instant {
        self.flush_started_at = Some(Instant::now());
        self.is_stopping = true;
        let deadline = Deadline::after(self.flush_timeout);
        for index in 0..self.targets.len() {
            self.push_to(index, |target, delivery, latest, removed| {
                target.queue_final_snapshot(latest, removed);
                delivery.begin_flush(deadline);
            });
        }
        deadline.0
    }

    fn close(mut self, final_generation: u64) -> Flush {
        // Process the attempts that have just ended. Otherwise a delivered payload could stay in a
        // spool file, and the next process would send it again.
        while let Ok(event) = self.events.try_recv() {
            if let Event::Finished(index, attempt) = event {
                self.finish_attempt(index, attempt);
            }
        }
        // Dropping the senders aborts the attempts in progress.
        self.senders.clear();
        for removals in &self.shared.latest_snapshot.lock().removals {
            removals.tracker.log_unmatched();
        }
        let last_loss = self.last_loss();
        let close = |(index, target): (usize, TargetState)| {
            let (latest, removed) = self.shared.take_push_input(index);
            target.close(removed, latest.snapshot)
        };
        let targets: Vec<TargetStatus> = self.targets.into_iter().enumerate().map(close).collect();
        *self.shared.status.lock() = targets.clone();
        Flush::new(targets, final_generation, last_loss)
    }
}
