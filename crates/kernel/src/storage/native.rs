//! [`ArenaPtr`], a pointer into an arena, for targets that can reserve address space.
//!
//! An [arena](super::arena) is a reservation of address space that holds two buffers. Its memory
//! cannot be accessed until it is committed. The header of a buffer holds its *gates*, which are
//! slot limits for the fast paths, and its *state*, which is nonzero during an update or a group.

use super::layout::GAUGES;
use crate::platform::memory;
use std::cell::Cell;
use std::ops::Range;
use std::ptr::NonNull;
use std::sync::atomic::{AtomicU8, AtomicU32, AtomicU64, Ordering};

/// A position in an arena, whose words are addressed by byte offsets from it.
///
/// The crate keeps this invariant: every offset that is accessed is aligned and lies in committed
/// memory. Such an offset refers to a header word, to part of an allocation from the buffer's pool,
/// or to the cell of a slot that was bounds-checked against a gate or the arena's number of
/// committed slots. Arenas are never unmapped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(transparent)]
pub(crate) struct ArenaPtr(NonNull<u8>);

// SAFETY: the memory is never unmapped, and all shared access is atomic.
unsafe impl Send for ArenaPtr {}
// SAFETY: as above.
unsafe impl Sync for ArenaPtr {}

/// The header of the buffer that [`ArenaPtr::placeholder`] returns.
static PLACEHOLDER: [AtomicU64; 8] = [const { AtomicU64::new(0) }; 8];

/// Returns `value`, and hints to the compiler that the calling branch is unlikely.
#[cfg(target_arch = "x86_64")]
#[cold]
#[inline(always)]
fn cold<T>(value: T) -> T {
    value
}

impl ArenaPtr {
    /// Returns a placeholder buffer, which consists only of a header whose gates never open.
    pub(crate) const fn placeholder() -> ArenaPtr {
        // SAFETY: the address of a static is not null.
        ArenaPtr(unsafe { NonNull::new_unchecked((&raw const PLACEHOLDER).cast_mut().cast()) })
    }

    /// Reserves address space, which must be committed before it is accessed.
    pub(crate) fn reserve(bytes: usize) -> Option<ArenaPtr> {
        memory::reserve(bytes).map(ArenaPtr)
    }

    /// Ends a reservation of `bytes` that nothing uses.
    pub(crate) fn unreserve(self, bytes: usize) {
        // SAFETY: callers pass what `reserve` returned, and keep no copy.
        unsafe { memory::unreserve(self.0, bytes) };
    }

