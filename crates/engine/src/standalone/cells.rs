//! A standalone series: its slots, and how it is updated and read.
//!
//! A program can have hundreds of thousands of series, most of which are rarely updated. If each
//! took memory in the shard of every thread that touches it, memory would grow as series times
//! threads. Only the process's first [`DENSE_SLOTS`] slots therefore start out in shards. Later
//! series are *sparse*: they are updated [in the shared banks](apply_shared) until they become hot.

use super::detail::LocalDetail;
use super::metric::{Common, Type};
use super::totals::next_birth;
use crate::Precision;
use crate::limits::{DEFAULT_CUT_TIMEOUT, MAX_SCALARS};
use crate::record::float::bounds::Bounds;
use crate::record::float::cells::{BucketCells, accumulate};
use crate::record::gauge;
use crate::registry::held::{NO_DETAIL, retire_detail};
use crate::registry::members::key::{Field, Packed, bytes_of, hash_of, key_of, values_of};
use crate::registry::resume::note_discontinuity;
use crate::tell::{Level, tell};
use std::any::Any;
use std::fmt;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use tachometer_kernel::cut::{Banks, Cutter, latest};
use tachometer_kernel::record::{
    Access, GaugeChange, Update, apply_shared, keep_across_forks, try_add, try_add_float,
    try_change_gauge,
};
use tachometer_kernel::slots::{self, Class};
use tachometer_kernel::sync::held::{Held, lock};
use tachometer_kernel::table::Hashed;
use tachometer_kernel::{locks, retire};

/// Series in the slots below this record in shards from the start. That is at most 256 KiB for each thread.
const DENSE_SLOTS: usize = 1 << 14;
/// A sparse series moves to the shards permanently after this many updates between two cuts.
const HOT_UPDATES: u32 = 512;
/// The flag that marks the route of a sparse series. It is above every gate, so no fast path
/// accepts the route.
const SPARSE: u32 = 2 * MAX_SCALARS as u32;
/// The slot number of a series without slots. It is also above every gate.
const NO_SLOT: u32 = MAX_SCALARS as u32;
/// The precision of the detail of histograms.
pub(super) const DETAIL_PRECISION: Precision = Precision::Two;

/// One series of a [`Metric`](super::Metric). Callers must use only the methods that fit its [`Type`].
pub struct Series {
    /// The argument to the fast paths: the slot, plus [`SPARSE`] if they must not be used. Relaxed,
    /// because either path records correctly.
    route: AtomicU32,
    /// The first slot, or [`NO_SLOT`].
    pub(super) slot: u32,
    /// For a sparse series: the low 16 bits of an epoch in the upper half, and the number of
    /// updates in that epoch in the lower half. The count is approximate under contention.
    heat: AtomicU32,
    /// The slot of a histogram's detail, allocated when the series is first included in a registry.
    /// It is stored with release ordering once the slot is open.
    pub(super) detail: AtomicU32,
    /// See [`next_birth`].
    pub(super) birth: u64,
    hash: u64,
    pub(super) key: Box<[Field]>,
    pub(super) common: Arc<Common>,
    /// The values of a series for which no slots were available.
    locked: Option<Box<Mutex<Vec<u64>>>>,
    /// Whether it was removed from its map. Relaxed: a stale `false` shows a refused series in one
    /// more snapshot.
    pub(super) is_removed: AtomicBool,
}

/// The contents of a histogram.
#[derive(Clone, Debug)]
pub struct HistogramValue {
    /// The number of values up to each bound.
    pub cumulative: Vec<u64>,
    /// The number of all values.
    pub count: u64,
    /// Their sum.
    pub sum: f64,
}

