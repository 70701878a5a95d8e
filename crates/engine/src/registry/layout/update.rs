//! Derives a layout from the one before it and the edits since.
//!
//! Only the series that were added or removed are searched for and sorted, and the registry is not read. The others are copied in
//! runs, because readers need each family as one sorted slice.

use super::constants::Constants;
use super::{Edit, FamilyLayout, Labels, Layout, SeriesLayout};
use crate::registry::Kind;
use std::collections::BTreeMap;
use std::hint::black_box;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

/// How a layout differs from the one before it. A series that was replaced by another of the same labels is removed and added.
#[derive(Debug, Default)]
pub struct Changes {
    /// The ID of the earlier layout.
    pub since: u64,
    /// The scalars that are in both layouts, in ascending order.
    pub scalars: Vec<Kept>,
    /// The same for histograms.
    pub histograms: Vec<Kept>,
    /// The new series, as positions in this layout, in ascending order.
    pub added: Vec<Position>,
    /// The series that are gone, as positions in the earlier layout, in ascending order.
    pub removed: Vec<Position>,
}

/// Consecutive values of [`SeriesLayout::value`] that belong to the same series in two layouts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Kept {
    /// The first index in the earlier layout.
    pub from: usize,
    /// The first index in the later layout.
    pub to: usize,
    pub len: usize,
}

/// The series `families[family].series[at]` of a layout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    pub family: usize,
    pub at: usize,
}

impl Changes {
    /// The index that a histogram had in the earlier layout, unless it is new.
    pub(crate) fn earlier_histogram(&self, index: usize) -> Option<usize> {
        let runs = &self.histograms;
        let run = runs.get(runs.partition_point(|run| run.to + run.len <= index))?;
        Some(run.from + index.checked_sub(run.to)?)
    }
}

/// The net edits of one family.
#[derive(Default)]
struct FamilyEdits<'a> {
    added: BTreeMap<(u64, &'a Labels), &'a Edit>,
    removed: Vec<&'a Edit>,
}

struct Updater<'a> {
    layout: Layout,
    changes: Changes,
    constants: Constants<'a>,
    /// The creation time of new series.
    created: Duration,
}

impl Layout {
    /// Fills `next`, which is empty, with this layout after `edits`. Returns `None` if that takes a build from scratch.
    pub(super) fn updated(
        &self,
        next: Layout,
        edits: &[Edit],
        constant: &Labels,
        created: Duration,
    ) -> Option<Layout> {
        if self.has_collisions {
            return None;
        }
        let mut by_name = BTreeMap::<&str, (Option<_>, FamilyEdits<'_>)>::new();
        for old in self.families.iter().enumerate() {
            by_name.entry(&old.1.definition.name).or_default().0 = Some(old);
        }
        for edit in edits {
            let (_, family) = by_name.entry(&edit.definition.name).or_default();
            if edit.source.is_some() {
                family.added.insert((edit.life, &edit.labels), edit);
            } else {
                family.added.remove(&(edit.life, &edit.labels));
                family.removed.push(edit);
            }
        }
        let changes = Changes { since: self.id, ..Changes::default() };
        let mut updater =
            Updater { layout: next, changes, constants: Constants::new(constant), created };
        updater.layout.reserve_like(self, edits.len());
        for (old, edits) in by_name.into_values() {
            updater.family(old, &edits)?;
        }
        Some(Layout { changes: Some(updater.changes), ..updater.layout })
    }
}

impl Updater<'_> {
    /// Appends one family. A layout that was built during an edit may already reflect it, so edits are matched by their life.
    fn family(
        &mut self,
        old: Option<(usize, &FamilyLayout)>,
        edits: &FamilyEdits<'_>,
    ) -> Option<()> {
        let (old_index, series) = old.map_or((0, &[][..]), |(at, old)| (at, &old.series[..]));
        let find = |labels: &Labels| series.binary_search_by(|one| one.labels.cmp(labels));
        let mut gone = Vec::new();
        for edit in &edits.removed {
            let found = find(&self.constants.extend(&edit.labels)).ok();
            gone.extend(found.filter(|&at| series[at].life == edit.life));
        }
        gone.sort_unstable();
        gone.dedup();
        self.changes.removed.extend(gone.iter().map(|&at| Position { family: old_index, at }));

        let mut definition = old.filter(|_| gone.len() < series.len()).map(|it| &it.1.definition);
        let mut added = Vec::with_capacity(edits.added.len());
        for edit in edits.added.values() {
            let labels = self.constants.extend(&edit.labels);
            let at = match find(&labels) {
                Ok(at) if series[at].life == edit.life => continue,
                Ok(at) => gone.binary_search(&at).ok().map(|_| at)?,
                Err(at) => at,
            };
            if !Arc::ptr_eq(definition.get_or_insert(&edit.definition), &edit.definition) {
                return None;
            }
            let (source, life, created) = (edit.source.clone()?, edit.life, self.created);
            added.push((at, SeriesLayout { labels, source, life, created, value: 0 }));
        }
        added.sort_unstable_by(|a, b| a.1.labels.cmp(&b.1.labels));
        if added.windows(2).any(|pair| pair[0].1.labels == pair[1].1.labels) {
            return None;
        }
        let Some(definition) = definition else { return Some(()) };

        self.layout.push_family(definition.clone(), series.len() - gone.len() + added.len());
        let (mut next, mut gone) = (0, gone.into_iter().peekable());
        let added = added.into_iter().map(|(at, one)| (at, Some(one)));
        for (at, one) in added.chain([(series.len(), None)]) {
            while let Some(skipped) = gone.next_if(|&skipped| skipped < at) {
                self.keep(series, next..skipped, definition.kind);
                next = skipped + 1;
            }
            self.keep(series, next..at, definition.kind);
            next = at;
            if let Some(one) = one {
                let family = self.layout.families.len() - 1;
                let at = self.layout.families[family].series.len();
                self.changes.added.push(Position { family, at });
                self.layout.extend([one]);
            }
        }
        Some(())
    }

    /// Appends a run of series that have not changed.
    fn keep(&mut self, series: &[SeriesLayout], run: Range<usize>, kind: Kind) {
        let Some(first) = series[run.clone()].first() else { return };
        let (runs, to) = match kind {
            Kind::Histogram => (&mut self.changes.histograms, self.layout.histograms),
            _ => (&mut self.changes.scalars, self.layout.scalars),
        };
        let (from, len) = (first.value, run.len());
        match runs.last_mut() {
            Some(last) if (last.from + last.len, last.to + last.len) == (from, to) => {
                last.len += len
            }
            _ => runs.push(Kept { from, to, len }),
        }
        for chunk in series[run].chunks(64) {
            // Loads miss the cache in parallel, whereas the atomic increments of the clones would do so one after the other.
            black_box(chunk.iter().map(|one| Arc::strong_count(&one.labels)).sum::<usize>());
            self.layout.extend(chunk.iter().cloned());
        }
    }
}

#[cfg(test)]
mod tests;
