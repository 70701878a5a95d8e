//! The pusher's thread: encodes snapshots, maintains the spools, and hands payloads to the targets'
//! senders. It never waits for the network.

use super::lane::{DueSnapshot, Lane};
use super::outcome::Outcome;
use super::status::{Flush, TargetStatus};
use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};
use tachometer_engine::Snapshot;
use tachometer_engine::columns::{RemovedSeries, SumTracker};
use tachometer_engine::resources::{Work, Working};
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
    Finished(usize, Outcome),
    /// The final snapshot has been recorded, so the thread flushes and exits.
    Stop,
}

/// Drives all lanes on the pusher's thread.
pub(super) struct Scheduler {
    pub(super) events: Receiver<Event>,
    pub(super) lanes: Vec<Lane>,
    pub(super) shared: Arc<Shared>,
    pub(super) flush_timeout: Duration,
}

impl Scheduler {
    pub(super) fn run(mut self) -> Flush {
        let (mut stop_at, mut is_stopping, mut event) = (None, false, None);
        loop {
            let (now, working) = (Instant::now(), Working::begin(Work::Pushes));
            match event {
                Some(Event::Finished(lane_index, outcome)) => {
                    self.lanes[lane_index].settle(outcome, now)
                }
                Some(Event::Stop) => {
                    (stop_at, is_stopping) = (now.checked_add(self.flush_timeout), true);
                    for (lane_index, lane) in self.lanes.iter_mut().enumerate() {
                        let (last, ended) = self.shared.take(lane_index);
                        lane.finish(last, ended);
                    }
                }
                None => {}
            }
            self.step_lanes(now);
            let timed_out = stop_at.is_some_and(|at| at <= Instant::now());
            if is_stopping && (timed_out || self.lanes.iter().all(Lane::is_done)) {
                return self.close();
            }
            drop(working);
            let next = self.lanes.iter().filter_map(Lane::next_wakeup).chain(stop_at).min();
            let timeout =
                next.map_or(Duration::MAX, |at| at.saturating_duration_since(Instant::now()));
            event = self.events.recv_timeout(timeout).ok();
        }
    }

    fn step_lanes(&mut self, now: Instant) {
        for (lane_index, lane) in self.lanes.iter_mut().enumerate() {
            lane.tick(now, || self.shared.take(lane_index));
            lane.step(now);
        }
        let mut status = self.shared.status.lock();
        for (published, lane) in status.iter_mut().zip(&self.lanes) {
            if *published != lane.status {
                published.clone_from(&lane.status);
            }
        }
    }

    fn close(mut self) -> Flush {
        // A payload that was just acknowledged must not stay in a spool file.
        for event in self.events.try_iter() {
            if let Event::Finished(lane_index, outcome) = event {
                self.lanes[lane_index].settle(outcome, Instant::now());
            }
        }
        let targets: Vec<TargetStatus> = self.lanes.into_iter().map(Lane::close).collect();
        *self.shared.status.lock() = targets.clone();
        Flush { targets }
    }
}
