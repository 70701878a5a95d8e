//! The API of the `prometheus` crate, version 0.13, on tachometer's engine.
//!
//! Counters and histograms record in per-thread storage. The whole API works without a running
//! engine. While an engine runs on tachometer's global registry, its snapshots include the [default
//! registry](default_registry); [`Registry::include_in`] adds any other registry.

#![warn(missing_docs, missing_debug_implementations, clippy::undocumented_unsafe_blocks)]

/// Selects version-specific items in the source that versions 0.13 and 0.14 share. In this crate,
/// the macro expands to the `v13` block.
macro_rules! by_version {
    (v13 { $($v13:tt)* } v14 { $($v14:tt)* }) => { $($v13)* };
}

#[cfg(feature = "protobuf")]
mod runtime;
#[cfg_attr(without_symlinks, path = "../../shared/mod.rs")]
mod shared;

pub use shared::*;
