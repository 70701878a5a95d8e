//! Dense buckets, which take a bounded amount of memory however many values are recorded.
//!
//! A histogram's head has its extremes, and a directory with one entry for each position of a value's highest bit. An entry has the sum
//! of its values and the *layout* of its *block* of counts, so the fast path is the same for every precision.
//!
//! A thread's own counts have 32 bits, so that more of them fit in the CPU's caches. A count never wraps or moves: from 2³¹ on, it
//! refuses values. They go to a shared bank, whose counts have 64 bits. So a cut that peeks never sees a count fall.

use super::Read;
use super::pool::{MAX, MIN, Pool, acquire, follow, publish};
use crate::histogram::{Extremes, Shape};
use crate::storage::Cells;
use crate::storage::layout::{
    DIRECTORY, EMPTY, ENTRY_BYTES, HEAD_BYTES, NARROW_BYTES, POOL_UNIT, POSITIONS, head,
};
use crate::sync::Ordering;

/// Entry: the [`Layout`] of its block.
const LAYOUT: usize = 0;
/// Entry: the sum of its values, modulo 2⁶⁴.
const SUM: usize = 8;

/// Where the counts of a block are, or zero if there is no block.
///
/// The low six bits are the width of a bucket, as a power of two. From bit 8 on follows the offset at which the block would begin if its
/// buckets began at the value zero.
#[derive(Clone, Copy, Debug)]
struct Layout(u64);

impl Layout {
    /// Set for counts of 64 bits.
    const WIDE: u64 = 1 << 6;

    #[inline(always)]
    fn shift(self) -> u32 {
        (self.0 % 64) as u32
    }

    /// The offset in the bank of count number `index`, if counts have `bytes` each.
    #[inline(always)]
    fn offset(self, index: u64, bytes: usize) -> usize {
        (self.0 >> 8) as usize + bytes * index as usize
    }
}

/// The offset of a different entry for each position of the highest bit.
///
/// CPUs without `lzcnt` execute it as `bsr`, which gives other numbers that work just as well. `bsr` is slow on many AMD CPUs.
#[inline(always)]
fn entry_offset(value: u64) -> usize {
    let index: u64;
    #[cfg(all(target_arch = "x86_64", not(any(miri, tachometer_loom))))]
    // SAFETY: the instruction exists in one of its two meanings, and writes only a register and the flags.
    unsafe {
        std::arch::asm!("lzcnt {0}, {0}", inout(reg) value | 1 => index, options(pure, nomem, nostack));
    }
    #[cfg(not(all(target_arch = "x86_64", not(any(miri, tachometer_loom)))))]
    {
        index = (value | 1).ilog2().into();
    }
    DIRECTORY + ENTRY_BYTES * index as usize
}

/// The head of a histogram in the calling thread's own bank. It is empty if the histogram has none.
#[inline(always)]
pub(crate) fn own_head(bank: Cells, slot: usize) -> Cells {
    follow(bank, bank.read_own(head(slot)))
}

/// Records a value in the calling thread's own bank, if [`own_head`] has a block for it whose count has room.
#[inline(always)]
pub(crate) fn try_record(bank: Cells, head: Cells, value: u64, n: u64) -> bool {
    let entry = head.at(entry_offset(value));
    let layout = Layout(entry.read_own(LAYOUT));
    let Ok(n @ 1..=0x8000_0000) = u32::try_from(n) else { return false };
    if layout.0 == 0
        || !bank.try_bump_narrow(layout.offset(value >> layout.shift(), NARROW_BYTES), n)
    {
        return false;
    }
    entry.bump(SUM, value.wrapping_mul(n.into()));
    if value < head.read_own(MIN) {
        head.store(MIN, value);
    }
    if value > head.read_own(MAX) {
        head.store(MAX, value);
    }
    true
}

/// Records a value in the calling thread's own bank. Returns `false` if the pool or the count has no room.
pub(crate) fn record(pool: Pool<'_>, slot: usize, shape: Shape, value: u64, n: u64) -> bool {
    block_for(pool, slot, shape, value, false)
        .is_some_and(|(head, _)| try_record(pool.bank, head, value, n))
}

