//! Derives a layout (the sorted list of series in a snapshot) from the previous layout and the
//! edits that were made since it was built.
//!
//! Only the series that were added or removed are searched for and sorted, and the registry is not
//! read. The entries of unchanged series are shared between both layouts. These series keep their
//! indices in the columns, the arrays that hold a snapshot's values.

use crate::registry::edits::Edit;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tachometer_model::layout::{
    Changes, ConstantLabels, FamilyLayout, Labels, Layout, Position, SeriesLayout, SeriesList,
};

/// A layout may have this many unused column indices, plus one for every four series. A layout with
/// more unused indices is built from scratch, which closes the gaps.
const UNUSED_ALLOWANCE: usize = 1 << 10;

/// The edits of one family, without the additions that a later removal has cancelled.
#[derive(Default)]
struct FamilyEdits<'a> {
    /// The index and the entry of the family in the previous layout, if it existed there.
    old: Option<(usize, &'a FamilyLayout)>,
    /// The additions, keyed by registration ID and by the address of the series' own labels.
    added: BTreeMap<(u64, usize), &'a Edit>,
    removed: Vec<&'a Edit>,
    /// The indices of the removed series in `old`, in ascending order.
    removed_indices: Vec<usize>,
}

/// The new layout, while the edits are being applied to it.
struct Updater<'a> {
    layout: Layout,
    changes: Changes,
    constants: ConstantLabels<'a>,
    /// The creation time of new series.
    created_at: Duration,
}

/// Fills the empty layout `next` by applying `edits` to `last`. Returns `None` if a full rebuild is
/// required.
pub(super) fn apply_edits(
    last: &Layout,
    next: Layout,
    edits: &[Edit],
    constant_labels: &Labels,
    created_at: Duration,
) -> Option<Layout> {
    // The series of an edit is looked up by its labels plus the constant labels. That lookup would
    // miss a series whose constant labels were omitted to avoid a duplicate.
    if last.has_collisions {
        return None;
    }

    let mut by_name = BTreeMap::<&str, FamilyEdits<'_>>::new();
    for (index, family) in last.families.iter().enumerate() {
        by_name.entry(&family.definition.name).or_default().old = Some((index, family));
    }
    for edit in edits {
        let family = by_name.entry(&edit.definition.name).or_default();
        let key = (edit.registration_id, edit.labels.address());
        // An edit with a `source` is an addition. Any other edit is a removal.
        if edit.source.is_some() {
            family.added.insert(key, edit);
        } else {
            family.added.remove(&key);
            family.removed.push(edit);
        }
    }

    let unused = last.unused.clone();
    let mut updater = Updater {
        layout: Layout { scalars: last.scalars, histograms: last.histograms, unused, ..next },
        changes: Changes { since: last.id, ..Changes::default() },
        constants: ConstantLabels::new(constant_labels),
        created_at,
    };
    for family in by_name.values_mut() {
        updater.remove(family);
    }
    for family in by_name.values() {
        updater.add(family)?;
    }

    let Updater { layout, changes, .. } = updater;
    let unused: usize = layout.unused.iter().map(Vec::len).sum();
    let is_dense = unused <= UNUSED_ALLOWANCE + layout.len() / 4;
    is_dense.then_some(Layout { changes: Some(changes), ..layout })
}

// The previous layout may already reflect an edit that was made while it was being built. These
// methods therefore compare registration IDs to decide whether an edit still has to be applied.
impl Updater<'_> {
    /// Finds the removed series of a family, and frees their indices.
    fn remove(&mut self, edits: &mut FamilyEdits<'_>) {
        let Some((family, FamilyLayout { definition, series, .. })) = edits.old else { return };
        for edit in &edits.removed {
            let labels = self.constants.extend_in(edit.scope.as_ref(), &edit.labels);
            if let Ok(index) = series.binary_search_by(|entry| entry.labels.cmp(&labels))
                && series[index].registration_id == edit.registration_id
            {
                edits.removed_indices.push(index);
            }
        }
        edits.removed_indices.sort_unstable();
        edits.removed_indices.dedup();
        for &index in &edits.removed_indices {
            self.changes.removed.push(Position { family, series: index });
            self.layout.free_index(definition.kind, series[index].value_index);
        }
    }

    /// Appends a family with its new series. Returns `None` if a full rebuild is required.
    fn add(&mut self, edits: &FamilyEdits<'_>) -> Option<()> {
        let FamilyEdits { old, added: additions, removed_indices, .. } = edits;
        let is_removed = |index| removed_indices.binary_search(&index).is_ok();
        let empty = SeriesList::default();
        let series = old.map_or(&empty, |(_, old)| &old.series);
        // Keep the old definition only if some of the old series remain.
        let has_old_series = removed_indices.len() < series.len();
        let mut definition =
            if has_old_series { old.map(|(_, old)| &old.definition) } else { None };

        let mut added = Vec::with_capacity(additions.len());
        for edit in additions.values() {
            let labels = self.constants.extend_in(edit.scope.as_ref(), &edit.labels);
            // A new series may have the labels of an old one only if the old one was removed.
            let index = match series.binary_search_by(|entry| entry.labels.cmp(&labels)) {
                Ok(index) if series[index].registration_id == edit.registration_id => continue,
                Ok(index) if !is_removed(index) => return None,
                Ok(index) | Err(index) => index,
            };
            // All series of the family must have the same definition.
            if !Arc::ptr_eq(definition.get_or_insert(&edit.definition), &edit.definition) {
                return None;
            }
            let source = edit.source.clone()?;
            let mut new = SeriesLayout::new(labels, source, edit.registration_id, self.created_at);
            // If the new series continues the series that it replaces, keep the creation time.
            if is_removed(index) && series[index].identity() == new.identity() {
                new.created_ns = series[index].created_ns;
            }
            added.push((index, new));
        }

        added.sort_unstable_by(|a, b| a.0.cmp(&b.0).then_with(|| a.1.labels.cmp(&b.1.labels)));
        // Only a full rebuild can resolve duplicates that the constant labels have caused.
        if added.windows(2).any(|pair| pair[0].1.labels == pair[1].1.labels) {
            return None;
        }
        // Without a definition the family has no series left, so it is left out.
        let Some(definition) = definition else { return Some(()) };

        let family = self.layout.families.len();
        for (added_before, (index, entry)) in added.iter_mut().enumerate() {
            entry.value_index = self.layout.take_index(definition.kind);
            // Convert the position in the old list to a position in the new list.
            let index =
                *index + added_before - removed_indices.partition_point(|removed| removed < index);
            self.changes.added.push(Position { family, series: index });
        }
        self.layout.push_family(definition.clone(), series.edited(removed_indices, added));
        Some(())
    }
}

#[cfg(test)]
mod tests;
