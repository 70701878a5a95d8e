//! The pusher's thread, which encodes snapshots as payloads and queues them for each target.
//!
//! Each target has a [`Lane`], which holds its schedule and its queue of payloads (the *spool*).
//! The target also has a [`Sender`], a separate thread that sends the first payload in the spool.
//! The pusher's thread therefore never waits for the network.

use super::lane::{DueSnapshot, Lane};
use super::sender::{Attempt, Sender, SpoolHead};
use super::status::{Flush, TargetStatus};
use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};
use tachometer_engine::Snapshot;
use tachometer_engine::columns::{RemovedSeries, SumTracker};
use tachometer_engine::resources::{Work, Working};
use tachometer_net::client::Deadline;
use tachometer_net::delivery::Delivery;
use tachometer_support::limits::MAX_PUSH_GONE_SERIES;
use tachometer_support::sync::Mutex;

/// The state shared by the pusher's thread and its handle.
#[derive(Debug)]
pub(super) struct Shared {
    pub(super) status: Mutex<Vec<TargetStatus>>,
    pub(super) latest_snapshot: Mutex<LatestSnapshot>,
}

/// The latest snapshot, and the final values of series that have ended and are no longer in it.
#[derive(Debug)]
pub(super) struct LatestSnapshot {
    latest: Arc<Snapshot>,
    /// For each target, the series that ended since its last push was due.
    ended: Vec<RemovedSeries>,
    /// The maximum number of series in each [`RemovedSeries`]. It grows to the size of the largest
    /// snapshot, so that all series can end at once.
    max_ended: usize,
    /// Tracks the ended series that the engine's `export_worst` setting combines into sums. `None`
    /// without that setting.
    tracker: Option<Arc<SumTracker>>,
}

impl LatestSnapshot {
    pub(super) fn new(
        targets: usize,
        latest: Arc<Snapshot>,
        tracker: Option<Arc<SumTracker>>,
    ) -> LatestSnapshot {
        let ended = vec![RemovedSeries::default(); targets];
        LatestSnapshot { latest, ended, max_ended: MAX_PUSH_GONE_SERIES, tracker }
    }
}

impl Shared {
    /// Stores `snapshot` as the latest, and collects the series that ended since the previous one.
    /// Does nothing unless `snapshot` is newer.
    pub(super) fn record_snapshot(&self, snapshot: Arc<Snapshot>) {
        let LatestSnapshot { latest, ended, max_ended, tracker } =
            &mut *self.latest_snapshot.lock();
        if snapshot.generation() > latest.generation() {
            *max_ended = latest.len().max(*max_ended);
            // Skip the series that are exported as part of a sum, because `tracker` keeps those.
            for ended in ended.iter_mut() {
                ended.add_except(latest, &snapshot, *max_ended, |layout, family, series| {
                    tracker.as_ref().is_some_and(|tracker| tracker.combines(layout, family, series))
                });
            }
            if let Some(tracker) = tracker {
                tracker.advance(snapshot.clone());
            }
            *latest = snapshot;
        }
    }

    /// Returns the latest snapshot, and takes the series that ended since the last call for the
    /// target at index `target`.
    fn take_push_input(&self, target: usize) -> (DueSnapshot, RemovedSeries) {
        let LatestSnapshot { latest, ended, tracker, .. } = &mut *self.latest_snapshot.lock();
        let sum_state = tracker.as_ref().map(|tracker| tracker.advance(latest.clone()));
        (DueSnapshot { snapshot: latest.clone(), sum_state }, std::mem::take(&mut ended[target]))
    }
}

/// An event that wakes the pusher's thread.
#[derive(Debug)]
pub(super) enum Event {
    /// An attempt of the target with this index has ended.
    Finished(usize, Attempt),
    /// The final snapshot has been recorded, so the thread flushes and exits.
    Stop,
}

