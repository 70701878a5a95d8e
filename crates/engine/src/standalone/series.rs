//! A standalone series: its slots, and how it is read. A [`Handle`](super::Handle) updates it.
//!
//! Each thread records in a private shard, and a series has the same slots in every shard. A cut
//! adds the updates in all shards to the totals of the process.
//!
//! A program can have hundreds of thousands of series, most of which are rarely updated. If each
//! took memory in the shard of every thread that touches it, memory would grow as series times
//! threads. Only the process's first [`INITIALLY_SHARDED_SLOTS`] slots are therefore sharded from
//! the start. Later series use the storage that all threads share, until they are updated often
//! enough to move to the shards.

use super::metric::{MetricState, Type};
use super::totals::next_creation_number;
use crate::Precision;
use crate::limits::{DEFAULT_CUT_TIMEOUT, MAX_SCALARS};
use crate::logging::{Level, log_message};
use crate::record::float::bounds::Bounds;
use crate::record::gauge;
use crate::registry::allocation::{NO_HDR_SLOT, retire_hdr_slot};
use crate::registry::borrowed_slots::StandaloneSeries;
use crate::registry::dynamic::key::{Field, Packed, RecentKeys, bytes_of, hash_of, values_of};
use crate::registry::resume::count_discontinuity;
use std::any::Any;
use std::fmt;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use tachometer_kernel::cut::{Buffers, Cutter, latest};
use tachometer_kernel::record::keep_across_forks;
use tachometer_kernel::slots::{self, Class};
use tachometer_kernel::sync::forking::{ResetInChild, reset_in_children};
use tachometer_kernel::sync::reentrancy::{BusyMutexGuard, lock};
use tachometer_kernel::table::Hashed;
use tachometer_kernel::{locks, retire, shard_count};
use tachometer_model::histogram::float::FloatTotals;
use tachometer_model::layout::ValueSource;

/// A series whose slot is below this number uses shards from the start. These slots take at most
/// 256 KiB per thread.
const INITIALLY_SHARDED_SLOTS: usize = 1 << 14;
/// A series whose slot is below this number needs few updates to move to the shards, as long as
/// there are few threads. These slots take at most 1 MiB per thread, however many threads follow.
const READILY_SHARDED_SLOTS: u32 = 1 << 16;
/// The range of [`hot_updates`]. A series that needs the fewest is likely to move, so the thread that
/// creates it is prepared for that.
const FEWEST_HOT_UPDATES: u32 = 32;
const MOST_HOT_UPDATES: u32 = 512;
/// The flag in [`Series::route`] for a series that uses the shared storage. It makes the route
/// exceed every valid slot, so the bounds check of each fast path rejects the series.
pub(super) const UNSHARDED: u32 = 2 * MAX_SCALARS as u32;
/// The slot number of a series without slots. The fast paths reject it too.
pub(super) const NO_SLOT: u32 = MAX_SCALARS as u32;
/// The precision of the HDR buckets of a histogram.
pub(super) const HDR_PRECISION: Precision = Precision::Two;

/// One series of a [`Metric`](super::Metric). Callers must use only the methods that apply to its
/// [`Type`].
// A lookup reads the first five fields, so they directly follow the reference count of the `Arc`.
#[repr(C)]
pub struct Series {
    /// The hash of `key`.
    hash: u64,
    /// The label values.
    pub(super) key: Arc<[Field]>,
    /// Where updates go: the slot, plus [`UNSHARDED`] if they must take the slow path to the shared
    /// storage. Relaxed, because the fast and the slow path both record correctly.
    route: AtomicU32,
    /// What handles copy: `hdr_slot`, unless the series takes exemplars. It is stored with release
    /// ordering, before `hdr_slot`.
    pub(super) hdr_route: AtomicU32,
    pub(super) metric: Arc<MetricState>,
    /// The first slot, or [`NO_SLOT`].
    pub(super) slot: u32,
    /// Tracks how often an unsharded series is updated. The upper half holds the low 16 bits of an
    /// epoch (a period between two cuts), and the lower half counts the updates in that epoch. The
    /// count is approximate under contention.
    recent_updates: AtomicU32,
    /// The slot of a histogram's HDR buckets, allocated when the series is first included in a
    /// registry. It is stored with release ordering once the slot is ready for updates.
    pub(super) hdr_slot: AtomicU32,
    /// Whether the series was removed from its `SeriesMap`. Relaxed: a stale `false` matters only
    /// if a registry refused the series, which then appears in one more snapshot.
    pub(super) is_removed: AtomicBool,
    /// See [`next_creation_number`].
    pub(super) creation_number: u64,
    /// The same for `hdr_slot`. Relaxed: it is stored before that.
    pub(super) hdr_creation_number: AtomicU64,
    /// The values of a series for which no slots were available.
    locked_values: Option<Arc<LockedValues>>,
}

