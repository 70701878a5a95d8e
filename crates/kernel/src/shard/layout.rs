//! What stands where in an arena, as byte offsets: the same in every shard, in the shared arena, and in every bank.
//!
//! ```text
//! 0          bank 0: marks,
//! STATE      the owner's words (in bank 0 alone),
//! HEADER     scalar cells, then histogram heads
//! bank()     bank 1: the same
//! blocks()   octave blocks, allotted front to back
//! ```
//!
//! There are two layouts, [`ROOMY`] and, where address space is short, [`SNUG`]; [`super::sizes`] chooses one before the first
//! slot is given out.
//!
//! Offsets only, no pointers, and all zero bytes are a valid empty arena: a fresh mapping needs no preparation, and the
//! same bytes mean the same in another process.

use super::sizes::capacity;
pub use crate::histogram::Shape;
use crate::limits::{MAX_HISTOGRAMS, MAX_SCALARS, NEAR_SCALARS};

/// The state word: [`super::entry`]. It is aligned to 4 KiB so that it shares a page with the first scalars and not with the
/// marks, which few threads use. This only saves memory: [`super::arena`] asks the system for the page size.
pub(crate) const STATE: usize =
    (ROOMY.marks() * MARK_BYTES).next_multiple_of(if cfg!(tachometer_loom) { 64 } else { 4096 });
/// Where the owner's words end, and the scalars begin.
pub const HEADER: usize = STATE + if cfg!(tachometer_loom) { 128 } else { 256 };
/// Bytes of the block area in use. Owner only; the shared arena has [`super::regions`].
pub(crate) const CURSOR: usize = STATE + 8;
/// Of the open group, or of the last one that was: its bank, and how deep groups are nested, in units of
/// [`GROUP_DEPTH`]; and [`ORPHAN`]. Owner only.
pub const GROUP: usize = STATE + 16;
/// Bytes of the block area that can be used: [`super::arena::allot`]. Owner only.
pub(crate) const OPENED: usize = STATE + 24;
/// State of the generator that spaces sampled timers. Owner only.
pub const RANDOM: usize = STATE + 32;
/// Shared arena: records that came through shared cells.
pub const OVERFLOW_RECORDS: usize = STATE + 64;
/// Shared arena: records that went to the overflow series of a family.
pub const OVERFLOW_SERIES: usize = STATE + 72;
/// Shared arena: exemplars for which there was no place.
pub const DROPPED_EXEMPLARS: usize = STATE + 80;
/// Shared arena: records for which the system had no memory.
pub const LOST_RECORDS: usize = STATE + 88;

/// In [`GROUP`], above the bits of a bank: one more group.
pub(crate) const GROUP_DEPTH: u64 = 1 << 32;
/// In [`GROUP`]: the thread has no fast path to put back, as the process has no `membarrier`.
pub(crate) const FENCED: u64 = 1 << 62;
/// In [`GROUP`]: the thread ended while its group was open; the guard hands the shard over.
pub(crate) const ORPHAN: u64 = 1 << 63;

/// Bytes of one histogram's head in one bank. In a model there are two octaves.
pub const HEAD_BYTES: usize = if cfg!(tachometer_loom) { DIRECTORY + 8 } else { 320 };
/// Head: the largest value of the generation.
pub const MAX: usize = 0;
/// Head: the bitwise complement of the smallest value of the generation, so that zero means "none".
pub(crate) const NOT_MIN: usize = 8;
/// Head: one bit for each octave that has a block.
pub(crate) const MASK: usize = 16;
/// Head, in bank 0 whatever the epoch: what a sampled timer has left to skip. Not part of a cut.
pub const SKIP: usize = 24;
/// Head: the smallest value of the generation, and how many values there are from it to the largest: what a record
/// compares with, once for both ends. Zero width: none yet, or more than 64 bits can say. Owner only, but for the reset.
pub(crate) const LOWEST: usize = 32;
/// See [`LOWEST`].
pub(crate) const WIDTH: usize = 40;
/// Head: where this bank's exemplars stand ([`super::exemplar`]); zero if it never had one.
pub const EXEMPLARS: usize = 48;
/// Head: one bit for each exemplar that the cutter has not taken yet.
pub(crate) const FRESH: usize = 56;
/// Head: 64 offsets of 32 bits, by octave, each biased as [`Shape::bias`] says; zero for an octave without a block.
pub(crate) const DIRECTORY: usize = 64;

