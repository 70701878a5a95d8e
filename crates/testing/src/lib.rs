//! Test utilities: assertions on metrics, reproducible load and network simulation, and run
//! reports.
//!
//! Applications use this crate as `tachometer::testing`, with the `testing` feature.
//!
//! - [`Collector`] is a registry and an engine with a manual clock, for one test. It is isolated
//!   from tests that run in parallel.
//! - [`Recorded`] has assertions on what was recorded between two snapshots. Failure messages show
//!   the difference and the existing series.
//! - [`wait_until`] and [`Collector::wait_until`] wait for a condition, and list the observed
//!   values if they time out.
//! - [`OpenLoop`], [`ClosedLoop`] and [`Network`] generate load and network conditions from a seed,
//!   using [`Random`].
//! - [`Workload`] holds values with exactly known quantiles, for checking a histogram.
//! - [`Soak`] judges a long run by its progress, latency, errors and memory.
//! - [`overhead`] measures the cost of instrumentation.
//! - [`artifact`] (with the `json` feature) writes a run report to a file that stays valid even if
//!   the process is killed.
//!
//! ```
//! use tachometer::testing::Collector;
//! let test = Collector::new();
//! let requests = test.registry().counter("requests_total", "Requests.")?;
//! requests.add(2); // the code under test would do this, through the same registry
//! let recorded = test.cut();
//! recorded.assert_counter("requests_total", &[], 2);
//! recorded.assert_only_changed(&[("requests_total", &[])]);
//! test.cut().assert_counter("requests_total", &[], 0); // since the previous cut
//! # Ok::<(), tachometer::Error>(())
//! ```
//!
//! A failed assertion panics at the caller's location. Other failures are returned as errors,
//! except where a function documents a panic.

#![warn(missing_docs)]

mod accuracy;
#[cfg(feature = "json")]
pub mod artifact;
mod collector;
mod diff;
mod histogram;
// Applications find these in `tachometer::limits`.
#[doc(hidden)]
pub mod limits;
mod load;
mod memory;
mod network;
mod overhead;
mod random;
mod recorded;
mod soak;
mod waiting;

pub use accuracy::{Accuracy, QuantileError, Workload};
pub use collector::Collector;
pub use histogram::{Expected, RecordedHistogram};
pub use load::{Arrivals, ClosedLoop, LoopClient, OpenLoop, Operation, Step, Values};
pub use memory::ProcessMemory;
pub use network::{Fate, Link, Network, NetworkBuilder, Partition};
pub use overhead::{Overhead, overhead};
pub use random::Random;
pub use recorded::{Labels, Recorded};
pub use soak::{Soak, SoakBuilder, SoakReport, SoakWindow};
pub use waiting::{Waited, try_wait_until, wait_until};

/// Returns an [`InvalidSetting`](tachometer_engine::Error::InvalidSetting) error.
fn invalid<T>(setting: &'static str, reason: String) -> Result<T, tachometer_engine::Error> {
    Err(tachometer_engine::Error::InvalidSetting { setting, reason })
}
