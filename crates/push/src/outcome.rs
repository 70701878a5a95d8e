//! The result of one attempt to deliver a payload.

use super::metrics::Failure;
use super::protocol::Answer;
use std::time::Duration;
use tachometer_net::client::{self, FailureKind};
use tachometer_net::secret::Redactor;

/// How an attempt ended.
#[derive(Debug)]
pub(super) enum Outcome {
    /// The server responded with a status.
    Responded(Response),
    /// The server may accept the payload later. Holds the reason and the requested delay.
    Retry(String, Option<Duration>),
    /// The server will never accept the payload.
    #[cfg(feature = "grpc")]
    Refused(String),
    /// The attempt failed and is retried. Holds the kind of failure and its message.
    Failed(Failure, String),
    /// The attempt failed after this many bytes had been sent as datagrams.
    PartlySent(usize, Box<Outcome>),
}

#[derive(Debug, Default)]
pub(super) struct Response {
    pub(super) status: u16,
    pub(super) headers: Vec<(String, String)>,
    /// The start of the body.
    pub(super) body: Vec<u8>,
    /// The secrets that the request contained.
    pub(super) redactor: Redactor,
}

impl Response {
    pub(super) fn answer(&self) -> Answer<'_> {
        Answer { status: self.status, headers: &self.headers, body: &self.body }
    }
}

impl Outcome {
    /// Returns the successful outcome for a target that has no status codes.
    pub(super) fn delivered() -> Outcome {
        Outcome::Responded(Response { status: 200, ..Response::default() })
    }

    pub(super) fn is_success(&self) -> bool {
        matches!(self, Outcome::Responded(response) if response.answer().is_success())
    }
}

impl From<client::Failure> for Outcome {
    fn from(client::Failure { kind, message }: client::Failure) -> Outcome {
        let failure = match kind {
            FailureKind::Resolve => Failure::Resolve,
            FailureKind::Connect => Failure::Connect,
            FailureKind::Tls => Failure::Tls,
            FailureKind::Timeout => Failure::Timeout,
            FailureKind::Closed => Failure::Closed,
            FailureKind::Malformed | FailureKind::TooLarge => Failure::Malformed,
        };
        Outcome::Failed(failure, message)
    }
}
