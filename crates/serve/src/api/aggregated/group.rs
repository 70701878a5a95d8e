//! Computes the statistics of the samples of one or more series.

use tachometer_query::number::{quantile_of_sorted, sort};
use tachometer_query::{Distribution, Layout};

pub(super) const STATISTICS: [&str; 7] = ["avg", "min", "max", "sum", "p50", "p95", "p99"];
const QUANTILES: [f64; 3] = [0.5, 0.95, 0.99];

/// Series that are aggregated together.
#[derive(Default)]
pub(super) struct Group {
    /// The float samples or, for counters, the per-second rates between consecutive samples.
    values: Vec<f64>,
    /// The total increase of the counters. `None` if the group has no counter rates.
    counter_increase: Option<f64>,
    /// The values that the histograms recorded in the window.
    histogram: Distribution,
}

impl Group {
    pub(super) fn add_floats(&mut self, floats: &[(i64, f64)], is_counter: bool) {
        self.values.reserve(floats.len());
        if is_counter {
            for (&(old_ms, old), &(new_ms, new)) in floats.iter().zip(floats.iter().skip(1)) {
                let delta = if new < old { new } else { new - old };
                self.values.push(delta / ((new_ms - old_ms) as f64 / 1000.0));
                *self.counter_increase.get_or_insert(0.0) += delta;
            }
        } else {
            self.values.extend(floats.iter().map(|(_, value)| *value));
        }
    }

    pub(super) fn add_histogram(&mut self, increase: &Distribution) {
        self.histogram.add(increase);
    }

    pub(super) fn bytes(&self) -> usize {
        self.values.capacity() * size_of::<f64>() + self.histogram.bytes()
    }

    /// Returns the values of [`STATISTICS`] in order, or `None` if the group is empty. If the group
    /// has both histogram values and floats, the floats are ignored.
    pub(super) fn statistics(&mut self) -> Option<[Option<f64>; 7]> {
        let histogram = &self.histogram;
        if histogram.count() > 0.0 {
            let is_explicit = matches!(histogram.layout(), Layout::Custom(_));
            let buckets = if is_explicit { &[] } else { histogram.buckets() };
            let low = buckets.first().map(|bucket| bucket.lower);
            let high = buckets.last().map(|bucket| bucket.upper);
            let [p50, p95, p99] = QUANTILES.map(|q| Some(histogram.quantile(q)));
            let average = histogram.sum() / histogram.count();
            return Some([Some(average), low, high, Some(histogram.sum()), p50, p95, p99]);
        }

        if self.values.is_empty() {
            return None;
        }

        let total: f64 = self.values.iter().sum();
        sort(&mut self.values);
        let [p50, p95, p99] = QUANTILES.map(|q| quantile_of_sorted(q, &self.values));
        // NaNs come first. As in `min_over_time`, the result is NaN only if all values are NaN.
        let low = self.values.iter().copied().find(|value| !value.is_nan()).unwrap_or(f64::NAN);
        let high = self.values[self.values.len() - 1];
        let average = total / self.values.len() as f64;
        let sum = self.counter_increase.unwrap_or(total);
        Some([average, low, high, sum, p50, p95, p99].map(Some))
    }
}
