//! Updates a standalone series.
//!
//! With many series, the cost of an update is dominated by cache misses. A handle therefore has
//! copies of everything that an update needs, and rarely reads the [`Series`] itself.
//!
//! A series is normally updated in the calling thread's private shard. An unsharded series is
//! updated in storage that all threads share; see [`series`](super::series).

use super::local_buckets::LocalHdrBuckets;
use super::metric::MetricState;
use super::series::{NO_SLOT, Series, UNSHARDED};
use crate::record::current_trace::current_trace;
use crate::record::float::buckets::ExactBuckets;
use crate::record::float::observation::Observation;
use crate::record::gauge;
use crate::registry::allocation::{NO_HDR_SLOT, Place};
use std::cell::Cell;
use std::fmt;
use std::iter::once;
use std::ops::Deref;
use std::ptr::NonNull;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use tachometer_kernel::record::{
    Access, GaugeChange, SparseAccess, Update, apply_shared, try_add, try_add_float,
    try_change_gauge, try_observe,
};

/// To detect that an unsharded series is updated often, one in this many of its updates is sampled.
const SAMPLE_EVERY: u32 = 16;

/// A shared reference to a series. Callers must use only the methods that match the series' metric
/// type.
pub struct Handle {
    series: Arc<Series>,
    /// A copy of the series' route: its slot, plus the flag [`UNSHARDED`] if the series is
    /// unsharded. The copy may still have the flag after the series has moved to the shards.
    /// Accesses use release and acquire ordering, so that the flag is cleared in the series before
    /// any thread updates a shard.
    route: AtomicU32,
    /// A copy of the slot of a histogram's HDR buckets, or [`NO_HDR_SLOT`] if that slot is not
    /// known yet or the series takes exemplars. Accesses use release and acquire ordering, as they
    /// do for `Series::hdr_slot`.
    hdr_slot: AtomicU32,
}

impl From<Arc<Series>> for Handle {
    #[inline(always)]
    fn from(series: Arc<Series>) -> Handle {
        let (route, hdr_slot) = (series.route(), series.hdr_route.load(Ordering::Acquire));
        Handle { series, route: route.into(), hdr_slot: hdr_slot.into() }
    }
}

impl Clone for Handle {
    #[inline]
    fn clone(&self) -> Handle {
        self.series.clone().into()
    }
}

impl Deref for Handle {
    type Target = Arc<Series>;

    #[inline(always)]
    fn deref(&self) -> &Arc<Series> {
        &self.series
    }
}

impl fmt::Debug for Handle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.series.fmt(f)
    }
}

impl Handle {
    #[inline(always)]
    fn cached_route(&self) -> u32 {
        self.route.load(Ordering::Acquire)
    }

    /// Adds to a counter of integers.
    #[inline(always)]
    pub fn add(&self, n: u64) {
        if !try_add(self.cached_route(), n) {
            self.add_slowly(n);
        }
    }

    #[inline(never)]
    fn add_slowly(&self, n: u64) {
        self.apply_one(move |slot| Update::Add { slot, n });
    }

    /// Adds to a counter of floats.
    #[inline(always)]
    pub fn add_float(&self, value: f64) {
        if !try_add_float(self.cached_route(), value) {
            self.add_float_slowly(value);
        }
    }

    #[inline(never)]
    fn add_float_slowly(&self, value: f64) {
        self.apply_one(move |slot| Update::AddFloat { slot, value });
    }

    #[inline(always)]
    fn apply_one(&self, update: impl Fn(u32) -> Update) {
        if let Some((access, slot)) = self.enter_sparsely() {
            access.apply(update(slot));
        } else {
            self.apply(move |slot| once(update(slot)));
        }
    }

    /// Begins an update of an unsharded series, and returns its first slot. Returns `None` if the
    /// update needs [`Handle::apply`].
    #[inline(always)]
    fn enter_sparsely(&self) -> Option<(SparseAccess, u32)> {
        let slot = self.cached_route().checked_sub(UNSHARDED).filter(|slot| *slot != NO_SLOT)?;
        let access = SparseAccess::try_enter()?;
        access.prefetch(slot);
        self.count_sparse_update(access.epoch());
        Some((access, slot))
    }

    #[inline(always)]
    fn count_sparse_update(&self, epoch: u64) {
        if is_sampled() {
            self.series.count_updates(epoch, SAMPLE_EVERY);
            self.route.store(self.series.route(), Ordering::Release);
        }
    }

