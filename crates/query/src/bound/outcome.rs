//! [`Outcome`], the result of a bound query. A caller that already has the labels of its series
//! reads only the values.

use super::{LogPosition, Vector};
use crate::labels::clone_labels;
use crate::query::{Answer, InstantSample};
use crate::value::Sample;
use std::sync::Arc;

/// The result of [`Bindings::evaluate`](super::Bindings::evaluate).
pub struct Outcome(Content);

enum Content {
    Bound { vector: Vector, time_ms: i64 },
    Stateless(Answer),
}

tachometer_engine::debug! { Outcome {} }

/// Identifies the series of an [`Outcome`] and their order. The default matches no outcome.
#[derive(Clone, Debug, Default)]
pub struct SeriesKey {
    /// Identifies the table of series, and its contents.
    position: LogPosition,
    drops_name: bool,
    indices: Arc<[u32]>,
}

impl From<Answer> for Outcome {
    fn from(answer: Answer) -> Outcome {
        Outcome(Content::Stateless(answer))
    }
}

impl Outcome {
    pub(super) fn bound(vector: Vector, time_ms: i64) -> Outcome {
        Outcome(Content::Bound { vector, time_ms })
    }

    /// Returns the key by which [`Outcome::values_of`] recognizes the same series.
    pub fn key(&self) -> SeriesKey {
        let Content::Bound { vector, .. } = &self.0 else { return SeriesKey::default() };
        SeriesKey {
            position: vector.series_table.changes().end(),
            drops_name: vector.drops_name,
            indices: vector.samples.iter().map(|(index, _)| *index).collect(),
        }
    }

    /// Returns the values, if the result is known to have exactly the series of `key`, in the same
    /// order.
    pub fn values_of(&self, key: &SeriesKey) -> Option<impl Iterator<Item = f64> + use<'_>> {
        let Content::Bound { vector, .. } = &self.0 else { return None };
        let is_same = key.position == vector.series_table.changes().end()
            && key.drops_name == vector.drops_name
            && vector.samples.iter().map(|(index, _)| index).eq(&*key.indices);
        is_same.then(|| vector.samples.iter().map(|(_, value)| *value))
    }

    /// Returns the result with its labels.
    pub fn into_answer(self) -> Answer {
        let (vector, time_ms) = match self.0 {
            Content::Bound { vector, time_ms } => (vector, time_ms),
            Content::Stateless(answer) => return answer,
        };
        let labels = vector.samples.iter().map(|&(index, _)| &vector.series_table[index]);
        let samples = clone_labels(labels).zip(&vector.samples).map(|(mut labels, &(_, value))| {
            if vector.drops_name {
                labels.drop_name();
            }
            InstantSample { labels, time_ms, value: Sample::Float(value) }
        });
        Answer::Vector(samples.collect())
    }
}