/// The values of a series that has no slots.
struct LockedValues(Mutex<Vec<u64>>);

impl LockedValues {
    fn new(value_type: &Type) -> Arc<LockedValues> {
        let values = Arc::new(LockedValues(Mutex::new(vec![0; value_type.slot_count()])));
        if !value_type.is_gauge() {
            reset_in_children(&values);
        }
        values
    }
}

impl ResetInChild for LockedValues {
    fn reset_in_child(&self) {
        lock(&self.0).fill(0);
    }
}

/// The contents of a histogram.
#[derive(Clone, Debug)]
pub struct HistogramValue {
    /// For each bound, the number of values that do not exceed it.
    pub cumulative: Vec<u64>,
    /// The number of all values.
    pub count: u64,
    /// The sum of all values.
    pub sum: f64,
}

impl Hashed for Series {
    #[inline(always)]
    fn hash(&self) -> u64 {
        self.hash
    }
}

impl fmt::Debug for Series {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Series").field(&Vec::from_iter(self.label_values())).finish()
    }
}

// A panic leaves no update half done.
impl std::panic::UnwindSafe for Series {}
impl std::panic::RefUnwindSafe for Series {}

impl Series {
    /// Creates a series. This cannot fail: if the process is out of slots, the series keeps its
    /// values behind a mutex.
    pub(super) fn new(metric: &Arc<MetricState>, values: &[Packed<'_>]) -> Series {
        let value_type = &metric.value_type;
        let slot_count = metric.value_type.slot_count();
        let mut slots = locks::setup();
        let is_float = value_type.has_float_cell();
        // A histogram with more buckets would take too much of the process's storage.
        let fits = slot_count <= usize::from(u16::MAX);
        let range = if fits { slots.try_allocate_counters(slot_count, is_float) } else { None };
        // A gauge is one word that all threads share, so its fast path costs no memory in shards.
        let has_fast_path = range
            .is_some_and(|range| range.slot < INITIALLY_SHARDED_SLOTS || value_type.is_gauge());
        if let Some(range) = range {
            if value_type.is_gauge() {
                keep_across_forks(range.slot);
                slots.prepare_gauge(range.slot);
            } else if has_fast_path {
                slots.prepare_for(range);
            } else {
                slots.prepare_shared(range);
                if hot_updates(range.slot as u32) == FEWEST_HOT_UPDATES {
                    slots.prepare_for(range);
                }
            }
        }
        drop(slots);

        if range.is_none() {
            warn_storage_full();
        }
        let slot = range.map_or(NO_SLOT, |range| range.slot as u32);
        let hash = hash_of(values);
        Series {
            route: AtomicU32::new(if has_fast_path { slot } else { slot | UNSHARDED }),
            slot,
            recent_updates: AtomicU32::new(0),
            hdr_slot: AtomicU32::new(NO_HDR_SLOT),
            hdr_route: AtomicU32::new(NO_HDR_SLOT),
            creation_number: next_creation_number(),
            hdr_creation_number: AtomicU64::new(0),
            hash,
            key: shared_key(hash, values),
            metric: metric.clone(),
            locked_values: range.is_none().then(|| LockedValues::new(value_type)),
            is_removed: AtomicBool::new(false),
        }
    }

    /// Returns the series' label values, in the order in which they were given.
    pub fn label_values(&self) -> impl Iterator<Item = &str> {
        values_of(&self.key)
    }

    /// Compares the label values of two series, in the order in which they were given.
    pub fn cmp_labels(&self, other: &Series) -> std::cmp::Ordering {
        bytes_of(&self.key).cmp(bytes_of(&other.key))
    }

    /// Returns the attachment that its metric was [created](super::Metric::new_series) with.
    pub fn attachment(&self) -> &dyn Any {
        &*self.metric.attachment
    }

    /// Returns the bounds of a histogram. Other types have none.
    #[inline]
    pub fn bounds(&self) -> &Bounds {
        &self.metric.buckets.bounds
    }

    /// Returns the type of its metric.
    pub fn value_type(&self) -> &Type {
        &self.metric.value_type
    }

    #[inline(always)]
    pub(super) fn route(&self) -> u32 {
        self.route.load(Ordering::Relaxed)
    }

    /// Returns the series' slots. The range is empty if its values are behind a mutex.
    pub(super) fn slots(&self) -> Range<usize> {
        let len =
            if self.locked_values.is_some() { 0 } else { self.metric.value_type.slot_count() };
        self.slot as usize..self.slot as usize + len
    }

    /// Locks and returns the values of a series without slots. Returns `None` if it has slots.
    pub(super) fn lock_values(&self) -> Option<BusyMutexGuard<'_, Vec<u64>>> {
        self.locked_values.as_deref().map(|values| lock(&values.0))
    }

