//! Codes the rows of one segment, given their total.
//!
//! The rows divide the total among themselves, bucket by bucket. A row is predicted to take its
//! share of the remainder and cannot exceed that remainder; the last row takes the rest, which
//! needs no bytes. Storing the total is therefore almost free, and a reader that needs the whole
//! segment can skip its rows.

use crate::packing::dense::counts::{
    Counts, FIRST_NON_EMPTY, MIN_UNFLAGGED_COUNT, NON_EMPTY, PHASES, RATIOS, class, phase,
};
use crate::packing::dense::range::{Coder, Numbers, Probability};
use crate::packing::dense::{Cells, STRETCH, Share, Stretches, Sums};
use tachometer_engine::Precision;
use tachometer_engine::columns::Gain;

/// The counts that remain for a segment's later rows, and the model adapted to the earlier ones.
#[derive(Debug)]
pub(crate) struct Segment<'a> {
    precision: Precision,
    stretches: &'a Stretches,
    /// The number of rows that remain, and their sum.
    rows: u64,
    sum: u128,
    /// The remaining counts per bucket, per stretch and in total.
    left: Vec<u64>,
    stretch_left: Vec<u64>,
    all_left: u64,
    /// The row's counts. Empty between rows.
    cells: Cells,
    /// Codes the number of empty rows before a row.
    gaps: Numbers,
    /// Codes the number of values in a row.
    totals: Counts,
    /// Codes the count of a bucket.
    counts: Counts,
    /// The probabilities that a stretch has any values.
    any: [[Probability; class(MIN_UNFLAGGED_COUNT) + 1]; PHASES],
    /// The probabilities that a bucket is the first non-empty one of its stretch.
    firsts: [[Probability; RATIOS]; 4],
    sums: Sums,
}

impl<'a> Segment<'a> {
    /// Creates a segment of `rows` rows that add up to `whole`, whose buckets all lie in
    /// `stretches`.
    pub(crate) fn new(
        precision: Precision,
        stretches: &'a Stretches,
        rows: u64,
        whole: &Gain,
    ) -> Segment<'a> {
        let left = stretches.spread(&whole.buckets);
        let stretch_left: Vec<u64> =
            left.chunks_exact(STRETCH).map(|cells| cells.iter().sum()).collect();
        Segment {
            precision,
            stretches,
            rows,
            sum: whole.sum,
            all_left: stretch_left.iter().sum(),
            cells: Cells::new(stretches),
            left,
            stretch_left,
            gaps: Numbers::NEW,
            totals: Counts::new(),
            counts: Counts::new(),
            any: NON_EMPTY,
            firsts: FIRST_NON_EMPTY,
            sums: Sums::new(),
        }
    }

    /// Codes one row: the distance of its index `row` from `next`, its counts and its sum. `next`
    /// is the lowest index that the row can have. Returns `false` if no rows remain or the row is
    /// not before `until`.
    pub(crate) fn code(
        &mut self,
        coder: &mut impl Coder,
        next: u32,
        row: &mut u32,
        until: u32,
        gain: &mut Gain,
    ) -> bool {
        if self.rows == 0 {
            return false;
        }
        let gap = self.gaps.code(coder, u64::from(row.wrapping_sub(next)));
        *row = next.saturating_add(gap.min(u32::MAX.into()) as u32);
        if *row >= until {
            return false;
        }
        let mut total = self.cells.add(self.stretches, &gain.buckets);
        let is_last_row = self.rows == 1;
        if is_last_row {
            total = self.all_left;
        } else {
            let predicted = (u128::from(self.all_left) << 16) / u128::from(self.rows);
            total = self.totals.code(coder, 0, predicted as u64, (0, self.all_left), total);
        }
        self.code_cells(coder, total);
        self.cells.drain(self.stretches, &mut gain.buckets, |index, count| {
            self.left[index] -= count;
            self.stretch_left[index / STRETCH] -= count;
            self.all_left -= count;
        });
        if is_last_row {
            gain.sum = self.sum;
        } else {
            self.sums.code(coder, self.precision, total, gain);
        }
        self.sum = self.sum.wrapping_sub(gain.sum);
        self.rows -= 1;
        true
    }

    /// Codes the distribution of a row's values over the buckets. A bucket takes at most its
    /// remainder, and at least what the later buckets cannot hold.
    fn code_cells(&mut self, coder: &mut impl Coder, total: u64) {
        // `wanted` counts the row's values that are not placed yet, and `rest` counts the segment's
        // remaining values in the buckets that are not visited yet.
        let (mut wanted, mut rest) = (total, self.all_left);
        for index in 0..self.stretches.0.len() {
            if wanted == 0 {
                break;
            }
            let own = self.stretch_left[index];
            if own == 0 {
                continue;
            }
            let share = Share::new(wanted, rest);
            let (expected, phase) = (share.of(own), phase(wanted, rest));
            let has_flag = expected < MIN_UNFLAGGED_COUNT && wanted <= rest - own;
            let filled = &mut self.cells.filled[index];
            *filled = !has_flag || coder.bit(&mut self.any[phase][class(expected)], *filled);
            if !*filled {
                rest -= own;
                continue;
            }
            let density_class = (class(expected) / 12).min(3);
            let (mut left_in_stretch, mut is_empty_so_far, mut share) = (own, has_flag, share);
            let cells = self.cells.counts[index * STRETCH..][..STRETCH].iter_mut();
            for (cell, &left) in cells.zip(&self.left[index * STRETCH..][..STRETCH]) {
                if left == 0 {
                    continue;
                }
                let least = wanted.saturating_sub(rest - left);
                let most = left.min(wanted);
                let predicted = share.of(left);
                let count = if least == most {
                    least
                } else if is_empty_so_far && least == 0 {
                    let ratio = class(share.of(left_in_stretch)).saturating_sub(class(predicted));
                    let probability = &mut self.firsts[density_class][ratio.min(RATIOS - 1)];
                    if left_in_stretch == left || coder.bit(probability, *cell > 0) {
                        self.counts.code(coder, phase, predicted, (1, most), *cell)
                    } else {
                        0
                    }
                } else {
                    self.counts.code(coder, phase, predicted, (least, most), *cell)
                };
                *cell = count;
                wanted -= count;
                rest -= left;
                left_in_stretch -= left;
                if is_empty_so_far && count > 0 {
                    is_empty_so_far = false;
                    share = Share::new(wanted, rest);
                }
                if wanted == 0 {
                    break;
                }
            }
        }
    }
}
