//! Adapters that record metrics from other libraries, the process and its runtime.
//!
//! Applications use this crate through `tachometer::facade`, which has the overview.

#![warn(missing_docs)]
#![deny(unsafe_code)]

#[cfg(any(feature = "metrics", feature = "opentelemetry", feature = "tracing"))]
mod cache;
pub mod canary;
#[cfg(all(feature = "process", unix))]
mod cpu_wait;
pub mod limits;
#[cfg(feature = "metrics")]
pub mod metrics;
#[cfg(feature = "opentelemetry")]
pub mod opentelemetry;
#[cfg(any(feature = "probes", feature = "tower"))]
mod overdue;
#[cfg(all(feature = "process", unix))]
mod pauses;
#[cfg(feature = "probes")]
pub mod probes;
#[cfg(feature = "process")]
#[cfg_attr(not(unix), path = "process_unsupported.rs")]
pub mod process;
#[cfg(any(feature = "metrics", feature = "opentelemetry", feature = "tracing"))]
mod registrar;
#[cfg(any(feature = "metrics", feature = "opentelemetry", feature = "tracing"))]
mod series_cache;
#[cfg(feature = "tokio")]
pub mod tokio;
#[cfg(feature = "tower")]
pub mod tower;
mod trace;
#[cfg(feature = "tracing")]
pub mod tracing;
#[cfg(all(feature = "process", unix))]
#[allow(unsafe_code)]
mod usage;

pub use trace::{TraceContext, exemplars_from};

/// The examples of the guide to HTTP and gRPC servers.
#[cfg(all(doctest, feature = "axum", feature = "tonic"))]
#[doc = include_str!("../../../docs/engine/http.md")]
struct Servers;
