//! The table of all series and their current values, by ID. Their rows are in the tiers.

use crate::store::compaction::Renumbering;
use crate::store::index::Index;
use crate::store::labels::OwnedLabels;
use crate::store::priority::Need;
use crate::store::series::{ClockId, Key, Series};
use crate::store::storage::ValueType;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use tachometer_engine::columns::{Identity, Layout, prefetch};
use tachometer_engine::external::SCRAPE_TIME;
use tachometer_support::changes::ChangeLog;

/// The tables that are indexed by ID grow by their length divided by this number.
pub(super) const GROWTH_DIVISOR: usize = 32;

#[derive(Debug, Default)]
pub(crate) struct SeriesTable {
    all: Vec<Option<Series>>,
    /// The IDs that can be reused.
    free_ids: Vec<u32>,
    by_key: Index,
    /// The current value of each series. For a histogram, it is the address of
    /// [`Series::histogram`].
    pub(super) values: Vec<u64>,
    /// The [`Series::value_type`] of each series.
    pub(super) value_types: Vec<ValueType>,
    /// Series that are absent from the last snapshot, and whose final value some tier has yet to
    /// store.
    pub(super) ending: Vec<u32>,
    /// The labels of the series that are not in the engine's layout.
    owned_labels: OwnedLabels,
    /// The size in bytes of the definitions of series that are not in the engine's layout.
    pub(super) definition_bytes: usize,
    changes: ChangeLog,
    /// The number of series that were ever inserted.
    last_serial: u64,
    has_scrapes: bool,
}

impl SeriesTable {
    /// The memory of one ID's entries, excluding the index.
    pub(super) const ENTRY_BYTES: usize =
        size_of::<Option<Series>>() + size_of::<u64>() + size_of::<ValueType>();

    /// The number of series, including those that have ended.
    pub(crate) fn len(&self) -> usize {
        self.by_key.len()
    }

    /// All IDs are below this number.
    pub(crate) fn id_count(&self) -> usize {
        self.all.len()
    }

    /// The number of IDs that have no series.
    pub(super) fn vacant_count(&self) -> usize {
        self.free_ids.len()
    }

    /// The number of IDs for which the table has space.
    pub(super) fn capacity(&self) -> usize {
        self.all.capacity()
    }

    #[inline]
    pub(crate) fn get(&self, id: u32) -> Option<&Series> {
        self.all.get(id as usize)?.as_ref()
    }

    #[inline]
    pub(super) fn get_mut(&mut self, id: u32) -> Option<&mut Series> {
        self.all.get_mut(id as usize)?.as_mut()
    }

    #[inline]
    pub(crate) fn prefetch(&self, id: u32) {
        prefetch::value(&self.all[id as usize]);
    }

    #[inline]
    pub(crate) fn prefetch_value(&self, id: u32) {
        prefetch::value(&self.values[id as usize]);
    }

    /// The bits of a scalar's current value. Reading them does not load the [`Series`].
    #[inline]
    pub(crate) fn value(&self, id: u32) -> u64 {
        self.values[id as usize]
    }

    #[inline]
    pub(crate) fn value_type(&self, id: u32) -> ValueType {
        self.value_types[id as usize]
    }

    /// Returns the ID of the series with this key.
    pub(crate) fn find(&self, key: &Key) -> Option<u32> {
        self.by_key.find(key, &self.all)
    }