    /// Returns the slot of a histogram's HDR buckets, if it has any.
    #[inline]
    pub(super) fn hdr_slot(&self) -> Option<usize> {
        let slot = self.hdr_slot.load(Ordering::Acquire);
        (slot != NO_HDR_SLOT).then_some(slot as usize)
    }

    /// Returns the contents of this histogram, given its `totals`.
    pub(super) fn value_of(&self, totals: FloatTotals<'_>) -> HistogramValue {
        let (bounds, unit) = (self.metric.buckets.bounds(), self.metric.buckets.unit);
        let cumulative = totals.cumulative(bounds, unit);
        HistogramValue { cumulative, count: totals.count(), sum: totals.sum(unit) }
    }

    /// Counts `n` updates of an unsharded series in `epoch`, and moves it to the shards once it
    /// reaches [`hot_updates`] in one epoch.
    pub(super) fn count_updates(&self, epoch: u64, n: u32) {
        let recent_updates = self.recent_updates.load(Ordering::Relaxed);
        let epoch = u32::from(epoch as u16);
        let updates =
            if recent_updates >> 16 == epoch { u32::from(recent_updates as u16) + n } else { n };
        self.recent_updates.store(epoch << 16 | updates, Ordering::Relaxed);
        if updates >= hot_updates(self.slot) {
            self.move_to_shards();
        }
    }

    /// Moves the series to the shards. Call this before the series is first updated in a shard,
    /// because readers skip the shards for as long as the series is unsharded.
    pub(super) fn move_to_shards(&self) {
        self.route.store(self.slot, Ordering::Relaxed);
    }

    /// Returns the bits of a gauge or a counter, including every update that happens before the call.
    #[inline]
    pub fn bits(&self) -> u64 {
        match self.lock_values() {
            Some(words) => words[0],
            None if self.metric.value_type.is_gauge() => gauge::bits(self.slot),
            None => self.latest(self.slot as usize..self.slot as usize + 1),
        }
    }

    /// Returns the number of values of a histogram, including every update that happens before the
    /// call. This makes a cut if the histogram has HDR buckets.
    pub fn count(&self) -> u64 {
        if self.hdr_slot().is_some() || self.locked_values.is_some() {
            return self.read_totals(|totals| totals.count());
        }
        self.latest(self.slots().start + 1..self.slots().end)
    }

    /// Like [`Series::count`], for the sum of the values.
    pub fn sum(&self) -> f64 {
        if self.hdr_slot().is_some() {
            return self.read_totals(|totals| totals.sum(self.metric.buckets.unit));
        }
        f64::from_bits(self.bits())
    }

    /// Whether this is a counter or histogram that is not zero.
    pub(super) fn has_total(&self) -> bool {
        match self.value_type() {
            Type::Histogram(_) => self.count() > 0,
            other => !other.is_gauge() && self.bits() != 0,
        }
    }

    /// Returns the sum of `slots`, including every update that happens before the call.
    pub(super) fn latest(&self, slots: Range<usize>) -> u64 {
        latest(slots, if self.route() & UNSHARDED == 0 { Buffers::All } else { Buffers::Shared })
    }

    /// Returns the contents of a histogram. This makes a cut if the histogram may have been updated
    /// since the last cut.
    pub fn histogram(&self) -> HistogramValue {
        self.read_totals(|totals| self.value_of(totals))
    }

