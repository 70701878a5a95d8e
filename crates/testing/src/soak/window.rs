//! The measurements of one stretch of a soak test.

use std::time::Duration;

/// What happened in one window of a soak test.
///
/// In a long run, one value stands for several consecutive windows. It then has their total counts,
/// and their highest latency and memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SoakWindow {
    /// The start of the window, since the start of the test.
    pub start: Duration,
    /// The end of the window, since the start of the test.
    pub end: Duration,
    /// The number of operations that succeeded.
    pub succeeded: u64,
    /// The number of operations that failed.
    pub failed: u64,
    /// The 99th percentile of the latency of successful operations, if there were any and their
    /// unit is known.
    pub p99: Option<Duration>,
    /// The highest reading of resident memory, if there was any.
    pub resident_bytes: Option<u64>,
}

impl SoakWindow {
    /// Returns the share of operations that failed, or 0 if there were none.
    pub(super) fn error_rate(&self) -> f64 {
        self.failed as f64 / self.succeeded.saturating_add(self.failed).max(1) as f64
    }

    /// Combines this window with the one that follows it.
    pub(super) fn merge(self, next: SoakWindow) -> SoakWindow {
        SoakWindow {
            start: self.start,
            end: next.end,
            succeeded: self.succeeded.saturating_add(next.succeeded),
            failed: self.failed.saturating_add(next.failed),
            p99: self.p99.max(next.p99),
            resident_bytes: self.resident_bytes.max(next.resident_bytes),
        }
    }
}
