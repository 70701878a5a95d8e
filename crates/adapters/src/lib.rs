//! Adapters that record metrics from other libraries, the process and its runtime.
//!
//! Applications use this crate as `tachometer::facade`. Each adapter has its own Cargo feature,
//! which is off by default, and is shown in `examples/`:
//!
//! | Feature | What it records |
//! |---|---|
//! | `process` | The process's CPU time, memory, files, page faults, context switches, and disk and network I/O, from `/proc` |
//! | `metrics` | Updates from the macros of the `metrics` crate |
//! | `tracing` | Spans and events of the `tracing` crate, through a `tracing_subscriber` layer |
//! | `opentelemetry`, `opentelemetry-bound` | Instruments of the OpenTelemetry API, including bound instruments |
//! | `tower`, `axum`, `tonic` | Requests to HTTP and gRPC services, through a `tower` layer |
//! | `openraft`, `openraft-base` | The network, log, state machine and metrics of an `openraft` 0.9 node |
//! | `openraft-0-10` | The same for `openraft` 0.10 |
//! | `raft`, `raft-base` | The `Ready` loop of a node of tikv's `raft` |
//! | `consensus` | The loop of any other consensus library, which calls the probe itself |
//! | `tokio` | The workers and tasks of a tokio runtime |
//!
//! [`exemplars_from`] links the values of existing histograms to traces, and a [`canary`] makes requests as
//! a client would. They need no feature.

#![warn(missing_docs)]
#![deny(unsafe_code)]

#[cfg(any(feature = "metrics", feature = "opentelemetry", feature = "tracing"))]
mod cache;
pub mod canary;
#[cfg(feature = "consensus")]
pub mod consensus;
#[cfg(all(feature = "process", unix))]
mod cpu_wait;
pub mod limits;
#[cfg(feature = "metrics")]
pub mod metrics;
#[cfg(feature = "openraft-base")]
pub mod openraft;
#[cfg(feature = "openraft-0-10")]
pub mod openraft_0_10;
#[cfg(any(feature = "openraft-base", feature = "openraft-0-10"))]
mod openraft_common;
#[cfg(feature = "opentelemetry")]
pub mod opentelemetry;
#[cfg(any(feature = "consensus", feature = "tower"))]
mod overdue;
#[cfg(all(feature = "process", unix))]
mod pauses;
#[cfg(feature = "process")]
#[cfg_attr(not(unix), path = "process_unsupported.rs")]
pub mod process;
#[cfg(feature = "raft-base")]
pub mod raft;
#[cfg(any(feature = "metrics", feature = "opentelemetry", feature = "tracing"))]
mod registrar;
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
#[doc = include_str!("../../../docs/http.md")]
struct Servers;
