//! Allocates slots to series, and reuses them.
//!
//! A *slot* is an index among the scalars (counters and gauges) or among the histograms of the
//! process. A series has the same slot in every thread's storage. A [retired](crate::retire) slot
//! can be reused after the next complete [cut](crate::cut), which has drained the slot's updates
//! from all threads.
//!
//! To *prepare* a thread is to give it storage and make that storage resident, so that its updates
//! cause no page faults. The storage includes a *journal*, which queues histogram values, and a
//! *pool*, from which histogram buckets are allocated.

use crate::buffer::buckets::{Scheme, worst_case_bytes};
use crate::buffer::scalars;
use crate::domain::{busy_pool_bytes, domain};
use crate::floats;
use crate::histogram::{Shape, Splits};
use crate::limits::MANY_HISTOGRAMS;
use crate::record::{list_ref_table, prepare_thread};
use crate::shared::Shared;
use crate::slot_set::HISTOGRAM_CELLS;
use crate::storage::layout::{SLOTS_PER_PAGE, SlotCounts, cell_offset};
use std::collections::BTreeMap;
use std::sync::Weak;
use std::sync::atomic::Ordering;

/// The fallback slot for `static` handles that could not get a slot of their own. Their updates are
/// counted together. There is one such slot among the scalars and one among the histograms.
pub const SINK: usize = 0;
/// The slot of a histogram whose values are discarded.
pub const DISCARD_SLOT: usize = 1;
/// The number of histogram slots that are never allocated.
const RESERVED_HISTOGRAMS: usize = DISCARD_SLOT + 1;
/// A registering thread makes this many bytes of its journal resident for each histogram. That is
/// enough for 16 values.
const JOURNAL_BYTES_PER_HISTOGRAM: usize = 128;

/// The kind of metric that a slot stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Class {
    /// A counter or a gauge.
    Scalar,
    /// A histogram with 1 to 3 significant figures.
    Histogram(u8),
}

/// Neighbouring slots of one class.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlotRange {
    /// The class of the slots.
    pub class: Class,
    /// The first slot.
    pub slot: usize,
    /// The number of slots.
    pub len: usize,
}

impl Class {
    /// Free slots of histograms serve any precision and any bounds.
    fn sort(self) -> Sort {
        if self == Class::Scalar { Sort::Scalar } else { Sort::Histogram }
    }
}

/// What free slots must have in common to serve one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Sort {
    Scalar,
    Histogram,
}

/// The reason that slots could not be allocated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AllocError {
    /// All slots of a class are taken.
    TooMany {
        /// The name of the requested resource.
        what: &'static str,
        /// The limit that was reached.
        limit: usize,
    },
    /// The system has no memory or address space.
    NoMemory,
}

/// The slots of the process.
#[derive(Debug)]
pub struct Slots {
    /// The number of slots that were ever allocated. The reserved histogram slots, [`SINK`] and
    /// [`DISCARD_SLOT`], are included once any other histogram has been allocated.
    used: SlotCounts,
    /// The maximum number of bytes that the buckets of all allocated histograms can need in a pool.
    worst_case_pool_bytes: usize,
    /// The first slot of each free range, by sort and length.
    free: BTreeMap<(Sort, usize), Vec<usize>>,
    /// The arguments of the last call of [`Slots::repartition_free`], or `None` if a range has been
    /// freed since.
    last_partition: Option<(Sort, usize)>,
    /// The callbacks that were passed to [`Slots::watch_histograms`].
    watchers: Vec<Weak<dyn Fn() + Send + Sync>>,
}

impl Slots {
    pub(crate) const fn new() -> Self {
        Slots {
            used: SlotCounts { scalars: SINK + 1, histograms: 0 },
            worst_case_pool_bytes: 0,
            free: BTreeMap::new(),
            last_partition: None,
            watchers: Vec::new(),
        }
    }

    /// Allocates `len` neighbouring slots whose values are zero, and prepares the calling thread to
    /// use them.
    pub fn allocate(&mut self, class: Class, len: usize) -> Result<SlotRange, AllocError> {
        self.reuse_or_allocate(class, &[], len).inspect(|range| self.prepare_for(*range))
    }

