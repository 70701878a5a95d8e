//! Tracks how long a series has been idle, and decides when it [expires](super::expiry).

use super::allocation::width_of;
use super::held::HeldSlot;
use std::fmt;
use std::time::Duration;
use tachometer_kernel::histogram::Extremes;
use tachometer_model::Kind;

/// The information about a snapshot that is needed to expire series.
pub struct Generation<'a> {
    /// The time of the snapshot on the engine's monotonic clock.
    pub now: Duration,
    /// Whether the cut is complete for revoked leases: if a lease was revoked before the cut, the
    /// cut includes every update that was made through it.
    pub settled: bool,
    /// Takes a slot and its metric type. Returns the value of a scalar, or the number of values of
    /// a histogram.
    pub value: &'a dyn Fn(usize, Kind) -> u64,
    /// Returns the extremes of the histogram in a slot since the last call. The histogram must not
    /// be one that snapshots export, because this call resets the extremes and the snapshot would
    /// miss them.
    pub(crate) take_extremes: &'a dyn Fn(usize) -> Extremes,
    /// See [`Peaks::window`](crate::Peaks::window).
    pub(crate) peak_window: Duration,
}

impl Generation<'_> {
    /// Returns a number that changes when a counter or histogram is updated.
    pub fn count_of(&self, held: &HeldSlot) -> u64 {
        let (definition, first) = (held.definition(), held.slot());
        (first..first + width_of(definition))
            .map(|slot| (self.value)(slot, definition.kind))
            .fold(0, u64::wrapping_add)
    }
}

impl fmt::Debug for Generation<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Generation").field("now", &self.now).finish_non_exhaustive()
    }
}

/// Expires idle series.
///
/// `sweep` is called after each cut, while the cutter's lock is held. It must not wait for any lock
/// that is held during a registration, because a registration may be waiting for the cut.
pub trait Sweep: Send + Sync + fmt::Debug {
    /// Takes each series that can expire through one [step](Idle::step).
    fn sweep(&self, generation: &Generation<'_>);
}

/// How long a series has been idle.
#[derive(Debug, Default)]
// Packed, because each member of a family stores this next to flags that can use the padding.
#[repr(Rust, packed)]
pub struct Idle {
    /// The series' count at the last snapshot.
    value: u64,
    /// When the series was last in use, on the engine's monotonic clock; zero before its first
    /// snapshot.
    active_ns: u64,
    is_expiring: bool,
}

/// What to do with a series after a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Nothing changes.
    Keep,
    /// The series is idle. Revoke its lease before the next cut.
    Revoke,
    /// The series was used while it was expiring. Renew its lease.
    Renew,
    /// The series has expired and can be removed from the registry.
    Unregister,
}

impl Idle {
    /// Stores the current count of the series, and returns `true` if it has changed.
    pub fn count(&mut self, value: u64) -> bool {
        let has_changed = self.counted() != value;
        self.value = value;
        has_changed
    }

    /// Returns the count at the last snapshot.
    pub fn counted(&self) -> u64 {
        self.value
    }

    /// Cancels a pending expiry, because the series was looked up.
    pub fn keep(&mut self) {
        self.is_expiring = false;
    }

    /// Restarts the idle time at the next snapshot.
    pub fn renew(&mut self) {
        self.active_ns = 0;
    }

    /// Advances the expiry state after a snapshot. `used` is whether the series was used since
    /// the previous snapshot. `is_due` receives the idle time and returns whether the series should
    /// expire.
    pub fn step(
        &mut self,
        generation: &Generation<'_>,
        used: bool,
        is_due: impl FnOnce(Duration) -> bool,
    ) -> Step {
        let now = u64::try_from(generation.now.as_nanos()).unwrap_or(u64::MAX).max(1);
        // The clock restarts when another engine takes over the registry, so idle times restart
        // too.
        self.active_ns = self.active_ns.min(now);
        if used || self.active_ns == 0 {
            self.active_ns = now;
            return if std::mem::take(&mut self.is_expiring) { Step::Renew } else { Step::Keep };
        }
        if self.is_expiring {
            return if generation.settled { Step::Unregister } else { Step::Keep };
        }
        self.is_expiring = is_due(Duration::from_nanos(now - self.active_ns));
        if self.is_expiring { Step::Revoke } else { Step::Keep }
    }
}
