//! The harness of the benchmarks. `benches/README.md` describes the method.
//!
//! Criterion measures the time of a call: [`Tables`] runs it, and [`on_threads`] lets several
//! threads make the calls. Criterion cannot measure tails, memory or the CPU time of other threads,
//! so those are measured in [`fresh`] processes, with the figures of `system`.

// The crate `test-support` would add the dependencies of all tests to `cargo bench`.
#[path = "../../../tests/support/src/counting.rs"]
#[allow(missing_debug_implementations)]
mod counting;
pub mod fresh;
mod quartiles;
mod random;
mod statistics;
#[cfg(target_os = "linux")]
pub mod system;
mod tables;
mod threads;

pub use counting::CountingAllocator;
pub use random::XorShift;
pub use statistics::{median, slow_steps};
pub use tables::{Place, Sample, Tables};
pub use threads::{Threads, Worker, on_threads, threads_column};

/// The result of a benchmark.
pub type Result<T = (), E = Box<dyn std::error::Error>> = std::result::Result<T, E>;