    /// Like [`Slots::allocate`], for histograms whose counts at bounds are exact. The slots take the
    /// elements of `splits` in turn, so `len` is a multiple of their number. All have these `figures`.
    ///
    /// The calling thread is not [prepared](Slots::prepare_for).
    pub fn allocate_with_splits(
        &mut self,
        figures: u8,
        splits: &'static [Splits],
        len: usize,
    ) -> Result<SlotRange, AllocError> {
        assert!(splits.iter().all(|splits| splits.shape() == Shape::new(figures)));
        assert!(len.is_multiple_of(splits.len()));
        self.reuse_or_allocate(Class::Histogram(figures), splits, len)
    }

    fn reuse_or_allocate(
        &mut self,
        class: Class,
        splits: &'static [Splits],
        len: usize,
    ) -> Result<SlotRange, AllocError> {
        let shared = domain().create_shared().ok_or(AllocError::NoMemory)?;
        let mut pool_bytes = self.worst_case_pool_bytes;
        if let Class::Histogram(figures) = class {
            if self.used.histograms == 0 {
                pool_bytes = RESERVED_HISTOGRAMS * worst_case_bytes(Shape::new(1).into());
            }
            let width = splits.len().max(1);
            let bytes: usize = schemes(figures, splits).take(width).map(worst_case_bytes).sum();
            pool_bytes = pool_bytes.saturating_add(bytes.saturating_mul(len / width));
            // The shared pools must have space for every bucket, so that no value is lost when no
            // aggregator runs.
            if pool_bytes > shared.arena.plan.pool_bytes {
                return Err(self.too_many(shared, class));
            }
        }

        let (range, used) = (self.take_free(class, len).map(|range| (range, self.used)))
            .or_else(|| self.unused_range(shared, class, len))
            .or_else(|| {
                self.repartition_free(class.sort(), len);
                Some((self.take_free(class, len)?, self.used))
            })
            .ok_or_else(|| self.too_many(shared, class))?;
        let has_grown = (used, pool_bytes) != (self.used, self.worst_case_pool_bytes);
        if has_grown && !domain().commit_slots(shared, used, pool_bytes) {
            if used == self.used {
                self.put_free(range);
            }
            return Err(AllocError::NoMemory);
        }
        if let Class::Histogram(figures) = class {
            for (slot, scheme) in (range.slot..range.slot + len).zip(schemes(figures, splits)) {
                domain().set_scheme(slot, figures, scheme.splits);
            }
        }
        self.used = used;
        self.worst_case_pool_bytes = pool_bytes;
        self.wake_watchers();
        Ok(range)
    }

    /// Prepares the calling thread to use `range`.
    pub fn prepare_for(&self, SlotRange { class, slot, len }: SlotRange) {
        // Only the new scalars are made resident: a thread that adds one series to a large process
        // should not pay for all the others.
        let journal_bytes = self.used.histograms * JOURNAL_BYTES_PER_HISTOGRAM;
        let scalars = if class == Class::Scalar { slot..slot + len } else { 0..0 };
        if let Some(shard) = prepare_thread() {
            shard.prefault(scalars, journal_bytes);
        }
    }

    /// Lets [`count`](crate::count) work in a process that has no slots.
    pub fn prepare_statistics(&mut self) {
        domain().create_shared();
    }

    /// Makes the scalars in `range` resident in the shared buffers, so that [sparse
    /// updates](crate::record::apply_shared) cause no page faults.
    pub fn prepare_shared(&self, SlotRange { slot, len, .. }: SlotRange) {
        for buffer in domain().shared().into_iter().flat_map(|shared| shared.arena.buffers) {
            scalars::prefault_marks(buffer, slot..slot + len);
            buffer.prefault(cell_offset(slot)..cell_offset(slot + len));
        }
    }

    /// Prepares the calling thread to change the gauge in `slot`, also during a cut.
    pub fn prepare_gauge(&self, slot: usize) {
        let Some(shared) = domain().shared() else { return };
        shared.gauges.prefault(8 * slot..8 * (slot + 1));
        shared.prefault_saves(slot..slot + 1);
        // A gauge has only a mark in a thread's buffers.
        if let Some(shard) = prepare_thread()
            && slot < shard.arena.committed_scalars()
        {
            for buffer in shard.arena.buffers {
                scalars::prefault_marks(buffer, slot..slot + 1);
            }
        }
    }

