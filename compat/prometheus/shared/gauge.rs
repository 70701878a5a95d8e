//! Gauges. Each gauge is a single atomic value that all threads share.

use super::metric::{
    Native, cast, desc_of, family_message, is_same_type, new_series, scalar_message,
};
use crate::core::{
    Atomic, AtomicF64, AtomicI64, AtomicU64, Collector, Desc, Describer, Metric, MetricVec,
    MetricVecBuilder, Number,
};
use crate::proto::{self, MetricType};
use crate::{Opts, Result};
use std::fmt;
use std::sync::Arc;
use tachometer_engine::standalone::{Handle, Series, Type};

/// A value that can go up and down. Clones share the value.
#[derive(Debug)]
pub struct GenericGauge<P: Atomic> {
    series: Handle,
    /// If the engine does not support `P`, the value is stored here and not in `series`.
    custom: Option<Arc<P>>,
}

/// A gauge of `f64`.
pub type Gauge = GenericGauge<AtomicF64>;
/// A gauge of `i64`.
pub type IntGauge = GenericGauge<AtomicI64>;
/// Gauges by label values.
pub type GenericGaugeVec<P> = MetricVec<GaugeVecBuilder<P>>;
/// [`Gauge`]s by label values.
pub type GaugeVec = GenericGaugeVec<AtomicF64>;
/// [`IntGauge`]s by label values.
pub type IntGaugeVec = GenericGaugeVec<AtomicI64>;

super::scalar::scalar_metric!(GenericGauge, GaugeVecBuilder, GAUGE);

/// The bits of an `f64`, an `i64` or a `u64`.
#[inline(always)]
fn raw_bits(value: impl Number) -> u64 {
    let float = cast::<f64>(value).map(f64::to_bits);
    let signed = cast::<i64>(value).map(i64::cast_unsigned);
    float.or(signed).or(cast::<u64>(value)).expect("the value is an f64, i64 or u64")
}

impl<P: Atomic> GenericGauge<P> {
    /// Returns the engine's series type for `P`, or `None` if the engine does not support `P`.
    #[inline(always)]
    fn engine_type() -> Option<Type> {
        if is_same_type::<P, AtomicF64>() {
            Some(Type::Gauge)
        } else if is_same_type::<P, AtomicI64>() {
            Some(Type::SignedGauge)
        } else {
            is_same_type::<P, AtomicU64>().then_some(Type::UnsignedGauge)
        }
    }

    /// Sets the value.
    #[inline]
    pub fn set(&self, v: P::T) {
        match self.custom() {
            Some(custom) => custom.set(v),
            None => self.series.set(raw_bits(v)),
        }
    }

    /// Adds one.
    #[inline]
    pub fn inc(&self) {
        self.add(P::T::from_i64(1));
    }

    /// Subtracts one.
    #[inline]
    pub fn dec(&self) {
        self.sub(P::T::from_i64(1));
    }

    /// Adds `v`, which may be negative.
    #[inline]
    pub fn add(&self, v: P::T) {
        match (self.custom(), cast::<f64>(v)) {
            (Some(custom), _) => custom.inc_by(v),
            (None, Some(value)) => self.series.add_to_gauge(value),
            (None, None) => self.series.add_to_integer_gauge(raw_bits(v)),
        }
    }

    /// Subtracts `v`, which may be negative.
    #[inline]
    pub fn sub(&self, v: P::T) {
        match (self.custom(), cast::<f64>(v)) {
            (Some(custom), _) => custom.dec_by(v),
            (None, Some(value)) => self.series.add_to_gauge(-value),
            (None, None) => self.series.add_to_integer_gauge(raw_bits(v).wrapping_neg()),
        }
    }
}

/// A gauge whose value comes from a function, which is called for each collection.
#[derive(Clone)]
pub struct PullingGauge {
    desc: Desc,
    read: Arc<dyn Fn() -> f64 + Send + Sync>,
}

impl PullingGauge {
    /// Creates a gauge that calls `value`. Returns an error if the name or help text is invalid.
    pub fn new<S1: Into<String>, S2: Into<String>>(
        name: S1,
        help: S2,
        value: Box<dyn Fn() -> f64 + Send + Sync>,
    ) -> Result<Self> {
        Ok(PullingGauge { desc: Opts::new(name, help).describe()?, read: value.into() })
    }
}

impl Collector for PullingGauge {
    fn desc(&self) -> Vec<&Desc> {
        vec![&self.desc]
    }

    fn collect(&self) -> Vec<proto::MetricFamily> {
        let mut metric = proto::Metric::default();
        metric.mut_gauge().set_value((self.read)());
        vec![family_message(&self.desc, MetricType::GAUGE, [metric])]
    }
}

impl fmt::Debug for PullingGauge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PullingGauge").field("desc", &self.desc).finish_non_exhaustive()
    }
}
