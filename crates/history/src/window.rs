//! What a program reads of the history: the series of one metric within a span of time.

use crate::reading::{Cell, Reading, Rows};
use crate::store::axis::since_1970;
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::{Definition, Error, HistogramSnapshot, Kind};

/// What the series of one metric did within a span of time.
///
/// It holds what it reads; history goes on meanwhile. Its bounds are generations: what was recorded in it is all that
/// was recorded after the last generation at or before its beginning, up to the last generation at or before its end.
/// Where only a coarser tier reaches that far, read "step" for "generation". [`Window::bounds`] tells them.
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
    /// From the generation that all of it comes after, to its last one; times since 1970-01-01 UTC. Where history does
    /// not reach back to the beginning of the window, from the first that there is.
    pub fn bounds(&self) -> (Duration, Duration) {
        let end = |time: Option<i64>| since_1970(time.unwrap_or_default());
        (end(self.times().next()), end(self.times().last()))
    }

    fn times(&self) -> impl Iterator<Item = i64> {
        self.rows.parts.iter().flat_map(|part| part.times[part.lo..part.hi].iter().copied())
    }

    /// The time between its bounds.
    pub fn span(&self) -> Duration {
        let (from, to) = self.bounds();
        to.saturating_sub(from)
    }

    /// The longest time between two generations (or steps) in it: a process that was stopped for a minute has a gap of
    /// a minute.
    pub fn longest_gap(&self) -> Duration {
        let gaps = self.times().zip(self.times().skip(1)).map(|(last, time)| time - last);
        since_1970(gaps.max().unwrap_or_default())
    }

    /// Its series, in no order.
    pub fn series(&self) -> impl ExactSizeIterator<Item = WindowSeries<'_>> {
        self.series.iter().map(WindowSeries)
    }

    /// What the histograms recorded in it, merged over its series: exact counts and an exact sum, and quantiles within
    /// the precision. Minimum and maximum are those of the buckets.
    ///
    /// # Errors
    /// The metric is no histogram.
    pub fn histogram(&self) -> Result<HistogramSnapshot, Error> {
        let mut all = HistogramSnapshot::empty(self.of.precision, self.of.unit);
        for series in self.series() {
            all.merge(&series.histogram_of(&self.of)?)?;
        }
        Ok(all)
    }

    /// How many values histograms recorded in it.
    ///
    /// # Errors
    /// The metric is no histogram.
    pub fn count(&self) -> Result<u64, Error> {
        Ok(self.histogram()?.count())
    }

    /// The exact sum of the values that histograms recorded in it, in the recorded unit.
    ///
    /// # Errors
    /// The metric is no histogram.
    pub fn sum(&self) -> Result<u128, Error> {
        Ok(self.histogram()?.sum())
    }

    /// The value below or at which the fraction `q` (0 to 1) of all values recorded in it lies; `None` without values.
    ///
    /// # Errors
    /// The metric is no histogram.
    pub fn quantile(&self, q: f64) -> Result<Option<u64>, Error> {
        Ok(self.histogram()?.quantile(q))
    }

    /// As [`Window::quantile`], of a histogram of nanoseconds.
    ///
    /// # Errors
    /// The metric is no histogram.
    pub fn quantile_duration(&self, q: f64) -> Result<Option<Duration>, Error> {
        Ok(self.histogram()?.quantile_duration(q))
    }

    /// How much counters rose in it, summed over its series. One that began anew counts from zero.
    ///
    /// # Errors
    /// The metric is no counter.
    pub fn increase(&self) -> Result<u64, Error> {
        self.series().try_fold(0u64, |sum, series| Ok(sum.wrapping_add(series.increase()?)))
    }

    /// How much counters rose a second between [`Window::bounds`]; 0 over no time. Unlike with PromQL's `rate`, nothing is
    /// extrapolated. What the history's first generation has is not in it: nobody knows how long that took.
    ///
    /// # Errors
    /// The metric is no counter.
    pub fn rate(&self) -> Result<f64, Error> {
        let (from, seconds) = (self.times().next().unwrap_or_default(), self.span().as_secs_f64());
        self.increase()?;
        let rose = self.series.iter().fold(0u64, |sum, one| sum.wrapping_add(one.increase(from)));
        Ok(if seconds > 0.0 { rose as f64 / seconds } else { 0.0 })
    }

    /// By how much gauges and up-down counters differ between the window's bounds, summed over its series. One that is
    /// there for a part of the window counts from its first value to its last.
    ///
    /// # Errors
    /// The metric is neither.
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
    /// Name, help, type and unit.
    pub fn definition(&self) -> &'a Definition {
        &self.0.key.definition
    }

    /// Labels, in the order of their names.
    pub fn labels(&self) -> &'a [(String, String)] {
        &self.0.key.labels
    }

    /// The value of a label.
    pub fn label(&self, name: &str) -> Option<&'a str> {
        self.0.key.label(name)
    }

    fn check(&self, wanted: &str, is: impl Fn(Kind) -> bool) -> Result<(), Error> {
        let Definition { name, kind, .. } = self.definition();
        if is(*kind) { Ok(()) } else { Err(wrong(name, kind.name(), wanted)) }
    }

    /// See [`Window::histogram`].
    ///
    /// # Errors
    /// The metric is no histogram.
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

    /// See [`Window::increase`].
    ///
    /// # Errors
    /// The metric is no counter.
    pub fn increase(&self) -> Result<u64, Error> {
        self.check("counter", |kind| kind == Kind::Counter)?;
        Ok(self.0.increase(self.0.rows.after))
    }

    /// See [`Window::delta`].
    ///
    /// # Errors
    /// The metric is a counter or a histogram.
    pub fn delta(&self) -> Result<f64, Error> {
        self.check("gauge or up-down counter", |kind| {
            !matches!(kind, Kind::Counter | Kind::Histogram)
        })?;
        let stretches = self.0.stretches(self.0.rows.after, i64::MAX);
        let Some((first, last)) = stretches.first().zip(stretches.last()) else { return Ok(0.0) };
        let number = |cell: Cell<_>| self.0.key.number(cell.value());
        Ok(number(last.last) - number(first.before.unwrap_or(first.first)))
    }

    /// All values in the window by time (since 1970-01-01 UTC), in the recorded unit. `None` says that the series was
    /// not there any more: it comes once, at the first generation without it. Empty for a histogram.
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
