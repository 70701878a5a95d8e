//! Histograms that buffer one thread's values until they are flushed to a shared histogram.

use super::LocalMetric;
use super::map::{LocalMap, local_vec};
use crate::shared::histogram::{TimerStart, timer, timer_methods};
use crate::{Histogram, HistogramVec};
use std::cell::{Cell, RefCell};
use tachometer_engine::standalone::LocalHdrBuckets;

/// A histogram for use by one thread. It is flushed when it is dropped.
#[derive(Debug)]
pub struct LocalHistogram {
    shared: Histogram,
    /// The count of each bucket, including the `+Inf` bucket.
    counts: Box<[Cell<u64>]>,
    count: Cell<u64>,
    sum: Cell<f64>,
    /// The same values in the engine's fine-grained (HDR) buckets, which give precise quantiles.
    ///
    /// Borrowing fails only on reentry, when a global allocator records in this histogram. The
    /// allocator's values are then counted in `counts`, but not in the HDR buckets.
    hdr_buckets: RefCell<LocalHdrBuckets>,
}

/// Local histograms by label values.
pub struct LocalHistogramVec {
    shared: HistogramVec,
    series: LocalMap<LocalHistogram>,
}

timer! {
    /// A running timer of a [`LocalHistogram`]. It records in the shared histogram when it is
    /// stopped or dropped.
    LocalHistogramTimer
}

impl Histogram {
    /// Returns a local histogram that flushes to this one.
    pub fn local(&self) -> LocalHistogram {
        let counts = vec![Cell::new(0); self.series().bounds().as_slice().len() + 1].into();
        let (count, sum, hdr_buckets) = Default::default();
        LocalHistogram { shared: self.clone(), counts, count, sum, hdr_buckets }
    }
}

impl LocalHistogram {
    /// Records a value.
    #[inline]
    pub fn observe(&self, v: f64) {
        let bucket = self.shared.series().bounds().bucket(v);
        self.counts[bucket].update(|count| count + 1);
        self.count.update(|count| count + 1);
        self.sum.update(|sum| sum + v);
        if let Ok(mut hdr_buckets) = self.hdr_buckets.try_borrow_mut() {
            hdr_buckets.observe(self.shared.series(), bucket, v);
        }
    }

    timer_methods!(LocalHistogramTimer);

    /// Discards the values since the last flush.
    pub fn clear(&self) {
        // The counts must go on including the values of `hdr_buckets`.
        let Ok(mut hdr_buckets) = self.hdr_buckets.try_borrow_mut() else { return };
        hdr_buckets.clear();
        for count in &self.counts {
            count.set(0);
        }
        self.count.set(0);
        self.sum.set(0.0);
    }

    /// Moves the values to the shared histogram.
    pub fn flush(&self) {
        if self.count.get() > 0
            && let Ok(hdr_buckets) = self.hdr_buckets.try_borrow()
        {
            let counts = self.counts.iter().map(Cell::get);
            self.shared.series().add_buckets(self.sum.get(), counts, &hdr_buckets);
            drop(hdr_buckets);
            self.clear();
        }
    }

    /// Returns the sum of the values since the last flush.
    pub fn get_sample_sum(&self) -> f64 {
        self.sum.get()
    }

    /// Returns the number of values since the last flush.
    pub fn get_sample_count(&self) -> u64 {
        self.count.get()
    }

    /// Returns the histogram that timers record in. `timer_methods!` calls this.
    fn shared(&self) -> &Histogram {
        &self.shared
    }
}

impl LocalMetric for LocalHistogram {
    fn flush(&self) {
        LocalHistogram::flush(self);
    }
}

impl Clone for LocalHistogram {
    /// Returns an empty local histogram that flushes to the same shared histogram.
    fn clone(&self) -> Self {
        self.shared.local()
    }
}

impl Drop for LocalHistogram {
    fn drop(&mut self) {
        self.flush();
    }
}

local_vec!([] LocalHistogramVec, LocalHistogramVec, HistogramVec);

impl LocalHistogramVec {
    /// Returns the series with the label values `vals`, and creates it if necessary. Panics if the
    /// number of values is wrong.
    #[inline]
    pub fn with_label_values<'a>(&'a mut self, vals: &[&str]) -> &'a LocalHistogram {
        self.series.get_or_insert(vals, || self.shared.with_label_values(vals).local())
    }
}
