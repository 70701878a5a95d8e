//! Counters that buffer one thread's increments until they are flushed to a shared counter.

use super::LocalMetric;
use super::map::{LocalMap, local_vec};
use crate::core::{Atomic, AtomicF64, AtomicU64, GenericCounter, GenericCounterVec, Number};
use std::cell::Cell;
use std::fmt;

/// A counter for use by one thread. Increments that have not been flushed are lost when the
/// counter is dropped.
pub struct GenericLocalCounter<P: Atomic> {
    shared: GenericCounter<P>,
    pending: Cell<P::T>,
}

/// Local counters by label values.
pub struct GenericLocalCounterVec<P: Atomic> {
    shared: GenericCounterVec<P>,
    series: LocalMap<GenericLocalCounter<P>>,
}

/// A local [`Counter`](crate::Counter).
pub type LocalCounter = GenericLocalCounter<AtomicF64>;
/// A local [`IntCounter`](crate::IntCounter).
pub type LocalIntCounter = GenericLocalCounter<AtomicU64>;
/// A local [`CounterVec`](crate::CounterVec).
pub type LocalCounterVec = GenericLocalCounterVec<AtomicF64>;
/// A local [`IntCounterVec`](crate::IntCounterVec).
pub type LocalIntCounterVec = GenericLocalCounterVec<AtomicU64>;

/// Names the [`Atomic`] of a local counter.
pub trait CounterWithValueType {
    /// The type of the shared value.
    type ValueType: Atomic;
}

impl<P: Atomic> CounterWithValueType for GenericLocalCounter<P> {
    type ValueType = P;
}

impl<P: Atomic> GenericCounter<P> {
    /// Returns a local counter that flushes to this one.
    pub fn local(&self) -> GenericLocalCounter<P> {
        GenericLocalCounter { shared: self.clone(), pending: Cell::new(P::T::from_i64(0)) }
    }
}

impl<P: Atomic> GenericLocalCounter<P> {
    /// Adds `v`. With debug assertions, panics if `v` is negative.
    #[inline]
    pub fn inc_by(&self, v: P::T) {
        debug_assert!(v >= P::T::from_i64(0), "a counter cannot decrease");
        let mut pending = self.pending.get();
        pending += v;
        self.pending.set(pending);
    }

    /// Adds one.
    #[inline]
    pub fn inc(&self) {
        self.inc_by(P::T::from_i64(1));
    }

    /// Returns what was added since the last flush.
    #[inline]
    pub fn get(&self) -> P::T {
        self.pending.get()
    }

    /// Discards what was added since the last flush.
    #[inline]
    pub fn reset(&self) {
        self.pending.set(P::T::from_i64(0));
    }

    /// Moves the value to the shared counter.
    #[inline]
    pub fn flush(&self) {
        if self.get() != P::T::from_i64(0) {
            self.shared.inc_by(self.get());
            self.reset();
        }
    }
}

impl<P: Atomic> LocalMetric for GenericLocalCounter<P> {
    #[inline]
    fn flush(&self) {
        GenericLocalCounter::flush(self);
    }
}

impl<P: Atomic> Clone for GenericLocalCounter<P> {
    /// Returns a new local counter that starts at zero and flushes to the same shared counter.
    fn clone(&self) -> Self {
        self.shared.local()
    }
}

impl<P: Atomic> fmt::Debug for GenericLocalCounter<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("GenericLocalCounter").field(&self.get().into_f64()).finish()
    }
}

local_vec!([P: Atomic] GenericLocalCounterVec, GenericLocalCounterVec<P>, GenericCounterVec<P>);

impl<P: Atomic> GenericLocalCounterVec<P> {
    /// Returns the series with the label values `vals`, and creates it if necessary. Panics if the
    /// number of values is wrong.
    #[inline]
    pub fn with_label_values<'a>(&'a mut self, vals: &[&str]) -> &'a mut GenericLocalCounter<P> {
        self.series.get_or_insert(vals, || self.shared.with_label_values(vals).local())
    }
}
