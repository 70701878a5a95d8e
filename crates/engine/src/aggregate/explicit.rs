//! Reads a float histogram from its [cells](crate::record::float::cells).

use crate::record::float::cells::accumulate;
use crate::{Definition, HistogramSnapshot};
use std::sync::Arc;
use tachometer_kernel::histogram::Counts;
use tachometer_model::snapshot::histogram::HistogramExt as _;

/// Whether `words`, which are the sum and the buckets of a histogram, have changed since it was `last`.
pub(super) fn has_changed(mut words: impl Iterator<Item = u64>, last: &HistogramSnapshot) -> bool {
    words.next() != Some(last.sum_exported().to_bits())
        || words.fold(0, u64::wrapping_add) != last.count()
}

/// The histogram whose sum and buckets are `words`.
pub(super) fn histogram(
    definition: &Definition,
    words: impl Iterator<Item = u64>,
    detail: Option<&Arc<Counts>>,
) -> HistogramSnapshot {
    let mut words: Vec<u64> = words.collect();
    let (sum, count) = (f64::from_bits(words[0]), accumulate(&mut words[1..]));
    let cumulative = words[1..words.len() - 1].into();
    match detail {
        Some(detail) => HistogramSnapshot::from_counts(definition, detail.clone())
            .with_explicit(definition, cumulative, count, sum),
        None => HistogramSnapshot::from_explicit(definition, cumulative, count, sum),
    }
}
