//! Counts the requests that have been open for too long, without keeping a list of them.

use super::condition::STALL_LIMIT;
use arc_swap::ArcSwap;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tachometer_engine::Stamp;
use tachometer_support::sync::Mutex;

/// The series `S` of some requests.
///
/// The requests that start between two snapshots hold the same copy of the series. The reference count of
/// an earlier copy is therefore the number of its requests that have not ended.
#[derive(Debug)]
pub(super) struct Open<S> {
    current: ArcSwap<S>,
    /// The earlier copies that requests still hold, and when each was replaced.
    earlier: Mutex<Vec<(Weak<S>, Stamp)>>,
}

impl<S: Clone> Open<S> {
    pub fn new(series: S) -> Open<S> {
        Open { current: ArcSwap::from_pointee(series), earlier: Mutex::default() }
    }

    /// Starts a request, which is open until the result is dropped.
    #[inline]
    pub fn start(&self) -> Arc<S> {
        self.current.load_full()
    }

    /// Returns how many requests have been open for longer than [`STALL_LIMIT`]. Called before each metrics
    /// snapshot. A request's age counts from the first of these calls that it sees.
    pub fn count_overdue(&self) -> usize {
        let mut earlier = self.earlier.lock();
        let copy = S::clone(&self.current.load());
        let replaced = Arc::downgrade(&self.current.swap(Arc::new(copy)));
        earlier.push((replaced, Stamp::now()));
        earlier.retain(|(series, _)| series.strong_count() > 0);
        let overdue =
            earlier.iter().filter(|(_, at)| Duration::from_nanos(at.elapsed_ns()) > STALL_LIMIT);
        overdue.map(|(series, _)| series.strong_count()).sum()
    }
}
