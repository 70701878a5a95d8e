//! How a standalone histogram turns a value into bucket indices.
//!
//! An observation cannot write anything until it has read this data, so a cache miss on it delays
//! the whole update. Most programs use the same few lists of bounds for all their histograms, which
//! therefore share one copy.

use crate::record::float::bounds::Bounds;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, Weak};
use tachometer_kernel::sync::reentrancy::lock;
use tachometer_model::definition::hdr_unit;

/// The number of distinct lists of bounds that are remembered for sharing.
const MAX_RECENT: usize = 32;

// An observation reads `scale` and the last fields of `bounds`, so they are kept together.
#[derive(Debug)]
#[repr(C, align(64))]
pub(super) struct Bucketing {
    pub(super) bounds: Bounds,
    /// The factor that converts an observed value to the integer unit of the HDR buckets.
    pub(super) scale: f64,
}

impl Bucketing {
    /// Returns the bucketing for the ascending `bounds`.
    pub(super) fn shared(bounds: &[f64]) -> Arc<Bucketing> {
        static RECENT: Mutex<VecDeque<Weak<Bucketing>>> = Mutex::new(VecDeque::new());
        // Compare bits, because the bounds 0 and -0 are equal but are exported differently.
        let has_bounds = |known: &Arc<Bucketing>| {
            let bits = |bound: &f64| bound.to_bits();
            known.bounds.as_slice().iter().map(bits).eq(bounds.iter().map(bits))
        };
        let mut recent = lock(&RECENT);
        if let Some(known) = recent.iter().filter_map(Weak::upgrade).find(has_bounds) {
            return known;
        }
        let scale = hdr_unit("", bounds).divisor() as f64;
        let new = Arc::new(Bucketing { bounds: Bounds::new(bounds), scale });
        recent.truncate(MAX_RECENT - 1);
        recent.push_front(Arc::downgrade(&new));
        new
    }
}
