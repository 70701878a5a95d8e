//! The history as a source of PromQL queries: series with names and labels, in exported units.
//!
//! The history stores snapshots as rows in several tiers, each with its own resolution. A query
//! reads only the finest tier that reaches back to the query's start. Tiers are not mixed because
//! PromQL extrapolates by the average interval between samples, which is meaningless if some are
//! one second and others 15 seconds apart. A query that reads a coarser tier does not see data
//! newer than that tier's last row. Instant queries at the time of the latest snapshot read only
//! that snapshot.

mod changes;
mod classic;
mod distribution;
mod entries;
mod merged;
mod narrow;
pub(crate) mod recorded;
pub(crate) mod rule_inputs;
pub(crate) mod scrapes;
mod selection;
pub(crate) mod series_cache;
mod sliding;
pub(crate) mod window_cache;
mod window_reader;
mod zeros;

use crate::History;
use crate::reading::SeriesData;
use crate::store::Store;
use crate::store::series::Series as StoredSeries;
use crate::store::timeline::duration_from_millis;
use crate::total::HistogramTotal;
use classic::ClassicSelector;
use distribution::distribution;
use entries::SelectedEntry;
use merged::MergedSeries;
use scrapes::{Scrapes, times_of};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, MutexGuard, OnceLock};
use tachometer_engine::columns::BucketDelta;
use tachometer_engine::{Kind, SlowOperation};
use tachometer_query::bound::Bind;
use tachometer_query::current::{charge, counts_from_zero};
use tachometer_query::{
    Content, Distribution, Ends, Increase, InstantSample, Labels, Matcher, Metadata, QueryError,
    STALE, Sample, Series, Source,
};
use window_cache::WindowCache;

/// Limits the memory that a query spends on the histograms of one series before their total size is
/// known. A first pass keeps this many bytes of histograms, and only measures the rest. If the
/// total fits within the request's memory limit, a second pass builds the rest again.
const UNMEASURED_HISTOGRAM_BYTES: usize = 8 << 20;

/// A series of a history, as a query reads it. It holds the columns for the queried time range.
struct QuerySeries {
    labels: Labels,
    data: SeriesData,
    /// The times of the synthetic [zero samples](mod@zeros) that precede each start of the series.
    zeros: Vec<i64>,
    /// The times of the samples, if they differ from the times of the rows.
    scrapes: Option<Scrapes>,
    /// A histogram's cumulative count at each time, computed on first use.
    counts: OnceLock<Vec<(i64, u64)>>,
    /// The cache of histogram increases in recently queried windows.
    windows: WindowCache,
}

impl QuerySeries {
    fn new(
        series: &StoredSeries,
        labels: Labels,
        data: SeriesData,
        scrapes: Option<Scrapes>,
        windows: &WindowCache,
    ) -> QuerySeries {
        let has_zero_samples = scrapes.is_none() && series.has_zero_samples() && counts_from_zero();
        let zeros = if has_zero_samples { data.zeros() } else { vec![] };
        let windows = windows.clone();
        QuerySeries { labels, data, zeros, scrapes, counts: OnceLock::new(), windows }
    }

    fn zeros(&self, from_ms: i64, to_ms: i64) -> impl Iterator<Item = i64> {
        self.zeros.iter().copied().filter(move |zero| (from_ms..=to_ms).contains(zero))
    }
}

impl Source for History {
    fn select(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        let store = self.store();
        let rows = store.single_tier_rows(from_ms, to_ms);
        let windows = self.shared.owner.series_cache().windows(&store);

        let mut scrape_reader: Option<scrapes::Reader<'_>> = None;
        let mut read = |series: &StoredSeries, labels| -> Result<Option<QuerySeries>, QueryError> {
            if store.may_be_scraped(series) {
                let reader = match &mut scrape_reader {
                    Some(reader) => reader,
                    None => {
                        scrape_reader.insert(scrapes::Reader::new(self, &store, from_ms, to_ms)?)
                    }
                };
                if let Some((data, scrapes)) = reader.read(series)? {
                    if scrapes.within(i64::MIN, to_ms).is_empty() {
                        return Ok(None);
                    }
                    let series = QuerySeries::new(series, labels, data, Some(scrapes), &windows);
                    return Ok(Some(series));
                }
            }
            let Some(data) = store.read(series, &rows) else { return Ok(None) };
            charge(data.heap_bytes())?;
            Ok(Some(QuerySeries::new(series, labels, data, None, &windows)))
        };

        let mut found: Vec<Arc<dyn Series>> = Vec::new();
        for (series, labels) in self.select_stored(&store, matchers)? {
            found.extend(read(series, labels)?.map(|series| Arc::new(series) as _));
        }

        // A name such as `x_bucket` can also select series that are derived from the histogram `x`.
        if let Some(selector) = self.classic_selector(&store, matchers, found.is_empty())? {
            for (series, labels) in self.select_stored(&store, &selector.matchers)? {
                if series.key.is_histogram()
                    && let Some(histogram) = read(series, labels)?
                {
                    let definition = selector.definition_with_bounds(series);
                    found.extend(selector.series(histogram, &definition, matchers)?);
                }
            }
            found.sort_by(|a, b| a.labels().cmp(b.labels()));
        }
        Ok(MergedSeries::all(found))
    }

