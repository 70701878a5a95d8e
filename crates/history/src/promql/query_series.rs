//! Reads the samples of one selected series, without holding the store's lock.

use super::classic::BOUND_LABEL;
use super::distribution::distribution;
use super::first_readings::{FirstReadings, Reading};
use super::merged::Mergeable;
use super::scrapes::{Scrapes, times_of};
use super::window_cache::WindowCache;
use crate::float_histogram::cumulative_delta;
use crate::reading::{ContinuousRange, SeriesData};
use crate::store::series::{ClockId, Series as StoredSeries};
use crate::total::{HistogramTotal, Sum};
use std::sync::{Arc, OnceLock};
use tachometer_engine::columns::BucketDelta;
use tachometer_query::current::{charge, counts_from_zero};
use tachometer_query::{Content, Distribution, Increase, Labels, STALE, Series};

/// Limits the memory that a query spends on the histograms of one series before their total size is
/// known. A first pass keeps this many bytes of histograms, and only measures the rest. If the
/// total fits within the request's memory limit, a second pass builds the rest again.
const MAX_FIRST_PASS_BYTES: usize = 8 << 20;

/// A series of a history, as a query reads it. It holds the columns for the queried time range.
pub(super) struct QuerySeries {
    pub(super) labels: Labels,
    pub(super) data: SeriesData,
    /// The times of the synthetic [zero samples](super::zeros), which precede each start or restart
    /// of the series.
    zeros: Vec<i64>,
    /// Empty unless the query counts the increases of the series.
    pub(super) first_readings: FirstReadings,
    /// Set for a scraped series. Its samples have the times of the scrapes, instead of the times of
    /// the rows that store them.
    scrapes: Option<Scrapes>,
    /// A histogram's cumulative count at each time, computed on first use.
    counts: OnceLock<Vec<(i64, u64)>>,
    /// The cache of histogram increases in recently queried windows.
    windows: WindowCache,
}

impl QuerySeries {
    pub(super) fn new(
        series: &StoredSeries,
        labels: Labels,
        data: SeriesData,
        scrapes: Option<Scrapes>,
        windows: &WindowCache,
    ) -> QuerySeries {
        // A series from disk whose clock was inferred may have come from another process.
        let is_own = scrapes.is_none() || series.clock != ClockId::UNKNOWN;
        let has_zero_samples = is_own && series.has_zero_samples() && counts_from_zero();
        let mut zeros = if has_zero_samples { data.zeros() } else { vec![] };
        if let Some(scrapes) = &scrapes {
            zeros = zeros.into_iter().filter_map(|zero| scrapes.move_zero(zero)).collect();
        }
        let first_readings = if counts_from_zero() {
            FirstReadings::of(&data, scrapes.as_ref())
        } else {
            FirstReadings::default()
        };
        let windows = windows.clone();
        QuerySeries {
            labels,
            data,
            zeros,
            first_readings,
            scrapes,
            counts: OnceLock::new(),
            windows,
        }
    }

    fn zeros(&self, from_ms: i64, to_ms: i64) -> impl Iterator<Item = i64> {
        self.zeros.iter().copied().filter(move |zero| (from_ms..=to_ms).contains(zero))
    }

    /// Calls `each` with the time and the cumulative value of each sample of a histogram. `add`
    /// must add a delta to a cumulative value.
    pub(super) fn for_each_cumulative<T: Default>(
        &self,
        from_ms: i64,
        to_ms: i64,
        add: impl Fn(&mut T, &BucketDelta),
        mut each: impl FnMut(i64, &T),
    ) {
        if !self.data.key.is_histogram() {
            return;
        }
        let slices = &self.data.rows.slices;
        let mut zeros = self.zeros(from_ms, to_ms).peekable();
        let mut each = |time, total: &T| {
            if let Some(zero) = zeros.next_if(|zero| *zero < time) {
                each(zero, &T::default());
            }
            each(time, total);
        };
        if let Some(scrapes) = &self.scrapes {
            let samples = scrapes.within(from_ms, to_ms);
            let Some(first) = samples.first() else { return };
            let first_slice = slices.partition_point(|slice| slice.last_time() < first.row_ms);
            let mut time_of = times_of(samples);
            return self.data.for_each_cumulative(first_slice, add, |row_ms, total| {
                if let Some(time) = time_of(row_ms) {
                    each(time, total);
                }
            });
        }
        let first_slice = slices.partition_point(|slice| slice.last_time() < from_ms);
        self.data.for_each_cumulative(first_slice, add, |time, total| {
            if (from_ms..=to_ms).contains(&time) {
                each(time, total);
            }
        });
    }

