//! The buffer in which a `LocalHistogram` of the `prometheus` API keeps its unflushed values.
//!
//! A histogram has both buckets with explicit bounds and fine-grained HDR buckets. This buffer
//! holds only the HDR buckets.

use super::series::{HDR_PRECISION, Series};
use std::collections::HashMap;
use tachometer_kernel::record::Update;
use tachometer_model::definition::shape_of;

/// The HDR buckets of values that have not been [added](super::HistogramHandle::add_buckets) to the
/// shared histogram yet.
///
/// This buffer has one entry for each non-empty bucket, and stays empty unless an engine exports
/// the histogram.
#[derive(Debug, Default)]
pub struct LocalHdrBuckets {
    /// Keyed by power-of-two range and by index within that range.
    buckets: HashMap<(usize, usize), Bucket, foldhash::fast::FixedState>,
}

#[derive(Debug)]
struct Bucket {
    min: u64,
    max: u64,
    count: u64,
}

impl LocalHdrBuckets {
    /// Buffers a value that was observed for `series`.
    #[inline]
    pub fn observe(&mut self, series: &Series, value: f64) {
        if let Some(value) = series.bucket_cells(series.slot).to_hdr_value(value) {
            self.add(value);
        }
    }

    fn add(&mut self, value: u64) {
        let bucket = self.buckets.entry(shape_of(HDR_PRECISION).locate(value));
        let bucket = bucket.or_insert(Bucket { min: value, max: value, count: 0 });
        bucket.min = bucket.min.min(value);
        bucket.max = bucket.max.max(value);
        bucket.count += 1;
    }

    /// Discards all values.
    pub fn clear(&mut self) {
        self.buckets.clear();
    }

    /// Returns updates that add the buffered counts to the HDR histogram in `slot`. For each
    /// bucket, the smallest observed value is recorded once, and the largest is recorded for the
    /// rest of the count. This keeps the histogram's minimum and maximum exact.
    pub(super) fn updates(&self, slot: u32) -> impl Iterator<Item = Update> {
        let to_values = |bucket: &Bucket| [(bucket.min, 1), (bucket.max, bucket.count - 1)];
        let values = self.buckets.values().flat_map(to_values);
        values.filter(|(_, n)| *n > 0).map(move |(value, n)| Update::Record { slot, value, n })
    }
}
