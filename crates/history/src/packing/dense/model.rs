//! Uses earlier values to predict how a segment's values are distributed over the buckets.
//!
//! A *segment* is a group of consecutive rows of a histogram, and a *stretch* is a group of
//! adjacent buckets; see the [parent module](super). Each bucket has a *weight*, and is expected to
//! receive values in proportion to that weight.

use crate::packing::dense::counts::{
    ALWAYS_EMPTY, Counts, FIRST_NON_EMPTY, MIN_UNFLAGGED_COUNT, NON_EMPTY, RATIOS, class,
};
use crate::packing::dense::range::{Coder, Probability};
use crate::packing::dense::{
    Cells, Header, MAX_BLOCK_VALUES, STRETCH_BUCKETS, Share, Stretches, Sums, rows_per_segment,
};
use tachometer_engine::Precision;
use tachometer_engine::columns::Gain;
use tachometer_support::limits::HISTORY_BLOCK_ROWS;

/// The weight of one observed value.
const VALUE_WEIGHT: u64 = 16;
/// The weight of a bucket's neighbours in its prediction, as a number of values.
const NEIGHBOUR_WEIGHT: u64 = 12;
/// The number of neighbours on each side.
const NEIGHBOUR_RADIUS: usize = 8;
/// The maximum weight of the values that precede a block, as a multiple of the weight of the
/// block's own values.
const MAX_BASE_WEIGHT: u64 = 2;

/// The adaptive model for the segment totals of one block.
#[derive(Debug)]
pub(super) struct Model {
    pub(super) precision: Precision,
    pub(super) stretches: Stretches,
    /// The observed weight of each bucket.
    observed: Vec<u64>,
    /// The predicted weights per bucket, per stretch and in total.
    weights: Vec<u32>,
    stretch_weights: Vec<u32>,
    total_weight: u64,
    /// The segment's counts. Empty between segments.
    cells: Cells,
    /// Codes the number of values in a segment.
    totals: Counts,
    /// The expected number of values in the next segment, in units of 2⁻¹⁶. It starts as an
    /// estimate of the block's average, and later is the previous segment's number of values.
    expected_total: u64,
    /// Codes the count of a bucket.
    counts: Counts,
    /// The probabilities that a stretch has any values.
    non_empty: [Probability; class(MIN_UNFLAGGED_COUNT) + 1],
    /// The probabilities that a bucket is the first non-empty one of its stretch.
    first_non_empty: [[Probability; RATIOS]; 4],
    sums: Sums,
}

impl Model {
    /// Creates the model for a block. `base` is the histogram's cumulative value before the block.
    pub(super) fn new(precision: Precision, header: Header, base: Option<&Gain>) -> Model {
        let Header { values, stretches } = header;
        let expected_total =
            (values << 16) / u64::from(HISTORY_BLOCK_ROWS as u32 / rows_per_segment(values));
        let mut observed = stretches.spread(base.map_or(&[], |base| &base.buckets));
        let base_values: u64 = observed.iter().sum();
        // The upper bound keeps the fixed-point arithmetic below from overflowing.
        let max_values = MAX_BASE_WEIGHT.saturating_mul(values).clamp(1, 1 << 38);
        // The factor that limits the weight of the base, in units of 2⁻²⁰.
        let scale =
            if base_values > max_values { (max_values << 20) / base_values } else { 1 << 20 };
        let scaled =
            |count: u64| ((u128::from(count) * u128::from(scale * VALUE_WEIGHT)) >> 20) as u64;
        for count in &mut observed {
            *count = scaled(*count);
        }
        let mut model = Model {
            precision,
            weights: vec![0; observed.len()],
            stretch_weights: vec![0; stretches.0.len()],
            cells: Cells::new(&stretches),
            stretches,
            observed,
            total_weight: 0,
            totals: Counts::new(),
            expected_total,
            counts: Counts::new(),
            non_empty: NON_EMPTY[0],
            first_non_empty: FIRST_NON_EMPTY,
            sums: Sums::new(),
        };
        model.update_weights();
        model
    }

    /// The heap memory used, in bytes.
    pub(super) fn heap_bytes(&self) -> usize {
        let weights = self.weights.capacity() + self.stretch_weights.capacity();
        self.stretches.heap_bytes()
            + 8 * (self.cells.counts.capacity() + self.observed.capacity())
            + 4 * weights
            + self.cells.filled.capacity()
    }

