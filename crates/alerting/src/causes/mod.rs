//! Groups the alerts of a cluster by their cause.
//!
//! Applications use [`Cause`], [`causes`] and [`causes_by_state`] through `tachometer::rules`.

mod by_labels;
mod cause;
mod rows;

pub use by_labels::{causes, causes_by_state};
pub use cause::Cause;
pub use rows::{RowAlert, rows};
