//! Limits of tachometer's optional crates, in one module per crate.
//!
//! Earlier releases exported these constants from `tachometer::limits` without a feature gate, so
//! they must exist even when the crate that enforces them is not built. Do not add constants here:
//! every other limit is in the `limits` module of the crate that enforces it.

mod config;
mod health;
mod history;
mod notify;
mod push;
mod query;
mod rules;
mod serve;
mod source;
mod testing;

pub use config::*;
pub use health::*;
pub use history::*;
pub use notify::*;
pub use push::*;
pub use query::*;
pub use rules::*;
pub use serve::*;
pub use source::*;
pub use testing::*;
