//! What was recorded between two snapshots.

use super::SnapshotExt as _;
use super::{HistogramSnapshot, Snapshot, Value};
use crate::Error;
use std::time::Duration;

/// The change between two snapshots of one engine.
///
/// A series that is missing from the earlier snapshot counts from zero. A series whose value
/// decreased, because it expired and came back, counts as new.
#[derive(Clone, Copy, Debug)]
pub struct Delta<'a> {
    earlier: &'a Snapshot,
    later: &'a Snapshot,
}

impl<'a> Delta<'a> {
    pub(crate) fn new(earlier: &'a Snapshot, later: &'a Snapshot) -> Self {
        Delta { earlier, later }
    }

    /// Returns the time between the two snapshots, on the monotonic clock.
    pub fn span(&self) -> Duration {
        self.later.elapsed().saturating_sub(self.earlier.elapsed())
    }

    /// Returns the increase of a counter, summed over its series.
    ///
    /// # Errors
    /// Returns an error if the later snapshot has no counter with that name.
    pub fn counter(&self, name: &str) -> Result<u64, Error> {
        self.counter_with(name, &[])
    }

    /// Returns the increase of a counter, summed over the series that have all of `labels`.
    ///
    /// # Errors
    /// Returns an error if the later snapshot has no such series.
    pub fn counter_with(&self, name: &str, labels: &[(&str, &str)]) -> Result<u64, Error> {
        // For the error, and its advice.
        self.later.counter_with(name, labels)?;
        // A scraped counter changes to billionths at its first fraction.
        let had = self.earlier.select(name, &[]).next().map(|one| one.definition.unit.divisor());
        let rise = |series: super::SeriesView<'_>| {
            let factor = series.definition.unit.divisor() / had.unwrap_or(1);
            let Value::Counter(now) = series.value else { return 0 };
            let then = match self.before(&series) {
                Some(Value::Counter(then)) => then.saturating_mul(factor),
                _ => 0,
            };
            now.checked_sub(then).unwrap_or(now)
        };
        Ok(self.later.select(name, labels).map(rise).fold(0, u64::wrapping_add))
    }

    /// Returns the increase of a counter per second, or zero if no time passed.
    ///
    /// # Errors
    /// Returns an error if the later snapshot has no counter with that name.
    pub fn rate(&self, name: &str) -> Result<f64, Error> {
        let seconds = self.span().as_secs_f64();
        let rise = self.counter(name)? as f64;
        Ok(if seconds > 0.0 { rise / seconds } else { 0.0 })
    }

    /// Returns the new observations of a histogram, merged over its series.
    ///
    /// # Errors
    /// Returns an error if the later snapshot has no histogram with that name.
    pub fn histogram(&self, name: &str) -> Result<HistogramSnapshot, Error> {
        self.histogram_with(name, &[])
    }

    /// Returns the new observations of a histogram, merged over the series that have all of
    /// `labels`.
    ///
    /// # Errors
    /// Returns an error if the later snapshot has no such series.
    pub fn histogram_with(
        &self,
        name: &str,
        labels: &[(&str, &str)],
    ) -> Result<HistogramSnapshot, Error> {
        let all = self.later.histogram_with(name, labels)?;
        let mut total = HistogramSnapshot::empty(all.precision(), all.unit());
        for series in self.later.select(name, labels) {
            let Value::Histogram(now) = series.value else { continue };
            match self.before(&series) {
                Some(Value::Histogram(then)) => total.merge(&now.since(then)?)?,
                _ => total.merge(now)?,
            }
        }
        Ok(total)
    }

    /// The same series in the earlier snapshot; not one of the same labels that was another.
    fn before(&self, series: &super::SeriesView<'_>) -> Option<Value<'a>> {
        self.earlier.same(series)
    }
}
