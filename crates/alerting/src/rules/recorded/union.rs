//! [`Union`] merges the series that a selector matches in two layers: the series that rules have
//! recorded, and the series of the underlying source (the base).

use tachometer_query::Labels;
use tachometer_query::bound::{ChangeLog, LogPosition, SeriesTable, insert_all};

/// A placeholder position, which means that the layer does not have the series.
const ABSENT: u32 = u32::MAX;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Layer {
    /// The underlying source. A position is an index in the [`SeriesTable`] that the source returns
    /// for the selector.
    Base,
    /// The recorded series. A position is an index in their table.
    Recorded,
}

/// A series that is in one or both layers.
#[derive(Clone, Copy)]
pub(super) struct Member {
    /// The index in [`Union::series_table`].
    pub(super) index: u32,
    /// The position in each [`Layer`], or [`ABSENT`].
    positions: [u32; 2],
}

impl Member {
    pub(super) fn position(&self, layer: Layer) -> Option<u32> {
        Some(self.positions[layer as usize]).filter(|position| *position != ABSENT)
    }
}

/// The selected series of both layers. The union is emptied when no recorded series is left,
/// because the base can then be read directly.
#[derive(Default)]
pub(super) struct Union {
    /// The label sets of the members, each at a stable index.
    pub(super) series_table: SeriesTable,
    /// Sorted by labels.
    pub(super) members: Vec<Member>,
    /// For each layer, how far its change log had been read at the last update.
    log_positions: [LogPosition; 2],
}

impl Union {
    /// Applies the changes in one layer's `log`. `matching_labels` returns the labels of the series
    /// at a position in that layer, if the selector matches it. `all_positions` returns the
    /// positions of all matching series, and is called only if the log does not reach back to the
    /// last update.
    ///
    /// The base must be updated after the recorded series.
    pub(super) fn update<'a>(
        &mut self,
        layer: Layer,
        log: &ChangeLog,
        matching_labels: impl Fn(u32) -> Option<&'a Labels>,
        all_positions: impl FnOnce() -> Vec<u32>,
    ) {
        // Rebuild the union if most of the table's indices are unused. Do so only for the layer
        // that is updated first, so that both layers are added again before the union is read.
        if layer == Layer::Recorded && self.series_table.is_sparse() {
            *self = Union::default();
        }
        let last_log_position =
            std::mem::replace(&mut self.log_positions[layer as usize], log.end());
        if last_log_position == log.end() {
            return;
        }

        // Clear every changed position, then add the series that are at those positions now. If the
        // log does not reach back far enough, `changed` is `None` and all positions are cleared.
        let changed = log.since(last_log_position);
        for member in &mut self.members {
            let position = &mut member.positions[layer as usize];
            if changed.as_ref().is_none_or(|changed| changed.contains(*position)) {
                *position = ABSENT;
            }
        }
        let changed = changed.map_or_else(all_positions, |changed| changed.iter().collect());
        let added =
            changed.into_iter().filter_map(|position| Some((matching_labels(position)?, position)));
        self.insert(layer, added.collect());

        self.members.retain(|member| {
            let is_removed = member.positions == [ABSENT; 2];
            if is_removed {
                self.series_table.remove(member.index);
            }
            !is_removed
        });
        let has_recorded =
            self.members.iter().any(|member| member.position(Layer::Recorded).is_some());
        if !has_recorded && !self.members.is_empty() {
            *self = Union { log_positions: self.log_positions, ..Union::default() };
            // The base's members were discarded, so its next update must add all of them again.
            self.log_positions[Layer::Base as usize] = LogPosition::default();
        }
    }

    /// Whether `layer` has not changed since its last update.
    pub(super) fn is_up_to_date(&self, layer: Layer, log: &ChangeLog) -> bool {
        self.log_positions[layer as usize] == log.end()
    }

    /// Sets the positions of series in `layer`, and adds members for those that are new.
    fn insert(&mut self, layer: Layer, mut added: Vec<(&Labels, u32)>) {
        added.sort_by_key(|(labels, _)| *labels);
        let mut new_members = Vec::new();
        for (labels, position) in added {
            match self
                .members
                .binary_search_by(|member| self.series_table[member.index].cmp(labels))
            {
                Ok(found) => self.members[found].positions[layer as usize] = position,
                Err(insert_index) => {
                    let mut positions = [ABSENT; 2];
                    positions[layer as usize] = position;
                    let index = self.series_table.insert(labels.clone());
                    new_members.push((insert_index, Member { index, positions }));
                }
            }
        }
        insert_all(&mut self.members, new_members);
    }

    pub(super) fn bytes(&self) -> usize {
        self.series_table.bytes() + self.members.capacity() * size_of::<Member>()
    }
}
