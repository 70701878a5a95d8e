//! Uses earlier values to predict how a sub-block's values are distributed over the buckets.
//!
//! Each bucket has a weight, and is expected to receive values in proportion to that weight. The
//! [parent module](super) describes the encoding. To *code* a value means to encode or to decode
//! it: the same functions do both, depending on the `Coder` that they are given.

use crate::encoding::dense::counts::{
    CountModel, FIRST_NON_EMPTY, MIN_UNFLAGGED_COUNT, NEVER_OBSERVED, NON_EMPTY, RATIOS, class,
};
use crate::encoding::dense::range::{Coder, Probability};
use crate::encoding::dense::{
    BucketArray, BucketGroups, GROUP_BUCKETS, Header, MAX_BLOCK_VALUES, Share, SumModel,
    rows_per_sub_block,
};
use crate::limits::HISTORY_BLOCK_ROWS;
use tachometer_engine::Precision;
use tachometer_engine::columns::BucketDelta;

/// The weight of one observed value.
const VALUE_WEIGHT: u64 = 16;
/// When a bucket's weight is predicted, its neighbours count as this many observed values.
const NEIGHBOUR_PSEUDOCOUNT: u64 = 12;
/// The number of neighbours on each side.
const NEIGHBOUR_RADIUS: usize = 8;
/// The maximum weight of the values that precede a block, as a multiple of the weight of the
/// block's own values.
const MAX_BASE_RATIO: u64 = 2;

/// The adaptive model for the sub-block totals of one block.
#[derive(Debug)]
pub(super) struct TotalsModel {
    pub(super) precision: Precision,
    pub(super) groups: BucketGroups,
    /// The observed weight of each bucket.
    observed: Vec<u64>,
    /// The predicted weights per bucket, per group and in total.
    weights: Vec<u32>,
    group_weights: Vec<u32>,
    total_weight: u64,
    /// The sub-block's counts. Empty between sub-blocks.
    array: BucketArray,
    /// Codes the number of values in a sub-block.
    totals: CountModel,
    /// The expected number of values in the next sub-block, in units of 2⁻¹⁶. It starts as an
    /// estimate of the average per sub-block, and is then set to each coded sub-block's total.
    expected_total: u64,
    /// Codes the count of a bucket.
    count_model: CountModel,
    /// The probabilities that a bucket group has any values.
    non_empty: [Probability; class(MIN_UNFLAGGED_COUNT) + 1],
    /// The probabilities that a bucket is the first non-empty one of its group.
    first_non_empty: [[Probability; RATIOS]; 4],
    sums: SumModel,
}

impl TotalsModel {
    /// Creates the model for a block. `base` is the histogram's cumulative value before the block.
    pub(super) fn new(
        precision: Precision,
        header: Header,
        base: Option<&BucketDelta>,
    ) -> TotalsModel {
        let Header { values, groups } = header;
        let expected_total =
            (values << 16) / u64::from(HISTORY_BLOCK_ROWS as u32 / rows_per_sub_block(values));

        let mut observed = groups.expand(base.map_or(&[], |base| &base.buckets));
        let base_values: u64 = observed.iter().sum();
        // The upper bound keeps the fixed-point arithmetic below from overflowing.
        let max_values = MAX_BASE_RATIO.saturating_mul(values).clamp(1, 1 << 38);
        // The factor that limits the weight of the base, in units of 2⁻²⁰.
        let scale =
            if base_values > max_values { (max_values << 20) / base_values } else { 1 << 20 };
        let scaled =
            |count: u64| ((u128::from(count) * u128::from(scale * VALUE_WEIGHT)) >> 20) as u64;
        for count in &mut observed {
            *count = scaled(*count);
        }

        let mut model = TotalsModel {
            precision,
            weights: vec![0; observed.len()],
            group_weights: vec![0; groups.0.len()],
            array: BucketArray::new(&groups),
            groups,
            observed,
            total_weight: 0,
            totals: CountModel::new(),
            expected_total,
            count_model: CountModel::new(),
            non_empty: NON_EMPTY[0],
            first_non_empty: FIRST_NON_EMPTY,
            sums: SumModel::new(),
        };
        model.update_weights();
        model
    }

    /// The heap memory used, in bytes.
    pub(super) fn heap_bytes(&self) -> usize {
        let weights = self.weights.capacity() + self.group_weights.capacity();
        self.groups.heap_bytes()
            + 8 * (self.array.counts.capacity() + self.observed.capacity())
            + 4 * weights
            + self.array.is_populated.capacity()
    }

