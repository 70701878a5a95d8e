//! Keeps `rate`, `increase` and `irate` from counting a first reading.
//!
//! A series that begins with an earlier total, after a restart for example, can be below its stored
//! samples. PromQL would take that fall for a reset, and count the whole total. For these functions,
//! the history therefore raises the samples from that reading on, so that they continue the earlier
//! ones. Other functions see the stored values.

use super::scrapes::Scrapes;
use crate::column::Origin;
use crate::reading::SeriesData;
use std::sync::Arc;
use tachometer_engine::columns::is_cumulative;
use tachometer_query::Distribution;

/// The value of a counter or histogram.
pub(super) trait Total: Clone {
    /// Whether this is a value at all, unlike NaN or a staleness marker.
    fn is_reading(&self) -> bool;
    fn is_below(&self, earlier: &Self) -> bool;
    /// Returns `base` plus the increase since `first`.
    fn moved(&self, first: &Self, base: &Self) -> Self;
}

impl Total for f64 {
    fn is_reading(&self) -> bool {
        !self.is_nan()
    }

    fn is_below(&self, earlier: &f64) -> bool {
        self < earlier
    }

    fn moved(&self, first: &f64, base: &f64) -> f64 {
        // In this order, rounding cannot make the result fall below `base`.
        base + (self - first)
    }
}

/// A float sample, with a second number that falls if the first is not comparable with earlier ones.
#[derive(Clone, Copy)]
pub(super) struct Reading {
    pub(super) value: f64,
    /// For a bucket, the number of values above its bound. If that falls, values have moved between
    /// buckets, and a rise of the bucket is no increase. For a sum, the number of values. NaN if
    /// there is no such number.
    pub(super) guard: f64,
}

impl Total for Reading {
    fn is_reading(&self) -> bool {
        self.value.is_reading()
    }

    fn is_below(&self, earlier: &Self) -> bool {
        self.value < earlier.value || self.guard < earlier.guard
    }

    fn moved(&self, first: &Self, base: &Self) -> Self {
        Reading { value: self.value.moved(&first.value, &base.value), ..*self }
    }
}

impl Total for Arc<Distribution> {
    fn is_reading(&self) -> bool {
        true
    }

    fn is_below(&self, earlier: &Self) -> bool {
        self.is_reset_of(earlier)
    }

    fn moved(&self, first: &Self, base: &Self) -> Self {
        let mut moved = Distribution::clone(self);
        moved.sub(first);
        moved.add(base);
        moved.compact();
        Arc::new(moved)
    }
}

/// The times of the samples whose relation to the preceding sample is unknown, in ascending order.
#[derive(Debug, Default)]
pub(super) struct FirstReadings(Vec<i64>);

impl FirstReadings {
    pub(super) fn of(data: &SeriesData, scrapes: Option<&Scrapes>) -> FirstReadings {
        // A gauge may be a counter without a type, whose falls are real resets.
        if !is_cumulative(data.key.definition.kind) && !data.key.is_summary_sum {
            return FirstReadings::default();
        }
        let ranges = data.continuous_ranges(data.rows.after, i64::MAX);
        let unknown = ranges.iter().filter(|range| range.origin == Origin::Unknown);
        let sample_time = |row_ms: i64| {
            let Some(scrapes) = scrapes else { return Some(row_ms) };
            let all = scrapes.within(i64::MIN, i64::MAX);
            Some(all.get(all.partition_point(|sample| sample.row_ms < row_ms))?.time)
        };
        FirstReadings(unknown.filter_map(|range| sample_time(range.first.time)).collect())
    }

    /// Returns the first readings of several series whose samples are merged, and those at `times`.
    pub(super) fn merged<'a>(
        all: impl Iterator<Item = &'a FirstReadings>,
        mut times: Vec<i64>,
    ) -> FirstReadings {
        times.extend(all.flat_map(|readings| &readings.0));
        times.sort();
        FirstReadings(times)
    }

    /// Raises the `samples` from each lower first reading until the next reset.
    pub(super) fn raise<T: Total>(&self, samples: &mut [(i64, T)]) {
        if self.0.last().zip(samples.first()).is_none_or(|(last, (time, _))| last <= time) {
            return;
        }
        let count_until = |time: i64| self.0.partition_point(|first| *first <= time);
        // The time, the stored value and the result of the previous sample.
        let mut previous: Option<(i64, T, T)> = None;
        // The first reading in effect, and the value to which it was raised.
        let mut raised: Option<(T, T)> = None;
        for (time, value) in samples.iter_mut().filter(|(_, value)| value.is_reading()) {
            let stored = value.clone();
            if let Some((previous_time, previous_stored, previous_result)) = previous.take()
                && stored.is_below(&previous_stored)
            {
                let is_first_reading = count_until(previous_time) < count_until(*time);
                raised = is_first_reading.then(|| (stored.clone(), previous_result));
            }
            if let Some((first, base)) = &raised {
                *value = stored.moved(first, base);
            }
            previous = Some((*time, stored, value.clone()));
        }
    }
}