    /// Returns the continuous range that has the stored sample at `time_ms`.
    pub(super) fn range_at(&self, time_ms: i64) -> Option<ContinuousRange<'_>> {
        let row_ms = match &self.scrapes {
            Some(scrapes) => scrapes.within(time_ms, time_ms).first()?.row_ms,
            None => time_ms,
        };
        let ranges = self.data.continuous_ranges(self.data.rows.after, i64::MAX);
        ranges.into_iter().find(|range| (range.first.time..=range.last.time).contains(&row_ms))
    }

    /// [`Series::floats`] before first readings have raised them.
    fn stored_floats(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        match &self.scrapes {
            Some(scrapes) => self.scraped_floats(scrapes, from_ms, to_ms, out),
            None => self.row_floats(from_ms, to_ms, out),
        }
    }

    /// [`Series::floats`] of a series whose samples have the times of their rows.
    fn row_floats(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        let is_in_range = |time: i64| (from_ms..=to_ms).contains(&time);
        let key = &self.data.key;
        let mut was_present = false;
        let mut zeros = self.zeros(from_ms, to_ms).peekable();
        self.data.for_each_scalar(|time, value| {
            if is_in_range(time) {
                if !key.is_histogram()
                    && let Some(zero) = zeros.next_if(|zero| *zero < time)
                {
                    // The zero replaces a staleness marker at the same time.
                    out.pop_if(|last| last.0 == zero);
                    out.push((zero, 0.0));
                }
                // A histogram has no float samples, but it gets a staleness marker when it ends.
                match value {
                    Some(bits) if !key.is_histogram() => out.push((time, key.exported(bits))),
                    None if was_present => out.push((time, STALE)),
                    _ => {}
                }
            }
            was_present = value.is_some();
        });
    }

    /// [`Series::floats`] of a scraped series.
    fn scraped_floats(
        &self,
        scrapes: &Scrapes,
        from_ms: i64,
        to_ms: i64,
        out: &mut Vec<(i64, f64)>,
    ) {
        let key = &self.data.key;
        let start = out.len();
        if !key.is_histogram() {
            let samples = scrapes.within(from_ms, to_ms);
            let mut time_of = times_of(samples);
            self.data.for_each_scalar(|row_ms, value| {
                out.extend(time_of(row_ms).zip(value.map(|bits| key.exported(bits))));
            });
            if let Some(last) = samples.last() {
                out.extend(self.zeros(from_ms, last.time).map(|zero| (zero, 0.0)));
            }
        }
        out.extend(scrapes.stale_times(from_ms, to_ms).map(|time| (time, STALE)));
        out[start..].sort_by_key(|(time, _)| *time);
    }

    /// [`Series::increase`] of a scraped histogram.
    fn scraped_increase(&self, scrapes: &Scrapes, from_ms: i64, to_ms: i64) -> Option<Increase> {
        let samples = scrapes.within(from_ms, to_ms);
        let (first, last) = (samples.first()?, samples.last()?);
        if self.zeros(from_ms, last.time).next().is_some()
            || self.data.continuous_ranges(first.row_ms - 1, last.row_ms).len() > 1
        {
            // The series began, or was interrupted, for example by a failed scrape. Only the values
            // show whether the target restarted meanwhile, so compare all samples.
            let mut all = Vec::new();
            self.histograms(from_ms, to_ms, &mut all);
            return Increase::of(&all);
        }
        if samples.len() < 2 {
            return None;
        }
        let span_ms = to_ms.saturating_sub(from_ms);
        let delta = self.windows.increase(&self.data, span_ms, first.row_ms, last.row_ms);
        let samples = samples.len() as u64;
        Some(Increase { first_ms: first.time, last_ms: last.time, samples, delta })
    }
}

impl Mergeable for QuerySeries {
    fn stored(&self) -> &QuerySeries {
        self
    }

    fn stored_readings(&self, from_ms: i64, to_ms: i64) -> Vec<(i64, Reading)> {
        // A bucket that is stored on its own may hold any of the values that were above its bound.
        let guard = if self.labels.get(BOUND_LABEL).is_some() { 0.0 } else { f64::NAN };
        let mut floats = Vec::new();
        self.stored_floats(from_ms, to_ms, &mut floats);
        floats.into_iter().map(|(time, value)| (time, Reading { value, guard })).collect()
    }