    /// Allocates `len` neighbouring counters, the first of which is a [float
    /// cell](Slots::try_allocate_counters).
    pub fn allocate_float(&mut self, len: usize) -> Result<SlotRange, AllocError> {
        self.allocate(Class::Scalar, len).inspect(|range| classify(*range, true))
    }

    /// Allocates `len` neighbouring counters for a caller that has a fallback if the allocation
    /// fails. Once three quarters of the scalar slots have been allocated, this method only reuses
    /// freed ranges, which leaves the last quarter to the other methods.
    ///
    /// With `has_float`, the first counter is a *float cell*: it holds the bits of an `f64`, and
    /// takes float additions only.
    ///
    /// The calling thread is not [prepared](Slots::prepare_for).
    pub fn try_allocate_counters(&mut self, len: usize, has_float: bool) -> Option<SlotRange> {
        let capacity = domain().create_shared()?.arena.plan.capacity.scalars;
        let room = (capacity - capacity / 4).saturating_sub(self.used.scalars);
        if len == 1 && room >= SLOTS_PER_PAGE {
            self.set_aside_single_scalars();
        }
        let range = if len <= room {
            self.reuse_or_allocate(Class::Scalar, &[], len).ok()?
        } else {
            self.take_free(Class::Scalar, len)?
        };
        classify(range, has_float);
        Some(range)
    }

    /// Makes the next single scalars neighbours, in a process that has many scalars. Scattered among
    /// the buckets of float histograms, a few gauges would fault in every page of the gauges'
    /// columns.
    fn set_aside_single_scalars(&mut self) {
        let singles = (Sort::Scalar, 1);
        if self.used.scalars >= 8 * SLOTS_PER_PAGE
            && self.free.get_mut(&singles).is_none_or(|slots| slots.is_empty())
            && let Ok(SlotRange { slot, len, .. }) =
                self.reuse_or_allocate(Class::Scalar, &[], SLOTS_PER_PAGE)
        {
            self.last_partition = None;
            self.free.entry(singles).or_default().extend((slot..slot + len).rev());
        }
    }

    /// Returns `len` slots that have never been used, and the number of used slots with them.
    fn unused_range(
        &self,
        shared: &Shared,
        class: Class,
        len: usize,
    ) -> Option<(SlotRange, SlotCounts)> {
        let (mut used, capacity) = (self.used, shared.arena.plan.capacity);
        let (end, limit) = match class {
            Class::Scalar => (&mut used.scalars, capacity.scalars),
            Class::Histogram(_) => {
                used.histograms = used.histograms.max(RESERVED_HISTOGRAMS);
                (&mut used.histograms, capacity.histograms)
            }
        };
        let slot = *end;
        *end = slot.checked_add(len).filter(|end| *end <= limit)?;
        Some((SlotRange { class, slot, len }, used))
    }

    fn too_many(&self, shared: &Shared, class: Class) -> AllocError {
        if class == Class::Scalar {
            let limit = shared.arena.plan.capacity.scalars;
            return AllocError::TooMany { what: "counters and gauges in the process", limit };
        }
        // The limit depends on the sizes of the histograms, so report how many there are.
        let free =
            self.free.range((Sort::Histogram, 0)..).map(|((_, len), slots)| len * slots.len());
        let limit = self.used.histograms.max(RESERVED_HISTOGRAMS) - free.sum::<usize>();
        AllocError::TooMany { what: "histograms in the process", limit }
    }

    /// Prepares the calling thread for every slot. From now on, enough of the shared pools is also
    /// kept writable for every bucket of every histogram, except on the portable back end.
    pub fn prepare_thread(&mut self) -> Result<(), AllocError> {
        let shared = domain().create_shared().ok_or(AllocError::NoMemory)?;
        domain().commits_worst_case.store(true, Ordering::Relaxed);
        self.wake_watchers();
        if !domain().commit_slots(shared, self.used, self.worst_case_pool_bytes) {
            return Err(AllocError::NoMemory);
        }

        let Some(shard) = prepare_thread() else {
            let limit = crate::sizes::max_shards();
            if domain().shards.len() >= limit {
                return Err(AllocError::TooMany { what: "recording threads", limit });
            }
            return Err(AllocError::NoMemory);
        };
        list_ref_table().ok_or(AllocError::NoMemory)?.prefault();
        shard.prefault(0..self.used.scalars, usize::MAX);
        shared.prefault_saves(0..self.used.scalars.min(shared.arena.committed_scalars()));
        shard.prefault_pools(self.used.histograms, busy_pool_bytes(self.used.histograms));
        Ok(())
    }

