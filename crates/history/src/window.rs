//! The API for reading the history: the series of one metric within a time range.

use crate::column::Origin;
use crate::reading::{ContinuousRange, Rows, SampleRef, SeriesData};
use crate::store::timeline::duration_from_millis;
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::columns::{HistogramExt as _, is_counter, is_cumulative, is_histogram};
use tachometer_engine::{Buckets, Definition, Error, HistogramSnapshot, Kind};

/// The series of one metric over a time range.
///
/// A window keeps the data that it covers, even while the history continues to change.
///
/// The requested start and end are each moved back to the last snapshot at or before that time. The
/// window contains everything recorded after the first of these two snapshots, up to and including
/// the second. Where only a coarser tier (resolution) of the history reaches back far enough, the
/// bounds are aligned to that tier's steps instead. [`Window::bounds`] returns the actual bounds.
#[derive(Clone, Debug)]
pub struct Window {
    /// The metric's latest definition, adjusted by [`Window::new`] to fit all of `series`. Older
    /// series can have another precision or unit, if the application has been upgraded.
    definition: Arc<Definition>,
    rows: Rows,
    series: Vec<SeriesData>,
    /// Whether the series are histograms with several definitions. They are then sorted by labels.
    is_redefined: bool,
}

/// One series of a [`Window`].
#[derive(Clone, Copy, Debug)]
pub struct WindowSeries<'a> {
    data: &'a SeriesData,
    /// If the metric is a redefined histogram, all of its series with the same labels.
    versions: &'a [SeriesData],
}

/// Whether a series of the kind `earlier` belongs in a window of a metric that is now of the kind
/// `current`.
fn is_compatible_kind(earlier: Kind, current: Kind) -> bool {
    match (earlier, current) {
        // Version 1 of the log format stored these kinds as gauges.
        (Kind::Gauge, Kind::Summary | Kind::FloatCounter) => true,
        _ if is_counter(current) => is_counter(earlier),
        _ if is_histogram(current) => is_histogram(earlier),
        _ => earlier == current,
    }
}

impl Window {
    /// Creates a window of the `series` whose kind is compatible with the latest `definition`.
    pub(crate) fn new(
        mut definition: Arc<Definition>,
        rows: Rows,
        mut series: Vec<SeriesData>,
    ) -> Window {
        series.retain(|data| is_compatible_kind(data.key.definition.kind, definition.kind));
        let definitions = || series.iter().map(|data| &*data.key.definition);

        // If a series has a finer unit than `definition`, the window uses that unit. Units can
        // differ for two reasons. A histogram changes to nanoseconds when it records its first
        // duration. In version 1 of the log format, a counter changed to billionths with its first
        // fractional value.
        let finer = definitions().find(|other| other.unit.divisor() > definition.unit.divisor());
        if let Some(finer) = finer
            && (definition.kind == Kind::Counter || is_histogram(definition.kind))
        {
            Arc::make_mut(&mut definition).unit = finer.unit;
        }

        // Float histograms can differ in their bucket bounds. A merged count is known only at the
        // bounds that all of them share.
        let floats = definitions().filter(|stored| stored.kind == Kind::FloatHistogram);
        let mut bound_lists = floats.map(|stored| stored.buckets.bounds(stored.unit));
        if let Some(first) = bound_lists.next() {
            let mut shared = first.to_vec();
            for list in bound_lists.filter(|list| *list != first) {
                shared.retain(|bound| list.contains(bound));
            }
            let definition = Arc::make_mut(&mut definition);
            definition.kind = Kind::FloatHistogram;
            definition.buckets = Buckets::computed(&shared);
        }

        let differ = |pair: &[SeriesData]| pair[0].key.definition != pair[1].key.definition;
        let is_redefined = is_histogram(definition.kind) && series.windows(2).any(differ);
        if is_redefined {
            series.sort_by(|a, b| a.key.labels.cmp(&b.key.labels));
        }
        Window { definition, rows, series, is_redefined }
    }

    /// Returns the window's start and end, as durations since the Unix epoch. The start is the time
    /// of the snapshot just before the window's data, and the end is the time of its last snapshot.
    ///
    /// If the history does not reach back to the requested start, the window starts at the oldest
    /// available snapshot. For a series that began with that snapshot, the window also includes the
    /// series' first value.
    pub fn bounds(&self) -> (Duration, Duration) {
        let since_epoch = |time: Option<i64>| duration_from_millis(time.unwrap_or_default());
        (since_epoch(self.times().next()), since_epoch(self.times().last()))
    }

