//! Builds a layout (the sorted list of series in a snapshot) while other threads keep registering
//! series.
//!
//! Usually a layout is [derived](super::update) from the previous layout. A build from scratch
//! instead reads the registry in chunks, and unlocks it in between.
//!
//! A build from scratch leaves out the series that are registered while it runs. To recognize them,
//! it increments the registry's build number, which each new series copies. One registration
//! inserts all its series without releasing the lock, so a layout has all of an enum family or
//! state set, or none of it.
//!
//! A build cannot overlap an update of external series or the expiry of idle series, because each
//! of these operations holds [`locks::cutter`](tachometer_kernel::locks::cutter).

use super::summaries::{Family, ScopedSeries, expand_edits, expand_families};
use super::update::apply_edits;
use crate::registry::RegistryInner;
use crate::registry::scan::{Cursor, Progress, entries_after};
use crate::registry::series_labels::{Labelled as _, SeriesLabels};
use crate::registry::start_times::{CopiedStarts, with_copied_start};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tachometer_model::layout::{ConstantLabels, Labels, Layout, SeriesLayout, SeriesList};

/// Returns the current layout of `registry`. The caller holds the cutter's lock.
///
/// `reusable` is the layout to derive the result from, and is returned as it is if nothing has
/// changed. Pass `None` to force a build from scratch.
///
/// Each of the `constant_labels` is added to every series that has no label of that name.
///
/// `previous` is the latest layout of this engine, or of the engine that used the registry before
/// it. Series that are in `previous` keep their creation time. New series get `created_at`, which
/// is the time of the last snapshot.
pub(crate) fn current_layout(
    registry: &RegistryInner,
    reusable: Option<&Arc<Layout>>,
    constant_labels: &Labels,
    previous: &Layout,
    created_at: Duration,
) -> Arc<Layout> {
    if let Some(last) = reusable {
        let mut tables = registry.lock();
        let next = Layout::unique();
        if tables.edits.is_empty_since(last.id) {
            return last.clone();
        }
        let mut log = tables.edits.restart(next.id, last.len());
        tables.last_layout_id = next.id;
        for edit in log.iter_mut().flat_map(|(_, edits)| edits) {
            let starts = tables.copied_totals.starts.get(edit.registration_id);
            edit.source = edit.source.take().map(|source| with_copied_start(source, starts));
        }
        drop(tables);
        if let Some((base_id, edits)) = log
            && base_id == last.id
            && let Some(next) =
                apply_edits(last, next, &expand_edits(edits, last), constant_labels, created_at)
        {
            return Arc::new(next);
        }
    }

    let mut reader = Reader::new(registry, created_at);
    while reader.step() {}
    Arc::new(reader.finish(constant_labels, previous))
}

/// Copies the series that a registry had when the reader was created.
struct Reader<'a> {
    registry: &'a RegistryInner,
    /// Empty except for its ID.
    layout: Layout,
    /// The number of this build. Series that have the same number are too new to include.
    build_number: u8,
    /// The creation time of new series.
    created_at: Duration,
    /// The starts of the counters that copy a total, by the ID of their registration.
    copied_starts: HashMap<u64, CopiedStarts>,
    /// The families copied so far. Some may be empty.
    families: Vec<Family>,
    /// The position in the family that is being copied, and whether that family is a histogram that
    /// has recorded a duration. `None` between families.
    current: Option<(Cursor, bool)>,
}

impl<'a> Reader<'a> {
    fn new(registry: &'a RegistryInner, created_at: Duration) -> Self {
        let mut tables = registry.lock();
        tables.build_number = tables.build_number.wrapping_add(1);
        let layout = Layout::unique();
        let build_number = tables.build_number;
        let family_count = tables.families.len();
        let series_count = tables.series_count();
        tables.edits.restart(layout.id, series_count);
        tables.last_layout_id = layout.id;
        let copied_starts = tables.copied_totals.starts.iter();
        let copied_starts = copied_starts.map(|(id, starts)| (id, starts.clone())).collect();
        drop(tables);
        let families = Vec::with_capacity(family_count);
        Reader {
            registry,
            layout,
            build_number,
            created_at,
            copied_starts,
            families,
            current: None,
        }
    }

