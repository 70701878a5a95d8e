//! [`Mapping`] groups series by a subset of their labels.

use super::{Shape, Vector};
use crate::error::Result;
use crate::labels::{Labels, SharedLabel, is_metadata};
use crate::request::Request;
use crate::value::LabelSetIds;
use std::sync::Arc;

/// Assigns an ID to each series of one or two shapes. Two series get the same ID if their retained
/// labels are equal.
#[derive(Default)]
pub(super) struct Mapping {
    inputs: Vec<Shape>,
    /// For each input, the ID of each of its series.
    pub(super) ids: Vec<Vec<u32>>,
    /// The number of distinct IDs.
    pub(super) count: usize,
    /// The retained labels of each ID. Only [`Mapping::update_with_shape`] sets this.
    pub(super) shape: Shape,
    shape_bytes: usize,
}

impl Mapping {
    /// Computes the IDs if an input has changed, and returns `true` in that case. `keep` must be
    /// the same in every call.
    pub(super) fn update(
        &mut self,
        request: &Request,
        inputs: &[&Shape],
        keep: impl Fn(&str) -> bool,
    ) -> Result<bool> {
        let is_same = |(old, new): (&Shape, &&Shape)| Arc::ptr_eq(old, new);
        if self.inputs.len() == inputs.len() && self.inputs.iter().zip(inputs).all(is_same) {
            return Ok(false);
        }
        let series = inputs.iter().map(|shape| shape.len()).sum();
        let (mut table, mut ids) = (LabelSetIds::new(request, series, keep)?, Vec::new());
        for shape in inputs {
            ids.push(shape.iter().map(|labels| table.id(labels) as u32).collect());
        }
        let inputs = inputs.iter().map(|&shape| shape.clone()).collect();
        *self = Mapping { inputs, ids, count: table.len(), ..Mapping::default() };
        Ok(true)
    }

    /// Like [`Mapping::update`], but also computes the labels of each ID.
    pub(super) fn update_with_shape(
        &mut self,
        request: &Request,
        inputs: &[&Shape],
        keep: impl Fn(&str) -> bool,
    ) -> Result<()> {
        if !self.update(request, inputs, &keep)? {
            return Ok(());
        }
        let mut shape = Vec::with_capacity(self.count);
        let all = inputs.iter().flat_map(|shape| shape.iter());
        for (labels, &id) in all.zip(self.ids.iter().flatten()) {
            if id as usize == shape.len() {
                shape.push(labels.filtered(&keep));
            }
        }
        if shape[..] == inputs[0][..] {
            self.shape = inputs[0].clone();
        } else {
            let bytes = |set: &Labels| size_of::<Labels>() + set.len() * size_of::<SharedLabel>();
            self.shape_bytes = shape.iter().map(bytes).sum();
            self.shape = shape.into();
        }
        Ok(())
    }

    /// Converts the indices of `samples` from the first input's shape to the mapping's shape.
    /// Returns `None` if two samples would have the same labels.
    pub(super) fn apply(&self, mut samples: Vec<(u32, f64)>) -> Option<Vector> {
        let ids = &self.ids[0];
        // If all IDs are distinct, they equal the indices.
        if ids.len() != self.count {
            let mut is_taken = vec![false; self.count];
            for (index, _) in &mut samples {
                *index = ids[*index as usize];
                if std::mem::replace(&mut is_taken[*index as usize], true) {
                    return None;
                }
            }
        }
        Some(Vector { shape: self.shape.clone(), samples })
    }

    /// Adds each sample of the first input to the accumulator of its ID. Returns the IDs in order
    /// of first appearance, with their accumulators.
    pub(super) fn accumulate<A>(
        &self,
        samples: &[(u32, f64)],
        new: impl Fn() -> A,
        add: impl Fn(&mut A, f64),
    ) -> Vec<(u32, A)> {
        let mut positions = vec![u32::MAX; self.count];
        let mut accumulators = Vec::with_capacity(self.count.min(samples.len()));
        for &(index, value) in samples {
            let id = self.ids[0][index as usize];
            let position = &mut positions[id as usize];
            if *position == u32::MAX {
                *position = accumulators.len() as u32;
                accumulators.push((id, new()));
            }
            add(&mut accumulators[*position as usize].1, value);
        }
        accumulators
    }

    /// Drops the metric name. Returns `None` if two samples would then have the same labels.
    pub(super) fn drop_name(&mut self, request: &Request, vector: Vector) -> super::Outcome {
        if vector.samples.is_empty() {
            return Ok(Some(Vector::default()));
        }
        self.update_with_shape(request, &[&vector.shape], |name| !is_metadata(name))?;
        Ok(self.apply(vector.samples))
    }

    pub(super) fn bytes(&self) -> usize {
        self.ids.iter().map(|ids| size_of_val(&**ids)).sum::<usize>() + self.shape_bytes
    }
}