/// Exemplars that one head has room for: one for each position of a value's highest bit. In a model there is one.
pub const EXEMPLAR_OCTAVES: usize = if cfg!(tachometer_loom) { 1 } else { 64 };
/// Bytes of one exemplar: value, trace, span.
pub const EXEMPLAR_BYTES: usize = 32;

/// A number of slots of each class.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Extent {
    pub scalars: usize,
    pub heads: usize,
}

/// Slots that are never given out: [`crate::slots::sink`], and [`nowhere`].
pub const SINKS: Extent = match cfg!(tachometer_loom) {
    true => Extent { scalars: 0, heads: 0 },
    false => Extent { scalars: 1, heads: 4 },
};

/// The slot of a histogram that keeps nothing, whatever the shape: it never has a block, so that all records there end in
/// [`super::write::Record::write`].
pub fn nowhere() -> usize {
    head(3)
}

/// The slots of a process whose address space is not limited.
pub const ROOMY: Extent = Extent { scalars: MAX_SCALARS, heads: MAX_HISTOGRAMS };
/// The slots of one whose address space is.
pub const SNUG: Extent = match cfg!(tachometer_loom) {
    true => ROOMY,
    false => Extent { scalars: 1 << 17, heads: 1 << 13 },
};

impl Extent {
    /// As one word. Extents of a process only grow, in both numbers: so their words are in their order.
    pub(crate) const fn word(self) -> u64 {
        (self.heads as u64) << 32 | self.scalars as u64
    }

    pub(crate) const fn from_word(word: u64) -> Extent {
        Extent { scalars: word as u32 as usize, heads: (word >> 32) as usize }
    }

    /// The marks that so many scalars need: [`super::marks`].
    pub(crate) const fn marks(self) -> usize {
        self.scalars.saturating_sub(NEAR_SCALARS).div_ceil(MARKED)
    }

    /// Bytes of a bank that has room for so many.
    const fn bank(self) -> usize {
        (HEADER + self.scalars * 8 + self.heads * HEAD_BYTES).next_multiple_of(64)
    }

    /// Where the octave blocks begin behind two such banks.
    pub const fn blocks(self) -> usize {
        2 * self.bank()
    }
}

/// Distance between the same cell in bank 0 and bank 1; the epoch holds `0` or this.
pub fn bank() -> usize {
    capacity().bank()
}

/// Where the octave blocks begin.
pub fn blocks() -> usize {
    capacity().blocks()
}

const _: () = assert!(DIRECTORY + 64 * 4 <= HEAD_BYTES || cfg!(tachometer_loom));
const _: () =
    assert!((ROOMY.bank() as u64) < GROUP_DEPTH, "a bank has room below the depth in a group word");
const _: () =
    assert!(HEADER.is_multiple_of(64), "and so are banks: a state word has two bits left");
const _: () = assert!(
    SNUG.blocks() > Shape::new(3).bias(1),
    "a biased directory entry is never zero or negative"
);

/// Offset in bank 0 of scalar `index`.
pub const fn scalar(index: usize) -> usize {
    assert!(index < MAX_SCALARS);
    HEADER + index * 8
}

/// Offset in bank 0 of the head of histogram `index`.
pub fn head(index: usize) -> usize {
    HEADER + capacity().scalars * 8 + index * HEAD_BYTES
}

/// Bytes of a mark.
pub(crate) const MARK_BYTES: usize = if cfg!(tachometer_loom) { 8 } else { 1 };
/// Scalars that have a mark together: those of one line of the processor's cache.
pub(crate) const MARKED: usize = if cfg!(tachometer_loom) { 1 } else { 8 };
const _: () = assert!(NEAR_SCALARS.is_multiple_of(8 * MARKED) || cfg!(tachometer_loom));

/// The first slot of a scalar that has a mark.
pub const FAR: usize = HEADER + 8 * NEAR_SCALARS;

/// Offset in bank 0 of the mark of a scalar that has one.
#[inline(always)]
pub(crate) const fn mark_of(slot: usize) -> usize {
    mark((slot - FAR) / (8 * MARKED))
}

