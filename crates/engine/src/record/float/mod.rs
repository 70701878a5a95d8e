//! Metrics with the data model of Prometheus: `f64` values, and histograms that count exactly at given bounds.
//!
//! They record in the threads' shards like other metrics, in [`sums`] that belong to no registry. A registry reads them before each
//! snapshot. The `prometheus` packages under `compat/` are built from the same parts.

pub(crate) mod bounds;
pub(crate) mod handles;
pub(crate) mod map;
mod register;
mod removed;
pub(crate) mod sums;
