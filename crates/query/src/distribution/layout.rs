//! Which buckets a distribution has, and how those of two are brought together before they are added.

use super::{Bucket, Distribution, push};
use std::borrow::Cow;
use std::sync::Arc;

/// The bucket boundaries of a distribution, and how values are interpolated within a bucket.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub enum Layout {
    /// Arbitrary non-overlapping buckets with linear interpolation. HDR buckets are narrow enough
    /// that a more elaborate interpolation would make no difference.
    #[default]
    Free,
    /// The layout of Prometheus native histograms. Bounds are powers of 2^(2^-`schema`), and
    /// interpolation is logarithmic. A zero bucket extends to `zero` on both sides of zero.
    Exponential {
        /// The resolution, from −4 to 8. Each increment doubles the number of buckets.
        schema: i32,
        /// The threshold of the zero bucket.
        zero: f64,
    },
    /// Buckets with these ascending upper bounds, plus one for all larger values. Interpolation is
    /// linear.
    Custom(Arc<[f64]>),
}

/// How well the buckets of two distributions went together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fit {
    Good,
    /// Both had bounds of their own, and only those of both are left.
    Reconciled,
    /// One is exponential, and the other is not.
    Impossible,
}

/// Gives both the same layout, the coarser one: `mine` in place, and `theirs` as buckets.
pub(super) fn fit<'a>(
    mine: &mut Distribution,
    theirs: &'a Distribution,
) -> (Fit, Cow<'a, [Bucket]>) {
    use Layout::{Custom, Exponential, Free};
    let as_it_is = Cow::Borrowed(&*theirs.buckets);
    match (&mine.layout, &theirs.layout) {
        (a, b) if a == b => (Fit::Good, as_it_is),
        (&Exponential { schema: a, zero: near }, &Exponential { schema: b, zero: far }) => {
            let (schema, zero) = (a.min(b), around(near, far, [&mine.buckets, &theirs.buckets]));
            mine.buckets = exponential(&mine.buckets, a, schema, zero);
            mine.layout = Exponential { schema, zero };
            (Fit::Good, exponential(&theirs.buckets, b, schema, zero).into())
        }
        (Custom(a), Custom(b)) => {
            let both: Arc<[f64]> = a.iter().filter(|bound| b.contains(bound)).copied().collect();
            mine.buckets = custom(&mine.buckets, &both);
            let theirs = custom(&theirs.buckets, &both);
            mine.layout = Custom(both);
            (Fit::Reconciled, theirs.into())
        }
        (Free, _) | (_, Free) => {
            mine.layout = Free;
            (Fit::Good, as_it_is)
        }
        _ => (Fit::Impossible, as_it_is),
    }
}

/// Where a common bucket around zero ends: not within another one that has values.
fn around(near: f64, far: f64, all: [&[Bucket]; 2]) -> f64 {
    let mut zero = near.max(far);
    if near == far {
        return zero;
    }
    loop {
        let ends = all.iter().copied().flatten().filter(|bucket| !bucket.has_zero());
        let ends = ends.map(|bucket| {
            let (a, b) = (bucket.lower.abs(), bucket.upper.abs());
            (a.min(b), a.max(b))
        });
        match ends.filter(|(near, far)| *near < zero && zero < *far).map(|(_, far)| far).next() {
            Some(far) => zero = far,
            None => return zero,
        }
    }
}

/// The bound with this index: bucket `i` lies between those of `i - 1` and `i`.
pub(super) fn bound(schema: i32, index: i64) -> f64 {
    if schema <= 0 {
        return 2f64.powi((index << -schema) as i32);
    }
    let steps = 1i64 << schema;
    let within = index.rem_euclid(steps) as f64 / steps as f64;
    2f64.powi(index.div_euclid(steps) as i32) * within.exp2()
}

/// Exponential buckets in those of a coarser schema, and of a wider bucket around zero.
fn exponential(buckets: &[Bucket], from: i32, to: i32, zero: f64) -> Vec<Bucket> {
    let coarser = |end: f64| {
        let index = (end.log2() * 2f64.powi(from)).round() as i64;
        let index = ((index - 1) >> (from - to)) + 1;
        (bound(to, index - 1), bound(to, index))
    };
    let mut out = Vec::with_capacity(buckets.len());
    for &Bucket { lower, upper, count } in buckets {
        let end = upper.max(-lower);
        let (lower, upper) = if end <= zero || (lower <= 0.0 && upper >= 0.0) {
            (-zero, zero)
        } else if upper > 0.0 {
            coarser(end)
        } else {
            let (near, far) = coarser(end);
            (-far, -near)
        };
        push(&mut out, Bucket { lower, upper, count });
    }
    out
}

/// Buckets in those that end at some of their bounds.
fn custom(buckets: &[Bucket], bounds: &[f64]) -> Vec<Bucket> {
    let mut out = Vec::with_capacity(buckets.len());
    for bucket in buckets {
        let (lower, upper) = between(bounds, bounds.partition_point(|bound| *bound < bucket.upper));
        push(&mut out, Bucket { lower, upper, count: bucket.count });
    }
    out
}

/// The ends of the custom bucket at this place.
pub(super) fn between(bounds: &[f64], at: usize) -> (f64, f64) {
    let lower = at.checked_sub(1).and_then(|before| bounds.get(before));
    let upper = bounds.get(at);
    (lower.copied().unwrap_or(f64::NEG_INFINITY), upper.copied().unwrap_or(f64::INFINITY))
}