    /// Atomically applies the `updates` for the series' first slot. This is slower than the fast
    /// paths, but handles every case.
    #[inline(never)]
    fn apply<I: Iterator<Item = Update>>(&self, updates: impl Fn(u32) -> I) {
        let route = self.cached_route();
        let slot = route & !UNSHARDED;
        if slot == NO_SLOT {
            return self.apply_locked(updates(slot));
        }
        if route & UNSHARDED != 0 {
            if let Some(epoch) = apply_shared(updates(slot)) {
                return self.count_sparse_update(epoch);
            }
            // `apply_shared` fails if the thread is holding back a group of updates, which it will
            // write to its own shard. The series must therefore move to the shards.
            self.series.move_to_shards();
            self.route.store(self.series.slot, Ordering::Release);
        }
        let access = Access::enter();
        updates(slot).for_each(|update| access.apply(update));
    }

    /// Applies `updates` to a series that has no slots. Such a series keeps its values behind a
    /// mutex. The slot of each update is [`NO_SLOT`] plus the index of the value.
    #[cold]
    fn apply_locked(&self, updates: impl Iterator<Item = Update>) {
        let Some(mut words) = self.series.lock_values() else { return };
        for update in updates {
            match update {
                Update::Add { slot, n } => {
                    let word = &mut words[(slot - NO_SLOT) as usize];
                    *word = word.wrapping_add(n);
                }
                Update::AddFloat { value, .. } => {
                    words[0] = GaugeChange::Add(value).apply(words[0]);
                }
                _ => {}
            }
        }
    }

    /// Replaces the bits of a gauge.
    #[inline(always)]
    pub fn set(&self, bits: u64) {
        self.change_gauge(GaugeChange::Set(bits));
    }

    /// Adds to a gauge of floats.
    #[inline(always)]
    pub fn add_to_gauge(&self, value: f64) {
        self.change_gauge(GaugeChange::Add(value));
    }

    /// Adds to a gauge of integers, wrapping.
    #[inline(always)]
    pub fn add_to_integer_gauge(&self, n: u64) {
        self.change_gauge(GaugeChange::AddInteger(n));
    }

    #[inline(always)]
    fn change_gauge(&self, change: GaugeChange) {
        // A gauge that has a slot never has the flag `UNSHARDED`.
        if !try_change_gauge(self.cached_route(), change) {
            self.change_gauge_slowly(change);
        }
    }

    #[cold]
    #[inline(never)]
    fn change_gauge_slowly(&self, change: GaugeChange) {
        match self.series.lock_values() {
            Some(mut words) => words[0] = change.apply(words[0]),
            None => gauge::change(self.series.slot, change),
        }
    }
}

/// A [`Handle`] of a histogram.
#[derive(Clone)]
pub struct HistogramHandle {
    handle: Handle,
    /// Points to the `MetricState` that the series keeps alive. A second `Arc` would make all
    /// threads that look up series of one metric contend for its reference count.
    metric: NonNull<MetricState>,
    /// Points to the metric's buckets, so that an observation need not wait for `metric`.
    buckets: NonNull<ExactBuckets>,
}

#[allow(unsafe_code)]
// SAFETY: the pointers stand for shared references to types that are `Sync`.
unsafe impl Send for HistogramHandle {}
#[allow(unsafe_code)]
// SAFETY: as above.
unsafe impl Sync for HistogramHandle {}

// A panic leaves no update half done.
impl std::panic::UnwindSafe for HistogramHandle {}
impl std::panic::RefUnwindSafe for HistogramHandle {}

impl From<Arc<Series>> for HistogramHandle {
    #[inline(always)]
    fn from(series: Arc<Series>) -> HistogramHandle {
        let metric = NonNull::from(&*series.metric);
        let buckets = NonNull::from(&*series.metric.buckets);
        HistogramHandle { metric, buckets, handle: series.into() }
    }
}

impl Deref for HistogramHandle {
    type Target = Arc<Series>;

    #[inline(always)]
    fn deref(&self) -> &Arc<Series> {
        &self.handle.series
    }
}

impl fmt::Debug for HistogramHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.handle.fmt(f)
    }
}

impl HistogramHandle {
    #[inline(always)]
    #[allow(unsafe_code)]
    fn metric(&self) -> &MetricState {
        // SAFETY: `self.handle` owns the series, whose `metric` field is never replaced.
        unsafe { self.metric.as_ref() }
    }

    #[inline(always)]
    #[allow(unsafe_code)]
    fn buckets(&self) -> &ExactBuckets {
        // SAFETY: as above, and the metric's `buckets` field is never replaced either.
        unsafe { self.buckets.as_ref() }
    }

