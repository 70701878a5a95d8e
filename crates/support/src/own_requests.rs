//! How the HTTP layer recognizes tachometer's own requests, which say nothing about a service's clients.
//!
//! The router of the endpoints gives two signs. A response does not come if its request is cancelled, and
//! the thread is another one if a middleware spawns the handler.

use std::cell::Cell;

/// How the `User-Agent` of a canary begins.
pub const CANARY_AGENT: &str = "tachometer-canary";

/// An extension of each response of tachometer's endpoints.
#[derive(Clone, Copy, Debug)]
pub struct OwnResponse;

thread_local! {
    static BEGUN: Cell<u64> = const { Cell::new(0) };
}

/// Notes that one of the endpoints has begun to handle a request on this thread.
pub fn begin() {
    BEGUN.set(BEGUN.get() + 1);
}

/// Returns how often this thread has called [`begin`].
#[inline]
pub fn begun() -> u64 {
    BEGUN.get()
}
