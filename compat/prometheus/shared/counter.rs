//! Counters.

use super::metric::{
    Native, cast, desc_of, family_message, is_same_type, new_series, scalar_message,
};
use crate::core::{
    Atomic, AtomicF64, AtomicU64, Collector, Desc, Metric, MetricVec, MetricVecBuilder, Number,
};
use crate::proto::{self, MetricType};
use crate::{Opts, Result};
use std::sync::Arc;
use tachometer_engine::standalone::{Handle, Series, Type};

/// A value that only increases. Clones share the value.
#[derive(Debug)]
pub struct GenericCounter<P: Atomic> {
    series: Handle,
    /// If the engine does not support `P`, the value is stored here and not in `series`.
    custom: Option<Arc<P>>,
}

/// A counter of `f64`.
pub type Counter = GenericCounter<AtomicF64>;
/// A counter of `u64`.
pub type IntCounter = GenericCounter<AtomicU64>;
/// Counters by label values.
pub type GenericCounterVec<P> = MetricVec<CounterVecBuilder<P>>;
/// [`Counter`]s by label values.
pub type CounterVec = GenericCounterVec<AtomicF64>;
/// [`IntCounter`]s by label values.
pub type IntCounterVec = GenericCounterVec<AtomicU64>;

super::scalar::scalar_metric!(GenericCounter, CounterVecBuilder, COUNTER);

impl<P: Atomic> GenericCounter<P> {
    /// Returns the engine's series type for `P`, or `None` if the engine does not support `P`.
    #[inline(always)]
    fn engine_type() -> Option<Type> {
        if is_same_type::<P, AtomicU64>() {
            Some(Type::Counter)
        } else {
            is_same_type::<P, AtomicF64>().then_some(Type::FloatCounter)
        }
    }

    /// Adds `v`. With debug assertions, panics if `v` is negative.
    #[inline]
    pub fn inc_by(&self, v: P::T) {
        debug_assert!(v >= P::T::from_i64(0), "a counter cannot decrease");
        match (self.custom(), cast::<u64>(v), cast::<f64>(v)) {
            (Some(custom), ..) => custom.inc_by(v),
            (None, Some(n), _) => self.series.add(n),
            (None, _, Some(value)) => self.series.add_float(value),
            (None, None, None) => unreachable!("the engine has only these types"),
        }
    }

    /// Adds one.
    #[inline]
    pub fn inc(&self) {
        self.inc_by(P::T::from_i64(1));
    }

    /// Resets the counter to zero.
    pub fn reset(&self) {
        match self.custom() {
            Some(custom) => custom.set(P::T::from_i64(0)),
            None => self.series.reset(),
        }
    }
}
