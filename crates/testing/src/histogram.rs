//! Assertions on what a histogram recorded.

use super::accuracy::Workload;
use super::diff::sum_text;
use std::fmt::Debug;
use std::ops::RangeBounds;
use tachometer_engine::HistogramSnapshot;
use tachometer_engine::columns::{HistogramExt as _, shape_of};

/// The values that a histogram recorded between two snapshots. Returned by
/// [`Recorded::assert_histogram`](super::Recorded::assert_histogram).
///
/// An expected integer is in the recorded unit, such as nanoseconds, bytes or items. An expected
/// float is in the exported unit, which is what a float histogram takes. Each assertion returns
/// `self`, so that assertions can be chained.
///
/// A float histogram counts some values, such as negative ones, only in its explicit buckets. If it
/// has recorded such a value, assertions on the minimum, maximum and quantiles fail. Check
/// [`HistogramSnapshot::explicit`] instead.
#[derive(Clone, Debug)]
pub struct RecordedHistogram {
    /// The name and labels of the series, for failure messages.
    pub(super) series: String,
    pub(super) histogram: HistogramSnapshot,
}

/// What a [`RecordedHistogram`] is compared with: the integer `T`, or an `f64`.
pub trait Expected<T> {
    /// Converts the value to the recorded unit, of which `divisor` make one exported unit.
    fn to_recorded(self, divisor: u64) -> T;
}

macro_rules! expected {
    ($($integer:ty),+) => {$(
        impl Expected<$integer> for $integer {
            fn to_recorded(self, _: u64) -> $integer {
                self
            }
        }

        impl Expected<$integer> for f64 {
            fn to_recorded(self, divisor: u64) -> $integer {
                assert!(self >= 0.0, "{self} is not in the recorded unit; check `snapshot()`");
                (self * divisor as f64).round() as $integer
            }
        }
    )+};
}
expected!(u64, u128);

impl RecordedHistogram {
    /// Returns the recorded values.
    pub fn snapshot(&self) -> &HistogramSnapshot {
        &self.histogram
    }

    /// Asserts the number of values.
    ///
    /// # Panics
    /// Panics if the count differs from `expected`.
    #[track_caller]
    pub fn count(self, expected: u64) -> Self {
        let count = self.histogram.count();
        self.assert_equal("count", count, expected)
    }

    /// Asserts the exact sum of all values.
    ///
    /// # Panics
    /// Panics if the sum differs from `expected`.
    #[track_caller]
    pub fn sum(self, expected: impl Expected<u128>) -> Self {
        let sum = self.histogram.sum();
        let expected = expected.to_recorded(self.histogram.unit().divisor());
        self.assert_equal("sum", sum, expected)
    }

    /// Asserts that the smallest value is in the same bucket as `expected`.
    ///
    /// # Panics
    /// Panics if the minimum is in another bucket, or if there are no values.
    #[track_caller]
    pub fn min(self, expected: impl Expected<u64>) -> Self {
        let actual = self.histogram.min();
        self.assert_same_bucket("minimum", actual, expected)
    }

    /// Asserts that the largest value is in the same bucket as `expected`.
    ///
    /// # Panics
    /// Panics if the maximum is in another bucket, or if there are no values.
    #[track_caller]
    pub fn max(self, expected: impl Expected<u64>) -> Self {
        let actual = self.histogram.max();
        self.assert_same_bucket("maximum", actual, expected)
    }

    /// Asserts that the quantile `q` (0 to 1) is in the same bucket as `expected`: equal within the
    /// histogram's precision.
    ///
    /// # Panics
    /// Panics if the quantile is in another bucket, or if there are no values.
    #[track_caller]
    pub fn quantile(self, q: f64, expected: impl Expected<u64>) -> Self {
        let actual = self.histogram.quantile(q);
        self.assert_same_bucket(&format!("quantile {q}"), actual, expected)
    }

