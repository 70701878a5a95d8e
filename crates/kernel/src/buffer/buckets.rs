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
//!
//! A bucket that has a [split](Splits) does not use its count. Its values go to the *side counts* at
//! the end of the block: one word for the values up to its first split, and one for each piece. In a
//! thread's own buffer, the unused count is full from the start, so the fast path refuses those
//! values without a further test. Each value still increments one word of a published block, so the
//! protocol is the same, and a cut never sees a piece without its bucket.
//!
//! A block of large values also has the *high word* of its sum, between its counts and its side
//! counts. The fast path refuses a value that would carry into that word.

use super::ReadMode;
use super::pool::{MAX, MIN, Pool, load_link, publish, resolve_link};
use crate::histogram::{Counts, Extremes, Piece, Shape, Split, Splits};
use crate::storage::ArenaPtr;
use crate::storage::layout::{
    BIT_POSITIONS, DESCRIPTOR_BYTES, DIRECTORY, EMPTY_DESCRIPTOR, ENTRY_BYTES, LOCAL_COUNT_BYTES,
    POOL_UNIT, descriptor_link_offset,
};
use crate::sync::Ordering;
use crate::sync::weaken::{Site, is_weakened};

/// The offset, within a directory entry, of the [`BlockLayout`] of its block.
const LAYOUT: usize = 0;
/// The offset, within a directory entry, of the sum of its values modulo 2⁶⁴.
const SUM: usize = 8;
/// The count from which a bucket in a thread's own buffer refuses values.
const FULL: u32 = 1 << 31;
/// The size of the side counts of one split: the values below it, and the piece above it. Only the
/// first split of a bucket uses the former.
const SIDE_BYTES: usize = 16;
/// The lowest bit position whose block has a high word. For smaller values, the counts and the low
/// word [determine the sum](Counts::add_block) of up to 2³⁷ values.
const FIRST_LARGE_POSITION: u32 = 32;

/// Returns the size of the high word in the block for values whose highest bit is at `position`.
const fn high_word_bytes(position: u32) -> usize {
    if position < FIRST_LARGE_POSITION { 0 } else { 8 }
}

/// How a histogram is divided into buckets and pieces.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scheme {
    pub(crate) shape: Shape,
    pub(crate) splits: Option<&'static Splits>,
}

impl Scheme {
    /// Returns the splits of the block for values whose highest bit is at `position`.
    fn splits_in(self, position: u32) -> &'static [Split] {
        self.splits.map_or(&[], |splits| splits.in_power(position))
    }

    /// Returns an empty histogram.
    pub(crate) fn empty(self) -> Counts {
        self.splits.map_or_else(|| Counts::new(self.shape), Counts::with_splits)
    }
}

impl From<Shape> for Scheme {
    fn from(shape: Shape) -> Scheme {
        Scheme { shape, splits: None }
    }
}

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

    /// Returns the offset of the side counts of the block for values whose highest bit is at
    /// `position`.
    #[inline]
    fn sides(self, position: u32) -> usize {
        let bytes = if self.0 & Self::WIDE == 0 { LOCAL_COUNT_BYTES } else { 8 };
        self.offset(bucket_indices(position, self.shift()).end, bytes) + high_word_bytes(position)
    }

    /// Returns the offset of the high word of that block, if it has one.
    #[inline]
    fn high_word(self, position: u32) -> Option<usize> {
        (position >= FIRST_LARGE_POSITION).then(|| self.sides(position) - 8)
    }

    /// Returns the offset of the side count for `value`, if its bucket has a split.
    #[inline]
    fn side_count(self, splits: Option<&Splits>, value: u64) -> Option<usize> {
        let position = (value | 1).ilog2();
        let splits = splits.filter(|splits| splits.is_in_split_bucket(value))?.in_power(position);
        let exceeded = splits.partition_point(|split| split.bound < value);
        let is_in_piece = splits[..exceeded]
            .last()
            .is_some_and(|split| split.bound >> self.shift() == value >> self.shift());
        Some(self.sides(position) + SIDE_BYTES * exceeded - 8 * usize::from(is_in_piece))
    }

    /// Makes the bucket of `split` refuse values, in a block of a thread's own buffer.
    fn close(self, buffer: ArenaPtr, split: &Split) {
        buffer.try_add_u32(self.offset(split.bound >> self.shift(), LOCAL_COUNT_BYTES), FULL);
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
/// Returns `false` if there is no block for the value, if its bucket's count is full, if the low
/// word of the block's sum would overflow, or if `n` is not between 1 and 2³¹.
#[inline(always)]
pub(crate) fn try_record(buffer: ArenaPtr, descriptor: ArenaPtr, value: u64, n: u64) -> bool {
    let entry = descriptor.byte_add(entry_offset(value));
    let layout = BlockLayout(entry.load_unsync(LAYOUT));
    let (1.., Ok(count @ 1..=FULL)) = (layout.0, u32::try_from(n)) else { return false };
    let Some(sum) = value.checked_mul(n).and_then(|it| it.checked_add(entry.load_unsync(SUM)))
    else {
        return false;
    };
    if !buffer.try_add_u32(layout.offset(value >> layout.shift(), LOCAL_COUNT_BYTES), count) {
        return false;
    }
    entry.store(SUM, sum);
    widen_extremes(descriptor, value);
    true
}

/// Like [`try_record`], but also takes a value whose bucket has one of the histogram's `splits`, or
/// that carries into the high word. It is inlined so that a value without a block, which is on its
/// way to the journal, pays only for the first test.
#[inline(always)]
pub(crate) fn try_record_slowly<'a>(
    buffer: ArenaPtr,
    descriptor: ArenaPtr,
    splits: impl FnOnce() -> Option<&'a Splits>,
    value: u64,
    n: u64,
) -> bool {
    let entry = descriptor.byte_add(entry_offset(value));
    let layout = BlockLayout(entry.load_unsync(LAYOUT));
    let (1.., Ok(count @ 1..=FULL)) = (layout.0, u32::try_from(n)) else { return false };
    if let Some(offset) = layout.side_count(splits(), value) {
        buffer.add_exclusive(offset, n);
    } else if !buffer.try_add_u32(layout.offset(value >> layout.shift(), LOCAL_COUNT_BYTES), count)
    {
        return false;
    }
    let sum = u128::from(entry.load_unsync(SUM)) + u128::from(value) * u128::from(n);
    entry.store(SUM, sum as u64);
    if let Some(offset) = layout.high_word((value | 1).ilog2()) {
        buffer.add_exclusive(offset, (sum >> 64) as u64);
    }
    widen_extremes(descriptor, value);
    true
}