    /// Supports only float series that are not scraped and whose definition is unchanged. Columns
    /// of closed blocks are read in place.
    fn ends(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Option<Vec<(Labels, Ends)>>, QueryError> {
        let store = self.store();
        let (entries, labels) = SelectedEntry::all(self.select_stored(&store, matchers)?);
        let mut found = Vec::with_capacity(entries.len());
        let push = |index: u32, ends: &Ends| found.push((labels[index as usize].clone(), *ends));
        if store.for_each_ends(&entries, from_ms, to_ms, push).is_none() {
            return Ok(None);
        }
        Ok(self.classic_selector(&store, matchers, found.is_empty())?.is_none().then_some(found))
    }

    /// Supports only float series. The values of the latest snapshot are stored contiguously, so no
    /// column is read for them.
    fn latest(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Option<Vec<InstantSample>>, QueryError> {
        let store = self.store_for_latest(from_ms, to_ms);
        let (entries, labels) = SelectedEntry::all(self.select_stored(&store, matchers)?);
        let mut samples = Vec::with_capacity(entries.len());
        let push = |index: u32, time_ms, value| {
            let labels = labels[index as usize].clone();
            let value = Sample::Float(value);
            samples.push(InstantSample { labels, time_ms, value });
        };
        if store.for_each_latest(&entries, from_ms, to_ms, push).is_none() {
            return Ok(None);
        }
        let classic = self.classic_selector(&store, matchers, samples.is_empty())?;
        Ok(classic.is_none().then_some(samples))
    }

    /// To list all metric names, this reads each metric's series only until one of them has data.
    fn label_values(
        &self,
        name: &str,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<String>, QueryError> {
        if name != tachometer_query::METRIC_NAME || !matchers.is_empty() {
            let series = self.select(matchers, from_ms, to_ms)?;
            let values: BTreeSet<_> =
                series.iter().filter_map(|series| series.labels().get(name)).collect();
            return Ok(values.into_iter().map(str::to_owned).collect());
        }
        let store = self.store();
        let rows = store.single_tier_rows(from_ms, to_ms);
        let mut names = BTreeSet::new();
        for series in store.iter() {
            let name = series.key.definition.name.as_str();
            if !names.contains(name) && store.read(series, &rows).is_some() {
                names.insert(name);
            }
        }
        Ok(names.into_iter().map(str::to_owned).collect())
    }

    fn slowest_operations(
        &self,
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<SlowOperation>, QueryError> {
        let all = self.slowest(duration_from_millis(from_ms), duration_from_millis(to_ms));
        charge(size_of_val(&*all))?;
        Ok(all)
    }

    fn metadata(&self, metric: Option<&str>) -> Vec<Metadata> {
        let store = self.store();
        let mut by_name: BTreeMap<&str, &StoredSeries> = BTreeMap::new();
        for series in store.iter() {
            let name = series.key.definition.name.as_str();
            if metric.is_none_or(|metric| metric == name) {
                // If an upgrade changed a metric, use its latest definition.
                let newest = by_name.entry(name).or_insert(series);
                if !newest.is_live && (series.is_live || series.last_seen > newest.last_seen) {
                    *newest = series;
                }
            }
        }

        let describe = |series: &StoredSeries| {
            let definition = &series.key.definition;
            let kind = match definition.kind {
                Kind::Counter | Kind::FloatCounter => "counter",
                Kind::Histogram | Kind::FloatHistogram => "histogram",
                Kind::Summary => "summary",
                Kind::Info => "info",
                Kind::StateSet => "stateset",
                _ => "gauge",
            };
            Metadata {
                metric: definition.name.clone(),
                kind,
                help: definition.help.clone(),
                unit: definition.unit.suffix().unwrap_or_default().to_owned(),
            }
        };
        by_name.into_values().map(describe).collect()
    }

    fn as_bind(&self) -> Option<&dyn Bind> {
        Some(self)
    }
}

impl History {
    /// Returns the series of `store` that satisfy all `matchers`, sorted by labels.
    fn select_stored<'a>(
        &self,
        store: &'a Store,
        matchers: &[Matcher],
    ) -> Result<Vec<(&'a StoredSeries, Labels)>, QueryError> {
        self.shared.owner.series_cache().select(store, matchers)
    }

    /// Returns a selector if `matchers` name a classic series of a histogram `x`: `x_bucket`,
    /// `x_sum` or `x_count`. Set `is_otherwise_empty` if no stored series matched.
    ///
    /// A stored series with such a name hides the one derived from the HDR histogram `x`, because
    /// both may hold the same values with different bounds. If `x` is a float histogram, both are
    /// selected instead: version 1 of the log format may have stored the older samples of `x` in a
    /// series named `x_bucket`.
    fn classic_selector(
        &self,
        store: &Store,
        matchers: &[Matcher],
        is_otherwise_empty: bool,
    ) -> Result<Option<ClassicSelector>, QueryError> {
        let Some(mut selector) = ClassicSelector::of(matchers) else { return Ok(None) };
        let named = self.select_stored(store, selector.name())?;
        let named = named.into_iter().map(|(series, _)| series);
        let floats = named.filter(|series| series.key.definition.kind == Kind::FloatHistogram);
        let latest = floats.max_by_key(|series| series.serial);
        selector.float_buckets = latest.map(|series| series.key.definition.buckets);
        Ok((is_otherwise_empty || latest.is_some()).then_some(selector))
    }

    /// Locks the store to read the last values in `from_ms..=to_ms`. If that range contains the
    /// latest snapshot, no older rows are needed, so this does not wait for the history to load
    /// from disk.
    fn store_for_latest(&self, from_ms: i64, to_ms: i64) -> MutexGuard<'_, Store> {
        let store = self.shared.owner.lock();
        if store.current_time(from_ms, to_ms).is_some() {
            return store;
        }
        drop(store);
        self.store()
    }
}

impl QuerySeries {
    /// Calls `each` with the time and the cumulative value of each sample of a histogram. `add`
    /// must add a delta to a cumulative value.
    fn for_each_cumulative<T: Default>(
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
        if let Some(scrapes) = &self.scrapes {
            let samples = scrapes.within(from_ms, to_ms);
            let Some(first) = samples.first() else { return };
            let first_slice = slices.partition_point(|slice| slice.last_time() < first.row_ms);
            let mut time_of = times_of(samples);
            return self.data.for_each_cumulative(first_slice, add, |row, total| {
                if let Some(time) = time_of(row) {
                    each(time, total);
                }
            });
        }
        let first_slice = slices.partition_point(|slice| slice.last_time() < from_ms);
        let mut zeros = self.zeros(from_ms, to_ms).peekable();
        self.data.for_each_cumulative(first_slice, add, |time, total| {
            if (from_ms..=to_ms).contains(&time) {
                if let Some(zero) = zeros.next_if(|zero| *zero < time) {
                    each(zero, &T::default());
                }
                each(time, total);
            }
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
            let mut time_of = times_of(scrapes.within(from_ms, to_ms));
            self.data.for_each_scalar(|row, value| {
                out.extend(time_of(row).zip(value.map(|bits| key.exported(bits))));
            });
        }
        out.extend(scrapes.stale_times(from_ms, to_ms).map(|time| (time, STALE)));
        out[start..].sort_by_key(|(time, _)| *time);
    }

    /// [`Series::increase`] of a scraped histogram.
    fn scraped_increase(&self, scrapes: &Scrapes, from_ms: i64, to_ms: i64) -> Option<Increase> {
        let samples = scrapes.within(from_ms, to_ms);
        let [first, .., last] = samples else { return None };
        if self.data.continuous_ranges(first.row_ms - 1, last.row_ms).len() > 1 {
            // The series was interrupted, for example by a failed scrape. Only the values show
            // whether the target restarted meanwhile, so compare all samples.
            let mut all = Vec::new();
            self.histograms(from_ms, to_ms, &mut all);
            return Increase::of(&all);
        }
        let span_ms = to_ms.saturating_sub(from_ms);
        let delta = self.windows.increase(&self.data, span_ms, first.row_ms, last.row_ms);
        let samples = samples.len() as u64;
        Some(Increase { first_ms: first.time, last_ms: last.time, samples, delta })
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
        if let Some(scrapes) = &self.scrapes {
            return self.scraped_floats(scrapes, from_ms, to_ms, out);
        }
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

    fn histograms(&self, from_ms: i64, to_ms: i64, out: &mut Vec<(i64, Arc<Distribution>)>) {
        // Stop building histograms once the request exceeds its memory limit. No error is returned
        // here, because the evaluator reports the error when it charges for the result.
        let mut has_capacity = true;
        let mut bytes = 0;
        let mut first_dropped_ms = None;
        let definition = &self.data.key.definition;
        let convert =
            |total: &HistogramTotal| distribution(total.populated(), total.sum, definition);
        self.for_each_cumulative(from_ms, to_ms, HistogramTotal::add, |time, total| {
            if has_capacity {
                let histogram = convert(total);
                has_capacity = charge(histogram.bytes()).is_ok();
                bytes += histogram.bytes();
                if bytes <= UNMEASURED_HISTOGRAM_BYTES {
                    out.push((time, Arc::new(histogram)));
                } else {
                    first_dropped_ms.get_or_insert(time);
                }
            }
        });

        if has_capacity && let Some(first_dropped_ms) = first_dropped_ms {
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
            return Some((time_ms, Arc::new(Distribution::of_snapshot(latest))));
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
            out.extend(counts.filter_map(|(row, count)| Some((time_of(*row)?, *count as f64))));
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
