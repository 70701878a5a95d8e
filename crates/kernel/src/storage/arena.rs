//! An *arena* is a reservation of address space that holds two [buffers](super::layout). It tracks
//! how much of that space is committed (writable).
//!
//! Memory is committed before anything can refer to it, so an update never needs a system call to
//! access it. The parts of an arena only grow, and committing is idempotent, so several threads may
//! grow the same arena at once.

use super::ArenaPtr;
use super::layout::{
    ALIGNMENT, HEADER_BYTES, JOURNAL, JOURNAL_BYTES, POOL_UNIT, SLOTS_PER_LINE, SlotCounts,
    cell_offset, descriptor_link_offset, mark_offset,
};
use crate::sync::{AtomicUsize, Ordering};
use std::cell::Cell;

/// The space at the start of an arena for its *owner*: the `Shard` or `Shared` that uses the arena.
/// The owner's [scratch array](Arena::scratch) follows.
const OWNER_BYTES: usize = 512;
/// The space for the owning structure and its scratch array. It is always writable, so it is
/// resident in a process that locks its memory.
const PREFIX_BYTES: usize = 32 << 10;

/// The sizes of an arena's parts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Plan {
    /// The maximum numbers of scalar slots and histogram slots.
    pub(crate) capacity: SlotCounts,
    /// How many *columns* follow the buffers. A column is an array with one word for each slot:
    /// `columns.scalars` columns have a word for each scalar, and `columns.histograms` columns have
    /// a word for each histogram. One of the two numbers is zero.
    pub(crate) columns: SlotCounts,
    /// The size of each buffer's pool, from which histogram buckets and exemplars are allocated.
    pub(crate) pool_bytes: usize,
    /// Whether each buffer has a journal of histogram values.
    pub(crate) has_journal: bool,
}

impl Plan {
    /// Returns a plan for an arena of `bytes` bytes, in which the pools get all space that the
    /// other parts do not need.
    pub(crate) fn within(bytes: usize, capacity: SlotCounts, columns: SlotCounts) -> Plan {
        let without_pools = Plan { capacity, columns, pool_bytes: 0, has_journal: false };
        let pool_bytes = bytes.saturating_sub(without_pools.bytes()) / 2 / POOL_UNIT * POOL_UNIT;
        Plan { pool_bytes, ..without_pools }
    }

    /// The address space to reserve.
    pub(crate) const fn bytes(self) -> usize {
        self.column_offset(self.columns.scalars + self.columns.histograms)
    }

    /// The number of unused bytes before a buffer's journal.
    ///
    /// The journal is at a fixed offset, after an array with one link for each histogram. That
    /// array is sized for the process-wide limit of `MAX_HISTOGRAMS`. If this plan's capacity is
    /// lower, the end of the array is unused and can hold a small pool.
    pub(crate) const fn gap_bytes(self) -> usize {
        JOURNAL.saturating_sub(self.gap_start()) / ALIGNMENT * ALIGNMENT
    }

    const fn gap_start(self) -> usize {
        descriptor_link_offset(self.capacity.histograms).next_multiple_of(ALIGNMENT)
    }

    const fn is_pool_in_gap(self) -> bool {
        self.pool_bytes > 0 && self.pool_bytes <= self.gap_bytes()
    }

    pub(crate) const fn pool_start(self) -> usize {
        if self.is_pool_in_gap() { self.gap_start() } else { cell_offset(self.capacity.scalars) }
    }

    /// The end of a buffer relative to its start, counting only `committed_bytes` of its pool.
    pub(crate) const fn buffer_end(self, committed_bytes: usize) -> usize {
        cell_offset(self.capacity.scalars) + if self.is_pool_in_gap() { 0 } else { committed_bytes }
    }

    /// The offset of a buffer. The structure that owns the arena lies before the first buffer.
    const fn buffer_offset(self, index: usize) -> usize {
        ALIGNMENT + index * self.buffer_end(self.pool_bytes).next_multiple_of(ALIGNMENT)
    }

