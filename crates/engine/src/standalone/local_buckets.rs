//! The buffer in which a `LocalHistogram` of the `prometheus` API keeps its unflushed values.
//!
//! The buffer has the values that the shared histogram will count in its HDR buckets.

use super::series::{HDR_PRECISION, Series};
use crate::Unit;
use crate::registry::allocation::NO_HDR_SLOT;
use std::sync::atomic::Ordering;
use tachometer_kernel::record::Update;
use tachometer_model::definition::shape_of;
use tachometer_support::map::Map;

/// The HDR buckets of values that have not been [added](super::HistogramHandle::add_buckets) to the
/// shared histogram yet.
///
/// This buffer has one entry for each non-empty bucket, and stays empty unless an engine exports
/// the histogram.
#[derive(Debug, Default)]
pub struct LocalHdrBuckets {
    /// Keyed by the sum of the exported bucket and the ordinal of the HDR bucket. Both rise with the
    /// value, so the values of one entry agree in both, and are on the same side of each bound.
    buckets: Map<u64, Bucket>,
    /// The number of values in each exported bucket. Missing trailing counts are zero.
    counts: Vec<u64>,
}

#[derive(Debug)]
struct Bucket {
    min: u64,
    max: u64,
    count: u64,
}

impl LocalHdrBuckets {
    /// Buffers a value that was observed for `series`, and is in its exported bucket `index`.
    #[inline]
    pub fn observe(&mut self, series: &Series, index: usize, value: f64) {
        // Relaxed: the flush loads the slot again.
        if series.hdr_slot.load(Ordering::Relaxed) != NO_HDR_SLOT
            && let Some(rounded) = series.metric.buckets.round_in(index, value)
        {
            self.add(index, rounded.whole);
        }
    }

    fn add(&mut self, index: usize, value: u64) {
        if index >= self.counts.len() {
            self.counts.resize(index + 1, 0);
        }
        self.counts[index] += 1;
        let bucket = self.buckets.entry((index + shape_of(HDR_PRECISION).ordinal(value)) as u64);
        let bucket = bucket.or_insert(Bucket { min: value, max: value, count: 0 });
        bucket.min = bucket.min.min(value);
        bucket.max = bucket.max.max(value);
        bucket.count += 1;
    }

    /// Discards all values.
    pub fn clear(&mut self) {
        self.buckets.clear();
        self.counts.clear();
    }

    /// Returns the number of values in the exported bucket `index`.
    pub(super) fn count(&self, index: usize) -> u64 {
        self.counts.get(index).copied().unwrap_or(0)
    }

    /// Returns the values that stand for the buffered ones, with their weights. For each bucket,
    /// the smallest observed value counts once, and the largest for the rest of the count. This
    /// keeps the histogram's minimum and maximum exact.
    fn values(&self) -> impl Iterator<Item = (u64, u64)> {
        let to_values = |bucket: &Bucket| [(bucket.min, 1), (bucket.max, bucket.count - 1)];
        self.buckets.values().flat_map(to_values).filter(|(_, n)| *n > 0)
    }

    /// Returns what is left of `sum` without the [updates](Self::updates) of HDR buckets of `unit`.
    pub(super) fn rest_of(&self, sum: f64, unit: Unit) -> f64 {
        let held: u128 = self.values().map(|(value, n)| u128::from(value) * u128::from(n)).sum();
        // `held` may have too many digits for a float.
        let divisor = u128::from(unit.divisor());
        sum - (held / divisor) as f64 - (held % divisor) as f64 / divisor as f64
    }

    /// Returns updates that add the buffered counts to the HDR buckets in `slot`.
    pub(super) fn updates(&self, slot: u32) -> impl Iterator<Item = Update> {
        self.values().map(move |(value, n)| Update::Record { slot, value, n })
    }
}