    /// Locks the registry once, to start a family or to copy a chunk of it. Returns `false` at the
    /// end.
    fn step(&mut self) -> bool {
        let Some((cursor, has_durations)) = &mut self.current else { return self.start_family() };
        let (_, family) = self.families.last_mut().expect("`start_family` has added a family");
        let progress = cursor.advance(self.registry, |series| {
            if series.build_number == self.build_number {
                return;
            }
            // Keep the series' build number just behind the registry's. Otherwise the two would be
            // equal again after 256 builds, and the series would look new.
            series.build_number = self.build_number.wrapping_sub(1);
            let labels = series.labels();
            let id = series.registration.id();
            let source = series.layout_source(*has_durations);
            let source = with_copied_start(source, self.copied_starts.get(&id));
            let entry = SeriesLayout::new(labels.own.clone(), source, id, self.created_at);
            family.push((labels.scope.cloned(), entry));
        });
        if progress == Progress::Removed {
            family.clear();
        }
        if progress != Progress::More {
            self.current = None;
        }
        true
    }

    /// Moves to the next family in order of name. Returns `false` if there is none.
    fn start_family(&mut self) -> bool {
        let tables = self.registry.lock();
        let last = self.families.last().map(|(definition, _)| definition.name.as_str());
        let Some((name, family)) = entries_after(&tables.families, last).next() else {
            return false;
        };
        let converted = tables.converted_histograms.get(name).and_then(Option::as_ref);
        let has_durations = converted.is_some_and(|it| it.kind == family.definition.kind);
        self.current = Some((Cursor::new(family.definition.clone()), has_durations));
        let definition = converted.unwrap_or(&family.definition).clone();
        let len = family.series.len();
        drop(tables);
        self.families.push((definition, Vec::with_capacity(len)));
        true
    }

    /// Builds the layout from the copied series. See [`current_layout`] for the arguments.
    fn finish(self, constant_labels: &Labels, previous: &Layout) -> Layout {
        let mut layout = self.layout;
        let mut constants = ConstantLabels::new(constant_labels);
        let families = expand_families(self.families);
        for (definition, series) in families.into_iter().filter(|family| !family.1.is_empty()) {
            let mut series = with_all_labels(series, &mut constants);
            if let Some(previous) = previous.family(&definition.name) {
                carry_over_creation_times(&mut series, &previous.series);
            }
            for entry in series.iter_mut() {
                entry.value_index = layout.take_index(definition.kind);
            }
            layout.push_family(definition, series.into());
        }
        Layout { has_collisions: constants.has_collisions, ..layout }
    }
}