    /// The offset of a column. The columns follow the second buffer.
    const fn column_offset(self, index: usize) -> usize {
        // An arena has columns either for scalars or for histograms, so all have the same size.
        let words = match self.columns.scalars {
            0 => self.capacity.histograms,
            _ => self.capacity.scalars,
        };
        self.buffer_offset(2) + index * (8 * words).next_multiple_of(ALIGNMENT)
    }
}

#[derive(Debug)]
pub(crate) struct Arena {
    base: ArenaPtr,
    pub(crate) plan: Plan,
    pub(crate) buffers: [ArenaPtr; 2],
    // How much is committed: the numbers of scalar and histogram slots, and the bytes of each pool.
    // Stores use release and loads use acquire ordering, so a thread that observes a size may
    // access that much memory.
    scalars: AtomicUsize,
    histograms: AtomicUsize,
    pool_bytes: AtomicUsize,
}

impl Arena {
    /// Reserves an arena and calls `owner` to build the structure that owns it. That structure is
    /// stored in the arena itself, so that nothing is allocated on the heap. Returns `None` if
    /// there is no memory.
    pub(crate) fn create<T: 'static>(
        plan: Plan,
        owner: impl FnOnce(Arena) -> T,
    ) -> Option<&'static mut T> {
        const {
            assert!(
                size_of::<T>() <= OWNER_BYTES || cfg!(any(tachometer_loom, tachometer_portable))
            )
        };
        let base = ArenaPtr::reserve(plan.bytes())?;
        let buffers = [0, 1].map(|index| base.byte_add(plan.buffer_offset(index)));
        let [scalars, histograms, pool_bytes] = [0; 3].map(AtomicUsize::new);
        let arena = Arena { base, plan, buffers, scalars, histograms, pool_bytes };
        if !(base.commit(0..PREFIX_BYTES) && arena.commit_headers()) {
            base.unreserve(plan.bytes());
            return None;
        }
        buffers[0].exclude_from_forks(plan.bytes() - plan.buffer_offset(0));
        Some(base.place(owner(arena)))
    }

    fn commit_headers(&self) -> bool {
        self.buffers.iter().all(|buffer| buffer.commit(0..HEADER_BYTES))
    }

    /// Returns an array of `LEN` words for the owner's private use, which lies before the buffers.
    /// There is space for only one such array.
    pub(crate) fn scratch<const LEN: usize>(&self) -> &'static [Cell<u64>] {
        const { assert!(OWNER_BYTES + 8 * LEN <= PREFIX_BYTES) };
        self.base.scratch(OWNER_BYTES, LEN)
    }

    /// Returns `BYTES` bytes between the scratch array and the buffers, which a forked child
    /// inherits. They can be used after [`Arena::commit_inherited`].
    pub(crate) fn inherited<const BYTES: usize>(&self) -> ArenaPtr {
        const { assert!(PREFIX_BYTES + BYTES <= ALIGNMENT || cfg!(tachometer_loom)) };
        // The arenas of a model have no such gap.
        if cfg!(tachometer_loom) {
            return ArenaPtr::reserve(BYTES).expect("a model has memory");
        }
        self.base.byte_add(PREFIX_BYTES)
    }

    /// Commits the first `bytes` of [`Arena::inherited`]. Returns `false` if the system has no
    /// memory.
    pub(crate) fn commit_inherited(&self, bytes: usize) -> bool {
        self.base.commit(PREFIX_BYTES..PREFIX_BYTES + bytes)
    }

    /// Returns one of the [columns](Plan::columns).
    pub(crate) fn column(&self, index: usize) -> ArenaPtr {
        self.base.byte_add(self.plan.column_offset(index))
    }

    /// The number of scalar slots that are committed.
    #[inline]
    pub(crate) fn committed_scalars(&self) -> usize {
        self.scalars.load(Ordering::Acquire)
    }

    /// The number of histogram slots that are committed. If it is not zero, the journal is
    /// committed too.
    #[inline]
    pub(crate) fn committed_histograms(&self) -> usize {
        self.histograms.load(Ordering::Acquire)
    }

    /// The bytes of each pool that are committed.
    pub(crate) fn committed_pool_bytes(&self) -> usize {
        self.pool_bytes.load(Ordering::Acquire)
    }

    /// Commits the given numbers of scalar and histogram slots, up to the arena's capacity. Returns
    /// `false` if the system has no memory.
    pub(crate) fn commit_slots(&self, slots: SlotCounts) -> bool {
        let Plan { capacity, columns, has_journal, .. } = self.plan;
        let commit_columns =
            |count, from, to| (0..count).all(|index| self.column(index).commit(8 * from..8 * to));
        let scalars = slots.scalars.next_multiple_of(SLOTS_PER_LINE).min(capacity.scalars);
        let histograms = slots.histograms.min(capacity.histograms);
        let journal = JOURNAL..JOURNAL + usize::from(has_journal) * JOURNAL_BYTES;
        self.grow(&self.scalars, scalars, |buffer, from| {
            buffer.commit(mark_offset(from)..mark_offset(scalars))
                && buffer.commit(cell_offset(from)..cell_offset(scalars))
                && commit_columns(columns.scalars, from, scalars)
        }) && self.grow(&self.histograms, histograms, |buffer, from| {
            buffer.commit(descriptor_link_offset(from)..descriptor_link_offset(histograms))
                && buffer.commit(journal.clone())
                && commit_columns(columns.histograms, from, histograms)
        })
    }

    /// Commits `bytes` of each pool, up to the pool's size. Returns `false` if the system has no
    /// memory.
    pub(crate) fn commit_pool(&self, bytes: usize) -> bool {
        let (start, bytes) = (self.plan.pool_start(), bytes.min(self.plan.pool_bytes));
        self.grow(&self.pool_bytes, bytes, |buffer, from| {
            buffer.commit(start + from..start + bytes)
        })
    }

    /// Commits the whole arena, so that it takes a single memory mapping. The system limits the
    /// number of mappings in a process.
    pub(crate) fn commit_all(&self) -> bool {
        self.base.commit(0..self.plan.bytes())
            && self.commit_slots(self.plan.capacity)
            && self.commit_pool(self.plan.pool_bytes)
    }

    /// Raises `size` to `to`, after `commit` has succeeded for both buffers. `commit` receives the
    /// buffer and the old size.
    fn grow(
        &self,
        size: &AtomicUsize,
        to: usize,
        commit: impl Fn(ArenaPtr, usize) -> bool,
    ) -> bool {
        let from = size.load(Ordering::Acquire);
        if from >= to {
            return true;
        }
        let is_committed = self.buffers.iter().all(|&buffer| commit(buffer, from));
        if is_committed {
            size.fetch_max(to, Ordering::Release);
        }
        is_committed
    }

    /// Zeroes the buffers and columns, in a forked child that has one thread. Zeroing also
    /// decommits the memory, so everything that was committed is then committed again.
    pub(crate) fn wipe(&self) {
        let [scalars, histograms, pool_bytes] = [&self.scalars, &self.histograms, &self.pool_bytes]
            .map(|size| size.swap(0, Ordering::Relaxed));
        self.buffers[0].reset(self.plan.bytes() - self.plan.buffer_offset(0));
        // Recommit a fully committed arena in one piece. Committing thousands of arenas in parts
        // would use up the memory mappings of the process.
        let was_fully_committed = SlotCounts { scalars, histograms } == self.plan.capacity
            && pool_bytes == self.plan.pool_bytes;
        if was_fully_committed && self.commit_all() {
            return;
        }
        self.commit_headers();
        self.commit_slots(SlotCounts { scalars, histograms });
        self.commit_pool(pool_bytes);
    }
}
