//! Binds a selector to the IDs of its series, and uses the store's log of changes to keep those IDs
//! current.

use super::changes::{Changes, Version};
use super::entries::{SelectedEntry, prefetch_columns};
use super::query_series::QuerySeries;
use super::rule_inputs::is_selected;
use super::sliding::SlidingWindow;
use super::steps::{IdleSteps, is_idle_from};
use super::window_reader::{
    self, Histograms, WindowReader, for_each_ends, for_each_latest, is_float, scraped_series,
};
use crate::History;
use crate::reading::{Rows, SeriesData};
use crate::store::series::Series;
use crate::store::{PREFETCH_BATCH, REFUSED, Store};
use std::sync::Arc;
use tachometer_engine::columns::prefetch;
use tachometer_query::bound::{
    Bind, FloatSamples, HistogramIncrease, ReadResult, Selection, SeriesTable, insert_all,
};
use tachometer_query::{Ends, Labels, Matcher, Series as _};

impl Bind for History {
    fn bind(&self, matchers: &Arc<[Matcher]>) -> Box<dyn Selection> {
        let series = SelectedSeries { matchers: matchers.clone(), ..SelectedSeries::default() };
        Box::new(BoundSelection { history: self.clone(), series })
    }
}

struct BoundSelection {
    history: History,
    series: SelectedSeries,
}

#[derive(Default)]
struct SelectedSeries {
    matchers: Arc<[Matcher]>,
    /// The store's version at the last update.
    version: Version,
    /// Sorted by labels.
    entries: Vec<SelectedEntry>,
    /// The distinct label sets of the entries, by [`SelectedEntry::index`].
    series_table: SeriesTable,
    /// The window of each entry, if the selection is read as histograms. A histogram that has not
    /// changed in the window has none.
    windows: Vec<Option<Box<SlidingWindow>>>,
    /// The size of `windows` in bytes, as of the last read.
    window_bytes: usize,
    idle_steps: IdleSteps,
}

impl SelectedSeries {
    /// Updates the entries of the series that were added, removed, started or ended since the last
    /// call. Returns `None` if selecting the series fails.
    fn update(&mut self, history: &History, store: &Store) -> Option<()> {
        if self.version == Version::of(store) {
            return Some(());
        }
        let mut cache = history.shared.owner.series_cache();
        // Select all series again if the changes are no longer known, or if most indices of
        // `series_table` are unused.
        let added = match Changes::since(store, self.version) {
            Some(changes) if !self.series_table.is_sparse() => {
                self.apply_changes(&changes);
                let added = changes.added().filter(|series| {
                    is_selected(&series.key.definition, &series.key.labels, &*self.matchers)
                });
                cache.with_labels(store, added)
            }
            _ => {
                let matchers = self.matchers.clone();
                *self = SelectedSeries { matchers, ..SelectedSeries::default() };
                cache.select(store, &self.matchers).ok()?
            }
        };
        self.insert(added);
        self.version = Version::of(store);
        Some(())
    }

    /// Updates or removes the entries that have changed.
    fn apply_changes(&mut self, changes: &Changes<'_>) {
        // Removed entries are marked with the ID `REFUSED`, and dropped below.
        let mut has_removed = false;
        for entry in self.entries.iter_mut().filter(|entry| changes.contains(entry.id)) {
            self.idle_steps.forget(entry);
            match changes.retained(entry.id) {
                Some(series) => *entry = SelectedEntry::new(series, entry.index),
                None => {
                    entry.id = REFUSED;
                    has_removed = true;
                }
            }
        }
        if !has_removed {
            return;
        }

        let is_retained = |entry: &SelectedEntry| entry.id != REFUSED;
        for same_labels in self.entries.chunk_by(|a, b| a.index == b.index) {
            if !same_labels.iter().any(is_retained) {
                self.series_table.remove(same_labels[0].index);
            }
        }
        let mut entries = self.entries.iter();
        self.windows.retain(|_| entries.next().is_some_and(is_retained));
        self.entries.retain(is_retained);
    }

