//! Bucket bounds that other processes have sent.

use super::{Buckets, Unit};
use crate::definition::check_bounds;
use crate::limits::MAX_RECEIVED_BUCKET_LISTS;
use crate::logging::{Level, log_message};
use std::num::NonZeroU16;
use std::sync::atomic::{AtomicBool, Ordering};
use tachometer_support::sync::ForkLock;

/// The lists of bounds that other processes have sent.
static RECEIVED_LISTS: ForkLock<Vec<&'static [f64]>> = ForkLock::new(Vec::new());

/// A list of bounds that another process has sent, as its one-based index in [`RECEIVED_LISTS`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReceivedBounds(NonZeroU16);

impl ReceivedBounds {
    /// Stores `bounds` permanently, unless an equal list is already stored. Returns `None` if the
    /// bounds are invalid, or if too many lists are already stored.
    pub(crate) fn new(bounds: &[f64]) -> Option<ReceivedBounds> {
        // The metric's name is only needed for the error message, which is discarded.
        check_bounds(bounds, "").ok()?;
        let mut lists = RECEIVED_LISTS.lock();
        let index = lists.iter().position(|stored| *stored == bounds).unwrap_or(lists.len());
        if index == MAX_RECEIVED_BUCKET_LISTS {
            drop(lists);
            static WARNED: AtomicBool = AtomicBool::new(false);
            // Relaxed: the flag publishes no other data.
            if !WARNED.swap(true, Ordering::Relaxed) {
                let message = format!(
                    "other processes have sent more than {MAX_RECEIVED_BUCKET_LISTS} different \
                     lists of bucket bounds; further histograms are exported with default bounds"
                );
                log_message(Level::Warn, message);
            }
            return None;
        }
        if index == lists.len() {
            lists.push(bounds.to_vec().leak());
        }
        NonZeroU16::new(u16::try_from(index + 1).ok()?).map(ReceivedBounds)
    }

    pub(crate) fn buckets(self) -> Buckets {
        let lists = RECEIVED_LISTS.lock();
        Buckets::Fixed(lists[usize::from(self.0.get()) - 1])
    }
}

/// Returns `bounds`, which other processes have sent, as buckets. Returns `None` if they are invalid,
/// or if too many lists are already stored.
pub fn received(bounds: &[f64]) -> Option<Buckets> {
    ReceivedBounds::new(bounds).map(ReceivedBounds::buckets)
}

/// Returns the union of the bounds of `current` and `additional`. Returns `None` if `additional`
/// adds nothing, if the union is not a valid list of bounds, or if too many lists are already
/// stored.
pub fn union_if_larger(current: Buckets, additional: Buckets, unit: Unit) -> Option<Buckets> {
    if current == additional {
        return None;
    }
    let mut merged = [current.bounds(unit), additional.bounds(unit)].concat();
    merged.sort_by(f64::total_cmp);
    merged.dedup();
    let has_grown = merged.len() > current.bounds(unit).len();
    if has_grown { received(&merged) } else { None }
}
