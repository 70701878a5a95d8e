//! Binds selectors to both the recorded series and the underlying source. A bound selector, or
//! selection, remembers which series it matches from one evaluation to the next.

use super::union::{Layer, Union};
use super::{Layers, Map, Recorded, is_current};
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
/// If any recorded series matches, `ends` and `increases`
/// return `None`, which makes the query read the overlay through the `Source` trait instead.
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

    /// Returns the base's samples in the window that are older than the recorded ones, by the index of their
    /// member. The union must be up to date.
    fn earlier_samples(&mut self, from_ms: i64, to_ms: i64) -> Option<Map<u32, Vec<(i64, f64)>>> {
        // For each index in the base, that of the member and the time of its first recorded sample.
        let mut wanted = Map::default();
        let table = self.recorded.read();
        for member in &self.union.members {
            let recorded = member.position(Layer::Recorded);
            let first =
                recorded.and_then(|position| table.series[position as usize].samples.front());
            let first_ms = first.map_or(i64::MAX, |(time_ms, _)| *time_ms);
            if let Some(base_index) = member.position(Layer::Base)
                && first_ms > from_ms
            {
                wanted.insert(base_index, (member.index, first_ms));
            }
        }
        drop(table);

        let mut earlier = Map::default();
        if wanted.is_empty() {
            return Some(earlier);
        }
        let read = self.base.floats(from_ms, to_ms, &mut |base_index, read| {
            if let Some(&(index, first_ms)) = wanted.get(&base_index) {
                let mut samples = Vec::new();
                read.append_to(from_ms, to_ms, &mut samples);
                samples.retain(|(time_ms, _)| *time_ms < first_ms);
                earlier.insert(index, samples);
            }
        })?;
        // Another thread may have changed the base's series since the union was updated.
        self.union.is_up_to_date(Layer::Base, read.series_table.changes()).then_some(earlier)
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

    fn present(
        &mut self,
        from_ms: i64,
        to_ms: i64,
        visit: &mut dyn FnMut(u32, i64, f64),
    ) -> Option<ReadResult> {
        if self.update_recorded() {
            self.latest(from_ms, to_ms, visit)
        } else {
            self.base.present(from_ms, to_ms, visit)
        }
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
        if !self.update_recorded() {
            return self.base.floats(from_ms, to_ms, visit);
        }
        // This brings the union up to date, and tells whether any series lasts to the window's end.
        let read = self.latest(from_ms, to_ms, &mut |_, _, _| {})?;
        let mut earlier = self.earlier_samples(from_ms, to_ms)?;

        let table = self.recorded.read();
        let mut samples = Vec::new();
        for member in &self.union.members {
            samples.clear();
            if let Some(earlier) = earlier.remove(&member.index) {
                samples.extend(earlier);
            }
            if let Some(position) = member.position(Layer::Recorded) {
                for (time_ms, sample) in table.series[position as usize].within(from_ms, to_ms) {
                    samples.push((*time_ms, sample.as_float()?));
                }
            }
            if !samples.is_empty() {
                visit(member.index, FloatSamples::Samples(&samples));
            }
        }
        Some(read)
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
