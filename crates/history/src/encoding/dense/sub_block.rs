//! Encodes or decodes the histogram deltas of one sub-block, given their total. The
//! [parent module](super) describes the encoding.
//!
//! Each row is subtracted from the total once it is coded. What remains in a bucket both predicts
//! and bounds the next row's count in that bucket. The last row equals the remainder, so its counts
//! need no bytes. Storing the total therefore adds almost nothing to the size, and a reader that
//! needs only the total can skip the rows.

use crate::encoding::dense::counts::{
    CountModel, FIRST_NON_EMPTY, MIN_UNFLAGGED_COUNT, NON_EMPTY, PHASES, RATIOS, class, phase,
};
use crate::encoding::dense::range::{Coder, NumberModel, Probability};
use crate::encoding::dense::{BucketArray, BucketGroups, GROUP_BUCKETS, Share, SumModel};
use tachometer_engine::Precision;
use tachometer_engine::columns::BucketDelta;

/// The coding state of a sub-block: the counts that are not coded yet, and probability models that
/// adapt to each coded row.
#[derive(Debug)]
pub(crate) struct SubBlock<'a> {
    precision: Precision,
    groups: &'a BucketGroups,
    /// The number of non-empty rows that remain.
    rows_left: u64,
    /// The sum of the values in those rows.
    sum_left: u128,
    /// The remaining counts per bucket, per group and in total.
    bucket_remainders: Vec<u64>,
    group_remainders: Vec<u64>,
    values_left: u64,
    /// The counts of the row that is being coded. Empty between rows.
    array: BucketArray,
    /// Codes the number of empty rows before a row.
    gaps: NumberModel,
    /// Codes the number of values in a row.
    totals: CountModel,
    /// Codes the count of a bucket.
    counts: CountModel,
    /// The probabilities that a bucket group has any values.
    non_empty: [[Probability; class(MIN_UNFLAGGED_COUNT) + 1]; PHASES],
    /// The probabilities that a bucket is the first non-empty one of its group.
    first_non_empty: [[Probability; RATIOS]; 4],
    sums: SumModel,
}

