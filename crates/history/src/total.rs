//! Adds up histogram deltas, and converts the total to the histogram that readers see.
//!
//! See [`float_histogram`] for how the buckets and the sum of a float histogram are stored.

use crate::encoding::plain::SmallDelta;
use crate::float_histogram::{self, SplitBuckets};
use std::ops::Range;
use tachometer_engine::columns::{
    BucketDelta, Parts, Sums, bucket_count_of, bucket_range, recorded_bounds,
};
use tachometer_engine::{Definition, HistogramSnapshot, Precision};

/// The sum of several increases of a histogram.
#[derive(Clone, Debug, Default)]
pub(crate) struct HistogramTotal {
    /// The count of each bucket, by index. Arithmetic wraps, because a subtraction may precede the
    /// matching addition.
    counts: Vec<u64>,
    /// All buckets outside this range are empty.
    used: Range<usize>,
    /// The sum of the observations. For a float histogram, this holds the bits of an `f64`.
    pub(crate) sum: u128,
}

impl HistogramTotal {
    pub(crate) fn add(&mut self, delta: &BucketDelta) {
        self.combine(delta, u64::wrapping_add);
        self.sum = self.sum.wrapping_add(delta.sum);
    }

    pub(crate) fn sub(&mut self, delta: &BucketDelta) {
        self.combine(delta, u64::wrapping_sub);
        self.sum = self.sum.wrapping_sub(delta.sum);
    }

    /// Like [`HistogramTotal::add`], for a delta that is still encoded.
    #[inline]
    pub(crate) fn add_small(&mut self, delta: &SmallDelta<'_>) {
        let first = delta.first_bucket as usize;
        // Each remaining bucket is at most 128 indices after the previous one.
        self.grow(first + 1 + 128 * delta.rest.len());
        let counts = self.counts.as_mut_slice();
        let mut bucket_index = first;
        counts[first] = counts[first].wrapping_add(delta.first_count);
        for &[gap, count] in delta.rest {
            bucket_index += usize::from(gap) + 1;
            counts[bucket_index] = counts[bucket_index].wrapping_add(count.into());
        }
        self.mark_used(first..bucket_index + 1);
        self.sum = self.sum.wrapping_add(delta.sum.into());
    }

    /// Grows `counts` to hold the bucket indices below `end`, but not beyond the largest bucket
    /// index that any histogram can have.
    #[inline]
    fn grow(&mut self, end: usize) {
        if self.counts.len() < end {
            let end = end.min(float_histogram::max_bucket_count(Precision::Three));
            self.counts.resize(end, 0);
        }
    }

    /// Extends `used` to include `indices`.
    #[inline]
    fn mark_used(&mut self, indices: Range<usize>) {
        let start = if self.used.is_empty() { usize::MAX } else { self.used.start };
        self.used = start.min(indices.start)..self.used.end.max(indices.end);
    }

    /// For each bucket of `delta`, sets the total's count to `operation(total count, delta count)`.
    fn combine(&mut self, delta: &BucketDelta, operation: impl Fn(u64, u64) -> u64) {
        let Some((first, last)) = delta.buckets.first().zip(delta.buckets.last()) else { return };
        self.grow(last.0 as usize + 1);
        self.mark_used(first.0 as usize..last.0 as usize + 1);
        for &(bucket_index, count) in &delta.buckets {
            let total = &mut self.counts[bucket_index as usize];
            *total = operation(*total, count);
        }
    }

    /// Returns the index and count of each populated bucket.
    pub(crate) fn populated(&self) -> impl Iterator<Item = (usize, u64)> {
        const GROUP_SIZE: usize = 16;
        // Nearly all buckets are empty, so they are skipped in groups.
        let group_starts = (self.used.start..).step_by(GROUP_SIZE);
        let groups = group_starts.zip(self.counts[self.used.clone()].chunks(GROUP_SIZE));
        let groups = groups.filter(|(_, counts)| counts.iter().fold(0, |bits, n| bits | n) > 0);
        let buckets = groups.flat_map(|(first, counts)| (first..).zip(counts.iter().copied()));
        buckets.filter(|(_, count)| *count > 0)
    }

    /// Converts the total to a sparse [`BucketDelta`], which has only the populated buckets.
    pub(crate) fn to_delta(&self) -> BucketDelta {
        let mut buckets = Vec::new();
        // `collect` would advance the nested iterators one item at a time, which is several times
        // slower.
        self.populated().for_each(|(index, count)| buckets.push((index as u32, count)));
        BucketDelta { buckets, sum: self.sum }
    }

    /// Moves the populated buckets and the sum to `delta`, and leaves the total empty.
    pub(crate) fn drain_into(&mut self, delta: &mut BucketDelta) {
        let used = std::mem::take(&mut self.used);
        delta.buckets.clear();
        for (count, bucket_index) in self.counts[used.clone()].iter_mut().zip(used) {
            if *count > 0 {
                delta.buckets.push((bucket_index as u32, std::mem::take(count)));
            }
        }
        delta.sum = std::mem::take(&mut self.sum);
    }

