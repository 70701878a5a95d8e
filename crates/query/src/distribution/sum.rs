//! Sums and means of histograms. Sums are compensated for rounding error, and means do not
//! overflow.

use super::layout::{self, MergeOutcome};
use super::{Bucket, Distribution, Layout, overlap, precedes};
use crate::functions::number::Sum;

/// The running sum or mean of histograms. The count, the sum and each bucket use compensated
/// summation.
#[derive(Debug)]
pub(crate) struct HistogramSum {
    count: Sum,
    sum: Sum,
    /// Ascending and not overlapping.
    buckets: Vec<BucketSum>,
    layout: Layout,
    is_gauge: bool,
    /// Present if the result is the mean.
    mean_scaling: Option<Scaling>,
    /// The running total, once a histogram with two views (both explicit and HDR buckets) has been
    /// added. Both views must be summed, so this then replaces `count`, `sum` and `buckets`.
    two_view_total: Option<Box<Distribution>>,
}

/// A [`Bucket`] whose count is a compensated sum.
#[derive(Clone, Copy, Debug)]
struct BucketSum {
    lower: f64,
    upper: f64,
    count: Sum,
}

/// Keeps the totals of a mean finite, by scaling them down before they can overflow.
#[derive(Debug)]
struct Scaling {
    /// The number of histograms added.
    histograms: f64,
    /// The factor by which every term is multiplied. It is a power of two, so scaling is exact.
    factor: f64,
    /// An upper bound for the magnitude of every finite total.
    magnitude: f64,
}

impl BucketSum {
    fn bucket(&self) -> Bucket {
        Bucket { lower: self.lower, upper: self.upper, count: self.count.total() }
    }
}

impl HistogramSum {
    /// Starts a sum or, if `is_mean`, a mean.
    pub(crate) fn new(first: &Distribution, is_mean: bool) -> HistogramSum {
        let scaling = Scaling { histograms: 0.0, factor: 1.0, magnitude: 0.0 };
        let mut total = HistogramSum {
            count: Sum::default(),
            sum: Sum::default(),
            buckets: Vec::new(),
            layout: first.layout.clone(),
            is_gauge: false,
            mean_scaling: is_mean.then_some(scaling),
            two_view_total: None,
        };
        total.add(first);
        total
    }

    /// Returns the memory that the rounding compensation needs in a sum that starts with `first`.
    /// [`Distribution::bytes`] does not include this memory.
    pub(crate) fn extra_bytes(first: &Distribution) -> usize {
        first.buckets.len() * (size_of::<BucketSum>() - size_of::<Bucket>())
    }

    /// Adds a histogram, unless its layout is incompatible.
    pub(crate) fn add(&mut self, other: &Distribution) -> MergeOutcome {
        if self.two_view_total.is_none() && other.hidden_view.is_some() {
            let factor = self.mean_scaling.as_ref().map_or(1.0, |mean| mean.factor);
            self.two_view_total = Some(Box::new(self.divided_by(factor)));
        }
        if let Some(total) = &mut self.two_view_total {
            let outcome = total.merge(other, 1.0);
            if outcome != MergeOutcome::Incompatible {
                total.is_gauge |= other.is_gauge;
                if let Some(mean) = &mut self.mean_scaling {
                    mean.histograms += 1.0;
                }
            }
            return outcome;
        }

        let buckets =
            self.buckets.iter().map(BucketSum::bucket).chain(other.buckets.iter().copied());
        let (outcome, common) = layout::common_layout(&self.layout, &other.layout, buckets);
        if outcome == MergeOutcome::Incompatible {
            return outcome;
        }
        if let Some(common) = common {
            let converted = std::mem::take(&mut self.buckets).into_iter().map(|existing| {
                let (lower, upper) = layout::bounds_in(&existing.bucket(), &self.layout, &common);
                BucketSum { lower, upper, ..existing }
            });
            self.buckets = merge_buckets(&[], converted);
            self.layout = common;
        }

        let factor = self.prepare_to_add(other);
        self.is_gauge |= other.is_gauge;
        self.count.add(other.count * factor);
        self.sum.add(other.sum * factor);
        let same = |(a, b): (&BucketSum, &Bucket)| a.lower == b.lower && a.upper == b.upper;
        let is_same_length = self.buckets.len() == other.buckets.len();
        if is_same_length && self.buckets.iter().zip(&other.buckets).all(same) {
            for (existing, added) in self.buckets.iter_mut().zip(&other.buckets) {
                existing.count.add(added.count * factor);
            }
            return outcome;
        }

        let is_same_layout = self.layout == other.layout;
        let added = other.buckets.iter().map(|bucket| {
            let (lower, upper) = if is_same_layout {
                (bucket.lower, bucket.upper)
            } else {
                layout::bounds_in(bucket, &other.layout, &self.layout)
            };
            BucketSum { lower, upper, count: Sum::of([bucket.count * factor]) }
        });
        self.buckets = merge_buckets(&self.buckets, added);
        outcome
    }

