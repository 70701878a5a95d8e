//! What `#[derive(Metrics)]` and `#[derive(Labels)]` build on.
//!
//! The derive sees only tokens, so it emits a constant that [describes](description) the struct.
//! From that constant, [`check`] finds mistakes while the program is compiled, and [`metrics`]
//! registers the fields through `BundleField` and declares the struct as a
//! bundle. Nothing here keeps any series.

mod check;
pub(crate) mod description;
mod fields;
pub(crate) mod global;
mod metrics;
mod text;

pub use global::Global;
pub use metrics::Metrics;

/// The items that generated code names. They can change in any release.
pub mod generated {
    pub use super::check::{Export, check, check_prefix, count, exports};
    pub use super::description::{
        Field, Handles, MetricField, PlainField, Shape, Struct, collect_bounds,
    };
    pub use super::global::Node;
    pub use crate::options::Encoding;
    pub use crate::record::family::labels::{LabelStruct, Value, digest, join, text_of};
    pub use crate::record::family::probe::{Fallback, FallbackEncoding, OptionFallback, Probe};
    pub use crate::registry::dynamic::key::Packed;
}