    /// Converts the total, which has the definition `from`, to a histogram with the definition
    /// `to`. Each converted value is accurate to the coarser of the two precisions.
    ///
    /// If `from` is a float histogram, `to` must be one too, and its bounds must be a subset of
    /// those of `from`.
    pub(crate) fn converted(&self, from: &Definition, to: &Definition) -> HistogramSnapshot {
        let [from_divisor, to_divisor] = [from, to].map(|definition| definition.unit.divisor());
        let Some(explicit_len) = float_histogram::explicit_bucket_count(to) else {
            // `to` is an integer histogram. Scale the sum by `to_divisor / from_divisor`. The
            // quotient and the remainder are scaled separately to avoid needless overflow.
            let whole = self.sum / u128::from(from_divisor);
            let rest = self.sum % u128::from(from_divisor);
            let rest = rest * u128::from(to_divisor) / u128::from(from_divisor);
            let sums = Sums::Total(whole.saturating_mul(to_divisor.into()).saturating_add(rest));
            let buckets = &convert_buckets(self.populated().collect(), from, to);
            let (precision, unit) = (to.precision, to.unit);
            return Parts { precision, unit, buckets, sums, extremes: None }.assemble();
        };

        // `to` is a float histogram. `counts` are its explicit buckets.
        let mut counts = vec![0_u64; explicit_len];
        let mut add =
            |index: usize, count: u64| counts[index] = counts[index].saturating_add(count);
        let (hdr_buckets, sum) = match float_histogram::explicit_bucket_count(from) {
            Some(from_explicit_len) => {
                let [from_bounds, bounds] =
                    [from, to].map(|definition| definition.buckets.bounds(definition.unit));
                let split = SplitBuckets::new(self.populated(), from_explicit_len);
                for (upper, count) in from_bounds.iter().chain([&f64::INFINITY]).zip(split.counts) {
                    add(bounds.partition_point(|bound| bound < upper), count);
                }
                (split.hdr_buckets, float_histogram::decode_sum(self.sum))
            }
            None => {
                // `from` is an integer histogram, so derive the explicit counts from its HDR
                // buckets. As in a scrape, the count at an explicit bound includes the whole HDR
                // bucket that contains the bound.
                let bounds = recorded_bounds(&Definition { unit: from.unit, ..to.clone() });
                // Integer histograms have no negative values, so the buckets of negative bounds
                // stay empty.
                let negative_bounds =
                    to.buckets.bounds(to.unit).partition_point(|bound| *bound < 0.0);
                for (bucket_index, count) in self.populated() {
                    let (low, _) = bucket_range(from.precision, bucket_index);
                    add(bounds.partition_point(|bound| *bound < low).max(negative_bounds), count);
                }
                (self.populated().collect(), self.sum as f64 / from_divisor as f64)
            }
        };

        // A time range without values has a sum of 0, even if the cumulative sum has become NaN.
        let sum = if counts.iter().all(|count| *count == 0) && sum.is_nan() { 0.0 } else { sum };
        SplitBuckets { counts, hdr_buckets: convert_buckets(hdr_buckets, from, to) }
            .histogram(to, sum)
    }

    /// Converts the total to a histogram, whose minimum and maximum are derived from its buckets.
    pub(crate) fn histogram(&self, definition: &Definition) -> HistogramSnapshot {
        match float_histogram::explicit_bucket_count(definition) {
            Some(explicit_len) => SplitBuckets::new(self.populated(), explicit_len)
                .histogram(definition, float_histogram::decode_sum(self.sum)),
            None => self.converted(definition, definition),
        }
    }
}

/// Converts HDR buckets, given as `(bucket_index, count)`, to the precision and unit of `to`.
fn convert_buckets(
    buckets: Vec<(usize, u64)>,
    from: &Definition,
    to: &Definition,
) -> Vec<(usize, u64)> {
    let [from_divisor, to_divisor] = [from, to].map(|definition| definition.unit.divisor());
    if (from.precision, from_divisor) == (to.precision, to_divisor) {
        return buckets;
    }

    let mut converted_buckets: Vec<(usize, u64)> = Vec::new();
    for (bucket_index, count) in buckets {
        let (low, high) = bucket_range(from.precision, bucket_index);
        let value = (low as f64 + high as f64) / 2.0 * (to_divisor as f64 / from_divisor as f64);
        // Binary search for the target bucket that contains `value`, the source bucket's midpoint.
        let (mut index, mut last_candidate) = (0, bucket_count_of(to.precision) - 1);
        while index < last_candidate {
            let middle = (index + last_candidate) / 2;
            let is_before = (bucket_range(to.precision, middle).1 as f64) < value.floor();
            if is_before { index = middle + 1 } else { last_candidate = middle }
        }
        match converted_buckets.last_mut().filter(|last| last.0 == index) {
            Some(last) => last.1 = last.1.wrapping_add(count),
            None => converted_buckets.push((index, count)),
        }
    }
    converted_buckets
}
