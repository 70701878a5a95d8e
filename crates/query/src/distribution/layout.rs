//! Bucket layouts, and how two of them are reconciled before their histograms are added.

use super::{Bucket, Distribution, push_or_merge};
use std::borrow::Cow;
use std::sync::Arc;

/// The bucket boundaries of a distribution, and how values are interpolated within a bucket.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub enum Layout {
    /// Arbitrary non-overlapping buckets, such as those of an HDR histogram. Interpolation is
    /// linear, because HDR buckets are too narrow for another method to make a difference.
    #[default]
    Free,
    /// The layout of Prometheus native histograms. Bounds are powers of 2^(2^-`schema`), and
    /// interpolation is logarithmic. The zero bucket holds the values from `-zero` to `zero`.
    Exponential {
        /// The resolution, from −4 to 8. Each increment doubles the number of buckets.
        schema: i32,
        /// The threshold of the zero bucket.
        zero: f64,
    },
    /// Buckets with these ascending upper bounds, and a last bucket for all larger values.
    /// Interpolation is linear.
    Custom(Arc<[f64]>),
}

/// Whether the bucket layouts of two distributions can be combined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MergeOutcome {
    Compatible,
    /// The layouts have different custom bounds, and only the shared bounds remain.
    Reconciled,
    /// One layout is exponential and the other has custom bounds.
    Incompatible,
}

/// Converts both distributions to their common layout. Modifies `target` in place and returns the
/// converted buckets of `other`.
pub(super) fn reconcile<'a>(
    target: &mut Distribution,
    other: &'a Distribution,
) -> (MergeOutcome, Cow<'a, [Bucket]>) {
    let buckets = target.buckets.iter().chain(&other.buckets).copied();
    let (outcome, layout) = common_layout(&target.layout, &other.layout, buckets);
    let Some(layout) = layout else { return (outcome, Cow::Borrowed(&other.buckets)) };
    let convert = |from: &Distribution| {
        let mut out = Vec::with_capacity(from.buckets.len());
        for bucket in &from.buckets {
            let (lower, upper) = bounds_in(bucket, &from.layout, &layout);
            push_or_merge(&mut out, Bucket { lower, upper, count: bucket.count });
        }
        out
    };
    target.buckets = convert(target);
    let other = convert(other);
    target.layout = layout;
    (outcome, other.into())
}

/// Returns the layout in which two histograms with the layouts `a` and `b` can be added. `buckets`
/// yields the buckets of both.
///
/// The returned layout is `None` if there is nothing to convert, because `a` and `b` are either
/// equal or incompatible.
pub(super) fn common_layout(
    a: &Layout,
    b: &Layout,
    buckets: impl Iterator<Item = Bucket> + Clone,
) -> (MergeOutcome, Option<Layout>) {
    use Layout::{Custom, Exponential, Free};
    match (a, b) {
        (a, b) if a == b => (MergeOutcome::Compatible, None),
        (&Exponential { schema: a, zero: zero_a }, &Exponential { schema: b, zero: zero_b }) => {
            let zero = common_zero_threshold(zero_a, zero_b, buckets);
            (MergeOutcome::Compatible, Some(Exponential { schema: a.min(b), zero }))
        }
        (Custom(a), Custom(b)) => {
            let shared = a.iter().filter(|bound| b.contains(bound)).copied().collect();
            (MergeOutcome::Reconciled, Some(Custom(shared)))
        }
        (Free, _) | (_, Free) => (MergeOutcome::Compatible, Some(Free)),
        _ => (MergeOutcome::Incompatible, None),
    }
}

/// Returns the threshold of a common zero bucket: the larger of `first` and `second`, raised if
/// necessary so that it does not split any of `buckets`.
fn common_zero_threshold(
    first: f64,
    second: f64,
    buckets: impl Iterator<Item = Bucket> + Clone,
) -> f64 {
    let mut zero = first.max(second);
    if first == second {
        return zero;
    }

    // For each bucket except the zero bucket, the distances of its two bounds from zero.
    let ends = buckets.filter(|bucket| !bucket.has_zero()).map(|bucket| {
        let (a, b) = (bucket.lower.abs(), bucket.upper.abs());
        (a.min(b), a.max(b))
    });
    while let Some((_, far)) = ends.clone().find(|(near, far)| *near < zero && zero < *far) {
        zero = far;
    }
    zero
}

/// Returns the upper bound of the exponential bucket `index`.
pub(super) fn exponential_bound(schema: i32, index: i64) -> f64 {
    if schema <= 0 {
        return 2f64.powi((index << -schema) as i32);
    }
    let buckets_per_doubling = 1i64 << schema;
    let fraction = index.rem_euclid(buckets_per_doubling) as f64 / buckets_per_doubling as f64;
    2f64.powi(index.div_euclid(buckets_per_doubling) as i32) * fraction.exp2()
}

/// Returns the bounds of the bucket that contains `bucket` in the coarser layout `to`.
pub(super) fn bounds_in(bucket: &Bucket, from: &Layout, to: &Layout) -> (f64, f64) {
    match (from, to) {
        (&Layout::Exponential { schema: from, .. }, &Layout::Exponential { schema: to, zero }) => {
            // The distance from zero of the bucket's outer bound.
            let end = bucket.upper.max(-bucket.lower);
            if end <= zero || bucket.has_zero() {
                return (-zero, zero);
            }
            // Find the bucket's index in its own schema, and then the coarser bucket's index. Each
            // decrement of the schema joins two buckets, which halves the index, rounding up.
            let index = (end.log2() * 2f64.powi(from)).round() as i64;
            let index = ((index - 1) >> (from - to)) + 1;
            let (near, far) = (exponential_bound(to, index - 1), exponential_bound(to, index));
            if bucket.upper > 0.0 { (near, far) } else { (-far, -near) }
        }
        (_, Layout::Custom(bounds)) => {
            custom_bounds(bounds, bounds.partition_point(|bound| *bound < bucket.upper))
        }
        _ => (bucket.lower, bucket.upper),
    }
}

/// Returns the lower and upper bound of the custom bucket at `index`.
pub(super) fn custom_bounds(bounds: &[f64], index: usize) -> (f64, f64) {
    let lower = index.checked_sub(1).and_then(|before| bounds.get(before));
    let upper = bounds.get(index);
    (lower.copied().unwrap_or(f64::NEG_INFINITY), upper.copied().unwrap_or(f64::INFINITY))
}
