//! The link from a series or a family to its scope and registry.

use std::any::Any;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use tachometer_model::layout::Labels;

/// The state that the series and handles of one scope share.
#[derive(Debug)]
pub(super) struct Scope {
    /// The registry's state. Its type is erased, so that series do not depend on the tables that
    /// own them.
    pub(super) owner: Weak<dyn Any + Send + Sync>,
    pub(super) labels: Labels,
    /// Incremented whenever a handle of the scope is dropped. It starts at one, because zero has a
    /// special meaning in `Members::pending_removals`.
    releases: AtomicU64,
    /// Whether the scope's families must be swept after the next cut.
    is_due: AtomicBool,
}

// `dyn Any` is not unwind safe by itself, but the registry's state in `owner` is behind a lock.
impl UnwindSafe for Scope {}
impl RefUnwindSafe for Scope {}

impl Scope {
    /// Creates a scope without adding it to the registry's index.
    pub(super) fn new(owner: Weak<dyn Any + Send + Sync>, labels: Labels) -> Arc<Scope> {
        Arc::new(Scope {
            owner,
            labels,
            releases: AtomicU64::new(1),
            is_due: AtomicBool::new(false),
        })
    }

    /// Records that a handle was dropped, which may allow a member of a family to be removed.
    pub(super) fn note_release(&self) {
        // Release: a thread that sees the new count also sees that the slot has one holder fewer.
        self.releases.fetch_add(1, Ordering::Release);
        self.request_sweep();
    }

    /// Returns a count that changes whenever a handle of the scope is dropped.
    pub(super) fn releases(&self) -> u64 {
        self.releases.load(Ordering::Acquire)
    }

    /// Requests a sweep of the scope's families after the next cut.
    pub(super) fn request_sweep(&self) {
        // Use a swap, so that the sweep synchronizes with every thread that requested it.
        self.is_due.swap(true, Ordering::Release);
    }

    /// Returns whether a sweep was requested, and clears the request.
    pub(super) fn take_request(&self) -> bool {
        self.is_due.load(Ordering::Relaxed) && self.is_due.swap(false, Ordering::Acquire)
    }
}
