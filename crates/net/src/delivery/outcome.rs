//! The result of one attempt to deliver a batch of items to an endpoint.

use crate::client::{Failure, FailureKind};
use std::time::Duration;

/// How an attempt ended.
#[derive(Debug)]
pub enum Outcome {
    /// The endpoint accepted the batch.
    Delivered,
    /// The batch stays queued, and is retried after a backoff.
    Failed {
        /// The kind of failure.
        reason: Reason,
        /// A description without secrets.
        message: String,
        /// The delay that the endpoint requested.
        retry_after: Option<Duration>,
    },
    /// The batch stays queued, and a later one is tried at once. If the endpoint accepts that one,
    /// those before it are dropped. See [`Patience`](super::Patience).
    Overtaken {
        /// A description without secrets.
        message: String,
        /// The number of batches to pass over, including this one.
        count: usize,
    },
    /// The endpoint rejected the batch, which is re-encoded and resent immediately.
    Resend {
        /// A description without secrets.
        message: String,
    },
    /// The batch is dropped, because a retry would fail too.
    Dropped {
        /// The kind of failure.
        reason: Reason,
        /// A description without secrets.
        message: String,
    },
}

/// The reason why an attempt failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// The hostname did not resolve.
    Resolve,
    /// No address accepted the connection.
    Connect,
    /// The TLS handshake or session failed, for example because of an untrusted certificate.
    Tls,
    /// The attempt timed out.
    Timeout,
    /// The connection closed before a response arrived.
    Closed,
    /// The response is invalid or too large.
    Malformed,
    /// The status says that the endpoint accepts nothing for now, as 429 and 503 do.
    RetryableStatus,
    /// The status reports an error in the server, which the batch may have caused.
    ServerError,
    /// The status is permanent, and blames the content or the size of the batch.
    Invalid,
    /// The status is permanent, as 3xx and most 4xx are.
    Refused,
    /// A write to a log or a UDP socket failed before the whole batch was written.
    IncompleteWrite,
    /// The code that encodes or sends a batch panicked.
    Panic,
}

impl Outcome {
    /// Returns a failure that is retried after the usual backoff.
    pub fn failed(reason: Reason, message: impl Into<String>) -> Outcome {
        Outcome::Failed { reason, message: message.into(), retry_after: None }
    }

    /// Returns a permanent rejection by the endpoint.
    pub fn refused(message: String) -> Outcome {
        Outcome::Dropped { reason: Reason::Refused, message }
    }
}

impl From<Failure> for Outcome {
    fn from(failure: Failure) -> Outcome {
        let reason = match failure.kind {
            FailureKind::Resolve => Reason::Resolve,
            FailureKind::Connect => Reason::Connect,
            FailureKind::Tls => Reason::Tls,
            FailureKind::Timeout => Reason::Timeout,
            FailureKind::Closed => Reason::Closed,
            FailureKind::Malformed | FailureKind::TooLarge => Reason::Malformed,
        };
        Outcome::failed(reason, failure.message)
    }
}
