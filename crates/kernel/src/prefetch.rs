//! Prefetches memory into the CPU's cache.
//!
//! With thousands of histograms, a snapshot mostly waits for memory. Prefetching a batch of
//! histograms first lets the waits overlap. These functions have no other effect. On CPUs other
//! than x86-64, they do nothing.

use std::sync::Arc;

/// The number of histograms to prefetch at once. Their memory fits in the CPU's cache.
pub const BATCH: usize = 16;
/// The maximum number of bytes prefetched from one range. The CPU prefetches the rest by itself.
const MAX_BYTES: usize = 1 << 10;
/// The size of a cache line.
const LINE_BYTES: usize = 64;

/// Prefetches the beginning of `items`.
#[inline]
pub fn slice<T>(items: &[T]) {
    prefetch_bytes(items.as_ptr().cast(), size_of_val(items));
}

/// Prefetches `value`.
#[inline]
pub fn value<T>(value: &T) {
    slice(std::slice::from_ref(value));
}

/// Prefetches the line after the one in which `items` end, for a caller that keeps appending.
#[inline]
pub(crate) fn beyond<T>(items: &[T]) {
    prefetch_line(items.as_ptr_range().end.cast::<u8>().wrapping_add(LINE_BYTES));
}

/// Prefetches the value in an `Arc`, and the two reference counts that precede it in memory.
#[inline]
pub fn shared<T: ?Sized>(value: &Arc<T>) {
    let counts_bytes = 2 * size_of::<usize>();
    let start = Arc::as_ptr(value).cast::<u8>().wrapping_sub(counts_bytes);
    prefetch_bytes(start, counts_bytes + size_of_val(&**value));
}

/// Prefetches the two reference counts of an `Arc`, which precede its value in memory.
#[inline]
pub fn reference_counts<T: ?Sized>(value: &Arc<T>) {
    prefetch_line(Arc::as_ptr(value).cast::<u8>().wrapping_sub(2 * size_of::<usize>()));
}

#[inline]
fn prefetch_bytes(start: *const u8, len: usize) {
    let offset_in_line = start.addr() % LINE_BYTES;
    for offset in (0..offset_in_line + len.min(MAX_BYTES)).step_by(LINE_BYTES) {
        prefetch_line(start.wrapping_sub(offset_in_line).wrapping_add(offset));
    }
}

#[cfg(all(target_arch = "x86_64", not(tachometer_portable)))]
#[inline(always)]
fn prefetch_line(address: *const u8) {
    use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
    // SAFETY: every x86-64 CPU has the instruction, and it accepts any address.
    unsafe { _mm_prefetch::<_MM_HINT_T0>(address.cast()) }
}

#[cfg(not(all(target_arch = "x86_64", not(tachometer_portable))))]
#[inline(always)]
fn prefetch_line(_: *const u8) {}