    /// Recomputes each bucket's predicted weight from its own and its neighbours' observations.
    fn update_weights(&mut self) {
        let observed = &self.observed;
        let mut window_sum: u64 = observed.iter().take(NEIGHBOUR_RADIUS).sum();
        let (mut total, mut estimates) = (0u64, Vec::with_capacity(observed.len()));
        for (bucket, &weight) in observed.iter().enumerate() {
            window_sum += observed.get(bucket + NEIGHBOUR_RADIUS).copied().unwrap_or(0);
            window_sum -=
                bucket.checked_sub(NEIGHBOUR_RADIUS + 1).map_or(0, |index| observed[index]);
            let mean = window_sum / (2 * NEIGHBOUR_RADIUS as u64 + 1) + 1;
            // A bucket with few observations is predicted mostly from the mean of its neighbours.
            // The factor 64 preserves fractional digits. Both branches compute the same formula,
            // but the second uses 128 bits to avoid an overflow.
            let strength = NEIGHBOUR_WEIGHT * VALUE_WEIGHT;
            let estimate = if mean.max(weight) < 1 << 28 {
                mean * (strength + weight) * 64 / (strength + mean) + 1
            } else {
                let [mean, weight, strength] = [mean, weight, strength].map(u128::from);
                (mean * (strength + weight) * 64 / (strength + mean)) as u64 + 1
            };
            total = total.saturating_add(estimate);
            estimates.push(estimate);
        }
        // Normalize the weights to a total of about 2²⁴.
        let scale = (1u128 << 64) / u128::from(total.max(1));
        for (weight, estimate) in self.weights.iter_mut().zip(estimates) {
            *weight = ((u128::from(estimate) * scale) >> 40).clamp(1, 1 << 24) as u32;
        }
        for (sum, weights) in
            self.stretch_weights.iter_mut().zip(self.weights.chunks(STRETCH_BUCKETS))
        {
            *sum = weights.iter().sum();
        }
        self.total_weight = self.stretch_weights.iter().map(|&weight| u64::from(weight)).sum();
    }

    /// Codes the counts and the sum of `gain`, the histogram's increase over a whole segment. Then
    /// updates the weights with those counts.
    pub(super) fn code(&mut self, coder: &mut impl Coder, gain: &mut Gain) {
        let total = self.cells.add(&self.stretches, &gain.buckets);
        let most = if self.observed.is_empty() { 0 } else { MAX_BLOCK_VALUES };
        let total = self.totals.code(coder, 0, self.expected_total, 0..=most, total);
        self.expected_total = total << 16;
        self.code_cells(coder, total);
        self.cells.drain(&self.stretches, &mut gain.buckets, |index, count| {
            self.observed[index] = self.observed[index].saturating_add(count * VALUE_WEIGHT);
        });
        self.sums.code(coder, self.precision, total, gain);
        self.update_weights();
    }

    /// Codes the distribution of a segment's `total` values over the buckets.
    fn code_cells(&mut self, coder: &mut impl Coder, total: u64) {
        // The values that are not placed yet, and the weight of the stretches that remain.
        let (mut values_left, mut weight_left) = (total, self.total_weight);
        let last_stretch = self.stretches.0.len().saturating_sub(1);
        let cells = self.cells.counts.chunks_exact_mut(STRETCH_BUCKETS);
        let weights = self.weights.chunks_exact(STRETCH_BUCKETS);
        for (stretch, (cells, weights)) in cells.zip(weights).enumerate() {
            if values_left == 0 {
                break;
            }
            let stretch_weight = u64::from(self.stretch_weights[stretch]);
            // The share is computed per stretch, not per bucket, so it uses the weight that remains
            // in the middle of the stretch.
            let mut share = Share::new(values_left, weight_left - stretch_weight / 2);
            let expected = share.of(stretch_weight);
            // A stretch with few expected values starts with a flag for whether it has any. The
            // last stretch needs no flag, because it must hold all values that are left.
            let mut is_empty_so_far = expected < MIN_UNFLAGGED_COUNT;
            let has_flag = is_empty_so_far && stretch < last_stretch;
            if has_flag
                && !coder.bit(&mut self.non_empty[class(expected)], self.cells.filled[stretch])
            {
                weight_left -= stretch_weight;
                continue;
            }
            self.cells.filled[stretch] = true;
            // The weight of the buckets of this stretch that are not coded yet.
            let mut weight_in_stretch = stretch_weight;
            // Twelve classes are a factor of eight in the expected count.
            let density_class = (class(expected) / 12).min(3);
            let observed = &self.observed[stretch * STRETCH_BUCKETS..][..STRETCH_BUCKETS];
            for (index, (cell, &weight)) in cells.iter_mut().zip(weights).enumerate() {
                let predicted = share.of(weight.into());
                let is_last_bucket = index + 1 == STRETCH_BUCKETS;
                let count = if is_last_bucket && stretch == last_stretch {
                    values_left
                } else if is_empty_so_far {
                    // The stretch has a value, so code whether this is its first non-empty bucket.
                    // The last bucket must be, if all earlier ones were empty.
                    let ratio = class(share.of(weight_in_stretch)).saturating_sub(class(predicted));
                    let probability =
                        &mut self.first_non_empty[density_class][ratio.min(RATIOS - 1)];
                    if is_last_bucket || coder.bit(probability, *cell > 0) {
                        let count = self.counts.code(coder, 0, predicted, 1..=values_left, *cell);
                        is_empty_so_far = false;
                        let values_after = values_left - count.min(values_left);
                        share = Share::new(values_after, weight_left - stretch_weight / 2);
                        count
                    } else {
                        0
                    }
                } else {
                    let phase = if observed[index] == 0 { ALWAYS_EMPTY } else { 0 };
                    self.counts.code(coder, phase, predicted, 0..=values_left, *cell)
                };
                *cell = count.min(values_left);
                values_left -= *cell;
                weight_in_stretch -= u64::from(weight);
                if values_left == 0 {
                    break;
                }
            }
            weight_left -= stretch_weight;
        }
    }
}
