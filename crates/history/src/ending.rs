//! Records in a history on disk how its process ends, for whoever opens it afterwards.
//!
//! The final snapshot of a stopping engine has `stopped` set, and the snapshot that the
//! [panic hook](crate::panic_hook) takes has a higher `panics_total`. A process that is killed
//! leaves neither.

use crate::panic_hook;
use std::sync::Arc;
use tachometer_engine::adapter::{add_weak_collector, giving_way};
use tachometer_engine::runtime::{
    EngineExt as _, EngineHandle, EngineStatus, register_self_metrics,
};
use tachometer_engine::{Counter, Engine, Error, Gauge};
use tachometer_support::sync::Mutex;

tachometer_engine::bundle! {
    /// Metrics of the end of a process that stores its history on disk.
    pub(crate) struct EndingMetrics("tachometer_history_") {
        "End of the process":
        /// 1 in the final snapshot of an engine that was stopped, and otherwise 0.
        stopped: Gauge = "stopped";
        /// Panics of any thread since the history started, including those that were caught.
        panics: Counter = "panics_total";
    }
}

/// Updates the [`EndingMetrics`] before each snapshot, until it is dropped.
#[derive(Debug)]
pub(crate) struct Ending {
    metrics: EndingMetrics,
    engine: EngineHandle,
    /// The value of [`panic_hook::panic_count`] at the last snapshot.
    counted_panics: Mutex<u64>,
}

impl Ending {
    /// Returns `None` if self-monitoring is off.
    pub(crate) fn register(engine: &Engine) -> Result<Option<Arc<Ending>>, Error> {
        let register = |registry: &_| EndingMetrics::register(&giving_way(registry));
        let Some(metrics) = register_self_metrics(engine.registry(), register)? else {
            return Ok(None);
        };
        let counted_panics = Mutex::new(panic_hook::panic_count());
        let ending = Arc::new(Ending { metrics, engine: engine.handle(), counted_panics });
        add_weak_collector(engine.registry(), &ending, Ending::publish);
        Ok(Some(ending))
    }

    fn publish(&self) {
        let is_stopped = self.engine.current_status() == EngineStatus::Stopped;
        self.metrics.stopped.set(is_stopped.into());
        let mut counted = self.counted_panics.lock();
        let count = panic_hook::panic_count();
        self.metrics.panics.add(count.saturating_sub(*counted));
        *counted = count;
    }
}
