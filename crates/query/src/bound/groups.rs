//! [`SeriesGroups`] groups series by a subset of their labels, and keeps the groups up to date from
//! one evaluation of a query to the next.
//!
//! A series is identified by its index in a [`SeriesTable`], which is a table of label sets.

use super::{LogPosition, NodeResult, SeriesTable, Vector};
use crate::error::Result;
use crate::label_index::LabelIndex;
use crate::labels::{Labels, SharedLabel, is_metadata};
use crate::request::Request;

/// The entry of [`SeriesGroups::ids`] for an index at which the input's table has no series.
const UNUSED: u32 = u32::MAX;
/// The bytes that each lookup of a series counts towards the request's memory limit.
const BYTES_PER_LOOKUP: usize = 48;

/// Assigns an ID to each series of one or two vectors. Two series get the same ID if they agree in
/// the labels that the `keep` predicate of [`SeriesGroups::update`] accepts. An ID stays the same
/// for as long as any series has it.
#[derive(Default)]
pub(super) struct SeriesGroups {
    /// For each input, the position that its table's change log had at the last update.
    log_positions: [LogPosition; 2],
    /// For each input, the ID of each of its series.
    ids: [Vec<u32>; 2],
    /// The kept labels of each ID. An ID is an index in this table.
    series_table: SeriesTable,
    /// Finds the ID of a label set in `series_table`.
    index: LabelIndex,
    /// The number of series that have each ID.
    ref_counts: Vec<u32>,
    /// The memory of the label sets in `series_table`.
    label_bytes: usize,
}

impl SeriesGroups {
    /// Updates the IDs of the series that have changed since the last call. `keep` must be the same
    /// in every call.
    pub(super) fn update(
        &mut self,
        request: &Request,
        inputs: &[&Vector],
        keep: impl Fn(&str) -> bool,
    ) -> Result<()> {
        self.update_with(request, inputs, |input, labels| {
            labels.filtered(|name| keep(name) && !(input.drops_name && is_metadata(name)))
        })
    }

    /// Like [`SeriesGroups::update`], but `key` returns the labels by which a series is grouped.
    fn update_with(
        &mut self,
        request: &Request,
        inputs: &[&Vector],
        mut key: impl FnMut(&Vector, &Labels) -> Labels,
    ) -> Result<()> {
        // Start again if most IDs are unused, to free their memory.
        if self.series_table.is_sparse() {
            *self = SeriesGroups::default();
        }
        for (side, input) in inputs.iter().enumerate() {
            let log = input.series_table.changes();
            if self.log_positions[side] == log.end() {
                continue;
            }
            let limit = input.series_table.index_limit();
            let changed: Vec<u32> = match log.since(self.log_positions[side]) {
                Some(changed) => changed.iter().collect(),
                // The log does not reach back far enough, so treat every index as changed.
                None => (0..limit.max(self.ids[side].len()) as u32).collect(),
            };
            request.charge(changed.len() * BYTES_PER_LOOKUP)?;
            self.log_positions[side] = log.end();
            grow(&mut self.ids[side], limit, UNUSED);

            let mut old_ids = Vec::new();
            for index in changed {
                let labels = input.series_table.get(index);
                let id = labels.map_or(UNUSED, |labels| self.acquire(key(input, labels)));
                let old = std::mem::replace(&mut self.ids[side][index as usize], id);
                if old != UNUSED {
                    old_ids.push(old);
                }
            }
            self.ids[side].truncate(limit);
            // The old IDs are released last, so that a series that only moved to another index
            // keeps its ID.
            for id in old_ids {
                self.release(id);
            }
        }
        Ok(())
    }

    /// Returns the ID of `labels`, creating it if necessary, and increments its reference count.
    fn acquire(&mut self, labels: Labels) -> u32 {
        let id = self.index.find(&labels, |id| &self.series_table[id]).unwrap_or_else(|| {
            self.label_bytes += label_bytes(&labels);
            let id = self.series_table.insert(labels);
            self.index.insert(id, |id| &self.series_table[id]);
            grow(&mut self.ref_counts, self.series_table.index_limit(), 0);
            id
        });
        self.ref_counts[id as usize] += 1;
        id
    }

    /// Decrements the reference count of `id`, and frees the ID at zero.
    fn release(&mut self, id: u32) {
        self.ref_counts[id as usize] -= 1;
        if self.ref_counts[id as usize] == 0 {
            self.label_bytes -= label_bytes(&self.series_table[id]);
            self.index.remove(id, |id| &self.series_table[id]);
            self.series_table.remove(id);
        }
    }

