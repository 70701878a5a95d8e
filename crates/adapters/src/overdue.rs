//! Finds the requests that hang, for the consensus probe and the HTTP layer.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tachometer_engine::adapter::refs::Ref;
use tachometer_engine::adapter::{Cohorts, TimerInstant};

/// The requests that have been open for too long.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Overdue {
    /// Their number.
    pub count: usize,
    /// The age of the oldest, or zero if there is none.
    pub oldest: Duration,
}

/// Some requests, each of which refers to their series `S`.
#[derive(Debug)]
pub struct Open<S: Send + Sync + 'static> {
    cohorts: Cohorts<S, TimerInstant>,
    /// See [`Open::had_any`]. Relaxed: it publishes nothing.
    had_any: AtomicBool,
}

impl<S: Clone + Send + Sync> Open<S> {
    /// Returns a set without requests.
    pub fn new(series: S) -> Open<S> {
        Open { cohorts: Cohorts::new(series), had_any: AtomicBool::new(false) }
    }

    /// Starts a request, which is open until the result is dropped.
    #[inline(always)]
    pub fn start(&self) -> Ref<S> {
        self.cohorts.join()
    }

    /// Returns `true` if the last call of [`Open::overdue`] has found any open request.
    #[cfg(feature = "probes")]
    pub fn had_any(&self) -> bool {
        self.had_any.load(Ordering::Relaxed)
    }

    /// Returns the requests that have been open for longer than `limit`. Called before each metrics
    /// snapshot. A request's age counts from the first of these calls that it sees.
    pub fn overdue(&self, limit: Duration) -> Overdue {
        let (mut overdue, mut has_any) = (Overdue::default(), false);
        self.cohorts.review(TimerInstant::now, |closed_at, now, count| {
            has_any = true;
            let age = now.duration_since(*closed_at);
            if age > limit {
                overdue.count += count;
                overdue.oldest = overdue.oldest.max(age);
            }
        });
        self.had_any.store(has_any, Ordering::Relaxed);
        overdue
    }
}
