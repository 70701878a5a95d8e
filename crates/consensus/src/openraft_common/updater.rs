//! Decides which thread updates an openraft node's gauges from the state that the node reports.
//!
//! Normally, a thread updates the gauges just before it takes a snapshot of the registry. In a
//! single-threaded build of openraft, node IDs need not be `Send` or `Sync`, so only the node's own
//! thread may read the state. That thread updates the gauges before each snapshot that it takes. It
//! also updates them every [`POLL_INTERVAL`], so that other threads' snapshots have recent values.
//!
//! `cfg` cannot test a dependency's features, so the build mode is detected through trait bounds.
//! Each adapter passes its updater, the function that sets the gauges, as a trait object with the
//! bounds `OptionalSend + OptionalSync`. openraft defines these traits as `Send + Sync`, except in
//! a single-threaded build.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tachometer_support::sync::Mutex;

/// How often a single-threaded node updates its gauges.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Updates the gauges of a node from any thread, and returns `false` once the node has stopped.
pub(super) type SendUpdater = Box<dyn Fn() -> bool + Send + Sync>;

/// Holds a node's updater while the node is running. Locked while the gauges are set.
#[derive(Default)]
pub(crate) struct GaugeUpdates(Mutex<Option<SendUpdater>>);

impl GaugeUpdates {
    /// Runs the updater, and removes it if the node has stopped. Called before each snapshot.
    pub fn update(&self) {
        let mut update = self.0.lock();
        if update.as_ref().is_some_and(|update| !update()) {
            *update = None;
        }
    }

    /// Installs the updater of a node, replacing any previous updater.
    pub fn start(&self, update: SendUpdater) {
        *self.0.lock() = Some(update);
    }

    /// Removes the updater, and calls `finish` while no update can run.
    pub fn stop(&self, finish: impl FnOnce()) {
        self.stop_if(|| true, finish);
    }

    /// Like [`GaugeUpdates::stop`], if `condition` holds. No updater can be installed in between.
    pub fn stop_if(&self, condition: impl FnOnce() -> bool, finish: impl FnOnce()) {
        let mut update = self.0.lock();
        if condition() {
            *update = None;
            finish();
        }
    }

    /// Like [`GaugeUpdates::start`] for an updater that must stay on this thread. Returns a task
    /// that the caller must spawn on this thread.
    pub fn start_on_this_thread<F: Fn() -> bool + ?Sized + 'static, S: Future>(
        self: &Arc<Self>,
        updater: Arc<F>,
        sleep: fn(Duration) -> S,
    ) -> impl Future<Output = ()> + use<F, S> {
        // `start` needs a `Send` closure, which cannot hold the updater. The closure instead holds
        // a token that identifies the updater in a thread-local list, so it does nothing on other
        // threads. Removing or replacing the closure drops the token, which ends the task.
        let token = Arc::new(());
        let weak_token = Arc::downgrade(&token);
        let weak_updater = Arc::downgrade(&updater);
        LOCAL_UPDATERS.with_borrow_mut(|local| {
            local.retain(|(token, _)| token.strong_count() > 0);
            let update = move || weak_updater.upgrade().is_none_or(|update| update());
            local.push((weak_token.clone(), Rc::new(update)));
        });
        self.start(Box::new(move || find_local(&token).is_none_or(|update| update())));
        let gauge_updates = self.clone();
        async move {
            // The thread-local list holds the updater only weakly, so the task keeps it alive.
            let _updater = updater;
            while weak_token.strong_count() > 0 {
                gauge_updates.update();
                sleep(POLL_INTERVAL).await;
            }
        }
    }
}

/// An updater that must stay on its thread.
type LocalUpdater = Rc<dyn Fn() -> bool>;

thread_local! {
    /// The updaters of this thread, each with the token that identifies it.
    static LOCAL_UPDATERS: RefCell<Vec<(Weak<()>, LocalUpdater)>> = const { RefCell::new(Vec::new()) };
}

/// Returns the updater of `token`, if it belongs to the calling thread.
fn find_local(token: &Arc<()>) -> Option<LocalUpdater> {
    let has_token = |entry: &&(Weak<()>, _)| entry.0.as_ptr() == Arc::as_ptr(token);
    LOCAL_UPDATERS.try_with(|local| Some(local.borrow().iter().find(has_token)?.1.clone())).ok()?
}

/// Detects at compile time whether an updater is `Send + Sync`. If it is, `for_any_thread` resolves
/// to the inherent method, and otherwise to the method of [`ThreadBound`].
#[allow(dead_code, reason = "unused in a single-threaded build of openraft")]
pub(crate) struct MaybeSend<'a, F: ?Sized>(pub &'a Arc<F>);

impl<F: Fn() -> bool + Send + Sync + ?Sized + 'static> MaybeSend<'_, F> {
    #[allow(dead_code, reason = "unused in a single-threaded build of openraft")]
    pub fn for_any_thread(&self) -> Option<SendUpdater> {
        let update = self.0.clone();
        Some(Box::new(move || update()))
    }
}

/// The fallback for a [`MaybeSend`] whose updater is not `Send + Sync`.
#[allow(dead_code, reason = "only used in a single-threaded build of openraft")]
pub(crate) trait ThreadBound {
    fn for_any_thread(&self) -> Option<SendUpdater> {
        None
    }
}

impl<F: ?Sized> ThreadBound for MaybeSend<'_, F> {}

#[cfg(test)]
mod tests {
    use super::*;
    use std::thread;

    /// Tests the path that a single-threaded build takes.
    #[tokio::test]
    async fn a_local_updater_runs_only_on_its_thread_and_ends_when_stopped() {
        let gauge_updates = Arc::new(GaugeUpdates::default());
        let threads = Arc::new(Mutex::new(Vec::new()));
        let recorded = threads.clone();
        let updater = Arc::new(move || {
            recorded.lock().push(thread::current().id());
            true
        });
        tokio::spawn(gauge_updates.start_on_this_thread(updater, tokio::time::sleep));
        thread::scope(|scope| drop(scope.spawn(|| gauge_updates.update())));
        gauge_updates.update();
        assert_eq!(*threads.lock(), [thread::current().id()]);
        // The task also calls the updater.
        while threads.lock().len() < 2 {
            tokio::task::yield_now().await;
        }
        gauge_updates.stop(|| ());
        // Wait until the task has ended and dropped the updater, which holds a clone of `threads`.
        while Arc::strong_count(&threads) > 1 {
            tokio::task::yield_now().await;
        }
    }
}
