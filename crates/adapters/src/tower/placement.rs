//! Warns if a layer is in a place from which it cannot see what clients get.
//!
//! The layer accepts any service, so only the name of its type tells it where it is. Rust does not
//! guarantee that name, so it decides nothing but a warning.

use std::any::type_name;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use tachometer_engine::diagnostics::{Level, log_message};

/// Where the layers of one set of series are. Its atomics are relaxed, because they publish nothing.
#[derive(Default)]
pub(super) struct Placement {
    is_around_router: AtomicBool,
    has_warned_of_router: AtomicBool,
    has_warned_of_queue: AtomicBool,
}

impl Placement {
    /// Notes that a layer wraps a service of the type `S`.
    pub(super) fn note_service<S>(&self) {
        let name = type_name::<S>();
        if name.contains("axum::routing::Router") && !name.contains("axum::routing::route::Route") {
            self.is_around_router.store(true, Relaxed);
        }
    }

    /// Notes that a request without a route has been served.
    #[inline]
    pub(super) fn note_unmatched(&self) {
        // A layer inside some router is no reason to be silent, because that may be another server's.
        // One inside this router hands its routes over, so that only a fallback gets here.
        if self.is_around_router.load(Relaxed) && is_first(&self.has_warned_of_router) {
            log_message(
                Level::Warn,
                "an HttpLayer is around a whole axum Router, where it sees no routes, and a request \
                 was served as \"unmatched\"; unless a fallback served it, write \
                 `router.layer(layer)` instead",
            );
        }
    }

    /// Notes that a service which is used for many requests is not ready. Any or none of them may be
    /// waiting for it.
    #[cold]
    pub(super) fn note_shared_wait(&self) {
        if is_first(&self.has_warned_of_queue) {
            log_message(
                Level::Warn,
                "an HttpLayer records no more durations, because one service takes all requests, and \
                 it cannot tell which of them have waited; put the layer above the buffer, or clone \
                 the service for each request",
            );
        }
    }
}

/// Sets `flag`, and returns whether this call has changed it.
#[inline]
fn is_first(flag: &AtomicBool) -> bool {
    !flag.load(Relaxed) && !flag.swap(true, Relaxed)
}
