//! Bucket bounds that are computed at run time.

use super::Buckets;
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

impl Buckets {
    /// Returns [`Buckets::Fixed`] with a copy of `bounds`, for bounds that are computed at run time.
    ///
    /// Each distinct list is stored once and never freed.
    pub fn computed(bounds: &[f64]) -> Buckets {
        static LISTS: Mutex<BTreeMap<Vec<u64>, &'static [f64]>> = Mutex::new(BTreeMap::new());
        let bits = bounds.iter().map(|bound| bound.to_bits()).collect();
        let mut lists = LISTS.lock().unwrap_or_else(PoisonError::into_inner);
        Buckets::Fixed(lists.entry(bits).or_insert_with(|| bounds.to_vec().leak()))
    }
}