    /// Recomputes each bucket's predicted weight from its own and its neighbours' observations.
    fn update_weights(&mut self) {
        let observed = &self.observed;
        let mut window_sum: u64 = observed.iter().take(NEIGHBOUR_RADIUS).sum();
        let mut total = 0u64;
        let mut estimates = Vec::with_capacity(observed.len());
        for (bucket, &weight) in observed.iter().enumerate() {
            window_sum += observed.get(bucket + NEIGHBOUR_RADIUS).copied().unwrap_or(0);
            window_sum -=
                bucket.checked_sub(NEIGHBOUR_RADIUS + 1).map_or(0, |index| observed[index]);
            let mean = window_sum / (2 * NEIGHBOUR_RADIUS as u64 + 1) + 1;
            // A bucket with few observations is predicted mostly from the mean of its neighbours.
            // The factor 64 preserves fractional digits. Both branches compute the same formula,
            // but the second uses 128 bits to avoid an overflow.
            let strength = NEIGHBOUR_PSEUDOCOUNT * VALUE_WEIGHT;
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
        for (sum, weights) in self.group_weights.iter_mut().zip(self.weights.chunks(GROUP_BUCKETS))
        {
            *sum = weights.iter().sum();
        }
        self.total_weight = self.group_weights.iter().map(|&weight| u64::from(weight)).sum();
    }

    /// Codes the counts and the sum of `delta`, the histogram's increase over a whole sub-block.
    /// Then updates the weights with those counts.
    pub(super) fn code(&mut self, coder: &mut impl Coder, delta: &mut BucketDelta) {
        let total = self.array.add(&self.groups, &delta.buckets);
        let max = if self.observed.is_empty() { 0 } else { MAX_BLOCK_VALUES };
        let total = self.totals.code(coder, 0, self.expected_total, 0..=max, total);
        self.expected_total = total << 16;
        self.code_buckets(coder, total);
        self.array.drain(&self.groups, &mut delta.buckets, |index, count| {
            self.observed[index] = self.observed[index].saturating_add(count * VALUE_WEIGHT);
        });
        self.sums.code(coder, self.precision, total, delta);
        self.update_weights();
    }

    /// Codes the distribution of a sub-block's `total` values over the buckets.
    fn code_buckets(&mut self, coder: &mut impl Coder, total: u64) {
        // The values that are not placed yet, and the weight of the groups that remain.
        let (mut values_left, mut weight_left) = (total, self.total_weight);
        let last_group = self.groups.0.len().saturating_sub(1);
        let counts = self.array.counts.chunks_exact_mut(GROUP_BUCKETS);
        let weights = self.weights.chunks_exact(GROUP_BUCKETS);
        for (group, (counts, weights)) in counts.zip(weights).enumerate() {
            if values_left == 0 {
                break;
            }
            let group_weight = u64::from(self.group_weights[group]);
            // `share` is the expected count per unit of weight. It serves the whole group, so it
            // uses the weight that remains in the middle of the group.
            let mut share = Share::new(values_left, weight_left - group_weight / 2);
            let expected = share.expected_count(group_weight);

            // A bucket group with few expected values starts with a flag for whether it has any.
            // The last group needs no flag, because it must hold all values that are left.
            let mut seeks_first_value = expected < MIN_UNFLAGGED_COUNT;
            let has_flag = seeks_first_value && group < last_group;
            let is_populated = &mut self.array.is_populated[group];
            if has_flag && !coder.bit(&mut self.non_empty[class(expected)], *is_populated) {
                weight_left -= group_weight;
                continue;
            }
            *is_populated = true;

            // The weight of the buckets of this group that are not coded yet.
            let mut weight_in_group = group_weight;
            // `class` is logarithmic, with four classes per doubling. Each density class therefore
            // spans a factor of eight in the expected count.
            let density_class = (class(expected) / 12).min(3);
            let observed = &self.observed[group * GROUP_BUCKETS..][..GROUP_BUCKETS];
            for (index, (entry, &weight)) in counts.iter_mut().zip(weights).enumerate() {
                let predicted = share.expected_count(weight.into());
                let is_last_bucket = index + 1 == GROUP_BUCKETS;
                let count = if is_last_bucket && group == last_group {
                    values_left
                } else if seeks_first_value {
                    // The group has a value, so code whether this is its first non-empty bucket.
                    // The last bucket needs no such bit, because no other bucket is left.
                    let ratio = class(share.expected_count(weight_in_group))
                        .saturating_sub(class(predicted));
                    let probability =
                        &mut self.first_non_empty[density_class][ratio.min(RATIOS - 1)];
                    if is_last_bucket || coder.bit(probability, *entry > 0) {
                        let count =
                            self.count_model.code(coder, 0, predicted, 1..=values_left, *entry);
                        seeks_first_value = false;
                        let values_after = values_left - count.min(values_left);
                        share = Share::new(values_after, weight_left - group_weight / 2);
                        count
                    } else {
                        0
                    }
                } else {
                    let phase = if observed[index] == 0 { NEVER_OBSERVED } else { 0 };
                    self.count_model.code(coder, phase, predicted, 0..=values_left, *entry)
                };
                *entry = count.min(values_left);
                values_left -= *entry;
                weight_in_group -= u64::from(weight);
                if values_left == 0 {
                    break;
                }
            }
            weight_left -= group_weight;
        }
    }
}