    fn read_totals<T>(&self, read: impl FnOnce(FloatTotals<'_>) -> T) -> T {
        if let Some(cells) = self.lock_values() {
            return read(FloatTotals { counts: None, cells: &cells });
        }
        let mut cutter = locks::cutter();
        let is_complete = self.cut_if_pending(&mut cutter);
        // If the cut is incomplete, add the pending updates of each slot, although the slots may
        // then be inconsistent with each other.
        let cell = |slot| if is_complete { cutter.scalar(slot) } else { cutter.latest(slot) };
        let cells = Vec::from_iter(self.slots().map(cell));
        let counts = self.hdr_slot().and_then(|slot| cutter.counts(slot));
        read(FloatTotals { counts, cells: &cells })
    }

    /// Makes a cut if updates may be pending, which only cells can rule out. Returns whether the
    /// totals now include all finished updates.
    fn cut_if_pending(&self, cutter: &mut Cutter) -> bool {
        self.hdr_slot().is_none() && !self.slots().any(|slot| cutter.is_pending(slot))
            || locks::cut(cutter, DEFAULT_CUT_TIMEOUT).is_complete()
    }

    /// Resets a counter to zero. If the next snapshot finds a lower value than the previous
    /// snapshot, the counter is exported as a new series.
    pub fn reset(&self) {
        if let Some(mut words) = self.lock_values() {
            return words.fill(0);
        }
        if self.bits() == 0 {
            return;
        }
        let mut cutter = locks::cutter();
        // Clearing a float while updates are pending could leave a rounding error, so cut first.
        if self.metric.value_type.has_float_cell() {
            self.cut_if_pending(&mut cutter);
        }
        cutter.clear(self.slot as usize);
        count_discontinuity(&cutter);
    }

    /// Whether each HDR bucket has at least as many values as the same bucket of `old`.
    fn has_hdr_counts_at_least(&self, old: &Series, cutter: &Cutter) -> bool {
        let counts = |series: &Series| Some(cutter.counts(series.hdr_slot()?)?.to_counts());
        counts(old).is_none_or(|old| counts(self).is_some_and(|new| new.since(&old).is_some()))
    }
}

impl StandaloneSeries for Series {
    fn source(&self) -> ValueSource {
        let slot = self.slot as usize;
        match self.value_type() {
            // Relaxed: `hdr_slot` was set under the registry's lock, before registration.
            Type::Histogram(_) => {
                ValueSource::Buckets { slot, hdr_slot: self.hdr_slot.load(Ordering::Relaxed) }
            }
            Type::SignedGauge => ValueSource::Integer { slot, is_signed: true },
            Type::UnsignedGauge => ValueSource::Integer { slot, is_signed: false },
            Type::Counter | Type::FloatCounter | Type::Gauge => ValueSource::Scalar(slot),
        }
    }

    fn is_float_counter(&self) -> bool {
        *self.value_type() == Type::FloatCounter
    }

    fn bits(&self) -> u64 {
        Series::bits(self)
    }

    fn continues(&self, old: &dyn StandaloneSeries, cutter: &Cutter) -> bool {
        let Some(old) = (old as &dyn Any).downcast_ref::<Series>() else { return false };
        if !Arc::ptr_eq(&self.metric, &old.metric) {
            return false;
        }
        let pairs = self.slots().zip(old.slots());
        let mut pairs = pairs.map(|(new, old)| (cutter.scalar(new), cutter.scalar(old)));
        match self.value_type() {
            Type::FloatCounter => {
                pairs.all(|(new, old)| f64::from_bits(new) >= f64::from_bits(old))
            }
            Type::Histogram(bounds) => {
                // The old series may have counted in its cells what the new one has in HDR buckets.
                let [new_cells, old_cells] = [self, old].map(|series| {
                    let hdr_slot = series.hdr_slot.load(Ordering::Acquire) as usize;
                    FloatTotals::in_cut(cutter, series.slot as usize, hdr_slot, bounds)
                        .to_cells(bounds, self.metric.buckets.unit)
                });
                // Skip the sum, which can decrease.
                new_cells.iter().zip(&old_cells).skip(1).all(|(new, old)| new >= old)
                    && self.has_hdr_counts_at_least(old, cutter)
            }
            _ => pairs.all(|(new, old)| new >= old),
        }
    }
}

impl Drop for Series {
    fn drop(&mut self) {
        if self.locked_values.is_none() {
            let slots = self.slots();
            retire(slots::SlotRange { class: Class::Scalar, slot: slots.start, len: slots.len() });
            retire_hdr_slot(*self.hdr_slot.get_mut(), HDR_PRECISION, None);
        }
    }
}

/// Returns the key of `values`. A program tends to look up the same values in several metrics in a
/// row, and only the first lookup misses the CPU's cache on a key that they share.
fn shared_key(hash: u64, values: &[Packed<'_>]) -> Arc<[Field]> {
    static RECENT: Mutex<Option<RecentKeys>> = Mutex::new(None);
    lock(&RECENT).get_or_insert_default().get_or_insert(hash, values)
}

/// Returns the number of updates between two cuts after which the unsharded series in `slot` moves
/// to the shards. The move is permanent, and the series may then take memory in every thread.
///
/// For example, with ten recording threads, a series in the first 65,536 slots needs 80 updates.
fn hot_updates(slot: u32) -> u32 {
    if slot < READILY_SHARDED_SLOTS {
        (8 * shard_count() as u32).clamp(FEWEST_HOT_UPDATES, MOST_HOT_UPDATES)
    } else {
        MOST_HOT_UPDATES
    }
}

#[cold]
fn warn_storage_full() {
    static WARNED: AtomicBool = AtomicBool::new(false);
    let message = "the storage for counters and buckets is full, so further series take a lock for \
                   each update and are not part of the consistent cut; remove series that are no \
                   longer needed";
    // `warn_once` would log nothing, because the caller may hold a lock that marks the thread as
    // busy. Relaxed: the flag publishes no other data.
    if !WARNED.swap(true, Ordering::Relaxed) {
        log_message(Level::Warn, message);
    }
}