/// Whether `slot` is that of a scalar which each cut reads, so that it needs no mark. [`NO_SLOT`] is not: one comparison tells a
/// record that it has a slot, and nothing else to do there.
#[inline(always)]
pub const fn is_near(slot: usize) -> bool {
    slot < FAR
}

/// What a handle has in the place of a slot while it has none.
pub const NO_SLOT: usize = usize::MAX;

/// Offset in bank 0 of mark `index`.
#[inline(always)]
pub(crate) const fn mark(index: usize) -> usize {
    index * MARK_BYTES
}

/// The index whose [`scalar`] is `slot`.
#[inline]
pub const fn scalar_index(slot: usize) -> usize {
    (slot - HEADER) / 8
}

/// The index whose [`head`] is `slot`.
#[inline]
pub(crate) fn head_index(slot: usize) -> usize {
    (slot - head(0)) / HEAD_BYTES
}

impl Shape {
    /// Cells of an octave's block: its buckets and its sum.
    #[inline]
    pub const fn cells(self, octave: usize) -> usize {
        self.buckets(octave) + 1
    }

    /// Bytes allotted to an octave's block.
    pub const fn block_bytes(self, octave: usize) -> usize {
        (self.cells(octave) * 8).next_multiple_of(if cfg!(tachometer_loom) { 8 } else { 64 })
    }

    /// What is subtracted from a block's offset in the directory, so that `value >> octave` indexes it directly.
    #[inline]
    pub const fn bias(self, octave: usize) -> usize {
        if octave == 0 { 0 } else { 8 << self.half_bits() }
    }

    /// Offset of an octave's sum from its biased entry.
    pub(crate) const fn sum_at(self) -> usize {
        8 * (self.linear_max() as usize + 1)
    }

    /// Where an octave's block begins in the half, for one bank, of a histogram's region in the shared arena.
    pub(crate) const fn block_at(self, octave: usize) -> usize {
        match octave {
            0 => 0,
            later => self.block_bytes(0) + (later - 1) * self.block_bytes(1),
        }
    }

    /// Bytes that one histogram can need in one bank, every octave seen.
    pub(crate) const fn bank_bytes(self) -> usize {
        self.block_at(self.octaves())
    }

    /// Bytes that one histogram can need in both banks.
    pub(crate) const fn worst_bytes(self) -> usize {
        2 * self.bank_bytes()
    }
}

/// What a range of slots holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    Scalar,
    Head(Shape),
}

impl Class {
    /// Bytes from one slot to the next.
    #[inline]
    pub const fn stride(self) -> usize {
        match self {
            Class::Scalar => 8,
            Class::Head(_) => HEAD_BYTES,
        }
    }
}

/// Neighbouring slots of one class.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Range {
    pub class: Class,
    /// Offset in bank 0 of the first.
    pub slot: usize,
    pub len: usize,
}

#[cfg(test)]
mod tests {
    use super::super::find::{Counting, Find};
    use super::*;

    #[test]
    fn octaves_and_buckets_cover_the_range_without_gap() {
        for figures in 1..=3 {
            let shape = Shape::new(figures);
            for octave in 0..shape.octaves() {
                let low = shape.low(octave);
                let high =
                    low + ((shape.buckets(octave) as u64 - 1) << octave) + ((1 << octave) - 1);
                for value in [low, high] {
                    assert_eq!(shape.octave(value), octave as u32);
                    let counted = Counting::of(shape).map(|counting| counting.octave(value));
                    assert_eq!(counted.unwrap_or(octave as u32), octave as u32);
                }
                match shape.octaves() - 1 == octave {
                    true => assert_eq!(high, u64::MAX),
                    false => assert_eq!(high + 1, shape.low(octave + 1)),
                }
            }
        }
    }

    #[test]
    fn slots_do_not_overlap() {
        let Extent { scalars, heads } = capacity();
        assert!(mark(Extent { scalars, heads }.marks()) <= STATE);
        assert_eq!(scalar(scalars - 1) + 8, head(0));
        assert!(head(heads - 1) + HEAD_BYTES <= bank());
        assert_eq!(head_index(head(7)), 7);
        assert_eq!(scalar_index(scalar(7)), 7);
    }
}