    /// Returns the ID of the series at `index` in input `side`, which is 0 or 1.
    #[inline]
    pub(super) fn id(&self, side: usize, index: u32) -> u32 {
        self.ids[side][index as usize]
    }

    /// Returns a number that is greater than all IDs.
    pub(super) fn id_limit(&self) -> usize {
        self.ref_counts.len()
    }

    /// Returns the vector of `samples`, whose indices are IDs.
    pub(super) fn vector(&self, samples: Vec<(u32, f64)>) -> Vector {
        Vector::new(self.series_table.clone(), samples)
    }

    /// Adds each sample of the first input to the accumulator of its ID. Returns the IDs in order
    /// of first appearance, with their accumulators.
    pub(super) fn accumulate<A>(
        &self,
        samples: &[(u32, f64)],
        new: impl Fn() -> A,
        add: impl Fn(&mut A, f64),
    ) -> Vec<(u32, A)> {
        // For each ID, its position in `accumulators`, or `u32::MAX` if it has no accumulator yet.
        let mut positions = vec![u32::MAX; self.id_limit()];
        let mut accumulators = Vec::with_capacity(self.id_limit().min(samples.len()));
        for &(index, value) in samples {
            let id = self.id(0, index);
            let position = &mut positions[id as usize];
            if *position == u32::MAX {
                *position = accumulators.len() as u32;
                accumulators.push((id, new()));
            }
            add(&mut accumulators[*position as usize].1, value);
        }
        accumulators
    }

    /// Drops the labels that `keep` rejects. Returns `None` if two samples would then have the same
    /// labels.
    pub(super) fn retain_labels(
        &mut self,
        request: &Request,
        vector: Vector,
        keep: impl Fn(&str) -> bool,
    ) -> NodeResult {
        if vector.samples.is_empty() {
            return Ok(Some(vector));
        }
        self.update(request, &[&vector], keep)?;
        Ok(self.regroup(vector))
    }

    /// Gives each series the labels that `change` returns. Returns `None` if that fails for any
    /// series, even one without a sample, or if two samples would then have the same labels.
    pub(super) fn change_labels(
        &mut self,
        request: &Request,
        vector: Vector,
        change: impl Fn(&Request, &Labels) -> Result<Labels>,
    ) -> NodeResult {
        if vector.samples.is_empty() {
            return Ok(Some(vector));
        }
        let mut has_failed = false;
        self.update_with(request, &[&vector], |input, labels| {
            let changed = match input.drops_name {
                true => change(request, &labels.without_name()),
                false => change(request, labels),
            };
            has_failed |= changed.is_err();
            changed.unwrap_or_else(|_| Labels::empty())
        })?;
        if has_failed {
            *self = SeriesGroups::default();
            return Ok(None);
        }
        Ok(self.regroup(vector))
    }

    /// Replaces the index of each sample with its ID, unless two samples have the same.
    fn regroup(&self, mut vector: Vector) -> Option<Vector> {
        let mut is_taken = vec![false; self.id_limit()];
        for (index, _) in &mut vector.samples {
            *index = self.id(0, *index);
            if std::mem::replace(&mut is_taken[*index as usize], true) {
                return None;
            }
        }
        Some(self.vector(vector.samples))
    }

    /// Drops the metric name. Returns `None` if two samples would then have the same labels.
    pub(super) fn drop_name(&mut self, request: &Request, vector: Vector) -> NodeResult {
        // If no duplicates can arise, set the flag instead of building new label sets.
        if vector.drops_name || vector.series_table.has_one_name() {
            return Ok(Some(Vector { drops_name: true, ..vector }));
        }
        self.retain_labels(request, vector, |name| !is_metadata(name))
    }

    pub(super) fn bytes(&self) -> usize {
        let u32_count =
            self.ids[0].capacity() + self.ids[1].capacity() + self.ref_counts.capacity();
        u32_count * size_of::<u32>()
            + self.series_table.bytes()
            + self.index.bytes()
            + self.label_bytes
    }
}

fn label_bytes(labels: &Labels) -> usize {
    labels.len() * size_of::<SharedLabel>()
}

/// Extends `list` with `value` to at least `len` elements. Reserves an extra eighth instead of
/// doubling the capacity, to limit unused memory.
fn grow(list: &mut Vec<u32>, len: usize, value: u32) {
    if list.capacity() < len {
        list.reserve_exact(len - list.len() + list.len() / 8);
    }
    list.resize(len.max(list.len()), value);
}
