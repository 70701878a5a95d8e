//! Building blocks for crates that record on behalf of another metrics API.
//!
//! - [`register_slot`] registers a series whose type is known only at run time. A [`Lease`] records
//!   updates in the series' storage slot, and lets a [`Sweep`] reclaim the slot once the series is
//!   [`Idle`].
//! - [`FloatSum`], [`IntSum`] and [`BucketSums`] are per-thread sums that are not series, and a [`LabelMap`] finds them by label
//!   values. [`Distributions`] records summaries.
//! - [`attached`] keeps an adapter's state in a registry, so that installing the adapter twice finds the same series.

pub use crate::aggregate::losses::ADAPTER_REFUSALS;
pub use crate::record::builder::register_slot;
pub use crate::record::family::dynamic::record_duration_with_exemplar;
pub use crate::record::float::bounds::Bounds;
pub use crate::record::float::map::LabelMap;
pub use crate::record::float::sums::{BucketSums, FloatSum, IntSum};
pub use crate::record::lease::Lease;
pub use crate::record::manual_time::wall_time;
pub use crate::registry::attached::attached;
pub use crate::registry::collectors::add_collector_of;
pub use crate::registry::expiry::{Generation, Idle, Step, Sweep, add_sweeper, unbind};
pub use crate::registry::settings::{configured_buckets, configured_family_limit};
pub use crate::registry::{HeldSlot, declare_bundle};
pub use crate::summary::family::{Distributions, Exported};
pub use crate::summary::has_expired;