    /// The times of the window's rows, in milliseconds since the Unix epoch.
    fn times(&self) -> impl Iterator<Item = i64> {
        self.rows.slices.iter().flat_map(|slice| &slice.times[slice.start..slice.end]).copied()
    }

    /// Returns the time between the window's bounds.
    pub fn span(&self) -> Duration {
        let (from, to) = self.bounds();
        to.saturating_sub(from)
    }

    /// Returns the longest time between two consecutive snapshots (or steps) in the window. For
    /// example, a process that was suspended for a minute leaves a gap of a minute.
    pub fn longest_gap(&self) -> Duration {
        let gaps = self.times().zip(self.times().skip(1)).map(|(last, time)| time - last);
        duration_from_millis(gaps.max().unwrap_or_default())
    }

    /// Returns the window's series, in an unspecified order.
    pub fn series(&self) -> impl ExactSizeIterator<Item = WindowSeries<'_>> {
        self.series.iter().map(|data| WindowSeries { data, versions: self.versions_of(data) })
    }

    fn versions_of(&self, data: &SeriesData) -> &[SeriesData] {
        let sorted = if self.is_redefined { &self.series[..] } else { &[] };
        let order = |other: &SeriesData| other.key.labels.cmp(&data.key.labels);
        let rest = &sorted[sorted.partition_point(|other| order(other).is_lt())..];
        &rest[..rest.partition_point(|other| order(other).is_eq())]
    }

    /// Returns the observations recorded in the window, merged across all series.
    ///
    /// The counts and the sum are exact, and quantiles are within the histogram's precision. The
    /// minimum and maximum are derived from the buckets.
    ///
    /// A float histogram also has its [explicit buckets](HistogramSnapshot::explicit). If the
    /// window contains a value that is known only by its explicit bucket, the quantiles come from
    /// those buckets and there is no minimum or maximum.
    ///
    /// # Errors
    ///
    /// Returns an error if the metric is not a histogram.
    pub fn histogram(&self) -> Result<HistogramSnapshot, Error> {
        let mut all = HistogramSnapshot::empty(self.definition.precision, self.definition.unit);
        for series in self.series() {
            all.merge(&series.histogram_of(&self.definition)?)?;
        }
        Ok(all)
    }

    /// Returns the number of observations recorded in the window.
    ///
    /// # Errors
    ///
    /// Returns an error if the metric is not a histogram.
    pub fn count(&self) -> Result<u64, Error> {
        Ok(self.histogram()?.count())
    }

    /// Returns the exact sum of the observations recorded in the window, in the recorded unit.
    ///
    /// The sum of a float histogram is rounded; [`HistogramSnapshot::sum_exported`] returns it as a
    /// float.
    ///
    /// # Errors
    ///
    /// Returns an error if the metric is not a histogram, or if the sum is negative or unknown. It is
    /// unknown from a series' first NaN or infinite value on.
    pub fn sum(&self) -> Result<u128, Error> {
        let histogram = self.histogram()?;
        let sum = histogram.sum_exported();
        if (0.0..f64::INFINITY).contains(&sum) {
            return Ok(histogram.sum());
        }
        let asked = format!("{} with an unsigned sum", self.definition.name);
        let advice = format!("its sum is {sum}; call `sum_exported` on the window's histogram");
        Err(Error::NoSuchSeries { asked, advice })
    }

    /// Returns the value at or below which the fraction `q` (0 to 1) of the window's observations
    /// lie, or `None` if there are none.
    ///
    /// # Errors
    ///
    /// Returns an error if the metric is not a histogram.
    pub fn quantile(&self, q: f64) -> Result<Option<u64>, Error> {
        Ok(self.histogram()?.quantile(q))
    }

    /// Like [`Window::quantile`], but returns a duration, for a histogram of nanoseconds.
    ///
    /// # Errors
    ///
    /// Returns an error if the metric is not a histogram.
    pub fn quantile_duration(&self, q: f64) -> Result<Option<Duration>, Error> {
        Ok(self.histogram()?.quantile_duration(q))
    }

    /// Returns the counter's increase over the window, summed across all series. A series that was
    /// reset counts from zero.
    ///
    /// An external counter, such as one in a scraped process, can increase while its source is
    /// unreachable. That increase is included if the window starts before the interruption and
    /// this process has not restarted since.
    ///
    /// For a float counter this is the whole part of [`Window::float_increase`].
    ///
    /// # Errors
    ///
    /// Returns an error if the metric is not a counter.
    pub fn increase(&self) -> Result<u64, Error> {
        if self.has_floats() {
            return Ok((self.float_increase()? * self.definition.unit.divisor() as f64) as u64);
        }
        self.increase_after(self.rows.after)
    }

    /// Like [`Window::increase`], but returns a float in the exported unit. This accepts both
    /// integer and float counters.
    ///
    /// # Errors
    ///
    /// Returns an error if the metric is not a counter.
    pub fn float_increase(&self) -> Result<f64, Error> {
        self.float_increase_after(self.rows.after)
    }

    fn has_floats(&self) -> bool {
        self.series().any(|series| series.definition().kind == Kind::FloatCounter)
    }

    /// Like [`Window::float_increase`], for the rows later than `after`, in Unix milliseconds.
    fn float_increase_after(&self, after: i64) -> Result<f64, Error> {
        if !self.has_floats() {
            return Ok(self.increase_after(after)? as f64 / self.definition.unit.divisor() as f64);
        }
        let increase = |series: &SeriesData| {
            series.float_increase(after) + self.increase_across_unit_change(series, after)
        };
        Ok(self.series.iter().map(increase).sum())
    }

    /// Returns the increase of integer counters over the rows later than `after`, in the window's
    /// recorded unit.
    fn increase_after(&self, after: i64) -> Result<u64, Error> {
        let mut sum = 0_u64;
        for series in self.series() {
            series.check_kind("counter", is_counter)?;
            let divisor = self.definition.unit.divisor();
            let factor = divisor / series.definition().unit.divisor();
            let in_series = series.data.increase(after).saturating_mul(factor);
            let across_unit_change = (self.increase_across_unit_change(series.data, after)
                * divisor as f64)
                .round() as u64;
            sum = sum.wrapping_add(in_series).wrapping_add(across_unit_change);
        }
        Ok(sum)
    }

    /// Returns a counter's increase in the row in which its unit changed, in the exported unit.
    ///
    /// In version 1 of the log format, a counter was stored as a series of whole numbers until its
    /// first fractional value, and as a separate series of billionths from then on. Neither series
    /// contains the increase between the two. The result is 0 unless `whole` is such a series of
    /// whole numbers and its unit changed later than `after`.
    fn increase_across_unit_change(&self, whole: &SeriesData, after: i64) -> f64 {
        let divisor = |data: &SeriesData| {
            (data.key.definition.kind == Kind::Counter).then(|| data.key.definition.unit.divisor())
        };
        let is_finer =
            |other: &&SeriesData| divisor(other) > Some(1) && other.key.labels == whole.key.labels;
        let unit_may_have_changed = divisor(whole) == Some(1)
            && (self.definition.unit.divisor() > 1 || self.definition.kind == Kind::FloatCounter);
        if !unit_may_have_changed {
            return 0.0;
        }
        let Some(finer) = self.series.iter().find(is_finer) else { return 0.0 };

        let factor = finer.key.definition.unit.divisor();
        let mut whole_values = Vec::new();
        whole.for_each_scalar(|_, value| whole_values.push(value));
        let mut row = 0usize;
        let mut increase = 0u64;
        finer.for_each_scalar(|time, value| {
            // Find the last whole value. It is usually in the previous row, but a coarser tier can
            // have both series in one row.
            let before = whole_values[row].or(whole_values[row.saturating_sub(1)]);
            // The unit changed in this row if the finer series starts here with an unknown origin.
            let has_unknown_origin = |range: &ContinuousRange<'_>| range.origin == Origin::Unknown;
            if let Some((before, value)) = before.zip(value)
                && time > after
                && finer.continuous_ranges(time - 1, time).first().is_some_and(has_unknown_origin)
            {
                increase =
                    increase.wrapping_add(value.saturating_sub(before.saturating_mul(factor)));
            }
            row += 1;
        });
        increase as f64 / factor as f64
    }

    /// Returns the counter's increase per second between the [`Window::bounds`], or 0 if no time
    /// lies between them.
    ///
    /// Unlike `rate` in PromQL, this does not extrapolate. The value in the history's first
    /// snapshot is excluded, because the time over which it accumulated is unknown.
    ///
    /// # Errors
    ///
    /// Returns an error if the metric is not a counter.
    pub fn rate(&self) -> Result<f64, Error> {
        let from = self.times().next().unwrap_or_default();
        let seconds = self.span().as_secs_f64();
        let increase = if self.has_floats() {
            self.float_increase_after(from)? * self.definition.unit.divisor() as f64
        } else {
            self.increase_after(from)? as f64
        };
        Ok(if seconds > 0.0 { increase / seconds } else { 0.0 })
    }

    /// Returns the change in a gauge or up-down counter between the window's bounds, summed across
    /// all series.
    ///
    /// A series that exists for only part of the window contributes the difference between its
    /// first and last values.
    ///
    /// # Errors
    ///
    /// Returns an error if the metric is a counter or a histogram.
    pub fn delta(&self) -> Result<f64, Error> {
        self.series().try_fold(0.0, |sum, series| Ok(sum + series.delta()?))
    }
}

