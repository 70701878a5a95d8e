//! Counts the requests that have been open for too long, without keeping a list of them.

use super::{ArcSwap, Instant, Mutex};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// The requests that have been open for too long.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Overdue {
    pub count: usize,
    /// The age of the oldest, or zero if there is none.
    pub oldest: Duration,
}

/// The series `S` of some requests.
///
/// The requests that start between two snapshots hold the same copy of the series. The reference count of
/// an earlier copy is therefore the number of its requests that have not ended.
///
/// # Correctness
///
/// - **No open request is lost.** `arc-swap` loads and counts a reference in one step. So a request that races
///   with a snapshot has the new copy, or is in the count of the old one before that is examined.
/// - **None is overdue too early**, because it started before its copy was replaced.
#[derive(Debug)]
pub(crate) struct Open<S> {
    current: ArcSwap<S>,
    /// The earlier copies that requests still hold, and when each was replaced.
    earlier: Mutex<Vec<(Weak<S>, Instant)>>,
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

    /// Returns `true` if the last call of [`Open::overdue`] has found any open request.
    #[allow(dead_code, reason = "only the consensus probe asks")]
    pub fn had_any(&self) -> bool {
        !self.earlier.lock().is_empty()
    }

    /// Returns the requests that have been open for longer than `limit`. Called before each metrics
    /// snapshot. A request's age counts from the first of these calls that it sees.
    pub fn overdue(&self, limit: Duration) -> Overdue {
        let mut earlier = self.earlier.lock();
        let current = self.current.load_full();
        // Two references are not those of requests: this one, and that of `self`.
        if Arc::strong_count(&current) > 2 {
            let replaced = self.current.swap(Arc::new(S::clone(&current)));
            earlier.push((Arc::downgrade(&replaced), Instant::now()));
        }
        drop(current);
        earlier.retain(|(series, _)| series.strong_count() > 0);
        let mut overdue = Overdue::default();
        for (series, replaced_at) in earlier.iter() {
            let age = replaced_at.elapsed();
            if age > limit {
                overdue.count += series.strong_count();
                overdue.oldest = overdue.oldest.max(age);
            }
        }
        overdue
    }
}
