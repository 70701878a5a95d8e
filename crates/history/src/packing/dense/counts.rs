//! Codes the count of a bucket, given its expected count.
//!
//! A small count is a series of binary decisions, whose probabilities start from a Poisson
//! distribution. A large count is coded as its distance from the expectation. All probabilities
//! adapt.

use crate::packing::bits::{unzigzag, zigzag};
use crate::packing::dense::range::{Coder, Numbers, Probability, length, mantissa};

/// The smallest expected count is 2 to this power, in units of 2⁻¹⁶. That is a count of 2⁻¹⁰, and
/// lower expectations are rounded up to it.
const MIN_EXPONENT: u32 = 6;
/// The number of classes of small expectations: four per power of two, up to an expectation of six.
const SMALL: usize = 50;
/// The number of classes of large expectations, up to 2¹².
const LARGE: usize = 36;
/// Counts below this are coded in unary.
const UNARY_COUNTS: usize = 14;

/// Returns the *class* of an expected count, given in units of 2⁻¹⁶. Each power of two is divided
/// into four classes, and counts of one class share their probabilities.
pub(crate) const fn class(expected: u64) -> usize {
    let expected = if expected >> MIN_EXPONENT == 0 { 1 << MIN_EXPONENT } else { expected };
    let exponent = 63 - expected.leading_zeros();
    4 * (exponent - MIN_EXPONENT) as usize + (expected >> (exponent - 2) & 3) as usize
}

/// Returns the expected count in the middle of a class.
const fn middle(class: usize) -> f64 {
    let mut middle = (4.5 + (class % 4) as f64) / 4.0 / 1024.0;
    let mut exponent = 0;
    while exponent < class / 4 {
        middle *= 2.0;
        exponent += 1;
    }
    middle
}

/// Computes `exp(-x)`. It is evaluated at compile time, so the result is the same on every machine.
const fn exp_neg(x: f64) -> f64 {
    let (mut sum, mut term, mut index) = (1.0, 1.0, 1);
    while index < 60 {
        term = term * x / index as f64;
        sum += term;
        index += 1;
    }
    1.0 / sum
}

const fn probability(fraction: f64, observations: u32) -> Probability {
    Probability::of((fraction * 65_536.0) as u32, observations)
}

/// The number of *phases*. A row takes some fraction of its segment's remaining values, so its
/// count in each bucket follows a binomial distribution. The phase classifies that fraction. In the
/// first phase, the fraction is small enough for the Poisson approximation.
pub(crate) const PHASES: usize = 3;
/// An extra phase for buckets that have always been empty. It starts from Poisson probabilities and
/// adapts separately.
pub(crate) const ALWAYS_EMPTY: usize = PHASES;
/// The typical fraction `p` of each phase, and `-ln(1 - p)`.
const PHASE_FRACTIONS: [(f64, f64); PHASES + 1] =
    [(0.0, 0.0), (0.2, 0.223_144), (0.5, std::f64::consts::LN_2), (0.0, 0.0)];

/// The phase for taking `wanted` of the `rest` remaining values.
pub(crate) fn phase(wanted: u64, rest: u64) -> usize {
    match (8 * u128::from(wanted), u128::from(rest)) {
        (wanted, rest) if wanted < rest => 0,
        (wanted, rest) if wanted < 3 * rest => 1,
        _ => 2,
    }
}

/// For each phase, class and `n`, the probability that a count of at least `n` exceeds `n`.
const SMALL_PROBABILITIES: [[[Probability; UNARY_COUNTS]; SMALL]; PHASES + 1] = {
    let mut all = [[[Probability::EVEN; UNARY_COUNTS]; SMALL]; PHASES + 1];
    let mut index = 0;
    while index < all.len() * SMALL {
        all[index / SMALL][index % SMALL] =
            probabilities_of(middle(index % SMALL), PHASE_FRACTIONS[index / SMALL]);
        index += 1;
    }
    all
};

