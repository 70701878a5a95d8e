//! PromQL evaluation over in-process series.
//!
//! Applications use this crate through `tachometer::query`, whose documentation gives an overview.
//! That module does not re-export the following items, which are for the other crates of
//! tachometer:
//!
//! - [`current`], [`Request`], [`ResponseLimit`] and [`SharedLabel`] are for sources and for the
//!   HTTP API.
//! - [`bound`], [`LabelMap`] and [`clone_labels`] are for queries that are evaluated repeatedly,
//!   such as rules.
//! - [`syntax`] is for code that analyses queries.
//! - [`parse_export_selector`] is for the filters of listeners and push targets.
//! - [`calendar`], [`duration`], [`literal`] and [`number`] parse and format values as Prometheus
//!   does.
//! - [`interval`] estimates how often a series is scraped.
//! - [`spelling`] suggests corrections for unknown names.

#![warn(missing_docs)]

mod aggregate;
mod annotations;
mod ast;
mod binary;
pub mod bound;
pub mod calendar;
mod context;
mod count;
pub mod current;
mod distribution;
pub mod duration;
mod error;
mod estimate;
mod eval;
mod explain;
mod export_selector;
mod format;
pub mod forward;
mod functions;
pub mod interval;
mod label_index;
mod label_map;
mod labels;
mod language;
pub mod limits;
pub mod literal;
mod matcher;
pub mod number;
mod parse;
mod pattern;
mod query;
mod request;
mod results;
mod select;
mod settings;
mod source;
pub mod spelling;
pub mod statistics;
pub mod syntax;
mod value;

pub use annotations::{Notes, noted};
pub use context::Context;
pub use distribution::{Bucket, Distribution, Layout, explicit_distribution};
pub use error::QueryError;
pub use export_selector::parse_export_selector;
pub use label_map::LabelMap;
pub use labels::{Label, Labels, METRIC_NAME, SharedLabel, clone_labels, is_label_name};
pub use language::Language;
pub use matcher::{MatchOp, Matcher};
pub use query::{Answer, InstantSample, Query, SampleRange};
pub use request::{Request, ResponseLimit};
pub use settings::{Bounds, DEFAULT_LOOKBACK, Settings};
pub use source::{
    Content, Ends, Increase, Metadata, STALE, STALE_BITS, Series, Source, Times, VisitBatch,
    is_stale,
};
pub use value::Sample;
