//! Binds a selector to the IDs of its series. The IDs are looked up again only when the store adds
//! or removes a series.

use super::QuerySeries;
use super::ends::Window;
use super::sliding::SlidingWindow;
use super::windows::WindowCache;
use crate::History;
use crate::store::Store;
use crate::store::series::Series;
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
    /// How many series the store had inserted and removed at the last update.
    version: (u64, u64),
    /// Sorted by labels.
    entries: Vec<Entry>,
    shape: Shape,
    /// The window of each entry, if the selection is read as histograms.
    windows: Vec<SlidingWindow>,
    window_bytes: usize,
}

#[derive(Clone, Copy)]
struct Entry {
    id: u32,
    /// The index of its labels in the shape. A series whose definition changed has several entries.
    index: u32,
    /// See [`Series::serial`].
    serial: u64,
}

impl SelectedSeries {
    /// Updates the entries if the store has added or removed series since the last call.
    fn update(&mut self, history: &History, store: &Store) -> Option<()> {
        let mut series_cache = history.shared.owner.series_cache();
        let cache = series_cache.windows(store);
        let version = (store.admission.inserted, store.admission.removed);
        if !Arc::ptr_eq(&cache.0, &self.cache.0) {
            *self = SelectedSeries { matchers: self.matchers.clone(), ..SelectedSeries::default() };
        }
        self.cache = cache;
        if self.version == version {
            return Some(());
        }
        let selected = series_cache.select(store, &self.matchers).ok()?;
        self.version = version;
        let serials = || self.entries.iter().map(|entry| entry.serial);
        if selected.iter().map(|(series, _)| series.serial).eq(serials()) {
            return Some(());
        }
        if !self.windows.is_empty() {
            let mut old: HashMap<_, _> = serials().zip(self.windows.drain(..)).collect();
            let kept = selected.iter().map(|(series, _)| old.remove(&series.serial));
            self.windows = kept.map(Option::unwrap_or_default).collect();
        }
        let mut shape: Vec<Labels> = Vec::with_capacity(selected.len());
        let entry = |(series, labels): (&Series, Labels)| {
            if shape.last() != Some(&labels) {
                shape.push(labels);
            }
            Entry { id: series.id, index: shape.len() as u32 - 1, serial: series.serial }
        };
        self.entries = selected.into_iter().map(entry).collect();
        self.entries.shrink_to_fit();
        self.shape = shape.into();
        Some(())
    }

    fn iter<'a>(&self, store: &'a Store) -> impl Iterator<Item = (&'a Series, u32)> {
        self.entries.iter().filter_map(move |entry| Some((store.get(entry.id)?, entry.index)))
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
        // The windows of coarser tiers are left to the general evaluator, which reads them without
        // the lock.
        let extent = window.extent.clone()?;
        let (mut previous, mut has_data) = (None, false);
        self.windows.resize_with(self.entries.len(), SlidingWindow::default);
        for (entry, sliding) in self.entries.iter().zip(&mut self.windows) {
            let series = store.get(entry.id)?;
            if !series.key.is_histogram() || store.may_be_scraped(series) {
                return None;
            }
            window.find(series);
            let is_current =
                window.stretches.last().is_some_and(|one| one.last.time == extent.last_ms);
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
        let has_data = store.each_latest(series.iter(&store), (from_ms, to_ms), each)?;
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
        let has_data = store.each_ends(series.iter(&store), (from_ms, to_ms), each)?;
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
        let SelectedSeries { entries, shape, window_bytes, .. } = &self.series;
        size_of_val(&**entries) + size_of_val(&**shape) + window_bytes
    }
}
