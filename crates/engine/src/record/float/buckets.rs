//! Decides where a float histogram counts a value: in its HDR buckets as a whole number, or else in
//! its [cells](tachometer_model::histogram::float).

use super::bounds::Bounds;
use crate::{Definition, Unit};
use tachometer_kernel::sync::fork_lock::ForkLock;
use tachometer_model::definition::{DefinitionExt as _, to_recorded_unit};
use tachometer_support::map::{Map, new_map};

/// Rounding may change a value by this fraction. HDR buckets are 0.8 % wide, so the total error of a
/// quantile is at most 1 %.
const MAX_ROUNDING: f64 = 1.0 / 512.0;
/// A value that is within this fraction of a whole number counts as that number in the sum. The
/// difference comes from the conversion of a duration to a float, and is what two additions of
/// floats may lose.
const NEGLIGIBLE: f64 = 2.0 * f64::EPSILON;

/// Adding this to a smaller float leaves the nearest whole number in the low bits of the result.
const ROUNDER: f64 = (1_u64 << 52) as f64;
/// The whole numbers below this are far enough apart for a float to tell which one it stands for.
const QUICK_LIMIT: u64 = 1 << 49;

/// What all series of a float histogram have in common.
// Most observations read only the first two fields, which share a cache line.
#[derive(Debug)]
#[repr(C, align(64))]
pub(crate) struct ExactBuckets {
    /// The factor that converts a value to `unit`, such as 10⁹.
    pub(crate) scale: f64,
    /// A [bit](bit_of) for each whole number that a bound rounds to. Rounding keeps the order of
    /// values, so any other whole number is on the same side of each bound as its value.
    near_bounds: [u64; 4],
    pub(crate) bounds: Bounds,
    /// The lowest whole number of each bucket, and then `u64::MAX`.
    starts: Box<[u64]>,
    /// The unit of the HDR buckets.
    pub(crate) unit: Unit,
}

/// The whole number with which HDR buckets count a value.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Rounded {
    pub(crate) whole: u64,
    /// Whether the sum needs nothing but `whole`.
    pub(crate) is_exact: bool,
}

impl Rounded {
    #[inline(always)]
    fn of(exact: f64, whole: u64) -> Rounded {
        Rounded { whole, is_exact: (exact - whole as f64).abs() <= exact * NEGLIGIBLE }
    }
}

impl ExactBuckets {
    /// Creates the buckets with the ascending `bounds`, for HDR buckets of `unit`.
    pub(crate) fn new(bounds: &[f64], unit: Unit) -> ExactBuckets {
        let start_above = |&bound: &f64| match bound {
            ..0.0 => 0,
            _ => to_recorded_unit(bound, unit).saturating_add(1),
        };
        let starts = [0].into_iter().chain(bounds.iter().map(start_above)).chain([u64::MAX]);
        let scale = unit.divisor() as f64;
        let mut near_bounds = [0; 4];
        for bound in bounds {
            let (word, bit) = bit_of((bound * scale).round() as u64);
            near_bounds[word] |= bit;
        }
        let starts = starts.collect();
        ExactBuckets { scale, near_bounds, bounds: Bounds::new(bounds), starts, unit }
    }

