//! The smallest encoding of a block of histogram deltas, based on an adaptive range coder.
//!
//! Each bucket's share of a row's values is predicted from the preceding rows, and from the
//! histogram's cumulative value before the block (the base). Buckets are handled in groups of
//! sixteen, so that empty groups can be skipped.
//!
//! A block is divided into sub-blocks of consecutive rows. The totals of all sub-blocks come first:
//! the number of values, a flag for each non-empty bucket group, and the counts. The rows follow,
//! with each [`SubBlock`] coded independently. To add up a range of rows, a reader therefore
//! decodes single rows only in the sub-blocks at the two ends of the range.
//!
//! The `code` functions either encode or decode, depending on the [`Coder`] that they are given.
//! They use only integer arithmetic, so the result is the same on every machine.

mod bucket_array;
mod compressor;
mod counts;
mod model;
pub(crate) mod range;
mod sub_block;

use crate::encoding::bits::{unzigzag, zigzag};
use crate::encoding::dense::counts::CountModel;
use crate::encoding::dense::range::{Coder, NumberModel, Probability, RangeReader};
use crate::encoding::dense::sub_block::SubBlock;
use crate::encoding::plain;
use crate::float_histogram::max_bucket_count;
use crate::limits::HISTORY_BLOCK_ROWS;
use bucket_array::BucketArray;
pub(crate) use compressor::{Compressor, ROW_WORK};
use model::TotalsModel;
use std::ops::Range;
use tachometer_engine::Precision;
use tachometer_engine::columns::{BucketDelta, bucket_count_of, bucket_range};

/// The number of buckets in a group.
pub(crate) const GROUP_BUCKETS: usize = 16;
/// A histogram whose base has more values than this keeps the plain encoding.
const MAX_BASE_VALUES: u64 = 1 << 44;
/// A block with more values than this keeps the plain encoding.
const MAX_BLOCK_VALUES: u64 = 1 << 40;

/// The indices of the non-empty bucket groups, in ascending order.
#[derive(Clone, Debug, Default)]
pub(crate) struct BucketGroups(Vec<u32>);

impl BucketGroups {
    /// The heap memory used, in bytes.
    fn heap_bytes(&self) -> usize {
        4 * self.0.capacity()
    }

    /// Codes the range from the first to the last non-empty group, and then a flag for whether each
    /// group in that range is non-empty. A flag is predicted from the previous flag, and from
    /// whether the histogram's base has the group.
    fn code(&mut self, coder: &mut impl Coder, precision: Precision, base: &BucketGroups) {
        let limit = max_bucket_count(precision).div_ceil(GROUP_BUCKETS) as u64;
        let first = self.0.first().copied().map_or(0, u64::from);
        let end = self.0.last().map_or(0, |last| u64::from(last + 1));
        let mut numbers = NumberModel::NEW;
        let first = numbers.code(coder, first).min(limit);
        let end = numbers.code(coder, end).min(limit);

        let mut probabilities = [Probability::EVEN; 4];
        let mut input = std::mem::take(&mut self.0).into_iter().peekable();
        let mut base = base.0.iter().peekable();
        let mut last_flag = true;
        for index in first as u32..end as u32 {
            while base.next_if(|group| **group < index).is_some() {}
            let is_in_base = base.peek() == Some(&&index);
            let is_present = input.next_if_eq(&index).is_some();
            let context = usize::from(is_in_base) * 2 + usize::from(last_flag);
            last_flag = coder.bit(&mut probabilities[context], is_present);
            if last_flag {
                self.0.push(index);
            }
        }
    }

    /// Adds the groups of `buckets`, which must be in ascending order.
    fn add(&mut self, buckets: &[(u32, u64)]) {
        let mut last = None;
        for &(bucket_index, _) in buckets {
            let group = bucket_index / GROUP_BUCKETS as u32;
            if last.replace(group) == Some(group) {
                continue;
            }
            if let Err(index) = self.0.binary_search(&group) {
                self.0.insert(index, group);
            }
        }
    }

    /// Expands the `(bucket_index, count)` pairs in `buckets` to [`GROUP_BUCKETS`] counts per
    /// group, with zeros for empty buckets. Pairs outside the groups are ignored.
    fn expand(&self, buckets: &[(u32, u64)]) -> Vec<u64> {
        let mut array = BucketArray::new(self);
        array.add(self, buckets);
        array.counts
    }
}

/// Codes a sum as its offset from the minimum that the bucket counts imply. The model assumes that
/// values lie near the middle of their buckets.
#[derive(Clone, Debug)]
pub(crate) struct SumModel {
    /// Whether the sum is within the range that the buckets imply.
    is_in_range: Probability,
    /// Whether a sum outside that range needs more than 64 bits.
    is_wide: Probability,
    /// For a sum outside the range, the number of leading zeros in its low word is coded in six
    /// bits. Each of those bits has its own probability.
    leading_zeros_bits: [Probability; 6],
    /// The range is divided into equal slices. This codes the distance of the sum's slice from the
    /// middle slice.
    slices: NumberModel,
}

