//! What a program reads of the history: the series of one metric within a span of time.

use crate::column::Origin;
use crate::reading::{Cell, Reading, Rows, Stretch};
use crate::store::axis::since_1970;
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::columns::HistogramExt as _;
use tachometer_engine::{Definition, Error, HistogramSnapshot, Kind};

/// The series of one metric over a time range.
///
/// A window holds on to the data that it covers, while the history continues to change. Its bounds
/// are aligned to snapshots: it contains everything recorded after the last snapshot at or before
/// the requested start, up to the last snapshot at or before the requested end. Where only a
/// coarser tier reaches back far enough, the bounds are aligned to that tier's steps instead.
/// [`Window::bounds`] returns the actual bounds.
#[derive(Clone, Debug)]
pub struct Window {
    /// What the metric is now: its precision and unit may have changed with an upgrade.
    pub(crate) of: Arc<Definition>,
    pub(crate) rows: Rows,
    pub(crate) series: Vec<Reading>,
}

/// One series of a [`Window`].
#[derive(Clone, Copy, Debug)]
pub struct WindowSeries<'a>(&'a Reading);

impl Window {
    /// Returns the times of the snapshot that the window starts after and of its last snapshot, as
    /// durations since the Unix epoch.
    ///
    /// If the history does not reach back to the requested start, the window starts at the oldest
    /// available snapshot.
    pub fn bounds(&self) -> (Duration, Duration) {
        let end = |time: Option<i64>| since_1970(time.unwrap_or_default());
        (end(self.times().next()), end(self.times().last()))
    }

    fn times(&self) -> impl Iterator<Item = i64> {
        self.rows.parts.iter().flat_map(|part| part.times[part.lo..part.hi].iter().copied())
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
        since_1970(gaps.max().unwrap_or_default())
    }

