//! The *pool* of a [bank](super), which is a bump allocator for histogram storage. Each histogram
//! in the pool has a header, called its *head*, which points to its buckets and exemplars.
//!
//! Parts of the pool refer to each other by *links*, which are offsets from [`EMPTY_HEAD`].
//!
//! Allocation is lock-free, because several threads use the pool of a shared bank. A part is
//! initialized before its link is stored with release ordering, and links are loaded with acquire
//! ordering.

use crate::storage::Cells;
use crate::storage::arena::Arena;
use crate::storage::layout::{
    EMPTY_HEAD, HEAD_BYTES, NEWEST_HEAD, POOL_EXHAUSTED, POOL_UNIT, POOL_USED, head_link_offset,
};
use crate::sync::weaken::{Site, order};
use crate::sync::{AtomicU64, Ordering};

/// The offset, within a head, of the link to the previously allocated head.
const NEXT: usize = 0;
/// The offset, within a head, of the histogram's slot.
const SLOT: usize = 8;
/// The offset, within a head, of the link to the histogram's newest exemplar.
pub(super) const EXEMPLARS: usize = 16;
/// The offset, within a head, of the smallest value in its buckets. An empty head holds `u64::MAX`.
pub(super) const MIN: usize = 24;
/// The offset, within a head, of the largest value in its buckets. An empty head holds zero.
pub(super) const MAX: usize = 32;

/// Returns the part of the pool that `link` points to.
#[inline(always)]
pub(super) fn resolve_link(bank: Cells, link: u64) -> Cells {
    bank.at(EMPTY_HEAD + link as usize)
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

/// The pool of one bank. `arena` is the address range that contains the bank, and determines the
/// pool's position and size.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pool<'a> {
    pub(crate) arena: &'a Arena,
    pub(crate) bank: Cells,
}

impl Pool<'_> {
    /// Allocates zeroed bytes from the open (accessible) part of the pool, and returns the link to
    /// them. Returns `None` if they do not fit, which [`Pool::take_exhausted`] then reports.
    pub(super) fn allocate(self, bytes: usize) -> Option<u64> {
        let bytes = bytes.next_multiple_of(POOL_UNIT) as u64;
        let open_bytes = self.arena.opened_pool_bytes() as u64;
        let grow = |used| Some(used + bytes).filter(|end| *end <= open_bytes);
        let used =
            self.bank.word(POOL_USED).fetch_update(Ordering::Relaxed, Ordering::Relaxed, grow);
        if used.is_err() {
            self.bank.store(POOL_EXHAUSTED, 1);
        }
        Some((self.arena.plan.pool_start() - EMPTY_HEAD) as u64 + used.ok()?)
    }

    /// Returns the head of a histogram, allocating it on first use. The memory of the histogram's
    /// slot must be accessible.
    pub(super) fn get_or_allocate_head(self, slot: usize) -> Option<Cells> {
        let link_word = self.bank.word(head_link_offset(slot));
        let link = match load_link(link_word) {
            0 => {
                // Add the head to the list of all heads before publishing its link. The cut then
                // finds what other threads record in the head, even if this thread gets stuck.
                let link = self.allocate(HEAD_BYTES)?;
                let head = resolve_link(self.bank, link);
                head.store(SLOT, slot as u64);
                head.store(MIN, u64::MAX);
                let release = order(Site::BlockPublish, Ordering::Release);
                let _ =
                    self.bank.word(NEWEST_HEAD).fetch_update(release, Ordering::Relaxed, |next| {
                        head.store(NEXT, next);
                        Some(link)
                    });
                publish(link_word, link)
            }
            link => link,
        };
        Some(resolve_link(self.bank, link))
    }

    /// Returns the slot and the head of each histogram in the pool.
    pub(super) fn heads(self) -> impl Iterator<Item = (usize, Cells)> {
        let mut link = load_link(self.bank.word(NEWEST_HEAD));
        std::iter::from_fn(move || {
            let head = (link != 0).then(|| resolve_link(self.bank, link))?;
            link = head.load(NEXT);
            Some((head.load(SLOT) as usize, head))
        })
    }

    /// The bytes that are in use.
    pub(crate) fn used_bytes(self) -> usize {
        self.bank.load(POOL_USED) as usize
    }

    /// Whether an allocation has failed since the last call. No thread may be writing the bank.
    pub(crate) fn take_exhausted(self) -> bool {
        self.bank.take(POOL_EXHAUSTED) != 0
    }

    /// Frees and zeroes all allocations. No thread may be writing the bank.
    ///
    /// The pool of a thread's own bank may hold that bank's journal, so use
    /// [`journal::reset`](super::journal::reset) to clear such a pool.
    pub(crate) fn clear(self) {
        self.heads().for_each(|(slot, _)| self.bank.store(head_link_offset(slot), 0));
        self.bank.take(NEWEST_HEAD);
        let start = self.arena.plan.pool_start();
        for offset in (start..start + self.bank.take(POOL_USED) as usize).step_by(8) {
            self.bank.take(offset);
        }
    }
}
