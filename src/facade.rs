//! Adapters that record metrics from other libraries, the process and its runtime.
//!
//! Each adapter has its own Cargo feature, which is off by default, and is shown in `examples/`:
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

#[cfg(feature = "metrics")]
#[doc(inline)]
pub use tachometer_adapters::metrics;
#[cfg(feature = "opentelemetry")]
#[doc(inline)]
pub use tachometer_adapters::opentelemetry;
#[cfg(feature = "process")]
#[doc(inline)]
pub use tachometer_adapters::process;
#[cfg(feature = "tokio")]
#[doc(inline)]
pub use tachometer_adapters::tokio;
#[cfg(feature = "tower")]
#[doc(inline)]
pub use tachometer_adapters::tower;
#[cfg(feature = "tracing")]
#[doc(inline)]
pub use tachometer_adapters::tracing;
#[doc(inline)]
pub use tachometer_adapters::{TraceContext, canary, exemplars_from};
#[cfg(feature = "consensus")]
#[doc(inline)]
pub use tachometer_consensus::consensus;
#[cfg(feature = "openraft-base")]
#[doc(inline)]
pub use tachometer_consensus::openraft;
#[cfg(feature = "openraft-0-10")]
#[doc(inline)]
pub use tachometer_consensus::openraft_0_10;
#[cfg(feature = "raft-base")]
#[doc(inline)]
pub use tachometer_consensus::raft;
