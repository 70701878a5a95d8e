//! An *arena* is a reservation of address space that holds two [banks](super::layout). It tracks
//! how much of that space is *open* (writable).
//!
//! Memory is opened before anything can refer to it, so an update never needs a system call to
//! access it. The parts of an arena only grow, and opening is idempotent, so several threads may
//! grow it at once.

use super::Cells;
use super::layout::{
    ALIGNMENT, Extent, HEADER_BYTES, JOURNAL, JOURNAL_BYTES, LINE, POOL_UNIT, cell_offset,
    head_link_offset, mark_offset,
};
use crate::sync::{AtomicUsize, Ordering};
use std::cell::Cell;

/// The bytes at the start of an arena for its *owner*: the `Shard` or `Shared` that uses it. The
/// owner's [scratch array](Arena::scratch) follows.
const OWNER_BYTES: usize = 512;
/// The space for the owning structure and its scratch array. It is always writable, so it is
/// resident in a process that locks its memory.
const PREFIX_BYTES: usize = 32 << 10;

/// The sizes of an arena's parts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Plan {
    /// The maximum number of slots of each class.
    pub(crate) capacity: Extent,
    /// How many *columns* follow the banks. A column is an array with one word for each slot:
    /// `columns.scalars` columns have a word for each scalar, and `columns.histograms` columns have
    /// a word for each histogram. One of the two numbers is zero.
    pub(crate) columns: Extent,
    /// The size of each bank's *pool*, from which histogram buckets and exemplars are allocated.
    pub(crate) pool_bytes: usize,
    /// Whether each bank has a journal, in which histogram values are buffered.
    pub(crate) has_journal: bool,
}

impl Plan {
    /// Returns a plan for an arena of `bytes` bytes, in which the pools get all space that the
    /// other parts do not need.
    pub(crate) fn within(bytes: usize, capacity: Extent, columns: Extent) -> Plan {
        let bare = Plan { capacity, columns, pool_bytes: 0, has_journal: false };
        let pool_bytes = bytes.saturating_sub(bare.bytes()) / 2 / POOL_UNIT * POOL_UNIT;
        Plan { pool_bytes, ..bare }
    }

    /// The address space to reserve.
    pub(crate) const fn bytes(self) -> usize {
        self.column_offset(self.columns.scalars + self.columns.histograms)
    }

    /// The number of unused bytes before a bank's journal.
    ///
    /// The journal is at a fixed offset, after an array of links that has room for the process-wide
    /// limit of `MAX_HISTOGRAMS`. If this plan's capacity is lower, the end of that array is unused
    /// and can hold a small pool.
    pub(crate) const fn gap_bytes(self) -> usize {
        JOURNAL.saturating_sub(self.gap_start()) / ALIGNMENT * ALIGNMENT
    }

    const fn gap_start(self) -> usize {
        head_link_offset(self.capacity.histograms).next_multiple_of(ALIGNMENT)
    }

    const fn is_pool_in_gap(self) -> bool {
        self.pool_bytes > 0 && self.pool_bytes <= self.gap_bytes()
    }

    pub(crate) const fn pool_start(self) -> usize {
        if self.is_pool_in_gap() { self.gap_start() } else { cell_offset(self.capacity.scalars) }
    }

    /// The offset, within a bank, at which the bank ends if `open_bytes` of its pool are open.
    pub(crate) const fn bank_end(self, open_bytes: usize) -> usize {
        cell_offset(self.capacity.scalars) + if self.is_pool_in_gap() { 0 } else { open_bytes }
    }

    /// The offset of a bank. The structure that owns the arena lies before the first bank.
    const fn bank_offset(self, index: usize) -> usize {
        ALIGNMENT + index * self.bank_end(self.pool_bytes).next_multiple_of(ALIGNMENT)
    }

    /// The offset of a column. The columns follow the second bank.
    const fn column_offset(self, index: usize) -> usize {
        // An arena has columns either for scalars or for histograms, so all have the same size.
        let words = match self.columns.scalars {
            0 => self.capacity.histograms,
            _ => self.capacity.scalars,
        };
        self.bank_offset(2) + index * (8 * words).next_multiple_of(ALIGNMENT)
    }
}

