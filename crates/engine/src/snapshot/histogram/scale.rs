//! Converts a histogram of whole units to billionths of them.

use super::HistogramSnapshot;
use crate::Unit;
use crate::registry::durations::saturate;
use tachometer_kernel::cut::sums::Extremes;

impl HistogramSnapshot {
    /// This histogram in `unit`; `None` unless it has whole units and `unit` has billionths of them.
    ///
    /// Count, sum, minimum and maximum stay exact. A bucket always moves to the same bucket, so a converted snapshot can be subtracted
    /// from a later one of the same series.
    #[doc(hidden)]
    pub fn to_billionths(&self, unit: Unit) -> Option<HistogramSnapshot> {
        if !matches!(
            (self.unit, unit),
            (Unit::None | Unit::Seconds, Unit::Nanoseconds) | (Unit::None, Unit::Billionths)
        ) {
            return None;
        }
        let factor = u128::from(unit.divisor());
        let scale = |value: u64| saturate(u128::from(value) * factor);
        let mut out = HistogramSnapshot::empty(self.precision, unit);
        let mut buckets = self.buckets();
        for block in &self.blocks {
            let used = self.buckets_of(*block).iter().filter(|count| **count > 0).count();
            let buckets: Vec<_> = buckets.by_ref().take(used).collect();
            let total = |value: u64, count: u64| u128::from(value) * u128::from(count);
            let least: u128 = buckets.iter().map(|&(low, _, count)| total(low, count)).sum();
            // The part of the octave's sum that is above the lower ends of its buckets.
            let mut rest = block.sum.saturating_sub(least);
            for (low, high, count) in buckets {
                let above = rest.min(total(high - low, count));
                rest -= above;
                out.add(scale(low + (high - low) / 2), count, 0);
                let sum = (total(low, count) + above).saturating_mul(factor);
                out.sum = out.sum.saturating_add(sum);
                if let Some(last) = out.blocks.last_mut() {
                    last.sum = last.sum.saturating_add(sum);
                }
            }
        }
        if let Some((min, max)) = self.min().zip(self.max()) {
            out.extremes = Extremes { max: scale(max), not_min: !scale(min) };
        }
        Some(out)
    }
}
