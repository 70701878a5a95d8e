//! Shares the [`ExactBuckets`] of standalone histograms.
//!
//! An observation cannot write anything until it has read this data, so a cache miss on it delays
//! the whole update. Most programs use the same few lists of bounds for all their histograms, which
//! therefore share one copy.

use crate::record::float::buckets::ExactBuckets;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, Weak};
use tachometer_kernel::sync::reentrancy::lock;
use tachometer_model::definition::hdr_unit;

/// The number of distinct lists of bounds that are remembered for sharing.
const MAX_RECENT: usize = 32;

/// Returns the buckets for the ascending `bounds`.
pub(super) fn shared_buckets(bounds: &[f64]) -> Arc<ExactBuckets> {
    static RECENT: Mutex<VecDeque<Weak<ExactBuckets>>> = Mutex::new(VecDeque::new());
    // Compare bits, because the bounds 0 and -0 are equal but are exported differently.
    let has_bounds = |known: &Arc<ExactBuckets>| {
        let bits = |bound: &f64| bound.to_bits();
        known.bounds().iter().map(bits).eq(bounds.iter().map(bits))
    };
    let mut recent = lock(&RECENT);
    if let Some(known) = recent.iter().filter_map(Weak::upgrade).find(has_bounds) {
        return known;
    }
    let new = Arc::new(ExactBuckets::new(bounds, hdr_unit("", bounds)));
    recent.truncate(MAX_RECENT - 1);
    recent.push_front(Arc::downgrade(&new));
    new
}