    /// Whether the journals should be read between cuts even while few values arrive, so that a
    /// sudden burst does not fill them. This is the case if there are at least [`MANY_HISTOGRAMS`].
    /// After a call of [`Slots::prepare_thread`], a single histogram is enough.
    pub fn needs_polls(&self) -> bool {
        let is_prepared = domain().commits_worst_case.load(Ordering::Relaxed);
        self.used.histograms >= if is_prepared { 1 } else { MANY_HISTOGRAMS }
    }

    fn wake_watchers(&mut self) {
        if self.needs_polls() {
            for wake in self.watchers.drain(..).filter_map(|wake| wake.upgrade()) {
                wake();
            }
        }
    }

    /// Registers `wake` to be called once when the process starts to [need
    /// polls](Slots::needs_polls), unless the callback has been dropped by then.
    pub fn watch_histograms(&mut self, wake: Weak<dyn Fn() + Send + Sync>) {
        self.watchers.retain(|wake| wake.strong_count() > 0);
        self.watchers.push(wake);
    }

    fn take_free(&mut self, class: Class, len: usize) -> Option<SlotRange> {
        let slot = self.free.get_mut(&(class.sort(), len))?.pop()?;
        Some(SlotRange { class, slot, len })
    }

    fn put_free(&mut self, range: SlotRange) {
        self.last_partition = None;
        self.free.entry((range.class.sort(), range.len)).or_default().push(range.slot);
    }

    /// Joins the neighbouring free slots of a sort and splits them into ranges of `len`, so that
    /// slots that were freed in ranges of other lengths can be reused.
    fn repartition_free(&mut self, sort: Sort, len: usize) {
        if self.last_partition.replace((sort, len)) == Some((sort, len)) {
            return;
        }
        // The first slot and the length of each free range.
        let mut free: Vec<(usize, usize)> = Vec::new();
        for ((_, len), slots) in self.free.iter_mut().filter(|((other, _), _)| *other == sort) {
            free.extend(slots.drain(..).map(|slot| (slot, *len)));
        }
        free.sort_unstable();
        // Merge each range into the preceding one if the two are adjacent.
        free.dedup_by(|(next_slot, next_len), (slot, joined_len)| {
            let is_adjacent = *slot + *joined_len == *next_slot;
            *joined_len += if is_adjacent { *next_len } else { 0 };
            is_adjacent
        });
        for (mut slot, mut remaining) in free {
            while remaining > 0 {
                let piece = remaining.min(len);
                self.free.entry((sort, piece)).or_default().push(slot);
                slot += piece;
                remaining -= piece;
            }
        }
    }

    /// Makes a range available again, after a cut has reset its values.
    pub(crate) fn recycle(&mut self, range: SlotRange) {
        if range.class != Class::Scalar {
            for slot in range.slot..range.slot + range.len {
                self.worst_case_pool_bytes -= worst_case_bytes(domain().scheme(slot));
            }
        }
        self.put_free(range);
    }
}

/// Returns the schemes of neighbouring histograms, which take the elements of `splits` in turn.
fn schemes(figures: u8, splits: &'static [Splits]) -> impl Iterator<Item = Scheme> {
    let (shape, mut splits) = (Shape::new(figures), splits.iter().cycle());
    std::iter::repeat_with(move || Scheme { shape, splits: splits.next() })
}

/// Tells the cut how to read a range of counters that has just been allocated.
fn classify(SlotRange { slot, len, .. }: SlotRange, has_float: bool) {
    floats::set(slot, has_float);
    if has_float && len > 1 {
        for cell in slot..slot + len {
            HISTOGRAM_CELLS.set(cell, true);
        }
    }
}
