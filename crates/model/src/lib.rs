//! tachometer's data model: metric definitions, the series of a snapshot, and their values. It does
//! not depend on registries or handles.
//!
//! Applications use the crate `tachometer`, which re-exports the items at the root of this crate.
//! The modules are the interface to tachometer's other crates, and can change in any release.

#![deny(unsafe_code)]
#![warn(missing_docs)]

pub mod bounds;
mod buckets;
pub mod definition;
pub mod durations;
pub mod error;
pub mod external;
pub mod histogram;
mod kind;
pub mod labels;
pub mod layout;
pub mod limits;
pub mod logging;
mod moment;
pub mod names;
pub mod snapshot;
pub mod splits;
pub mod summary;
mod unit;

pub use definition::{Buckets, Definition, Precision};
pub use error::Error;
pub use histogram::{ExplicitBuckets, HistogramSnapshot};
pub use kind::Kind;
pub use moment::Moment;
#[cfg(feature = "hdr-v2")]
pub use snapshot::hdr_log::HdrInterval;
pub use snapshot::{Delta, SeriesView, SlowOperation, Snapshot, Straggler, Value};
pub use tachometer_kernel::cut::Exemplar;
pub use unit::Unit;
