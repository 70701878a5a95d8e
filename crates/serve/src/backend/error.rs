//! Errors from requests to a backend.

use std::fmt;
use std::time::{Duration, Instant};
use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_query::QueryError;
use tachometer_support::input::text::first_chars;
use tachometer_support::sync::ForkLock;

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
            _ => self.fixed_kind(),
        }
    }

    /// Returns a message that may be shown to the clients of a listener. If the full message quotes
    /// the server, it is logged instead, because a server's errors can contain secrets.
    ///
    /// The reason for rejecting a query (status 400 or 422) is kept, because it is the answer to
    /// that query.
    pub fn for_clients(&self) -> String {
        match self {
            BackendError::Malformed { address, .. } => {
                log_server_text(&self.to_string());
                format!("{address} did not send a Prometheus API response; see the log")
            }
            BackendError::Answered { status, .. } if !self.rejects_query() => {
                let summary = format!("the backend responded with status {status}");
                log_server_text(&format!("{summary}: {self}"));
                format!("{summary}; see the log")
            }
            _ => self.to_string(),
        }
    }

    /// Whether the backend found the query invalid, or could not evaluate it.
    pub(crate) fn rejects_query(&self) -> bool {
        matches!(self, BackendError::Answered { status: 400 | 422, .. })
    }

    /// Like `kind`, but chooses from a fixed set instead of repeating the backend's text.
    pub(crate) fn fixed_kind(&self) -> &'static str {
        match self {
            BackendError::Answered { kind, .. } if kind == "timeout" => "timeout",
            BackendError::Answered { status: 404, .. } => "not_found",
            BackendError::Answered { status: 500, .. } => "internal",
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

/// The most characters that [`log_server_text`] logs.
const MAX_LOGGED_CHARS: usize = 1_000;
/// The least time between two lines of [`log_server_text`], and between two that are the same.
const LOG_GAP: Duration = Duration::from_secs(10);
const REPEAT_GAP: Duration = Duration::from_secs(600);

/// Logs a line that quotes a backend. Most are skipped while requests keep failing, so that clients
/// cannot flood the log.
#[doc(hidden)]
pub fn log_server_text(line: &str) {
    static LAST: ForkLock<Option<(Instant, String)>> = ForkLock::new(None);
    let line = first_chars(line, MAX_LOGGED_CHARS);
    let mut last = LAST.lock();
    let is_recent = |(time, text): &(Instant, String)| {
        time.elapsed() < if text == line { REPEAT_GAP } else { LOG_GAP }
    };
    if !last.as_ref().is_some_and(is_recent) {
        *last = Some((Instant::now(), line.to_owned()));
        drop(last);
        log_message(Level::Warn, line);
    }
}

impl From<BackendError> for QueryError {
    fn from(error: BackendError) -> QueryError {
        let reason = error.for_clients();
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