    /// Returns the buckets of a float histogram. They are stored once for each distinct list of
    /// bounds and unit, and never freed.
    pub(crate) fn of(definition: &Definition) -> &'static ExactBuckets {
        // Keyed by the address and the length of the bounds, which are `'static`, and by the scale.
        static ALL: ForkLock<Map<(usize, usize, u64), &'static ExactBuckets>> =
            ForkLock::new(new_map());
        let (bounds, unit) = (definition.bounds(), definition.unit);
        let key = (bounds.as_ptr().addr(), bounds.len(), unit.divisor());
        ALL.lock().entry(key).or_insert_with(|| Box::leak(Box::new(Self::new(bounds, unit))))
    }

    /// Returns the upper bounds, without `+Inf`.
    #[inline]
    pub(crate) fn bounds(&self) -> &[f64] {
        self.bounds.as_slice()
    }

    /// Returns the distance from the first cell to the one that counts `value`.
    #[inline(always)]
    pub(crate) fn cell_of(&self, value: f64) -> u32 {
        self.bounds.bucket(value) as u32 + 1
    }

    /// Returns the result of [`ExactBuckets::round`], if that is exact and takes no search of the
    /// bounds. This is the case for nearly all durations and integers.
    #[inline(always)]
    pub(crate) fn round_quickly(&self, value: f64) -> Option<u64> {
        let exact = value * self.scale;
        let shifted = exact + ROUNDER;
        let (whole, nearest) =
            (shifted.to_bits().wrapping_sub(ROUNDER.to_bits()), shifted - ROUNDER);
        // A bound includes a whole number if it includes that quotient. Both tests are made, because
        // a branch between them would be hard to predict.
        let is_in_bucket = !self.may_be_bound(whole) | (nearest / self.scale == value);
        let is_exact = (exact - nearest).abs() <= exact * NEGLIGIBLE;
        (whole < QUICK_LIMIT && is_exact && is_in_bucket).then_some(whole)
    }

    /// Returns the nearest whole number of `unit` that is in the bucket of `value`. Returns `None` if
    /// there is none within [`MAX_ROUNDING`].
    #[inline(always)]
    pub(crate) fn round(&self, value: f64) -> Option<Rounded> {
        let exact = value * self.scale;
        match round(exact) {
            Some(whole) if whole < QUICK_LIMIT && !self.may_be_bound(whole) => {
                Some(Rounded::of(exact, whole))
            }
            _ => self.search_and_round(value),
        }
    }

    #[cold]
    #[inline(never)]
    fn search_and_round(&self, value: f64) -> Option<Rounded> {
        self.round_in(self.bounds.bucket(value), value)
    }

    /// Returns `false` if no bound rounds to `whole`.
    #[inline(always)]
    fn may_be_bound(&self, whole: u64) -> bool {
        let (word, bit) = bit_of(whole);
        self.near_bounds[word] & bit != 0
    }

    /// Like [`ExactBuckets::round`], for a value whose `bucket` is known.
    #[inline(always)]
    pub(crate) fn round_in(&self, bucket: usize, value: f64) -> Option<Rounded> {
        let exact = value * self.scale;
        let mut whole = round(exact)?;
        // So large a product is rounded, which would give a sum of integers a fraction.
        if whole >> f64::MANTISSA_DIGITS != 0 && value.fract() == 0.0 {
            whole = value as u64 * self.unit.divisor();
        }
        let &[start, end] = self.starts.get(bucket..)?.first_chunk()?;
        if !(start..end).contains(&whole) {
            whole = round_into(exact, whole, start, end)?;
        }
        Some(Rounded::of(exact, whole))
    }
}

/// Returns the word and the bit of `whole` in [`ExactBuckets::near_bounds`].
#[inline(always)]
fn bit_of(whole: u64) -> (usize, u64) {
    // Fibonacci hashing: the multiplier is 2⁶⁴ divided by the golden ratio.
    let index = whole.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 56;
    ((index / 64) as usize, 1 << (index % 64))
}

/// Rounds `exact` to the nearest whole number below 2⁶³, unless that is more than [`MAX_ROUNDING`]
/// away.
#[inline(always)]
fn round(exact: f64) -> Option<u64> {
    // Rounding changes a value by at most 0.5, so values of at least 2⁸ are always accurate enough.
    // They are rounded in integers, because each float constant would be another cache line to load.
    let bits = exact.to_bits();
    // The sign bit makes the exponent of a negative value too large.
    let exponent = (bits >> 52).wrapping_sub(1023);
    if !(8..63).contains(&exponent) {
        return round_small(exact);
    }
    let doubled = (bits << 11 | 1 << 63) >> (62 - exponent);
    Some(doubled.div_ceil(2))
}

/// Like [`round`], for a value that is not between 2⁸ and 2⁶³.
#[cold]
#[inline(never)]
fn round_small(exact: f64) -> Option<u64> {
    Some((exact + 0.5) as u64).filter(|&whole| exact < 256.0 && is_close(whole, exact))
}

