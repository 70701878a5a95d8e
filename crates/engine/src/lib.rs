//! tachometer's engine: the handles that a program records through, registries of series, the aggregator that makes
//! consistent snapshots of them, and what bundles declare. Programs use the crate `tachometer`, which has all of this.
//!
//! The way of a record: [`record`] finds the series' slot and writes the thread's own cells (in `tachometer-kernel`);
//! [`aggregate`] cuts all cells each interval and merges them; [`snapshot`] is what readers get. [`registry`] knows which
//! series there are, [`declare`] what people want to know of them.

#![deny(unsafe_code)]
#![warn(missing_docs)]

mod aggregate;
mod budget;
mod collected;
pub mod declare;
mod degraded;
mod error;
mod labels;
pub mod limits;
mod moment;
mod page;
mod process;
mod record;
mod registry;
mod setters;
mod snapshot;
mod summary;
mod tell;
mod thread;

pub use crate::aggregate::engine::{Engine, EngineBuilder};
pub use crate::aggregate::time::{Clock, ManualClock, Moment};
pub use crate::budget::Budget;
pub use crate::error::Error;
pub use crate::process::{ProcessSettings, barrier_mode};
pub use crate::record::builder::MetricBuilder;
pub use crate::record::bundle::{BundleField, Unregister};
pub use crate::record::clock::Stamp;
pub use crate::record::counter::{Counter, CounterRef};
pub use crate::record::family::Metric;
pub use crate::record::family::dynamic::{Family, Lookup};
pub use crate::record::family::enums::{EnumFamily, EnumLabels, LabelEnum};
pub use crate::record::float::handles::{FloatCounter, FloatFamily, FloatHistogram, FloatMetric};
pub use crate::record::gauge::{Gauge, GaugeRef};
pub use crate::record::group::{Group, group};
pub use crate::record::histogram::{Histogram, HistogramRef};
pub use crate::record::owned_timer::{LookupTimer, OwnedTimer};
pub use crate::record::prepare::prepare_thread;
pub use crate::record::sampler::Sampler;
pub use crate::record::state_set::StateSet;
pub use crate::record::timer::{SampledTimer, Timer};
pub use crate::record::updown::{UpDownCounter, UpDownCounterRef};
pub use crate::registry::{
    Buckets, Collector, Definition, Kind, Precision, Registry, RegistrySettings, Rejected, Unit,
    WeakRegistry,
};
#[cfg(feature = "hdr-v2")]
pub use crate::snapshot::hdr_log::HdrInterval;
pub use crate::snapshot::{Delta, HistogramSnapshot, SeriesView, Snapshot, Straggler, Value};
pub use crate::summary::{Summary, SummarySettings};
pub use tachometer_kernel::cut::Exemplar;
pub use tachometer_kernel::sync::barrier::Mode;

/// What the crates around the engine take of its inside. No part of the public interface.
#[doc(hidden)]
pub mod inside {
    pub use crate::aggregate::core::is_tick;
    pub use crate::aggregate::handle::EngineHandle;
    pub use crate::aggregate::own::declarations as own_declarations;
    pub use crate::aggregate::pulse::{LATE_INTERVALS, Vital};
    pub use crate::aggregate::subscribe::Subscriber;
    pub use crate::aggregate::time::{SystemClock, unix_now};
    pub use crate::budget::allowance::Allowance;
    pub use crate::budget::cgroup::within_cgroup;
    pub use crate::budget::memory::{Cache, Claim, Kept, Memory, Room, register_cache};
    pub use crate::budget::processor::{Pace, Processor, Work, Working, query_wait};
    pub use crate::collected::{Collected, CollectedFamily, CollectedValue, is_summary};
    pub use crate::degraded::{Condition, Degradation, Part};
    pub use crate::page::{Page, SCRAPE_TIME, SCRAPE_TIME_SOURCE, Values, Versioned};
    pub use crate::process::ShardUse;
    pub use crate::record::float::bounds::Bounds;
    pub use crate::record::float::map::LabelMap;
    pub use crate::record::float::publish::Publisher;
    pub use crate::record::float::sums::{BucketSums, FloatSum, IntSum};
    pub use crate::record::lease::Lease;
    pub use crate::registry::definition::{
        canonical_bound, check_label_name, check_label_value, check_metric_name,
    };
    pub use crate::registry::expiry::{Generation, Idle, Step, Sweep};
    pub use crate::registry::layout::{
        Changes, FamilyLayout, Identity, Labels, Layout, SeriesLayout, SeriesList,
    };
    pub use crate::registry::outside::{Newcomer, Place, Placed};
    pub use crate::registry::scraped::{
        SCRAPED_COUNTER, counter_holds, is_scraped_counter, reported_kind,
    };
    pub use crate::registry::settings::check_pattern;
    pub use crate::registry::{HeldSlot, REJECTED_RECORDS, checked_labels, layout};
    pub use crate::snapshot::gain::{Gain, Gains};
    #[cfg(feature = "hdr-v2")]
    pub use crate::snapshot::hdr_v2;
    pub use crate::snapshot::histogram::parts::{Parts, Sums, ends};
    pub use crate::snapshot::histogram::{bucket_bounds, recorded_bounds};
    pub use crate::snapshot::outgoing::{Gone, Outgoing};
    pub use crate::snapshot::series::has_labels;
    pub use crate::snapshot::sums::{LabelSums, SumOver};
    pub use crate::summary::family::{Distributions, Exported};
    pub use crate::tell::escape::{escape, escape_lines, needs_escape};
    pub use crate::tell::{Level, tell};
    pub use crate::thread::OwnThread;
    pub use tachometer_kernel::histogram::{Cells, Extremes, Shape};
}
