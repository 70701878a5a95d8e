//! The history as a source of PromQL queries: series with names and labels, in exported units.
//!
//! The history stores snapshots as rows in several tiers, each with its own resolution. A query
//! reads only the finest tier that reaches back to the query's start. Tiers are not mixed because
//! PromQL extrapolates by the average interval between samples, which is meaningless if some are
//! one second and others 15 seconds apart. A query that reads a coarser tier does not see data
//! newer than that tier's last row. Instant queries at the time of the latest snapshot read only
//! that snapshot.

mod batches;
mod changes;
mod classic;
mod distribution;
mod edges;
mod entries;
mod first_readings;
mod merged;
mod narrow;
mod parts;
mod query_series;
pub(crate) mod recorded;
pub(crate) mod rule_inputs;
mod scrapes;
mod selection;
pub(crate) mod series_cache;
mod sliding;
mod steps;
pub(crate) mod window_cache;
mod window_reader;
mod zeros;

use crate::History;
use crate::owner::OwnedStore;
use crate::reading::{Rows, SeriesData};
use crate::store::Store;
use crate::store::series::Series as StoredSeries;
use crate::store::timeline::duration_from_millis;
use classic::ClassicSelector;
use entries::SelectedEntry;
use merged::{Mergeable, MergedSeries};
use query_series::QuerySeries;
use scrapes::may_be_scraped;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, MutexGuard};
use tachometer_engine::{Kind, SlowOperation};
use tachometer_query::bound::Bind;
use tachometer_query::current::charge;
use tachometer_query::{
    Ends, InstantSample, Labels, Matcher, Metadata, QueryError, Sample, Series, Source, VisitBatch,
};
use window_reader::{Histograms, current_time, for_each_ends, for_each_latest};

