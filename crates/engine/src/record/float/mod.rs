//! Metrics with the data model of Prometheus: `f64` values, and histograms with an exact count for
//! each explicit bucket bound.
//!
//! They are registered, recorded and read like integer metrics. The value of a counter is stored in
//! one word that holds the bits of an `f64`.

pub(crate) mod bounds;
pub(crate) mod buckets;
pub(crate) mod counter;
pub(crate) mod handles;
pub(crate) mod observation;
pub(crate) mod omitted;
mod register;
pub(crate) mod series;