/// The entry of [`SMALL_PROBABILITIES`] for one expectation and phase.
const fn probabilities_of(
    expected: f64,
    (fraction, neg_log): (f64, f64),
) -> [Probability; UNARY_COUNTS] {
    let mut all = [Probability::EVEN; UNARY_COUNTS];
    let poisson = fraction == 0.0;
    let exactly = exp_neg(if poisson { expected } else { expected / fraction * neg_log });
    // The probabilities that the count is exactly `index`, and that it is at least `index`.
    let (mut index, mut exactly, mut at_least) = (0, exactly, 1.0);
    while index < UNARY_COUNTS {
        let more = 1.0 - exactly / at_least;
        all[index] = probability(if more > 0.0 { more } else { 0.0 }, 12);
        at_least = if at_least - exactly > 1e-9 { at_least - exactly } else { 1e-9 };
        let last = index as f64;
        index += 1;
        exactly = if poisson {
            exactly * expected / index as f64
        } else if expected / fraction > last {
            exactly * (expected / fraction - last) / index as f64 * fraction / (1.0 - fraction)
        } else {
            0.0
        };
    }
    all
}

/// A stretch whose expected count is at least this, in units of 2⁻¹⁶, is coded without a flag that
/// tells whether it is empty.
pub(crate) const MIN_UNFLAGGED_COUNT: u64 = 2 << 16;
/// The number of classes in [`FIRST_NON_EMPTY`].
pub(crate) const RATIOS: usize = 40;

/// For each phase and class, the probability that a stretch is not empty.
pub(crate) const NON_EMPTY: [[Probability; class(MIN_UNFLAGGED_COUNT) + 1]; PHASES] = {
    let mut all = [[Probability::EVEN; class(MIN_UNFLAGGED_COUNT) + 1]; PHASES];
    let mut index = 0;
    while index < PHASES * all[0].len() {
        let class = index % all[0].len();
        all[index / all[0].len()][class] =
            probabilities_of(middle(class), PHASE_FRACTIONS[index / all[0].len()])[0];
        index += 1;
    }
    all
};

/// The probability that a bucket is the first non-empty one of its stretch. The outer index grows
/// with the stretch's expected count. The inner index is the difference between the bucket's class
/// and that of the rest of the stretch.
pub(crate) const FIRST_NON_EMPTY: [[Probability; RATIOS]; 4] = {
    let mut all = [[Probability::EVEN; RATIOS]; 4];
    let mut index = 0;
    while index < 4 * RATIOS {
        let ratio = middle(0) / middle(index % RATIOS);
        all[index / RATIOS][index % RATIOS] =
            probability(if ratio < 0.98 { ratio } else { 0.98 }, 4);
        index += 1;
    }
    all
};

/// The adaptive probabilities for counts.
#[derive(Clone, Debug)]
pub(crate) struct Counts {
    small: [[[Probability; UNARY_COUNTS]; SMALL]; PHASES + 1],
    /// Codes the part of a count that exceeds the unary range.
    escaped: Numbers,
    /// For a large count: the bit length of its distance from the expectation, by phase and class.
    large: [[[Probability; 24]; LARGE]; PHASES + 1],
    /// The two bits after the leading one of that distance, by bit length.
    heads: [[Probability; 3]; 65],
}

impl Counts {
    pub(crate) fn new() -> Counts {
        Counts {
            small: SMALL_PROBABILITIES,
            escaped: Numbers::NEW,
            large: [[[Probability::EVEN; 24]; LARGE]; PHASES + 1],
            heads: [[Probability::EVEN; 3]; 65],
        }
    }

    /// Codes a count in `least..=most`. `expected` is in units of 2⁻¹⁶, and `phase` may be
    /// [`ALWAYS_EMPTY`].
    pub(crate) fn code(
        &mut self,
        coder: &mut impl Coder,
        phase: usize,
        expected: u64,
        (least, most): (u64, u64),
        count: u64,
    ) -> u64 {
        let class = class(expected);
        if class >= SMALL {
            let predicted = (expected >> 16) as i64;
            let offset = zigzag((count as i64).wrapping_sub(predicted));
            let probabilities = &mut self.large[phase][(class - SMALL).min(LARGE - 1)];
            let length = length(coder, probabilities, offset);
            let offset = mantissa(coder, &mut self.heads[length as usize], length, offset);
            let count = predicted.wrapping_add(unzigzag(offset)).max(0) as u64;
            return count.clamp(least, most);
        }
        let decided = (UNARY_COUNTS as u64).min(most);
        let probabilities = &mut self.small[phase][class];
        for index in least..decided {
            if !coder.bit(&mut probabilities[index as usize], count > index) {
                return index;
            }
        }
        let lower_bound = least.max(decided);
        if lower_bound == most {
            return most;
        }
        let more = self.escaped.code(coder, count.wrapping_sub(lower_bound));
        lower_bound.saturating_add(more).min(most)
    }
}
