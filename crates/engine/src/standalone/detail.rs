//! Collects the detail of a histogram's values outside the engine, for a local histogram that is flushed later.

use super::cells::{DETAIL_PRECISION, Series};
use std::collections::HashMap;
use tachometer_kernel::record::Update;
use tachometer_model::definition::shape_of;

/// The HDR buckets of values that have not been [added](Series::add_buckets) to their histogram yet.
///
/// It has one entry for each bucket in use, and stays empty unless an engine shows the histogram.
#[derive(Debug, Default)]
pub struct LocalDetail {
    /// By octave and index.
    buckets: HashMap<(usize, usize), Bucket, foldhash::fast::FixedState>,
}

#[derive(Debug)]
struct Bucket {
    min: u64,
    max: u64,
    count: u64,
}

impl LocalDetail {
    /// Notes a value of `series`.
    #[inline]
    pub fn observe(&mut self, series: &Series, value: f64) {
        if let Some(value) = series.bucket_cells(series.slot).in_detail(value) {
            self.count(value);
        }
    }

    fn count(&mut self, value: u64) {
        let bucket = self.buckets.entry(shape_of(DETAIL_PRECISION).locate(value));
        let bucket = bucket.or_insert(Bucket { min: value, max: value, count: 0 });
        bucket.min = bucket.min.min(value);
        bucket.max = bucket.max.max(value);
        bucket.count += 1;
    }

    /// Discards all values.
    pub fn clear(&mut self) {
        self.buckets.clear();
    }

    /// The updates that give the HDR histogram in `slot` the same counts and the same extremes.
    pub(super) fn updates(&self, slot: u32) -> impl Iterator<Item = Update> + Clone {
        let values = self.buckets.values().flat_map(|it| [(it.min, 1), (it.max, it.count - 1)]);
        values.filter(|(_, n)| *n > 0).map(move |(value, n)| Update::Record { slot, value, n })
    }
}
