//! Converts the floats of other libraries to the integers of a histogram.

use super::sanitize::sanitize_metric_name;
use tachometer_engine::Unit;

/// How a caller's float values are converted to the integers that a histogram records.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Conversion {
    /// The unit of the recorded integers.
    pub(crate) unit: Unit,
    /// The factor from the caller's values to the recorded integers, such as 1e9 from seconds to
    /// nanoseconds.
    pub(crate) scale: f64,
    /// The largest share of a value that rounding may change.
    pub(crate) tolerance: f64,
}

/// The largest share of a value that rounding may change, where fractions are expected. Together
/// with the width of a bucket, that keeps quantiles within 1 %.
const TOLERANCE: f64 = 1.0 / 512.0;

impl Conversion {
    /// For whole numbers.
    pub(crate) const INTEGERS: Conversion =
        Conversion { unit: Unit::None, scale: 1.0, tolerance: 0.0 };
    /// For fractional values. They are recorded in billionths, so a `u64` holds up to 18 billion.
    pub(crate) const BILLIONTHS: Conversion =
        Conversion { unit: Unit::Billionths, scale: 1e9, tolerance: TOLERANCE };

    /// For durations. `nanoseconds` is the length of the caller's unit, such as 1e6 for
    /// milliseconds.
    pub(crate) const fn time(nanoseconds: f64) -> Conversion {
        Conversion { unit: Unit::Nanoseconds, scale: nanoseconds, tolerance: TOLERANCE }
    }

    /// For sizes. `bytes` is the size of the caller's unit, such as 1024 for kibibytes.
    pub(crate) const fn size(bytes: f64) -> Conversion {
        // A size in a larger unit has often been rounded, and is then no whole number of bytes.
        Conversion {
            unit: Unit::Bytes,
            scale: bytes,
            tolerance: if bytes > 1.0 { TOLERANCE } else { 0.0 },
        }
    }

    /// Infers the conversion from the suffix of `name`. Returns `fallback` for other suffixes.
    pub(crate) fn from_name(name: &str, fallback: Conversion) -> Conversion {
        match sanitize_metric_name(name) {
            name if name.ends_with("_seconds") => Conversion::time(1e9),
            name if name.ends_with("_bytes") => Conversion::size(1.0),
            // Nanosecond values are too large for `BILLIONTHS`, and have no meaningful fractions.
            name if name.ends_with("_ns") || name.ends_with("_nanoseconds") => {
                Conversion { tolerance: TOLERANCE, ..Conversion::INTEGERS }
            }
            _ => fallback,
        }
    }

    /// Converts `value` to the exported unit, such as seconds.
    pub(crate) fn to_exported(self, value: f64) -> f64 {
        value / (self.unit.divisor() as f64 / self.scale)
    }

    /// Like `to_exported`, but keeps the decimal digits, which show in the label `le`. A division
    /// would turn 1.1 ms into 0.0011000000000000001 s.
    pub(crate) fn to_exported_bound(self, bound: f64) -> f64 {
        let divisor = self.unit.divisor() as f64 / self.scale;
        let shifted = || {
            let text = format!("{bound:e}");
            let (digits, exponent) = text.split_once('e')?;
            let exponent = exponent.parse::<i32>().ok()? - divisor.log10().round() as i32;
            format!("{digits}e{exponent}").parse().ok()
        };
        // Only units of time have such a divisor, which is a power of ten.
        (divisor > 1.0).then(shifted).flatten().unwrap_or(bound / divisor)
    }

    /// Scales `value` and rounds it to the nearest integer. Returns `None` if that is not a `u64`,
    /// or is beyond the tolerance.
    #[inline]
    pub(crate) fn to_integer(self, value: f64) -> Option<u64> {
        const TWO_POW_64: f64 = 18_446_744_073_709_551_616.0;
        self.to_integer_fast(value).or_else(|| {
            let scaled = value * self.scale;
            ((0.0..TWO_POW_64).contains(&scaled) && scaled.fract() == 0.0).then_some(scaled as u64)
        })
    }

    /// Like `to_integer`, but returns `None` unless the result is below 2⁵².
    #[inline(always)]
    pub(crate) fn to_integer_fast(self, value: f64) -> Option<u64> {
        /// Floats of at least this magnitude are whole numbers, so adding this constant rounds to
        /// the nearest integer, with ties to even.
        const TWO_POW_52: f64 = (1_u64 << 52) as f64;
        let scaled = value * self.scale;
        // Positive floats are ordered like their bits. Negative, infinite and NaN values have
        // larger bit patterns than any finite positive value.
        let is_in_range = scaled.to_bits() < TWO_POW_52.to_bits();
        // Between 2⁵² and 2⁵³, consecutive bit patterns are consecutive integers. Subtracting the
        // bits of 2⁵² therefore leaves the rounded value.
        let biased = scaled + TWO_POW_52;
        (is_in_range && (biased - TWO_POW_52 - scaled).abs() <= scaled * self.tolerance)
            .then(|| biased.to_bits() - TWO_POW_52.to_bits())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_round_to_nearest_with_ties_to_even() {
        let two_pow_52 = (1_u64 << 52) as f64;
        let boundaries = [
            -0.0,
            0.0,
            0.4,
            0.5,
            0.6,
            1.5,
            2.5,
            12.6,
            300.5,
            301.5,
            two_pow_52 - 0.5,
            two_pow_52 - 1.0,
            two_pow_52,
            two_pow_52 + 1.0,
        ];
        // One value of each magnitude. The factor is arbitrary, and only provides a fraction.
        let magnitudes = (0..64).map(|bits| 1.371_828 * 2_f64.powi(bits));
        for value in boundaries.into_iter().chain(magnitudes) {
            let expected = value.round_ties_even() as u64;
            let is_close = (expected as f64 - value).abs() <= value / 512.0;
            let converted = Conversion::time(1.0).to_integer(value);
            assert_eq!(converted, is_close.then_some(expected), "{value}");
        }
    }
}
