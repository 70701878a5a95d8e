//! Converts the buckets of a histogram to the form that queries see.

use crate::float_histogram::{self, SplitBuckets};
use crate::total::Sum;
use tachometer_engine::Definition;
use tachometer_engine::columns::{bucket_count_of, bucket_range};
use tachometer_query::{Bucket, Distribution, explicit_distribution};

/// Converts stored bucket counts and their `sum` to a distribution in the exported unit.
/// `populated` yields the index and the count of each non-empty bucket.
pub(super) fn distribution(
    populated: impl Iterator<Item = (usize, u64)>,
    sum: Sum,
    definition: &Definition,
) -> Distribution {
    let sum = sum.exported(definition.unit);
    let mut count = 0_u64;
    let to_bucket = |(bucket_index, bucket_count): (usize, u64)| {
        count = count.wrapping_add(bucket_count);
        let [lower, upper] = exported_bounds(definition, bucket_index);
        Bucket { lower, upper, count: bucket_count as f64 }
    };
    // A float histogram stores its explicit buckets first, and then its HDR buckets.
    if let Some(explicit_len) = float_histogram::explicit_bucket_count(definition) {
        let SplitBuckets { counts, hdr_buckets } = SplitBuckets::new(populated, explicit_len);
        let bounds = definition.buckets.bounds(definition.unit);
        let buckets = hdr_buckets.into_iter().map(to_bucket).collect();
        return explicit_distribution(bounds, &counts, sum, buckets);
    }
    // The pieces that follow the buckets count the same values.
    let end = bucket_count_of(definition.precision);
    let buckets: Vec<Bucket> =
        populated.take_while(|bucket| bucket.0 < end).map(to_bucket).collect();
    let sum = if count == 0 { 0.0 } else { sum };
    Distribution::new(count as f64, sum, buckets)
}

/// Returns the lower and upper bound of an HDR bucket, in the exported unit.
#[inline]
pub(super) fn exported_bounds(definition: &Definition, bucket_index: usize) -> [f64; 2] {
    let (low, high) = bucket_range(definition.precision, bucket_index);
    [low, high].map(|end| end as f64 / definition.unit.divisor() as f64)
}