impl SumModel {
    pub(crate) fn new() -> SumModel {
        let is_wide = Probability::EVEN;
        let leading_zeros_bits = [Probability::EVEN; 6];
        // A sum is initially expected to be in range 255 times out of 256.
        SumModel {
            is_in_range: Probability::new(0xff00, 8),
            is_wide,
            leading_zeros_bits,
            slices: NumberModel::NEW,
        }
    }

    /// Codes `delta.sum`. The buckets of `delta` must already be coded, and `values` is the total
    /// of their counts.
    pub(crate) fn code(
        &mut self,
        coder: &mut impl Coder,
        precision: Precision,
        values: u64,
        delta: &mut BucketDelta,
    ) {
        let (min_sum, max_excess) = sum_range(&delta.buckets, precision);
        let excess = delta.sum.wrapping_sub(min_sum);
        if !coder.bit(&mut self.is_in_range, excess <= max_excess) || max_excess == u128::MAX {
            // Code the sum itself: its bit length, and then its bits. This is the usual case for a
            // float histogram, whose sums mostly have about the same bit length.
            let (low, high) = (delta.sum as u64, (delta.sum >> 64) as u64);
            let zeros = low.leading_zeros().min(63);
            let mut coded_zeros = 0;
            for (index, probability) in self.leading_zeros_bits.iter_mut().enumerate() {
                coded_zeros |= u32::from(coder.bit(probability, zeros >> index & 1 == 1)) << index;
            }
            let low = coder.bits(64 - coded_zeros, low);
            let high =
                if coder.bit(&mut self.is_wide, high > 0) { coder.bits(64, high) } else { 0 };
            delta.sum = u128::from(high) << 64 | u128::from(low);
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
        delta.sum = slice_start.wrapping_add(in_slice);
    }
}

/// Returns the minimum sum that the bucket counts allow, and by how much the maximum sum exceeds
/// that minimum. Indices beyond the last bucket of `precision` are ignored.
fn sum_range(buckets: &[(u32, u64)], precision: Precision) -> (u128, u128) {
    let limit = bucket_count_of(precision) as u32;
    let (mut min_sum, mut max_excess) = (0_u128, 0_u128);
    for &(bucket_index, count) in buckets.iter().filter(|bucket| bucket.0 < limit) {
        let (low, high) = bucket_range(precision, bucket_index as usize);
        min_sum = min_sum.wrapping_add(u128::from(low) * u128::from(count));
        max_excess = max_excess.wrapping_add(u128::from(high - low) * u128::from(count));
    }
    (min_sum, max_excess)
}

/// Codes the histogram's value before the block, predicting each bucket from the three before it.
fn code_base(coder: &mut impl Coder, precision: Precision, delta: &mut BucketDelta) {
    let mut groups = BucketGroups::default();
    groups.add(&delta.buckets);
    groups.code(coder, precision, &BucketGroups::default());
    let mut counts = CountModel::new();
    let mut array = groups.expand(&delta.buckets);
    delta.buckets.clear();

    let mut recent_counts = [0u64; 3];
    let mut previous_group = None;
    let mut total = 0u64;
    for (&group, array) in groups.0.iter().zip(array.chunks_exact_mut(GROUP_BUCKETS)) {
        if previous_group.is_some_and(|previous_group: u32| previous_group + 1 < group) {
            recent_counts = [0; 3];
        }
        previous_group = Some(group);
        for (entry, bucket_index) in array.iter_mut().zip(group * GROUP_BUCKETS as u32..) {
            let [a, b, c] = recent_counts;
            // The weighted mean (3a + 2b + c) / 6, plus 1/8, in units of 2⁻¹⁶.
            let predicted = ((3 * a + 2 * b + c) << 15) / 3 + (1 << 13);
            *entry = counts.code(coder, 0, predicted, 0..=MAX_BASE_VALUES, *entry);
            total = total.saturating_add(*entry);
            recent_counts = [*entry, a, b];
            if *entry > 0 {
                delta.buckets.push((bucket_index, *entry));
            }
        }
    }
    SumModel::new().code(coder, precision, total, delta);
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
    pub(crate) fn expected_count(self, weight: u64) -> u64 {
        ((u128::from(self.0) * u128::from(weight)) >> 16) as u64
    }
}

/// The header that precedes the sub-blocks.
#[derive(Debug)]
struct Header {
    /// The number of values in the block. Coding rounds it down to a power of two.
    values: u64,
    /// The bucket groups that have values in the block.
    groups: BucketGroups,
}

impl Header {
    fn code(&mut self, coder: &mut impl Coder, precision: Precision, base: Option<&BucketDelta>) {
        let exponent = u64::from(self.values.max(1).ilog2());
        let mut numbers = NumberModel::NEW;
        // Cap the exponent, so that damaged input cannot cause an overflow. A valid block has at
        // most `MAX_BLOCK_VALUES` (2⁴⁰) values, so it never reaches the cap.
        self.values = 1 << numbers.code(coder, exponent).min(44);
        let mut base_groups = BucketGroups::default();
        base_groups.add(base.map_or(&[], |base| &base.buckets));
        self.groups.code(coder, precision, &base_groups);
    }
}

/// The number of rows per sub-block, given the number of values in the block. A block with more
/// values gets more sub-blocks, because its rows take longer to decode and the overhead of a
/// sub-block matters less.
fn rows_per_sub_block(values: u64) -> u32 {
    let sub_blocks = match values.max(1).ilog2() {
        0..12 => 1,
        12..14 => 2,
        14..17 => 4,
        _ => 8,
    };
    HISTORY_BLOCK_ROWS as u32 / sub_blocks
}

/// Codes the number of non-empty rows in a sub-block, which is usually all of them.
fn code_row_count(
    coder: &mut impl Coder,
    full_probability: &mut Probability,
    sub_block_rows: u32,
    rows: u64,
) -> u64 {
    if coder.bit(full_probability, rows == u64::from(sub_block_rows)) {
        return sub_block_rows.into();
    }
    coder.one_of(sub_block_rows, rows.min(u64::from(sub_block_rows) - 1) as u32).into()
}

/// A compressed block, opened for reading.
#[derive(Debug)]
pub(crate) struct DenseReader<'a> {
    /// The histogram's value at the start of the block.
    pub(crate) base: Option<BucketDelta>,
    precision: Precision,
    reader: RangeReader<'a>,
    /// The encoded rows, in one stream for each non-empty sub-block.
    streams: &'a [u8],
}

