//! Errors from requests to a backend.

use std::fmt;
use std::time::Duration;
use tachometer_query::QueryError;

/// An error from a request to a backend. Its message describes the failure and how to resolve it.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum BackendError {
    /// The connection could not be established or was lost.
    Unreachable {
        /// The backend's address.
        address: String,
        /// The underlying error message.
        reason: String,
    },
    /// The request timed out.
    TimedOut {
        /// The backend's address.
        address: String,
        /// The timeout that expired.
        limit: Duration,
    },
    /// The response exceeded the size limit.
    TooLarge {
        /// The limit, in bytes.
        limit: usize,
    },
    /// The response is not a valid Prometheus API response. For example, it may be an error page
    /// from a proxy.
    Malformed {
        /// The backend's address.
        address: String,
        /// A description of what was received.
        reason: String,
    },
    /// The backend denied access, has no such endpoint, or responded with a redirect, a rate limit
    /// or a gateway error.
    Denied {
        /// The backend's address.
        address: String,
        /// The HTTP status code.
        status: u16,
        /// A suggestion for resolving the error.
        advice: &'static str,
    },
    /// The backend responded with a Prometheus API error.
    Answered {
        /// The HTTP status code.
        status: u16,
        /// The `errorType` field of the response, such as `bad_data`, `execution`, `timeout` or
        /// `unavailable`.
        kind: String,
        /// The `error` field of the response.
        reason: String,
    },
}

impl BackendError {
    /// Returns the Prometheus API error type.
    ///
    /// This is the type that the backend reported, if any. Otherwise it is `unavailable` (the
    /// backend is unreachable or denied the request), `timeout`, `execution` (the response is too
    /// large) or `internal` (the response is malformed).
    pub fn kind(&self) -> &str {
        match self {
            BackendError::Answered { kind, .. } => kind,
            _ => self.transport_kind(),
        }
    }

    /// Like `kind`, but returns `unavailable` instead of an error type that the backend reported.
    pub(crate) fn transport_kind(&self) -> &'static str {
        match self {
            BackendError::TimedOut { .. } => "timeout",
            BackendError::TooLarge { .. } => "execution",
            BackendError::Malformed { .. } => "internal",
            _ => "unavailable",
        }
    }
}

impl fmt::Display for BackendError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            BackendError::Unreachable { address, reason } => {
                write!(f, "{address} cannot be reached: {reason}")
            }
            BackendError::TimedOut { address, limit } => write!(
                f,
                "{address} did not answer within {limit:?}: query fewer series, a shorter range or \
                 a longer step, or raise the timeout"
            ),
            BackendError::TooLarge { limit } => write!(
                f,
                "the response has more than {limit} bytes: query fewer series, a shorter range or \
                 a longer step, or aggregate"
            ),
            BackendError::Malformed { address, reason } => {
                write!(f, "{address} did not send a Prometheus API response: {reason}")
            }
            BackendError::Denied { address, status, advice } => {
                write!(f, "{address} responded with status {status}: {advice}")
            }
            BackendError::Answered { status, kind, reason } if reason.is_empty() => {
                write!(f, "status {status}, {kind}")
            }
            BackendError::Answered { reason, .. } => f.write_str(reason),
        }
    }
}

tachometer_engine::debug! { BackendError as text }

impl std::error::Error for BackendError {}

impl From<BackendError> for QueryError {
    fn from(error: BackendError) -> QueryError {
        let reason = error.to_string();
        match (&error, error.kind()) {
            (BackendError::TimedOut { limit, .. }, _) => {
                QueryError::TimedOut { limit_ms: limit.as_millis() as u64 }
            }
            (BackendError::TooLarge { limit }, _) => QueryError::TooMany {
                what: "bytes in the backend's response",
                limit: *limit as u64,
                advice: "query fewer series, a shorter range or a longer step, or aggregate",
            },
            (_, "bad_data") => QueryError::Invalid { reason },
            (_, "execution") => QueryError::Execution { reason },
            (_, "timeout" | "unavailable") => QueryError::Unavailable { reason },
            _ => QueryError::Source { reason },
        }
    }
}
