//! The API of the `prometheus` crate, version 0.13, on tachometer's engine.
//!
//! Counters and histograms record in per-thread storage. The whole API works without a running
//! engine. While an engine runs on tachometer's global registry, its snapshots include the [default
//! registry](default_registry); [`Registry::include_in`] adds any other registry.

#![warn(missing_docs, missing_debug_implementations, clippy::undocumented_unsafe_blocks)]

/// Lets the code that is shared by versions 0.13 and 0.14 contain items for each. In this crate, it
/// expands to the `v13` block.
macro_rules! by_version {
    (v13 { $($v13:tt)* } v14 { $($v14:tt)* }) => { $($v13)* };
}

#[cfg(feature = "protobuf")]
mod runtime;
#[cfg_attr(without_symlinks, path = "../../shared/mod.rs")]
mod shared;

pub use shared::*;
