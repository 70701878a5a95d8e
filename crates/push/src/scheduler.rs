//! The pusher's thread: encodes snapshots, maintains the spools, and hands payloads to the targets'
//! senders. It never waits for the network.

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

/// The latest snapshot, and for each target the series that ended since its last push was due.
#[derive(Debug)]
pub(super) struct LatestSnapshot {
    latest: Arc<Snapshot>,
    ended: Vec<RemovedSeries>,
    /// The maximum number of series in each [`RemovedSeries`]. It grows to the size of the largest
    /// snapshot, so that all series can end at once.
    limit: usize,
    /// `None` unless the engine has the `export_worst` setting.
    tracker: Option<Arc<SumTracker>>,
}

impl LatestSnapshot {
    pub(super) fn new(
        targets: usize,
        latest: Arc<Snapshot>,
        tracker: Option<Arc<SumTracker>>,
    ) -> LatestSnapshot {
        let ended = vec![RemovedSeries::default(); targets];
        LatestSnapshot { latest, ended, limit: MAX_PUSH_GONE_SERIES, tracker }
    }
}

impl Shared {
    /// Stores `snapshot` as the latest, and collects the series that ended since the previous one.
    /// Does nothing unless `snapshot` is newer.
    pub(super) fn record_snapshot(&self, snapshot: Arc<Snapshot>) {
        let LatestSnapshot { latest, ended, limit, tracker } = &mut *self.latest_snapshot.lock();
        if snapshot.generation() > latest.generation() {
            *limit = latest.len().max(*limit);
            for ended in ended.iter_mut() {
                ended.add_except(latest, &snapshot, *limit, |layout, family, series| {
                    tracker.as_ref().is_some_and(|tracker| tracker.combines(layout, family, series))
                });
            }
            if let Some(tracker) = tracker {
                tracker.advance(snapshot.clone());
            }
            *latest = snapshot;
        }
    }

    /// Returns the latest snapshot, and the series that ended since the last call for this target.
    fn take(&self, target: usize) -> (DueSnapshot, RemovedSeries) {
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
        // A spool file may have payloads from an earlier process.
        for index in 0..self.lanes.len() {
            self.update(index, |_, _, _| {});
        }
        let mut flush_deadline = None;
        loop {
            let wake_at = self.lanes.iter().filter_map(|lane| lane.due).chain(flush_deadline).min();
            let timeout =
                wake_at.map_or(Duration::MAX, |at| at.saturating_duration_since(Instant::now()));
            let event = self.events.recv_timeout(timeout);
            let _working = Working::begin(Work::Pushes);
            match event {
                Ok(Event::Finished(index, attempt)) => self.settle(index, attempt),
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

    /// Changes a lane, then offers its first payload to its sender and publishes its status.
    ///
    /// The sender's lock is held throughout, so no attempt starts while the spool changes.
    fn update(
        &mut self,
        index: usize,
        change: impl FnOnce(&mut Lane, &mut Delivery<SpoolHead>, &Shared),
    ) {
        let lane = &mut self.lanes[index];
        let status = self.senders[index].mailbox.update(|delivery| {
            lane.spool.sending = delivery.is_attempting();
            change(lane, delivery, &self.shared);
            delivery.queue.payload = lane.spool.first().map(|entry| entry.payload.clone());
            // Starting here makes targets that share a server connect in the order of their lanes.
            delivery.start_attempt_if_due(Instant::now());
            lane.update_status()
        });
        self.shared.status.lock()[index] = status;
    }

    fn prepare_due_pushes(&mut self) {
        let now = Instant::now();
        for index in 0..self.lanes.len() {
            if self.lanes[index].due.is_some_and(|due| due <= now) {
                self.update(index, |lane, _, shared| {
                    let (latest, ended) = shared.take(index);
                    lane.tick(now, latest, ended);
                });
            }
        }
    }

    fn settle(&mut self, index: usize, attempt: Attempt) {
        self.update(index, |lane, delivery, _| {
            if attempt.datagram_bytes > 0 {
                delivery.record_progress();
            }
            delivery.finish_attempt(&lane.settle(attempt));
        });
    }

    /// Queues the final snapshot for each target, and returns the end of the final flush.
    fn begin_flush(&mut self) -> Instant {
        let deadline = Deadline::after(self.flush_timeout);
        for index in 0..self.lanes.len() {
            self.update(index, |lane, delivery, shared| {
                let (latest, ended) = shared.take(index);
                lane.finish(latest, ended);
                delivery.begin_flush(deadline);
            });
        }
        deadline.0
    }

    fn close(mut self) -> Flush {
        // A payload that was just acknowledged must not stay in a spool file.
        while let Ok(Event::Finished(index, attempt)) = self.events.try_recv() {
            self.settle(index, attempt);
        }
        // Abort the attempts in progress.
        self.senders.clear();
        let targets: Vec<TargetStatus> = self.lanes.into_iter().map(Lane::close).collect();
        *self.shared.status.lock() = targets.clone();
        Flush { targets }
    }
}
