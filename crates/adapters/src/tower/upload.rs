//! Tells the time in which a service waits for a client's upload from the time that it takes itself.
//!
//! The request's body reports each poll. The service waits for its client if its own last poll has found
//! the body pending. If another task reads the body, that says less: the service may be waiting for that
//! task, or for anything else.
//!
//! A blocked runtime looks like a silent client, because it also reads the socket. They only differ
//! afterwards, when the client's data is there as soon as a timeout ends the wait.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

/// What is known of a request's body. Relaxed: whatever passes the result of a poll on also orders this.
#[derive(Default)]
pub(super) struct UploadState {
    /// Whether the last poll of the body was pending.
    is_pending: AtomicBool,
    /// Whether it is a gRPC call's, and what has arrived is one or more whole messages.
    has_whole_messages: AtomicBool,
    has_failed: AtomicBool,
    /// Whether anything but the future of the response has waited for the body.
    is_detached: AtomicBool,
    /// Whether that future has waited for the body in its current poll.
    is_awaited: AtomicBool,
    /// Whether its last pending poll has left it waiting for the body.
    is_waiting: AtomicBool,
    /// Whether the body has had data since the end of that wait.
    has_new_data: AtomicBool,
    /// Whether the `grpc-timeout` has passed during that wait.
    has_passed_deadline: AtomicBool,
    /// The age of the request when that wait began.
    waiting_since_ns: AtomicU64,
    /// The total time of the waits that have ended.
    waited_ns: AtomicU64,
}

#[cfg(any(feature = "axum", feature = "tonic"))]
impl UploadState {
    pub(super) fn note_messages(&self, are_whole: bool) {
        self.has_whole_messages.store(are_whole, Relaxed);
    }

    /// Notes the result of a poll of the body.
    #[inline]
    pub(super) fn note_poll<T, E>(&self, polled: &std::task::Poll<Option<Result<T, E>>>) {
        use std::task::Poll;
        self.is_pending.store(polled.is_pending(), Relaxed);
        match polled {
            Poll::Pending if super::nesting::is_in_service() => {
                self.is_awaited.store(true, Relaxed)
            }
            Poll::Pending => self.is_detached.store(true, Relaxed),
            Poll::Ready(Some(Err(_))) => self.has_failed.store(true, Relaxed),
            Poll::Ready(Some(Ok(_))) => self.has_new_data.store(true, Relaxed),
            Poll::Ready(None) => {}
        }
    }
}

impl UploadState {
    /// Notes that the future of the response is pending. Returns whether it waits for the body.
    pub(super) fn note_pending_service(&self) -> bool {
        let is_waiting = self.is_awaited.load(Relaxed) && self.is_pending.load(Relaxed);
        self.is_awaited.store(false, Relaxed);
        self.is_waiting.store(is_waiting, Relaxed);
        is_waiting
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.is_waiting.load(Relaxed)
    }

    /// Whether the service waits for the body, and its last poll of that has found nothing.
    pub(super) fn is_starved(&self) -> bool {
        self.is_waiting() && self.is_pending.load(Relaxed)
    }

    pub(super) fn begin_wait(&self, elapsed_ns: u64) {
        self.waiting_since_ns.store(elapsed_ns, Relaxed);
    }

    pub(super) fn end_wait(&self, elapsed_ns: u64, timeout_ns: u64) {
        let since_ns = self.waiting_since_ns.load(Relaxed);
        self.waited_ns.store(self.waited_ns() + elapsed_ns.saturating_sub(since_ns), Relaxed);
        self.has_passed_deadline.store(since_ns < timeout_ns && timeout_ns <= elapsed_ns, Relaxed);
    }

    pub(super) fn forget_new_data(&self) {
        self.has_new_data.store(false, Relaxed);
    }

    /// Whether the client's data was there when the last wait ended, and the client has not left.
    pub(super) fn has_found_data(&self) -> bool {
        self.has_new_data.load(Relaxed) && !self.is_detached.load(Relaxed) && !self.has_failed()
    }

    /// Whether that wait has also outlasted the deadline, at which a running server would have ended it.
    pub(super) fn has_found_data_after_deadline(&self) -> bool {
        self.has_found_data() && self.has_passed_deadline.load(Relaxed)
    }

    pub(super) fn waited_ns(&self) -> u64 {
        self.waited_ns.load(Relaxed)
    }

    /// Whether the client has left before it had sent all of the body.
    pub(super) fn has_failed(&self) -> bool {
        self.has_failed.load(Relaxed)
    }

    /// Whether the client may be waiting for an answer although its upload is open, as it does in a
    /// bidirectional call.
    pub(super) fn may_await_answer(&self) -> bool {
        self.has_whole_messages.load(Relaxed)
    }

    /// Whether it is the client's turn, so that the service is not to blame for a missing answer.
    pub(super) fn is_stalled(&self) -> bool {
        let is_pending = self.is_pending.load(Relaxed);
        if self.is_detached.load(Relaxed) {
            (is_pending || self.has_failed()) && !self.may_await_answer()
        } else {
            (is_pending && self.is_waiting()) || self.has_failed()
        }
    }
}
