//! Follows changes in the engine's [`Layout`], which lists the series of a snapshot. New series are
//! admitted to the store, and those that ended or restarted are marked.

use crate::column::Origin;
use crate::store::large::LargeMetrics;
use crate::store::policy::Eviction;
use crate::store::priority::Purpose;
use crate::store::series::{Key, Series};
use crate::store::{REFUSED, Store};
use std::cmp::Ordering;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use tachometer_engine::columns::{Changes, Identity, Layout, SeriesLayout, is_histogram};
use tachometer_engine::{Definition, HistogramSnapshot};

/// A series of a layout, with its shared definition.
type LayoutEntry<'a> = (&'a Arc<Definition>, &'a SeriesLayout);

fn entries(layout: &Layout) -> impl Iterator<Item = LayoutEntry<'_>> {
    let families = layout.families.iter();
    families.flat_map(|family| family.series.iter().map(|series| (&family.definition, series)))
}

fn entry(layout: &Layout, family: usize, index: usize) -> LayoutEntry<'_> {
    let family = &layout.families[family];
    (&family.definition, &family.series[index])
}

fn key((definition, series): LayoutEntry<'_>) -> Key {
    let is_summary_sum = series.is_summary_sum();
    Key { definition: definition.clone(), labels: series.labels.clone(), is_summary_sum }
}

/// The store's ID for each series of a layout, by the series' index in a snapshot. The ID is
/// [`REFUSED`] if the index is unused, or if the series did not fit within the memory limit.
#[derive(Clone, Debug, Default)]
pub(super) struct LayoutIds {
    pub(super) scalars: Vec<u32>,
    pub(super) histograms: Vec<u32>,
}

impl LayoutIds {
    fn get(&self, (definition, series): LayoutEntry<'_>) -> u32 {
        let ids = if is_histogram(definition.kind) { &self.histograms } else { &self.scalars };
        ids[series.value_index]
    }

    fn set(&mut self, (definition, series): LayoutEntry<'_>, id: u32) {
        let ids =
            if is_histogram(definition.kind) { &mut self.histograms } else { &mut self.scalars };
        ids[series.value_index] = id;
    }

    fn resize(&mut self, layout: &Layout) {
        self.scalars.resize(layout.scalars, REFUSED);
        self.histograms.resize(layout.histograms, REFUSED);
    }
}

/// The difference between a new layout and the store's. If the engine provides no list of changes,
/// all series count as removed and added.
#[derive(Debug)]
pub(super) struct LayoutDiff<'a> {
    /// The IDs of the series that the store already has.
    pub(super) ids: LayoutIds,
    /// Each added series with its ID: `None` if the store does not know the series, and [`REFUSED`]
    /// if it was refused before.
    added: Vec<(LayoutEntry<'a>, Option<u32>)>,
    /// The IDs of the removed series.
    removed: Vec<u32>,
}

impl LayoutDiff<'_> {
    /// The indices in a snapshot of the added series that are not histograms.
    pub(super) fn added_scalars(&self) -> impl Iterator<Item = u32> {
        let all = self.added.iter().map(|(entry, _)| entry);
        let scalars = all.filter(|(definition, _)| !is_histogram(definition.kind));
        scalars.map(|(_, series)| series.value_index as u32)
    }
}

/// The series that a new layout restarts.
#[derive(Debug, Default)]
pub(super) struct Restarts {
    /// Whether a coarser tier has yet to store the last value of such a series.
    pub(super) has_unstored_value: bool,
    /// The indices in the snapshot of the scraped histograms that have a new definition and a lower
    /// count. Their target has started from zero, as if the count had fallen under one definition.
    pub(super) reset_histograms: Vec<usize>,
}

