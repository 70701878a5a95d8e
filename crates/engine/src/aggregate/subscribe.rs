//! Subscribers get every generation, in order, right after it was published, on the thread that made it. They are called in the
//! order in which they subscribed.

use crate::Snapshot;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex, PoisonError, Weak, mpsc};
use std::thread;
use std::time::{Duration, Instant};

/// Receives every snapshot until it is dropped.
pub trait Subscriber: Send + Sync {
    /// Called after a snapshot is published. The next snapshot waits until this returns.
    fn published(&self, snapshot: &Snapshot);

    /// Writes or sends any pending data, taking at most about `limit`. This is called on a
    /// dedicated thread at shutdown, after the final snapshot is published.
    fn finish(&self, limit: Duration) {
        let _ = limit;
    }
}

/// The subscribers of an engine.
#[derive(Default)]
pub(crate) struct Subscribers(Mutex<Vec<Weak<dyn Subscriber>>>);

crate::debug! { Subscribers {} }

impl Subscribers {
    pub(super) fn add(&self, subscriber: Weak<dyn Subscriber>) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push(subscriber);
    }

    /// Whether this one is among them.
    pub(super) fn has(&self, subscriber: *const ()) -> bool {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.iter().any(|one| std::ptr::addr_eq(one.as_ptr(), subscriber))
    }

    fn alive(&self) -> Vec<Arc<dyn Subscriber>> {
        let mut alive = Vec::new();
        self.0.lock().unwrap_or_else(PoisonError::into_inner).retain(|subscriber| {
            let subscriber = subscriber.upgrade();
            let kept = subscriber.is_some();
            alive.extend(subscriber);
            kept
        });
        alive
    }

    /// Calls them all; returns how many panicked.
    pub(super) fn show(&self, snapshot: &Snapshot) -> u64 {
        let show =
            |one: &Arc<dyn Subscriber>| catch_unwind(AssertUnwindSafe(|| one.published(snapshot)));
        self.alive().iter().map(|one| u64::from(show(one).is_err())).sum()
    }

    /// Has them all [finish](Subscriber::finish), side by side; whether they did within `limit`.
    pub(super) fn finish(&self, limit: Duration) -> bool {
        let (began, (done, all)) = (Instant::now(), mpsc::channel());
        let mut begun = true;
        for one in self.alive() {
            let done = done.clone();
            let finish = move || {
                one.finish(limit);
                let _ = done.send(());
            };
            let thread = thread::Builder::new().name("tachometer-finish".to_owned());
            begun &= thread.spawn(finish).is_ok();
        }
        drop(done);
        loop {
            match all.recv_timeout(limit.saturating_sub(began.elapsed())) {
                Ok(()) => {}
                Err(mpsc::RecvTimeoutError::Disconnected) => return begun,
                Err(mpsc::RecvTimeoutError::Timeout) => return false,
            }
        }
    }
}
