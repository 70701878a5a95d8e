//! The statistics that represent a histogram in formats without a histogram type: the sum, the
//! extremes (minimum and maximum) and selected quantiles.

use crate::number;
use tachometer_engine::columns::HistogramExt as _;
use tachometer_engine::{Error, HistogramSnapshot};

use crate::limits::MAX_QUANTILES;

/// Implements `new` and `quantiles` for an encoder. `$name` is the name that the encoder gives to
/// the quantile 0.999, for use in the documentation.
macro_rules! with_quantiles {
    ($encoder:ident, $name:literal) => {
        impl $encoder {
            /// Creates an encoder with the default settings.
            #[inline]
            pub fn new() -> Self {
                Self::default()
            }

            #[doc = concat!("Sets the quantiles to export per histogram, from 0 to 1. 0.999 becomes `", $name, "`.")]
            ///
            /// # Errors
            ///
            /// Returns an error if a quantile is outside the range 0 to 1 or is listed twice, or if
            /// there are more than [`MAX_QUANTILES`](crate::limits::MAX_QUANTILES).
            #[inline]
            pub fn quantiles(mut self, quantiles: &[f64]) -> Result<Self, tachometer_engine::Error> {
                self.quantiles = $crate::quantiles::Quantiles::new(quantiles)?;
                Ok(self)
            }
        }
    };
}
pub(crate) use with_quantiles;

/// Quantiles with their names, in the order in which they were given.
#[derive(Clone, Debug)]
pub(crate) struct Quantiles(Vec<(f64, String)>);

impl Default for Quantiles {
    /// p50, p90, p99 and p999.
    #[inline]
    fn default() -> Self {
        Quantiles([0.5, 0.9, 0.99, 0.999].map(|q| (q, quantile_name(q))).to_vec())
    }
}

impl Quantiles {
    /// Names the quantiles in `list`. Fails if there are too many, or one is invalid or repeated.
    #[inline]
    pub(crate) fn new(list: &[f64]) -> Result<Self, Error> {
        let invalid = |reason| Err(Error::InvalidSetting { setting: "quantiles", reason });
        if list.len() > MAX_QUANTILES {
            return invalid(format!(
                "there are {} quantiles, but the limit is {MAX_QUANTILES}",
                list.len()
            ));
        }

        let mut quantiles = Vec::with_capacity(list.len());
        for &q in list {
            if !(0.0..=1.0).contains(&q) {
                return invalid(format!("{q} is outside the range 0 to 1; the median is 0.5"));
            }
            let name = quantile_name(q);
            if quantiles.iter().any(|(_, other)| *other == name) {
                return invalid(format!("{q} is listed twice"));
            }
            quantiles.push((q, name));
        }
        Ok(Quantiles(quantiles))
    }

    /// Calls `write` with the name and value of the sum, the extremes and the quantiles. Extremes
    /// and quantiles cover the values since `earlier`. They are omitted if there are no such
    /// values, or if some values of a float histogram are missing from its HDR buckets.
    #[inline]
    pub(crate) fn write_statistics(
        &self,
        histogram: &HistogramSnapshot,
        earlier: Option<&HistogramSnapshot>,
        mut write: impl FnMut(&str, Statistic),
    ) {
        let divisor = histogram.unit().divisor();
        match histogram.explicit() {
            Some(explicit) => write("sum", Statistic::Float(explicit.sum())),
            None => write("sum", Statistic::Fraction(histogram.sum(), divisor)),
        }

        // If both snapshots point to the same histogram, no values were recorded between them.
        if earlier.is_some_and(|earlier| std::ptr::eq(earlier, histogram)) {
            return;
        }
        let delta = earlier.and_then(|earlier| histogram.since(earlier).ok());
        let histogram = delta.as_ref().unwrap_or(histogram);
        if !histogram.is_hdr_complete() {
            return;
        }
        let extremes = [("min", histogram.min()), ("max", histogram.max())];
        let quantiles = self.0.iter().map(|(q, name)| (&**name, histogram.quantile(*q)));
        for (name, value) in extremes.into_iter().chain(quantiles) {
            if let Some(value) = value {
                write(name, Statistic::Fraction(value.into(), divisor));
            }
        }
    }
}

/// A number that describes a histogram, in the exported unit.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Statistic {
    /// A value in the recorded unit, and the divisor that converts it to the exported unit.
    Fraction(u128, u64),
    Float(f64),
}

impl Statistic {
    #[inline]
    pub(crate) fn count(count: u64) -> Statistic {
        Statistic::Fraction(count.into(), 1)
    }

    #[inline]
    pub(crate) fn is_finite(self) -> bool {
        !matches!(self, Statistic::Float(value) if !value.is_finite())
    }

    #[inline]
    pub(crate) fn write(self, out: &mut Vec<u8>) {
        match self {
            Statistic::Fraction(value, divisor) => number::write_decimal(out, value, divisor),
            Statistic::Float(value) if value.is_finite() => number::write_float(out, value),
            Statistic::Float(value) => {
                out.extend_from_slice(number::non_finite_text(value).as_bytes())
            }
        }
    }
}

/// Returns the name of a quantile, such as `p50`, `p05` or `p999`. The extremes are `p0` and
/// `p100`.
#[inline]
fn quantile_name(q: f64) -> String {
    match q {
        0.0 => "p0".to_owned(),
        1.0 => "p100".to_owned(),
        _ => format!("p{:0<2}", q.to_string().trim_start_matches("0.")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_have_conventional_names() {
        let names =
            [0.0, 0.01, 0.05, 0.1, 0.5, 0.9, 0.95, 0.99, 0.999, 0.9999, 1.0].map(quantile_name);
        let expected =
            ["p0", "p01", "p05", "p10", "p50", "p90", "p95", "p99", "p999", "p9999", "p100"];
        assert_eq!(names, expected);
    }
}
