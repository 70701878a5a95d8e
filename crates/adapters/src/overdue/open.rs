//! Counts the requests that have been open for too long, without keeping a list of them.

use super::{ArcSwap, Instant, Mutex, Owner, Ref, is_unique};
use std::sync::Arc;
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
/// The requests that start between two snapshots refer to the same copy of the series. The references to
/// an earlier copy are therefore those of its requests that have not ended. Each thread counts its own.
///
/// # Correctness
///
/// - **No open request is lost.** A request takes its reference while it has loaded the copy, and replacing a
///   copy turns each such load into a clone of its `Arc`. An earlier copy is forgotten only if it has no
///   clone and, after that, no reference.
/// - **None is overdue too early**, because it started before its copy was replaced.
#[derive(Debug)]
pub(crate) struct Open<S: Send + Sync + 'static> {
    current: ArcSwap<Owner<S>>,
    /// The earlier copies that requests still refer to, and when each was replaced.
    earlier: Mutex<Vec<(Arc<Owner<S>>, Instant)>>,
}

impl<S: Clone + Send + Sync> Open<S> {
    pub fn new(series: S) -> Open<S> {
        Open { current: ArcSwap::from_pointee(Owner::new(series)), earlier: Mutex::default() }
    }

    /// Starts a request, which is open until the result is dropped.
    #[inline]
    pub fn start(&self) -> Ref<S> {
        self.current.load().take_ref()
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
        let current = self.current.load();
        let next = (current.ref_count() > 0).then(|| Owner::new(S::clone(&current)));
        drop(current);
        if let Some(next) = next {
            earlier.push((self.current.swap(Arc::new(next)), Instant::now()));
        }
        let mut overdue = Overdue::default();
        earlier.retain_mut(|(series, replaced_at)| {
            let is_starting = !is_unique(series);
            let count = series.ref_count();
            let age = replaced_at.elapsed();
            if count > 0 && age > limit {
                overdue.count += count;
                overdue.oldest = overdue.oldest.max(age);
            }
            is_starting || count > 0
        });
        overdue
    }
}
