//! Builds a layout while other threads keep registering series.
//!
//! Each build starts a new epoch and leaves out the series that are registered in it. One registration inserts all its series under
//! one hold of the lock, so a layout has all of an enum family or state set, or none of it. Exchanges and expiry cannot overlap a
//! build, because they hold [`locks::cutter`](tachometer_kernel::locks::cutter) too.

use super::constants::Constants;
use super::{FamilyLayout, Labels, Layout, NO_CELL, Other, SeriesLayout, ValueSource};
use crate::registry::scan::{Cursor, Progress, after};
use crate::registry::{Inner, Kind};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

impl Layout {
    /// The layout of `registry` now; `last` if nothing changed since. The caller holds the cutter's lock.
    ///
    /// `constant` labels are added to every series that has no label of that name. What is not in `known`, the layout that
    /// this engine or the one before it had, began after `since`, the time of the last snapshot.
    pub(crate) fn of(
        registry: &Inner,
        last: Option<&Arc<Layout>>,
        constant: &Labels,
        known: &Layout,
        since: Duration,
    ) -> Arc<Layout> {
        if let Some(last) = last.filter(|last| last.version == registry.lock().version) {
            return last.clone();
        }
        let mut reader = Reader::new(registry, since);
        while reader.step() {}
        Arc::new(reader.finish(constant, known))
    }

    /// Numbers the series, and fills the tables by which a snapshot reads their values.
    fn index(&mut self) {
        let (mut scalars, mut others, mut places) = (0, 0, 0);
        for (definition, series) in self.series() {
            scalars += usize::from(definition.kind != Kind::Histogram);
            match series.source {
                ValueSource::Cells(slot) => places = places.max(slot + 1),
                _ => others += 1,
            }
        }
        (self.cells, self.places) = (vec![NO_CELL; scalars], vec![NO_CELL; places]);
        self.others = Vec::with_capacity(others);
        for (family, FamilyLayout { definition, series, .. }) in (0..).zip(&mut self.families) {
            let count = match definition.kind {
                Kind::Histogram => &mut self.histograms,
                _ => &mut self.scalars,
            };
            for (at, one) in (0..).zip(series) {
                one.value = *count;
                *count += 1;
                match one.source {
                    ValueSource::Cells(slot) => {
                        self.cells[one.value] = slot as u32;
                        self.places[slot] = one.value as u32;
                    }
                    ValueSource::Head(slot) => {
                        self.others.push(Other { family, at, head: slot as u32 });
                    }
                    _ => self.others.push(Other { family, at, head: NO_CELL }),
                }
            }
        }
    }
}

/// Copies the series that a registry had when the reader was created.
struct Reader<'a> {
    registry: &'a Inner,
    version: u64,
    epoch: u32,
    since: Duration,
    /// The families so far. Some may be empty.
    families: Vec<FamilyLayout>,
    /// The position in the last family, and whether that shows durations; `None` once it is complete.
    current: Option<(Cursor, bool)>,
}

impl<'a> Reader<'a> {
    fn new(registry: &'a Inner, since: Duration) -> Self {
        let mut tables = registry.lock();
        tables.epoch = tables.epoch.wrapping_add(1);
        let (version, epoch, families) = (tables.version, tables.epoch, tables.families.len());
        drop(tables);
        let families = Vec::with_capacity(families);
        Reader { registry, version, epoch, since, families, current: None }
    }

    /// Locks the registry once, to start a family or to copy a chunk of it. Returns `false` at the end.
    fn step(&mut self) -> bool {
        let (Some((cursor, has_durations)), Some(family)) =
            (&mut self.current, self.families.last_mut())
        else {
            return self.start_family();
        };
        let progress = cursor.advance(self.registry, |labels, series| {
            if series.epoch == self.epoch {
                return;
            }
            // An old series must not look new when the epoch wraps around.
            series.epoch = self.epoch.wrapping_sub(1);
            let source = match series.source() {
                ValueSource::Head(slot) if *has_durations => ValueSource::Pair(slot),
                source => source,
            };
            let (labels, life) = (labels.clone(), Arc::downgrade(&series.life));
            family.series.push(SeriesLayout {
                labels,
                source,
                life,
                created: self.since,
                value: 0,
            });
        });
        if progress == Progress::Gone {
            family.series.clear();
        }
        if progress != Progress::More {
            self.current = None;
        }
        true
    }

    fn start_family(&mut self) -> bool {
        let tables = self.registry.lock();
        let last = self.families.last().map(|family| family.definition.name.as_str());
        let Some((name, family)) = after(&tables.families, last).next() else { return false };
        let with_durations = tables.paired.get(name).and_then(Option::as_ref);
        self.current = Some((Cursor::new(family.definition.clone()), with_durations.is_some()));
        let definition = with_durations.unwrap_or(&family.definition).clone();
        let len = family.series.len();
        drop(tables);
        let (bounds, series) = (definition.recorded_bounds(), Vec::with_capacity(len));
        self.families.push(FamilyLayout { definition, bounds, series });
        true
    }

    fn finish(self, constant: &Labels, known: &Layout) -> Layout {
        let (mut families, mut constants) = (self.families, Constants::new(constant));
        families.retain(|family| !family.series.is_empty());
        for FamilyLayout { definition, series, .. } in &mut families {
            series.shrink_to_fit();
            if !constants.is_empty() {
                let labels = constants.add(series.iter().map(|one| &one.labels));
                series.iter_mut().zip(labels).for_each(|(one, labels)| one.labels = labels);
                series.sort_unstable_by(|a, b| a.labels.cmp(&b.labels));
            }
            let known = &known.families;
            if let Ok(at) = known.binary_search_by(|f| f.definition.name.cmp(&definition.name)) {
                keep_creation_times(series, &known[at].series);
            }
        }
        let mut layout = Layout { version: self.version, families, ..Layout::unique() };
        layout.index();
        layout
    }
}

/// Gives the series that are also in `known` their earlier creation time. Both lists are sorted by labels.
fn keep_creation_times(series: &mut [SeriesLayout], known: &[SeriesLayout]) {
    let (mut known, mut unmatched) = (known.iter().peekable(), HashMap::new());
    for one in series.iter_mut() {
        let identity = one.identity();
        while let Some(old) = known.next_if(|k| k.identity() == identity || k.labels <= one.labels)
        {
            if old.identity() == identity {
                one.created = one.created.min(old.created);
                break;
            }
            unmatched.insert(old.identity(), old.created);
        }
    }
    // These were removed, or had other constant labels.
    unmatched.extend(known.map(|old| (old.identity(), old.created)));
    for one in series {
        if let Some(&created) = unmatched.get(&one.identity()) {
            one.created = one.created.min(created);
        }
    }
}

#[cfg(test)]
mod tests;
