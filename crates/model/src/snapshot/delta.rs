//! The difference between two snapshots.

use super::{HistogramSnapshot, SeriesView, Snapshot, SnapshotExt as _, Value};
use crate::layout::{Baseline, CountFrom, SeriesLayout};
use crate::{Definition, Error, Kind};
use std::time::Duration;

/// The change between two snapshots of one engine.
///
/// A series that is missing from the earlier snapshot counts from zero if it is known to have
/// started at zero. If it may have begun with an earlier total, as a polled series does, it counts
/// from its value in its first snapshot. A series whose value decreased, because it expired and was
/// recreated, counts as new. A series that resumes with its total after an interruption, such as a
/// failed poll, counts from its last value before the interruption, if the earlier snapshot was
/// taken during an interruption.
#[derive(Clone, Copy, Debug)]
pub struct Delta<'a> {
    earlier: &'a Snapshot,
    later: &'a Snapshot,
}

impl<'a> Delta<'a> {
    #[inline]
    pub(crate) fn new(earlier: &'a Snapshot, later: &'a Snapshot) -> Self {
        Delta { earlier, later }
    }

    /// Returns the time between the two snapshots, on the monotonic clock.
    #[inline]
    pub fn span(&self) -> Duration {
        self.later.elapsed().saturating_sub(self.earlier.elapsed())
    }

    /// Returns the increase of a counter, summed over its series. The increase of a float counter
    /// is truncated to an integer; see [`Delta::float_counter`].
    ///
    /// # Errors
    /// Returns an error if the later snapshot has no counter with that name.
    #[inline]
    pub fn counter(&self, name: &str) -> Result<u64, Error> {
        self.counter_with(name, &[])
    }

    /// Returns the increase of a counter, summed over the series that have all of `labels`.
    ///
    /// # Errors
    /// Returns an error if the later snapshot has no such series.
    #[inline]
    pub fn counter_with(&self, name: &str, labels: &[(&str, &str)]) -> Result<u64, Error> {
        let (integer, float) = self.increases(name, labels)?;
        Ok(integer.wrapping_add(float as u64))
    }

    /// Returns the increase of a counter of floats or of integers, summed over its series.
    ///
    /// # Errors
    /// Returns an error if the later snapshot has no counter with that name.
    #[inline]
    pub fn float_counter(&self, name: &str) -> Result<f64, Error> {
        self.float_counter_with(name, &[])
    }

    /// Returns the increase of a counter of floats or of integers, summed over the series that have
    /// all of `labels`.
    ///
    /// # Errors
    /// Returns an error if the later snapshot has no such series.
    #[inline]
    pub fn float_counter_with(&self, name: &str, labels: &[(&str, &str)]) -> Result<f64, Error> {
        self.increases(name, labels).map(|(integer, float)| integer as f64 + float)
    }

    /// Returns the total increase of the matching integer counters, and that of the matching float
    /// counters. A metric has only one type, so at least one of the two is zero.
    #[inline]
    fn increases(&self, name: &str, labels: &[(&str, &str)]) -> Result<(u64, f64), Error> {
        // This call only checks that a matching series exists.
        self.later.float_counter_with(name, labels)?;
        let (mut integer, mut float) = (0_u64, 0.0);
        for (definition, series) in self.later.matching(name, labels) {
            match (self.later.value(definition, series), self.earlier_value(definition, series)) {
                (Value::Counter(now), Some(Value::Counter(then))) if now >= then => {
                    integer = integer.wrapping_add(now - then);
                }
                (Value::Counter(now), _) => integer = integer.wrapping_add(now),
                (Value::FloatCounter(now), Some(Value::FloatCounter(then))) if now >= then => {
                    // Handle equal values separately, because infinity minus infinity is NaN.
                    float += if now == then { 0.0 } else { now - then };
                }
                (Value::FloatCounter(now), _) => float += now,
                _ => {}
            }
        }
        Ok((integer, float))
    }

    /// Returns the increase of a counter per second, or zero if no time passed.
    ///
    /// # Errors
    /// Returns an error if the later snapshot has no counter with that name.
    #[inline]
    pub fn rate(&self, name: &str) -> Result<f64, Error> {
        let seconds = self.span().as_secs_f64();
        let increase = self.float_counter(name)?;
        Ok(if seconds > 0.0 { increase / seconds } else { 0.0 })
    }

    /// Returns the new observations of a histogram, merged over its series.
    ///
    /// # Errors
    /// Returns an error if the later snapshot has no histogram with that name.
    #[inline]
    pub fn histogram(&self, name: &str) -> Result<HistogramSnapshot, Error> {
        self.histogram_with(name, &[])
    }

    /// Returns the new observations of a histogram, merged over the series that have all of
    /// `labels`.
    ///
    /// # Errors
    /// Returns an error if the later snapshot has no such series.
    #[inline]
    pub fn histogram_with(
        &self,
        name: &str,
        labels: &[(&str, &str)],
    ) -> Result<HistogramSnapshot, Error> {
        let all = self.later.histogram_with(name, labels)?;
        let mut total = HistogramSnapshot::empty(all.precision(), all.unit());
        for (definition, series) in self.later.matching(name, labels) {
            let Value::Histogram(now) = self.later.value(definition, series) else { continue };
            match self.earlier_value(definition, series) {
                Some(Value::Histogram(then)) => total.merge(&now.since(then)?)?,
                _ => total.merge(now)?,
            }
        }
        Ok(total)
    }

    #[inline]
    fn earlier_value(
        &self,
        definition: &'a Definition,
        series: &'a SeriesLayout,
    ) -> Option<Value<'a>> {
        self.earlier.value_before(&self.later.view(definition, series))
    }
}

/// Implements [`value_before`](super::SnapshotExt::value_before).
#[inline]
pub(super) fn value_before<'a>(earlier: &'a Snapshot, view: &SeriesView<'a>) -> Option<Value<'a>> {
    let SeriesView { definition, layout: series, .. } = *view;
    let from_baseline = |baseline: &'a Baseline| match definition.kind {
        Kind::Counter => baseline.bits(definition).map(Value::Counter),
        Kind::FloatCounter => {
            baseline.bits(definition).map(f64::from_bits).map(Value::FloatCounter)
        }
        _ => baseline.histogram().map(Value::Histogram),
    };
    let value = match earlier.value_of_same_series(view) {
        Some(value) => value,
        None => match series.count_from(definition, &earlier.columns().layout) {
            CountFrom::Earlier(metric, same) => earlier.value(metric, same),
            CountFrom::Baseline(baseline) => return from_baseline(baseline),
            CountFrom::Zero => return None,
        },
    };
    match (value, definition.kind) {
        // An integer counter becomes a float counter when a float series with the same name is
        // added. If that happened between the snapshots, convert the earlier value.
        (Value::Counter(count), Kind::FloatCounter) => Some(Value::FloatCounter(count as f64)),
        _ if matches!(value, Value::Counter(_)) == (definition.kind == Kind::Counter) => {
            Some(value)
        }
        _ => from_baseline(series.start().baseline()?),
    }
}
