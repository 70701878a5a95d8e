//! Why a request got no response. Messages contain no path, query or header, which may be secret.

use crate::limits::MAX_NOTIFY_MESSAGE_BYTES;
use std::fmt;
use std::io::{self, ErrorKind};
use tachometer_support::input::text::truncate;

/// Why a request got no response.
#[derive(Clone, Debug)]
pub struct Failure {
    /// The kind of failure.
    pub kind: FailureKind,
    /// A description that does not include the server's URL.
    pub message: String,
}

/// The kinds of [`Failure`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// The hostname could not be resolved.
    Resolve,
    /// No address accepted the connection, or the proxy refused it.
    Connect,
    /// The TLS handshake or session failed.
    Tls,
    /// The timeout expired.
    Timeout,
    /// The connection was closed before the response was complete.
    Closed,
    /// The response is not HTTP.
    Malformed,
    /// The body is larger than allowed.
    TooLarge,
}

impl Failure {
    /// Creates a failure with the given description.
    pub fn new(kind: FailureKind, message: impl Into<String>) -> Failure {
        Failure { kind, message: message.into() }
    }

    /// Classifies the I/O error of a connection. `during` names the step for the message, such as
    /// "while connecting".
    pub fn from_io(error: &io::Error, during: &str) -> Failure {
        let inner = error.get_ref();
        // The connector passes a `Failure` through `ureq` by wrapping it in an `io::Error`.
        if let Some(failure) = inner.and_then(|inner| inner.downcast_ref::<Failure>()) {
            return failure.clone();
        }
        #[cfg(feature = "tls")]
        if let Some(error) = inner.and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
            return Failure::new(FailureKind::Tls, crate::tls::describe_error(error));
        }
        let (kind, message) = match error.kind() {
            ErrorKind::TimedOut | ErrorKind::WouldBlock => {
                (FailureKind::Timeout, format!("the timeout expired {during}"))
            }
            ErrorKind::UnexpectedEof => {
                (FailureKind::Closed, format!("the server closed the connection {during}"))
            }
            _ => (FailureKind::Closed, format!("the connection failed {during}: {error}")),
        };
        Failure { kind, message }
    }

    /// Classifies an error of `ureq`. The error's own message is not used, because it may contain
    /// the URL.
    pub(super) fn from_ureq(error: &ureq::Error) -> Failure {
        const DURING: &str = "before the response was complete";
        let message = match error {
            ureq::Error::Timeout(_) => {
                return Failure::from_io(&ErrorKind::TimedOut.into(), DURING);
            }
            ureq::Error::Io(error) => return Failure::from_io(error, DURING),
            ureq::Error::Protocol(error) => {
                format!("the response is not HTTP: {}", sanitize_message(&error.to_string()))
            }
            ureq::Error::LargeResponseHeader(_, limit) => {
                format!("the response's headers are larger than {limit} bytes")
            }
            _ => "the response is not HTTP".to_owned(),
        };
        Failure::new(FailureKind::Malformed, message)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Failure {}

/// Shortens and escapes a server's text so that it fits on one line of a log.
pub fn sanitize_message(text: &str) -> String {
    truncate(text.trim(), MAX_NOTIFY_MESSAGE_BYTES).escape_debug().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_message_is_cut_at_a_character_boundary() {
        assert_eq!(sanitize_message(" no\nsuch tenant "), "no\\nsuch tenant");
        let long = format!("x{}", "é".repeat(MAX_NOTIFY_MESSAGE_BYTES));
        assert_eq!(sanitize_message(&long), long[..MAX_NOTIFY_MESSAGE_BYTES - 1]);
    }
}
