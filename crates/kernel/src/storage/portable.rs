//! [`ArenaPtr`] in safe Rust, for targets that cannot reserve address space.
//!
//! A reservation is a table of pages, which are allocated on the heap when they are committed and
//! are never freed. This back end has no [asymmetric barrier](crate::sync::barrier), which the fast
//! paths need. So the *gates* that enable those paths never open, and every update takes the slow
//! path.
//!
//! The methods are documented in the native back end, `native.rs`.

#![forbid(unsafe_code)]

use std::cell::Cell;
use std::ops::Range;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

const PAGE_BYTES: usize = 64 << 10;

/// The words of one page of memory, which are allocated when the page is committed.
type LazyPage = OnceLock<Box<[AtomicU64]>>;

/// The header of the buffer that [`ArenaPtr::placeholder`] returns.
static PLACEHOLDER: [AtomicU64; 8] = [const { AtomicU64::new(0) }; 8];

/// A position in an arena, whose words are addressed by byte offsets from it.
#[derive(Clone, Copy)]
pub(crate) struct ArenaPtr {
    /// The pages of the whole reservation. Empty for [`ArenaPtr::placeholder`].
    pages: &'static [LazyPage],
    /// The offset of this position from the start of the reservation, in bytes.
    start: usize,
}

impl PartialEq for ArenaPtr {
    fn eq(&self, other: &ArenaPtr) -> bool {
        self.start == other.start
            && (std::ptr::eq(self.pages, other.pages)
                || self.pages.is_empty() && other.pages.is_empty())
    }
}

impl std::fmt::Debug for ArenaPtr {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ArenaPtr").field("start", &self.start).finish_non_exhaustive()
    }
}

/// Allocates `len` default values. Returns `None` if there is no memory.
///
/// If the global allocator records a metric, it can re-enter this function. The inner call then
/// returns `None`, which prevents endless recursion.
fn allocate<T: Default>(len: usize) -> Option<Box<[T]>> {
    thread_local!(static IS_ALLOCATING: Cell<bool> = const { Cell::new(false) });
    if IS_ALLOCATING.replace(true) {
        return None;
    }
    let mut items = Vec::new();
    let reserved = items.try_reserve_exact(len);
    IS_ALLOCATING.set(false);
    reserved.ok()?;
    items.resize_with(len, T::default);
    Some(items.into())
}

/// The bit position, within its word, of the 32-bit count at `offset`.
fn u32_shift(offset: usize) -> usize {
    offset % 8 * 8
}

impl ArenaPtr {
    pub(crate) const fn placeholder() -> ArenaPtr {
        ArenaPtr { pages: &[], start: 0 }
    }

    pub(crate) fn reserve(bytes: usize) -> Option<ArenaPtr> {
        Some(ArenaPtr { pages: Box::leak(allocate(bytes.div_ceil(PAGE_BYTES))?), start: 0 })
    }

    pub(crate) fn commit(self, range: Range<usize>) -> bool {
        // Use `set` instead of `get_or_init`, so that no thread waits while another allocates. If
        // `set` fails, another thread has committed the page.
        self.pages_in(range).iter().all(|page| {
            page.get().is_some() || allocate(PAGE_BYTES / 8).map(|new| page.set(new)).is_some()
        })
    }

    fn pages_in(self, range: Range<usize>) -> &'static [LazyPage] {
        if range.is_empty() {
            return &[];
        }
        let (start, end) = (self.start + range.start, self.start + range.end);
        &self.pages[start / PAGE_BYTES..end.div_ceil(PAGE_BYTES)]
    }

    /// Zeroes whole pages, in a forked child.
    pub(crate) fn reset(self, bytes: usize) {
        for word in self.pages_in(0..bytes).iter().filter_map(OnceLock::get).flatten() {
            word.store(0, Ordering::Relaxed);
        }
    }

    pub(crate) fn place<T>(self, value: T) -> &'static mut T {
        Box::leak(Box::new(value))
    }

    pub(crate) fn scratch(self, _: usize, len: usize) -> &'static [Cell<u64>] {
        vec![Cell::new(0); len].leak()
    }

    pub(crate) fn byte_add(self, offset: usize) -> ArenaPtr {
        ArenaPtr { start: self.start + offset, ..self }
    }

    /// The word that contains the byte at `offset`.
    #[inline]
    pub(crate) fn word(self, offset: usize) -> &'static AtomicU64 {
        let position = self.start + offset;
        match self.pages.get(position / PAGE_BYTES) {
            Some(page) => &page.get().expect("the page is committed")[position % PAGE_BYTES / 8],
            // Only `ArenaPtr::placeholder` has no pages.
            None => &PLACEHOLDER[position / 8],
        }
    }

    pub(crate) fn load_unsync(self, offset: usize) -> u64 {
        self.load(offset)
    }

    pub(crate) fn try_add_u32(self, offset: usize, n: u32) -> bool {
        let has_capacity = self.load_u32(offset) < 1 << 31;
        if has_capacity {
            self.add_exclusive(offset, u64::from(n) << u32_shift(offset));
        }
        has_capacity
    }

    pub(crate) fn load_u32(self, offset: usize) -> u64 {
        self.load(offset) >> u32_shift(offset) & u64::from(u32::MAX)
    }

    pub(crate) fn take_u32(self, offset: usize) -> u64 {
        let count = self.load_u32(offset);
        self.store(offset, self.load(offset) - (count << u32_shift(offset)));
        count
    }

    pub(crate) fn set_mark(self, offset: usize) {
        // Set the byte at `offset` to 1, as the native back end does, whatever the byte order.
        let mark = 1_u64 << (offset % 8 * 8);
        self.word(offset).fetch_or(mark.to_le(), Ordering::Relaxed);
    }

    pub(crate) fn gauges(self) -> ArenaPtr {
        unreachable!("gates never open in the portable back end")
    }

    pub(crate) fn set_gauges(self, _: ArenaPtr) {}

    pub(crate) fn prefetch_for_write<const START: usize>(self, _: usize) {}

    pub(crate) fn unreserve(self, _: usize) {}

    pub(crate) fn prefault(self, _: Range<usize>) {}

    pub(crate) fn populate(self, _: Range<usize>) -> bool {
        true
    }

    pub(crate) fn release_memory(self, _: Range<usize>) {}

    pub(crate) fn exclude_from_forks(self, _: usize) {}
}
