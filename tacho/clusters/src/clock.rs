//! Serializable timestamps from tachometer's clock, which travel inside the commands that a cluster
//! replicates.
//!
//! A timestamp passes through the log, network and state machine of every node. It stays valid
//! because all nodes share one process and one clock.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A point in time, or [`Stamp::NONE`] if the operation is not timed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Stamp(u64);

impl Stamp {
    /// Marks an operation that is not timed. [`Stamp::now`] never returns it.
    pub const NONE: Stamp = Stamp(0);

    /// Returns the current time.
    #[inline]
    pub fn now() -> Stamp {
        crate::profiler::count_clock_read();
        Stamp(tachometer::Stamp::now().to_bits().max(1))
    }

    /// Returns the nanoseconds from `earlier` to `self`, or zero if `earlier` is later.
    #[inline]
    pub fn ns_since(self, earlier: Stamp) -> u64 {
        tachometer::Stamp::from(self).ns_since(earlier.into())
    }

    /// Returns the time `duration` before this one. [`Stamp::NONE`] stays as it is.
    #[inline]
    pub(crate) fn earlier_by(self, duration: Duration) -> Stamp {
        if duration.is_zero() || self == Stamp::NONE {
            return self;
        }
        const TICKS: u64 = 1 << 32;
        let ticks_per_ns = TICKS as f64 / Stamp(TICKS).ns_since(Stamp(0)) as f64;
        Stamp(self.0.saturating_sub((duration.as_nanos() as f64 * ticks_per_ns) as u64).max(1))
    }

    /// The stamp as a number.
    pub fn to_bits(self) -> u64 {
        self.0
    }

    /// The inverse of [`Stamp::to_bits`].
    pub fn from_bits(bits: u64) -> Stamp {
        Stamp(bits)
    }
}

/// [`Stamp::NONE`] converts to a time in the distant past.
impl From<Stamp> for tachometer::Stamp {
    #[inline]
    fn from(stamp: Stamp) -> Self {
        tachometer::Stamp::from_bits(stamp.0)
    }
}
