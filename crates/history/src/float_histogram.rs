//! Stores a float histogram in the columns of an HDR histogram.
//!
//! A float histogram has an `f64` sum and two sets of buckets: explicit buckets, whose bounds are
//! in its definition, and the fine-grained buckets of an HDR (high dynamic range) histogram.
//!
//! In a [`BucketDelta`], the explicit buckets, including `+Inf`, have the first indices, and the
//! HDR buckets follow.
//!
//! A delta's `sum` field holds the change in the bit pattern of the `f64` sum. Adding up that field
//! over all deltas up to a row thus gives the exact sum in that row. The increase over a range of
//! rows is the difference of two such sums; see
//! [`SeriesData::float_sum`](crate::reading::SeriesData::float_sum).

use tachometer_engine::columns::{BucketDelta, HistogramExt as _, Parts, Sums, bucket_count_of};
use tachometer_engine::limits::MAX_ADAPTER_BUCKETS;
use tachometer_engine::{Definition, ExplicitBuckets, HistogramSnapshot, Kind, Precision};

/// The number of explicit buckets, including `+Inf`, or `None` if `definition` is not that of a
/// float histogram.
pub(crate) fn explicit_bucket_count(definition: &Definition) -> Option<usize> {
    (definition.kind == Kind::FloatHistogram)
        .then(|| definition.buckets.bounds(definition.unit).len() + 1)
}

/// The largest number of buckets that a histogram of any kind has.
pub(crate) fn max_bucket_count(precision: Precision) -> usize {
    MAX_ADAPTER_BUCKETS + 1 + bucket_count_of(precision)
}

/// Returns the number of values in a delta of the histogram `definition`.
pub(crate) fn count(delta: &BucketDelta, definition: &Definition) -> u64 {
    // A float histogram's HDR buckets count the same values again, as do the pieces of another.
    let end = explicit_bucket_count(definition).unwrap_or(bucket_count_of(definition.precision));
    let counted = delta.buckets.iter().take_while(|bucket| (bucket.0 as usize) < end);
    counted.fold(0, |total, (_, count)| total.wrapping_add(*count))
}

/// Converts the accumulated `sum` of the deltas back to the float whose bits it holds.
pub(crate) fn decode_sum(sum: u128) -> f64 {
    f64::from_bits(sum as u64)
}

/// The inverse of [`decode_sum`].
pub(crate) fn encode_sum(sum: f64) -> u128 {
    sum.to_bits().into()
}

/// Returns the cumulative value of an HDR or float histogram as a single delta.
pub(crate) fn cumulative_delta(histogram: &HistogramSnapshot) -> BucketDelta {
    let mut delta = BucketDelta::whole(histogram);
    if let Some(explicit) = histogram.explicit() {
        prepend(&mut delta, explicit, per_bucket(explicit));
        delta.sum = encode_sum(explicit.sum());
    }
    delta
}

/// Returns `true` if all counts and the sum of an HDR or float histogram are zero.
pub(crate) fn is_zero(histogram: &HistogramSnapshot) -> bool {
    histogram.is_empty() && cumulative_delta(histogram).is_empty()
}

/// Adds the increases of the explicit buckets and of the sum to a `delta` that has only HDR
/// buckets. `now` and `before` are the explicit buckets in the current and the previous row.
/// Returns `false` and leaves `delta` unchanged if any bucket's count has decreased.
pub(crate) fn add_explicit_increase(
    delta: &mut BucketDelta,
    now: &ExplicitBuckets,
    before: &ExplicitBuckets,
) -> bool {
    let pairs = || per_bucket(now).zip(per_bucket(before));
    if pairs().any(|(now, before)| now < before) {
        return false;
    }
    prepend(delta, now, pairs().map(|(now, before)| now - before));
    delta.sum = encode_sum(now.sum()).wrapping_sub(encode_sum(before.sum()));
    true
}

/// Returns the count of each explicit bucket on its own (not cumulative), including `+Inf`.
fn per_bucket(explicit: &ExplicitBuckets) -> impl Iterator<Item = u64> {
    let mut below = 0;
    explicit.cumulative().iter().copied().chain([explicit.count()]).map(move |cumulative| {
        let count = cumulative.saturating_sub(below);
        below += count;
        count
    })
}

/// Puts the `counts` of the explicit buckets before the HDR buckets of `delta`.
fn prepend(delta: &mut BucketDelta, explicit: &ExplicitBuckets, counts: impl Iterator<Item = u64>) {
    let hdr_len = delta.buckets.len();
    let offset = explicit.bounds().len() as u32 + 1;
    for bucket in &mut delta.buckets {
        bucket.0 += offset;
    }
    delta.buckets.extend((0..).zip(counts).filter(|(_, count)| *count > 0));
    delta.buckets.rotate_left(hdr_len);
}

/// The counts of a float histogram, separated into explicit and HDR buckets.
#[derive(Debug)]
pub(crate) struct SplitBuckets {
    /// The count of each explicit bucket.
    pub(crate) counts: Vec<u64>,
    /// The non-empty HDR buckets as `(bucket_index, count)`, where the first HDR bucket has index
    /// 0.
    pub(crate) hdr_buckets: Vec<(usize, u64)>,
}

impl SplitBuckets {
    /// Splits the stored `(bucket_index, count)` pairs of a histogram. Indices below `explicit_len`
    /// belong to the explicit buckets.
    pub(crate) fn new(
        pairs: impl Iterator<Item = (usize, u64)>,
        explicit_len: usize,
    ) -> SplitBuckets {
        let mut split = SplitBuckets { counts: vec![0; explicit_len], hdr_buckets: Vec::new() };
        for (bucket_index, count) in pairs {
            match bucket_index.checked_sub(explicit_len) {
                Some(bucket_index) => split.hdr_buckets.push((bucket_index, count)),
                None => split.counts[bucket_index] = count,
            }
        }
        split
    }

    /// Returns a histogram of the metric `definition` with these counts and this `sum`.
    pub(crate) fn histogram(&self, definition: &Definition, sum: f64) -> HistogramSnapshot {
        let mut count = 0_u64;
        let running = self.counts.iter().map(|bucket_count| {
            count = count.saturating_add(*bucket_count);
            count
        });
        let mut cumulative: Vec<u64> = running.collect();
        // The last entry is the `+Inf` bucket, which is passed separately as `count`.
        cumulative.pop();
        let (precision, unit, buckets) = (definition.precision, definition.unit, &self.hdr_buckets);
        let hdr_buckets = Parts { precision, unit, buckets, sums: Sums::Midpoints, extremes: None };
        hdr_buckets.assemble().with_explicit(definition, cumulative.into(), count, sum)
    }
}
