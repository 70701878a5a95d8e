//! Finds the part of a time range for which a source has samples.
//!
//! PromQL has no portable function for the time of a range's first sample, and a backend would have to
//! send every sample. The search therefore bisects the range with queries that return one number.

use std::time::Duration;

use tachometer::query::{Answer, Query, Settings, Source};
use tachometer::serve::EndpointError;

use super::batches::for_each_batch;
use crate::time::to_ms;

/// The search finds a sample to within the scrape interval divided by this number.
const STEPS_PER_INTERVAL: i64 = 16;
/// `increase` extrapolates to an edge of its range if a sample is within this many intervals of it, and
/// otherwise by half an interval.
const EXTRAPOLATED_INTERVALS: f64 = 1.1;

/// Searches a source that is scraped about once per `interval`.
pub(super) struct Coverage<'a> {
    pub source: &'a dyn Source,
    pub settings: &'a Settings,
    pub interval: Duration,
}

impl Coverage<'_> {
    /// Returns the start and the end of the time that `increase(metric[…])` covers in the given
    /// range, or `None` if no series has two samples there. Gaps in between count as covered.
    pub fn of(
        &self,
        metric: &str,
        (start_ms, end_ms): (i64, i64),
    ) -> Result<Option<(i64, i64)>, EndpointError> {
        let samples = self.count(metric, start_ms, end_ms)?;
        if samples < 2.0 {
            return Ok(None);
        }
        let range_ms = end_ms - start_ms;
        let before_ms =
            self.gap(range_ms, |near, far| self.count(metric, start_ms + near, start_ms + far))?;
        let after_ms =
            self.gap(range_ms, |near, far| self.count(metric, end_ms - far, end_ms - near))?;
        let spacing_ms = (range_ms - before_ms - after_ms) as f64 / (samples - 1.0);
        let uncovered = |gap_ms: i64| {
            if (gap_ms as f64) < EXTRAPOLATED_INTERVALS * spacing_ms {
                0
            } else {
                gap_ms - (spacing_ms / 2.0) as i64
            }
        };
        Ok(Some((start_ms + uncovered(before_ms), end_ms - uncovered(after_ms))))
    }

    /// Returns the distance from an edge of the range to the nearest sample, or 0 if that is within
    /// an interval. `count` returns the number of samples between two distances from the edge.
    fn gap(
        &self,
        range_ms: i64,
        count: impl Fn(i64, i64) -> Result<f64, EndpointError>,
    ) -> Result<i64, EndpointError> {
        let interval_ms = to_ms(self.interval).min(range_ms).max(1);
        if count(0, interval_ms)? > 0.0 {
            return Ok(0);
        }
        let (mut near, mut far) = (interval_ms, range_ms);
        while far - near > (interval_ms / STEPS_PER_INTERVAL).max(1) {
            let middle = near + (far - near) / 2;
            if count(near, middle)? > 0.0 {
                far = middle;
            } else {
                near = middle;
            }
        }
        Ok(near)
    }

    /// Returns the most samples that a series of `metric` has between two times.
    fn count(&self, metric: &str, from_ms: i64, to_ms: i64) -> Result<f64, EndpointError> {
        let query = format!("max(count_over_time({metric}[{}ms]))", to_ms - from_ms);
        let query = Query::parse(&query)?;
        let mut most = 0.0_f64;
        for_each_batch(self.source, metric, |batch| {
            if let Answer::Vector(samples) = query.instant(batch, to_ms, self.settings)? {
                let count = samples.first().and_then(|sample| sample.value.as_float());
                most = most.max(count.unwrap_or(0.0));
            }
            Ok(())
        })?;
        Ok(most)
    }
}

#[cfg(test)]
mod tests {
    use test_support::promql::memory::MemorySource;

    use super::*;

    const MONTH: i64 = 30 * 86_400;
    const NOW: i64 = 2 * MONTH;

    /// Returns the seconds that are covered of the last `range`, by a sample every 15 s from `first`
    /// to `last` seconds ago.
    fn covered(range: i64, first: i64, last: i64) -> Option<f64> {
        let seconds = (NOW - first..=NOW - last).step_by(15);
        let samples: Vec<_> = seconds.map(|second| (second * 1_000, second as f64)).collect();
        let source = MemorySource::default().with(&[("__name__", "events_total")], &samples);
        let (settings, interval) = (Settings::default(), Duration::from_secs(15));
        let coverage = Coverage { source: &source, settings: &settings, interval };
        let found = coverage.of("events_total", ((NOW - range) * 1_000, NOW * 1_000)).unwrap();
        found.map(|(start_ms, end_ms)| (end_ms - start_ms) as f64 / 1e3)
    }

    #[test]
    fn a_range_with_samples_throughout_is_covered() {
        assert_eq!(covered(300, 3_607, 7), Some(300.0));
    }

    #[test]
    fn five_minutes_of_samples_cover_five_minutes_of_a_month() {
        // `increase` extrapolates by half an interval at each edge that is far from the samples.
        for (first, last, expected) in [(305, 5, 312.5), (86_700, 86_400, 315.0)] {
            let seconds = covered(MONTH, first, last).unwrap();
            assert!((seconds - expected).abs() < 2.5, "{seconds} s instead of {expected} s");
        }
    }

    #[test]
    fn fewer_than_two_samples_cover_nothing() {
        assert_eq!([covered(300, 100, 100), covered(300, 900, 600)], [None, None]);
    }
}
