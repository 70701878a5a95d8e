//! Counters.

use super::metric::{Identity, family};
use crate::core::{
    Atomic, AtomicF64, AtomicU64, Collector, Desc, Metric, MetricVec, MetricVecBuilder, Number,
};
use crate::proto::{self, MetricType};
use crate::{Opts, Result};
use std::any::{Any, TypeId};
use std::sync::{Arc, OnceLock};
use tachometer_engine::adapter::{FloatSum, IntSum};

/// A value that only increases. Clones share it.
#[derive(Debug)]
pub struct GenericCounter<P: Atomic>(Arc<Inner<P>>);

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

#[derive(Debug)]
struct Inner<P> {
    value: Value<P>,
    identity: Identity,
}

#[derive(Debug)]
enum Value<P> {
    Int(IntSum),
    Float(FloatSum),
    /// Any other [`Atomic`] keeps its own value.
    Other(P),
}

/// `value`, if it is of type `T`. The compiler decides this.
#[inline(always)]
fn cast<T: Copy + 'static>(value: impl Any) -> Option<T> {
    (&value as &dyn Any).downcast_ref().copied()
}

super::vec::scalar_metric!(GenericCounter, CounterVecBuilder, COUNTER, mut_counter);

impl<P: Atomic> GenericCounter<P> {
    fn of(identity: Identity) -> Self {
        let value = match TypeId::of::<P>() {
            id if id == TypeId::of::<AtomicU64>() => Value::Int(IntSum::default()),
            id if id == TypeId::of::<AtomicF64>() => Value::Float(FloatSum::default()),
            _ => Value::Other(P::new(P::T::from_i64(0))),
        };
        GenericCounter(Arc::new(Inner { value, identity }))
    }

    /// Adds `v`. With debug assertions, panics if it is negative.
    #[inline]
    pub fn inc_by(&self, v: P::T) {
        debug_assert!(v >= P::T::from_i64(0), "a counter cannot decrease");
        match (&self.0.value, cast(v), cast(v)) {
            (Value::Int(sum), Some(n), _) => sum.add(n),
            (Value::Float(sum), _, Some(value)) => sum.add(value),
            _ => self.inc_other(v),
        }
    }

    #[cold]
    fn inc_other(&self, v: P::T) {
        if let Value::Other(atomic) = &self.0.value {
            atomic.inc_by(v);
        }
    }

    /// Adds one.
    #[inline]
    pub fn inc(&self) {
        self.inc_by(P::T::from_i64(1));
    }

    /// Returns the value. This takes a lock and reads one word of each recording thread.
    pub fn get(&self) -> P::T {
        let value = match &self.0.value {
            Value::Int(sum) => cast(sum.get()),
            Value::Float(sum) => cast(sum.get()),
            Value::Other(atomic) => Some(atomic.get()),
        };
        value.expect("the sum was chosen by its type")
    }

    /// Starts again from zero.
    pub fn reset(&self) {
        match &self.0.value {
            Value::Int(sum) => sum.reset(),
            Value::Float(sum) => sum.reset(),
            Value::Other(atomic) => atomic.set(P::T::from_i64(0)),
        }
    }
}
