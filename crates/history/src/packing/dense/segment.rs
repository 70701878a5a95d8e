//! Codes the rows of one segment, given their total.
//!
//! A *segment* is a group of consecutive rows, each of which is an increase of a histogram. A
//! *stretch* is a group of adjacent buckets. See the [parent module](super).
//!
//! Each row is subtracted from the total once it is coded. What remains in a bucket both predicts
//! and bounds the next row's count in that bucket. The last row equals the remainder, so its counts
//! need no bytes. Storing the total therefore adds almost nothing to the size, and a reader that
//! needs only the total can skip the rows.

use crate::packing::dense::counts::{
    Counts, FIRST_NON_EMPTY, MIN_UNFLAGGED_COUNT, NON_EMPTY, PHASES, RATIOS, class, phase,
};
use crate::packing::dense::range::{Coder, Numbers, Probability};
use crate::packing::dense::{Cells, STRETCH_BUCKETS, Share, Stretches, Sums};
use tachometer_engine::Precision;
use tachometer_engine::columns::Gain;

/// The counts that remain for a segment's later rows, and the model adapted to the earlier ones.
#[derive(Debug)]
pub(crate) struct Segment<'a> {
    precision: Precision,
    stretches: &'a Stretches,
    /// The number of rows that remain, and their sum.
    rows_left: u64,
    sum_left: u128,
    /// The remaining counts per bucket, per stretch and in total.
    bucket_remainders: Vec<u64>,
    group_remainders: Vec<u64>,
    values_left: u64,
    /// The row's counts. Empty between rows.
    cells: Cells,
    /// Codes the number of empty rows before a row.
    gaps: Numbers,
    /// Codes the number of values in a row.
    totals: Counts,
    /// Codes the count of a bucket.
    counts: Counts,
    /// The probabilities that a stretch has any values.
    non_empty: [[Probability; class(MIN_UNFLAGGED_COUNT) + 1]; PHASES],
    /// The probabilities that a bucket is the first non-empty one of its stretch.
    first_non_empty: [[Probability; RATIOS]; 4],
    sums: Sums,
}

impl<'a> Segment<'a> {
    /// Creates a segment of `rows` rows that add up to `total`, whose buckets all lie in
    /// `stretches`.
    pub(crate) fn new(
        precision: Precision,
        stretches: &'a Stretches,
        rows: u64,
        total: &Gain,
    ) -> Segment<'a> {
        let bucket_remainders = stretches.spread(&total.buckets);
        let group_remainders: Vec<u64> = bucket_remainders
            .chunks_exact(STRETCH_BUCKETS)
            .map(|cells| cells.iter().sum())
            .collect();
        Segment {
            precision,
            stretches,
            rows_left: rows,
            sum_left: total.sum,
            values_left: group_remainders.iter().sum(),
            cells: Cells::new(stretches),
            bucket_remainders,
            group_remainders,
            gaps: Numbers::NEW,
            totals: Counts::new(),
            counts: Counts::new(),
            non_empty: NON_EMPTY,
            first_non_empty: FIRST_NON_EMPTY,
            sums: Sums::new(),
        }
    }

    /// Codes one row: its index `row`, and the counts and sum in `gain`. The index is coded as its
    /// distance from `min_row`, the lowest index that the row can have. Returns `false` if no rows
    /// remain, or if the index is `end_row` or higher.
    pub(crate) fn code(
        &mut self,
        coder: &mut impl Coder,
        min_row: u32,
        row: &mut u32,
        end_row: u32,
        gain: &mut Gain,
    ) -> bool {
        if self.rows_left == 0 {
            return false;
        }
        let gap = self.gaps.code(coder, u64::from(row.wrapping_sub(min_row)));
        *row = min_row.saturating_add(gap.min(u32::MAX.into()) as u32);
        if *row >= end_row {
            return false;
        }
        let mut total = self.cells.add(self.stretches, &gain.buckets);
        let is_last_row = self.rows_left == 1;
        if is_last_row {
            total = self.values_left;
        } else {
            let predicted = (u128::from(self.values_left) << 16) / u128::from(self.rows_left);
            total = self.totals.code(coder, 0, predicted as u64, 0..=self.values_left, total);
        }
        self.code_cells(coder, total);
        self.cells.drain(self.stretches, &mut gain.buckets, |index, count| {
            self.bucket_remainders[index] -= count;
            self.group_remainders[index / STRETCH_BUCKETS] -= count;
            self.values_left -= count;
        });
        if is_last_row {
            gain.sum = self.sum_left;
        } else {
            self.sums.code(coder, self.precision, total, gain);
        }
        self.sum_left = self.sum_left.wrapping_sub(gain.sum);
        self.rows_left -= 1;
        true
    }

    /// Codes the distribution of a row's values over the buckets. A bucket's count is at most the
    /// segment's remainder in that bucket, and at least the number of values that do not fit into
    /// the remainders of the later buckets.
    fn code_cells(&mut self, coder: &mut impl Coder, total: u64) {
        // `unplaced` counts the row's values that are not placed yet. `available` counts the
        // segment's remaining values in the buckets that are not visited yet.
        let (mut unplaced, mut available) = (total, self.values_left);
        for index in 0..self.stretches.0.len() {
            if unplaced == 0 {
                break;
            }
            let stretch_total = self.group_remainders[index];
            if stretch_total == 0 {
                continue;
            }
            let mut share = Share::new(unplaced, available);
            let expected = share.of(stretch_total);
            let phase = phase(unplaced, available);
            // A stretch with few expected values starts with a flag for whether it has any. No flag
            // is needed if the later stretches cannot hold all unplaced values.
            let has_flag = expected < MIN_UNFLAGGED_COUNT && unplaced <= available - stretch_total;
            let filled = &mut self.cells.filled[index];
            *filled = !has_flag || coder.bit(&mut self.non_empty[phase][class(expected)], *filled);
            if !*filled {
                available -= stretch_total;
                continue;
            }
            // Twelve classes are a factor of eight in the expected count.
            let density_class = (class(expected) / 12).min(3);
            let mut left_in_stretch = stretch_total;
            let mut is_empty_so_far = has_flag;
            let cells = self.cells.counts[index * STRETCH_BUCKETS..][..STRETCH_BUCKETS].iter_mut();
            let bucket_remainders =
                &self.bucket_remainders[index * STRETCH_BUCKETS..][..STRETCH_BUCKETS];
            for (cell, &remainder) in cells.zip(bucket_remainders) {
                if remainder == 0 {
                    continue;
                }
                let least = unplaced.saturating_sub(available - remainder);
                let most = remainder.min(unplaced);
                let predicted = share.of(remainder);
                let count = if least == most {
                    least
                } else if is_empty_so_far && least == 0 {
                    // The stretch has a value, so code whether this is its first non-empty bucket.
                    // It must be, if no later bucket of the stretch has a remainder.
                    let ratio = class(share.of(left_in_stretch)).saturating_sub(class(predicted));
                    let probability =
                        &mut self.first_non_empty[density_class][ratio.min(RATIOS - 1)];
                    if left_in_stretch == remainder || coder.bit(probability, *cell > 0) {
                        self.counts.code(coder, phase, predicted, 1..=most, *cell)
                    } else {
                        0
                    }
                } else {
                    self.counts.code(coder, phase, predicted, least..=most, *cell)
                };
                *cell = count;
                unplaced -= count;
                available -= remainder;
                left_in_stretch -= remainder;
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
