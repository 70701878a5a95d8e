//! The memory of a shard, and the only pointer arithmetic on it.
//!
//! An [`Arena`] reserves address space once and is never unmapped: shards outlive their threads and are handed on, so a
//! [`Cells`] is valid for the rest of the process. Huge pages are declined (a thread that counts in one cell would otherwise
//! hold two megabytes), and a forked child finds all pages zero.
//!
//! What is reserved is no memory yet: it can be neither read nor written, so that neither strict overcommit nor a host that
//! locks its memory (`mlockall`) pays for it. It is *opened* as it is used, before anybody can have an offset that leads
//! there, so that no record has to ask:
//!
//! - slots by the registration that gives them out, in all arenas ([`super::Domain::open_slots`]), and in a new shard before its
//!   thread records;
//! - blocks by their owner, as it allots them ([`allot`]); in the shared arena a histogram's region by whoever sees it first.
//!
//! The cut reads an arena as far as it is open ([`Arena::extent`]): what is not has never been written.

use super::layout::{CURSOR, Extent, HEADER, OPENED, STATE, bank, blocks, head, mark, scalar};
use super::sizes::{arena_bytes, capacity};
#[cfg(not(tachometer_loom))]
use crate::sync::AtomicU8;
use crate::sync::{AtomicU32, AtomicU64, Ordering};

/// A view of an arena: where one thread's cells begin. As cheap as a pointer, because it is one.
#[cfg(not(tachometer_loom))]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(transparent)]
pub struct Cells(std::ptr::NonNull<u8>);

// SAFETY: all access goes through atomics, save `add_run(still)`, whose caller vouches for stillness; the memory is never
// unmapped.
#[cfg(not(tachometer_loom))]
unsafe impl Send for Cells {}
// SAFETY: as above.
#[cfg(not(tachometer_loom))]
unsafe impl Sync for Cells {}

#[cfg(not(tachometer_loom))]
impl Cells {
    /// The cell at `offset`.
    ///
    /// Invariant, kept by `layout`, `octave` and the registry: every offset that reaches this is a header word, a slot
    /// that `layout` computed (plus a bank), or lies in a block that the bump cursor of this very arena allotted. All of
    /// them are multiples of 8 below the arena's length.
    #[inline(always)]
    pub(crate) fn cell(self, offset: usize) -> &'static AtomicU64 {
        debug_assert!(offset.is_multiple_of(8));
        // SAFETY: in bounds and aligned by the invariant above; mapped, zero-initialised and never unmapped.
        unsafe { &*self.0.as_ptr().add(offset).cast::<AtomicU64>() }
    }

    /// The 32-bit directory entry at `offset`; the invariant of [`Cells::cell`], with multiples of 4.
    #[inline(always)]
    pub(crate) fn entry(self, offset: usize) -> &'static AtomicU32 {
        debug_assert!(offset.is_multiple_of(4));
        // SAFETY: as in `cell`; directories are only ever accessed as 32-bit words.
        unsafe { &*self.0.as_ptr().add(offset).cast::<AtomicU32>() }
    }

    /// Sets the mark at `offset`; the invariant of [`Cells::cell`], with any byte. Relaxed.
    #[inline(always)]
    pub(crate) fn set_mark(self, offset: usize) {
        // SAFETY: as in `cell`. Marks are read, as words, only while nobody sets them.
        let mark = unsafe { &*self.0.as_ptr().add(offset).cast::<AtomicU8>() };
        mark.store(1, Ordering::Relaxed);
    }

    /// What is in the cell at `offset`, read as plain memory, which the optimizer can use in place.
    ///
    /// # Safety
    /// No other thread writes it now, and what others wrote before happens-before this call.
    #[inline(always)]
    pub(crate) unsafe fn read(self, offset: usize) -> u64 {
        // SAFETY: as in `cell`; no concurrent write by the caller's word.
        unsafe { self.0.as_ptr().add(offset).cast::<u64>().read() }
    }

    /// Adds `into.len()` cells from `offset` on to `into`, wrapping.
    ///
    /// `still` is the caller's word that nobody writes these cells now and that all earlier writes happen-before this
    /// call; they are then read without atomics, several at a time.
    #[inline]
    pub(crate) fn add_run(self, offset: usize, into: &mut [u64], still: bool) {
        if still {
            // SAFETY: in bounds by the invariant of `cell`; no concurrent write by the caller's word.
            let run = unsafe {
                std::slice::from_raw_parts(self.0.as_ptr().add(offset).cast::<u64>(), into.len())
            };
            for (sum, cell) in into.iter_mut().zip(run) {
                *sum = sum.wrapping_add(*cell);
            }
        } else {
            self.add_run_moving(offset, into);
        }
    }

    /// The base address, for the thread-local pointer.
    #[inline(always)]
    pub fn as_ptr(self) -> *mut u8 {
        self.0.as_ptr()
    }

    /// The inverse of [`Cells::as_ptr`].
    ///
    /// # Safety
    /// `base` is not null and came from `as_ptr` in this process.
    #[inline(always)]
    pub(crate) unsafe fn from_ptr(base: *mut u8) -> Self {
        // SAFETY: not null by the caller's word.
        Cells(unsafe { std::ptr::NonNull::new_unchecked(base) })
    }
}

