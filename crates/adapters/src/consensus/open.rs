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
///
/// This is no protocol of its own. A request only clones and drops an `Arc`, through `arc-swap`, and the
/// rest is locked. A request that races with a snapshot holds either copy, and is counted in that one.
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
        let current = self.current.load();
        if Arc::strong_count(&current) > 1 {
            let replaced = self.current.swap(Arc::new(S::clone(&current)));
            earlier.push((Arc::downgrade(&replaced), Stamp::now()));
        }
        drop(current);
        earlier.retain(|(series, _)| series.strong_count() > 0);
        let overdue =
            earlier.iter().filter(|(_, at)| Duration::from_nanos(at.elapsed_ns()) > STALL_LIMIT);
        overdue.map(|(series, _)| series.strong_count()).sum()
    }
}