impl HistogramValue {
    /// `words` are the sum and the buckets.
    pub(super) fn new(mut words: impl Iterator<Item = u64>) -> HistogramValue {
        let sum = f64::from_bits(words.next().unwrap_or(0));
        let mut cumulative: Vec<u64> = words.collect();
        let count = accumulate(&mut cumulative);
        cumulative.pop();
        HistogramValue { cumulative, count, sum }
    }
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
    /// Creates a series. This cannot fail: if the process is short of slots, its words are kept behind a mutex.
    pub(super) fn new(common: &Arc<Common>, values: &[Packed<'_>]) -> Series {
        let (of, words) = (&common.of, common.of.words());
        let mut slots = locks::setup();
        let fits = words <= usize::from(u16::MAX);
        let range = fits.then(|| slots.allot_sums(words, of.has_float_cell())).flatten();
        // A gauge is one shared word in any case.
        let dense = range.filter(|range| range.slot < DENSE_SLOTS || of.is_gauge());
        if let Some(range) = range {
            if of.is_gauge() {
                keep_across_forks(range.slot);
            } else if dense.is_some() {
                slots.prepare_for(range);
            }
        }
        drop(slots);
        if range.is_none() {
            warn_of_locks();
        }
        let slot = range.map_or(NO_SLOT, |range| range.slot as u32);
        Series {
            route: AtomicU32::new(if dense.is_some() { slot } else { slot | SPARSE }),
            slot,
            heat: AtomicU32::new(0),
            detail: AtomicU32::new(NO_DETAIL),
            birth: next_birth(),
            hash: hash_of(values),
            key: key_of(values),
            common: common.clone(),
            locked: range.is_none().then(|| Box::new(Mutex::new(vec![0; words]))),
            is_removed: AtomicBool::new(false),
        }
    }

    /// Returns its label values, in the order in which they were given.
    pub fn label_values(&self) -> impl Iterator<Item = &str> {
        values_of(&self.key)
    }

    /// Compares the label values of two series, in the order in which they were given.
    pub fn cmp_labels(&self, other: &Series) -> std::cmp::Ordering {
        bytes_of(&self.key).cmp(bytes_of(&other.key))
    }

    /// Returns the attachment that its metric was [created](super::Metric::series_of) with.
    pub fn attachment(&self) -> &dyn Any {
        &*self.common.attachment
    }

    /// Returns the bounds of a histogram. Other types have none.
    #[inline]
    pub fn bounds(&self) -> &Bounds {
        &self.common.bounds
    }

    /// Returns the type of its metric.
    pub fn of(&self) -> &Type {
        &self.common.of
    }

    #[inline(always)]
    fn route(&self) -> u32 {
        self.route.load(Ordering::Relaxed)
    }

    /// Returns its slots. The range is empty if its values are behind a mutex.
    pub(super) fn slots(&self) -> Range<usize> {
        let len = if self.locked.is_some() { 0 } else { self.common.of.words() };
        self.slot as usize..self.slot as usize + len
    }

    pub(super) fn locked(&self) -> Option<Held<'_, Vec<u64>>> {
        self.locked.as_deref().map(lock)
    }

    /// Adds to a counter of integers.
    #[inline(always)]
    pub fn add(&self, n: u64) {
        if !try_add(self.route(), n) {
            self.add_slowly(n);
        }
    }

    #[inline(never)]
    fn add_slowly(&self, n: u64) {
        self.apply([Update::Add { slot: self.slot, n }].into_iter());
    }

    /// Adds to a counter of floats.
    #[inline(always)]
    pub fn add_float(&self, value: f64) {
        if !try_add_float(self.route(), value) {
            self.add_float_slowly(value);
        }
    }

    #[inline(never)]
    fn add_float_slowly(&self, value: f64) {
        self.apply([Update::AddFloat { slot: self.slot, value }].into_iter());
    }

    /// Adds a value to a histogram.
    #[inline(always)]
    pub fn observe(&self, value: f64) {
        if !self.bucket_cells(self.route()).try_observe(self.bounds(), value) {
            self.observe_slowly(value);
        }
    }

    #[inline(never)]
    fn observe_slowly(&self, value: f64) {
        self.apply(self.bucket_cells(self.slot).updates(self.bounds(), value, 1));
    }

    #[inline(always)]
    pub(super) fn bucket_cells(&self, slot: u32) -> BucketCells {
        BucketCells { slot, detail: self.detail.load(Ordering::Acquire), scale: self.common.scale }
    }

    /// Adds values that were counted elsewhere to a histogram, as one update. `counts` has one entry for each bucket,
    /// and `detail` has seen the same values.
    pub fn add_buckets(
        &self,
        sum: f64,
        counts: impl Iterator<Item = u64> + Clone,
        detail: &LocalDetail,
    ) {
        let slots = self.slot + 1..self.slot + self.common.of.words() as u32;
        let used = slots.zip(counts).filter(|(_, n)| *n != 0);
        let sum = Update::AddFloat { slot: self.slot, value: sum };
        let buckets = used.map(|(slot, n)| Update::Add { slot, n });
        let detail = detail.updates(self.bucket_cells(self.slot).detail);
        self.apply([sum].into_iter().chain(buckets).chain(detail));
    }

    /// Applies `updates` atomically, on the general path.
    #[inline(always)]
    fn apply(&self, updates: impl Iterator<Item = Update> + Clone) {
        if let Some(mut words) = self.locked() {
            for update in updates {
                match update {
                    Update::Add { slot, n } => {
                        let word = &mut words[(slot - NO_SLOT) as usize];
                        *word = word.wrapping_add(n);
                    }
                    Update::AddFloat { value, .. } => {
                        words[0] = GaugeChange::Add(value).apply(words[0])
                    }
                    _ => {}
                }
            }
            return;
        }
        if self.route() & SPARSE != 0 {
            let epoch = apply_shared(updates.clone());
            if epoch.is_none_or(|epoch| self.heat_up(epoch) >= HOT_UPDATES) {
                // Stored before the first update of a shard, so that a reader that sees the update
                // also reads the shards.
                self.route.store(self.slot, Ordering::Relaxed);
            }
            if epoch.is_some() {
                return;
            }
        }
        let access = Access::enter();
        for update in updates {
            access.apply(update);
        }
    }

