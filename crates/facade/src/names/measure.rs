//! Converts the floats of other libraries to the integers of a histogram.

use super::clean_name;
use tachometer_engine::Unit;

/// How a histogram of floats is recorded in integers.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Measure {
    pub(crate) unit: Unit,
    /// How many recorded units one of the caller's has.
    pub(crate) scale: f64,
}

impl Measure {
    /// For whole numbers.
    pub(crate) const PLAIN: Measure = Measure { unit: Unit::None, scale: 1.0 };
    /// For what may have fractions, up to 18 billion.
    pub(crate) const FRACTION: Measure = Measure { unit: Unit::Billionths, scale: 1e9 };

    /// For durations in units of so many nanoseconds.
    pub(crate) const fn time(nanoseconds: f64) -> Measure {
        Measure { unit: Unit::Nanoseconds, scale: nanoseconds }
    }

    /// For sizes in units of so many bytes.
    pub(crate) const fn size(bytes: f64) -> Measure {
        Measure { unit: Unit::Bytes, scale: bytes }
    }

    /// What the ending of a name tells, else `otherwise`.
    pub(crate) fn of(name: &str, otherwise: Measure) -> Measure {
        match clean_name(name, true) {
            name if name.ends_with("_seconds") => Measure::time(1e9),
            name if name.ends_with("_bytes") => Measure::size(1.0),
            // Their large numbers matter, and not their fractions.
            name if name.ends_with("_ns") || name.ends_with("_nanoseconds") => Measure::PLAIN,
            _ => otherwise,
        }
    }

    /// `value` in recorded units, to the nearest. `None` if it is negative, infinite or NaN, or too large for its unit; whole numbers are
    /// at most 2⁶⁴ - 1.
    #[inline]
    pub(crate) fn recorded(self, value: f64) -> Option<u64> {
        const END: f64 = 18_446_744_073_709_551_616.0;
        self.usual(value).or_else(|| {
            let scaled = value * self.scale;
            // The cast saturates, which is only right for the caller's own unit.
            let fits = scaled < END || scaled == value;
            ((0.0..f64::INFINITY).contains(&value) && fits).then_some(scaled as u64)
        })
    }

    /// As `recorded`, for what gives less than 2⁵².
    #[inline(always)]
    pub(crate) fn usual(self, value: f64) -> Option<u64> {
        /// From here on floats are whole numbers, so that adding this rounds to the nearest, ties to the even.
        const WHOLE: f64 = (1_u64 << 52) as f64;
        let scaled = value * self.scale;
        // Bits of floats are in the order of the floats; those of negative, infinite and NaN are above all others.
        let usual = scaled.to_bits() < WHOLE.to_bits();
        usual.then(|| (scaled + WHOLE).to_bits() - WHOLE.to_bits())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_rounded_to_the_nearest_and_ties_to_the_even() {
        let whole = (1_u64 << 52) as f64;
        let near = [
            -0.0,
            0.0,
            0.4,
            0.5,
            0.6,
            1.5,
            2.5,
            12.6,
            whole - 0.5,
            whole - 1.0,
            whole,
            whole + 1.0,
        ];
        let far = (0..64).map(|bits| 1.371_828 * 2_f64.powi(bits));
        for value in near.into_iter().chain(far) {
            let expected = value.round_ties_even() as u64;
            assert_eq!(Measure::PLAIN.recorded(value), Some(expected), "{value}");
        }
    }
}