/// Records a value in a shared bank. Returns `false` if the pool has no room.
pub(crate) fn record_shared(pool: Pool<'_>, slot: usize, shape: Shape, value: u64, n: u64) -> bool {
    let Some((head, layout)) = block_for(pool, slot, shape, value, true) else { return false };
    pool.bank.word(layout.offset(value >> layout.shift(), 8)).fetch_add(n, Ordering::Relaxed);
    head.word(entry_offset(value) + SUM).fetch_add(value.wrapping_mul(n), Ordering::Relaxed);
    if value < head.load(MIN) {
        head.word(MIN).fetch_min(value, Ordering::Relaxed);
    }
    if value > head.load(MAX) {
        head.word(MAX).fetch_max(value, Ordering::Relaxed);
    }
    true
}

/// The head of a histogram and the layout of the block for `value`, which are allocated if necessary.
fn block_for(
    pool: Pool<'_>,
    slot: usize,
    shape: Shape,
    value: u64,
    is_wide: bool,
) -> Option<(Cells, Layout)> {
    let head = pool.head(slot)?;
    let word = head.word(entry_offset(value) + LAYOUT);
    let layout = match acquire(word) {
        0 => {
            let (bytes, flag) = if is_wide { (8, Layout::WIDE) } else { (NARROW_BYTES, 0) };
            let shift = shape.octave(value);
            let indices = indices((value | 1).ilog2(), shift);
            let link = pool.allocate(bytes * (indices.end - indices.start) as usize)?;
            // A pool begins further into its bank than any block is long, so this is positive.
            let base = EMPTY as u64 + link - bytes as u64 * indices.start;
            publish(word, base << 8 | flag | u64::from(shift))
        }
        layout => layout,
    };
    Some((head, Layout(layout)))
}

/// What `value >> shift` can be for values whose highest bit is at `position`. The first block has the values 0 and 1.
fn indices(position: u32, shift: u32) -> std::ops::Range<u64> {
    if position == 0 { 0..2 } else { 1 << (position - shift)..2 << (position - shift) }
}

/// The most bytes of a shared pool that one histogram needs.
pub(crate) fn most_bytes(shape: Shape) -> usize {
    if cfg!(tachometer_loom) {
        // A model sizes its pools for the values that it records.
        return POOL_UNIT;
    }
    let counts = |position: usize| 1usize << position.clamp(1, shape.half_bits() as usize);
    let block = |position| (8 * counts(position)).next_multiple_of(POOL_UNIT);
    HEAD_BYTES + (0..POSITIONS).map(block).sum::<usize>()
}

/// Consecutive buckets of one histogram, as [`Counts::add_block`](crate::histogram::Counts::add_block) takes them.
#[derive(Debug)]
pub(crate) struct Block<'a> {
    pub(crate) slot: usize,
    pub(crate) lowest: u64,
    pub(crate) buckets: &'a [u64],
    pub(crate) sum: u64,
    /// Those of all blocks of the histogram.
    pub(crate) extremes: Extremes,
}

/// Calls `each` for the blocks of a bank. Returns the number of blocks and of values.
pub(crate) fn read(
    pool: Pool<'_>,
    how: Read,
    scratch: &mut Vec<u64>,
    mut each: impl FnMut(Block<'_>),
) -> (u64, u64) {
    let (bank, drains) = (pool.bank, how == Read::Drain);
    let get = |cells: Cells, at| if drains { cells.take(at) } else { cells.load(at) };
    let (mut blocks, mut values) = (0, 0u64);
    for (slot, head) in pool.heads() {
        let (min, max) = (head.load(MIN), get(head, MAX));
        if drains {
            head.store(MIN, u64::MAX);
        }
        for position in 0..POSITIONS as u32 {
            let entry = head.at(entry_offset(1 << position));
            let layout = Layout(acquire(entry.word(LAYOUT)));
            if layout.0 == 0 {
                continue;
            }
            blocks += 1;
            let (shift, mut used) = (layout.shift(), indices(position, layout.shift()));
            // The extremes of a bank that is being written can lag behind its counts.
            if drains {
                used = used.start.max(min >> shift)..(used.end - 1).min(max >> shift) + 1;
            }
            if used.is_empty() {
                continue;
            }
            let lowest = used.start << shift;
            scratch.clear();
            scratch.extend(used.map(|index| match layout.0 & Layout::WIDE {
                0 if drains => bank.take_narrow(layout.offset(index, NARROW_BYTES)),
                0 => bank.load_narrow(layout.offset(index, NARROW_BYTES)),
                _ => get(bank, layout.offset(index, 8)),
            }));
            values = scratch.iter().fold(values, |sum, count| sum.saturating_add(*count));
            let extremes = Extremes::new(min, max);
            each(Block { slot, lowest, buckets: scratch, sum: get(entry, SUM), extremes });
        }
    }
    (blocks, values)
}
