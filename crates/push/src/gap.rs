//! Keeps the final values of the series that are removed between two pushers. Such a value is in
//! only one snapshot, so something must follow the registry's engines while no pusher does.
//!
//! A gap begins when its pusher stops or the registry gets another engine, whichever is first.

use crate::limits::MAX_PUSH_GONE_SERIES;
use std::sync::Arc;
use tachometer_engine::columns::RemovedSeries;
use tachometer_engine::runtime::{EngineHandle, Follower, Subscriber, follow_later_engines};
use tachometer_engine::{Registry, Snapshot};
use tachometer_support::sync::Mutex;

/// Follows the snapshots that a pusher no longer sees, until it is [ended](Gap::end) or dropped.
#[derive(Debug)]
pub(super) struct Gap(Mutex<Option<State>>);

#[derive(Debug)]
struct State {
    /// The registry's latest engine.
    engine: EngineHandle,
    /// The last snapshot that was seen, which may be an earlier engine's. `None` until the gap begins.
    latest: Option<Arc<Snapshot>>,
    /// The generation of the last snapshot of `engine` that was seen.
    generation: u64,
    removed: RemovedSeries,
    /// The capacity of `removed`. It grows to the size of the largest snapshot.
    max_removed: usize,
}

impl State {
    fn advance(&mut self, snapshot: Arc<Snapshot>) {
        if let Some(latest) = &self.latest {
            if snapshot.generation() <= self.generation {
                return;
            }
            self.max_removed = self.max_removed.max(latest.len());
            self.removed.add(latest, &snapshot, self.max_removed);
        }
        self.generation = snapshot.generation();
        self.latest = Some(snapshot);
    }
}

impl Gap {
    /// Creates the gap that will follow a pusher of `engine`.
    pub(super) fn new(registry: &Registry, engine: &EngineHandle) -> Arc<Gap> {
        let gap = Arc::new(Gap(Mutex::new(Some(State {
            engine: engine.clone(),
            latest: None,
            generation: 0,
            removed: RemovedSeries::default(),
            max_removed: MAX_PUSH_GONE_SERIES,
        }))));
        let follower = Arc::downgrade(&gap);
        follow_later_engines(registry, follower);
        gap
    }

    /// Begins after `latest`, the last snapshot that the pusher has seen, unless it has begun.
    pub(super) fn begin(self: &Arc<Gap>, latest: Arc<Snapshot>) {
        if let Some(state) = self.0.lock().as_mut().filter(|state| state.latest.is_none()) {
            let subscriber = Arc::downgrade(self);
            state.engine.subscribe_without_increases(subscriber);
            state.advance(latest);
            state.advance(state.engine.latest());
        }
    }

    /// Stops following the engine. Returns a function that gives the removed series up to a snapshot
    /// of `engine`, which must be read after this call so that it is no older than those seen here.
    pub(super) fn end(
        &self,
        engine: &EngineHandle,
    ) -> impl FnMut(&Arc<Snapshot>) -> RemovedSeries + use<> {
        // If `engine` has been replaced too, the caller's own gap has the same series.
        let mut state = self.0.lock().take().filter(|state| state.engine.is_same_as(engine));
        move |snapshot| {
            let Some(state) = &mut state else { return RemovedSeries::default() };
            state.advance(snapshot.clone());
            state.removed.clone()
        }
    }
}

impl Follower for Gap {
    fn engine_started(&self, engine: &EngineHandle) {
        if let Some(state) = &mut *self.0.lock() {
            state.advance(state.engine.latest());
            (state.engine, state.generation) = (engine.clone(), 0);
        }
    }
}

impl Subscriber for Gap {
    fn published(&self, _: &Snapshot) {
        if let Some(state) = &mut *self.0.lock() {
            state.advance(state.engine.latest());
        }
    }
}