impl Store {
    /// Looks up the series of `layout` in the store. If `should_readmit` is set, refused series are
    /// tried again.
    pub(super) fn diff_layout<'a>(
        &self,
        layout: &'a Layout,
        should_readmit: bool,
    ) -> LayoutDiff<'a> {
        // The list of changes omits refused series, which may fit once other series are removed. If
        // any series is refused, all series are therefore looked up.
        let can_apply_changes = !should_readmit && self.admission.refused == 0;
        let mut diff = match &layout.changes {
            Some(changes) if can_apply_changes && changes.since == self.feed.layout.id => {
                self.find_changed(layout, changes)
            }
            _ => self.find_all(layout),
        };
        diff.ids.resize(layout);
        for &(entry, id) in &diff.added {
            diff.ids.set(entry, id.unwrap_or(REFUSED));
        }
        diff
    }

    /// Looks up only the series that `changes` lists.
    fn find_changed<'a>(&self, layout: &'a Layout, changes: &Changes) -> LayoutDiff<'a> {
        let mut ids = self.feed.ids.clone();
        let mut removed = Vec::with_capacity(changes.removed.len());
        for position in changes.removed.iter() {
            let entry = entry(&self.feed.layout, position.family, position.series);
            removed.push(self.feed.ids.get(entry));
            ids.set(entry, REFUSED);
        }
        let added =
            changes.added.iter().map(|position| entry(layout, position.family, position.series));
        let added = added.map(|entry| (entry, self.series.find(&key(entry)))).collect();
        LayoutDiff { ids, added, removed }
    }

    /// Looks up every series of `layout`.
    fn find_all<'a>(&self, layout: &'a Layout) -> LayoutDiff<'a> {
        // Both layouts are sorted and mostly equal, so walking them together avoids most hashing.
        let mut previous = entries(&self.feed.layout).peekable();
        let mut find = |(definition, series): LayoutEntry<'_>| {
            while let Some(&(old_definition, old)) = previous.peek() {
                let is_shared = Arc::ptr_eq(old_definition, definition);
                let name_order = if is_shared {
                    Ordering::Equal
                } else {
                    old_definition.name.cmp(&definition.name)
                };
                let order = name_order.then_with(|| old.labels.cmp(&series.labels));
                if order.is_gt() {
                    break;
                }
                previous.next();
                if order.is_eq() {
                    let id = self.feed.ids.get((old_definition, old));
                    // The name and labels are equal. To reuse `id`, a refused series must also have
                    // the same identity, and a stored series must have the same definition.
                    let is_same = match id {
                        REFUSED => old.identity() == series.identity(),
                        _ => is_shared,
                    };
                    if is_same {
                        return Some(id);
                    }
                    break;
                }
            }
            self.series.find(&key((definition, series)))
        };

        let removed = entries(&self.feed.layout).map(|entry| self.feed.ids.get(entry));
        LayoutDiff {
            ids: LayoutIds::default(),
            added: entries(layout).map(|entry| (entry, find(entry))).collect(),
            removed: removed.filter(|id| *id != REFUSED).collect(),
        }
    }

    /// Finds the stored series that the new layout restarts, or replaces by one with another
    /// definition. `histograms` are those of the layout's snapshot.
    pub(super) fn find_restarts(
        &self,
        diff: &LayoutDiff<'_>,
        histograms: &[Arc<HistogramSnapshot>],
    ) -> Restarts {
        let (last_snapshot, mut restarts) = (self.last_common_snapshot(), Restarts::default());
        for &(entry @ (definition, series), stored_id) in &diff.added {
            let continues =
                |stored: &Series| stored.is_live && stored.identity == series.identity();
            if stored_id.is_some_and(|id| self.get(id).is_none_or(continues)) {
                continue;
            }
            let key = key(entry);
            for stored in self.series.versions(&key) {
                let last_seen =
                    if stored.in_layout { self.stats.snapshots } else { stored.last_seen };
                restarts.has_unstored_value |= !continues(stored) && last_seen > last_snapshot;

                let is_redefined_by_target = is_histogram(definition.kind)
                    && series.is_scraped()
                    && stored.in_layout
                    && stored_id != Some(stored.id);
                let has_fallen = |last: &Arc<HistogramSnapshot>| {
                    histograms[series.value_index].count() < last.count()
                };
                if is_redefined_by_target && stored.histogram.as_ref().is_some_and(has_fallen) {
                    restarts.reset_histograms.push(series.value_index);
                }
            }
        }
        restarts
    }

    /// Switches to a new layout. `origin` applies to new series that are known to start at zero.
    ///
    /// Series are matched by their [`Identity`]. The previous layout is still alive at this point,
    /// so none of its identities can have been reused for a new series.
    pub(super) fn adopt_layout(
        &mut self,
        layout: &Arc<Layout>,
        diff: LayoutDiff<'_>,
        origin: Origin,
    ) {
        let LayoutDiff { ids, added, mut removed } = diff;
        for &id in &removed {
            if let Some(series) = self.series.get_mut(id) {
                series.is_live = false;
                series.in_layout = false;
                series.last_seen = self.stats.snapshots - 1;
            }
        }
        self.feed.ids = ids;
        self.feed.layout = layout.clone();

        let mut restarted = Vec::new();
        for &(entry, id) in &added {
            match id.filter(|id| *id != REFUSED) {
                // The series continues under the same key, so `has_moved` is `false`.
                Some(id) if self.continues(id, entry.1) => self.resume(id, entry, false),
                Some(id) => restarted.push((id, entry)),
                None => {}
            }
        }

        // A series can move to another key while it keeps its identity. This happens in two cases:
        // - A histogram changes its unit with its first duration, or its kind with its first value
        //   that is no integer. Readers find the increase in that row from both keys.
        // - The engine omits a label that it normally adds, while another series of the metric sets
        //   that label explicitly.
        // The earlier values stay under the old key, so they must not count as an increase under
        // the new key. `had_values` shows whether a moved series had such values.
        removed.retain(|&id| self.get(id).is_some_and(|series| !series.is_live));
        let had_values = self.had_values(&removed);
        for (id, entry) in restarted {
            self.resume(id, entry, had_values.get(&entry.1.identity()) == Some(&true));
        }

        // `ending` lists the series whose final value some tier has yet to store. Drop the series
        // that are live again, because all tiers already have their earlier values.
        self.series.retain_ended();
        removed.retain(|&id| self.get(id).is_some_and(|series| !series.is_live));
        for &id in &removed {
            self.series.set_owns_labels(id, true);
            self.add_ended_bytes(id);
            self.series.note_change(id);
        }
        self.series.ending.extend(removed);

        let previous_time = self.feed.last_unix;
        let had_refused = self.admission.refused > 0;
        // The first value of an admitted series is not an increase from zero if the series had
        // values under another key, existed while it was refused, or does not start at zero.
        let origin_of = |layout_series: &SeriesLayout, stored_id: Option<u32>| {
            let had_values = had_values.get(&layout_series.identity()).copied();
            let was_refused =
                stored_id.is_some() || had_refused && layout_series.created() < previous_time;
            if had_values.unwrap_or(was_refused) || !layout_series.start().is_zero() {
                Origin::Unknown
            } else {
                origin
            }
        };

        let refused_before = self.stats.refused;
        self.admit_all(&added, origin_of);
        let refused = added.iter().filter(|(entry, _)| self.feed.ids.get(*entry) == REFUSED);
        self.stats.refused += refused.filter(|(_, stored_id)| stored_id.is_none()).count() as u64;
        if had_refused || self.stats.refused > refused_before {
            self.recount_refused();
        }
        if self.series.has_scrapes() {
            let ids: Vec<u32> = entries(layout).map(|entry| self.feed.ids.get(entry)).collect();
            self.series.link_clocks(layout, &ids);
        }
    }

    /// Returns `true` if `id` referred to `layout_series` in the previous snapshot.
    fn continues(&self, id: u32, layout_series: &SeriesLayout) -> bool {
        self.get(id).is_some_and(|series| {
            series.identity == layout_series.identity()
                && series.last_seen + 1 == self.stats.snapshots
        })
    }

    /// Links a stored series to its entry in the new layout. If `has_moved` is set, its values so
    /// far were counted under another key.
    fn resume(&mut self, id: u32, (definition, layout_series): LayoutEntry<'_>, has_moved: bool) {
        let continues = self.continues(id, layout_series);
        self.series.set_owns_labels(id, false);
        let Some(series) = self.series.get_mut(id) else { return };
        let restart = if series.identity == Identity::NONE {
            // The series did not come from this engine (it was loaded from disk, for example), so
            // the application's definition may be more recent.
            series.key.definition = definition.clone();
            Some(self.feed.resumed_origin)
        } else {
            (!continues).then_some(Origin::New)
        };
        if series.key.definition.buckets != definition.buckets {
            series.key.definition = definition.clone();
        }
        series.identity = layout_series.identity();
        if series.key.labels.address() != layout_series.labels.address() {
            series.key.labels = layout_series.labels.clone();
        }

        let start = layout_series.start();
        if let Some(origin) = restart {
            // `has_resumed` makes readers compare the first value of a series that returns with its
            // total with the last value before the interruption.
            series.has_resumed |= start.resumed_from().is_some() && !has_moved;
            let is_unknown = !start.is_zero();
            self.restart(id, if is_unknown || has_moved { Origin::Unknown } else { origin });
        }
        let has_first_reading = start.first_reading().is_some() && start.resumed_from().is_none();
        if has_moved || restart.is_some() && has_first_reading {
            // The stored value belongs to another series that had this key before. Clear the value,
            // so that a lower first value is not mistaken for a reset.
            self.set_value(id, 0);
        }

        if !continues {
            self.series.note_change(id);
        }
        self.mark_in_layout(id, layout_series);
    }

    /// Marks a series as part of the current layout.
    fn mark_in_layout(&mut self, id: u32, layout_series: &SeriesLayout) {
        if let Some(series) = self.series.get_mut(id) {
            series.is_live = true;
            series.in_layout = true;
            series.is_scraped = layout_series.is_scraped();
            series.key.is_summary_sum = layout_series.is_summary_sum();
            self.include_in_next_row(id);
        }
    }

    /// Admits the series in `added` that have no ID yet, as far as memory allows. Series that rules
    /// read are admitted first, and for each purpose those of small metrics.
    fn admit_all(
        &mut self,
        added: &[(LayoutEntry<'_>, Option<u32>)],
        origin_of: impl Fn(&SeriesLayout, Option<u32>) -> Origin,
    ) {
        let cost = self.constant_series_bytes();
        let is_new = |(entry, _): &&(LayoutEntry<'_>, _)| self.feed.ids.get(*entry) == REFUSED;
        let new = Vec::from_iter(added.iter().filter(is_new));
        // Finding the large metrics visits all series, and matters only if space is short.
        let all_fit = self.fixed_bytes() + new.len() * cost <= self.series_limit(false);
        let large =
            if all_fit || new.is_empty() { LargeMetrics::default() } else { self.large_metrics() };

        let mut classes = BTreeMap::<_, Vec<_>>::new();
        for &candidate @ ((definition, series), _) in new {
            let purpose = self.priorities.need(definition, &series.labels).purpose;
            classes
                .entry((purpose, !large.has_name(&definition.name)))
                .or_default()
                .push(candidate);
        }
        for ((purpose, is_small), mut candidates) in classes.into_iter().rev() {
            let has_priority = purpose == Purpose::Pages || is_small && purpose > Purpose::Queries;
            let limit = self.series_limit(has_priority);
            candidates.truncate(limit / cost);
            let target = limit.saturating_sub(candidates.len() * cost);
            self.evict_if(target, &large, |_, series, eviction| {
                Eviction::for_admission(purpose, is_small, !large.contains(series))
                    >= Some(eviction)
            });

            let capacity = limit.saturating_sub(self.fixed_bytes()) / cost;
            self.series.reserve_index(candidates.len().min(capacity));
            for (entry @ (_, layout_series), stored_id) in candidates {
                if self.fixed_bytes() + cost > limit {
                    break;
                }
                let key = key(entry);
                let id = if let Some(id) = self.series.find(&key) {
                    // A rule has recorded a series with the same key.
                    self.series.note_change(id);
                    id
                } else {
                    self.insert(key, layout_series.identity(), origin_of(layout_series, stored_id))
                };
                self.feed.ids.set(entry, id);
                self.mark_in_layout(id, layout_series);
            }
        }
    }

    /// Counts the series of the layout that are refused, and checks whether rules read one of them.
    pub(super) fn recount_refused(&mut self) {
        let refused =
            || entries(&self.feed.layout).filter(|entry| self.feed.ids.get(*entry) == REFUSED);
        let purposes = refused()
            .map(|(definition, series)| self.priorities.need(definition, &series.labels).purpose);
        let purpose = if self.priorities.is_empty() { None } else { purposes.max() };
        self.admission.refused = refused().count();
        self.admission.refused_purpose = purpose.unwrap_or_default();
    }

    /// Returns, by identity, whether each of these series was nonzero when it ended.
    fn had_values(&self, ids: &[u32]) -> HashMap<Identity, bool, foldhash::fast::RandomState> {
        let has_values = |series: &Series| match &series.histogram {
            Some(last) => !last.is_empty(),
            None => self.series.values[series.id as usize] != 0,
        };
        let all = ids.iter().filter_map(|&id| self.get(id));
        all.map(|series| (series.identity, has_values(series))).collect()
    }
}
