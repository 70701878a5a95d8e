//! The aggregator, which turns the updates of all threads into snapshots.
//!
//! A snapshot begins with a cut, in which the kernel's `Cutter` drains the buffers of all threads
//! into consistent process-wide totals. `snapshot` then copies one registry's totals, and `core`
//! schedules and publishes the snapshots.

mod callbacks;
pub(crate) mod core;
pub(crate) mod engine;
mod exit;
pub(crate) mod followers;
pub(crate) mod handle;
pub(crate) mod heartbeat;
mod histograms;
pub(crate) mod losses;
mod paired;
pub(crate) mod periodic;
pub(crate) mod self_metrics;
mod sleeper;
mod snapshot;
mod sources;
pub(crate) mod subscribe;
pub(crate) mod write_status;