    /// Prepares to add `next`, and returns the factor by which to multiply its counts and its sum.
    ///
    /// For a sum, the factor is 1. For a mean, this counts `next` as added, and halves the factor
    /// and the totals until adding `next` cannot overflow.
    fn prepare_to_add(&mut self, next: &Distribution) -> f64 {
        let Some(mean) = &mut self.mean_scaling else { return 1.0 };
        mean.histograms += 1.0;
        loop {
            let terms =
                next.buckets.iter().map(|bucket| bucket.count).chain([next.count, next.sum]);
            let added: f64 =
                terms.filter(|term| term.is_finite()).map(|term| term.abs() * mean.factor).sum();
            if mean.magnitude + added < f64::MAX / 2.0 {
                mean.magnitude += added;
                return mean.factor;
            }
            mean.factor /= 2.0;
            mean.magnitude /= 2.0;
            let buckets = self.buckets.iter_mut().map(|bucket| &mut bucket.count);
            for total in buckets.chain([&mut self.count, &mut self.sum]) {
                total.scale(0.5);
            }
        }
    }

    /// Returns the sum or the mean, without empty buckets.
    pub(crate) fn finish(self) -> Distribution {
        let Some(mut total) = self.two_view_total else {
            let divisor =
                self.mean_scaling.as_ref().map_or(1.0, |mean| mean.histograms * mean.factor);
            return self.divided_by(divisor);
        };
        if let Some(mean) = &self.mean_scaling {
            total.divide(mean.histograms);
        }
        total.compact();
        *total
    }

    /// Returns the totals divided by `divisor`, without empty buckets.
    fn divided_by(&self, divisor: f64) -> Distribution {
        let buckets = self.buckets.iter().map(BucketSum::bucket);
        let buckets = buckets.map(|bucket| Bucket { count: bucket.count / divisor, ..bucket });
        let mut total = Distribution {
            count: self.count.total() / divisor,
            sum: self.sum.total() / divisor,
            buckets: buckets.collect(),
            layout: self.layout.clone(),
            is_gauge: self.is_gauge,
            hidden_view: None,
        };
        total.compact();
        total
    }
}

/// Merges two ascending sequences of buckets, joining those that overlap.
fn merge_buckets(
    existing: &[BucketSum],
    added: impl ExactSizeIterator<Item = BucketSum>,
) -> Vec<BucketSum> {
    // Most buckets usually occur in both sequences. Allow for a few that do not.
    let mut out: Vec<BucketSum> = Vec::with_capacity(existing.len().max(added.len()) + 8);
    let mut push = |next: BucketSum| match out.last_mut() {
        Some(last) if overlap(&last.bucket(), &next.bucket()) => {
            last.upper = last.upper.max(next.upper);
            last.count.add_sum(next.count);
        }
        _ => out.push(next),
    };
    let mut existing = existing.iter().copied().peekable();
    for next in added {
        while let Some(earlier) =
            existing.next_if(|existing| precedes(&existing.bucket(), &next.bucket()))
        {
            push(earlier);
        }
        push(next);
    }
    for remaining in existing {
        push(remaining);
    }
    out
}
