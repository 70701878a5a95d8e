//! Keeps the final values of the series that are removed between two pushers. Such a value is in
//! only one snapshot, so something must follow the engine while no pusher does.

use crate::limits::MAX_PUSH_GONE_SERIES;
use std::sync::Arc;
use tachometer_engine::Snapshot;
use tachometer_engine::columns::RemovedSeries;
use tachometer_engine::runtime::{EngineHandle, Subscriber};
use tachometer_support::sync::Mutex;

/// Follows the engine of a stopped pusher, until it is [ended](Gap::end) or dropped.
#[derive(Debug)]
pub(super) struct Gap {
    engine: EngineHandle,
    state: Mutex<Option<State>>,
}

#[derive(Debug)]
struct State {
    latest: Arc<Snapshot>,
    removed: RemovedSeries,
    /// The capacity of `removed`. It grows to the size of the largest snapshot.
    max_removed: usize,
}

impl State {
    fn advance(&mut self, snapshot: Arc<Snapshot>) {
        if snapshot.generation() > self.latest.generation() {
            self.max_removed = self.max_removed.max(self.latest.len());
            self.removed.add(&self.latest, &snapshot, self.max_removed);
            self.latest = snapshot;
        }
    }
}

impl Gap {
    /// Begins to collect the series that are removed after the snapshot `latest`.
    pub(super) fn begin(engine: &EngineHandle, latest: Arc<Snapshot>) -> Arc<Gap> {
        let removed = RemovedSeries::default();
        let state = Some(State { latest, removed, max_removed: MAX_PUSH_GONE_SERIES });
        let gap = Arc::new(Gap { engine: engine.clone(), state: Mutex::new(state) });
        let subscriber = Arc::downgrade(&gap);
        engine.subscribe_without_increases(subscriber);
        gap.published(&engine.latest());
        gap
    }

    /// Stops following the engine. Returns a function that gives the removed series up to a snapshot
    /// of `engine`, which must be read after this call so that it is no older than those seen here.
    pub(super) fn end(
        self: Arc<Gap>,
        engine: &EngineHandle,
    ) -> impl FnOnce(&Arc<Snapshot>) -> RemovedSeries + use<> {
        let is_same_engine = engine.has_subscriber(Arc::as_ptr(&self).cast());
        let state = self.state.lock().take();
        move |snapshot| {
            let Some(mut state) = state else { return RemovedSeries::default() };
            if is_same_engine {
                state.advance(snapshot.clone());
            }
            state.removed
        }
    }
}

impl Subscriber for Gap {
    fn published(&self, _: &Snapshot) {
        if let Some(state) = &mut *self.state.lock() {
            state.advance(self.engine.latest());
        }
    }
}
