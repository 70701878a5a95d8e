//! The smallest encoding of a block of histogram rows, based on an adaptive range coder. Each row
//! is a *gain*: the increase of the histogram's buckets and sum since the previous row.
//!
//! Each bucket's share of the next recorded values is predicted from the preceding rows and from
//! the *base*, which is the histogram's cumulative state before the block. A bucket is identified
//! by its *ordinal* (index), and a *stretch* is a group of sixteen adjacent buckets.
//!
//! A block is divided into *segments* of consecutive rows. The totals of all segments come first:
//! the number of values, a flag for each non-empty stretch, and the counts. The rows follow, with
//! each [`Segment`] coded independently. To add up a range of rows, a reader therefore decodes
//! single rows only in the segments at the two ends of the range.
//!
//! To *code* a value means to encode or decode it, because the same functions do both; see
//! [`Coder`]. They use only integer arithmetic, so the result is the same on every machine.

mod cells;
mod counts;
mod model;
mod packer;
pub(crate) mod range;
mod segment;

use crate::explicit::ordinal_limit;
use crate::packing::bits::{unzigzag, zigzag};
use crate::packing::dense::counts::Counts;
use crate::packing::dense::range::{Coder, Numbers, Probability, RangeReader};
use crate::packing::dense::segment::Segment;
use crate::packing::plain;
use cells::Cells;
use model::Model;
pub(crate) use packer::{Packer, ROW_WORK};
use std::ops::Range;
use tachometer_engine::Precision;
use tachometer_engine::columns::{Gain, bucket_count_of, bucket_range};
use tachometer_support::limits::HISTORY_BLOCK_ROWS;

/// The number of buckets in a stretch.
pub(crate) const STRETCH_BUCKETS: usize = 16;
/// A histogram whose base has more values than this keeps the plain encoding.
const MAX_BASE_VALUES: u64 = 1 << 44;
/// A block with more values than this keeps the plain encoding.
const MAX_BLOCK_VALUES: u64 = 1 << 40;

/// The indices of the non-empty stretches, in ascending order.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stretches(Vec<u32>);

impl Stretches {
    /// The heap memory used, in bytes.
    fn heap_bytes(&self) -> usize {
        4 * self.0.capacity()
    }

    /// Codes the range of the stretches, and then one flag for each stretch in it. A flag is
    /// predicted from the previous flag, and from whether the histogram's base has the stretch.
    fn code(&mut self, coder: &mut impl Coder, precision: Precision, base: &Stretches) {
        let limit = ordinal_limit(precision).div_ceil(STRETCH_BUCKETS) as u64;
        let first = self.0.first().copied().map_or(0, u64::from);
        let end = self.0.last().map_or(0, |last| u64::from(last + 1));
        let mut numbers = Numbers::NEW;
        let first = numbers.code(coder, first).min(limit);
        let end = numbers.code(coder, end).min(limit);
        let mut probabilities = [Probability::EVEN; 4];
        let mut input = std::mem::take(&mut self.0).into_iter().peekable();
        let mut base = base.0.iter().peekable();
        let mut last_flag = true;
        for index in first as u32..end as u32 {
            while base.next_if(|stretch| **stretch < index).is_some() {}
            let is_in_base = base.peek() == Some(&&index);
            let is_present = input.next_if_eq(&index).is_some();
            let context = usize::from(is_in_base) * 2 + usize::from(last_flag);
            last_flag = coder.bit(&mut probabilities[context], is_present);
            if last_flag {
                self.0.push(index);
            }
        }
    }

    /// Adds the stretches of `buckets`, which must be in ascending order.
    fn add(&mut self, buckets: &[(u32, u64)]) {
        let mut last = None;
        for &(ordinal, _) in buckets {
            let stretch = ordinal / STRETCH_BUCKETS as u32;
            if last.replace(stretch) == Some(stretch) {
                continue;
            }
            if let Err(index) = self.0.binary_search(&stretch) {
                self.0.insert(index, stretch);
            }
        }
    }

