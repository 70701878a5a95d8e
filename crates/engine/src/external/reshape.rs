//! Converts an external histogram to the bucket layout of an existing metric with the same name, so
//! that it can become a series of that metric.
//!
//! No value is invented. A histogram that has only counts at bounds can lose some of them, but gets
//! neither other bounds nor HDR buckets, because any guess would distort the metric's quantiles.

use crate::limits::MAX_JSON_COUNT;
use crate::{Definition, HistogramSnapshot, Kind};
use tachometer_model::definition::{DefinitionExt as _, recorded_bounds};
use tachometer_model::snapshot::histogram::HistogramExt as _;

/// Returns a histogram in the unit of `target` from untrusted pairs of an upper bound and a
/// cumulative count. Bounds that do not ascend are skipped, and the counts are made to agree with
/// `count`.
#[inline]
pub(super) fn from_buckets(
    buckets: &[(f64, f64)],
    count: f64,
    sum: f64,
    target: &Definition,
) -> HistogramSnapshot {
    let count = (count as u64).min(MAX_JSON_COUNT);
    let (mut bounds, mut cumulative) = (Vec::new(), Vec::new());
    for &(bound, up_to_bound) in buckets {
        if bound.is_finite() && bounds.last().is_none_or(|last| bound > *last) {
            bounds.push(bound);
            let previous = cumulative.last().copied().unwrap_or(0);
            cumulative.push((up_to_bound as u64).clamp(previous, count));
        }
    }
    let empty = HistogramSnapshot::empty_of(target);
    empty.with_received_explicit(bounds, cumulative.into(), count, sum)
}

/// Converts `histogram` to the bucket layout of the metric `target`. Returns `None` if the
/// conversion is unnecessary or impossible.
#[inline]
pub(super) fn reshape(
    histogram: &HistogramSnapshot,
    target: &Definition,
) -> Option<HistogramSnapshot> {
    let has_hdr_buckets =
        histogram.is_hdr_complete() && histogram.unit().divisor() == target.unit.divisor();
    if target.kind != Kind::FloatHistogram {
        let is_convertible = has_hdr_buckets && histogram.precision() == target.precision;
        return (is_convertible && histogram.has_explicit())
            .then(|| HistogramSnapshot::from_counts(target, histogram.counts().clone()));
    }
    let at_same_bounds = histogram.explicit().and_then(|explicit| {
        let count_at = |bound: &f64| {
            let index = explicit.bounds().partition_point(|other| other < bound);
            (explicit.bounds().get(index) == Some(bound)).then(|| explicit.cumulative()[index])
        };
        target.bounds().iter().map(count_at).collect()
    });
    let counts = at_same_bounds.or_else(|| {
        has_hdr_buckets.then(|| histogram.hdr_only().cumulative(&recorded_bounds(target)))
    })?;
    let sum = histogram.sum_exported();
    Some(HistogramSnapshot::from_explicit(target, counts, histogram.count(), sum))
}
