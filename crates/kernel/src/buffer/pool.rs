//! The pool of a [buffer](super): a bump allocator for histogram storage. Each histogram in the
//! pool has a descriptor, which points to its buckets and exemplars.
//!
//! Parts of the pool refer to each other by *links*, which are offsets from [`EMPTY_DESCRIPTOR`].
//! That descriptor is never written, so a link of zero leads to a descriptor without buckets.
//!
//! Allocation is lock-free, because several threads use the pool of a shared buffer. A part is
//! initialized before its link is stored with release ordering, and links are loaded with acquire
//! ordering.

use crate::storage::ArenaPtr;
use crate::storage::arena::Arena;
use crate::storage::layout::{
    DESCRIPTOR_BYTES, EMPTY_DESCRIPTOR, NEWEST_DESCRIPTOR, POOL_EXHAUSTED, POOL_UNIT, POOL_USED,
    descriptor_link_offset,
};
use crate::sync::weaken::{Site, order};
use crate::sync::{AtomicU64, Ordering};

/// The offset, within a descriptor, of the link to the previously allocated descriptor.
const NEXT: usize = 0;
/// The offset, within a descriptor, of the histogram's slot, or of [`DISCARDED`].
const SLOT: usize = 8;
/// Replaces the slot in the descriptor of a histogram that has ended.
const DISCARDED: u64 = u64::MAX;
/// The offset, within a descriptor, of the link to the histogram's newest exemplar.
pub(super) const EXEMPLARS: usize = 16;
/// The offset, within a descriptor, of the smallest value in its buckets. An empty descriptor holds
/// `u64::MAX`.
pub(super) const MIN: usize = 24;
/// The offset, within a descriptor, of the largest value in its buckets. An empty descriptor holds
/// zero.
pub(super) const MAX: usize = 32;

/// Returns the part of the pool that `link` points to.
#[inline(always)]
pub(super) fn resolve_link(buffer: ArenaPtr, link: u64) -> ArenaPtr {
    buffer.byte_add(EMPTY_DESCRIPTOR + link as usize)
}

/// Loads a link that another thread may have published.
pub(super) fn load_link(word: &AtomicU64) -> u64 {
    word.load(order(Site::BlockPublish, Ordering::Acquire))
}

/// Publishes `link` unless another thread has already published one. Returns the link that `word`
/// now holds.
pub(super) fn publish(word: &AtomicU64, link: u64) -> u64 {
    let success = order(Site::BlockPublish, Ordering::Release);
    word.compare_exchange(0, link, success, Ordering::Acquire).err().unwrap_or(link)
}

/// The pool of one buffer. `arena` is the address range that contains the buffer, and determines
/// the pool's position and size.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pool<'a> {
    pub(crate) arena: &'a Arena,
    pub(crate) buffer: ArenaPtr,
}

impl Pool<'_> {
    /// Allocates zeroed bytes from the committed part of the pool, and returns the link to
    /// them. Returns `None` if they do not fit, which [`Pool::take_exhausted`] then reports.
    pub(super) fn allocate(self, bytes: usize) -> Option<u64> {
        let bytes = bytes.next_multiple_of(POOL_UNIT) as u64;
        let committed_bytes = self.arena.committed_pool_bytes() as u64;
        let grow = |used| Some(used + bytes).filter(|end| *end <= committed_bytes);
        let used =
            self.buffer.word(POOL_USED).fetch_update(Ordering::Relaxed, Ordering::Relaxed, grow);
        if used.is_err() {
            self.buffer.store(POOL_EXHAUSTED, 1);
        }
        Some((self.arena.plan.pool_start() - EMPTY_DESCRIPTOR) as u64 + used.ok()?)
    }

    /// Returns the descriptor of a histogram, allocating it on first use. The memory of the
    /// histogram's slot must be accessible.
    pub(super) fn get_or_allocate_descriptor(self, slot: usize) -> Option<ArenaPtr> {
        let link_word = self.buffer.word(descriptor_link_offset(slot));
        let link = match load_link(link_word) {
            0 => {
                // Add the descriptor to the list of all descriptors before publishing its link. The
                // cut then finds what other threads record in the descriptor, even if this thread
                // gets stuck.
                let link = self.allocate(DESCRIPTOR_BYTES)?;
                let descriptor = resolve_link(self.buffer, link);
                descriptor.store(SLOT, slot as u64);
                descriptor.store(MIN, u64::MAX);
                let release = order(Site::BlockPublish, Ordering::Release);
                let newest = self.buffer.word(NEWEST_DESCRIPTOR);
                let _ = newest.fetch_update(release, Ordering::Relaxed, |next| {
                    descriptor.store(NEXT, next);
                    Some(link)
                });
                publish(link_word, link)
            }
            link => link,
        };
        Some(resolve_link(self.buffer, link))
    }

    /// Returns each descriptor in the pool, with the word at [`SLOT`].
    fn all_descriptors(self) -> impl Iterator<Item = (u64, ArenaPtr)> {
        let mut link = load_link(self.buffer.word(NEWEST_DESCRIPTOR));
        std::iter::from_fn(move || {
            let descriptor = (link != 0).then(|| resolve_link(self.buffer, link))?;
            link = descriptor.load(NEXT);
            Some((descriptor.load(SLOT), descriptor))
        })
    }

    /// Returns the slot and the descriptor of each histogram in the pool.
    pub(super) fn descriptors(self) -> impl Iterator<Item = (usize, ArenaPtr)> {
        let live = self.all_descriptors().filter(|(slot, _)| *slot != DISCARDED);
        live.map(|(slot, descriptor)| (slot as usize, descriptor))
    }

    /// Forgets the empty buckets of a histogram whose slot the cut is freeing, because the next
    /// histogram in that slot may have another precision or other bounds.
    ///
    /// The buffer's thread may be recording in other histograms. It uses this link only in updates
    /// of `slot`. The cut has waited for the earlier ones, and later ones follow the next allocation
    /// of the slot. Only the cut reads the slot of a descriptor.
    pub(crate) fn discard(self, slot: usize) {
        if slot < self.arena.committed_histograms()
            && let link @ 1.. = self.buffer.take(descriptor_link_offset(slot))
        {
            resolve_link(self.buffer, link).store(SLOT, DISCARDED);
        }
    }

    /// Whether [discarded](Pool::discard) buckets take space, which only [`Pool::clear`] frees.
    pub(crate) fn has_discarded(self) -> bool {
        self.all_descriptors().any(|(slot, _)| slot == DISCARDED)
    }

    /// The bytes that are in use.
    pub(crate) fn used_bytes(self) -> usize {
        self.buffer.load(POOL_USED) as usize
    }

    /// Whether an allocation has failed since the last call. No thread may be writing the buffer.
    pub(crate) fn take_exhausted(self) -> bool {
        self.buffer.take(POOL_EXHAUSTED) != 0
    }

    /// Frees and zeroes all allocations. No thread may be writing the buffer.
    ///
    /// The pool of a thread's own buffer may hold that buffer's journal, so use
    /// [`journal::reset`](super::journal::reset) to clear such a pool.
    pub(crate) fn clear(self) {
        for (slot, _) in self.descriptors() {
            self.buffer.store(descriptor_link_offset(slot), 0);
        }
        self.buffer.take(NEWEST_DESCRIPTOR);
        let start = self.arena.plan.pool_start();
        for offset in (start..start + self.buffer.take(POOL_USED) as usize).step_by(8) {
            self.buffer.take(offset);
        }
    }
}
