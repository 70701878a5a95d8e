//! Decides on which thread a node's metrics are read.
//!
//! Normally the thread that makes a snapshot reads them just before the cut. With openraft's `singlethreaded` feature, node ids need
//! not be `Send` or `Sync`, so only the node's own thread may read them: before each snapshot made on that thread, and from a task
//! every [`POLL_INTERVAL`] for snapshots made elsewhere.
//!
//! A dependency's features are not visible to `cfg`. They are visible to the type system: `dyn Watch` is `Send + Sync` exactly when
//! openraft requires that of ids.

use crate::consensus::locked;
use openraft::{AsyncRuntime, OptionalSend, OptionalSync};
use std::cell::RefCell;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

/// How often a single-threaded node updates its gauges.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Updates the gauges of a node.
pub(super) trait Watch: OptionalSend + OptionalSync + 'static {
    /// Returns `false` once the node has stopped.
    fn update(&self) -> bool;
}

impl<F: Fn() -> bool + OptionalSend + OptionalSync + 'static> Watch for F {
    fn update(&self) -> bool {
        self()
    }
}

/// A [`Watch`] that any thread may call.
type Update = Box<dyn Fn() -> bool + Send + Sync>;

/// The node that a probe follows. Locked while gauges are set.
#[derive(Default)]
pub(super) struct Followed(Mutex<Option<Update>>);

impl Followed {
    /// Called before each snapshot.
    pub fn update(&self) {
        let mut update = locked(&self.0);
        if update.as_ref().is_some_and(|update| !update()) {
            *update = None;
        }
    }

    /// Follows `watch` in place of any earlier one.
    pub fn start<R: AsyncRuntime>(self: &Arc<Self>, watch: Arc<dyn Watch>) {
        match Candidate(&watch).for_any_thread() {
            Some(update) => *locked(&self.0) = Some(update),
            None => self.start_on_this_thread::<R>(watch),
        }
    }

    /// Stops following, and calls `last` while no update can run.
    pub fn stop(&self, last: impl FnOnce()) {
        let mut update = locked(&self.0);
        *update = None;
        last();
    }

    fn start_on_this_thread<R: AsyncRuntime>(self: &Arc<Self>, watch: Arc<dyn Watch>) {
        let token = Arc::new(());
        let is_followed = Arc::downgrade(&token);
        LOCAL.with_borrow_mut(|local| {
            local.retain(|(_, watch)| watch.strong_count() > 0);
            local.push((is_followed.clone(), Arc::downgrade(&watch)));
        });
        let update = move || find_local(&token).is_none_or(|watch| watch.update());
        *locked(&self.0) = Some(Box::new(update));
        let followed = self.clone();
        drop(R::spawn(async move {
            let _owned = watch;
            while is_followed.strong_count() > 0 {
                followed.update();
                R::sleep(POLL_INTERVAL).await;
            }
        }));
    }
}

/// A watch that must stay on its thread, with the token that identifies it.
type LocalWatch = (Weak<()>, Weak<dyn Watch>);

thread_local! {
    static LOCAL: RefCell<Vec<LocalWatch>> = const { RefCell::new(Vec::new()) };
}

/// The watch of `token`, if it belongs to the calling thread.
fn find_local(token: &Arc<()>) -> Option<Arc<dyn Watch>> {
    let is_wanted = |entry: &&LocalWatch| entry.0.as_ptr() == Arc::as_ptr(token);
    LOCAL.try_with(|local| local.borrow().iter().find(is_wanted)?.1.upgrade()).ok()?
}

/// Selects `for_any_thread` at compile time: the inherent method if its bounds hold, else that of [`ThreadBound`].
#[allow(dead_code, reason = "unused with openraft's `singlethreaded` feature")]
struct Candidate<'a, W: ?Sized>(&'a Arc<W>);

impl<W: Watch + Send + Sync + ?Sized> Candidate<'_, W> {
    #[allow(dead_code, reason = "unused with openraft's `singlethreaded` feature")]
    fn for_any_thread(&self) -> Option<Update> {
        let watch = self.0.clone();
        Some(Box::new(move || watch.update()))
    }
}

#[allow(dead_code, reason = "only used with openraft's `singlethreaded` feature")]
trait ThreadBound {
    fn for_any_thread(&self) -> Option<Update> {
        None
    }
}

impl<W: ?Sized> ThreadBound for Candidate<'_, W> {}

#[cfg(test)]
mod tests {
    use super::*;
    use openraft::TokioRuntime;
    use std::thread;

    /// The path that `singlethreaded` takes.
    #[tokio::test]
    async fn a_local_watch_runs_only_on_its_thread_and_ends_when_stopped() {
        let (followed, threads) = (Arc::new(Followed::default()), Arc::new(Mutex::new(Vec::new())));
        let seen = threads.clone();
        followed.start_on_this_thread::<TokioRuntime>(Arc::new(move || {
            locked(&seen).push(thread::current().id());
            true
        }));
        thread::scope(|scope| drop(scope.spawn(|| followed.update())));
        followed.update();
        assert_eq!(*locked(&threads), [thread::current().id()]);
        // The task updates it too.
        while locked(&threads).len() < 2 {
            tokio::task::yield_now().await;
        }
        followed.stop(|| ());
        while Arc::strong_count(&threads) > 1 {
            tokio::task::yield_now().await;
        }
    }
}
