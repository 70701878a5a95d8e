//! Converts the buckets of a histogram to the form that queries see.

use super::parts::PartLayout;
use crate::float_histogram::{self, SplitBuckets};
use crate::total::Sum;
use tachometer_engine::Definition;
use tachometer_engine::columns::bucket_range;
use tachometer_query::{Bucket, Distribution, explicit_distribution};

/// Converts stored bucket counts and their `sum` to a distribution in the exported unit.
/// `populated` has the index and the count of each non-empty bucket.
pub(super) fn distribution(
    populated: &[(u32, u64)],
    sum: Sum,
    definition: &Definition,
) -> Distribution {
    let sum = sum.exported(definition.unit);
    // A float histogram stores its explicit buckets first, and then its HDR buckets.
    if let Some(explicit_len) = float_histogram::explicit_bucket_count(definition) {
        let populated = populated.iter().map(|&(index, count)| (index as usize, count));
        let SplitBuckets { counts, hdr_buckets } = SplitBuckets::new(populated, explicit_len);
        let bounds = definition.buckets.bounds(definition.unit);
        let buckets = hdr_buckets.into_iter().map(|(index, count)| {
            let (low, high) = bucket_range(definition.precision, index);
            let [lower, upper] =
                [low, high].map(|end| end as f64 / definition.unit.divisor() as f64);
            Bucket { lower, upper, count: count as f64 }
        });
        return explicit_distribution(bounds, &counts, sum, buckets.collect());
    }

    let layout = PartLayout::of(definition);
    let (mut buckets, mut total) = (Vec::with_capacity(populated.len()), 0_u64);
    layout.for_each(populated, |part, count| {
        total = total.wrapping_add(count);
        let [lower, upper] = layout.exported_bounds(part);
        buckets.push(Bucket { lower, upper, count: count as f64 });
    });
    Distribution::new(total as f64, if total == 0 { 0.0 } else { sum }, buckets)
}
