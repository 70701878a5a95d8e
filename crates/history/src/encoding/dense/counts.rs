//! Codes (encodes or decodes) the count of a histogram bucket, given its expected count.
//!
//! If the expectation is small, the count is coded in unary, as a series of decisions: "is it above
//! 0?", "is it above 1?", and so on. Their probabilities start from a Poisson or binomial
//! distribution. If the expectation is large, the count's distance from it is coded instead. All
//! probabilities adapt to the counts that were coded before.

use crate::encoding::bits::{unzigzag, zigzag};
use crate::encoding::dense::range::{Coder, NumberModel, Probability, code_length, code_mantissa};
use std::ops::RangeInclusive;

/// The base-2 logarithm of the smallest expected count. Expected counts are in units of 2⁻¹⁶, so
/// the smallest is 2⁶ units, or a count of 2⁻¹⁰. Lower expectations are rounded up to it.
const MIN_EXPONENT: u32 = 6;
/// The number of [classes](class) of small expectations, which are those below a count of six.
const SMALL_CLASSES: usize = 50;
/// The number of classes of large expectations, up to 2¹².
const LARGE_CLASSES: usize = 36;
/// Counts below this are coded in unary.
const UNARY_COUNTS: usize = 14;

/// Returns the class of an expected count, given in units of 2⁻¹⁶. Each power of two is divided
/// into four classes, and counts of one class share their probabilities.
pub(crate) const fn class(expected: u64) -> usize {
    let expected = if expected >> MIN_EXPONENT == 0 { 1 << MIN_EXPONENT } else { expected };
    let exponent = 63 - expected.leading_zeros();
    4 * (exponent - MIN_EXPONENT) as usize + (expected >> (exponent - 2) & 3) as usize
}

/// Returns the expected count in the middle of a class.
const fn class_middle(class: usize) -> f64 {
    // Class 0 starts at a count of 1/1024, and each class is a quarter of a power of two wide.
    let mut middle = (4.5 + (class % 4) as f64) / 4.0 / 1024.0;
    let mut exponent = 0;
    while exponent < class / 4 {
        middle *= 2.0;
        exponent += 1;
    }
    middle
}

/// Computes `exp(-x)` from the first 60 terms of the Taylor series of `exp(x)`. It is evaluated at
/// compile time, so the result is the same on every machine.
const fn exp_neg(x: f64) -> f64 {
    let (mut sum, mut term, mut index) = (1.0, 1.0, 1);
    while index < 60 {
        term = term * x / index as f64;
        sum += term;
        index += 1;
    }
    1.0 / sum
}

/// Converts a `fraction` between 0 and 1 to a probability. The higher `observations` is, the more
/// slowly the probability adapts.
const fn probability(fraction: f64, observations: u32) -> Probability {
    Probability::new((fraction * 65_536.0) as u32, observations)
}

/// The number of coding phases, each of which has its own probabilities.
///
/// A row takes some fraction of its sub-block's remaining values, so its count in each bucket
/// follows a binomial distribution. That fraction selects the [`phase`]. In phase 0, the fraction
/// is small enough for the Poisson approximation.
pub(crate) const PHASES: usize = 3;
/// An extra phase for buckets that have always been empty. It starts from Poisson probabilities and
/// adapts separately.
pub(crate) const NEVER_OBSERVED: usize = PHASES;
/// The typical fraction `p` of each phase, and `-ln(1 - p)`.
const PHASE_FRACTIONS: [(f64, f64); PHASES + 1] =
    [(0.0, 0.0), (0.2, 0.223_144), (0.5, std::f64::consts::LN_2), (0.0, 0.0)];

/// Returns the phase of a row that has `taken` values, out of the `rest` that remain in its
/// sub-block. The phase is 0 if that fraction is below 1/8, 1 if it is below 3/8, and otherwise 2.
pub(crate) fn phase(taken: u64, rest: u64) -> usize {
    match (8 * u128::from(taken), u128::from(rest)) {
        (taken, rest) if taken < rest => 0,
        (taken, rest) if taken < 3 * rest => 1,
        _ => 2,
    }
}

/// For each phase, class and `n`, the probability that `count > n`, given that `count >= n`.
const SMALL_PROBABILITIES: [[[Probability; UNARY_COUNTS]; SMALL_CLASSES]; PHASES + 1] = {
    let mut table = [[[Probability::EVEN; UNARY_COUNTS]; SMALL_CLASSES]; PHASES + 1];
    let mut index = 0;
    while index < table.len() * SMALL_CLASSES {
        let (phase, class) = (index / SMALL_CLASSES, index % SMALL_CLASSES);
        table[phase][class] = probabilities_of(class, phase);
        index += 1;
    }
    table
};

