//! Metrics that one thread updates and flushes to a shared metric.
//!
//! The shared metrics already record in per-thread storage, so new code rarely needs a local one.

mod auto_flush;
pub(crate) mod counter;
mod histogram;
mod map;

pub use auto_flush::{AFLocalCounter, AFLocalHistogram, CounterDelegator, HistogramDelegator};
pub use counter::{
    CounterWithValueType, LocalCounter, LocalCounterVec, LocalIntCounter, LocalIntCounterVec,
};
pub use histogram::{LocalHistogram, LocalHistogramTimer, LocalHistogramVec};

use std::cell::Cell;

/// A metric that buffers updates until it is flushed.
pub trait LocalMetric {
    /// Moves the updates to the shared metric.
    fn flush(&self);
}

/// A local metric that flushes itself from time to time.
pub trait MayFlush: LocalMetric {
    /// Flushes if a flush is due.
    fn may_flush(&self);

    /// Flushes if `flush_interval_millis` have passed since `last_flush`, and then sets
    /// `last_flush` to the current time.
    fn try_flush(&self, last_flush: &Cell<u64>, flush_interval_millis: u64) {
        let now = crate::timer::recent_millis();
        if now >= last_flush.get().saturating_add(flush_interval_millis) {
            self.flush();
            last_flush.set(now);
        }
    }
}
