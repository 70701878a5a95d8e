//! The smallest encoding of a block of histogram rows, based on an adaptive range coder. Each row
//! is a *gain*: the increase of the histogram's buckets and sum since the previous row.
//!
//! Each bucket's share of the next recorded values is predicted from the preceding rows and from
//! the *base*, which is the histogram's cumulative state before the block. A block is divided into
//! segments of rows. The totals of all segments come first: the number of values, a flag for each
//! non-empty *stretch* (a group of sixteen adjacent buckets), and the counts. The rows follow, with
//! each [`Segment`] coded independently, so that a window decodes only the segments at its edges.
//!
//! The same code encodes and decodes; see [`Coder`]. It uses only integer arithmetic, so the result
//! is the same on every machine.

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
use tachometer_engine::columns::{Gain, bucket_count_of, ends};
use tachometer_support::limits::HISTORY_BLOCK_ROWS;

/// The number of buckets in a stretch.
pub(crate) const STRETCH: usize = 16;
/// The first matching entry `(n, segments)` gives the number of segments in a block that has at
/// least 2ⁿ values. With more values, a row takes longer to decode and the relative overhead of a
/// segment is lower.
const SEGMENTS: [(u64, usize); 4] = [(17, 8), (14, 4), (12, 2), (0, 1)];
/// A histogram whose base has more values than this keeps the plain encoding.
const MAX_BASE_VALUES: u64 = 1 << 44;
/// A block with more values than this keeps the plain encoding.
const MAX_BLOCK_VALUES: u64 = 1 << 40;

/// The indices of the non-empty stretches, in ascending order.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stretches(Vec<u32>);

impl Stretches {
    fn heap(&self) -> usize {
        4 * self.0.capacity()
    }

    /// Codes the range of the stretches, and then one flag for each stretch in it. A flag is
    /// predicted from the previous flag, and from whether `before` has the stretch.
    fn code(&mut self, coder: &mut impl Coder, precision: Precision, before: &Stretches) {
        let limit = ordinal_limit(precision).div_ceil(STRETCH) as u64;
        let first = self.0.first().copied().map_or(0, u64::from);
        let end = self.0.last().map_or(0, |last| u64::from(last + 1));
        let mut numbers = Numbers::NEW;
        let first = numbers.code(coder, first).min(limit);
        let end = numbers.code(coder, end).min(limit);
        let mut probabilities = [Probability::EVEN; 4];
        let input = std::mem::take(&mut self.0);
        let (mut input, mut before) = (input.into_iter().peekable(), before.0.iter().peekable());
        let mut last_flag = true;
        for index in first as u32..end as u32 {
            while before.next_if(|stretch| **stretch < index).is_some() {}
            let was_present = before.peek() == Some(&&index);
            let present = input.next_if_eq(&index).is_some();
            let context = usize::from(was_present) * 2 + usize::from(last_flag);
            last_flag = coder.bit(&mut probabilities[context], present);
            if last_flag {
                self.0.push(index);
            }
        }
    }

    /// Adds the stretches of `buckets`, which must be in ascending order.
    fn add(&mut self, buckets: &[(u32, u64)]) {
        let mut last = None;
        for &(ordinal, _) in buckets {
            let stretch = ordinal / STRETCH as u32;
            if last.replace(stretch) == Some(stretch) {
                continue;
            }
            if let Err(index) = self.0.binary_search(&stretch) {
                self.0.insert(index, stretch);
            }
        }
    }

    /// Returns one count for each bucket of the stretches, and ignores the other `buckets`.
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
    /// For a sum outside the range that the buckets imply: whether it needs more than 64 bits, and
    /// the six bits that give the number of leading zeros in its low word.
    is_wide: Probability,
    lengths: [Probability; 6],
    /// The range is divided into equal *places*. This codes the distance from the middle place.
    places: Numbers,
}

impl Sums {
    pub(crate) fn new() -> Sums {
        let (is_wide, lengths) = (Probability::EVEN, [Probability::EVEN; 6]);
        Sums { is_in_range: Probability::of(0xff00, 8), is_wide, lengths, places: Numbers::NEW }
    }

    pub(crate) fn code(
        &mut self,
        coder: &mut impl Coder,
        precision: Precision,
        values: u64,
        gain: &mut Gain,
    ) {
        let (min_sum, slack) = sum_range(&gain.buckets, precision);
        let above = gain.sum.wrapping_sub(min_sum);
        if !coder.bit(&mut self.is_in_range, above <= slack) || slack == u128::MAX {
            // This is the usual case for a float histogram, whose sums are mostly of about the same
            // length.
            let (low, high) = (gain.sum as u64, (gain.sum >> 64) as u64);
            let zeros = low.leading_zeros().min(63);
            let bit = |(index, probability)| {
                u32::from(coder.bit(probability, zeros >> index & 1 == 1)) << index
            };
            let zeros: u32 = (0_u32..).zip(&mut self.lengths).map(bit).sum();
            let low = coder.bits(64 - zeros, low);
            let high =
                if coder.bit(&mut self.is_wide, high > 0) { coder.bits(64, high) } else { 0 };
            gain.sum = u128::from(high) << 64 | u128::from(low);
            return;
        }
        // With more values, the sum is relatively closer to the middle of its range.
        let places = (16 * u128::from(values.max(1).isqrt())).clamp(1, slack + 1);
        let width = (slack + 1).div_ceil(places);
        let middle = (slack / 2 / width) as i64;
        let offset = zigzag(((above / width) as i64).wrapping_sub(middle));
        let offset = unzigzag(self.places.code(coder, offset));
        let within = coder.up_to(width - 1, above % width);
        let place = middle.wrapping_add(offset) as u64;
        gain.sum = min_sum.wrapping_add(width.wrapping_mul(place.into())).wrapping_add(within);
    }
}