    /// Iterates over the series with the name and the labels of `key`, whatever their definition.
    pub(super) fn versions<'a>(&'a self, key: &'a Key) -> impl Iterator<Item = &'a Series> {
        self.by_key.versions(key, &self.all)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Series> {
        self.all.iter().flatten()
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Series> {
        self.all.iter_mut().flatten()
    }

    /// The series whose metric name satisfies `accepts`.
    pub(crate) fn named(&self, accepts: impl Fn(&str) -> bool) -> impl Iterator<Item = &Series> {
        // The series of one metric share its definition, and most of them are adjacent. `accepts`
        // is therefore called only when the definition differs from that of the previous series.
        let mut last = std::ptr::null();
        let mut is_accepted = false;
        self.iter().filter(move |series| {
            let definition = &series.key.definition;
            if last != Arc::as_ptr(definition) {
                last = Arc::as_ptr(definition);
                is_accepted = accepts(&definition.name);
            }
            is_accepted
        })
    }

    /// The series that were recently inserted or removed, or that started or ended.
    pub(crate) fn changes(&self) -> &ChangeLog {
        &self.changes
    }

    /// Adds a series to the list of [changes](SeriesTable::changes).
    pub(super) fn note_change(&mut self, id: u32) {
        self.changes.push(id, self.all.len());
    }

    /// The highest [`Series::serial`] so far.
    pub(crate) fn last_serial(&self) -> u64 {
        self.last_serial
    }

    /// Makes space in the index for `additional` series.
    pub(super) fn reserve_index(&mut self, additional: usize) {
        self.by_key.reserve(additional, &self.all);
    }

    /// Adds a series that is not live yet, and returns its ID.
    pub(super) fn insert(&mut self, key: Key, identity: Identity, need: Need) -> u32 {
        let id = self.free_ids.pop().unwrap_or_else(|| {
            if self.all.len() == self.all.capacity() {
                self.all.reserve_exact(1 + self.all.len() / GROWTH_DIVISOR);
                self.grow_values();
            }
            self.all.push(None);
            (self.all.len() - 1) as u32
        });

        self.has_scrapes |= key.definition.name == SCRAPE_TIME;
        self.last_serial += 1;
        let series = Series {
            id,
            serial: self.last_serial,
            lookback_ms: need.lookback_ms,
            purpose: need.purpose,
            value_type: ValueType::of(key.definition.kind),
            key,
            identity,
            owns_labels: false,
            is_scraped: false,
            has_resumed: false,
            clock: ClockId::UNKNOWN,
            in_layout: false,
            is_live: false,
            last_seen: 0,
            histogram: None,
            snapshot_index: 0,
        };

        self.by_key.insert(&series, &self.all);
        self.values[id as usize] = 0;
        self.value_types[id as usize] = series.value_type;
        self.all[id as usize] = Some(series);
        self.note_change(id);
        id
    }

    /// Grows `values` and `value_types` to the table's capacity.
    fn grow_values(&mut self) {
        let capacity = self.capacity();
        self.values.reserve_exact(capacity - self.values.len());
        self.values.resize(capacity, 0);
        self.value_types.reserve_exact(capacity - self.value_types.len());
        self.value_types.resize(capacity, ValueType::Integer);
    }

    /// Removes a series, and returns `false` if there is none. [`SeriesTable::prune_ending`] must be
    /// called before the next insertion.
    pub(super) fn remove(&mut self, id: u32) -> bool {
        self.set_owns_labels(id, false);
        let Some(series) = self.all[id as usize].take() else { return false };
        self.by_key.remove(&series);
        self.free_ids.push(id);
        self.note_change(id);
        true
    }

    /// Drops the IDs of removed series from `ending`.
    pub(super) fn prune_ending(&mut self) {
        self.ending.retain(|&id| self.all[id as usize].is_some());
    }

    /// Drops the IDs of live and of removed series from `ending`.
    pub(super) fn retain_ended(&mut self) {
        let all = &self.all;
        self.ending.retain(|&id| all[id as usize].as_ref().is_some_and(|series| !series.is_live));
    }

    /// Gives the series with the highest IDs the unused lower ones, and frees the unused entries.
    pub(super) fn compact(&mut self) -> Renumbering {
        let len = self.len();
        let free_ids = std::mem::take(&mut self.free_ids);
        let mut lower_ids = free_ids.into_iter().filter(|id| (*id as usize) < len);
        let moved =
            self.all[len..].iter().map(|series| series.as_ref().and_then(|_| lower_ids.next()));
        let renumbering = Renumbering::new(len, moved.collect());

        renumbering.apply(&mut self.all);
        renumbering.apply(&mut self.values);
        renumbering.apply(&mut self.value_types);
        self.grow_values();
        for series in self.iter_mut() {
            renumbering.update(&mut series.id);
            renumbering.update(&mut series.clock.0);
        }
        self.by_key.renumber(&renumbering, &self.all);
        self.ending.iter_mut().for_each(|id| renumbering.update(id));
        // With a new list of changes, readers discard the IDs that they have cached.
        self.changes = ChangeLog::default();
        renumbering
    }

    /// Sets whether a series' labels count toward the history's memory. They do not count while the
    /// series is in the engine's layout, because the engine keeps them allocated anyway.
    pub(super) fn set_owns_labels(&mut self, id: u32, owns_labels: bool) {
        let series = self.all[id as usize].as_mut();
        if let Some(series) = series.filter(|series| series.owns_labels != owns_labels) {
            series.owns_labels = owns_labels;
            if owns_labels {
                self.owned_labels.add(&series.key.labels);
            } else {
                self.owned_labels.remove(&series.key.labels);
            }
        }
    }

    /// The memory of the labels that only the history keeps allocated, in bytes.
    pub(super) fn label_bytes(&self) -> usize {
        self.owned_labels.bytes()
    }

    /// Updates `definition_bytes` after series have ended or were removed.
    pub(super) fn recount_definition_bytes(&mut self) {
        let mut counted = HashSet::<_, foldhash::fast::RandomState>::default();
        self.definition_bytes = 0;
        for series in self.all.iter().flatten() {
            if series.owns_labels && counted.insert(Arc::as_ptr(&series.key.definition)) {
                self.definition_bytes += series.key.definition_bytes();
            }
        }
    }

    /// Whether the table has ever had a [`SCRAPE_TIME`] series, which holds a source's timestamps.
    #[inline]
    pub(crate) fn has_scrapes(&self) -> bool {
        self.has_scrapes
    }

    /// Returns the series that holds the times at which `series` was scraped.
    pub(crate) fn clock_of(&self, series: &Series) -> Option<&Series> {
        self.get(series.clock.0).filter(|clock| clock.key.definition.name == SCRAPE_TIME)
    }

    /// Sets the clock of each series in `layout`, the engine's list of series. `ids` has the ID of
    /// each of those series.
    pub(super) fn link_clocks(&mut self, layout: &Layout, ids: &[u32]) {
        let all = || layout.series().map(|(_, entry)| entry).zip(ids);
        let times = all().filter(|(entry, _)| entry.is_scrape_time());
        let clocks: HashMap<_, _> =
            times.map(|(entry, id)| (entry.external_store_id(), *id)).collect();
        for (entry, id) in all() {
            if let Some(series) = self.get_mut(*id) {
                let clock = entry.external_store_id().and_then(|source| clocks.get(&Some(source)));
                // If the clock series did not fit in the store, its ID is `REFUSED`, which has the
                // same value as `ClockId::NONE`.
                series.clock = clock.map_or(ClockId::NONE, |id| ClockId(*id));
            }
        }
    }

    /// Checks the running totals of labels and series against a recount.
    #[cfg(test)]
    pub(super) fn check_counts(&self) {
        let mut labels = OwnedLabels::default();
        for series in self.iter().filter(|series| series.owns_labels) {
            labels.add(&series.key.labels);
        }
        assert_eq!(labels.len(), self.owned_labels.len());
        assert_eq!(self.iter().count(), self.len());
    }
}
