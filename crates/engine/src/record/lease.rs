//! Recording in a series whose storage slot can be reclaimed while handles to it exist.
//!
//! Reclaiming a slot takes two steps with a cut between them. A cut collects the updates of all
//! threads for a snapshot. [`tachometer_kernel::lease`] explains why no update is lost.

use super::current_trace::TraceIds;
use super::float::buckets::ExactBuckets;
use super::float::observation::{Observation, TracedObservation};
use super::target::Change;
use crate::Buckets;
use crate::registry::SlotGuard;
use crate::registry::allocation::Place;
use std::sync::atomic::{AtomicU32, Ordering};
use tachometer_kernel::lease;
use tachometer_kernel::record::{
    Access, FastAccess, GaugeChange, TracedValue, Update, try_add_leased,
};
use tachometer_model::definition::DefinitionExt as _;

/// Access to a storage slot that can be reclaimed while handles still refer to it.
///
/// The owner must keep the [`SlotGuard`] until the lease is dropped or has [ended](Lease::end), and
/// must call only the methods that match the slot's metric type.
#[derive(Debug)]
pub struct Lease(lease::Lease);

impl Lease {
    /// Creates a lease on the slot of `guard`.
    pub fn new(guard: &SlotGuard) -> Lease {
        Lease(lease::Lease::new(guard.slot() as u32))
    }

    /// Starts reclaiming the slot. Call this before a cut.
    pub fn revoke(&self) {
        self.0.revoke();
    }

    /// Finishes reclaiming the slot, after the cut that followed the revocation. Returns `false` if
    /// the slot was used in the meantime.
    pub fn end(&self) -> bool {
        self.0.end()
    }

    /// Reactivates the lease with the slot of `guard`. This is the same slot as before, or a new
    /// one if the lease has ended.
    pub fn renew(&self, guard: &SlotGuard) {
        self.0.renew(guard.slot() as u32);
    }

    /// Tries to add to a counter on the fast path. If this returns `false`, nothing was recorded
    /// and the caller must use [`Lease::add`].
    #[inline(always)]
    pub fn add_fast(&self, n: u64) -> bool {
        try_add_leased(&self.0, n)
    }

    /// Tries to record in a histogram on the fast path, like [`Lease::add_fast`].
    #[inline(always)]
    pub fn record_fast(&self, value: u64, n: u64) -> bool {
        let Some(access) = FastAccess::try_enter() else { return false };
        access.try_apply(Update::Record { slot: self.0.peek(&access), value, n })
    }

    /// Adds to a counter. Returns `false` without an effect if the lease has ended.
    pub fn add(&self, n: u64) -> bool {
        self.apply(|slot| Update::Add { slot, n })
    }

    /// Records in a histogram. Returns `false` without an effect if the lease has ended.
    pub fn record(&self, value: u64, n: u64) -> bool {
        self.apply(|slot| Update::Record { slot, value, n })
    }

    /// Like [`Lease::record`], but also keeps `value` as an exemplar.
    pub fn record_traced(&self, value: u64, n: u64, (trace_id, span_id): TraceIds) -> bool {
        let access = Access::enter();
        let Some(slot) = self.0.claim() else { return false };
        if n > 0 {
            let traced = TracedValue::new(value, trace_id, span_id);
            access.apply(Update::Traced { slot, traced });
        }
        if n > 1 {
            access.apply(Update::Record { slot, value, n: n - 1 });
        }
        true
    }

    /// Tries to change a gauge on the fast path, like [`Lease::add_fast`].
    #[inline(always)]
    pub fn change_gauge_fast(&self, change: GaugeChange) -> bool {
        let Some(access) = FastAccess::try_enter() else { return false };
        access.try_apply(Update::Gauge { slot: self.0.peek(&access), change })
    }

    /// Changes a gauge. Returns `false` without an effect if the lease has ended.
    pub fn change_gauge(&self, change: GaugeChange) -> bool {
        self.apply(|slot| Update::Gauge { slot, change })
    }

    fn apply(&self, update: impl FnOnce(u32) -> Update) -> bool {
        let access = Access::enter();
        self.0.claim().map(|slot| access.apply(update(slot))).is_some()
    }
}

/// The state that a float histogram needs in addition to its [`Lease`].
#[derive(Debug)]
pub struct LeasedBuckets {
    /// The slot of the HDR buckets. Relaxed: this field is stored
    /// before the lease is renewed and loaded after the lease is claimed, so the lease orders it.
    hdr_slot: AtomicU32,
    buckets: &'static ExactBuckets,
    declared: Buckets,
}

impl LeasedBuckets {
    /// Creates the state for the float histogram in `guard`.
    pub fn new(guard: &SlotGuard) -> LeasedBuckets {
        let buckets = ExactBuckets::of(guard.definition());
        let declared = guard.definition().buckets;
        LeasedBuckets { hdr_slot: AtomicU32::new(guard.hdr_slot()), buckets, declared }
    }

    /// Returns the buckets that the series was registered with.
    pub fn declared(&self) -> Buckets {
        self.declared
    }

    /// Whether this is a summary whose HDR buckets omit `value`. The caller must then pass the value
    /// to [`SlotGuard::add_omitted`] before it records it.
    #[inline]
    pub fn is_omitted_from_summary(&self, value: f64) -> bool {
        matches!(self.declared, Buckets::Summary(_))
            && !Observation::new(self.buckets, value, 1).fits_hdr_buckets()
    }

    /// Switches to the series in `guard`, which must have the same bounds and unit. Call this
    /// before [`Lease::renew`].
    pub fn renew(&self, guard: &SlotGuard) {
        assert_eq!(
            guard.definition().bounds(),
            self.buckets.bounds(),
            "the new slot must have the same bounds"
        );
        self.hdr_slot.store(guard.hdr_slot(), Ordering::Relaxed);
    }

    /// Records `value` `n` times. Returns `false` without an effect if `lease` has ended.
    #[inline]
    pub fn record(&self, lease: &Lease, value: f64, n: u64) -> bool {
        let change = Observation::new(self.buckets, value, n);
        if let Some(access) = FastAccess::try_enter()
            && change.try_apply_in(&access, self.place(lease.0.peek(&access)))
        {
            return true;
        }
        self.apply_slowly(lease, &|access, place| change.apply_in(access, place))
    }

    /// Like [`LeasedBuckets::record`], but also keeps `value` as an exemplar.
    pub fn record_traced(&self, lease: &Lease, value: f64, n: u64, ids: TraceIds) -> bool {
        self.apply_slowly(lease, &|access, place| {
            TracedObservation(Observation::new(self.buckets, value, n), ids)
                .apply_in(access, place);
        })
    }

    /// Returns the place of the series. `slot` must have just been read from the lease.
    #[inline(always)]
    fn place(&self, slot: u32) -> Place {
        Place { slot, hdr_slot: self.hdr_slot.load(Ordering::Relaxed) }
    }

    #[cold]
    fn apply_slowly(&self, lease: &Lease, apply: &dyn Fn(&Access, Place)) -> bool {
        let access = Access::enter();
        lease.0.claim().map(|slot| apply(&access, self.place(slot))).is_some()
    }
}