#[cfg(tachometer_loom)]
#[derive(Clone, Copy, Debug)]
pub struct Cells(&'static super::modelled::Words);

#[cfg(tachometer_loom)]
impl Cells {
    pub(crate) fn cell(self, offset: usize) -> &'static AtomicU64 {
        self.0.cell(offset)
    }

    pub(crate) fn entry(self, offset: usize) -> &'static AtomicU32 {
        self.0.entry(offset)
    }

    pub(crate) fn set_mark(self, offset: usize) {
        self.cell(offset).store(1, Ordering::Relaxed);
    }

    pub(crate) unsafe fn read(self, offset: usize) -> u64 {
        self.cell(offset).load(Ordering::Relaxed)
    }

    pub(crate) fn add_run(self, offset: usize, into: &mut [u64], _still: bool) {
        self.add_run_moving(offset, into);
    }
}

impl Cells {
    /// The cell at `offset`, for other crates.
    ///
    /// # Safety
    /// `offset` is a word of the header or of a slot for which the [contract of slots](crate::shard#safety) holds.
    #[inline(always)]
    pub unsafe fn word(self, offset: usize) -> &'static AtomicU64 {
        self.cell(offset)
    }

    /// As [`Cells::add_run`], for cells that may be written meanwhile: each is read whole, and not two of them together.
    fn add_run_moving(self, offset: usize, into: &mut [u64]) {
        for (index, sum) in into.iter_mut().enumerate() {
            // Relaxed: a cut that reads a moving shard is marked incomplete and claims nothing about order.
            *sum = sum.wrapping_add(self.cell(offset + 8 * index).load(Ordering::Relaxed));
        }
    }
}

/// Reserved address space, and how much of it is open.
#[derive(Debug)]
pub struct Arena {
    pub cells: Cells,
    pub(crate) bytes: usize,
    /// What an entry of a histogram's directory counts in: bytes, or, in the shared arena, [`SHARED_UNIT`].
    pub(crate) unit: usize,
    open: AtomicU64,
}

/// Bytes of which offsets of blocks in the shared arena are multiples.
pub(crate) const SHARED_UNIT: usize = if cfg!(tachometer_loom) { 8 } else { 64 };

impl Arena {
    /// Reserves `bytes` of address space, and opens the header; `None` if the process cannot have them.
    pub(crate) fn reserve(bytes: usize, unit: usize) -> Option<Arena> {
        let arena = Arena { cells: Cells::reserve(bytes)?, bytes, unit, open: AtomicU64::new(0) };
        arena.cells.open(STATE, HEADER).then_some(arena)
    }

    /// The slots whose cells are open, in both banks.
    #[inline]
    pub fn extent(&self) -> Extent {
        // Acquire, partner `open`. A cut that waited for the thread which recorded in a slot sees that it is open: whoever
        // opened it did so before the thread had the slot.
        Extent::from_word(self.open.load(Ordering::Acquire))
    }

    /// The value of a header word or of a scalar in bank 0; zero for any other offset.
    #[inline]
    pub fn load(&self, offset: usize) -> u64 {
        let end = scalar(0) + 8 * self.extent().scalars;
        match (STATE..end).contains(&offset) && offset.is_multiple_of(8) {
            // Relaxed: a gauge or a statistic publishes nothing but itself.
            true => self.cells.cell(offset).load(Ordering::Relaxed),
            false => 0,
        }
    }

    /// Opens the cells of the first slots of each class; `false` if the system has no memory for them.
    pub(crate) fn open(&self, to: Extent) -> bool {
        let from = self.extent();
        if from.word() >= to.word() {
            return true;
        }
        let in_bank = |bank: usize| {
            (from.scalars >= to.scalars
                || self.cells.open(bank + scalar(from.scalars), bank + scalar(0) + 8 * to.scalars))
                && (from.heads >= to.heads
                    || self.cells.open(bank + head(from.heads), bank + head(to.heads)))
                && (from.marks() >= to.marks()
                    || self.cells.open(bank + mark(from.marks()), bank + mark(to.marks())))
        };
        let is_open = in_bank(0) && in_bank(bank());
        if is_open {
            // Release, partner `extent`. The largest: a registration and the shard's thread may be here at once.
            self.open.fetch_max(to.word(), Ordering::Release);
        }
        is_open
    }

    /// Opens everything at once; `false` if the system has no memory for it.
    pub(crate) fn open_whole(&self) -> bool {
        let is_open = self.cells.open(0, self.bytes) && self.open(capacity());
        if is_open {
            // Relaxed: nobody else has the arena yet.
            self.cells.cell(OPENED).store((self.bytes - blocks()) as u64, Ordering::Relaxed);
        }
        is_open
    }

