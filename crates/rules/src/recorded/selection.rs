//! Binds selectors to both the recorded series and the underlying source.

use super::table::RecordedTable;
use super::{Layers, Map, Recorded};
use std::sync::Arc;
use tachometer_query::bound::{Bind, Found, Gained, Selection, Shape};
use tachometer_query::{Ends, Labels, Matcher};

impl Bind for Layers<&Recorded, &dyn Bind> {
    fn bind(&self, matchers: &Arc<[Matcher]>) -> Box<dyn Selection> {
        Box::new(OverlaySelection {
            base: self.base.bind(matchers),
            recorded: self.recorded.clone(),
            matchers: matchers.clone(),
            version: 0,
            selected: Vec::new(),
            union: None,
        })
    }
}

/// The selection of an [`Overlay`](super::Overlay).
struct OverlaySelection {
    base: Box<dyn Selection>,
    recorded: Recorded,
    matchers: Arc<[Matcher]>,
    /// The [version](RecordedTable::version) of the table at the last update.
    version: u64,
    /// The positions of the recorded series that match. They do not change during a read, because
    /// only the evaluating thread writes to the table.
    selected: Vec<usize>,
    union: Option<Union>,
}

/// The series of both layers.
struct Union {
    base: Shape,
    shape: Shape,
    /// For each series of `shape`, its index in `base` and its position in the table.
    indices: Vec<[Option<u32>; 2]>,
}

impl Union {
    fn new(base: Shape, table: &RecordedTable, selected: &[usize]) -> Union {
        let entry = |&position: &usize| (table.series.labels(position), position as u32);
        let mut recorded: Map<_, _> = selected.iter().map(entry).collect();
        let base_series = base.iter().zip(0..);
        let mut all: Vec<(&Labels, _)> = base_series
            .map(|(labels, index)| (labels, [Some(index), recorded.remove(labels)]))
            .collect();
        all.extend(recorded.into_iter().map(|(labels, index)| (labels, [None, Some(index)])));
        all.sort_by(|a, b| a.0.cmp(b.0));
        let indices = all.iter().map(|(_, indices)| *indices).collect();
        let shape = if all.len() == base.len() {
            base.clone()
        } else {
            all.iter().map(|(labels, _)| Labels::clone(labels)).collect()
        };
        Union { base, shape, indices }
    }
}

impl OverlaySelection {
    /// Updates the list of recorded series, and returns `true` if there are any.
    fn select(&mut self) -> bool {
        let table = self.recorded.read();
        let version = table.version(&self.matchers);
        if std::mem::replace(&mut self.version, version) != version {
            (self.selected, self.union) = (table.select(&self.matchers).collect(), None);
        }
        !self.selected.is_empty()
    }
}

impl Selection for OverlaySelection {
    fn latest(
        &mut self,
        from_ms: i64,
        to_ms: i64,
        each: &mut dyn FnMut(u32, i64, f64),
    ) -> Option<Found> {
        if !self.select() {
            return self.base.latest(from_ms, to_ms, each);
        }
        let mut base_samples = Vec::with_capacity(self.selected.len());
        let mut push = |index, time_ms, value| base_samples.push((index, (time_ms, value)));
        let base = self.base.latest(from_ms, to_ms, &mut push)?.shape;
        self.union.take_if(|union| !Arc::ptr_eq(&union.base, &base));
        let table = self.recorded.read();
        let union = self.union.get_or_insert_with(|| Union::new(base, &table, &self.selected));
        let (mut base_samples, mut has_data) = (base_samples.into_iter().peekable(), false);
        for (&[in_base, in_recorded], index) in union.indices.iter().zip(0..) {
            let stored = base_samples.next_if(|(index, _)| Some(*index) == in_base);
            // A recorded sample takes precedence over the source's, which is older.
            let recorded = in_recorded.and_then(|position| {
                table.prefetch_after(position as usize);
                table.series[position as usize].last_until(to_ms)
            });
            let (time_ms, value) = match (recorded, stored) {
                (Some((time_ms, sample)), _) if *time_ms >= from_ms => {
                    (*time_ms, sample.as_float()?)
                }
                (None, Some((_, sample))) => sample,
                _ => continue,
            };
            each(index, time_ms, value);
            has_data = true;
        }
        Some(Found { shape: union.shape.clone(), has_data })
    }

    fn ends(
        &mut self,
        from_ms: i64,
        to_ms: i64,
        each: &mut dyn FnMut(u32, &Ends),
    ) -> Option<Found> {
        if self.select() { None } else { self.base.ends(from_ms, to_ms, each) }
    }

    fn increases(
        &mut self,
        from_ms: i64,
        to_ms: i64,
        each: &mut dyn FnMut(u32, Gained<'_>),
    ) -> Option<Found> {
        if self.select() { None } else { self.base.increases(from_ms, to_ms, each) }
    }

    fn bytes(&self) -> usize {
        let union = |union: &Union| size_of_val(&*union.shape) + size_of_val(&*union.indices);
        self.base.bytes() + size_of_val(&*self.selected) + self.union.as_ref().map_or(0, union)
    }
}
