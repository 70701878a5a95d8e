//! Cuts HDR buckets at the bounds where a histogram knows its exact count.
//!
//! A function that interpolates within a bucket is exact at a bound once no bucket spans it.

use super::{Bucket, Distribution, Layout};
use tachometer_engine::HistogramSnapshot;
use tachometer_engine::columns::HistogramExt as _;

/// The share of a distribution's count by which rounding can make its two views disagree.
const ROUNDING_ERROR: f64 = 1e-12;

/// A bound with an exact count.
struct Cut {
    bound: f64,
    /// The least value above the bound.
    next: f64,
    /// The number of observations up to the bound.
    rank: f64,
}

impl Distribution {
    /// Returns the hidden explicit [view](super::views) and its bounds, if the HDR view is exposed.
    fn hidden_explicit(&self) -> Option<(&Distribution, &[f64])> {
        let hidden = self.hidden_view.as_deref()?;
        let Layout::Custom(bounds) = &hidden.layout else { return None };
        Some((hidden, bounds))
    }

    /// Returns `true` if [`Distribution::cut_at_bounds`] would cut `bucket`.
    pub(super) fn has_bound_inside(&self, bucket: &Bucket) -> bool {
        let Some((_, bounds)) = self.hidden_explicit() else { return false };
        let next = bounds.get(bounds.partition_point(|bound| *bound < bucket.lower));
        next.is_some_and(|bound| *bound < bucket.upper)
    }

    /// Returns the exposed view alone. If that is the HDR view, its buckets are cut at the bounds of
    /// the explicit view.
    pub(super) fn cut_at_bounds(&self) -> Distribution {
        let buckets = match self.hidden_explicit() {
            Some((explicit, bounds)) => {
                let (mut buckets, mut rank) = (explicit.buckets.iter().peekable(), 0.0);
                let cuts = bounds.iter().map(|&bound| {
                    while let Some(bucket) = buckets.next_if(|bucket| bucket.upper <= bound) {
                        rank += bucket.count;
                    }
                    Cut { bound, next: bound.next_up(), rank }
                });
                cut_buckets(self.buckets.iter().copied(), cuts, self.count.abs() * ROUNDING_ERROR)
            }
            None => self.buckets.clone(),
        };
        Distribution { buckets, layout: self.layout.clone(), hidden_view: None, ..*self }
    }
}

/// Divides `buckets` at the ascending `cuts`. A part whose count is at most `negligible` is taken
/// for a rounding error, and stays with the rest of its bucket.
fn cut_buckets(
    buckets: impl Iterator<Item = Bucket>,
    cuts: impl Iterator<Item = Cut>,
    negligible: f64,
) -> Vec<Bucket> {
    let mut cuts = cuts.peekable();
    let mut parts = Vec::with_capacity(buckets.size_hint().0);
    let mut rank = 0.0;
    for mut rest in buckets {
        while let Some(cut) = cuts.next_if(|cut| cut.bound < rest.upper) {
            if cut.bound < rest.lower {
                continue;
            }
            let count = cut.rank - rank;
            if (rest.count - count).abs() <= negligible {
                rest.upper = cut.bound;
                break;
            }
            if count.abs() > negligible {
                parts.push(Bucket { lower: rest.lower, upper: cut.bound, count });
                rest.count -= count;
                rank += count;
            }
            rest.lower = cut.next;
        }
        parts.push(rest);
        rank += rest.count;
    }
    parts
}

/// Returns the HDR buckets of `histogram` in its exported unit. Those of an integer histogram are
/// cut at its bounds.
pub(super) fn hdr_buckets(histogram: &HistogramSnapshot) -> Vec<Bucket> {
    let exported = |value: u64| value as f64 / histogram.unit().divisor() as f64;
    let counts = histogram.counts().to_counts();
    let buckets = counts.buckets().map(|(low, high, count)| Bucket {
        lower: exported(low),
        upper: exported(high),
        count: count as f64,
    });
    if histogram.has_explicit() {
        return buckets.collect();
    }
    // A histogram that was read from storage knows only the bounds that its pieces exceed.
    let mut bounds = counts.splits().map_or(Vec::new(), |splits| splits.bounds().to_vec());
    bounds.extend(counts.pieces().iter().map(|piece| piece.above.bound));
    bounds.sort();
    let cuts = bounds.iter().zip(counts.cumulative(&bounds)).map(|(&bound, rank)| Cut {
        bound: exported(bound),
        next: exported(bound.saturating_add(1)),
        rank: rank as f64,
    });
    cut_buckets(buckets, cuts, 0.0)
}