/// The minimum sum that the bucket counts allow, and the width of its range. Ordinals beyond the
/// last HDR bucket are ignored.
fn sum_range(gained: &[(u32, u64)], precision: Precision) -> (u128, u128) {
    let limit = bucket_count_of(precision) as u32;
    let present = gained.iter().filter(|bucket| bucket.0 < limit);
    present.fold((0, 0), |(min_sum, slack), &(ordinal, count)| {
        let (low, high) = ends(precision, ordinal as usize);
        let times = |each: u64| u128::from(each).wrapping_mul(count.into());
        (u128::wrapping_add(min_sum, times(low)), u128::wrapping_add(slack, times(high - low)))
    })
}

/// Codes the histogram's value before the block, predicting each bucket from the three before it.
fn code_base(coder: &mut impl Coder, precision: Precision, gain: &mut Gain) {
    let mut stretches = Stretches::default();
    stretches.add(&gain.buckets);
    stretches.code(coder, precision, &Stretches::default());
    let (mut counts, mut cells) = (Counts::new(), stretches.spread(&gain.buckets));
    gain.buckets.clear();
    let (mut recent_counts, mut previous_stretch, mut total) = ([0u64; 3], None, 0u64);
    for (&stretch, cells) in stretches.0.iter().zip(cells.chunks_exact_mut(STRETCH)) {
        if previous_stretch.is_some_and(|previous_stretch: u32| previous_stretch + 1 < stretch) {
            recent_counts = [0; 3];
        }
        previous_stretch = Some(stretch);
        for (cell, ordinal) in cells.iter_mut().zip(stretch * STRETCH as u32..) {
            let [a, b, c] = recent_counts;
            // The weighted mean (3a + 2b + c) / 6, plus 1/8, in units of 2⁻¹⁶.
            let predicted = ((3 * a + 2 * b + c) << 15) / 3 + (1 << 13);
            *cell = counts.code(coder, 0, predicted, (0, MAX_BASE_VALUES), *cell);
            total = total.saturating_add(*cell);
            recent_counts = [*cell, a, b];
            if *cell > 0 {
                gain.buckets.push((ordinal, *cell));
            }
        }
    }
    Sums::new().code(coder, precision, total, gain);
}

/// The expected fraction of the remaining values per unit of weight.
#[derive(Clone, Copy)]
pub(crate) struct Share(u64);

impl Share {
    /// `left` is the number of remaining values, and `rest` is the remaining weight.
    pub(crate) fn new(left: u64, rest: u64) -> Share {
        // Both are far below 2⁶⁴, but shifting by 32 bits could still overflow.
        let shift = (64 - left.leading_zeros()).saturating_sub(31);
        Share(((left >> shift) << 32) / (rest >> shift).max(1))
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
        self.values = 1 << numbers.code(coder, exponent).min(44);
        let mut before = Stretches::default();
        before.add(base.map_or(&[], |base| &base.buckets));
        self.stretches.code(coder, precision, &before);
    }
}

/// The number of rows per segment in a block with `values` values.
fn rows_per_segment(values: u64) -> u32 {
    let count =
        SEGMENTS.iter().find(|(exponent, _)| values >> exponent > 0).map_or(1, |found| found.1);
    (HISTORY_BLOCK_ROWS / count) as u32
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
        let (segment_rows, stretches) = (rows_per_segment(header.values), header.stretches.clone());
        let (mut model, mut is_full) = (Model::new(self.precision, header, base), FULL_SEGMENT);
        let (mut whole, mut gain) = (Gain::default(), Gain::default());
        for first in (0..(HISTORY_BLOCK_ROWS as u32).min(range.end)).step_by(segment_rows as usize)
        {
            let count = code_row_count(coder, &mut is_full, segment_rows, 0);
            if count == 0 {
                continue;
            }
            whole.clear();
            model.code(coder, &mut whole);
            let end = first + segment_rows;
            let piece = take_piece(&mut self.pieces, end);
            if end <= range.start {
                continue;
            }
            if may_merge && range.start <= first && end <= range.end {
                each(first, &whole);
                continue;
            }
            let mut rows = Segment::new(self.precision, &stretches, count, &whole);
            let (mut coder, mut next, mut row) = (RangeReader::new(piece), first, 0);
            gain.clear();
            while rows.code(&mut coder, next, &mut row, end.min(range.end), &mut gain) {
                if row >= range.start {
                    each(row, &gain);
                }
                next = row.saturating_add(1);
                gain.clear();
            }
        }
    }
}

/// The initial probability that a segment has no empty rows.
const FULL_SEGMENT: Probability = Probability::of(0xe000, 2);

/// Takes the next *piece*: an independently coded run of bytes. `end` is the row after the piece's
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
