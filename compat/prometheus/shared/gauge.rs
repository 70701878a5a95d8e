//! Gauges. Each is one word that all threads share.

use super::metric::{Identity, family};
use crate::core::{
    Atomic, AtomicF64, AtomicI64, Collector, Desc, Describer, Metric, MetricVec, MetricVecBuilder,
    Number,
};
use crate::proto::{self, MetricType};
use crate::{Opts, Result};
use std::fmt;
use std::sync::{Arc, OnceLock};

/// A value that can go up and down. Clones share it.
#[derive(Debug)]
pub struct GenericGauge<P: Atomic>(Arc<Inner<P>>);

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

#[derive(Debug)]
struct Inner<P> {
    value: P,
    identity: Identity,
}

super::vec::scalar_metric!(GenericGauge, GaugeVecBuilder, GAUGE, mut_gauge);

impl<P: Atomic> GenericGauge<P> {
    fn of(identity: Identity) -> Self {
        GenericGauge(Arc::new(Inner { value: P::new(P::T::from_i64(0)), identity }))
    }

    /// Sets the value.
    #[inline]
    pub fn set(&self, v: P::T) {
        self.0.value.set(v);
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
        self.0.value.inc_by(v);
    }

    /// Subtracts `v`, which may be negative.
    #[inline]
    pub fn sub(&self, v: P::T) {
        self.0.value.dec_by(v);
    }

    /// Returns the value.
    #[inline]
    pub fn get(&self) -> P::T {
        self.0.value.get()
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
        vec![family(&self.desc, MetricType::GAUGE, [metric])]
    }
}

impl fmt::Debug for PullingGauge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PullingGauge").field("desc", &self.desc).finish_non_exhaustive()
    }
}
