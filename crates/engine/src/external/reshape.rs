//! Converts an external histogram to the bucket layout of an existing metric with the same name, so
//! that it can become a series of that metric.
//!
//! The count and the sum are preserved. A value that is known only by its bucket is treated as that
//! bucket's upper bound.

use crate::limits::MAX_JSON_COUNT;
use crate::{Definition, HistogramSnapshot, Kind};
use tachometer_kernel::histogram::Piece;
use tachometer_model::definition::{DefinitionExt as _, recorded_bounds, shape_of};
use tachometer_model::snapshot::histogram::HistogramExt as _;
use tachometer_model::snapshot::histogram::parts::{Parts, Sums};
use tachometer_model::splits::splits_of;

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
    let largest_sum = count as f64 * (u64::MAX / target.unit.divisor()) as f64;
    let sum = if target.kind == Kind::Histogram && sum > largest_sum { largest_sum } else { sum };
    let empty = HistogramSnapshot::empty_of(target);
    empty.with_received_explicit(bounds, cumulative.into(), count, sum)
}

/// Converts `histogram` to the bucket layout of the metric `target`. Returns `None` if the
/// conversion is unnecessary or impossible. `last` is the previous result for the same series.
#[inline]
pub(super) fn reshape(
    histogram: &HistogramSnapshot,
    target: &Definition,
    last: Option<&HistogramSnapshot>,
) -> Option<HistogramSnapshot> {
    let has_same_scale = histogram.unit().divisor() == target.unit.divisor();
    // A float histogram has explicit bucket bounds. Any other histogram has HDR buckets.
    let counts = match (histogram.explicit(), target.kind) {
        (Some(explicit), Kind::FloatHistogram) => {
            let count_up_to = |bound: &f64| {
                let below = explicit.bounds().partition_point(|upper| upper <= bound);
                explicit.cumulative()[..below].last().copied().unwrap_or(0)
            };
            target.bounds().iter().map(count_up_to).collect()
        }
        (None, Kind::FloatHistogram) if has_same_scale => {
            histogram.cumulative(&recorded_bounds(target))
        }
        (Some(_), _) if has_same_scale => return Some(to_hdr(histogram, target, last)),
        _ => return None,
    };
    let sum = histogram.sum_exported();
    Some(HistogramSnapshot::from_explicit(target, counts, histogram.count(), sum))
}

/// Converts a histogram with explicit bounds to the HDR buckets of `target`. `last` is the previous
/// result for the same series.
#[inline]
fn to_hdr(
    histogram: &HistogramSnapshot,
    target: &Definition,
    last: Option<&HistogramSnapshot>,
) -> HistogramSnapshot {
    let precision = target.precision;
    let unit = target.unit;
    let bucket_layout = shape_of(target.precision);
    let splits = &splits_of(target)[0];
    let assemble = |buckets: &[(usize, u64)], pieces: &[Piece], sum| {
        let parts = Parts { precision, unit, buckets, sums: Sums::Total(sum), extremes: None };
        let mut histogram = parts.assemble();
        histogram.add_pieces(pieces.iter().copied());
        histogram
    };

    // The ordinal and count of each HDR bucket. An ordinal is an index that runs across all
    // power-of-two ranges.
    let mut buckets = Vec::<(usize, u64)>::new();
    let mut pieces = Vec::new();
    let above_all_bounds = splits.bounds().last().map_or(0, |last| last.saturating_add(1));
    for (low, high, count) in histogram.buckets() {
        // The values of the last bucket are not known to be below any bound of `target`.
        let value = if high == u64::MAX { low.max(above_all_bounds) } else { high };
        pieces.extend(splits.exceeded_by(value).map(|above| Piece { above, count }));
        let ordinal = bucket_layout.ordinal(value);
        match buckets.last_mut() {
            Some(previous) if previous.0 == ordinal => {
                previous.1 = previous.1.saturating_add(count)
            }
            _ => buckets.push((ordinal, count)),
        }
    }
    let converted = assemble(&buckets, &pieces, histogram.sum());

    let last = last.filter(|last| last.explicit().is_none() && last.precision() == precision);
    let Some(last) = last else { return converted };
    let Some(added) = converted.counts().since(last.counts()) else { return converted };
    // Add the new values to `last` instead of returning `converted`. Each power-of-two range has
    // its own sum, and the difference between two snapshots is computed range by range. The
    // increase in the total sum must therefore go to the ranges that received the new values.
    let pieces = added.pieces().to_vec();
    let added: Vec<_> =
        HistogramSnapshot::new(precision, unit, added).bucket_counts().ordinals().collect();
    let mut next = last.clone();
    match next.merge(&assemble(&added, &pieces, histogram.sum().saturating_sub(last.sum()))) {
        Ok(()) => next,
        Err(_) => converted,
    }
}