    /// Makes the memory zero again in a forked child, where the kernel did not. Async-signal-safe.
    #[cfg(all(not(tachometer_loom), unix))]
    pub(crate) fn wipe(&self) {
        let to = self.extent();
        // SAFETY: replaces exactly our own mapping by a fresh one, in a child that has one thread.
        unsafe { map(self.cells.as_ptr(), self.bytes, libc::MAP_FIXED) };
        // Relaxed: one thread.
        self.open.store(0, Ordering::Relaxed);
        self.cells.open(STATE, HEADER);
        self.open(to);
    }
}

/// Allots `bytes` in the block area of the calling thread's own shard; `None` if it is full, or the system has no memory.
pub(crate) fn allot(shard: Cells, bytes: usize) -> Option<usize> {
    let cursor = shard.cell(CURSOR);
    // Relaxed, both: the owner alone moves the cursor.
    let block = blocks() + cursor.load(Ordering::Relaxed) as usize;
    let end = block + bytes;
    if end > arena_bytes() || !open_blocks(shard, end) {
        return None;
    }
    cursor.store((end - blocks()) as u64, Ordering::Relaxed);
    Some(block)
}

/// Opens the block area up to `end`, and somewhat further.
#[cfg(not(tachometer_loom))]
fn open_blocks(shard: Cells, end: usize) -> bool {
    const STEP: usize = 16 << 10;
    let word = shard.cell(OPENED);
    // Relaxed, both: the owner's own word.
    let open = blocks() + word.load(Ordering::Relaxed) as usize;
    if end <= open {
        return true;
    }
    let to = (end + (end - blocks()) / 4).next_multiple_of(STEP).min(arena_bytes());
    let is_open = shard.open(open, to);
    if is_open {
        word.store((to - blocks()) as u64, Ordering::Relaxed);
    }
    is_open
}

#[cfg(tachometer_loom)]
fn open_blocks(_: Cells, _: usize) -> bool {
    true
}

#[cfg(all(not(tachometer_loom), unix))]
impl Cells {
    fn reserve(bytes: usize) -> Option<Cells> {
        // SAFETY: a fresh mapping at an address of the kernel's choice touches no existing memory.
        unsafe { map(std::ptr::null_mut(), bytes, 0) }.map(Cells)
    }

    /// Opens the pages of the bytes `from..to`; `false` if the system has no memory for them. Async-signal-safe.
    pub(crate) fn open(self, from: usize, to: usize) -> bool {
        // SAFETY: asks for a number.
        let page = unsafe { libc::sysconf(libc::_SC_PAGESIZE) } as usize;
        let (from, to) = (from / page * page, to.next_multiple_of(page));
        // SAFETY: pages of our own mapping, whose length the kernel rounded up, too.
        let opened = unsafe {
            let at = self.0.as_ptr().add(from).cast();
            libc::mprotect(at, to.saturating_sub(from), libc::PROT_READ | libc::PROT_WRITE)
        };
        opened == 0
    }
}

#[cfg(all(not(tachometer_loom), not(unix)))]
impl Cells {
    fn reserve(bytes: usize) -> Option<Cells> {
        let layout = std::alloc::Layout::from_size_align(bytes, 4096).ok()?;
        // SAFETY: the size is not zero. Never freed.
        std::ptr::NonNull::new(unsafe { std::alloc::alloc_zeroed(layout) }).map(Cells)
    }

    pub(crate) fn open(self, _: usize, _: usize) -> bool {
        true
    }
}

/// Under loom: words of the model.
#[cfg(tachometer_loom)]
impl Cells {
    fn reserve(bytes: usize) -> Option<Cells> {
        Some(Cells(super::modelled::Words::reserve(bytes)))
    }

    pub(crate) fn open(self, _: usize, _: usize) -> bool {
        true
    }
}

/// Reserves address space that is wiped in forked children and has no huge pages.
///
/// # Safety
/// With `MAP_FIXED` in `more_flags`, nobody uses the `bytes` from `at` on.
#[cfg(all(not(tachometer_loom), unix))]
unsafe fn map(at: *mut u8, bytes: usize, more_flags: i32) -> Option<std::ptr::NonNull<u8>> {
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE | more_flags;
    // SAFETY: by the caller's word.
    let base = unsafe { libc::mmap(at.cast(), bytes, libc::PROT_NONE, flags, -1, 0) };
    if base == libc::MAP_FAILED {
        return None;
    }
    // SAFETY: our own mapping. A host that locks its memory locks what it maps later, too; the reservation would count.
    unsafe { libc::munlock(base, bytes) };
    #[cfg(target_os = "linux")]
    // SAFETY: advice on our own mapping; a kernel that does not know it answers with an error, which is harmless:
    // without the first, pages are larger than need be; without the second, `fork::child` maps anew.
    unsafe {
        libc::madvise(base, bytes, libc::MADV_NOHUGEPAGE);
        libc::madvise(base, bytes, libc::MADV_WIPEONFORK);
    }
    std::ptr::NonNull::new(base.cast())
}