    fn stored_histograms(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, Arc<Distribution>)>) {
        // Stop building histograms once the request exceeds its memory limit. No error is returned
        // here. The query fails later, when the evaluator counts the result towards the same limit.
        let mut is_within_limit = true;
        let mut bytes = 0;
        let mut first_dropped_ms = None;
        let definition = &self.data.key.definition;
        let convert = |total: &HistogramTotal| {
            distribution(&total.to_delta().buckets, total.cumulative_sum(definition), definition)
        };
        self.for_each_cumulative(from_ms, to_ms, HistogramTotal::add, |time, total| {
            if is_within_limit {
                let histogram = convert(total);
                is_within_limit = charge(histogram.bytes()).is_ok();
                bytes += histogram.bytes();
                if bytes <= MAX_FIRST_PASS_BYTES {
                    out.push((time, Arc::new(histogram)));
                } else {
                    first_dropped_ms.get_or_insert(time);
                }
            }
        });

        if is_within_limit && let Some(first_dropped_ms) = first_dropped_ms {
            self.for_each_cumulative(
                first_dropped_ms,
                to_ms,
                HistogramTotal::add,
                |time, total| {
                    out.push((time, Arc::new(convert(total))));
                },
            );
        }
    }
}

impl Series for QuerySeries {
    fn labels(&self) -> &Labels {
        &self.labels
    }

    fn content(&self) -> Content {
        if self.data.key.is_histogram() { Content::Histograms } else { Content::Floats }
    }

    fn floats(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        let start = out.len();
        self.stored_floats(from_ms, to_ms, out);
        self.first_readings.raise(&mut out[start..]);
    }

    fn histograms(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, Arc<Distribution>)>) {
        let start = out.len();
        self.stored_histograms(from_ms, to_ms, out);
        self.first_readings.raise(&mut out[start..]);
    }

    fn latest_histogram(&self, from_ms: i64, to_ms: i64) -> Option<(i64, Arc<Distribution>)> {
        let (time_ms, row_ms) = match &self.scrapes {
            Some(scrapes) => {
                let last = scrapes.within(from_ms, to_ms).last()?;
                (last.time, last.row_ms)
            }
            None => {
                let last =
                    self.data.continuous_ranges(from_ms.saturating_sub(1), to_ms).pop()?.last;
                (last.time, last.time)
            }
        };
        if let Some(latest) = self.data.latest_at(row_ms) {
            let (definition, whole) = (&self.data.key.definition, cumulative_delta(latest));
            let sum = Sum::decode(whole.sum, definition);
            return Some((time_ms, Arc::new(distribution(&whole.buckets, sum, definition))));
        }
        let mut all = Vec::with_capacity(1);
        self.histograms(time_ms, time_ms, &mut all);
        all.pop()
    }

    fn increase(&self, from_ms: i64, to_ms: i64) -> Option<Increase> {
        if !self.data.key.is_histogram() {
            return None;
        }
        if let Some(scrapes) = &self.scrapes {
            return self.scraped_increase(scrapes, from_ms, to_ms);
        }

        let ranges = self.data.continuous_ranges(from_ms.saturating_sub(1), to_ms);
        let (first_ms, last_ms) = (ranges.first()?.first.time, ranges.last()?.last.time);
        let first_ms = self.zeros(from_ms, first_ms).next().unwrap_or(first_ms);
        let rows: usize = ranges.iter().map(|range| range.rows).sum();
        let samples = (rows + self.zeros(from_ms, last_ms).count()) as u64;
        if samples < 2 {
            return None;
        }
        let span_ms = to_ms.saturating_sub(from_ms);
        let delta = self.windows.increase(&self.data, span_ms, first_ms, to_ms);
        Some(Increase { first_ms, last_ms, samples, delta })
    }

    fn counts(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, f64)>) {
        let counts = self.counts.get_or_init(|| self.data.counts()).iter();
        if let Some(scrapes) = &self.scrapes {
            let mut time_of = times_of(scrapes.within(from_ms, to_ms));
            out.extend(
                counts.filter_map(|(row_ms, count)| Some((time_of(*row_ms)?, *count as f64))),
            );
            return;
        }
        let in_range = counts.filter(|(time, _)| (from_ms..=to_ms).contains(time));
        out.extend(in_range.map(|(time, count)| (*time, *count as f64)));
    }

    fn values_at(&self, time_ms: i64, enough: f64) -> f64 {
        if self.zeros.contains(&time_ms) {
            return 0.0;
        }
        let sample = self.scrapes.as_ref().and_then(|all| all.within(time_ms, time_ms).first());
        self.data.count_at(sample.map_or(time_ms, |sample| sample.row_ms), enough.ceil() as u64)
            as f64
    }
}