    /// Moves `value` to the start of a reservation, which must be committed. The value is never
    /// dropped.
    pub(crate) fn place<T>(self, value: T) -> &'static mut T {
        // SAFETY: the caller has committed enough page-aligned bytes that nothing else uses.
        unsafe {
            self.0.cast().write(value);
            self.0.cast().as_mut()
        }
    }

    /// Returns `len` words at `offset`, which only one thread at a time may use. They take no
    /// memory until they are written.
    pub(crate) fn scratch(self, offset: usize, len: usize) -> &'static [Cell<u64>] {
        // SAFETY: the caller has committed enough aligned bytes that nothing else uses, and stops
        // using them before it ends the reservation.
        unsafe { NonNull::slice_from_raw_parts(self.0.add(offset).cast(), len).as_ref() }
    }

    /// Returns the position that lies `offset` bytes after this one.
    #[inline(always)]
    pub(crate) fn byte_add(self, offset: usize) -> ArenaPtr {
        // SAFETY: within the reservation, by the type's invariant.
        ArenaPtr(unsafe { self.0.add(offset) })
    }

    #[inline(always)]
    pub(crate) fn word(self, offset: usize) -> &'static AtomicU64 {
        debug_assert!(offset.is_multiple_of(8));
        // SAFETY: the type's invariant.
        unsafe { self.0.add(offset).cast().as_ref() }
    }

    /// Reads a word non-atomically, so that the compiler can fold the load into another
    /// instruction. The word must belong to a buffer that the calling thread has entered, and no
    /// other thread may write it meanwhile.
    #[inline(always)]
    pub(crate) fn load_unsync(self, offset: usize) -> u64 {
        // SAFETY: the type's invariant, and there is no concurrent write.
        unsafe { self.0.add(offset).cast().read() }
    }

    /// Whether the gate at offset `GATE` is above `value`. This is equivalent to a relaxed load,
    /// but uses assembly because the compiler would not fold an atomic load into the comparison.
    #[cfg(target_arch = "x86_64")]
    #[inline(always)]
    pub(crate) fn gate_admits<const GATE: usize>(self, value: u64) -> bool {
        // SAFETY: an aligned load of a header word, which is atomic on this architecture.
        unsafe {
            std::arch::asm!(
                "cmp {value}, qword ptr [{buffer} + {gate}]",
                "jae {closed}",
                value = in(reg) value,
                buffer = in(reg) self.0.as_ptr(),
                gate = const GATE,
                closed = label { return cold(false) },
                options(nostack, readonly),
            );
        }
        true
    }

    /// Adds to word `index` of the array at offset `ARRAY`, which no other thread is writing.
    /// Unlike [`ArenaPtr::add_exclusive`], this is one instruction at every level of optimization.
    #[cfg(all(target_arch = "x86_64", not(miri)))]
    #[inline(always)]
    pub(crate) fn add_in_one_instruction<const ARRAY: usize>(self, index: usize, n: u64) {
        // SAFETY: the type's invariant. An aligned load and an aligned store are each atomic on
        // this architecture.
        unsafe {
            std::arch::asm!(
                "add qword ptr [{buffer} + 8 * {index} + {array}], {n}",
                buffer = in(reg) self.0.as_ptr(),
                index = in(reg) index,
                array = const ARRAY,
                n = in(reg) n,
                options(nostack),
            );
        }
    }

    /// Whether the gate at offset `GATE` is above zero. Uses assembly for the same reason as
    /// [`ArenaPtr::gate_admits`].
    #[cfg(target_arch = "x86_64")]
    #[inline(always)]
    pub(crate) fn is_gate_open<const GATE: usize>(self) -> bool {
        // SAFETY: as in `gate_admits`.
        unsafe {
            std::arch::asm!(
                "cmp qword ptr [{buffer} + {gate}], 0",
                "je {closed}",
                buffer = in(reg) self.0.as_ptr(),
                gate = const GATE,
                closed = label { return cold(false) },
                options(nostack, readonly),
            );
        }
        true
    }

    /// Whether the buffer's state is zero. Uses assembly for the same reason as
    /// [`ArenaPtr::gate_admits`].
    #[cfg(target_arch = "x86_64")]
    #[inline(always)]
    pub(crate) fn is_idle(self) -> bool {
        // SAFETY: as in `gate_admits`.
        unsafe {
            std::arch::asm!(
                "cmp qword ptr [{buffer} + {state}], 0",
                "jne {busy}",
                buffer = in(reg) self.0.as_ptr(),
                state = const super::layout::STATE,
                busy = label { return cold(false) },
                options(nostack, readonly),
            );
        }
        true
    }

    /// Returns the 32-bit count at `offset`.
    #[inline(always)]
    fn atomic_u32(self, offset: usize) -> &'static AtomicU32 {
        debug_assert!(offset.is_multiple_of(4));
        // SAFETY: follows from the type's invariant; a 32-bit count needs only half the alignment
        // of a word.
        unsafe { self.0.add(offset).cast().as_ref() }
    }

    /// Like [`ArenaPtr::add_exclusive`], for a count of 32 bits and an `n` of at most 2³¹. If the
    /// count has reached 2³¹, this changes nothing and returns `false`, so the count never wraps.
    #[inline(always)]
    pub(crate) fn try_add_u32(self, offset: usize, n: u32) -> bool {
        let count = self.atomic_u32(offset);
        // SAFETY: as in `load_unsync`.
        let has_capacity = unsafe { count.as_ptr().read() } < 1 << 31;
        if has_capacity {
            count.store(count.load(Ordering::Relaxed).wrapping_add(n), Ordering::Relaxed);
        }
        has_capacity
    }

    /// Like [`ArenaPtr::load`], for a count of 32 bits.
    pub(crate) fn load_u32(self, offset: usize) -> u64 {
        self.atomic_u32(offset).load(Ordering::Relaxed).into()
    }

    /// Like [`ArenaPtr::take`], for a count of 32 bits.
    pub(crate) fn take_u32(self, offset: usize) -> u64 {
        let count = self.load_u32(offset);
        if count != 0 {
            self.atomic_u32(offset).store(0, Ordering::Relaxed);
        }
        count
    }

    /// Prefetches the cache line at `START + offset` for writing. Does nothing except on x86-64.
    #[inline(always)]
    pub(crate) fn prefetch_for_write<const START: usize>(self, offset: usize) {
        #[cfg(all(target_arch = "x86_64", not(miri)))]
        // SAFETY: the instruction accepts any address and changes nothing. CPUs that do not
        // implement it skip it.
        unsafe {
            std::arch::asm!(
                "prefetchw [{buffer} + {offset} + {start}]",
                buffer = in(reg) self.0.as_ptr(),
                offset = in(reg) offset,
                start = const START,
                options(nostack, readonly, preserves_flags),
            );
        }
        #[cfg(not(all(target_arch = "x86_64", not(miri))))]
        let _ = offset;
    }

    /// Sets the one-byte dirty mark at `offset`. The cut reads marks a word at a time.
    #[inline(always)]
    pub(crate) fn set_mark(self, offset: usize) {
        // SAFETY: the type's invariant. A single byte is always aligned.
        unsafe { self.0.add(offset).cast::<AtomicU8>().as_ref() }.store(1, Ordering::Relaxed);
    }

    /// Stores the address of the gauges in a buffer's header. An update reads the header anyway, so
    /// it can find the gauges without touching another cache line.
    pub(crate) fn set_gauges(self, gauges: ArenaPtr) {
        self.store(GAUGES, gauges.0.as_ptr().expose_provenance() as u64);
    }

    /// Returns the address that [`ArenaPtr::set_gauges`] stored before the gauge gate opened.
    #[inline(always)]
    pub(crate) fn gauges(self) -> ArenaPtr {
        let pointer = std::ptr::with_exposed_provenance_mut(self.load_unsync(GAUGES) as usize);
        // SAFETY: `set_gauges` took the address from an `ArenaPtr`, so it is not null.
        ArenaPtr(unsafe { NonNull::new_unchecked(pointer) })
    }

    /// Makes the pages of a committed range resident without changing them.
    pub(crate) fn prefault(self, range: Range<usize>) {
        // Touches one word in every 4 KiB, the smallest page size, and also the last word, in case
        // the range does not begin at a page boundary. Exchanging zero for zero counts as a write,
        // but cannot overwrite a concurrent update.
        let last = range.end.checked_sub(8).filter(|last| *last > range.start);
        // A range that comes from a budget of bytes need not be aligned.
        for offset in range.step_by(4096).chain(last).map(|offset| offset / 8 * 8) {
            let _ = self.word(offset).compare_exchange(0, 0, Ordering::Relaxed, Ordering::Relaxed);
        }
    }

    // For the remaining methods, the caller must ensure that `self` is page-aligned and that the
    // range lies within its reservation. "See above" refers to this requirement.

    /// Commits a range. Returns `false` if the system has no memory.
    pub(crate) fn commit(self, range: Range<usize>) -> bool {
        // SAFETY: see above.
        range.is_empty() || unsafe { memory::commit(self.0, range) }
    }

    /// Makes the pages of a committed range resident without accessing them, so another thread may
    /// be using them. Returns `false` if the system cannot do that.
    pub(crate) fn populate(self, range: Range<usize>) -> bool {
        // SAFETY: see above.
        unsafe { memory::populate(self.0, range) }
    }

    /// Releases the memory of a range to the system. Its content must no longer be needed.
    pub(crate) fn release_memory(self, range: Range<usize>) {
        // SAFETY: see above.
        unsafe { memory::release(self.0, range) };
    }

    /// Spares `fork` the work of copying the first `bytes` bytes.
    pub(crate) fn exclude_from_forks(self, bytes: usize) {
        // SAFETY: see above.
        unsafe { memory::exclude_from_forks(self.0, bytes) };
    }

    /// Decommits and zeroes the first `bytes` bytes, in a forked child that has one thread.
    pub(crate) fn reset(self, bytes: usize) {
        // SAFETY: see above. The caller commits the range again.
        unsafe { memory::reset(self.0, bytes) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `word` asserts the alignment in debug builds.
    #[test]
    fn prefaulting_a_misaligned_range_accesses_aligned_words_and_changes_none() {
        const BYTES: usize = 1 << 16;
        let memory = ArenaPtr::reserve(BYTES).unwrap();
        assert!(memory.commit(0..BYTES));
        memory.word(4_096).store(7, Ordering::Relaxed);
        memory.prefault(3..9_001);
        assert_eq!(memory.word(4_096).load(Ordering::Relaxed), 7);
        memory.unreserve(BYTES);
    }
}