/// Updates the extremes, in the calling thread's own buffer.
#[inline(always)]
fn widen_extremes(descriptor: ArenaPtr, value: u64) {
    if value < descriptor.load_unsync(MIN) {
        descriptor.store(MIN, value);
    }
    if value > descriptor.load_unsync(MAX) {
        descriptor.store(MAX, value);
    }
}

/// Records a value in the calling thread's own buffer, and allocates the descriptor and the block
/// from `pool` if necessary. Returns `false` if the pool or the count is full.
pub(crate) fn record(pool: Pool<'_>, slot: usize, scheme: Scheme, value: u64, n: u64) -> bool {
    block_for(pool, slot, scheme, value, false).is_some_and(|(descriptor, _)| {
        try_record_slowly(pool.buffer, descriptor, || scheme.splits, value, n)
    })
}

/// Records a value in a shared buffer. Returns `false` if the pool is full.
pub(crate) fn record_shared(
    pool: Pool<'_>,
    slot: usize,
    scheme: Scheme,
    value: u64,
    n: u64,
) -> bool {
    let Some((descriptor, layout)) = block_for(pool, slot, scheme, value, true) else {
        return false;
    };
    let side_count = layout.side_count(scheme.splits, value);
    let count = pool.buffer.word(side_count.unwrap_or(layout.offset(value >> layout.shift(), 8)));
    // The count saturates: any addition that follows this store wraps too, and repeats it.
    if count.fetch_add(n, Ordering::Relaxed).checked_add(n).is_none() {
        count.store(u64::MAX, Ordering::Relaxed);
    }
    let added = u128::from(value) * u128::from(n);
    let low = descriptor.word(entry_offset(value) + SUM).fetch_add(added as u64, Ordering::Relaxed);
    if let carry @ 1.. = ((u128::from(low) + added) >> 64) as u64
        && let Some(offset) = layout.high_word((value | 1).ilog2())
    {
        pool.buffer.word(offset).fetch_add(carry, Ordering::Relaxed);
    }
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
    scheme: Scheme,
    value: u64,
    is_wide: bool,
) -> Option<(ArenaPtr, BlockLayout)> {
    let descriptor = pool.get_or_allocate_descriptor(slot)?;
    let word = descriptor.word(entry_offset(value) + LAYOUT);
    let layout = match load_link(word) {
        0 => {
            let (count_bytes, flag) =
                if is_wide { (8, BlockLayout::WIDE) } else { (LOCAL_COUNT_BYTES, 0) };
            let (position, shift) = ((value | 1).ilog2(), scheme.shape.octave(value));
            let (indices, splits) = (bucket_indices(position, shift), scheme.splits_in(position));
            let count_len = (indices.end - indices.start) as usize;
            let other_bytes = high_word_bytes(position) + SIDE_BYTES * splits.len();
            let link = pool.allocate(count_bytes * count_len + other_bytes)?;
            // `base` is the offset that the count at index zero would have. The subtraction cannot
            // underflow: the offset of the pool in its buffer exceeds the length of any block.
            let base = EMPTY_DESCRIPTOR as u64 + link - count_bytes as u64 * indices.start;
            let layout = BlockLayout(base << 8 | flag | u64::from(shift));
            if !is_wide {
                splits.iter().for_each(|split| layout.close(pool.buffer, split));
            }
            publish(word, layout.0)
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
    let position = (value | 1).ilog2();
    let indices = bucket_indices(position, shape.octave(value));
    let count_bytes = LOCAL_COUNT_BYTES * (indices.end - indices.start) as usize;
    (count_bytes + high_word_bytes(position)).next_multiple_of(POOL_UNIT)
}

/// Returns the maximum number of bytes that one histogram can occupy in a shared pool.
pub(crate) fn worst_case_bytes(Scheme { shape, splits }: Scheme) -> usize {
    if cfg!(tachometer_loom) {
        // A loom model sizes its pools for the values that it records.
        return POOL_UNIT;
    }
    let buckets = |position: usize| 1usize << position.clamp(1, shape.half_bits() as usize);
    let block_bytes = |position| {
        (8 * buckets(position) + high_word_bytes(position as u32)).next_multiple_of(POOL_UNIT)
    };
    // The side counts of a block are rounded up to a unit.
    let side_bytes = POOL_UNIT * splits.map_or(0, Splits::len);
    DESCRIPTOR_BYTES + (0..BIT_POSITIONS).map(block_bytes).sum::<usize>() + side_bytes
}

/// Consecutive buckets of one histogram: the input of
/// [`Counts::add_block`](crate::histogram::Counts::add_block).
#[derive(Debug)]
pub(crate) struct Block<'a> {
    pub(crate) slot: usize,
    /// The lower bound of the first bucket.
    pub(crate) lowest: u64,
    pub(crate) buckets: &'a [u64],
    pub(crate) pieces: &'a [Piece],
    /// The sum of the block's values, modulo 2⁶⁴ if it has no high word.
    pub(crate) sum: u128,
    /// The minimum and maximum of the whole histogram in this buffer, not only of this block.
    pub(crate) extremes: Extremes,
}

/// Calls `each` with every block of a buffer. Returns the number of blocks and the number of values
/// in them. `scratch` is reused for the counts of one block.
pub(crate) fn read(
    pool: Pool<'_>,
    read_mode: ReadMode,
    scheme_of: impl Fn(usize) -> Scheme,
    scratch: &mut Vec<u64>,
    mut each: impl FnMut(Block<'_>),
) -> (u64, u64) {
    let buffer = pool.buffer;
    let is_draining = read_mode == ReadMode::Drain;
    let (mut blocks, mut values) = (0, 0u64);
    let mut pieces = Vec::new();
    for (slot, descriptor) in pool.descriptors() {
        let scheme = scheme_of(slot);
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
            scratch.extend(indices.clone().map(|index| match layout.0 & BlockLayout::WIDE {
                0 if is_draining => buffer.take_u32(layout.offset(index, LOCAL_COUNT_BYTES)),
                0 => buffer.load_u32(layout.offset(index, LOCAL_COUNT_BYTES)),
                _ => read_mode.read(buffer, layout.offset(index, 8)),
            }));
            pieces.clear();
            let mut last_index = None;
            let sides = (layout.sides(position)..).step_by(SIDE_BYTES);
            for (split, side) in scheme.splits_in(position).iter().zip(sides) {
                let index = split.bound >> shift;
                if !indices.contains(&index) {
                    continue;
                }
                let bucket = &mut scratch[(index - indices.start) as usize];
                if last_index.replace(index) != Some(index) {
                    *bucket = read_mode.read(buffer, side);
                    if is_draining
                        && layout.0 & BlockLayout::WIDE == 0
                        && !is_weakened(Site::CloseSplit)
                    {
                        layout.close(buffer, split);
                    }
                }
                let count = read_mode.read(buffer, side + 8);
                *bucket = bucket.saturating_add(count);
                pieces.push(Piece { above: *split, count });
            }
            values = scratch.iter().fold(values, |sum, count| sum.saturating_add(*count));
            let extremes = Extremes::new(min, max);
            let high = layout.high_word(position).map_or(0, |word| read_mode.read(buffer, word));
            let sum = u128::from(high) << 64 | u128::from(read_mode.read(entry, SUM));
            each(Block { slot, lowest, buckets: scratch, pieces: &pieces, sum, extremes });
        }
    }
    (blocks, values)
}
