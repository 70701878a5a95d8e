//! Assertions on what a histogram recorded.

use super::accuracy::Workload;
use super::differ::sum_text;
use std::fmt::Debug;
use std::ops::RangeBounds;
use tachometer_engine::HistogramSnapshot;
use tachometer_engine::columns::shape_of;
use tachometer_engine::columns::{HistogramExt as _, bucket_bounds};

/// The values that a histogram recorded between two snapshots. Returned by
/// [`Recorded::assert_histogram`](super::Recorded::assert_histogram).
///
/// Values are in the recorded unit, such as nanoseconds, bytes or items. Each assertion returns
/// `self`, so that assertions can be chained.
///
/// Assertions on extremes and quantiles fail for a float histogram with values that are known only
/// by their bucket, such as negative ones. Check [`HistogramSnapshot::explicit`] instead.
#[derive(Clone, Debug)]
pub struct RecordedHistogram {
    what: String,
    found: HistogramSnapshot,
}

impl RecordedHistogram {
    pub(super) fn new(what: String, found: HistogramSnapshot) -> RecordedHistogram {
        RecordedHistogram { what, found }
    }

    /// Returns the recorded values.
    pub fn snapshot(&self) -> &HistogramSnapshot {
        &self.found
    }

    /// Asserts the number of values.
    ///
    /// # Panics
    /// Panics if the count differs from `expected`.
    #[track_caller]
    pub fn count(self, expected: u64) -> Self {
        let count = self.found.count();
        self.exactly("count", count, expected)
    }

    /// Asserts the exact sum of all values.
    ///
    /// # Panics
    /// Panics if the sum differs from `expected`.
    #[track_caller]
    pub fn sum(self, expected: u128) -> Self {
        let sum = self.found.sum();
        self.exactly("sum", sum, expected)
    }

    /// Asserts that the smallest value is in the same bucket as `expected`.
    ///
    /// # Panics
    /// Panics if the minimum is in another bucket, or if there are no values.
    #[track_caller]
    pub fn min(self, expected: u64) -> Self {
        let is = self.found.min();
        self.near("minimum", is, expected)
    }

    /// Asserts that the largest value is in the same bucket as `expected`.
    ///
    /// # Panics
    /// Panics if the maximum is in another bucket, or if there are no values.
    #[track_caller]
    pub fn max(self, expected: u64) -> Self {
        let is = self.found.max();
        self.near("maximum", is, expected)
    }

    /// Asserts that the quantile `q` (0 to 1) is in the same bucket as `expected`: equal within the histogram's precision.
    ///
    /// # Panics
    /// Panics if the quantile is in another bucket, or if there are no values.
    #[track_caller]
    pub fn quantile(self, q: f64, expected: u64) -> Self {
        let is = self.found.quantile(q);
        self.near(&format!("quantile {q}"), is, expected)
    }

    /// Asserts that the quantile `q` (0 to 1) is in a range.
    ///
    /// # Panics
    /// Panics if the quantile is outside the range, or if there are no values.
    #[track_caller]
    pub fn quantile_in(self, q: f64, expected: impl RangeBounds<u64> + Debug) -> Self {
        self.require_detail();
        match self.found.quantile(q) {
            Some(is) if expected.contains(&is) => self,
            is => panic!("{}", self.told(&format!("quantile {q}"), &is, &expected)),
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
        self.require_detail();
        let accuracy = expected.accuracy(&self.found);
        if !accuracy.holds() {
            panic!("{}: {accuracy}", self.what);
        }
        self
    }

    #[track_caller]
    fn require_detail(&self) {
        if let Some(buckets) = self.found.explicit().filter(|_| !self.found.has_detail()) {
            panic!(
                "{} has no extremes or quantiles, because some of its {} values are known only by \
                 their bucket: the counts up to the bounds {:?} are {:?}",
                self.what,
                buckets.count(),
                buckets.bounds(),
                buckets.cumulative(),
            );
        }
    }

    #[track_caller]
    fn exactly<T: PartialEq + Debug>(self, part: &str, is: T, expected: T) -> Self {
        if is != expected {
            panic!("{}", self.told(part, &Some(is), &expected));
        }
        self
    }

    #[track_caller]
    fn near(self, part: &str, is: Option<u64>, expected: u64) -> Self {
        self.require_detail();
        let (low, high) = bucket_of(&self.found, expected);
        if !is.is_some_and(|is| (low..=high).contains(&is)) {
            let told = self.told(part, &is, &expected);
            panic!("{told} (whose bucket is {low} to {high})");
        }
        self
    }

    fn told(&self, part: &str, is: &Option<impl Debug>, expected: &impl Debug) -> String {
        let found = &self.found;
        let (what, count, sum) = (&self.what, found.count(), sum_text(found));
        let is = is.as_ref().map_or("nothing".to_owned(), |is| format!("{is:?}"));
        let quantiles = [("min", 0.0), ("p50", 0.5), ("p90", 0.9), ("p99", 0.99), ("max", 1.0)];
        let quantiles = quantiles.map(|(name, q)| {
            found
                .quantile(q)
                .filter(|_| found.has_detail())
                .map_or(String::new(), |value| format!(", {name} {value}"))
        });
        let all = quantiles.concat();
        format!(
            "{what} recorded {count} values, sum {sum}{all}: the {part} is {is}, not {expected:?}"
        )
    }
}

/// The bucket of a histogram that holds `value`.
pub(super) fn bucket_of(histogram: &HistogramSnapshot, value: u64) -> (u64, u64) {
    let shape = shape_of(histogram.precision());
    let octave = shape.octave(value);
    let first = if octave == 0 { 0 } else { 1 << shape.half_bits() };
    bucket_bounds(shape, octave as usize, (value >> octave) as usize - first)
}