    /// Expands the `(ordinal, count)` pairs in `buckets` to [`STRETCH_BUCKETS`] counts per stretch,
    /// with zeros for empty buckets. Pairs outside the stretches are ignored.
    fn spread(&self, buckets: &[(u32, u64)]) -> Vec<u64> {
        let mut cells = Cells::new(self);
        cells.add(self, buckets);
        cells.counts
    }
}

/// Codes a sum as its offset from the minimum that the bucket counts imply. The model assumes that
/// values lie near the middle of their buckets.
#[derive(Clone, Debug)]
pub(crate) struct Sums {
    /// Whether the sum is within the range that the buckets imply.
    is_in_range: Probability,
    /// Whether a sum outside that range needs more than 64 bits.
    is_wide: Probability,
    /// For a sum outside the range: the six bits of the number of leading zeros in its low word.
    lengths: [Probability; 6],
    /// The range is divided into equal *slices*. This codes the distance of the sum's slice from
    /// the middle slice.
    slices: Numbers,
}

impl Sums {
    pub(crate) fn new() -> Sums {
        let (is_wide, lengths) = (Probability::EVEN, [Probability::EVEN; 6]);
        // A sum is initially expected to be in range 255 times out of 256.
        Sums { is_in_range: Probability::of(0xff00, 8), is_wide, lengths, slices: Numbers::NEW }
    }

    /// Codes `gain.sum`. The buckets of `gain` must already be coded, and hold `values` values.
    pub(crate) fn code(
        &mut self,
        coder: &mut impl Coder,
        precision: Precision,
        values: u64,
        gain: &mut Gain,
    ) {
        let (min_sum, max_excess) = sum_range(&gain.buckets, precision);
        let excess = gain.sum.wrapping_sub(min_sum);
        if !coder.bit(&mut self.is_in_range, excess <= max_excess) || max_excess == u128::MAX {
            // Code the sum itself: its bit length, and then its bits. This is the usual case for a
            // float histogram, whose sums mostly have about the same bit length.
            let (low, high) = (gain.sum as u64, (gain.sum >> 64) as u64);
            let zeros = low.leading_zeros().min(63);
            let mut coded_zeros = 0;
            for (index, probability) in self.lengths.iter_mut().enumerate() {
                coded_zeros |= u32::from(coder.bit(probability, zeros >> index & 1 == 1)) << index;
            }
            let low = coder.bits(64 - coded_zeros, low);
            let high =
                if coder.bit(&mut self.is_wide, high > 0) { coder.bits(64, high) } else { 0 };
            gain.sum = u128::from(high) << 64 | u128::from(low);
            return;
        }
        // Code the slice that contains the sum, and then the position within that slice. With more
        // values, the sum is relatively closer to the middle of its range, so use more slices.
        let slices = (16 * u128::from(values.max(1).isqrt())).clamp(1, max_excess + 1);
        let slice_width = (max_excess + 1).div_ceil(slices);
        let middle = (max_excess / 2 / slice_width) as i64;
        let offset = zigzag(((excess / slice_width) as i64).wrapping_sub(middle));
        let offset = unzigzag(self.slices.code(coder, offset));
        let in_slice = coder.up_to(slice_width - 1, excess % slice_width);
        let slice = middle.wrapping_add(offset) as u64;
        let slice_start = min_sum.wrapping_add(slice_width.wrapping_mul(slice.into()));
        gain.sum = slice_start.wrapping_add(in_slice);
    }
}

