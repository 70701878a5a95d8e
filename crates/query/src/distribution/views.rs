//! Distributions that have both explicit buckets and HDR buckets for the same values.
//!
//! The explicit view has exact counts at the histogram's configured bounds, and its layout is
//! [`Layout::Custom`]. The HDR view has narrower buckets that may cover only some of the values,
//! and its layout is [`Layout::Free`].
//!
//! Arithmetic applies to both views. The result exposes the HDR view if that covers all values,
//! and otherwise the explicit view. The increase over a time range can therefore have HDR buckets
//! even if the first and last histograms in the range expose their explicit view. A sum that
//! includes a histogram without HDR buckets is exactly the sum of the explicit buckets.

use super::{Bucket, Distribution, Layout, MergeOutcome};
use std::borrow::Cow;
use std::sync::Arc;

/// Returns the distribution of a histogram with explicit bounds. `counts` has the count of each
/// bucket, including the bucket above the last of the `bounds`. `hdr` has HDR buckets for some
/// or all of the same values.
pub fn explicit_distribution(
    bounds: &[f64],
    counts: &[u64],
    sum: f64,
    hdr: Vec<Bucket>,
) -> Distribution {
    let counts = counts.iter().map(|count| *count as f64);
    let explicit = Distribution::custom(counts.clone().sum(), sum, bounds, counts);
    let hdr_count = hdr.iter().map(|bucket| bucket.count).sum();
    Distribution::from_views(explicit, Distribution::new(hdr_count, sum, hdr))
}

impl Distribution {
    /// Combines two views. The view that the result does not expose is stored in `hidden_view`.
    fn from_views(explicit: Distribution, hdr: Distribution) -> Distribution {
        let Distribution { count, sum, is_gauge, .. } = explicit;
        let is_complete = count == hdr.count && !hdr.buckets.is_empty();
        let (visible, hidden) = if is_complete { (hdr, explicit) } else { (explicit, hdr) };
        let hidden = Some(Box::new(Distribution { sum, ..hidden }));
        Distribution { sum, is_gauge, hidden_view: hidden, ..visible }
    }

    /// Returns the explicit view, or `None` if the distribution has only one view.
    pub(super) fn explicit(&self) -> Option<&Distribution> {
        let hidden = self.hidden_view.as_deref()?;
        Some(if self.layout == Layout::Free { hidden } else { self })
    }

    /// Returns the view with HDR buckets, if there is one.
    fn hdr(&self) -> Option<&Distribution> {
        if self.layout == Layout::Free { Some(self) } else { self.hidden_view.as_deref() }
    }

    /// Returns the explicit bounds at which both distributions can be compared. Returns `None` if
    /// neither distribution has two views, or if either is exponential.
    pub(super) fn shared_bounds(&self, other: &Distribution) -> Option<Arc<[f64]>> {
        let is_exponential =
            |distribution: &Self| matches!(distribution.layout, Layout::Exponential { .. });
        match &self.explicit().or(other.explicit())?.layout {
            Layout::Custom(bounds) if !is_exponential(self) && !is_exponential(other) => {
                Some(bounds.clone())
            }
            _ => None,
        }
    }

    /// Returns `true` if PromQL treats both distributions as the same type of histogram.
    pub(crate) fn has_compatible_layout(&self, other: &Distribution) -> bool {
        std::mem::discriminant(&self.layout) == std::mem::discriminant(&other.layout)
            || self.shared_bounds(other).is_some()
    }