impl<'a> DenseReader<'a> {
    pub(crate) fn open(mut bytes: &'a [u8], precision: Precision) -> Self {
        let mut reader = RangeReader::new(take_stream(&mut bytes, 0));
        // The first bit is set if the block has a base.
        let base = (reader.one_of(2, 0) == 1).then(|| {
            let mut delta = BucketDelta::default();
            code_base(&mut reader, precision, &mut delta);
            delta
        });
        DenseReader { base, precision, reader, streams: bytes }
    }

    /// Calls `each` with the index and delta of each row in `range`. If `may_merge` is set, a
    /// sub-block that lies entirely within the range is reported as one delta at its first row.
    pub(crate) fn rows(
        mut self,
        range: Range<u32>,
        may_merge: bool,
        mut each: impl FnMut(u32, &BucketDelta),
    ) {
        let base = self.base.as_ref();
        let coder = &mut self.reader;
        let mut header = Header { values: 0, groups: BucketGroups::default() };
        header.code(coder, self.precision, base);
        let sub_block_rows = rows_per_sub_block(header.values);
        let mut model = TotalsModel::new(self.precision, header, base);

        let mut full_probability = FULL_SUB_BLOCK;
        let mut total = BucketDelta::default();
        let mut delta = BucketDelta::default();
        let end_row = range.end.min(HISTORY_BLOCK_ROWS as u32);
        for first in (0..end_row).step_by(sub_block_rows as usize) {
            let row_count = code_row_count(coder, &mut full_probability, sub_block_rows, 0);
            if row_count == 0 {
                continue;
            }

            total.clear();
            model.code(coder, &mut total);
            let end = first + sub_block_rows;
            let stream = take_stream(&mut self.streams, end);
            if end <= range.start {
                continue;
            }
            if may_merge && range.start <= first && end <= range.end {
                each(first, &total);
                continue;
            }

            let mut sub_block = SubBlock::new(self.precision, &model.groups, row_count, &total);
            let mut coder = RangeReader::new(stream);
            let mut next_row = first;
            let mut row = 0;
            delta.clear();
            while sub_block.code(&mut coder, next_row, &mut row, end.min(range.end), &mut delta) {
                if row >= range.start {
                    each(row, &delta);
                }
                next_row = row.saturating_add(1);
                delta.clear();
            }
        }
    }
}

/// The initial probability that a sub-block has no empty rows.
const FULL_SUB_BLOCK: Probability = Probability::new(0xe000, 2);

/// Takes the next independently coded stream. `end` is the row after the stream's sub-block, or 0
/// for the first stream, which holds the totals. Every stream has a length prefix, unless its
/// sub-block ends the block.
fn take_stream<'a>(bytes: &mut &'a [u8], end: u32) -> &'a [u8] {
    if end >= HISTORY_BLOCK_ROWS as u32 {
        return std::mem::take(bytes);
    }
    let length = plain::take_varint(bytes).min(bytes.len() as u128) as usize;
    let (stream, rest) = bytes.split_at(length);
    *bytes = rest;
    stream
}