/// The entry of [`SMALL_PROBABILITIES`] for one class and phase.
const fn probabilities_of(class: usize, phase: usize) -> [Probability; UNARY_COUNTS] {
    let expected = class_middle(class);
    let (fraction, neg_log) = PHASE_FRACTIONS[phase];
    let mut table = [Probability::EVEN; UNARY_COUNTS];
    let is_poisson = fraction == 0.0;

    // The probabilities that the count is exactly `index`, and that it is at least `index`. The
    // binomial case has `expected / fraction` trials.
    let mut exactly = exp_neg(if is_poisson { expected } else { expected / fraction * neg_log });
    let mut at_least = 1.0;
    let mut index = 0;
    while index < UNARY_COUNTS {
        let exceeds = 1.0 - exactly / at_least;
        table[index] = probability(if exceeds > 0.0 { exceeds } else { 0.0 }, 12);
        at_least = if at_least - exactly > 1e-9 { at_least - exactly } else { 1e-9 };
        let previous = index as f64;
        index += 1;
        exactly = if is_poisson {
            exactly * expected / index as f64
        } else if expected / fraction > previous {
            exactly * (expected / fraction - previous) / index as f64 * fraction / (1.0 - fraction)
        } else {
            0.0
        };
    }
    table
}

/// A bucket group with a low expected count starts with a flag for whether it has any values. If
/// the expected count is at least this, in units of 2⁻¹⁶, the flag is omitted.
pub(crate) const MIN_UNFLAGGED_COUNT: u64 = 2 << 16;
/// The number of ratios of expected counts that [`FIRST_NON_EMPTY`] distinguishes.
pub(crate) const RATIOS: usize = 40;

/// For each phase and class, the probability that a bucket group is not empty.
pub(crate) const NON_EMPTY: [[Probability; class(MIN_UNFLAGGED_COUNT) + 1]; PHASES] = {
    let mut table = [[Probability::EVEN; class(MIN_UNFLAGGED_COUNT) + 1]; PHASES];
    let mut index = 0;
    while index < PHASES * table[0].len() {
        let (phase, class) = (index / table[0].len(), index % table[0].len());
        table[phase][class] = probabilities_of(class, phase)[0];
        index += 1;
    }
    table
};

/// The probability that a bucket is the first non-empty one of its group. The outer index grows
/// with the group's expected count. The inner index is `class(rest) - class(bucket)`, where
/// `bucket` is the bucket's expected count, and `rest` is that of this and all later buckets in the
/// group. Classes are logarithmic, so the difference measures the ratio of the two counts.
pub(crate) const FIRST_NON_EMPTY: [[Probability; RATIOS]; 4] = {
    let mut table = [[Probability::EVEN; RATIOS]; 4];
    let mut index = 0;
    while index < 4 * RATIOS {
        let ratio = class_middle(0) / class_middle(index % RATIOS);
        table[index / RATIOS][index % RATIOS] =
            probability(if ratio < 0.98 { ratio } else { 0.98 }, 4);
        index += 1;
    }
    table
};

/// The adaptive probabilities for counts.
#[derive(Clone, Debug)]
pub(crate) struct CountModel {
    /// For a small expectation: the unary decisions. See [`SMALL_PROBABILITIES`].
    small: [[[Probability; UNARY_COUNTS]; SMALL_CLASSES]; PHASES + 1],
    /// Codes the part of a count that exceeds the unary range.
    escaped: NumberModel,
    /// For a large expectation: the bit length of the count's distance from it, by phase and class.
    large: [[[Probability; 24]; LARGE_CLASSES]; PHASES + 1],
    /// The two bits after the leading 1 bit of that distance, by bit length.
    top_bits: [[Probability; 3]; 65],
}

impl CountModel {
    pub(crate) fn new() -> CountModel {
        CountModel {
            small: SMALL_PROBABILITIES,
            escaped: NumberModel::NEW,
            large: [[[Probability::EVEN; 24]; LARGE_CLASSES]; PHASES + 1],
            top_bits: [[Probability::EVEN; 3]; 65],
        }
    }

    /// Codes a count that lies in `range`. `expected` is in units of 2⁻¹⁶. `phase` is a result of
    /// [`phase`], or [`NEVER_OBSERVED`].
    pub(crate) fn code(
        &mut self,
        coder: &mut impl Coder,
        phase: usize,
        expected: u64,
        range: RangeInclusive<u64>,
        count: u64,
    ) -> u64 {
        let (min, max) = range.into_inner();
        let class = class(expected);
        if class >= SMALL_CLASSES {
            let predicted = (expected >> 16) as i64;
            let offset = zigzag((count as i64).wrapping_sub(predicted));
            let large_class = (class - SMALL_CLASSES).min(LARGE_CLASSES - 1);
            let probabilities = &mut self.large[phase][large_class];
            let length = code_length(coder, probabilities, offset);
            let offset = code_mantissa(coder, &mut self.top_bits[length as usize], length, offset);
            let count = predicted.wrapping_add(unzigzag(offset)).max(0) as u64;
            return count.clamp(min, max);
        }

        let unary_end = (UNARY_COUNTS as u64).min(max);
        let probabilities = &mut self.small[phase][class];
        for index in min..unary_end {
            if !coder.bit(&mut probabilities[index as usize], count > index) {
                return index;
            }
        }

        let lower_bound = min.max(unary_end);
        if lower_bound == max {
            return max;
        }
        let excess = self.escaped.code(coder, count.wrapping_sub(lower_bound));
        lower_bound.saturating_add(excess).min(max)
    }
}
