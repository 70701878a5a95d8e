//! Stores a float histogram in the columns of an HDR histogram.
//!
//! A float histogram has an `f64` sum and two sets of buckets: *explicit* buckets, whose bounds are
//! in its definition, and the fine-grained buckets of an HDR (high dynamic range) histogram.
//!
//! A [`Gain`], the increase of a histogram between two rows, identifies each bucket by its index,
//! or *ordinal*. The explicit buckets, including `+Inf`, have the first ordinals, and the HDR
//! buckets, called the *detail*, follow. A gain's `sum` field holds the change in the *bits* of the
//! histogram's `f64` sum, so adding up that field over all gains up to a row gives exactly the bits
//! of the sum in that row. The increase of the sum over a range of rows is the difference of two
//! such floats; see [`SeriesData::float_sum`](crate::reading::SeriesData::float_sum).

use tachometer_engine::columns::{Gain, HistogramExt as _, Parts, Sums, bucket_count_of};
use tachometer_engine::limits::MAX_ADAPTER_BUCKETS;
use tachometer_engine::{Definition, ExplicitBuckets, HistogramSnapshot, Kind, Precision};

/// The number of explicit buckets, including `+Inf`, or `None` if `definition` is not that of a
/// float histogram.
pub(crate) fn explicit_bucket_count(definition: &Definition) -> Option<usize> {
    (definition.kind == Kind::FloatHistogram)
        .then(|| definition.buckets.bounds(definition.unit).len() + 1)
}

/// The largest number of ordinals that a histogram of any kind has.
pub(crate) fn ordinal_limit(precision: Precision) -> usize {
    MAX_ADAPTER_BUCKETS + 1 + bucket_count_of(precision)
}

/// Returns the number of values in a gain of the histogram `definition`.
pub(crate) fn count(gain: &Gain, definition: &Definition) -> u64 {
    // A float histogram's HDR buckets count the same values again, so add only the explicit ones.
    let end = explicit_bucket_count(definition).unwrap_or(usize::MAX);
    let counted = gain.buckets.iter().take_while(|bucket| (bucket.0 as usize) < end);
    counted.fold(0, |count, (_, more)| count.wrapping_add(*more))
}

/// Converts the accumulated `sum` of the gains back to the float whose bits it holds.
pub(crate) fn float(sum: u128) -> f64 {
    f64::from_bits(sum as u64)
}

/// The inverse of [`float`].
pub(crate) fn bits(sum: f64) -> u128 {
    sum.to_bits().into()
}

/// Returns the cumulative value of a histogram of either kind as a single gain.
pub(crate) fn cumulative_gain(histogram: &HistogramSnapshot) -> Gain {
    let mut gain = Gain::whole(histogram);
    if let Some(now) = histogram.explicit() {
        prepend(&mut gain, now, per_bucket(now));
        gain.sum = bits(now.sum());
    }
    gain
}

/// Returns `true` if all counts and the sum of a histogram of either kind are zero.
pub(crate) fn is_zero(histogram: &HistogramSnapshot) -> bool {
    histogram.is_empty() && cumulative_gain(histogram).is_empty()
}

/// Adds the increases of the explicit buckets and of the sum to a `gain` that has only HDR buckets.
/// `now` and `before` are the explicit buckets in the current and the previous row. Returns `false`
/// and leaves `gain` unchanged if any bucket's count has decreased.
pub(crate) fn add_explicit_increase(
    gain: &mut Gain,
    now: &ExplicitBuckets,
    before: &ExplicitBuckets,
) -> bool {
    let pairs = || per_bucket(now).zip(per_bucket(before));
    if pairs().any(|(now, before)| now < before) {
        return false;
    }
    prepend(gain, now, pairs().map(|(now, before)| now - before));
    gain.sum = bits(now.sum()).wrapping_sub(bits(before.sum()));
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

/// Puts the `counts` of the explicit buckets before the HDR buckets of `gain`.
fn prepend(gain: &mut Gain, explicit: &ExplicitBuckets, counts: impl Iterator<Item = u64>) {
    let detail_len = gain.buckets.len();
    let offset = explicit.bounds().len() as u32 + 1;
    for bucket in &mut gain.buckets {
        bucket.0 += offset;
    }
    gain.buckets.extend((0..).zip(counts).filter(|(_, count)| *count > 0));
    gain.buckets.rotate_left(detail_len);
}

/// The counts of a float histogram, separated into explicit and HDR buckets.
#[derive(Debug)]
pub(crate) struct Split {
    /// The count of each explicit bucket.
    pub(crate) counts: Vec<u64>,
    /// The non-empty HDR buckets as `(ordinal, count)`, where the first HDR bucket has ordinal 0.
    pub(crate) detail: Vec<(usize, u64)>,
}

impl Split {
    /// Splits the stored `(ordinal, count)` pairs of a histogram. Ordinals below `explicit_len`
    /// belong to the explicit buckets.
    pub(crate) fn new(pairs: impl Iterator<Item = (usize, u64)>, explicit_len: usize) -> Split {
        let mut split = Split { counts: vec![0; explicit_len], detail: Vec::new() };
        for (ordinal, count) in pairs {
            match ordinal.checked_sub(explicit_len) {
                Some(ordinal) => split.detail.push((ordinal, count)),
                None => split.counts[ordinal] = count,
            }
        }
        split
    }

    /// Returns a histogram of the metric `definition` with these counts and this `sum`.
    pub(crate) fn histogram(&self, definition: &Definition, sum: f64) -> HistogramSnapshot {
        let mut count = 0_u64;
        let running = self.counts.iter().map(|more| {
            count = count.saturating_add(*more);
            count
        });
        let mut cumulative: Vec<u64> = running.collect();
        // The last entry is the `+Inf` bucket, which is passed separately as `count`.
        cumulative.pop();
        let (precision, unit, buckets) = (definition.precision, definition.unit, &self.detail);
        let detail = Parts { precision, unit, buckets, sums: Sums::Middles, extremes: None };
        detail.assemble().with_explicit(definition, cumulative.into(), count, sum)
    }
}
