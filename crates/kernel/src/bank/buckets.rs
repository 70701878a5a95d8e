//! Dense buckets, which take a bounded amount of memory however many values are recorded.
//!
//! A histogram's head has a directory with one *block* for each position of a value's highest bit. A block has the buckets, the sum
//! and the extremes of its values. It also describes its own layout, so the fast path is the same for every precision.

use super::Read;
use super::pool::{Pool, acquire, follow, publish};
use crate::histogram::{Extremes, Shape};
use crate::storage::Cells;
use crate::storage::layout::{DIRECTORY, HEAD_BYTES, POOL_UNIT, POSITIONS, head};
use crate::sync::Ordering;

/// The smallest value of this epoch, and the number of values from it to the largest. The fast path accepts only those, so one
/// comparison tells it that the block exists, that the value belongs there, and that the extremes do not change.
const LOWEST: usize = 0;
const WIDTH: usize = 8;
/// The width of a bucket, as a power of two.
const SHIFT: usize = 16;
/// The index of the first bucket, were the buckets to begin at the value zero.
const FIRST: usize = 24;
/// The sum of the values, modulo 2⁶⁴.
const SUM: usize = 32;
const MAX: usize = 40;
/// The complement of the smallest value, so that zero means that there is none.
const NOT_MIN: usize = 48;
const BUCKETS: usize = if cfg!(tachometer_loom) { 56 } else { 64 };

/// A different number below 64 for each position of the highest bit.
///
/// CPUs without `lzcnt` execute it as `bsr`, which gives other numbers that work just as well. `bsr` is slow on many AMD CPUs.
#[inline(always)]
fn directory_entry(value: u64) -> usize {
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
    DIRECTORY + 8 * index as usize
}

/// The head of a histogram in the calling thread's own bank. It is empty if the histogram has none.
#[inline(always)]
pub(crate) fn own_head(bank: Cells, slot: usize) -> Cells {
    follow(bank, bank.read_own(head(slot)))
}

/// The link to the block for `value` in [`own_head`], or zero.
#[inline(always)]
pub(crate) fn own_block(head: Cells, value: u64) -> u64 {
    head.read_own(directory_entry(value))
}

/// Records a value that lies within the extremes of [`own_block`]. Returns `false` for any other.
#[inline(always)]
pub(crate) fn try_record(bank: Cells, link: u64, value: u64, n: u64) -> bool {
    let block = follow(bank, link);
    if value.wrapping_sub(block.read_own(LOWEST)) >= block.read_own(WIDTH) {
        return false;
    }
    let index = (value >> block.read_own(SHIFT)) - block.read_own(FIRST);
    block.bump(BUCKETS + 8 * index as usize, n);
    block.bump(SUM, value.wrapping_mul(n));
    true
}

/// Records a value in the calling thread's own bank. Returns `false` if the pool has no room.
pub(crate) fn record(pool: Pool<'_>, slot: usize, shape: Shape, value: u64, n: u64) -> bool {
    let Some(link) = block_for(pool, slot, shape, value) else { return false };
    let block = follow(pool.bank, link);
    let (max, not_min) = (block.load(MAX).max(value), block.load(NOT_MIN).max(!value));
    block.store(MAX, max);
    block.store(NOT_MIN, not_min);
    block.store(LOWEST, !not_min);
    block.store(WIDTH, max - !not_min + 1);
    try_record(pool.bank, link, value, n)
}

/// Records a value in a shared bank. Returns `false` if the pool has no room.
pub(crate) fn record_shared(pool: Pool<'_>, slot: usize, shape: Shape, value: u64, n: u64) -> bool {
    let Some(link) = block_for(pool, slot, shape, value) else { return false };
    let block = follow(pool.bank, link);
    let index = (value >> block.load(SHIFT)) - block.load(FIRST);
    block.word(BUCKETS + 8 * index as usize).fetch_add(n, Ordering::Relaxed);
    block.word(SUM).fetch_add(value.wrapping_mul(n), Ordering::Relaxed);
    for (extreme, value) in [(MAX, value), (NOT_MIN, !value)] {
        if block.load(extreme) < value {
            block.word(extreme).fetch_max(value, Ordering::Relaxed);
        }
    }
    true
}

fn block_for(pool: Pool<'_>, slot: usize, shape: Shape, value: u64) -> Option<u64> {
    let entry = pool.head(slot)?.word(directory_entry(value));
    let link = acquire(entry);
    if link != 0 {
        return Some(link);
    }
    let shift = shape.octave(value);
    let first = value.checked_ilog2().filter(|&position| position > 0);
    let first = first.map_or(0, |position| 1 << (position - shift));
    let link = pool.allocate(block_bytes(first))?;
    let block = follow(pool.bank, link);
    block.store(SHIFT, shift.into());
    block.store(FIRST, first);
    Some(publish(entry, link))
}

/// The number of buckets of a block. The first block has the values 0 and 1.
fn buckets(first: u64) -> usize {
    first.max(2) as usize
}

fn block_bytes(first: u64) -> usize {
    (BUCKETS + 8 * buckets(first)).next_multiple_of(POOL_UNIT)
}

/// The most bytes of a pool that one histogram needs.
pub(crate) fn most_bytes(shape: Shape) -> usize {
    if cfg!(tachometer_loom) {
        // A model sizes its pools for the values that it records.
        return POOL_UNIT;
    }
    let block = |position: usize| block_bytes(1 << position.min(shape.half_bits() as usize));
    HEAD_BYTES + (0..POSITIONS).map(block).sum::<usize>()
}

/// Consecutive buckets of one histogram, as [`Counts::add_block`](crate::histogram::Counts::add_block) takes them.
#[derive(Debug)]
pub(crate) struct Block<'a> {
    pub(crate) slot: usize,
    pub(crate) lowest: u64,
    pub(crate) buckets: &'a [u64],
    pub(crate) sum: u64,
    pub(crate) extremes: Extremes,
}

/// Calls `each` for the blocks of a bank. Returns the number of blocks and of values.
pub(crate) fn read(
    pool: Pool<'_>,
    how: Read,
    scratch: &mut Vec<u64>,
    mut each: impl FnMut(Block<'_>),
) -> (u64, u64) {
    let (mut blocks, mut values) = (0, 0u64);
    for (slot, head) in pool.heads() {
        let links = (0..POSITIONS).map(|at| acquire(head.word(DIRECTORY + 8 * at)));
        for block in links.filter(|link| *link != 0).map(|link| follow(pool.bank, link)) {
            blocks += 1;
            let get = |at| if how == Read::Drain { block.take(at) } else { block.load(at) };
            let (shift, first) = (block.load(SHIFT), block.load(FIRST));
            let extremes = Extremes { max: get(MAX), not_min: get(NOT_MIN) };
            let used = match how {
                Read::Peek => first..first + buckets(first) as u64,
                Read::Drain if extremes.is_empty() => continue,
                Read::Drain => {
                    block.take(WIDTH);
                    !extremes.not_min >> shift..(extremes.max >> shift) + 1
                }
            };
            let lowest = used.start << shift;
            scratch.clear();
            scratch.extend(used.map(|index| get(BUCKETS + 8 * (index - first) as usize)));
            values = scratch.iter().fold(values, |sum, count| sum.saturating_add(*count));
            each(Block { slot, lowest, buckets: scratch, sum: get(SUM), extremes });
        }
    }
    (blocks, values)
}