impl<'a> SubBlock<'a> {
    /// Creates a sub-block of `rows` rows that add up to `total`, whose buckets all lie in
    /// `groups`.
    pub(crate) fn new(
        precision: Precision,
        groups: &'a BucketGroups,
        rows: u64,
        total: &BucketDelta,
    ) -> SubBlock<'a> {
        let bucket_remainders = groups.expand(&total.buckets);
        let group_remainders: Vec<u64> =
            bucket_remainders.chunks_exact(GROUP_BUCKETS).map(|array| array.iter().sum()).collect();
        SubBlock {
            precision,
            groups,
            rows_left: rows,
            sum_left: total.sum,
            values_left: group_remainders.iter().sum(),
            array: BucketArray::new(groups),
            bucket_remainders,
            group_remainders,
            gaps: NumberModel::NEW,
            totals: CountModel::new(),
            counts: CountModel::new(),
            non_empty: NON_EMPTY,
            first_non_empty: FIRST_NON_EMPTY,
            sums: SumModel::new(),
        }
    }

    /// Codes one row: its index `row`, and the counts and sum in `delta`. The index is coded as its
    /// distance from `min_row`, the lowest index that the row can have. Returns `false` if no rows
    /// remain, or if the index is `end_row` or higher.
    pub(crate) fn code(
        &mut self,
        coder: &mut impl Coder,
        min_row: u32,
        row: &mut u32,
        end_row: u32,
        delta: &mut BucketDelta,
    ) -> bool {
        if self.rows_left == 0 {
            return false;
        }
        let gap = self.gaps.code(coder, u64::from(row.wrapping_sub(min_row)));
        *row = min_row.saturating_add(gap.min(u32::MAX.into()) as u32);
        if *row >= end_row {
            return false;
        }

        let mut total = self.array.add(self.groups, &delta.buckets);
        let is_last_row = self.rows_left == 1;
        if is_last_row {
            total = self.values_left;
        } else {
            let predicted = (u128::from(self.values_left) << 16) / u128::from(self.rows_left);
            total = self.totals.code(coder, 0, predicted as u64, 0..=self.values_left, total);
        }

        self.code_buckets(coder, total);
        self.array.drain(self.groups, &mut delta.buckets, |index, count| {
            self.bucket_remainders[index] -= count;
            self.group_remainders[index / GROUP_BUCKETS] -= count;
            self.values_left -= count;
        });
        if is_last_row {
            delta.sum = self.sum_left;
        } else {
            self.sums.code(coder, self.precision, total, delta);
        }
        self.sum_left = self.sum_left.wrapping_sub(delta.sum);
        self.rows_left -= 1;
        true
    }

    /// Codes the distribution of a row's values over the buckets. A bucket's count is at most the
    /// sub-block's remainder in that bucket, and at least the number of values that do not fit into
    /// the remainders of the later buckets.
    fn code_buckets(&mut self, coder: &mut impl Coder, total: u64) {
        // `unplaced` counts the row's values that are not placed yet. `available` counts the
        // sub-block's remaining values in the buckets that are not visited yet.
        let (mut unplaced, mut available) = (total, self.values_left);
        for index in 0..self.groups.0.len() {
            if unplaced == 0 {
                break;
            }
            let group_total = self.group_remainders[index];
            if group_total == 0 {
                continue;
            }
            let mut share = Share::new(unplaced, available);
            let expected = share.expected_count(group_total);
            let phase = phase(unplaced, available);

            // A bucket group with few expected values starts with a flag for whether it has any. No
            // flag is needed if the later groups cannot hold all unplaced values.
            let has_flag = expected < MIN_UNFLAGGED_COUNT && unplaced <= available - group_total;
            let is_populated = &mut self.array.is_populated[index];
            *is_populated =
                !has_flag || coder.bit(&mut self.non_empty[phase][class(expected)], *is_populated);
            if !*is_populated {
                available -= group_total;
                continue;
            }

            // `class` is logarithmic: it rises by 12 when the expected count grows eightfold.
            let density_class = (class(expected) / 12).min(3);
            let mut left_in_group = group_total;
            let mut is_empty_so_far = has_flag;
            let array = self.array.counts[index * GROUP_BUCKETS..][..GROUP_BUCKETS].iter_mut();
            let bucket_remainders =
                &self.bucket_remainders[index * GROUP_BUCKETS..][..GROUP_BUCKETS];
            for (entry, &remainder) in array.zip(bucket_remainders) {
                if remainder == 0 {
                    continue;
                }
                let min = unplaced.saturating_sub(available - remainder);
                let max = remainder.min(unplaced);
                let predicted = share.expected_count(remainder);
                let count = if min == max {
                    min
                } else if is_empty_so_far && min == 0 {
                    // The group has a value, so code whether this is its first non-empty bucket. No
                    // bit is needed if no later bucket of the group has a remainder, because the
                    // value must then be in this bucket.
                    let ratio =
                        class(share.expected_count(left_in_group)).saturating_sub(class(predicted));
                    let probability =
                        &mut self.first_non_empty[density_class][ratio.min(RATIOS - 1)];
                    if left_in_group == remainder || coder.bit(probability, *entry > 0) {
                        self.counts.code(coder, phase, predicted, 1..=max, *entry)
                    } else {
                        0
                    }
                } else {
                    self.counts.code(coder, phase, predicted, min..=max, *entry)
                };

                *entry = count;
                unplaced -= count;
                available -= remainder;
                left_in_group -= remainder;
                if is_empty_so_far && count > 0 {
                    is_empty_so_far = false;
                    share = Share::new(unplaced, available);
                }
                if unplaced == 0 {
                    break;
                }
            }
        }
    }
}
