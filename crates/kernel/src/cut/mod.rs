//! The *cut*, which adds what all threads have recorded to the totals of the process.
//!
//! A cut ends the current epoch, waits for the updates of that epoch that are still in progress,
//! and then reads the threads' buffers. The [crate documentation](crate) describes the protocol.

mod changes;
mod cutter;
mod exemplars;
mod histograms;
mod latest;
mod modes;
mod residency;
mod scalars;
#[cfg(all(test, not(tachometer_loom)))]
mod tests;
mod totals;
mod wait;

pub use crate::buffer::exemplars::magnitude;
pub use cutter::{Cut, Cutter};
pub use exemplars::Exemplar;
pub use latest::{Buffers, latest};