    /// Counts an update, and returns the number of updates in `epoch`.
    #[inline]
    fn heat_up(&self, epoch: u64) -> u32 {
        let (heat, epoch) = (self.heat.load(Ordering::Relaxed), u32::from(epoch as u16));
        let updates = if heat >> 16 == epoch { u32::from(heat as u16) + 1 } else { 1 };
        self.heat.store(epoch << 16 | updates, Ordering::Relaxed);
        updates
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
        if !try_change_gauge(self.slot, change) {
            self.change_gauge_slowly(change);
        }
    }

    #[cold]
    #[inline(never)]
    fn change_gauge_slowly(&self, change: GaugeChange) {
        match self.locked() {
            Some(mut words) => words[0] = change.apply(words[0]),
            None => gauge::change(self.slot, change),
        }
    }

    /// Returns the bits of a gauge, of a counter, or of the sum of a histogram, with every update that happens before the call.
    #[inline]
    pub fn bits(&self) -> u64 {
        match self.locked() {
            Some(words) => words[0],
            None if self.common.of.is_gauge() => gauge::bits(self.slot),
            None => self.latest(self.slot as usize..self.slot as usize + 1),
        }
    }

    /// Returns the number of values of a histogram, with every update that happens before the call.
    pub fn count(&self) -> u64 {
        match self.locked() {
            Some(words) => words[1..].iter().fold(0, |count, n| count.wrapping_add(*n)),
            None => self.latest(self.slots().start + 1..self.slots().end),
        }
    }

    pub(super) fn latest(&self, slots: Range<usize>) -> u64 {
        latest(slots, if self.route() & SPARSE == 0 { Banks::All } else { Banks::Shared })
    }

    /// Returns the contents of a histogram. This makes a cut if it has had updates since the last one.
    pub fn histogram(&self) -> HistogramValue {
        if let Some(words) = self.locked() {
            return HistogramValue::new(words.iter().copied());
        }
        let mut cutter = locks::cutter();
        if self.drain(&mut cutter) {
            HistogramValue::new(self.slots().map(|slot| cutter.scalar(slot)))
        } else {
            HistogramValue::new(self.slots().map(|slot| cutter.latest(slot)))
        }
    }

    /// Makes a cut if updates are pending. Returns whether the totals now include all finished
    /// updates.
    fn drain(&self, cutter: &mut Cutter) -> bool {
        !self.slots().any(|slot| cutter.is_pending(slot))
            || locks::cut(cutter, DEFAULT_CUT_TIMEOUT).is_complete()
    }

    /// Resets a counter to zero. Snapshots show a new series if its value is then below that in the previous one.
    pub fn reset(&self) {
        if let Some(mut words) = self.locked() {
            return words.fill(0);
        }
        if self.bits() == 0 {
            return;
        }
        let mut cutter = locks::cutter();
        if self.common.of.has_float_cell() {
            self.drain(&mut cutter);
        }
        cutter.clear(self.slot as usize);
        note_discontinuity(&cutter);
    }

    /// Whether this series belongs to the same map as `old`, and none of its counts in the last cut is lower.
    pub(crate) fn refills(&self, old: &Series, cutter: &Cutter) -> bool {
        let pairs = self.slots().zip(old.slots());
        let mut pairs = pairs.map(|(new, old)| (cutter.scalar(new), cutter.scalar(old)));
        Arc::ptr_eq(&self.common, &old.common)
            && match self.of() {
                Type::FloatCounter => {
                    pairs.all(|(new, old)| f64::from_bits(new) >= f64::from_bits(old))
                }
                // The sum can fall.
                Type::Histogram(_) => {
                    pairs.skip(1).all(|(new, old)| new >= old) && self.has_detail_of(old, cutter)
                }
                _ => pairs.all(|(new, old)| new >= old),
            }
    }

    /// Whether none of its HDR buckets has fewer values than that of `old`.
    fn has_detail_of(&self, old: &Series, cutter: &Cutter) -> bool {
        let detail = |of: &Series| {
            let slot = Some(of.detail.load(Ordering::Acquire)).filter(|slot| *slot != NO_DETAIL);
            slot.and_then(|slot| cutter.counts(slot as usize)).map(|counts| counts.to_counts())
        };
        detail(old).is_none_or(|old| detail(self).is_some_and(|new| new.since(&old).is_some()))
    }
}

impl Drop for Series {
    fn drop(&mut self) {
        if self.locked.is_none() {
            let slots = self.slots();
            retire(slots::Range { class: Class::Scalar, slot: slots.start, len: slots.len() });
            retire_detail(*self.detail.get_mut(), DETAIL_PRECISION);
        }
    }
}

#[cold]
fn warn_of_locks() {
    static WARNED: AtomicBool = AtomicBool::new(false);
    // Relaxed: the flag publishes nothing.
    if !WARNED.swap(true, Ordering::Relaxed) {
        let message = "the storage for counters and buckets is full, so further series take a lock for each \
                       update and are not part of the consistent cut; remove series that are no longer needed";
        tell(Level::Warn, message);
    }
}