/// Moves `nearest` into `start..end`, if the result is still close to `exact`.
#[cold]
#[inline(never)]
fn round_into(exact: f64, nearest: u64, start: u64, end: u64) -> Option<u64> {
    (start < end).then(|| nearest.clamp(start, end - 1)).filter(|&whole| is_close(whole, exact))
}

fn is_close(whole: u64, exact: f64) -> bool {
    (whole as f64 - exact).abs() <= exact * MAX_ROUNDING
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn whole(buckets: &ExactBuckets, value: f64) -> Option<u64> {
        let rounded = buckets.round(value);
        assert_eq!(rounded, buckets.search_and_round(value), "{value}");
        if let Some(whole) = buckets.round_quickly(value) {
            assert_eq!(rounded, Some(Rounded { whole, is_exact: true }), "{value}");
        }
        rounded.map(|rounded| rounded.whole)
    }

    #[test]
    fn the_hdr_histogram_takes_only_values_that_it_can_represent() {
        let buckets = ExactBuckets::new(&[], Unit::Billionths);
        let converted = [0.0, -0.0, 37e-9, 0.49, 9e9].map(|value| whole(&buckets, value).unwrap());
        assert_eq!(converted, [0, 0, 37, 490_000_000, 9_000_000_000_000_000_000]);
        // These values are negative, too small to round accurately, too large, or not finite.
        for value in [-1e-12, -3.0, 1e-12, 1.5e-9, 1e10, f64::INFINITY, f64::NAN] {
            assert_eq!(whole(&buckets, value), None, "{value}");
        }
    }

    #[test]
    fn values_of_every_magnitude_are_rounded_to_the_nearest_whole_number() {
        let buckets = ExactBuckets::new(&[], Unit::None);
        for power in (0..66).map(|exponent| 2_f64.powi(exponent)) {
            for base in [power, power + 0.5, power * 1.37, power * 1.5] {
                for value in [base.next_down(), base, base.next_up()] {
                    let nearest = value.round();
                    let fits = (nearest - value).abs() <= value / 512.0 && value < 2_f64.powi(63);
                    assert_eq!(whole(&buckets, value), fits.then_some(nearest as u64), "{value}");
                    assert_eq!(whole(&buckets, -value), None, "-{value}");
                }
            }
        }
    }

    #[test]
    fn only_a_fraction_of_the_unit_is_left_for_the_sum() {
        let buckets = ExactBuckets::new(&[], Unit::Nanoseconds);
        for nanos in (0..80_000_u64).map(|n| n * n * n) {
            let duration = std::time::Duration::from_nanos(nanos);
            for seconds in [duration.as_secs_f64(), nanos as f64 * 1e-9] {
                assert_eq!(buckets.round(seconds), Some(Rounded { whole: nanos, is_exact: true }));
                assert_eq!(buckets.round_quickly(seconds), Some(nanos));
            }
        }
        assert_eq!(buckets.round(1.0 / 3.0), Some(Rounded { whole: 333_333_333, is_exact: false }));
    }

    proptest! {
        #[test]
        fn a_whole_number_is_on_the_same_side_of_each_bound_as_its_value(
            base in prop_oneof![-1.0..1.0, (-30.0..35.0).prop_map(f64::exp2), (0..9_999).prop_map(|n| f64::from(n) / 1e3), (0..9_999).prop_map(|n| f64::from(n) / 2.0)],
            steps in prop::collection::vec(prop_oneof![Just(0.0), 0.0..3e-9, 0.0..1.0], 1..6),
            unit in prop_oneof![Just(Unit::None), Just(Unit::Billionths)],
        ) {
            let mut bounds: Vec<f64> = vec![base];
            for step in steps {
                bounds.push((bounds[bounds.len() - 1] + step).next_up());
            }
            let buckets = ExactBuckets::new(&bounds, unit);
            let near = |&it: &f64| [it - 4e-10, it.next_down(), it, it.next_up(), it + 4e-10];
            for value in bounds.iter().flat_map(near) {
                let Some(whole) = whole(&buckets, value) else { continue };
                for &bound in &bounds {
                    let is_counted = bound >= 0.0 && whole <= to_recorded_unit(bound, unit);
                    prop_assert_eq!(is_counted, value <= bound, "{} at {}", value, bound);
                }
            }
        }
    }
}
