//! The implementation of versions 0.13 and 0.14 of the `prometheus` API. Each version's package
//! compiles this source with its own `by_version!` macro and `runtime` module.
//!
//! The versions share source rather than a crate, because their traits and messages are different
//! types, and each has its own default registry.

mod atomic;
mod bridge;
mod counter;
mod desc;
mod encoder;
mod error;
mod gauge;
mod histogram;
pub mod local;
mod macros;
mod metric;
mod opts;
#[cfg(all(feature = "process", target_os = "linux"))]
pub mod process_collector;
pub mod proto;
#[cfg(feature = "push")]
mod push;
mod reader;
mod registry;
mod scalar;
#[doc(hidden)]
pub mod timer;
mod vec;

/// Traits and generic types, for custom collectors and code that is generic over metrics.
pub mod core {
    pub use super::atomic::{Atomic, AtomicF64, AtomicI64, AtomicU64, Number};
    pub use super::counter::{GenericCounter, GenericCounterVec};
    pub use super::desc::{Desc, Describer};
    pub use super::gauge::{GenericGauge, GenericGaugeVec};
    pub use super::local::counter::{GenericLocalCounter, GenericLocalCounterVec};
    pub use super::metric::{Collector, Metric};
    pub use super::opts::Opts;
    pub use super::vec::{MetricVec, MetricVecBuilder};
}

pub use counter::{Counter, CounterVec, IntCounter, IntCounterVec};
pub use encoder::{Encoder, TEXT_FORMAT, TextEncoder};
#[cfg(feature = "protobuf")]
pub use encoder::{PROTOBUF_FORMAT, ProtobufEncoder};
pub use error::{Error, Result};
pub use gauge::{Gauge, GaugeVec, IntGauge, IntGaugeVec, PullingGauge};
pub use histogram::{
    DEFAULT_BUCKETS, Histogram, HistogramTimer, HistogramVec, exponential_buckets, linear_buckets,
};
#[doc(hidden)]
pub use macros::LabelText as __LabelText;
pub use opts::{HistogramOpts, Opts};
#[cfg(feature = "push")]
pub use push::{
    BasicAuthentication, hostname_grouping_key, push_add_collector, push_add_metrics,
    push_collector, push_metrics,
};
pub use registry::{Registry, default_registry, gather, register, unregister};
