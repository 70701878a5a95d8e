//! The cells of a float histogram, and how a value is added to them.
//!
//! A *cell* is one word of a series' storage. A series has consecutive cells: an `f64` for the sum,
//! and a counter for each bucket. The *detail* of a series is an HDR histogram that gets the same
//! values in the same update, so a complete cut has each value in both or in neither.

use super::bounds::Bounds;
use crate::registry::allocation::NO_DETAIL;
use tachometer_kernel::record::{Update, try_observe, try_observe_in_detail};

/// Where a float histogram records.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BucketCells {
    /// The slot of the sum. The buckets follow it.
    pub(crate) slot: u32,
    /// The slot of the HDR histogram, or [`NO_DETAIL`].
    pub(crate) detail: u32,
    /// The number of HDR units in one exported unit.
    pub(crate) scale: f64,
}

impl BucketCells {
    /// Records `value` on the fast path. If it returns `false`, nothing was recorded and the caller
    /// must apply the [updates](Self::updates).
    #[inline(always)]
    pub(crate) fn try_observe(self, bounds: &Bounds, value: f64) -> bool {
        // The cast is lossless, because a histogram with too many buckets for a `u16` gets no
        // slots. The first cell is the sum, so the buckets start at offset 1.
        let offset = (bounds.bucket(value) + 1) as u16;
        match self.in_detail(value) {
            Some(rounded) => try_observe_in_detail(self.slot, offset, value, self.detail, rounded),
            None => try_observe(self.slot, offset, value),
        }
    }

    /// The updates that add `value` `n` times.
    #[inline]
    pub(crate) fn updates(
        self,
        bounds: &Bounds,
        value: f64,
        n: u64,
    ) -> impl Iterator<Item = Update> + Clone {
        let sum = Update::AddFloat { slot: self.slot, value: value * n as f64 };
        let bucket = Update::Add { slot: self.slot + bounds.bucket(value) as u32 + 1, n };
        let detail =
            self.in_detail(value).map(|value| Update::Record { slot: self.detail, value, n });
        [sum, bucket].into_iter().chain(detail)
    }

    /// Converts `value` to the unit of the detail. Returns `None` if there is no detail or it
    /// cannot hold the value.
    ///
    /// Rounding to a whole number may move a value by at most 0.2 %. If it would move further, the
    /// result is `None`. With buckets that are 0.8 % wide, quantiles are then accurate to 1 %.
    #[inline(always)]
    pub(crate) fn in_detail(self, value: f64) -> Option<u64> {
        if self.detail == NO_DETAIL {
            return None;
        }
        let exact = value * self.scale;
        let rounded = (exact + 0.5) as i64;
        // The allowed error is 1/512. For values of at least 256, rounding to a whole number never
        // exceeds it.
        let is_accurate = exact >= 256.0 || (rounded as f64 - exact).abs() <= exact / 512.0;
        let fits = is_accurate && exact < i64::MAX as f64;
        fits.then_some(rounded as u64)
    }
}

/// Converts bucket counts, which end with the `+Inf` bucket, to cumulative counts. Returns the
/// number of values.
pub(crate) fn accumulate(buckets: &mut [u64]) -> u64 {
    let mut count = 0_u64;
    for bucket in buckets {
        count = count.wrapping_add(*bucket);
        *bucket = count;
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_detail_takes_only_values_that_it_can_represent() {
        let cells = BucketCells { slot: 0, detail: 2, scale: 1e9 };
        let kept = [0.0, -0.0, 37e-9, 0.49, 9e9].map(|value| cells.in_detail(value).unwrap());
        assert_eq!(kept, [0, 0, 37, 490_000_000, 9_000_000_000_000_000_000]);
        for value in [-1e-12, -3.0, 1e-12, 1.5e-9, 1e10, f64::INFINITY, f64::NAN] {
            assert_eq!(cells.in_detail(value), None, "{value}");
        }
    }
}
