//! Converts a histogram of whole units to billionths of them.

use super::HistogramSnapshot;
use crate::Unit;
use crate::durations::saturate;
use crate::histogram::HistogramExt as _;
use tachometer_kernel::histogram::{Counts, Extremes};

impl HistogramSnapshot {
    /// Multiplies all values by a billion, and gives the result `unit`. Returns `None` unless
    /// `unit` is a billionth of the histogram's unit, and for a float histogram. This implements
    /// [`HistogramExt::to_billionths`](super::HistogramExt::to_billionths).
    pub(super) fn scaled_to(&self, unit: Unit) -> Option<HistogramSnapshot> {
        if !matches!(
            (self.unit, unit),
            (Unit::None | Unit::Seconds, Unit::Nanoseconds) | (Unit::None, Unit::Billionths)
        ) || self.explicit.is_some()
        {
            return None;
        }
        let factor = u128::from(unit.divisor());
        let scale = |value: u64| saturate(u128::from(value) * factor);
        let sum_of = |value: u64, count: u64| u128::from(value) * u128::from(count);
        let shape = self.counts.shape();
        let mut counts = Counts::new(shape);
        for octave in self.counts.octaves() {
            let buckets = || {
                octave.cells.non_empty().map(|(index, n)| (shape.bounds(octave.index, index), n))
            };
            let minimum_sum: u128 = buckets().map(|((low, _), count)| sum_of(low, count)).sum();
            // The exact sum is known only for the whole octave (a power-of-two range of buckets).
            // Each bucket gets its smallest possible sum, and the rest is distributed over the
            // buckets, so that the total stays exact.
            let mut rest = octave.sum.saturating_sub(minimum_sum);
            for ((low, high), count) in buckets() {
                let excess = rest.min(sum_of(high - low, count));
                rest -= excess;
                let sum = (sum_of(low, count) + excess).saturating_mul(factor);
                counts.add_bucket(scale(low + (high - low) / 2), count, sum);
            }
        }
        if let Some((min, max)) = self.min().zip(self.max()) {
            counts.set_extremes(Extremes::new(scale(min), scale(max)));
        }
        Some(HistogramSnapshot::new(self.precision, unit, counts))
    }
}
