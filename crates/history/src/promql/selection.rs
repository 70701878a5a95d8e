//! Binds a selector to the IDs of its series. The IDs are looked up again only when the store adds
//! or removes a series.

use super::QuerySeries;
use super::ends::Window;
use super::entries::{Entry, Version};
use super::sliding::SlidingWindow;
use super::windows::WindowCache;
use crate::History;
use crate::store::series::Series;
use crate::store::{BATCH, Store};
use std::collections::HashMap;
use std::sync::Arc;
use tachometer_query::bound::{Bind, Found, Gained, Selection, Shape};
use tachometer_query::{Ends, Labels, Matcher};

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
    /// The store's cache of windows and its size limit. The cache also identifies the store, which
    /// is replaced once the history has loaded.
    cache: (Arc<WindowCache>, usize),
    /// The store's version at the last update.
    version: Version,
    /// Sorted by labels.
    entries: Vec<Entry>,
    /// The [`Series::serial`] of each entry.
    serials: Vec<u64>,
    shape: Shape,
    /// The window of each entry, if the selection is read as histograms.
    windows: Vec<SlidingWindow>,
    window_bytes: usize,
}

impl SelectedSeries {
    /// Updates the entries if series were added, removed, started or ended since the last call.
    fn update(&mut self, history: &History, store: &Store) -> Option<()> {
        let mut series_cache = history.shared.owner.series_cache();
        let cache = series_cache.windows(store);
        if !Arc::ptr_eq(&cache.0, &self.cache.0) {
            *self = SelectedSeries { matchers: self.matchers.clone(), ..SelectedSeries::default() };
        }
        self.cache = cache;
        let version = store.version();
        if self.version.series != version.series {
            self.replace(series_cache.select(store, &self.matchers).ok()?);
        } else if self.version.presence != version.presence || version.presence.is_none() {
            for entry in &mut self.entries {
                *entry = entry.refreshed(store);
            }
        }
        self.version = version;
        Some(())
    }

    /// Replaces the entries. The shape and the windows are kept as far as possible.
    fn replace(&mut self, selected: Vec<(&Series, Labels)>) {
        let serials: Vec<u64> = selected.iter().map(|(series, _)| series.serial).collect();
        let (entries, labels) = Entry::all(selected);
        self.entries = entries;
        if serials == self.serials {
            return;
        }
        if !self.windows.is_empty() {
            let mut old: HashMap<_, _> = self.serials.iter().zip(self.windows.drain(..)).collect();
            let kept = serials.iter().map(|serial| old.remove(serial));
            self.windows = kept.map(Option::unwrap_or_default).collect();
        }
        (self.serials, self.shape) = (serials, labels.into());
    }

    /// See [`Selection::increases`].
    fn increases(
        &mut self,
        history: &History,
        from_ms: i64,
        to_ms: i64,
        each: &mut dyn FnMut(u32, Gained<'_>),
    ) -> Option<Found> {
        let store = history.store();
        self.update(history, &store)?;
        let rows = store.even_rows(from_ms.saturating_sub(1), to_ms);
        let mut window = Window::of(&store, &rows);
        // The windows of coarser tiers use the general evaluator, which reads them without the
        // lock.
        let extent = window.extent.clone()?;
        let (mut previous, mut has_data) = (None, false);
        self.windows.resize_with(self.entries.len(), SlidingWindow::default);
        for (position, entry) in self.entries.iter().enumerate() {
            if position % BATCH == 0 {
                let batch =
                    self.entries[position..].iter().zip(&self.windows[position..]).take(BATCH);
                let series = batch.map(|(entry, sliding)| (entry.id, sliding.offsets()));
                store.prefetch_columns(extent.first_block, series);
            }
            if let Some(upcoming) = self.windows.get(position + 2) {
                upcoming.prefetch();
            }
            let sliding = &mut self.windows[position];
            let series = store.get(entry.id)?;
            if !series.key.is_histogram() || store.may_be_scraped(series) {
                return None;
            }
            window.find(series);
            let is_current =
                window.stretches.last().is_some_and(|stretch| stretch.last.time == extent.last_ms);
            has_data |= is_current;
            if is_current && sliding.advance(&store, (series, &rows), &window) {
                sliding.read(series, |counts| each(entry.index, Gained::Counts(counts)));
            } else {
                sliding.clear();
                let Some(reading) = store.read(series, &rows) else { continue };
                let labels = self.shape[entry.index as usize].clone();
                let queried = QuerySeries::new((series, labels), (reading, None), &self.cache);
                each(entry.index, Gained::Series(&queried));
            }
            // Fall back if the window contains a series under both its old and its new definition.
            if previous.replace(entry.index) == Some(entry.index) {
                return None;
            }
        }
        self.found(history, &store, has_data)
    }

    /// Completes a read. Returns `None` if the selector also matches a histogram's classic series,
    /// such as `_bucket`.
    fn found(&self, history: &History, store: &Store, has_data: bool) -> Option<Found> {
        let parts = history.parts(store, &self.matchers, !has_data).ok()?;
        parts.is_none().then(|| Found { shape: self.shape.clone(), has_data })
    }
}

impl Selection for BoundSelection {
    fn latest(
        &mut self,
        from_ms: i64,
        to_ms: i64,
        each: &mut dyn FnMut(u32, i64, f64),
    ) -> Option<Found> {
        let BoundSelection { history, series } = self;
        let store = history.store_for_latest((from_ms, to_ms));
        series.update(history, &store)?;
        let has_data = store.each_latest(&series.entries, (from_ms, to_ms), each)?;
        series.found(history, &store, has_data)
    }

    fn ends(
        &mut self,
        from_ms: i64,
        to_ms: i64,
        each: &mut dyn FnMut(u32, &Ends),
    ) -> Option<Found> {
        let BoundSelection { history, series } = self;
        let store = history.store();
        series.update(history, &store)?;
        let has_data = store.each_ends(&series.entries, (from_ms, to_ms), each)?;
        series.found(history, &store, has_data)
    }

    fn increases(
        &mut self,
        from_ms: i64,
        to_ms: i64,
        each: &mut dyn FnMut(u32, Gained<'_>),
    ) -> Option<Found> {
        let BoundSelection { history, series } = self;
        let found = series.increases(history, from_ms, to_ms, each);
        // A read that fails may still have filled some windows.
        series.window_bytes = series.windows.iter().map(SlidingWindow::bytes).sum();
        found
    }

    fn bytes(&self) -> usize {
        let SelectedSeries { entries, serials, shape, window_bytes, .. } = &self.series;
        size_of_val(&**entries) + size_of_val(&**serials) + size_of_val(&**shape) + window_bytes
    }
}