/// Drives all lanes on the pusher's thread.
pub(super) struct Scheduler {
    pub(super) events: Receiver<Event>,
    pub(super) lanes: Vec<Lane>,
    /// The sender of each lane.
    pub(super) senders: Vec<Sender>,
    pub(super) shared: Arc<Shared>,
    pub(super) flush_timeout: Duration,
}

impl Scheduler {
    pub(super) fn run(mut self) -> Flush {
        // Start sending any payloads that an earlier process left in a spool file.
        for index in 0..self.lanes.len() {
            self.update_lane(index, |_, _, _| {});
        }
        let mut flush_deadline = None;
        loop {
            let push_times = self.lanes.iter().filter_map(|lane| lane.next_push_at);
            let wake_at = push_times.chain(flush_deadline).min();
            let timeout =
                wake_at.map_or(Duration::MAX, |at| at.saturating_duration_since(Instant::now()));
            let event = self.events.recv_timeout(timeout);
            let _working = Working::begin(Work::Pushes);
            match event {
                Ok(Event::Finished(index, attempt)) => self.finish_attempt(index, attempt),
                Ok(Event::Stop) => flush_deadline = Some(self.begin_flush()),
                Err(_) => {}
            }
            self.prepare_due_pushes();
            let is_over = |sender: &Sender| sender.mailbox.lock().is_flush_over(Instant::now());
            if flush_deadline.is_some() && self.senders.iter().all(is_over) {
                return self.close();
            }
        }
    }

    /// Applies `change` to the lane at `index`. Then offers the lane's first payload to its sender,
    /// and publishes the lane's status.
    ///
    /// The sender's lock is held throughout, so no attempt starts while the spool changes.
    fn update_lane(
        &mut self,
        index: usize,
        change: impl FnOnce(&mut Lane, &mut Delivery<SpoolHead>, &Shared),
    ) {
        let lane = &mut self.lanes[index];
        let status = self.senders[index].mailbox.update(|delivery| {
            lane.spool.is_sending = delivery.is_attempting();
            change(lane, delivery, &self.shared);
            delivery.queue.payload = lane.spool.first().map(|entry| entry.payload.clone());
            // Start the attempt here instead of on the sender's thread, so that targets that share
            // a server connect in the order of their lanes.
            delivery.start_attempt_if_due(Instant::now());
            lane.update_status()
        });
        self.shared.status.lock()[index] = status;
    }

    fn prepare_due_pushes(&mut self) {
        let now = Instant::now();
        for index in 0..self.lanes.len() {
            if self.lanes[index].next_push_at.is_some_and(|due| due <= now) {
                self.update_lane(index, |lane, _, shared| {
                    let (latest, ended) = shared.take_push_input(index);
                    lane.start_push(now, latest, ended);
                });
            }
        }
    }

    fn finish_attempt(&mut self, index: usize, attempt: Attempt) {
        self.update_lane(index, |lane, delivery, _| {
            if attempt.udp_bytes_sent > 0 {
                delivery.record_progress();
            }
            delivery.finish_attempt(&lane.finish_attempt(attempt));
        });
    }

    /// Queues the final snapshot for each target, and returns the deadline for delivering it.
    fn begin_flush(&mut self) -> Instant {
        let deadline = Deadline::after(self.flush_timeout);
        for index in 0..self.lanes.len() {
            self.update_lane(index, |lane, delivery, shared| {
                let (latest, ended) = shared.take_push_input(index);
                lane.queue_final_snapshot(latest, ended);
                delivery.begin_flush(deadline);
            });
        }
        deadline.0
    }

    fn close(mut self) -> Flush {
        // Process the attempts that have just ended. Otherwise a delivered payload could stay in a
        // spool file, and the next process would send it again.
        while let Ok(Event::Finished(index, attempt)) = self.events.try_recv() {
            self.finish_attempt(index, attempt);
        }
        // Dropping the senders aborts the attempts in progress.
        self.senders.clear();
        let targets: Vec<TargetStatus> = self.lanes.into_iter().map(Lane::close).collect();
        *self.shared.status.lock() = targets.clone();
        Flush { targets }
    }
}