/// Returns the minimum sum that the bucket counts allow, and by how much the maximum sum exceeds
/// that minimum. Ordinals beyond the last bucket of `precision` are ignored.
fn sum_range(buckets: &[(u32, u64)], precision: Precision) -> (u128, u128) {
    let limit = bucket_count_of(precision) as u32;
    let (mut min_sum, mut max_excess) = (0_u128, 0_u128);
    for &(ordinal, count) in buckets.iter().filter(|bucket| bucket.0 < limit) {
        let (low, high) = bucket_range(precision, ordinal as usize);
        min_sum = min_sum.wrapping_add(u128::from(low) * u128::from(count));
        max_excess = max_excess.wrapping_add(u128::from(high - low) * u128::from(count));
    }
    (min_sum, max_excess)
}

/// Codes the histogram's value before the block, predicting each bucket from the three before it.
fn code_base(coder: &mut impl Coder, precision: Precision, gain: &mut Gain) {
    let mut stretches = Stretches::default();
    stretches.add(&gain.buckets);
    stretches.code(coder, precision, &Stretches::default());
    let mut counts = Counts::new();
    let mut cells = stretches.spread(&gain.buckets);
    gain.buckets.clear();
    let (mut recent_counts, mut previous_stretch, mut total) = ([0u64; 3], None, 0u64);
    for (&stretch, cells) in stretches.0.iter().zip(cells.chunks_exact_mut(STRETCH_BUCKETS)) {
        if previous_stretch.is_some_and(|previous_stretch: u32| previous_stretch + 1 < stretch) {
            recent_counts = [0; 3];
        }
        previous_stretch = Some(stretch);
        for (cell, ordinal) in cells.iter_mut().zip(stretch * STRETCH_BUCKETS as u32..) {
            let [a, b, c] = recent_counts;
            // The weighted mean (3a + 2b + c) / 6, plus 1/8, in units of 2⁻¹⁶.
            let predicted = ((3 * a + 2 * b + c) << 15) / 3 + (1 << 13);
            *cell = counts.code(coder, 0, predicted, 0..=MAX_BASE_VALUES, *cell);
            total = total.saturating_add(*cell);
            recent_counts = [*cell, a, b];
            if *cell > 0 {
                gain.buckets.push((ordinal, *cell));
            }
        }
    }
    Sums::new().code(coder, precision, total, gain);
}

/// The expected number of values per unit of weight, in units of 2⁻³². It divides the values that
/// remain to be coded among the remaining buckets, in proportion to the buckets' weights.
#[derive(Clone, Copy)]
pub(crate) struct Share(u64);

impl Share {
    pub(crate) fn new(values_left: u64, weight_left: u64) -> Share {
        // Scale both numbers down until `values_left` fits in 31 bits, so that the shift by
        // 32 bits cannot overflow.
        let shift = (64 - values_left.leading_zeros()).saturating_sub(31);
        Share(((values_left >> shift) << 32) / (weight_left >> shift).max(1))
    }

    /// The expected count for `weight`, in units of 2⁻¹⁶.
    pub(crate) fn of(self, weight: u64) -> u64 {
        ((u128::from(self.0) * u128::from(weight)) >> 16) as u64
    }
}

/// The header that precedes the segments: the number of values, rounded down to a power of two, and
/// the non-empty stretches.
#[derive(Debug)]
struct Header {
    values: u64,
    stretches: Stretches,
}

impl Header {
    fn code(&mut self, coder: &mut impl Coder, precision: Precision, base: Option<&Gain>) {
        let exponent = u64::from(self.values.max(1).ilog2());
        let mut numbers = Numbers::NEW;
        // No valid block reaches this bound. It keeps damaged input from causing an overflow.
        self.values = 1 << numbers.code(coder, exponent).min(44);
        let mut base_stretches = Stretches::default();
        base_stretches.add(base.map_or(&[], |base| &base.buckets));
        self.stretches.code(coder, precision, &base_stretches);
    }
}

/// The number of rows per segment in a block with `values` values. A block with more values gets more segments, because its rows take longer to decode and the overhead of a segment matters less.
fn rows_per_segment(values: u64) -> u32 {
    let segments = match values.max(1).ilog2() {
        0..12 => 1,
        12..14 => 2,
        14..17 => 4,
        _ => 8,
    };
    HISTORY_BLOCK_ROWS as u32 / segments
}

