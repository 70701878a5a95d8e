//! Binds selectors to both the recorded series and the underlying source. A bound selector, or
//! selection, remembers which series it matches from one evaluation to the next.

use super::union::{Layer, Union};
use super::{Layers, Recorded, is_current};
use std::sync::Arc;
use tachometer_query::bound::{Bind, FloatSamples, HistogramIncrease, ReadResult, Selection};
use tachometer_query::{Ends, Matcher};

impl Bind for Layers<&Recorded, &dyn Bind> {
    fn bind(&self, matchers: &Arc<[Matcher]>) -> Box<dyn Selection> {
        Box::new(OverlaySelection {
            base: self.base.bind(matchers),
            recorded: self.recorded.clone(),
            matchers: matchers.clone(),
            union: Union::default(),
        })
    }
}

/// A selector that is bound to both layers of an [`Overlay`](super::Overlay).
///
/// Only `latest` can read recorded series. If any recorded series matches, the other
/// methods return `None`, which makes the query read the overlay through the `Source` trait instead.
struct OverlaySelection {
    /// The same selector, bound to the underlying source.
    base: Box<dyn Selection>,
    recorded: Recorded,
    matchers: Arc<[Matcher]>,
    /// The matching series of both layers, or empty if no recorded series matches.
    ///
    /// The union holds positions in the table of recorded series. They stay valid throughout a read
    /// of this selection, because the thread that reads it is the only one that writes the table.
    union: Union,
}

impl OverlaySelection {
    /// Updates the union with the recorded series that match, and returns `true` if there are any.
    fn update_recorded(&mut self) -> bool {
        let table = self.recorded.read();
        let matchers = &self.matchers;
        let matching_labels = |position: u32| {
            let position = position as usize;
            if position >= table.series.len() {
                return None;
            }
            let labels = table.series.labels(position);
            matchers.iter().all(|matcher| matcher.matches(labels)).then_some(labels)
        };
        let all_positions = || table.select(matchers).map(|position| position as u32).collect();
        self.union.update(Layer::Recorded, &table.changes, matching_labels, all_positions);
        !self.union.members.is_empty()
    }
}

impl Selection for OverlaySelection {
    fn latest(
        &mut self,
        from_ms: i64,
        to_ms: i64,
        visit: &mut dyn FnMut(u32, i64, f64),
    ) -> Option<ReadResult> {
        if !self.update_recorded() {
            return self.base.latest(from_ms, to_ms, visit);
        }
        let mut base_samples = Vec::with_capacity(self.union.members.len());
        let mut push = |index, time_ms, value| base_samples.push((index, (time_ms, value)));
        let base_table = self.base.latest(from_ms, to_ms, &mut push)?.series_table;
        let all_positions = || base_table.iter().map(|(index, _)| index).collect();
        let labels_at = |index| base_table.get(index);
        self.union.update(Layer::Base, base_table.changes(), labels_at, all_positions);

        let table = self.recorded.read();
        let mut has_data = false;
        // The base's samples and the members are both sorted by labels, so walk them in step.
        let mut base_samples = base_samples.into_iter().peekable();
        for member in &self.union.members {
            let base_index = member.position(Layer::Base);
            let base_sample = base_samples.next_if(|(index, _)| Some(*index) == base_index);
            // A recorded sample takes precedence over the base's sample, which is older.
            let recorded = member.position(Layer::Recorded).and_then(|position| {
                table.prefetch_after(position as usize);
                table.series[position as usize].last_at_or_before(to_ms)
            });
            let (time_ms, value) = match (recorded, base_sample) {
                (Some((time_ms, sample)), _) if is_current(*time_ms, sample, from_ms) => {
                    (*time_ms, sample.as_float()?)
                }
                (None, Some((_, sample))) => sample,
                _ => continue,
            };
            visit(member.index, time_ms, value);
            has_data = true;
        }
        Some(ReadResult { series_table: self.union.series_table.clone(), has_data })
    }

    fn ends(
        &mut self,
        from_ms: i64,
        to_ms: i64,
        visit: &mut dyn FnMut(u32, &Ends),
    ) -> Option<ReadResult> {
        if self.update_recorded() { None } else { self.base.ends(from_ms, to_ms, visit) }
    }

    fn floats(
        &mut self,
        from_ms: i64,
        to_ms: i64,
        visit: &mut dyn FnMut(u32, FloatSamples<'_>),
    ) -> Option<ReadResult> {
        if self.update_recorded() { None } else { self.base.floats(from_ms, to_ms, visit) }
    }

    fn increases(
        &mut self,
        from_ms: i64,
        to_ms: i64,
        visit: &mut dyn FnMut(u32, HistogramIncrease<'_>),
    ) -> Option<ReadResult> {
        if self.update_recorded() { None } else { self.base.increases(from_ms, to_ms, visit) }
    }

    fn bytes(&self) -> usize {
        self.base.bytes() + self.union.bytes()
    }
}
