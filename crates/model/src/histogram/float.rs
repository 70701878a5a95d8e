//! Reads the storage of one series of a float histogram.
//!
//! Each value is counted in one of two places. The HDR buckets count it as a whole number of their
//! unit, if one is close to it and on the same side of each bound. The series' *cells* count the
//! values that the HDR buckets omit. The first cell holds an `f64`: the part of the sum that the HDR
//! buckets lack. A counter for each bucket follows, including the `+Inf` bucket.

use crate::Unit;
use crate::definition::to_recorded_unit;
use std::borrow::Cow;
use tachometer_kernel::cut::Cutter;
use tachometer_kernel::histogram::{SharedCounts, Splits};

/// The totals of one series of a float histogram.
#[derive(Clone, Copy, Debug)]
pub struct FloatTotals<'a> {
    /// The HDR buckets, whose splits are those of the histogram's bounds.
    pub counts: Option<&'a SharedCounts>,
    /// The cells. Missing trailing cells are zero.
    pub cells: &'a [u64],
}

/// Returns the number of cells of a series with `bounds`.
#[inline]
pub fn cell_count(bounds: &[f64]) -> usize {
    bounds.len() + 2
}

/// Returns the cells in the last cut of the series that begins at `slot`.
#[inline]
pub fn cells_in_cut<'a>(cutter: &'a Cutter, slot: usize, bounds: &[f64]) -> &'a [u64] {
    cutter.scalars(slot..slot + cell_count(bounds))
}

impl<'a> FloatTotals<'a> {
    /// Returns the totals in the last cut of the series whose cells begin at `slot`.
    #[inline]
    pub fn in_cut(cutter: &'a Cutter, slot: usize, hdr_slot: usize, bounds: &[f64]) -> Self {
        FloatTotals { counts: cutter.counts(hdr_slot), cells: cells_in_cut(cutter, slot, bounds) }
    }

    /// Returns the number of values that the HDR buckets omit.
    #[inline]
    pub fn omitted(self) -> u64 {
        self.cells.iter().skip(1).fold(0, |total, count| total.wrapping_add(*count))
    }

    /// Returns the part of the sum that the HDR buckets lack.
    #[inline]
    pub(super) fn rest(self) -> f64 {
        self.cells.first().map_or(0.0, |bits| f64::from_bits(*bits))
    }

    /// Returns the number of values.
    #[inline]
    pub fn count(self) -> u64 {
        self.omitted().saturating_add(self.counts.map_or(0, SharedCounts::count))
    }

    /// Returns the sum of the values in the exported unit. `unit` is that of the HDR buckets.
    pub fn sum(self, unit: Unit) -> f64 {
        let (sum, divisor) = (self.counts.map_or(0, SharedCounts::sum), unit.divisor() as f64);
        // The result is rounded only once. Otherwise a sum of integers could get a fraction, and a
        // positive value could lower the sum, which would look like a reset.
        let rounded = sum as f64;
        let quotient = rounded / divisor;
        let rounding = sum.wrapping_sub(rounded as u128) as i128 as f64;
        let remainder = (-quotient).mul_add(divisor, rounded) + rounding;
        quotient + (remainder / divisor + self.rest())
    }

    /// Returns the number of values up to each of `bounds`. `unit` is that of the HDR buckets.
    pub fn cumulative(self, bounds: &[f64], unit: Unit) -> Vec<u64> {
        let mut cumulative = vec![0; bounds.len()];
        self.write_cumulative(bounds, unit, &mut cumulative);
        cumulative
    }

    /// Like [`FloatTotals::cumulative`]. `totals` must have one zero for each bound.
    pub(super) fn write_cumulative(self, bounds: &[f64], unit: Unit, totals: &mut [u64]) {
        if let Some(counts) = self.counts {
            let recorded: Cow<'_, [u64]> = match counts.parts().0.splits().map(Splits::bounds) {
                Some(recorded) if recorded.len() == bounds.len() => recorded.into(),
                // The counts are empty, or come from elsewhere.
                _ => bounds.iter().map(|bound| to_recorded_unit(*bound, unit)).collect(),
            };
            // A negative bound is recorded as zero, but does not include that value.
            let negative = bounds.iter().take_while(|bound| **bound < 0.0).count();
            counts.write_cumulative(&recorded[negative..], &mut totals[negative..]);
        }
        // The first cell is not a count.
        if self.cells.len() > 1 {
            let mut omitted = 0_u64;
            for (bucket, total) in totals.iter_mut().enumerate() {
                omitted = omitted.wrapping_add(self.cells.get(1 + bucket).copied().unwrap_or(0));
                *total = total.saturating_add(omitted);
            }
        }
    }

    /// Returns the cells that a series without HDR buckets would have for the same values.
    pub fn to_cells(self, bounds: &[f64], unit: Unit) -> Vec<u64> {
        let mut below = 0;
        let cumulative = self.cumulative(bounds, unit).into_iter().chain([self.count()]);
        let counts =
            cumulative.map(|count| count.wrapping_sub(std::mem::replace(&mut below, count)));
        [self.sum(unit).to_bits()].into_iter().chain(counts).collect()
    }
}
