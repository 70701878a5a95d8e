//! The API of the `prometheus` crate, version 0.14, on tachometer's engine.
//!
//! Counters and histograms record in per-thread storage. Everything works without an engine. While
//! an engine runs on tachometer's global registry, its snapshots include the [default
//! registry](default_registry); [`Registry::include_in`] adds any other registry.

#![warn(missing_docs, missing_debug_implementations, clippy::undocumented_unsafe_blocks)]

/// Selects the items of this version.
macro_rules! by_version {
    (v13 { $($v13:tt)* } v14 { $($v14:tt)* }) => { $($v14)* };
}

#[cfg(feature = "protobuf")]
mod runtime;
#[cfg_attr(without_symlinks, path = "../../shared/mod.rs")]
mod shared;
#[cfg(feature = "protobuf")]
mod text;

pub use shared::*;
