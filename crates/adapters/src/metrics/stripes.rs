//! Spreads the reference count of a series' handle over several cache lines.
//!
//! Each macro call returns an `Arc`, and drops it after the update. If that were the handle's own,
//! all threads would write to one cache line. A thread gets the `Arc` of a *stripe* instead.

use super::handle::Handle;
use std::cell::Cell;
use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use tachometer_support::sync::Busy;

/// The most stripes of a series. Threads take them in turn, so further threads share them.
const STRIPES: usize = 16;

/// A reference to a handle, whose own reference count has a cache line to itself.
#[derive(Debug)]
#[repr(align(64))]
pub(super) struct Stripe<M>(pub(super) Arc<Handle<M>>);

/// Owns the stripes of a handle. Each is created when it is first used.
pub(super) struct Stripes<M> {
    handle: Arc<Handle<M>>,
    stripes: [OnceLock<Arc<Stripe<M>>>; STRIPES],
}

impl<M> fmt::Debug for Stripes<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.handle.fmt(f)
    }
}

impl<M> Stripes<M> {
    pub(super) fn new(handle: Arc<Handle<M>>) -> Arc<Self> {
        Arc::new(Stripes { handle, stripes: [const { OnceLock::new() }; STRIPES] })
    }

    /// Returns the stripe of the calling thread.
    pub(super) fn for_thread(&self) -> Arc<Stripe<M>> {
        let cell = &self.stripes[stripe_index()];
        let stripe = cell.get().unwrap_or_else(|| {
            let _no_fork = Busy::enter();
            cell.get_or_init(|| Arc::new(Stripe(self.handle.clone())))
        });
        stripe.clone()
    }
}

fn stripe_index() -> usize {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    thread_local!(static INDEX: Cell<Option<usize>> = const { Cell::new(None) });
    INDEX.get().unwrap_or_else(|| {
        // Relaxed: any index is correct.
        let index = NEXT.fetch_add(1, Ordering::Relaxed) % STRIPES;
        INDEX.set(Some(index));
        index
    })
}