/// Adds the labels of its scope and the constant labels to each series, and sorts the series.
fn with_all_labels(
    mut scoped_series: Vec<ScopedSeries>,
    constants: &mut ConstantLabels<'_>,
) -> Vec<SeriesLayout> {
    // Sort by registration ID first, for speed. The labels are then read roughly in the order in
    // which they were allocated.
    scoped_series.sort_unstable_by_key(|(_, entry)| entry.registration_id);
    let mut labels = Vec::from_iter(
        scoped_series
            .iter()
            .map(|(scope, entry)| constants.extend_in(scope.as_ref(), &entry.labels)),
    );
    let mut order = order_of(&labels);
    let label_sets =
        scoped_series.iter().flat_map(|(scope, entry)| scope.iter().chain([&entry.labels]));
    if constants.can_collide(label_sets)
        && order.windows(2).any(|it| labels[it[0]] == labels[it[1]])
    {
        // Adding the constant labels has made two series equal, so one of the two must go without
        // them. `ConstantLabels::add` chooses that series by the order of its input. To make the
        // choice deterministic, give it the series in the order of their other labels.
        let plain = Vec::from_iter(scoped_series.iter().map(|(scope, entry)| {
            SeriesLabels { scope: scope.as_ref(), own: &entry.labels }.to_labels()
        }));
        let plain_order = order_of(&plain);
        let extended = constants.add(plain_order.iter().map(|index| &plain[*index]));
        for (index, extended) in plain_order.into_iter().zip(extended) {
            labels[index] = extended;
        }
        order = order_of(&labels);
    }

    // The series stay in their allocation, because a copy would add to the process's peak memory.
    let relabel = |((_, entry), labels): (ScopedSeries, Labels)| SeriesLayout { labels, ..entry };
    let mut series = Vec::from_iter(scoped_series.into_iter().zip(labels).map(relabel));
    for start in 0..series.len() {
        let mut target = start;
        loop {
            let source = std::mem::replace(&mut order[target], target);
            if source == start || source == target {
                break;
            }
            series.swap(target, source);
            target = source;
        }
    }
    series
}

/// Returns the indices of `sets`, in ascending order of their labels.
fn order_of(sets: &[Labels]) -> Vec<usize> {
    let (mut bytes, mut ends) = (Vec::new(), vec![0]);
    for labels in sets {
        push_sort_key(labels, &mut bytes);
        ends.push(bytes.len());
    }
    let key = |index: usize| &bytes[ends[index]..ends[index + 1]];
    let common_len = (0..sets.len()).fold(usize::MAX, |len, index| {
        key(0).iter().zip(key(index)).take(len).take_while(|(a, b)| a == b).count()
    });
    // The first bytes that differ decide most comparisons, which then follow no pointer.
    let mut order = Vec::from_iter((0..sets.len()).map(|index| {
        let mut head = [0; 8];
        head.iter_mut().zip(&key(index)[common_len..]).for_each(|(to, from)| *to = *from);
        (u64::from_be_bytes(head), index)
    }));
    order.sort_unstable_by(|a, b| a.0.cmp(&b.0).then_with(|| key(a.1).cmp(key(b.1))));
    order.iter().map(|(_, index)| *index).collect()
}

/// Appends a sort key for `labels` to `key`. Such keys have the same order as their labels, but are
/// faster to compare: comparing labels follows a pointer for each name and value.
fn push_sort_key(labels: &Labels, key: &mut Vec<u8>) {
    for text in labels.iter().flat_map(|(name, value)| [name, value]) {
        // UTF-8 has no byte 0xFF, so adding one to each byte frees zero for use as a terminator.
        key.extend(text.bytes().map(|byte| byte + 1));
        key.push(0);
    }
}

/// Carries over the creation time of each series that is also in `previous`, and shares its labels
/// if they have not changed. Both lists are sorted by labels.
fn carry_over_creation_times(series: &mut [SeriesLayout], previous: &SeriesList) {
    let mut previous = previous.iter().peekable();
    let mut unmatched = HashMap::new();
    for entry in series.iter_mut() {
        let identity = entry.identity();
        while let Some(old) =
            previous.next_if(|old| old.identity() == identity || old.labels <= entry.labels)
        {
            if old.identity() == identity {
                entry.created_ns = entry.created_ns.min(old.created_ns);
                if entry.labels == old.labels {
                    entry.labels = old.labels.clone();
                }
                break;
            }
            unmatched.insert(old.identity(), old.created_ns);
        }
    }

    // An old series is unmatched if it was removed, or if a change of the constant labels has moved
    // it in the sort order. Find the moved series by their identity.
    unmatched.extend(previous.map(|old| (old.identity(), old.created_ns)));
    for entry in series {
        if let Some(&created_ns) = unmatched.get(&entry.identity()) {
            entry.created_ns = entry.created_ns.min(created_ns);
        }
    }
}

#[cfg(test)]
mod tests;