    /// Returns the explicit view. A histogram that has only HDR buckets is converted to buckets
    /// with these `bounds`. As in a scrape, if a bound falls inside an HDR bucket, all of that
    /// bucket's values count as below the bound.
    pub(super) fn at_bounds(&self, bounds: &Arc<[f64]>) -> Cow<'_, Distribution> {
        if self.layout != Layout::Free || self.hidden_view.is_some() {
            return Cow::Borrowed(self.explicit().unwrap_or(self));
        }
        let mut counts = vec![0.0; bounds.len() + 1];
        for bucket in &self.buckets {
            counts[bounds.partition_point(|bound| *bound < bucket.lower)] += bucket.count;
        }
        Cow::Owned(Distribution::custom(self.count, self.sum, bounds.clone(), counts))
    }

    /// [`Distribution::merge`] for distributions with [shared bounds](Distribution::shared_bounds).
    pub(super) fn merge_views(
        &mut self,
        other: &Self,
        sign: f64,
        bounds: &Arc<[f64]>,
    ) -> MergeOutcome {
        let mut visible = std::mem::take(self);
        let hidden = visible.hidden_view.take().map(|hidden| *hidden);
        let is_gauge = visible.is_gauge;
        let (mut explicit, mut hdr) = match visible.layout {
            Layout::Free => {
                (hidden.unwrap_or_else(|| visible.at_bounds(bounds).into_owned()), visible)
            }
            _ => (visible, hidden.unwrap_or_default()),
        };
        let outcome = explicit.merge_visible(&other.at_bounds(bounds), sign);
        if let Some(other_hdr) = other.hdr() {
            hdr.merge_visible(other_hdr, sign);
        }
        *self = Distribution::from_views(Distribution { is_gauge, ..explicit }, hdr);
        // `outcome` describes the explicit views, so it does not apply if the HDR view is exposed.
        if self.layout == Layout::Free { MergeOutcome::Compatible } else { outcome }
    }

    /// Clamps `rank` to the range that the explicit buckets allow. `rank` is the number of
    /// observations below `value`, as estimated from the HDR buckets.
    pub(super) fn clamp_to_explicit_rank(&self, value: f64, rank: f64) -> f64 {
        let (Layout::Free, Some(explicit)) = (&self.layout, &self.hidden_view) else { return rank };
        let buckets = explicit.buckets.iter();
        let min_rank =
            buckets.clone().filter(|bucket| bucket.upper <= value).map(|b| b.count).sum();
        let max_rank = buckets.filter(|bucket| bucket.lower < value).map(|b| b.count).sum();
        rank.max(min_rank).min(max_rank)
    }
}

#[cfg(test)]
mod tests {
    use super::super::HistogramSum;
    use super::*;

    const BOUNDS: [f64; 2] = [1.0, 2.0];

    fn hdr_bucket(value: f64, count: f64) -> Bucket {
        Bucket { lower: value - 0.001, upper: value + 0.001, count }
    }

    #[test]
    fn a_difference_has_hdr_buckets_if_the_new_values_do() {
        // The first five values have no HDR buckets, so `after` exposes its explicit view. The
        // sixth of its seven values is then estimated as the middle of the bucket from 1 to 2.
        let before = explicit_distribution(&BOUNDS, &[5, 0, 0], -5.0, Vec::new());
        let mut after =
            explicit_distribution(&BOUNDS, &[5, 2, 0], -2.5, vec![hdr_bucket(1.25, 2.0)]);
        assert_eq!((after.quantile(6.0 / 7.0), after.is_reset_of(&before)), (1.5, false));
        after.sub(&before);
        assert_eq!((after.count(), after.sum(), after.quantile(0.5)), (2.0, 2.5, 1.25));
    }

    #[test]
    fn a_sum_with_a_coarse_histogram_uses_the_explicit_buckets() {
        let precise = explicit_distribution(&BOUNDS, &[2, 0, 0], 2.0, vec![hdr_bucket(1.0, 2.0)]);
        let coarse = explicit_distribution(&BOUNDS, &[0, 4, 0], 6.0, Vec::new());
        let hdr = Distribution::new(2.0, 6.0, vec![hdr_bucket(3.0, 2.0)]);
        let expected = Distribution::custom(8.0, 14.0, BOUNDS, [2.0, 4.0, 2.0]);
        let mut terms = [precise, coarse, hdr];
        for _ in 0..terms.len() {
            terms.rotate_left(1);
            let mut added = Distribution::default();
            for term in &terms {
                added.add(term);
            }
            assert_eq!(added, expected);
            for is_mean in [false, true] {
                let mut sum = HistogramSum::new(&terms[0], is_mean);
                assert!(terms[1..].iter().all(|term| sum.add(term) == MergeOutcome::Compatible));
                let mut expected = expected.clone();
                expected.divide(if is_mean { 3.0 } else { 1.0 });
                assert_eq!(sum.finish(), expected);
            }
        }
    }

    #[test]
    fn a_fraction_is_exact_at_an_explicit_bound() {
        let hdr = vec![hdr_bucket(1.0, 3.0), hdr_bucket(1.5, 1.0)];
        let values = explicit_distribution(&BOUNDS, &[3, 1, 0], 4.5, hdr);
        assert_eq!([1.0, 1.25, 1.75].map(|upper| values.fraction(0.0, upper)), [0.75, 0.75, 1.0]);
    }
}
