//! Dense histogram buckets in a [buffer](super). They take a bounded amount of memory however many
//! values are recorded.
//!
//! A histogram's descriptor stores its minimum, its maximum and a directory with one entry for each
//! power-of-two range of values. An entry stores the sum of its values, and the [`BlockLayout`] of
//! its block of bucket counts. The fast path reads the bucket width from that layout, so the same
//! code serves every precision.
//!
//! Counts in a thread's own buffer are 32 bits wide, so that more of them fit in the CPU's caches.
//! Once a count reaches 2³¹, further values go to a shared buffer, whose counts are 64 bits wide. A
//! count never wraps and is never moved, so a cut that reads a buffer without draining it never
//! sees a count decrease.

use super::ReadMode;
use super::pool::{MAX, MIN, Pool, load_link, publish, resolve_link};
use crate::histogram::{Extremes, Shape};
use crate::storage::ArenaPtr;
use crate::storage::layout::{
    BIT_POSITIONS, DESCRIPTOR_BYTES, DIRECTORY, EMPTY_DESCRIPTOR, ENTRY_BYTES, LOCAL_COUNT_BYTES,
    POOL_UNIT, descriptor_link_offset,
};
use crate::sync::Ordering;

/// The offset, within a directory entry, of the [`BlockLayout`] of its block.
const LAYOUT: usize = 0;
/// The offset, within a directory entry, of the sum of its values modulo 2⁶⁴.
const SUM: usize = 8;

/// The location and bucket width of a block, or zero if the block is not allocated.
///
/// Bits 0 to 5 are the base-2 logarithm of the bucket width. Bit 6 is the `WIDE` flag. Bits 8 and
/// above are the offset that the count at index zero would have, if the block extended down to the
/// value zero.
#[derive(Clone, Copy, Debug)]
struct BlockLayout(u64);

impl BlockLayout {
    /// The flag that is set if the block's counts are 64 bits wide.
    const WIDE: u64 = 1 << 6;

    /// Returns the base-2 logarithm of the bucket width. The index of a value's bucket is
    /// `value >> shift`.
    #[inline(always)]
    fn shift(self) -> u32 {
        (self.0 % 64) as u32
    }

    /// Returns the offset in the buffer of the count at `index`, where each count takes `bytes`
    /// bytes.
    #[inline(always)]
    fn offset(self, index: u64, bytes: usize) -> usize {
        (self.0 >> 8) as usize + bytes * index as usize
    }
}

/// Returns the offset of the directory entry for `value`. Each position of the highest set bit has
/// its own entry.
///
/// On x86-64 this uses `lzcnt`. Older CPUs execute that instruction as `bsr`, which orders the
/// entries differently but is equally correct. `bsr` is not used directly because it is slow on
/// many AMD CPUs.
#[inline(always)]
fn entry_offset(value: u64) -> usize {
    let index: u64;
    #[cfg(all(target_arch = "x86_64", not(any(tachometer_portable, tachometer_loom))))]
    // SAFETY: every x86-64 CPU executes this as either `lzcnt` or `bsr`. Both write only a register
    // and the flags.
    unsafe {
        std::arch::asm!("lzcnt {0}, {0}", inout(reg) value | 1 => index, options(pure, nomem, nostack));
    }
    #[cfg(not(all(target_arch = "x86_64", not(any(tachometer_portable, tachometer_loom)))))]
    {
        index = (value | 1).ilog2().into();
    }
    DIRECTORY + ENTRY_BYTES * index as usize
}

/// Returns the descriptor of a histogram in the calling thread's own buffer. If the histogram has
/// no descriptor yet, returns a placeholder that has no blocks.
#[inline(always)]
pub(crate) fn local_descriptor(buffer: ArenaPtr, slot: usize) -> ArenaPtr {
    resolve_link(buffer, buffer.load_unsync(descriptor_link_offset(slot)))
}

/// Records a value `n` times in the calling thread's own buffer. `descriptor` is the result of
/// [`local_descriptor`].
///
/// Returns `false` if there is no block for the value, if its bucket's count is full, or if `n` is
/// not between 1 and 2³¹.
#[inline(always)]
pub(crate) fn try_record(buffer: ArenaPtr, descriptor: ArenaPtr, value: u64, n: u64) -> bool {
    let entry = descriptor.byte_add(entry_offset(value));
    let layout = BlockLayout(entry.load_unsync(LAYOUT));
    let Ok(n @ 1..=0x8000_0000) = u32::try_from(n) else { return false };
    if layout.0 == 0
        || !buffer.try_add_u32(layout.offset(value >> layout.shift(), LOCAL_COUNT_BYTES), n)
    {
        return false;
    }
    entry.add_exclusive(SUM, value.wrapping_mul(n.into()));
    if value < descriptor.load_unsync(MIN) {
        descriptor.store(MIN, value);
    }
    if value > descriptor.load_unsync(MAX) {
        descriptor.store(MAX, value);
    }
    true
}

/// Like [`try_record`], but allocates the descriptor and the block from `pool` if necessary.
/// Returns `false` if the pool or the count is full.
pub(crate) fn record(pool: Pool<'_>, slot: usize, shape: Shape, value: u64, n: u64) -> bool {
    block_for(pool, slot, shape, value, false)
        .is_some_and(|(descriptor, _)| try_record(pool.buffer, descriptor, value, n))
}

