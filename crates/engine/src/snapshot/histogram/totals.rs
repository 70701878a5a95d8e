//! What the cells of an octave come to: the number of its values, and their sum.

use super::{Block, bucket_bounds};
use tachometer_kernel::shard::layout::Shape;

/// The sum of an octave's counts, or the largest number if that holds no more.
pub(super) fn total(cells: &[u64]) -> u64 {
    let (sum, bits) =
        cells.iter().fold((0u64, 0), |(sum, bits), cell| (sum.wrapping_add(*cell), bits | cell));
    // An octave has at most 2¹¹ buckets.
    match bits >> 53 {
        0 => sum,
        _ => cells.iter().fold(0, |sum, cell| sum.saturating_add(*cell)),
    }
}

/// An octave's sum without the wrap at 2⁶⁴.
///
/// The cells keep it modulo 2⁶⁴. The counts say which bucket each new value is in, so what was added lies between known
/// bounds; if they are less than 2⁶⁴ apart, exactly one number between them has the right remainder. Of cells that moved
/// while they were read, the sum may be behind the counts: then the lower bound must do.
pub(super) fn whole_sum(
    last: Option<(Block, &[u64])>,
    low_bits: u64,
    (block, cells): (Block, &[u64]),
    shape: Shape,
    still: bool,
) -> u128 {
    let octave = usize::from(block.octave);
    let (base, counted, before) =
        last.map_or((0, 0, &[][..]), |(last, buckets)| (last.sum, last.count, buckets));
    let added = u128::from(low_bits.wrapping_sub(base as u64));
    // Fewer values than could wrap: the common case, decided without a look at each bucket.
    let highest = shape.low(octave).saturating_mul(2).max(shape.linear_max());
    if block.count.saturating_sub(counted).checked_mul(highest).is_some() {
        return base.saturating_add(added);
    }
    let before = before.iter().chain(std::iter::repeat(&0));
    let floor: u128 = cells
        .iter()
        .zip(before)
        .enumerate()
        .map(|(index, (now, then))| {
            let (low, _) = bucket_bounds(shape, octave, index);
            u128::from(low) * u128::from(now.saturating_sub(*then))
        })
        .fold(0, u128::saturating_add);
    let above = (added as u64).wrapping_sub(floor as u64);
    let behind = !still && above > u64::MAX / 2;
    base.saturating_add(floor).saturating_add(if behind { 0 } else { u128::from(above) })
}

#[cfg(test)]
mod tests {
    use crate::{HistogramSnapshot, Precision, Unit};
    use std::sync::Arc;
    use tachometer_kernel::cut::sums::{Extremes, HeadSums};

    /// A cut that gave up waiting reads what a thread is in the middle of: its buckets may be ahead of its extremes.
    #[test]
    fn values_whose_extremes_were_not_seen_yet_have_quantiles() {
        let empty = Arc::new(HistogramSnapshot::empty(Precision::Two, Unit::None));
        let (shape, none) = (Precision::Two.shape(), HeadSums::default());
        let advance = |octave, bucket, seen: Option<(u64, u64)>| {
            let values = HeadSums::of(shape, octave, bucket, 3);
            let seen =
                seen.map_or(Extremes::default(), |(min, max)| Extremes { max, not_min: !min });
            HistogramSnapshot::advance(&empty, [&values, &none], (seen, false), None)
        };
        let new = advance(1, 5, None);
        // 256 and on, two to a bucket.
        assert_eq!((new.min(), new.max(), new.quantile(0.5)), (Some(266), Some(266), Some(266)));
        let later = advance(1, 5, Some((1_000, 1_000)));
        assert_eq!(
            (later.min(), later.max(), later.quantile(0.5)),
            (Some(266), Some(1_000), Some(267))
        );
        let exact = advance(1, 5, Some((267, 267)));
        assert_eq!(
            (exact.min(), exact.max(), exact.quantile(0.5)),
            (Some(267), Some(267), Some(267))
        );
    }
}