    /// Asserts that the quantile `q` (0 to 1) is in a range.
    ///
    /// # Panics
    /// Panics if the quantile is outside the range, or if there are no values.
    #[track_caller]
    pub fn quantile_in(self, q: f64, expected: impl RangeBounds<u64> + Debug) -> Self {
        self.require_hdr_buckets();
        match self.histogram.quantile(q) {
            Some(actual) if expected.contains(&actual) => self,
            actual => {
                panic!("{}", self.mismatch_message(&format!("quantile {q}"), &actual, &expected))
            }
        }
    }

    /// Asserts that the histogram recorded the given workload.
    ///
    /// The count and sum must match exactly. The minimum, maximum and quantiles must match within
    /// the histogram's precision. See [`Workload::accuracy`].
    ///
    /// # Panics
    /// Panics if they do not match. The message shows the largest error.
    #[track_caller]
    pub fn workload(self, expected: &Workload) -> Self {
        self.require_hdr_buckets();
        let accuracy = expected.accuracy(&self.histogram);
        if !accuracy.holds() {
            panic!("{}: {accuracy}", self.series);
        }
        self
    }

    /// Panics unless all values are in the fine-grained (HDR) buckets from which quantiles are
    /// computed. Only a float histogram can have values outside those buckets.
    #[track_caller]
    fn require_hdr_buckets(&self) {
        if let Some(buckets) = self.histogram.explicit()
            && !self.histogram.is_hdr_complete()
        {
            panic!(
                "{} has no extremes or quantiles, because some of its {} values are known only by \
                 their bucket: the counts up to the bounds {:?} are {:?}",
                self.series,
                buckets.count(),
                buckets.bounds(),
                buckets.cumulative(),
            );
        }
    }

    #[track_caller]
    fn assert_equal<T: PartialEq + Debug>(self, statistic: &str, actual: T, expected: T) -> Self {
        if actual != expected {
            panic!("{}", self.mismatch_message(statistic, &Some(actual), &expected));
        }
        self
    }

    #[track_caller]
    fn assert_same_bucket(
        self,
        statistic: &str,
        actual: Option<u64>,
        expected: impl Expected<u64>,
    ) -> Self {
        self.require_hdr_buckets();
        let expected = expected.to_recorded(self.histogram.unit().divisor());
        let (low, high) = bucket_range_of(&self.histogram, expected);
        if !actual.is_some_and(|actual| (low..=high).contains(&actual)) {
            let mismatch_message = self.mismatch_message(statistic, &actual, &expected);
            panic!("{mismatch_message} (whose bucket is {low} to {high})");
        }
        self
    }

    fn mismatch_message(
        &self,
        statistic: &str,
        actual: &Option<impl Debug>,
        expected: &impl Debug,
    ) -> String {
        let histogram = &self.histogram;
        let (series, count, sum) = (&self.series, histogram.count(), sum_text(histogram));
        let actual = actual.as_ref().map_or("nothing".to_owned(), |actual| format!("{actual:?}"));
        let quantiles = [("min", 0.0), ("p50", 0.5), ("p90", 0.9), ("p99", 0.99), ("max", 1.0)];
        let mut summary = String::new();
        for (name, q) in quantiles {
            if histogram.is_hdr_complete()
                && let Some(value) = histogram.quantile(q)
            {
                summary += &format!(", {name} {value}");
            }
        }
        format!(
            "{series} recorded {count} values, sum {sum}{summary}: the {statistic} is {actual}, not {expected:?}"
        )
    }
}

/// Returns the smallest and the largest value of the histogram's bucket that contains `value`.
pub(super) fn bucket_range_of(histogram: &HistogramSnapshot, value: u64) -> (u64, u64) {
    let shape = shape_of(histogram.precision());
    // `octave` is the index of the value's power-of-two range, whose buckets are `1 << octave`
    // wide. So `value >> octave` is the value's distance from zero, in bucket widths. The range
    // starts `first_position` widths from zero, and the difference is the index within the range.
    let octave = shape.octave(value);
    let first_position = if octave == 0 { 0 } else { 1 << shape.half_bits() };
    shape.bounds(octave as usize, (value >> octave) as usize - first_position)
}