/// Codes the number of non-empty rows in a segment, which is usually all of them.
fn code_row_count(
    coder: &mut impl Coder,
    is_full: &mut Probability,
    segment_rows: u32,
    rows: u64,
) -> u64 {
    if coder.bit(is_full, rows == u64::from(segment_rows)) {
        return segment_rows.into();
    }
    coder.one_of(segment_rows, rows.min(u64::from(segment_rows) - 1) as u32).into()
}

/// A packed block, opened for reading.
#[derive(Debug)]
pub(crate) struct Dense<'a> {
    /// The histogram's value at the start of the block.
    pub(crate) base: Option<Gain>,
    precision: Precision,
    reader: RangeReader<'a>,
    /// The encoded rows, in one piece for each non-empty segment.
    pieces: &'a [u8],
}

impl<'a> Dense<'a> {
    pub(crate) fn open(mut bytes: &'a [u8], precision: Precision) -> Self {
        let mut reader = RangeReader::new(take_piece(&mut bytes, 0));
        // The first bit is set if the block has a base.
        let base = (reader.one_of(2, 0) == 1).then(|| {
            let mut gain = Gain::default();
            code_base(&mut reader, precision, &mut gain);
            gain
        });
        Dense { base, precision, reader, pieces: bytes }
    }

    /// Calls `each` with the index and gain of each row in `range`. If `may_merge` is set, a
    /// segment that lies entirely within the range is reported as one gain at its first row.
    pub(crate) fn rows(
        mut self,
        range: Range<u32>,
        may_merge: bool,
        mut each: impl FnMut(u32, &Gain),
    ) {
        let (base, coder) = (self.base.as_ref(), &mut self.reader);
        let mut header = Header { values: 0, stretches: Stretches::default() };
        header.code(coder, self.precision, base);
        let segment_rows = rows_per_segment(header.values);
        let mut model = Model::new(self.precision, header, base);
        let mut is_full = FULL_SEGMENT;
        let (mut total, mut gain) = (Gain::default(), Gain::default());
        for first in (0..(HISTORY_BLOCK_ROWS as u32).min(range.end)).step_by(segment_rows as usize)
        {
            let row_count = code_row_count(coder, &mut is_full, segment_rows, 0);
            if row_count == 0 {
                continue;
            }
            total.clear();
            model.code(coder, &mut total);
            let end = first + segment_rows;
            let piece = take_piece(&mut self.pieces, end);
            if end <= range.start {
                continue;
            }
            if may_merge && range.start <= first && end <= range.end {
                each(first, &total);
                continue;
            }
            let mut segment = Segment::new(self.precision, &model.stretches, row_count, &total);
            let mut coder = RangeReader::new(piece);
            let (mut next_row, mut row) = (first, 0);
            gain.clear();
            while segment.code(&mut coder, next_row, &mut row, end.min(range.end), &mut gain) {
                if row >= range.start {
                    each(row, &gain);
                }
                next_row = row.saturating_add(1);
                gain.clear();
            }
        }
    }
}

/// The initial probability that a segment has no empty rows.
const FULL_SEGMENT: Probability = Probability::of(0xe000, 2);

/// Takes the next independently coded piece. `end` is the row after the piece's
/// segment, or 0 for the first piece, which holds the totals. Every piece has a length prefix,
/// unless its segment ends the block.
fn take_piece<'a>(bytes: &mut &'a [u8], end: u32) -> &'a [u8] {
    if end >= HISTORY_BLOCK_ROWS as u32 {
        return std::mem::take(bytes);
    }
    let length = plain::take_varint(bytes).min(bytes.len() as u128) as usize;
    let (piece, rest) = bytes.split_at(length);
    *bytes = rest;
    piece
}