/// Records a value in a shared buffer. Returns `false` if the pool is full.
pub(crate) fn record_shared(pool: Pool<'_>, slot: usize, shape: Shape, value: u64, n: u64) -> bool {
    let Some((descriptor, layout)) = block_for(pool, slot, shape, value, true) else {
        return false;
    };
    pool.buffer.word(layout.offset(value >> layout.shift(), 8)).fetch_add(n, Ordering::Relaxed);
    descriptor.word(entry_offset(value) + SUM).fetch_add(value.wrapping_mul(n), Ordering::Relaxed);
    if value < descriptor.load(MIN) {
        descriptor.word(MIN).fetch_min(value, Ordering::Relaxed);
    }
    if value > descriptor.load(MAX) {
        descriptor.word(MAX).fetch_max(value, Ordering::Relaxed);
    }
    true
}

/// Returns the descriptor of a histogram and the layout of the block for `value`, allocating them
/// if necessary. Returns `None` if the pool is full. A new block has 64-bit counts if `is_wide`.
fn block_for(
    pool: Pool<'_>,
    slot: usize,
    shape: Shape,
    value: u64,
    is_wide: bool,
) -> Option<(ArenaPtr, BlockLayout)> {
    let descriptor = pool.get_or_allocate_descriptor(slot)?;
    let word = descriptor.word(entry_offset(value) + LAYOUT);
    let layout = match load_link(word) {
        0 => {
            let (count_bytes, flag) =
                if is_wide { (8, BlockLayout::WIDE) } else { (LOCAL_COUNT_BYTES, 0) };
            let shift = shape.octave(value);
            let indices = bucket_indices((value | 1).ilog2(), shift);
            let link = pool.allocate(count_bytes * (indices.end - indices.start) as usize)?;
            // `base` is the offset that the count at index zero would have. The subtraction cannot
            // underflow: the offset of the pool in its buffer exceeds the length of any block.
            let base = EMPTY_DESCRIPTOR as u64 + link - count_bytes as u64 * indices.start;
            publish(word, base << 8 | flag | u64::from(shift))
        }
        layout => layout,
    };
    Some((descriptor, BlockLayout(layout)))
}

/// Returns the range of `value >> shift` over the values whose highest bit is at `position`. The
/// first block covers both 0 and 1.
fn bucket_indices(position: u32, shift: u32) -> std::ops::Range<u64> {
    if position == 0 { 0..2 } else { 1 << (position - shift)..2 << (position - shift) }
}

/// Returns the size of the block for `value` in a thread's own pool.
pub(crate) fn local_block_bytes(shape: Shape, value: u64) -> usize {
    let indices = bucket_indices((value | 1).ilog2(), shape.octave(value));
    (LOCAL_COUNT_BYTES * (indices.end - indices.start) as usize).next_multiple_of(POOL_UNIT)
}

/// Returns the maximum number of bytes that one histogram can occupy in a shared pool.
pub(crate) fn worst_case_bytes(shape: Shape) -> usize {
    if cfg!(tachometer_loom) {
        // A loom model sizes its pools for the values that it records.
        return POOL_UNIT;
    }
    let buckets = |position: usize| 1usize << position.clamp(1, shape.half_bits() as usize);
    let block_bytes = |position| (8 * buckets(position)).next_multiple_of(POOL_UNIT);
    DESCRIPTOR_BYTES + (0..BIT_POSITIONS).map(block_bytes).sum::<usize>()
}

/// Consecutive buckets of one histogram: the input of
/// [`Counts::add_block`](crate::histogram::Counts::add_block).
#[derive(Debug)]
pub(crate) struct Block<'a> {
    pub(crate) slot: usize,
    /// The lower bound of the first bucket.
    pub(crate) lowest: u64,
    pub(crate) buckets: &'a [u64],
    /// The sum of the block's values modulo 2⁶⁴.
    pub(crate) sum: u64,
    /// The minimum and maximum of the whole histogram in this buffer, not only of this block.
    pub(crate) extremes: Extremes,
}

/// Calls `each` with every block of a buffer. Returns the number of blocks and the number of values
/// in them. `scratch` is reused for the counts of one block.
pub(crate) fn read(
    pool: Pool<'_>,
    read_mode: ReadMode,
    scratch: &mut Vec<u64>,
    mut each: impl FnMut(Block<'_>),
) -> (u64, u64) {
    let buffer = pool.buffer;
    let is_draining = read_mode == ReadMode::Drain;
    let (mut blocks, mut values) = (0, 0u64);
    for (slot, descriptor) in pool.descriptors() {
        let (min, max) = (descriptor.load(MIN), read_mode.read(descriptor, MAX));
        if is_draining {
            descriptor.store(MIN, u64::MAX);
        }
        for position in 0..BIT_POSITIONS as u32 {
            let entry = descriptor.byte_add(entry_offset(1 << position));
            let layout = BlockLayout(load_link(entry.word(LAYOUT)));
            if layout.0 == 0 {
                continue;
            }
            blocks += 1;

            let shift = layout.shift();
            let mut indices = bucket_indices(position, shift);
            // Skip the buckets outside the extremes, but only when draining: the extremes of a
            // buffer that is being written can lag behind its counts.
            if is_draining {
                indices = indices.start.max(min >> shift)..(indices.end - 1).min(max >> shift) + 1;
            }
            if indices.is_empty() {
                continue;
            }

            let lowest = indices.start << shift;
            scratch.clear();
            scratch.extend(indices.map(|index| match layout.0 & BlockLayout::WIDE {
                0 if is_draining => buffer.take_u32(layout.offset(index, LOCAL_COUNT_BYTES)),
                0 => buffer.load_u32(layout.offset(index, LOCAL_COUNT_BYTES)),
                _ => read_mode.read(buffer, layout.offset(index, 8)),
            }));
            values = scratch.iter().fold(values, |sum, count| sum.saturating_add(*count));
            let extremes = Extremes::new(min, max);
            let sum = read_mode.read(entry, SUM);
            each(Block { slot, lowest, buckets: scratch, sum, extremes });
        }
    }
    (blocks, values)
}
