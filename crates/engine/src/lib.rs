//! tachometer's engine: metric handles, registries, the aggregator that takes consistent snapshots,
//! and bundle declarations.
//!
//! Applications use the crate `tachometer`, which re-exports the items at the root of this crate,
//! [`declare`] and [`limits`].
//!
//! The other modules are the interface to tachometer's other crates, and can change in any release:
//!
//! | Module | Purpose |
//! |---|---|
//! | [`adapter`] | Records on behalf of another metrics API. |
//! | [`columns`] | Reads snapshots in bulk, for encoders and the history. |
//! | [`diagnostics`] | Logs messages and reports degraded monitoring. |
//! | [`external`] | Publishes values that were counted elsewhere. |
//! | [`naming`] | Represents label sets, and validates names and labels. |
//! | [`resources`] | Keeps components within the memory and CPU budgets. |
//! | [`runtime`] | Attaches components to a running engine. |
//! | `standalone` | Records in metrics that exist outside any registry. Needs the feature of that name. |

// The private modules form layers, and none imports from a later layer. `docs/project/architecture.md`
// lists them.

#![deny(unsafe_code)]
#![warn(missing_docs)]

pub mod adapter;
mod aggregate;
mod budget;
pub mod columns;
mod declaration;
pub mod declare;
mod degraded;
#[cfg(feature = "derive")]
mod derived;
pub mod diagnostics;
pub mod external;
pub mod limits;
pub mod naming;
mod options;
mod peaks;
mod process;
mod recent;
mod record;
mod registry;
pub mod resources;
pub mod runtime;
mod setters;
#[cfg(feature = "standalone")]
pub mod standalone;
#[cfg(feature = "sums")]
mod sums;
mod time;
#[cfg(feature = "sums")]
mod worst;

use tachometer_model::logging;

pub use crate::aggregate::engine::{Engine, EngineBuilder};
pub use crate::budget::Budget;
pub use crate::declaration::Combine;
#[cfg(feature = "derive")]
#[doc(hidden)]
pub use crate::derived::generated as __derive;
#[cfg(feature = "derive")]
pub use crate::derived::{Global, Metrics};
pub use crate::external::Collection;
pub use crate::peaks::{PeakGauge, Peaks};
pub use crate::process::{ProcessSettings, barrier_mode};
pub use crate::record::builder::MetricBuilder;
pub use crate::record::bundle::Unregister;
pub use crate::record::computed_buckets::{exponential_buckets, linear_buckets, powf_buckets};
pub use crate::record::counter::{Counter, CounterRef};
pub use crate::record::family::Metric;
pub use crate::record::family::enums::{EnumFamily, EnumLabels, LabelEnum};
pub use crate::record::family::labels::{Displayed, Labels};
pub use crate::record::family::lookup::LookupOf;
pub use crate::record::family::of::FamilyOf;
pub use crate::record::float::counter::FloatCounter;
pub use crate::record::float::handles::{FloatHistogram, IntHistogram};
pub use crate::record::gauge::{Gauge, GaugeRef, IntGauge};
pub use crate::record::group::{Group, group};
pub use crate::record::guard::GaugeGuard;
pub use crate::record::histogram::{Histogram, HistogramRef};
pub use crate::record::operations::{Operation, Operations};
pub use crate::record::prepare::prepare_thread;
pub use crate::record::sampled::SampledTimer;
pub use crate::record::sampler::Sampler;
pub use crate::record::stages::{StageTimer, Stages};
pub use crate::record::state_set::StateSet;
pub use crate::record::summary::Summary;
pub use crate::record::timer::{OwnedTimer, Stopwatch};
pub use crate::record::timing::Timing;
pub use crate::record::updown::{UpDownCounter, UpDownCounterRef};
pub use crate::registry::{Collector, Registry, RegistrySettings, Rejected, WeakRegistry};
pub use crate::time::clock::Stamp;
pub use crate::time::engine_clock::{Clock, ManualClock, Moment};
pub use crate::time::timer_clock::TimerClock;
#[cfg(feature = "sums")]
pub use crate::worst::Worst;
pub use tachometer_kernel::cut::Exemplar;
pub use tachometer_kernel::sync::barrier::Mode;
#[cfg(feature = "hdr-v2")]
pub use tachometer_model::snapshot::hdr_log::HdrInterval;
pub use tachometer_model::snapshot::{
    Delta, ExplicitBuckets, HistogramSnapshot, SeriesView, SlowOperation, Snapshot, Straggler,
    Value,
};
pub use tachometer_model::summary::SummarySettings;
pub use tachometer_model::{Buckets, Definition, Error, Kind, Precision, Unit};
