//! The link from a series or a family to its scope and registry.
//!
//! A scope also records whether its families need to be swept for idle series during the next
//! snapshot.

use std::any::Any;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use tachometer_model::layout::Labels;

/// The state that the series and handles of one scope share.
#[derive(Debug)]
pub(super) struct Scope {
    /// The `RegistryInner` of the scope's registry. Its type is erased, so that the modules that
    /// define series need not import the tables that own the series.
    pub(super) owner: Weak<dyn Any + Send + Sync>,
    pub(super) labels: Labels,
    /// Incremented whenever a handle that owns a series is dropped. It starts at one, because zero has a
    /// special meaning in `DynamicFamily::pending_removals`.
    dropped_handles: AtomicU64,
    /// Whether the scope's families must be swept during the next snapshot.
    is_sweep_requested: AtomicBool,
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
            dropped_handles: AtomicU64::new(1),
            is_sweep_requested: AtomicBool::new(false),
        })
    }

    /// Records that a handle was dropped, which may allow a series of a family to be removed.
    pub(super) fn notify_handle_dropped(&self) {
        // Release: a thread that sees the new count also sees that the slot has one holder fewer.
        self.dropped_handles.fetch_add(1, Ordering::Release);
        self.request_sweep();
    }

    /// Returns a count that changes whenever a handle that owns a series of the scope is dropped.
    pub(super) fn dropped_handles(&self) -> u64 {
        self.dropped_handles.load(Ordering::Acquire)
    }

    /// Requests a sweep of the scope's families.
    pub(super) fn request_sweep(&self) {
        // Use a swap rather than a store, so that the sweep synchronizes with every thread that
        // requested it, and not only with the last.
        self.is_sweep_requested.swap(true, Ordering::Release);
    }

    /// Returns whether a sweep was requested, and clears the request.
    pub(super) fn take_sweep_request(&self) -> bool {
        self.is_sweep_requested.load(Ordering::Relaxed)
            && self.is_sweep_requested.swap(false, Ordering::Acquire)
    }
}
