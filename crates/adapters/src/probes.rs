//! What the probes of `tachometer-consensus` share with the canary, the HTTP layer and the collector
//! of process metrics. This is not part of the public API.

pub use crate::canary::latency::Latency;
pub use crate::overdue::{Open, Overdue};
#[cfg(all(feature = "process", unix))]
pub use crate::pauses::within_last as paused_within_last;

/// Returns 0, because only the collector of process metrics measures pauses.
#[cfg(not(all(feature = "process", unix)))]
#[inline]
pub fn paused_within_last(_ns: u64) -> u64 {
    0
}
