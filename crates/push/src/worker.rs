//! The pusher's thread: encodes snapshots, maintains the spools, and hands payloads to the targets'
//! senders. It never waits for the network.

use super::lane::Lane;
use super::outcome::Outcome;
use super::status::{Flush, TargetStatus};
use std::sync::mpsc::Receiver;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tachometer_engine::Snapshot;
use tachometer_engine::columns::Gone;
use tachometer_engine::resources::{Work, Working};
use tachometer_limits::MAX_PUSH_GONE_SERIES;

/// What the thread and its handle share.
#[derive(Debug)]
pub(super) struct Handover {
    pub(super) status: Mutex<Vec<TargetStatus>>,
    pub(super) seen: Mutex<Seen>,
}

/// The latest snapshot, and for each target what went since it had one last.
#[derive(Debug)]
pub(super) struct Seen {
    latest: Arc<Snapshot>,
    gone: Vec<Gone>,
    /// The limit of each [`Gone`]. It grows with the snapshots, so that all series can end at once.
    limit: usize,
}

impl Seen {
    pub(super) fn of(targets: usize, latest: Arc<Snapshot>) -> Seen {
        Seen { latest, gone: vec![Gone::default(); targets], limit: MAX_PUSH_GONE_SERIES }
    }
}

impl Handover {
    fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes in a snapshot, unless that was done before.
    pub(super) fn see(&self, now: Arc<Snapshot>) {
        let Seen { latest, gone, limit } = &mut *self.seen();
        if now.generation() > latest.generation() {
            *limit = latest.len().max(*limit);
            gone.iter_mut().for_each(|gone| gone.add(latest, &now, *limit));
            *latest = now;
        }
    }

    /// The latest snapshot, and what went since this was last called for the target.
    fn take(&self, target: usize) -> (Arc<Snapshot>, Gone) {
        let Seen { latest, gone, .. } = &mut *self.seen();
        (latest.clone(), std::mem::take(&mut gone[target]))
    }
}

/// What wakes the pusher's thread.
#[derive(Debug)]
pub(super) enum Event {
    /// An attempt of the target with this index has ended.
    Finished(usize, Outcome),
    /// The last snapshot has been handed over, so the thread flushes and ends.
    Stop,
}

pub(super) struct Worker {
    pub(super) events: Receiver<Event>,
    pub(super) lanes: Vec<Lane>,
    pub(super) shared: Arc<Handover>,
    pub(super) flush_limit: Duration,
}

impl Worker {
    pub(super) fn run(mut self) -> Flush {
        let (mut stop_at, mut is_stopping, mut event) = (None, false, None);
        loop {
            let (now, working) = (Instant::now(), Working::begin(Work::Pushes));
            match event {
                Some(Event::Finished(number, outcome)) => self.lanes[number].settle(outcome, now),
                Some(Event::Stop) => {
                    (stop_at, is_stopping) = (now.checked_add(self.flush_limit), true);
                    for (number, lane) in self.lanes.iter_mut().enumerate() {
                        lane.finish(self.shared.take(number));
                    }
                }
                None => {}
            }
            self.turn(now);
            let is_late = stop_at.is_some_and(|at| at <= Instant::now());
            if is_stopping && (is_late || self.lanes.iter().all(Lane::is_done)) {
                return self.close();
            }
            drop(working);
            let next = self.lanes.iter().filter_map(Lane::next_moment).chain(stop_at).min();
            let timeout =
                next.map_or(Duration::MAX, |at| at.saturating_duration_since(Instant::now()));
            event = self.events.recv_timeout(timeout).ok();
        }
    }

    fn turn(&mut self, now: Instant) {
        for (number, lane) in self.lanes.iter_mut().enumerate() {
            lane.tick(now, || self.shared.take(number));
            lane.step(now);
        }
        let mut status = self.shared.status.lock().unwrap_or_else(PoisonError::into_inner);
        for (shown, lane) in status.iter_mut().zip(&self.lanes) {
            if *shown != lane.status {
                shown.clone_from(&lane.status);
            }
        }
    }

    fn close(mut self) -> Flush {
        // A payload that was just acknowledged must not stay in a spool file.
        for event in self.events.try_iter() {
            if let Event::Finished(number, outcome) = event {
                self.lanes[number].settle(outcome, Instant::now());
            }
        }
        let targets: Vec<TargetStatus> = self.lanes.into_iter().map(Lane::close).collect();
        *self.shared.status.lock().unwrap_or_else(PoisonError::into_inner) = targets.clone();
        Flush { targets }
    }
}
