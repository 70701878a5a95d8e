//! The cut: it ends an epoch, waits for its updates, and adds them to the totals of the process.

mod changes;
mod cutter;
mod exemplars;
mod histograms;
mod latest;
mod scalars;
#[cfg(all(test, not(tachometer_loom)))]
mod tests;
mod trim;
mod wait;

pub use crate::bank::exemplars::magnitude;
pub use cutter::{Cut, Cutter};
pub use exemplars::Exemplar;
pub use latest::{Banks, latest};
