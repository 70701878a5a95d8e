//! Tracks how long a series has been idle, and decides when it [expires](super::expiry).
//!
//! If a series can expire, updates reach it through a [lease](tachometer_kernel::lease), a
//! revocable claim on its storage slot. An idle series first has its lease revoked, and is removed
//! if a later snapshot finds it still unused.

use super::allocation::width_of;
use super::registration::SlotGuard;
use std::fmt;
use std::time::Duration;
use tachometer_kernel::cut::Cutter;
use tachometer_kernel::histogram::Extremes;
use tachometer_model::Kind;

/// The information about a snapshot that is needed to expire series.
pub struct SweepContext<'a> {
    /// The time of the snapshot on the engine's monotonic clock.
    pub now: Duration,
    /// Whether the snapshot includes every update that was made through a lease that an earlier
    /// sweep has revoked.
    pub(crate) is_settled: bool,
    /// Takes a slot and its metric type. Returns the value of a scalar, or the number of values of
    /// a histogram.
    pub(crate) read_total: &'a dyn Fn(usize, Kind) -> u64,
    /// Takes the slot of a histogram. Returns its minimum and maximum since the last call, and
    /// resets them. Do not use this for a histogram that snapshots export, because the snapshots
    /// would miss those extremes.
    pub(crate) take_extremes: &'a dyn Fn(usize) -> Extremes,
    /// See [`Peaks::window`](crate::Peaks::window).
    pub(crate) peak_window: Duration,
}

impl SweepContext<'_> {
    /// Returns a number that changes when a counter or histogram is updated.
    pub fn count_of(&self, guard: &SlotGuard) -> u64 {
        let definition = guard.definition();
        let in_hdr_slot = (self.read_total)(guard.hdr_slot() as usize, Kind::Histogram);
        (guard.slot()..guard.slot() + width_of(definition))
            .map(|slot| (self.read_total)(slot, definition.kind))
            .fold(in_hdr_slot, u64::wrapping_add)
    }
}

/// Returns the number of observations of the histogram at `slot`, or the value of a scalar.
pub(crate) fn count_or_value(cutter: &Cutter, slot: usize, kind: Kind) -> u64 {
    match kind {
        Kind::Histogram => cutter.counts(slot).map_or(0, |counts| counts.count()),
        _ => cutter.scalar(slot),
    }
}

impl fmt::Debug for SweepContext<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SweepContext").field("now", &self.now).finish_non_exhaustive()
    }
}

/// Expires idle series.
///
/// `sweep` is called during each snapshot, under the snapshot lock (`locks::cutter`). It must not
/// wait for any lock that is held during a registration, because that registration may itself be
/// waiting for the snapshot lock.
pub trait Sweep: Send + Sync + fmt::Debug {
    /// Takes each series that can expire through one [step](IdleState::step).
    fn sweep(&self, context: &SweepContext<'_>);
}

/// How long a series has been idle.
#[derive(Debug, Default)]
// Packed to remove the trailing padding. Each series of a family stores an `IdleState` next to
// several flags, which then fit in the bytes that the padding would have taken.
#[repr(Rust, packed)]
pub struct IdleState {
    /// The series' [count](SweepContext::count_of) at the last snapshot.
    last_count: u64,
    /// When the series was last in use, on the engine's monotonic clock; zero before its first
    /// snapshot.
    last_used_ns: u64,
    /// Whether the series' lease was revoked, and the series has not been used since.
    is_expiring: bool,
}

/// What to do with a series after a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpiryAction {
    /// Nothing changes.
    Keep,
    /// The series is idle. Revoke its lease before the next snapshot.
    Revoke,
    /// The series was used while it was expiring. Renew its lease.
    Renew,
    /// The series has expired and can be removed from the registry.
    Unregister,
}

impl IdleState {
    /// Stores the current count of the series, and returns `true` if it has changed.
    pub fn update_count(&mut self, count: u64) -> bool {
        let has_changed = self.last_count() != count;
        self.last_count = count;
        has_changed
    }

    /// Returns the count at the last snapshot.
    pub fn last_count(&self) -> u64 {
        self.last_count
    }

    /// Cancels a pending expiry, because the series was looked up.
    pub fn cancel_expiry(&mut self) {
        self.is_expiring = false;
    }

    /// Whether the lease was revoked in order to remove the series.
    pub(super) fn is_expiring(&self) -> bool {
        self.is_expiring
    }

    /// Restarts the idle time at the next snapshot.
    pub(super) fn restart_idle_time(&mut self) {
        self.last_used_ns = 0;
    }

    /// Advances the expiry state after a snapshot. `was_used` is whether the series was used since
    /// the previous snapshot. `is_due` receives the idle time and returns whether the series should
    /// expire.
    pub fn step(
        &mut self,
        context: &SweepContext<'_>,
        was_used: bool,
        is_due: impl FnOnce(Duration) -> bool,
    ) -> ExpiryAction {
        // Keep `now` above zero, because zero in `last_used_ns` means that the idle time has not
        // started.
        let now = u64::try_from(context.now.as_nanos()).unwrap_or(u64::MAX).max(1);
        // The clock restarts when another engine takes over the registry. If that has left
        // `last_used_ns` in the future, restart the idle time.
        self.last_used_ns = self.last_used_ns.min(now);
        if was_used || self.last_used_ns == 0 {
            self.last_used_ns = now;
            return if std::mem::take(&mut self.is_expiring) {
                ExpiryAction::Renew
            } else {
                ExpiryAction::Keep
            };
        }
        if self.is_expiring {
            return if context.is_settled { ExpiryAction::Unregister } else { ExpiryAction::Keep };
        }
        self.is_expiring = is_due(Duration::from_nanos(now - self.last_used_ns));
        if self.is_expiring { ExpiryAction::Revoke } else { ExpiryAction::Keep }
    }
}