    /// Adds a value.
    #[inline(always)]
    pub fn observe(&self, value: f64) {
        let hdr_slot = self.handle.hdr_slot.load(Ordering::Acquire);
        if hdr_slot != NO_HDR_SLOT {
            if !Observation::new(self.buckets(), value, 1).try_record_whole(hdr_slot) {
                self.observe_any(hdr_slot, value);
            }
        } else if self.metric().is_included.load(Ordering::Relaxed) {
            self.observe_without_hdr_route(value);
        } else {
            // Without an engine, nothing would read HDR buckets.
            let cell = self.buckets().cell_of(value);
            if !try_observe(self.handle.cached_route(), cell, value) {
                self.observe_in_cell_slowly(cell, value);
            }
        }
    }

    #[inline(never)]
    fn observe_in_cell_slowly(&self, cell: u32, value: f64) {
        let count = |slot| Update::Add { slot: slot + cell, n: 1 };
        if let Some((access, slot)) = self.handle.enter_sparsely() {
            access.prefetch(slot + cell);
            access.apply(Update::AddFloat { slot, value });
            access.apply(count(slot));
        } else {
            self.handle.apply(|slot| [Update::AddFloat { slot, value }, count(slot)].into_iter());
        }
    }

    #[inline(never)]
    fn observe_any(&self, hdr_slot: u32, value: f64) {
        let observation = Observation::unrounded(self.buckets(), value, 1);
        if !observation.try_apply_any(Place { slot: self.handle.cached_route(), hdr_slot }) {
            self.handle.apply(|slot| observation.updates(Place { slot, hdr_slot }, None));
        }
    }

    /// Adds a value through a handle that is older than the series' HDR buckets, or whose series
    /// takes exemplars. Such a series gives its handles no HDR slot, so that all of its values
    /// come here and other series need no check.
    #[cold]
    #[inline(never)]
    fn observe_without_hdr_route(&self, value: f64) {
        let hdr_slot = self.handle.series.hdr_slot.load(Ordering::Acquire);
        let observation = Observation::new(self.buckets(), value, 1);
        if hdr_slot != NO_HDR_SLOT {
            // Relaxed: the load above has acquired the store.
            if self.handle.series.hdr_route.load(Ordering::Relaxed) == hdr_slot {
                self.handle.hdr_slot.store(hdr_slot, Ordering::Release);
            } else if let ids @ Some(_) = current_trace() {
                return self
                    .handle
                    .apply(|slot| observation.updates(Place { slot, hdr_slot }, ids));
            }
        }
        if !observation.try_record_whole(hdr_slot) {
            self.observe_any(hdr_slot, value);
        }
    }

    /// Adds values that were counted elsewhere, as one update. `counts` has one entry for each
    /// bucket. `hdr_buckets` must have buffered only values that `counts` describes.
    pub fn add_buckets(
        &self,
        sum: f64,
        counts: impl Iterator<Item = u64> + Clone,
        hdr_buckets: &LocalHdrBuckets,
    ) {
        let hdr_slot = self.handle.series.hdr_slot.load(Ordering::Acquire);
        let rest = hdr_buckets.rest_of(sum, self.buckets().unit);
        self.handle.apply(|slot| {
            let cells = slot + 1..slot + self.metric().value_type.slot_count() as u32;
            let omitted =
                counts.clone().enumerate().map(|(bucket, n)| n - hdr_buckets.count(bucket));
            let non_empty = cells.zip(omitted).filter(|(_, n)| *n != 0);
            let omitted = non_empty.map(|(slot, n)| Update::Add { slot, n });
            let rest = Update::AddFloat { slot, value: rest };
            once(rest).chain(omitted).chain(hdr_buckets.updates(hdr_slot))
        });
    }
}

/// Returns `true` once in [`SAMPLE_EVERY`] calls on average, in no regular pattern.
#[inline]
fn is_sampled() -> bool {
    thread_local!(static STATE: Cell<u32> = const { Cell::new(0) });
    // A linear congruential generator with the multiplier from Numerical Recipes. The comparison
    // below depends on its high bits, which are the most random. Each thread has its own increment,
    // or threads that update series in the same order would all sample the same ones.
    let increment = STATE.with(|state| std::ptr::from_ref(state).addr() as u32 | 1);
    let state = STATE.get().wrapping_mul(1_664_525).wrapping_add(increment);
    STATE.set(state);
    state <= u32::MAX / SAMPLE_EVERY
}
