//! Converts the buckets of a histogram to the form that queries see.

use crate::explicit::{self, Split};
use tachometer_engine::Definition;
use tachometer_engine::columns::bucket_range;
use tachometer_query::{Bucket, Distribution, explicit_distribution};

/// Converts stored bucket counts and their `sum` to a distribution in the exported unit.
/// `populated` yields the *ordinal* (the index among all buckets) and the count of each non-empty
/// bucket. For a float histogram, `sum` holds the bits of an `f64`.
pub(super) fn distribution(
    populated: impl Iterator<Item = (usize, u64)>,
    sum: u128,
    definition: &Definition,
) -> Distribution {
    let (divisor, mut count) = (definition.unit.divisor() as f64, 0_u64);
    let to_bucket = |(ordinal, bucket_count): (usize, u64)| {
        count = count.wrapping_add(bucket_count);
        let [lower, upper] = exported_bounds(definition, ordinal);
        Bucket { lower, upper, count: bucket_count as f64 }
    };
    // A float histogram stores its explicit buckets first, and then its HDR buckets (the `detail`).
    if let Some(explicit_len) = explicit::explicit_bucket_count(definition) {
        let Split { counts, detail } = Split::new(populated, explicit_len);
        let (bounds, detail) =
            (definition.buckets.bounds(definition.unit), detail.into_iter().map(to_bucket));
        return explicit_distribution(bounds, &counts, explicit::float(sum), detail.collect());
    }
    let buckets: Vec<Bucket> = populated.map(to_bucket).collect();
    let sum = if count == 0 { 0.0 } else { sum as f64 / divisor };
    Distribution::new(count as f64, sum, buckets)
}

/// Returns the lower and upper bound of an HDR bucket, in the exported unit.
#[inline]
pub(super) fn exported_bounds(definition: &Definition, ordinal: usize) -> [f64; 2] {
    let (low, high) = bucket_range(definition.precision, ordinal);
    [low, high].map(|end| end as f64 / definition.unit.divisor() as f64)
}
