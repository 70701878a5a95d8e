//! Publishes values that were counted elsewhere, in another library or another process.
//!
//! A [`Table`] holds a set of external series, and detects from their values which series have
//! started, ended or been reset. [`Collected`] fills a table from whole metric families, and a
//! [`Publisher`] lets threads share one. [`add_publishing_collector`] fills a publisher before each
//! snapshot.

// The functions are `#[inline]` so that only a crate that publishes such values compiles them.

mod collected;
mod collector;
mod key;
mod publisher;
mod reshape;
mod succession;
mod table;
mod update;
mod value;

pub use crate::registry::external::{
    Cause, Refusal, needs_scrape_times, request_scrape_times, shared_bounds,
};
pub use crate::registry::slowest::add_slow_operations;
pub use collected::{Collected, CollectedFamily, CollectedValue};
pub use collector::{Collection, add_publishing_collector};
pub use key::SeriesKey;
pub use publisher::{Publisher, is_process_metric};
pub use table::{Origin, Table};
pub use tachometer_model::external::{SCRAPE_TIME, SCRAPE_TIME_SOURCE};
pub use update::Update;
pub use value::ExternalValue;

/// A label set, in any order.
pub type LabelPairs = Vec<(String, String)>;
