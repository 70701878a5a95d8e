//! Metrics that exist outside any registry, for the `prometheus` packages.
//!
//! In that API a metric is created first, and can then be added to any number of registries. A
//! [`Series`] therefore owns its slots, and updates them as any other handle does. While a
//! [`Metric`] is [included](Inclusion) in a registry, each of its series is also an ordinary series
//! there, and is part of the consistent cut of each snapshot. Without an engine, [`Totals`] makes
//! its own cut to read the series.
//!
//! Locks are taken in this order: a metric's list of inclusions (`views`), the cutter, the slots, a
//! registry. No application code runs under any of them, or during a lookup.

mod cells;
mod detail;
mod handle;
mod inclusion;
mod metric;
mod totals;

pub use crate::record::float::bounds::Bounds;
pub use cells::{HistogramValue, Series};
pub use detail::LocalDetail;
pub use handle::{Handle, HistogramHandle};
pub use inclusion::{Description, Inclusion};
pub use metric::{Metric, SeriesMap, Type};
pub use totals::Totals;
