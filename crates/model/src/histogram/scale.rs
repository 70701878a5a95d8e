//! Converts a histogram of whole units to billionths of them.

use super::HistogramSnapshot;
use crate::Unit;
use crate::durations::saturate;
use crate::histogram::HistogramExt as _;
use tachometer_kernel::histogram::{Counts, Extremes, Octave, Splits};

impl HistogramSnapshot {
    /// Multiplies all values by a billion, and gives the result `unit`. Returns `None` unless
    /// `unit` is a billionth of the histogram's unit, and for a float histogram. `splits` returns those
    /// of the result.
    pub(super) fn scaled_to(
        &self,
        unit: Unit,
        splits: impl FnOnce() -> Option<&'static Splits>,
    ) -> Option<HistogramSnapshot> {
        if !matches!(
            (self.unit, unit),
            (Unit::None | Unit::Seconds, Unit::Nanoseconds) | (Unit::None, Unit::Billionths)
        ) || self.has_explicit()
        {
            return None;
        }
        let factor = u128::from(unit.divisor());
        let scale = |value: u64| saturate(u128::from(value) * factor);
        let sum_of = |value: u64, count: u64| u128::from(value) * u128::from(count);
        let shape = self.counts.shape();
        let splits = splits().filter(|splits| splits.shape() == shape);
        let mut counts = splits.map_or_else(|| Counts::new(shape), Counts::with_splits);
        for octave in self.counts.octaves() {
            let parts = || parts_of(&self.counts, octave);
            let minimum_sum: u128 = parts().map(|part| sum_of(part.low, part.count)).sum();
            // The exact sum is known only for the whole octave (a power-of-two range of buckets).
            // Each part gets its smallest possible sum, and the rest is distributed over the
            // parts, so that the total stays exact.
            let mut rest = octave.sum.saturating_sub(minimum_sum);
            for Part { low, high, typical, count } in parts() {
                let excess = rest.min(sum_of(high - low, count));
                rest -= excess;
                let sum = (sum_of(low, count) + excess).saturating_mul(factor);
                counts.add_bucket(scale(typical), count, sum);
                counts.count_in_piece(scale(typical), count);
            }
        }
        if let Some((min, max)) = self.min().zip(self.max()) {
            counts.set_extremes(Extremes::new(scale(min), scale(max)));
        }
        Some(HistogramSnapshot::new(self.precision, unit, counts))
    }
}

/// The values of a bucket that are on one side of each bound.
struct Part {
    low: u64,
    high: u64,
    /// The value that stands for them. It depends only on the bucket and its bounds.
    typical: u64,
    count: u64,
}

/// Divides the buckets of an `octave` of `counts` at their bounds.
fn parts_of<'a>(counts: &'a Counts, octave: Octave<'a>) -> impl Iterator<Item = Part> + 'a {
    octave.cells.non_empty().flat_map(move |(index, mut rest)| {
        let (low, high) = counts.shape().bounds(octave.index, index);
        let bounds = counts.splits().map_or(&[][..], Splits::bounds);
        let first_bound = bounds.get(bounds.partition_point(|bound| *bound < low));
        let mut parts = Vec::new();
        for piece in counts.pieces_from(low) {
            let (low, count) = (piece.above.bound + 1, piece.count.min(rest));
            rest -= count;
            parts.push(Part { low, high, typical: low, count });
        }
        let typical = (low + (high - low) / 2).min(first_bound.copied().unwrap_or(high));
        parts.into_iter().chain([Part { low, high, typical, count: rest }])
    })
}
