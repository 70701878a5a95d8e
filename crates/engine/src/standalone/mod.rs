//! Metrics that exist outside any registry, for the crates that implement the `prometheus` API.
//!
//! In the `prometheus` API, a metric is created first, and can then be added to any number of
//! registries. A [`Series`] therefore owns its slots, which are its positions in each thread's
//! storage. It is updated in the same way as a registered series.
//!
//! While a [`Metric`] is [included](Inclusion) in a registry, each of its series is also an
//! ordinary series there. It is then part of each snapshot's cut, which reads a consistent state
//! from all threads. Without an engine, [`Totals`] makes its own cut to read the series.
//!
//! Locks are taken in this order: a metric's list of inclusions, `locks::cutter`,
//! `locks::setup`, and a registry's lock. No application code runs under any of these locks, or
//! during a lookup.

mod bucketing;
mod handle;
mod inclusion;
mod local_buckets;
mod metric;
mod series;
mod totals;

pub use crate::record::float::bounds::Bounds;
pub use handle::{Handle, HistogramHandle};
pub use inclusion::{Description, Inclusion};
pub use local_buckets::LocalHdrBuckets;
pub use metric::{Metric, SeriesMap, Type};
pub use series::{HistogramValue, Series};
pub use tachometer_kernel::sync::fork_lock::ForkLock;
pub use tachometer_kernel::sync::reentrancy::{Busy, BusyMutexGuard};
pub use totals::Totals;