    /// Adds entries for `added`, which is sorted by labels.
    fn insert(&mut self, added: Vec<(&Series, Labels)>) {
        let SelectedSeries { entries, series_table, windows, .. } = self;
        let mut new: Vec<(usize, SelectedEntry)> = Vec::with_capacity(added.len());
        series_table.reserve(added.len());
        for (series, labels) in added {
            let position = entries.partition_point(|entry| series_table[entry.index] <= labels);
            // If a series' definition changed, it has two adjacent entries with the same labels,
            // and they must share one index. So compare the labels with those of the preceding
            // entry, which is either in `entries` or at the end of `new`.
            let previous =
                entries[..position].last().into_iter().chain(new.last().map(|new| &new.1));
            let existing_index =
                previous.map(|entry| entry.index).find(|index| series_table[*index] == labels);
            let index = existing_index.unwrap_or_else(|| series_table.insert(labels));
            new.push((position, SelectedEntry::new(series, index)));
        }
        if !windows.is_empty() {
            let empty = new.iter().map(|(position, _)| (*position, None));
            insert_all(windows, empty.collect());
        }
        insert_all(entries, new);
    }

    /// See [`Selection::floats`]. Returns `None` if the query must fall back to the general
    /// evaluator.
    fn floats(
        &mut self,
        history: &History,
        from_ms: i64,
        to_ms: i64,
        each: &mut dyn FnMut(u32, FloatSamples<'_>),
    ) -> Option<ReadResult> {
        let store = history.store_from(from_ms).ok()?;
        self.update(history, &store)?;
        let rows = Rows::of_one_tier(&store, from_ms, to_ms);
        let mut window = WindowReader::of(&store, &rows);
        // See `increases`.
        let numbers = window.extent.as_ref()?.rows.clone();
        self.idle_steps.begin_read(&store, &numbers);
        let (times, mut steps, mut samples) = (window.times(), Vec::new(), Vec::new());
        let (mut previous_index, mut has_data) = (None, false);
        let cache = history.shared.owner.series_cache().windows(&store);
        for batch in self.entries.chunks(window_reader::PREFETCH_BATCH) {
            window.prefetch(batch, |entry| self.idle_steps.has(&store, entry));

            for entry in batch {
                if !is_float(&store, entry) || scraped_series(&store, entry).is_some() {
                    return None;
                }
                steps.clear();
                if window.recent_steps(entry, &mut steps)
                    || self.idle_steps.get(&store, entry, &mut steps)
                {
                    has_data = true;
                    each(entry.index, FloatSamples::Steps(&times, &steps));
                } else {
                    let series = store.get(entry.id)?;
                    let is_in_last_row = window.find_ranges_to_end(series);
                    has_data |= is_in_last_row;
                    let Some(data) = SeriesData::read(&store, series, &rows) else { continue };
                    let labels = self.series_table[entry.index].clone();
                    let queried = QuerySeries::new(series, labels, data, None, &cache);
                    each(entry.index, FloatSamples::Series(&queried));
                    if let ([range], None) = (&window.ranges[..], window.zeros)
                        && is_in_last_row
                        && is_idle_from(&store, entry, numbers.end)
                    {
                        samples.clear();
                        queried.floats(range.first.time, to_ms, &mut samples);
                        self.idle_steps.insert(entry, &samples);
                    }
                }
                // Fall back if the window has a series under both its old and its new definition.
                if previous_index.replace(entry.index) == Some(entry.index) {
                    return None;
                }
            }
        }
        self.read_result(history, &store, has_data)
    }

    /// See [`Selection::increases`]. Returns `None` if the query must fall back to the general
    /// evaluator.
    fn increases(
        &mut self,
        history: &History,
        from_ms: i64,
        to_ms: i64,
        each: &mut dyn FnMut(u32, HistogramIncrease<'_>),
    ) -> Option<ReadResult> {
        let store = history.store_from(from_ms).ok()?;
        self.update(history, &store)?;
        let rows = Rows::of_one_tier(&store, from_ms, to_ms);
        let mut window = WindowReader::of(&store, &rows);
        // Only a window in the finest tier has an extent. For a coarser tier, fall back to the
        // general evaluator, which reads the rows without holding the store's lock.
        let extent = window.extent.clone()?;

        let mut previous_index = None;
        let mut has_data = false;
        let cache = history.shared.owner.series_cache().windows(&store);
        self.windows.resize_with(self.entries.len(), || None);
        for (position, entry) in self.entries.iter().enumerate() {
            if position % PREFETCH_BATCH == 0 {
                let rest = self.entries[position..].iter().zip(&self.windows[position..]);
                let batch = rest.take(PREFETCH_BATCH);
                let series = batch
                    .filter_map(|(entry, sliding)| Some((entry.id, sliding.as_ref()?.offsets())));
                prefetch_columns(&store, extent.first_block, series);
            }
            // Prefetch a batch ahead, and the counts two entries ahead, so that both are loaded by
            // the time they are read.
            if let Some(Some(upcoming)) = self.windows.get(position + PREFETCH_BATCH) {
                prefetch::value(&**upcoming);
            }
            if let Some(Some(upcoming)) = self.windows.get(position + 2) {
                upcoming.prefetch();
            }

            if is_float(&store, entry) || scraped_series(&store, entry).is_some() {
                return None;
            }
            if window.is_unchanged(entry) {
                self.windows[position] = None;
                has_data = true;
                if extent.rows.end - extent.rows.start >= 2 {
                    each(entry.index, HistogramIncrease::Unchanged);
                }
            } else {
                let sliding = self.windows[position].get_or_insert_default();
                let series = store.get(entry.id)?;
                let is_in_last_row = window.find_ranges_to_end(series);
                has_data |= is_in_last_row;
                if is_in_last_row && sliding.advance(&store, series, &rows, &window) {
                    sliding.read(|counts| each(entry.index, HistogramIncrease::Counts(counts)));
                } else {
                    sliding.clear();
                    let Some(data) = SeriesData::read(&store, series, &rows) else { continue };
                    let labels = self.series_table[entry.index].clone();
                    let queried = QuerySeries::new(series, labels, data, None, &cache);
                    each(entry.index, HistogramIncrease::Series(&queried));
                }
            }

            // Fall back if the window contains a series under both its old and its new definition.
            if previous_index.replace(entry.index) == Some(entry.index) {
                return None;
            }
        }
        self.read_result(history, &store, has_data)
    }

    /// Builds the result of a read. Returns `None` if the selector also matches a histogram's
    /// classic series, such as `_bucket`.
    fn read_result(&self, history: &History, store: &Store, has_data: bool) -> Option<ReadResult> {
        let classic = history.classic_selector(store, &self.matchers).ok()?;
        classic.is_none().then(|| ReadResult { series_table: self.series_table.clone(), has_data })
    }
}

impl BoundSelection {
    fn read_latest(
        &mut self,
        from_ms: i64,
        to_ms: i64,
        histograms: Histograms,
        each: &mut dyn FnMut(u32, i64, f64),
    ) -> Option<ReadResult> {
        let BoundSelection { history, series } = self;
        let store = history.store_for_latest(from_ms, to_ms).ok()?;
        series.update(history, &store)?;
        let has_data = for_each_latest(&store, &series.entries, from_ms, to_ms, histograms, each)?;
        series.read_result(history, &store, has_data)
    }
}

impl Selection for BoundSelection {
    fn latest(
        &mut self,
        from_ms: i64,
        to_ms: i64,
        each: &mut dyn FnMut(u32, i64, f64),
    ) -> Option<ReadResult> {
        self.read_latest(from_ms, to_ms, Histograms::FallBack, each)
    }

    fn present(
        &mut self,
        from_ms: i64,
        to_ms: i64,
        each: &mut dyn FnMut(u32, i64, f64),
    ) -> Option<ReadResult> {
        self.read_latest(from_ms, to_ms, Histograms::Present, each)
    }

    fn ends(
        &mut self,
        from_ms: i64,
        to_ms: i64,
        each: &mut dyn FnMut(u32, &Ends),
    ) -> Option<ReadResult> {
        let BoundSelection { history, series } = self;
        let store = history.store_from(from_ms).ok()?;
        series.update(history, &store)?;
        let has_data = for_each_ends(&store, &series.entries, from_ms, to_ms, each)?;
        series.read_result(history, &store, has_data)
    }

    fn floats(
        &mut self,
        from_ms: i64,
        to_ms: i64,
        each: &mut dyn FnMut(u32, FloatSamples<'_>),
    ) -> Option<ReadResult> {
        self.series.floats(&self.history, from_ms, to_ms, each)
    }

    fn increases(
        &mut self,
        from_ms: i64,
        to_ms: i64,
        each: &mut dyn FnMut(u32, HistogramIncrease<'_>),
    ) -> Option<ReadResult> {
        let BoundSelection { history, series } = self;
        let read_result = series.increases(history, from_ms, to_ms, each);
        // A read that fails may still have filled some windows.
        series.window_bytes = size_of_val(&*series.windows)
            + series.windows.iter().flatten().map(|window| window.bytes()).sum::<usize>();
        read_result
    }

    fn bytes(&self) -> usize {
        let SelectedSeries { entries, series_table, window_bytes, idle_steps, .. } = &self.series;
        entries.capacity() * size_of::<SelectedEntry>()
            + series_table.bytes()
            + window_bytes
            + idle_steps.bytes()
    }
}
