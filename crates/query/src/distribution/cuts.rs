//! Cuts HDR buckets at the bounds where a histogram knows its exact count.
//!
//! A function that interpolates within a bucket is exact at a bound once no bucket spans it.

use super::Bucket;
use tachometer_engine::HistogramSnapshot;
use tachometer_engine::columns::HistogramExt as _;

/// A bound with an exact count.
struct Cut {
    bound: f64,
    /// The least value above the bound.
    next: f64,
    /// The number of observations up to the bound.
    rank: f64,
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