#[derive(Debug)]
pub(crate) struct Arena {
    base: Cells,
    pub(crate) plan: Plan,
    pub(crate) banks: [Cells; 2],
    // How much is open: the numbers of scalar and histogram slots, and the bytes of each pool.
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
        let base = Cells::reserve(plan.bytes())?;
        let banks = [0, 1].map(|index| base.at(plan.bank_offset(index)));
        let [scalars, histograms, pool_bytes] = [0; 3].map(AtomicUsize::new);
        let arena = Arena { base, plan, banks, scalars, histograms, pool_bytes };
        if !(base.open(0..PREFIX_BYTES) && arena.open_headers()) {
            base.unreserve(plan.bytes());
            return None;
        }
        banks[0].exclude_from_forks(plan.bytes() - plan.bank_offset(0));
        Some(base.place(owner(arena)))
    }

    fn open_headers(&self) -> bool {
        self.banks.iter().all(|bank| bank.open(0..HEADER_BYTES))
    }

    /// Returns an array of `LEN` words for the owner's private use, which lies before the banks.
    /// There is room for only one such array.
    pub(crate) fn scratch<const LEN: usize>(&self) -> &'static [Cell<u64>] {
        const { assert!(OWNER_BYTES + 8 * LEN <= PREFIX_BYTES) };
        self.base.scratch(OWNER_BYTES, LEN)
    }

    /// Returns one of the [columns](Plan::columns).
    pub(crate) fn column(&self, index: usize) -> Cells {
        self.base.at(self.plan.column_offset(index))
    }

    /// The number of scalar slots that are open.
    #[inline]
    pub(crate) fn opened_scalars(&self) -> usize {
        self.scalars.load(Ordering::Acquire)
    }

    /// The number of histogram slots that are open. If it is not zero, the journal is open too.
    #[inline]
    pub(crate) fn opened_histograms(&self) -> usize {
        self.histograms.load(Ordering::Acquire)
    }

    /// The bytes of each pool that are open.
    pub(crate) fn opened_pool_bytes(&self) -> usize {
        self.pool_bytes.load(Ordering::Acquire)
    }

    /// Opens the first slots of each class, up to the arena's capacity. Returns `false` if the
    /// system has no memory.
    pub(crate) fn open_slots(&self, wanted: Extent) -> bool {
        let Plan { capacity, columns, has_journal, .. } = self.plan;
        let open_columns =
            |count, from, to| (0..count).all(|index| self.column(index).open(8 * from..8 * to));
        let scalars = wanted.scalars.next_multiple_of(LINE).min(capacity.scalars);
        let histograms = wanted.histograms.min(capacity.histograms);
        let journal = JOURNAL..JOURNAL + usize::from(has_journal) * JOURNAL_BYTES;
        self.grow(&self.scalars, scalars, |bank, from| {
            bank.open(mark_offset(from)..mark_offset(scalars))
                && bank.open(cell_offset(from)..cell_offset(scalars))
                && open_columns(columns.scalars, from, scalars)
        }) && self.grow(&self.histograms, histograms, |bank, from| {
            bank.open(head_link_offset(from)..head_link_offset(histograms))
                && bank.open(journal.clone())
                && open_columns(columns.histograms, from, histograms)
        })
    }

    /// Opens `bytes` of each pool, up to the pool's size. Returns `false` if the system has no
    /// memory.
    pub(crate) fn open_pool(&self, bytes: usize) -> bool {
        let (start, bytes) = (self.plan.pool_start(), bytes.min(self.plan.pool_bytes));
        self.grow(&self.pool_bytes, bytes, |bank, from| bank.open(start + from..start + bytes))
    }

    /// Opens the whole arena, which then takes only one of the process's limited number of memory
    /// mappings.
    pub(crate) fn open_all(&self) -> bool {
        self.base.open(0..self.plan.bytes())
            && self.open_slots(self.plan.capacity)
            && self.open_pool(self.plan.pool_bytes)
    }

    /// Raises `size` to `to`, after `open` has succeeded for both banks. `open` receives the bank
    /// and the old size.
    fn grow(&self, size: &AtomicUsize, to: usize, open: impl Fn(Cells, usize) -> bool) -> bool {
        let from = size.load(Ordering::Acquire);
        if from >= to {
            return true;
        }
        let is_open = self.banks.iter().all(|&bank| open(bank, from));
        if is_open {
            size.fetch_max(to, Ordering::Release);
        }
        is_open
    }

    /// Zeroes the banks and columns, in a forked child that has one thread. Zeroing also closes the
    /// memory, so everything that was open is then opened again.
    pub(crate) fn wipe(&self) {
        let [scalars, histograms, pool_bytes] = [&self.scalars, &self.histograms, &self.pool_bytes]
            .map(|size| size.swap(0, Ordering::Relaxed));
        self.banks[0].reset(self.plan.bytes() - self.plan.bank_offset(0));
        // Reopen a fully open arena in one piece. Opening thousands of arenas in parts would use up
        // the memory mappings of the process.
        let was_fully_open = Extent { scalars, histograms } == self.plan.capacity
            && pool_bytes == self.plan.pool_bytes;
        if was_fully_open && self.open_all() {
            return;
        }
        self.open_headers();
        self.open_slots(Extent { scalars, histograms });
        self.open_pool(pool_bytes);
    }
}