impl Source for History {
    fn select(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        let store = self.store_from(from_ms)?;
        let mut found: Vec<Arc<dyn Mergeable>> = Vec::new();
        let stored = self.select_stored(&store, matchers)?;
        self.read_stored(&store, stored, from_ms, to_ms, |_, series| {
            found.push(Arc::new(series));
            Ok(())
        })?;

        // A name such as `x_bucket` can also select series that are derived from the histogram `x`.
        if let Some(selector) = self.classic_selector(&store, matchers)? {
            let mut stored = self.select_stored(&store, &selector.matchers)?;
            stored.retain(|(series, _)| series.key.is_histogram());
            self.read_stored(&store, stored, from_ms, to_ms, |series, histogram| {
                let definition = selector.definition_with_bounds(series);
                found.extend(selector.series(histogram, &definition, matchers)?);
                Ok(())
            })?;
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
        let store = self.store_from(from_ms)?;
        let (entries, labels) = SelectedEntry::all(self.select_stored(&store, matchers)?);
        let mut found = Vec::with_capacity(entries.len());
        let push = |index: u32, ends: &Ends| found.push((labels[index as usize].clone(), *ends));
        if for_each_ends(&store, &entries, from_ms, to_ms, push).is_none() {
            return Ok(None);
        }
        Ok(self.classic_selector(&store, matchers)?.is_none().then_some(found))
    }

    /// Supports only float series. The values of the latest snapshot are stored contiguously, so no
    /// column is read for them.
    fn latest(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Option<Vec<InstantSample>>, QueryError> {
        let store = self.store_for_latest(from_ms, to_ms)?;
        let stored = self.select_stored(&store, matchers)?;
        let Some(samples) = latest_samples(&store, stored, from_ms, to_ms) else { return Ok(None) };
        let classic = self.classic_selector(&store, matchers)?;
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
        let store = self.store_from(from_ms)?;
        let rows = Rows::of_one_tier(&store, from_ms, to_ms);
        let mut names = BTreeSet::new();
        for series in store.iter() {
            let name = series.key.definition.name.as_str();
            if !names.contains(name) && SeriesData::read(&store, series, &rows).is_some() {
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
        let (from, to) = (duration_from_millis(from_ms), duration_from_millis(to_ms));
        let all = self.store_from(from_ms)?.slowest(from, to);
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

    fn for_each_batch(
        &self,
        matchers: &[Matcher],
        max_series: usize,
        each: &mut VisitBatch<'_>,
    ) -> Result<bool, QueryError> {
        batches::for_each(self, matchers, max_series, each)
    }
}

/// Returns the last sample of each series of `stored`, which is sorted by labels. Returns `None` if
/// the series must be read in full instead.
fn latest_samples(
    store: &Store,
    stored: Vec<(&StoredSeries, Labels)>,
    from_ms: i64,
    to_ms: i64,
) -> Option<Vec<InstantSample>> {
    let (entries, labels) = SelectedEntry::all(stored);
    let mut samples = Vec::with_capacity(entries.len());
    for_each_latest(
        store,
        &entries,
        from_ms,
        to_ms,
        Histograms::FallBack,
        |index, time_ms, value| {
            let labels = labels[index as usize].clone();
            samples.push(InstantSample { labels, time_ms, value: Sample::Float(value) });
        },
    )?;
    Some(samples)
}

impl History {
    /// Calls `each` for every series of `stored` that has data in `from_ms..=to_ms`.
    fn read_stored(
        &self,
        store: &Store,
        stored: Vec<(&StoredSeries, Labels)>,
        from_ms: i64,
        to_ms: i64,
        mut each: impl FnMut(&StoredSeries, QuerySeries) -> Result<(), QueryError>,
    ) -> Result<(), QueryError> {
        let rows = Rows::of_one_tier(store, from_ms, to_ms);
        let windows = self.shared.owner.series_cache().windows(store);
        let mut scrape_reader: Option<scrapes::Reader<'_>> = None;
        for (series, labels) in stored {
            if may_be_scraped(store, series) {
                let reader = match &mut scrape_reader {
                    Some(reader) => reader,
                    None => {
                        scrape_reader.insert(scrapes::Reader::new(self, store, from_ms, to_ms)?)
                    }
                };
                if let Some((data, scrapes)) = reader.read(series)? {
                    if !scrapes.within(i64::MIN, to_ms).is_empty() {
                        each(
                            series,
                            QuerySeries::new(series, labels, data, Some(scrapes), &windows),
                        )?;
                    }
                    continue;
                }
            }
            if let Some(data) = SeriesData::read(store, series, &rows) {
                charge(data.heap_bytes())?;
                each(series, QuerySeries::new(series, labels, data, None, &windows))?;
            }
        }
        Ok(())
    }

    /// Returns the series of `store` that satisfy all `matchers`, sorted by labels.
    fn select_stored<'a>(
        &self,
        store: &'a Store,
        matchers: &[Matcher],
    ) -> Result<Vec<(&'a StoredSeries, Labels)>, QueryError> {
        self.shared.owner.series_cache().select(store, matchers)
    }

    /// Returns a selector if `matchers` name a classic series of a histogram `x`: `x_bucket`,
    /// `x_sum` or `x_count`. Stored series can have such a name too: a source may export no buckets
    /// or only classic ones, and version 1 of the on-disk log stored float histograms that way.
    fn classic_selector(
        &self,
        store: &Store,
        matchers: &[Matcher],
    ) -> Result<Option<ClassicSelector>, QueryError> {
        let Some(mut selector) = ClassicSelector::of(matchers) else { return Ok(None) };
        let named = self.select_stored(store, selector.name())?;
        let named = named.iter().map(|(series, _)| *series);
        let has_histogram = named.clone().any(|series| series.key.is_histogram());
        let floats = named.filter(|series| series.key.definition.kind == Kind::FloatHistogram);
        let latest = floats.max_by_key(|series| series.serial);
        selector.float_buckets = latest.map(|series| series.key.definition.buckets);
        Ok(has_histogram.then_some(selector))
    }

    /// Locks the store to read the last values in `from_ms..=to_ms`. Those are all in the last row
    /// of that range, so no older row needs to be loaded from disk.
    fn store_for_latest(
        &self,
        from_ms: i64,
        to_ms: i64,
    ) -> Result<MutexGuard<'_, OwnedStore>, QueryError> {
        let store = self.shared.owner.lock();
        if current_time(&store, from_ms, to_ms).is_some() {
            return Ok(store);
        }
        drop(store);
        self.store_from(to_ms.saturating_add(1))
    }
}
