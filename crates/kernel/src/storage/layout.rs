//! The byte offsets of the parts of a buffer, which holds the updates of one epoch. A zeroed
//! buffer is empty.
//!
//! ```text
//! 0                 header: the state, the gates and the journal's position share a cache line
//! EMPTY_DESCRIPTOR  never written: the target of a null link
//! MARKS             one dirty flag (a byte) for each cache line of scalars
//! DESCRIPTOR_LINKS  one link for each histogram
//! JOURNAL           a ring of histogram values
//! CELLS             one word for each scalar
//! pool              descriptors, blocks of buckets, exemplars and an enlarged journal
//! ```
//!
//! If the pool is small, it lies in the unused part of `DESCRIPTOR_LINKS` instead of after `CELLS`.
//!
//! A scalar is a counter or a gauge, and a link is the offset of an allocation in the pool. A
//! histogram's descriptor holds its minimum, its maximum and a directory of its blocks of buckets,
//! one for each power-of-two range.

use crate::limits::{MAX_HISTOGRAMS, MAX_SCALARS};

/// Whether this is a build for the loom models, which use smaller sizes.
const IS_LOOM: bool = cfg!(tachometer_loom);

/// The thread's state in this buffer: zero, [`UPDATING`], [`GROUPED`] or [`STAGED`].
pub(crate) const STATE: usize = 0;
/// The gate for counters. A *gate* is a word that holds a slot limit: a metric may use the fast
/// path only if its slot is less than the limit. A gate that holds zero is closed.
pub(crate) const SCALAR_GATE: usize = 8;
/// The gate for gauges. Groups also use the fast path while this gate is open.
pub(crate) const GAUGE_GATE: usize = 16;
/// The gate for histograms.
pub(crate) const HISTOGRAM_GATE: usize = 24;
/// Where the thread writes its next journal entry, relative to [`JOURNAL`].
pub(crate) const JOURNAL_HEAD: usize = 32;
/// The journal position up to which the thread may write without reloading `JOURNAL_TAIL`.
pub(crate) const JOURNAL_END: usize = 40;
/// The link to the newest descriptor in the pool, which starts the list of all descriptors.
pub(crate) const NEWEST_DESCRIPTOR: usize = 48;
/// The address of the array of gauges, which all threads share.
#[cfg_attr(tachometer_portable, allow(dead_code, reason = "only the fast path needs it"))]
pub(crate) const GAUGES: usize = 56;
/// How far the aggregator has read the journal.
pub(crate) const JOURNAL_TAIL: usize = 64;
/// The bytes of the pool that are in use.
pub(crate) const POOL_USED: usize = 72;
/// Not zero if an allocation from the pool has failed.
pub(crate) const POOL_EXHAUSTED: usize = 80;
/// Flags for groups that were open across a *flip*, the switch from one epoch to the next: [`TORN`]
/// and [`DEFERRED`].
pub(crate) const GROUP_FLAGS: usize = 88;
/// Zero, unless the journal has been enlarged and lies in the pool. In that case the upper 32 bits
/// hold the journal's start, relative to [`JOURNAL`], and the lower 32 bits hold its length.
pub(crate) const JOURNAL_RING: usize = 96;

// The nonzero states are greater than every gate and every route (the word in which a handle stores
// its slot). A fast path therefore needs only one comparison: `state + route < gate` holds only if
// the state is zero and the slot is below the gate.

/// The thread is in the middle of an update.
pub(crate) const UPDATING: u64 = 1 << 30;
/// The thread has a group open whose updates go straight to this buffer.
pub(crate) const GROUPED: u64 = 1 << 29;
/// The thread has a group open whose updates are held back until it closes.
pub(crate) const STAGED: u64 = 1 << 28;

/// A group wrote this buffer both before and after the flip.
pub(crate) const TORN: u64 = 1;
/// A [`STAGED`] group was open across the flip, and belongs to the next epoch.
pub(crate) const DEFERRED: u64 = 2;

