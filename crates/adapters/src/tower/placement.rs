//! Warns if a layer is in a place from which it cannot see what clients get.
//!
//! The layer accepts any service and any body, so only the names of their types tell it where it is.
//! Rust does not guarantee those names, so they decide nothing but these warnings.

use std::any::type_name;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use tachometer_engine::diagnostics::{Level, log_message};

/// Where the layers of one set of series are. Its atomics are relaxed, because they publish nothing.
#[derive(Default)]
pub(super) struct Placement {
    is_around_router: AtomicBool,
    has_warned_of_body: AtomicBool,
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

    /// Notes that the wrapped service is not ready, so that a request waits before the layer gets it.
    #[cold]
    pub(super) fn note_unready(&self) {
        if is_first(&self.has_warned_of_queue) {
            log_message(
                Level::Warn,
                "requests wait for a concurrency or rate limit below an HttpLayer, which cannot time \
                 that wait; write `load_shed()` between the two, or give the limit its own call of \
                 `Router::layer`",
            );
        }
    }

    /// Notes that a request has ended at its head, although its body of the type `B` can still fail.
    #[inline]
    pub(super) fn note_unfollowed<B>(&self, method: &str, route: &str) {
        if is_first(&self.has_warned_of_body) {
            warn_of_body(method, route, type_name::<B>());
        }
    }
}

/// Sets `flag`, and returns whether this call has changed it.
#[inline]
fn is_first(flag: &AtomicBool) -> bool {
    !flag.load(Relaxed) && !flag.swap(true, Relaxed)
}

#[cold]
fn warn_of_body(method: &str, route: &str, body_type: &str) {
    let body_type = body_type.split('<').next().unwrap_or(body_type);
    let message = format!(
        "an HttpLayer cannot follow a response body of the type {body_type}, first seen at {method} \
         {route}, so a stream that fails counts as a success; write `layer.follow_bodies()` in \
         place of `layer`"
    );
    log_message(Level::Warn, message);
}

/// Whether a body of the type `B` is complete when its head is. The optimizer evaluates this.
#[inline(always)]
pub(super) fn is_in_memory<B>() -> bool {
    let name = type_name::<B>();
    size_of::<B>() == 0
        || name == type_name::<String>()
        || name == type_name::<&str>()
        || name == type_name::<Vec<u8>>()
        || name == type_name::<bytes::Bytes>()
        || name.starts_with("http_body_util::full::Full<")
}
