//! Handles to thread-local metrics that flush themselves. `prometheus-static-metric` generates the
//! code that uses them.

use super::{CounterWithValueType, LocalHistogram, MayFlush};
use crate::core::{Atomic, GenericLocalCounter};
use std::marker::PhantomData;
use std::thread::LocalKey;

/// Finds a local counter in a thread-local value.
pub trait CounterDelegator<T: 'static + MayFlush, V: CounterWithValueType> {
    /// Returns the thread-local value.
    fn get_root_metric(&self) -> &'static LocalKey<T>;
    /// Returns the counter inside `root_metric`.
    fn get_local<'a>(&self, root_metric: &'a T) -> &'a GenericLocalCounter<V::ValueType>;
}

/// Finds a local histogram in a thread-local value.
pub trait HistogramDelegator<T: 'static + MayFlush> {
    /// Returns the thread-local value.
    fn get_root_metric(&self) -> &'static LocalKey<T>;
    /// Returns the histogram inside `root_metric`.
    fn get_local<'a>(&self, root_metric: &'a T) -> &'a LocalHistogram;
}

/// Updates the calling thread's local counter, and flushes it when a flush is due.
#[derive(Debug)]
pub struct AFLocalCounter<T: 'static + MayFlush, V: CounterWithValueType, D: CounterDelegator<T, V>>
{
    delegator: D,
    types: PhantomData<fn() -> (T, V)>,
}

/// Updates the calling thread's local histogram, and flushes it when a flush is due.
#[derive(Debug)]
pub struct AFLocalHistogram<T: 'static + MayFlush, D: HistogramDelegator<T>> {
    delegator: D,
    root: PhantomData<fn() -> T>,
}

/// Defines the methods that both handles share. `$local` is the type of the local metric.
macro_rules! delegate {
    ($local:ty) => {
        /// Calls `f` with the calling thread's local metric.
        #[inline]
        fn with_local<R>(&self, f: impl FnOnce(&$local) -> R) -> R {
            self.delegator.get_root_metric().with(|root| f(self.delegator.get_local(root)))
        }

        /// Like `with_local`, but then flushes if a flush is due.
        #[inline]
        fn update_and_flush_if_due<R>(&self, f: impl FnOnce(&$local) -> R) -> R {
            let result = self.with_local(f);
            self.delegator.get_root_metric().with(T::may_flush);
            result
        }

        /// Flushes all metrics of the thread-local value.
        pub fn flush(&self) {
            self.delegator.get_root_metric().with(T::flush);
        }
    };
}

impl<T: 'static + MayFlush, V: CounterWithValueType, D: CounterDelegator<T, V>>
    AFLocalCounter<T, V, D>
{
    /// Creates a handle to the counter that `delegator` finds.
    pub fn new(delegator: D) -> Self {
        crate::timer::ensure_updater();
        AFLocalCounter { delegator, types: PhantomData }
    }

    delegate!(GenericLocalCounter<V::ValueType>);

    /// Adds `v`.
    #[inline]
    pub fn inc_by(&self, v: <V::ValueType as Atomic>::T) {
        self.update_and_flush_if_due(|local| local.inc_by(v));
    }

    /// Adds one.
    #[inline]
    pub fn inc(&self) {
        self.update_and_flush_if_due(|local| local.inc());
    }

    /// Returns what the thread has added since the last flush.
    pub fn get(&self) -> <V::ValueType as Atomic>::T {
        self.with_local(|local| local.get())
    }

    /// Discards what the thread has added since the last flush.
    pub fn reset(&self) {
        self.with_local(|local| local.reset());
    }
}

impl<T: 'static + MayFlush, D: HistogramDelegator<T>> AFLocalHistogram<T, D> {
    /// Creates a handle to the histogram that `delegator` finds.
    pub fn new(delegator: D) -> Self {
        crate::timer::ensure_updater();
        AFLocalHistogram { delegator, root: PhantomData }
    }

    delegate!(LocalHistogram);

    /// Records a value.
    #[inline]
    pub fn observe(&self, v: f64) {
        self.update_and_flush_if_due(|local| local.observe(v));
    }

    /// Runs `f` and records the seconds that it took.
    pub fn observe_closure_duration<F: FnOnce() -> R, R>(&self, f: F) -> R {
        self.update_and_flush_if_due(|local| local.observe_closure_duration(f))
    }

    /// Like [`observe_closure_duration`](Self::observe_closure_duration), with a clock that is
    /// faster to read.
    #[cfg(feature = "nightly")]
    pub fn observe_closure_duration_coarse<F: FnOnce() -> R, R>(&self, f: F) -> R {
        self.update_and_flush_if_due(|local| local.observe_closure_duration_coarse(f))
    }

    /// Discards the thread's values since the last flush.
    pub fn clear(&self) {
        self.with_local(LocalHistogram::clear);
    }

    /// Returns the sum of the thread's values since the last flush.
    pub fn get_sample_sum(&self) -> f64 {
        self.with_local(LocalHistogram::get_sample_sum)
    }

    /// Returns the number of the thread's values since the last flush.
    pub fn get_sample_count(&self) -> u64 {
        self.with_local(LocalHistogram::get_sample_count)
    }
}
