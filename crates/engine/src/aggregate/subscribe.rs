//! Delivers every snapshot to subscribers, in order and on the thread that published it.
//! Subscribers are called in the order in which they subscribed.

use crate::Snapshot;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use tachometer_kernel::{HAS_THREADS, spawn_thread};
use tachometer_support::sync::Mutex;
use tachometer_support::worker::Mailbox;

/// Receives every snapshot until it is dropped.
pub trait Subscriber: Send + Sync {
    /// Called after a snapshot is published. The next snapshot waits until this returns.
    fn published(&self, snapshot: &Snapshot);

    /// Called before the final snapshot if the process ends while the engine is running. See
    /// [`finish_at_exit`](super::handle::EngineHandle::finish_at_exit).
    fn before_exit(&self) {}

    /// Writes or sends any pending data, within about the given timeout. This is called on a
    /// dedicated thread at shutdown, after the final snapshot is published. Returns `false` if any
    /// of the data was lost or is still pending.
    fn finish(&self, _timeout: Duration) -> bool {
        true
    }
}

/// The subscribers of an engine.
#[derive(Default)]
pub(crate) struct Subscribers(Mutex<Vec<Weak<dyn Subscriber>>>);

crate::debug! { Subscribers {} }

impl Subscribers {
    pub(super) fn add(&self, subscriber: Weak<dyn Subscriber>) {
        self.0.lock().push(subscriber);
    }

    /// Returns whether the value at the address `subscriber` is subscribed.
    pub(super) fn has(&self, subscriber: *const ()) -> bool {
        self.0.lock().iter().any(|other| std::ptr::addr_eq(other.as_ptr(), subscriber))
    }

    /// Removes the subscribers that have been dropped, and returns the rest.
    fn live_subscribers(&self) -> Vec<Arc<dyn Subscriber>> {
        let mut subscribers = self.0.lock();
        subscribers.retain(|subscriber| subscriber.strong_count() > 0);
        subscribers.iter().filter_map(Weak::upgrade).collect()
    }

    /// Passes `snapshot` to every subscriber. Returns the number that panicked.
    pub(super) fn notify(&self, snapshot: &Snapshot) -> u64 {
        let notify = |subscriber: &Arc<dyn Subscriber>| {
            catch_unwind(AssertUnwindSafe(|| subscriber.published(snapshot)))
        };
        self.live_subscribers()
            .iter()
            .map(|subscriber| u64::from(notify(subscriber).is_err()))
            .sum()
    }

    /// Runs every subscriber's [`finish`](Subscriber::finish) in parallel. Returns whether all of
    /// them succeeded within `timeout`. Without threads, it runs them sequentially.
    pub(super) fn finish(&self, timeout: Duration) -> bool {
        self.finish_and_wait(timeout, timeout)
    }

    /// Like [`finish`](Self::finish), but waits up to `wait` for the subscribers.
    pub(super) fn finish_and_wait(&self, timeout: Duration, wait: Duration) -> bool {
        if !HAS_THREADS {
            let subscribers = self.live_subscribers();
            return subscribers.iter().filter(|subscriber| !subscriber.finish(timeout)).count()
                == 0;
        }
        let started = Instant::now();
        let deadline = started.checked_add(wait);
        let subscribers = self.live_subscribers();
        let count = subscribers.len();
        let progress = Mailbox::<Progress>::default();
        let mut without_thread = Vec::new();
        for subscriber in subscribers {
            let weak = Arc::downgrade(&subscriber);
            let report = Report { progress: progress.clone(), has_succeeded: false };
            let finish = move || {
                // Drop the subscriber first, also in a panic. Otherwise it could hold a history's
                // directory after the caller has returned and dropped its own reference.
                let mut report = report;
                let has_succeeded = {
                    let subscriber = subscriber;
                    subscriber.finish(timeout)
                };
                report.has_succeeded = has_succeeded;
                drop(report);
            };
            // If the thread panics or cannot be spawned, it reports a failure.
            if spawn_thread("tachometer-finish", finish).is_err() {
                without_thread.extend(weak.upgrade());
            }
        }
        let time_left = || timeout.saturating_sub(started.elapsed());
        let succeeded_here = without_thread.iter().filter(|it| it.finish(time_left())).count();
        let progress = progress.wait_while(progress.lock(), deadline, |now| now.ended < count);
        progress.succeeded + succeeded_here == count
    }
}

/// Counts the calls of [`Subscriber::finish`].
#[derive(Default)]
struct Progress {
    ended: usize,
    succeeded: usize,
}

/// Adds the outcome of one call to the [`Progress`] when it is dropped.
struct Report {
    progress: Mailbox<Progress>,
    has_succeeded: bool,
}

impl Drop for Report {
    fn drop(&mut self) {
        self.progress.update(|progress| {
            progress.ended += 1;
            progress.succeeded += usize::from(self.has_succeeded);
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Flusher {
        panics: bool,
    }

    impl Subscriber for Flusher {
        fn published(&self, _: &Snapshot) {}

        fn finish(&self, _: Duration) -> bool {
            assert!(!self.panics, "the flush fails");
            true
        }
    }

    #[test]
    fn a_subscriber_that_panics_has_not_finished() {
        let subscribers = Subscribers::default();
        let timeout = Duration::from_secs(60);
        let working: Arc<dyn Subscriber> = Arc::new(Flusher { panics: false });
        subscribers.add(Arc::downgrade(&working));
        assert!(subscribers.finish(timeout));
        let failing: Arc<dyn Subscriber> = Arc::new(Flusher { panics: true });
        subscribers.add(Arc::downgrade(&failing));
        assert!(!subscribers.finish(timeout));
    }
}