    /// Returns the window's series, in an unspecified order.
    pub fn series(&self) -> impl ExactSizeIterator<Item = WindowSeries<'_>> {
        self.series.iter().map(WindowSeries)
    }

    /// Returns the observations recorded in the window, merged across all series.
    ///
    /// The counts and the sum are exact, and quantiles are within the histogram's precision. The
    /// minimum and maximum are derived from the buckets.
    ///
    /// # Errors
    ///
    /// Returns an error if the metric is not a histogram.
    pub fn histogram(&self) -> Result<HistogramSnapshot, Error> {
        let mut all = HistogramSnapshot::empty(self.of.precision, self.of.unit);
        for series in self.series() {
            all.merge(&series.histogram_of(&self.of)?)?;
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
    /// # Errors
    ///
    /// Returns an error if the metric is not a histogram.
    pub fn sum(&self) -> Result<u128, Error> {
        Ok(self.histogram()?.sum())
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
    /// A float counter is stored in billionths from its first fraction on. If any series of the
    /// window has that [unit](WindowSeries::definition), so has the result.
    ///
    /// # Errors
    ///
    /// Returns an error if the metric is not a counter.
    pub fn increase(&self) -> Result<u64, Error> {
        self.increase_after(self.rows.after)
    }

    fn increase_after(&self, after: i64) -> Result<u64, Error> {
        self.series().try_fold(0u64, |sum, series| {
            series.check("counter", |kind| kind == Kind::Counter)?;
            let factor = self.of.unit.divisor() / series.definition().unit.divisor();
            let own = series.0.increase(after).saturating_mul(factor);
            Ok(sum.wrapping_add(own).wrapping_add(self.increase_at_move(series.0, after)))
        })
    }

    /// What a counter gained in the row in which it left `whole` for a series of a finer unit. Neither series has that on its own.
    fn increase_at_move(&self, whole: &Reading, after: i64) -> u64 {
        let factor = self.of.unit.divisor() / whole.key.definition.unit.divisor();
        let is_finer = |other: &&Reading| {
            other.key.definition.unit == self.of.unit && other.key.labels == whole.key.labels
        };
        let finer = (factor > 1).then(|| self.series.iter().find(is_finer)).flatten();
        let Some(finer) = finer else { return 0 };
        let mut had = Vec::new();
        whole.scalars(|_, value| had.push(value));
        let (mut row, mut gained) = (0usize, 0u64);
        finer.scalars(|time, value| {
            // A coarser tier can have both series in one row.
            let before = had[row].or(had[row.saturating_sub(1)]).filter(|_| time > after);
            let starts = |one: &Stretch<_>| one.origin == Origin::Unknown;
            if let Some((before, value)) = before.zip(value)
                && finer.stretches(time - 1, time).first().is_some_and(starts)
            {
                gained = gained.wrapping_add(value.saturating_sub(before.saturating_mul(factor)));
            }
            row += 1;
        });
        gained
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
        let (from, seconds) = (self.times().next().unwrap_or_default(), self.span().as_secs_f64());
        let rose = self.increase_after(from)?;
        Ok(if seconds > 0.0 { rose as f64 / seconds } else { 0.0 })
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

fn wrong(name: &str, is: &str, wanted: &str) -> Error {
    Error::NoSuchSeries {
        asked: format!("{name} of type {wanted}"),
        advice: format!("{name} is a {is}"),
    }
}

impl<'a> WindowSeries<'a> {
    /// Returns the metric's name, help text, type and unit.
    pub fn definition(&self) -> &'a Definition {
        &self.0.key.definition
    }

    /// Returns the labels, sorted by name.
    pub fn labels(&self) -> &'a [(String, String)] {
        &self.0.key.labels
    }

    /// Returns the value of the label `name`.
    pub fn label(&self, name: &str) -> Option<&'a str> {
        self.0.key.label(name)
    }

    fn check(&self, wanted: &str, is: impl Fn(Kind) -> bool) -> Result<(), Error> {
        let Definition { name, kind, .. } = self.definition();
        if is(*kind) { Ok(()) } else { Err(wrong(name, kind.name(), wanted)) }
    }

    /// Like [`Window::histogram`], but for this series only.
    ///
    /// # Errors
    ///
    /// Returns an error if the metric is not a histogram.
    pub fn histogram(&self) -> Result<HistogramSnapshot, Error> {
        self.histogram_of(self.definition())
    }

    fn histogram_of(&self, of: &Definition) -> Result<HistogramSnapshot, Error> {
        self.check("histogram", |kind| kind == Kind::Histogram)?;
        let (is, gained) = (self.definition(), self.0.gained(self.0.rows.after, i64::MAX));
        let same = (is.precision, is.unit) == (of.precision, of.unit);
        let mut histogram = if same { gained } else { gained.converted(is, of) }.histogram(of);
        histogram.set_time_unit(&of.name);
        Ok(histogram)
    }

    /// Like [`Window::increase`], but for this series only.
    ///
    /// # Errors
    ///
    /// Returns an error if the metric is not a counter.
    pub fn increase(&self) -> Result<u64, Error> {
        self.check("counter", |kind| kind == Kind::Counter)?;
        Ok(self.0.increase(self.0.rows.after))
    }

    /// Like [`Window::delta`], but for this series only.
    ///
    /// # Errors
    ///
    /// Returns an error if the metric is a counter or a histogram.
    pub fn delta(&self) -> Result<f64, Error> {
        self.check("gauge or up-down counter", |kind| {
            !matches!(kind, Kind::Counter | Kind::Histogram)
        })?;
        let stretches = self.0.stretches(self.0.rows.after, i64::MAX);
        let Some((first, last)) = stretches.first().zip(stretches.last()) else { return Ok(0.0) };
        let number = |cell: Cell<_>| self.0.key.number(cell.value());
        Ok(number(last.last) - number(first.before.unwrap_or(first.first)))
    }

    /// Returns all points in the window in time order. Times are durations since the Unix epoch,
    /// and values are in the recorded unit.
    ///
    /// A value of `None` marks the end of the series, and appears once, at the first snapshot that
    /// lacks it. The result is empty for a histogram.
    pub fn points(&self) -> Vec<(Duration, Option<f64>)> {
        let mut points = Vec::new();
        if self.definition().kind == Kind::Histogram {
            return points;
        }
        let mut there = false;
        self.0.scalars(|time, value| {
            if time > self.0.rows.after && (value.is_some() || there) {
                points.push((since_1970(time), value.map(|value| self.0.key.number(value))));
            }
            there = value.is_some();
        });
        points
    }
}