/// The number of positions that a value's highest set bit can have. A directory has one entry for
/// each position.
pub(crate) const BIT_POSITIONS: usize = if IS_LOOM { 3 } else { 64 };
/// The offset of the directory within a descriptor.
pub(crate) const DIRECTORY: usize = if IS_LOOM { 40 } else { 64 };
/// The size of one entry of the directory.
pub(crate) const ENTRY_BYTES: usize = 16;
/// The size of a descriptor, including its directory.
pub(crate) const DESCRIPTOR_BYTES: usize = DIRECTORY + ENTRY_BYTES * BIT_POSITIONS;
/// The size of a bucket's count in a thread's own buffer, where counts are narrower than in a
/// shared buffer. The loom model supports only whole words.
pub(crate) const LOCAL_COUNT_BYTES: usize = if IS_LOOM { 8 } else { 4 };
/// Allocations from the pool are multiples of this.
pub(crate) const POOL_UNIT: usize = if IS_LOOM { 8 } else { 64 };
/// The offset of a descriptor that is never written. Links are relative to this offset, so a null
/// link leads to a descriptor without blocks.
pub(crate) const EMPTY_DESCRIPTOR: usize = if IS_LOOM { 104 } else { 128 };

/// The number of scalars that share a mark: one cache line of cells.
pub(crate) const SLOTS_PER_LINE: usize = if IS_LOOM { 2 } else { 8 };
/// The number of words in the smallest page.
pub(crate) const SLOTS_PER_PAGE: usize = 512;
/// The size of a mark, which shows that a line of scalars has changed.
pub(crate) const MARK_BYTES: usize = if IS_LOOM { 8 } else { 1 };
/// The size of the part before the marks: the header and [`EMPTY_DESCRIPTOR`].
pub(crate) const HEADER_BYTES: usize = EMPTY_DESCRIPTOR + DESCRIPTOR_BYTES;
const MARKS: usize = HEADER_BYTES;

/// A multiple of every page size.
pub(crate) const ALIGNMENT: usize = if IS_LOOM { 8 } else { 64 << 10 };
/// Padding that makes the parts of a buffer begin at different offsets within a page, so that their
/// first words do not compete for one set of the CPU's cache.
const STAGGER: usize = if IS_LOOM { 0 } else { 1024 };

pub(crate) const DESCRIPTOR_LINKS: usize =
    mark_offset(MAX_SCALARS).next_multiple_of(ALIGNMENT) + STAGGER;
pub(crate) const JOURNAL: usize = DESCRIPTOR_LINKS + 8 * MAX_HISTOGRAMS + STAGGER;
pub(crate) const JOURNAL_BYTES: usize = if IS_LOOM { 32 } else { 512 << 10 };
pub(crate) const CELLS: usize = JOURNAL + JOURNAL_BYTES + STAGGER;

/// The offset of a scalar's mark.
#[inline(always)]
pub(crate) const fn mark_offset(slot: usize) -> usize {
    MARKS + slot / SLOTS_PER_LINE * MARK_BYTES
}

/// The offset of a scalar's cell.
#[inline(always)]
pub(crate) const fn cell_offset(slot: usize) -> usize {
    CELLS + 8 * slot
}

/// The offset of the link to a histogram's descriptor.
#[inline(always)]
pub(crate) const fn descriptor_link_offset(slot: usize) -> usize {
    DESCRIPTOR_LINKS + 8 * slot
}

/// A number of scalar slots and a number of histogram slots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SlotCounts {
    pub(crate) scalars: usize,
    pub(crate) histograms: usize,
}

impl SlotCounts {
    /// The capacity when there is enough address space.
    pub(crate) const LARGE: SlotCounts =
        SlotCounts { scalars: MAX_SCALARS, histograms: MAX_HISTOGRAMS };
    /// The capacity when the address space of a shard, or of the process, is limited.
    pub(crate) const MEDIUM: SlotCounts = SlotCounts { scalars: 1 << 20, histograms: 1 << 17 };
    /// The capacity when there is too little address space for [`SlotCounts::MEDIUM`].
    pub(crate) const SMALL: SlotCounts = SlotCounts { scalars: 1 << 17, histograms: 1 << 13 };
}