impl<'a> WindowSeries<'a> {
    /// Returns the metric's name, help text, type and unit.
    pub fn definition(&self) -> &'a Definition {
        &self.data.key.definition
    }

    /// Returns the labels, sorted by name.
    pub fn labels(&self) -> &'a [(String, String)] {
        &self.data.key.labels
    }

    /// Returns the value of the label `name`.
    pub fn label(&self, name: &str) -> Option<&'a str> {
        self.data.key.label(name)
    }

    /// Returns an error unless `accepts` returns `true` for the series' kind. `expected` names the
    /// accepted kinds in the error message.
    fn check_kind(&self, expected: &str, accepts: impl Fn(Kind) -> bool) -> Result<(), Error> {
        let Definition { name, kind, .. } = self.definition();
        if accepts(*kind) {
            return Ok(());
        }
        let advice = format!("{name} is of type {}", kind.name());
        Err(Error::NoSuchSeries { asked: format!("{name} of type {expected}"), advice })
    }

    /// Like [`Window::histogram`], but for this series only.
    ///
    /// # Errors
    ///
    /// Returns an error if the metric is not a histogram.
    pub fn histogram(&self) -> Result<HistogramSnapshot, Error> {
        self.histogram_of(self.definition())
    }

    /// Like [`WindowSeries::histogram`], converted to the precision, unit and bounds of
    /// `definition`.
    fn histogram_of(&self, definition: &Definition) -> Result<HistogramSnapshot, Error> {
        self.check_kind("histogram", is_histogram)?;
        let increase = self.data.histogram_increase(self.data.rows.after, i64::MAX);
        let sum = self.data.sum_increase(increase.encoded_sum(), self.data.rows.after, i64::MAX);
        let mut histogram = increase.converted(sum, self.definition(), definition);
        let after = self.data.rows.after;
        for increase in self.data.increases_between_runs(self.versions, after, definition) {
            histogram.merge(&increase)?;
        }
        histogram.set_time_unit(&definition.name);
        Ok(histogram)
    }

    /// Like [`Window::increase`], but for this series only.
    ///
    /// # Errors
    ///
    /// Returns an error if the metric is not a counter.
    pub fn increase(&self) -> Result<u64, Error> {
        match self.definition().kind {
            Kind::Counter => Ok(self.data.increase(self.data.rows.after)),
            _ => Ok(self.float_increase()? as u64),
        }
    }

    /// Like [`Window::float_increase`], but for this series only.
    ///
    /// # Errors
    ///
    /// Returns an error if the metric is not a counter.
    pub fn float_increase(&self) -> Result<f64, Error> {
        self.check_kind("counter", is_counter)?;
        Ok(self.data.float_increase(self.data.rows.after))
    }

    /// Like [`Window::delta`], but for this series only.
    ///
    /// # Errors
    ///
    /// Returns an error if the metric is a counter or a histogram.
    pub fn delta(&self) -> Result<f64, Error> {
        self.check_kind("gauge or up-down counter", |kind| !is_cumulative(kind))?;
        let ranges = self.data.continuous_ranges(self.data.rows.after, i64::MAX);
        let Some((first, last)) = ranges.first().zip(ranges.last()) else { return Ok(0.0) };
        let number = |sample: SampleRef<'_>| self.data.key.number(sample.value());
        // Start from the series' last value before the window, or else from its first value in it.
        Ok(number(last.last) - number(first.before.unwrap_or(first.first)))
    }

    /// Returns all points in the window in time order. Times are durations since the Unix epoch,
    /// and values are in the recorded unit.
    ///
    /// A value of `None` marks the end of the series, and appears once, at the first snapshot that
    /// lacks the series. The result is empty for a histogram.
    pub fn points(&self) -> Vec<(Duration, Option<f64>)> {
        let mut points = Vec::new();
        if self.data.key.is_histogram() {
            return points;
        }
        let mut was_present = false;
        self.data.for_each_scalar(|time, value| {
            if time > self.data.rows.after && (value.is_some() || was_present) {
                let number = value.map(|bits| self.data.key.number(bits));
                points.push((duration_from_millis(time), number));
            }
            was_present = value.is_some();
        });
        points
    }
}
