//! [`QueryError`]: the ways in which a query can fail.

use std::fmt;

pub(crate) type Result<T, E = QueryError> = std::result::Result<T, E>;

/// An error from parsing or evaluating a query. Its message describes the problem and how to
/// resolve it.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum QueryError {
    /// The query has a syntax error or a type error.
    Invalid {
        /// A description of the problem.
        reason: String,
    },
    /// The query uses an unsupported PromQL feature. The parser and the evaluator currently never
    /// return this error.
    Unsupported {
        /// The function, operator or modifier.
        what: String,
    },
    /// The query cannot be evaluated against the series that it selects, for example because a
    /// vector match is not unique.
    Execution {
        /// A description of the problem and how to resolve it.
        reason: String,
    },
    /// A limit was exceeded; see [`limits`](crate::limits).
    TooMany {
        /// The resource that is limited.
        what: &'static str,
        /// The limit.
        limit: u64,
        /// A suggestion for staying within the limit.
        advice: &'static str,
    },
    /// The query timed out.
    TimedOut {
        /// The timeout, in milliseconds.
        limit_ms: u64,
    },
    /// The query was cancelled because its client disconnected.
    Canceled,
    /// The source is temporarily unavailable.
    Unavailable {
        /// The source's error message.
        reason: String,
    },
    /// The series could not be read.
    Source {
        /// The source's error message.
        reason: String,
    },
}

impl QueryError {
    /// Creates an [`Invalid`](QueryError::Invalid) error.
    pub fn invalid(reason: impl Into<String>) -> Self {
        QueryError::Invalid { reason: reason.into() }
    }

    pub(crate) fn execution(reason: impl Into<String>) -> Self {
        QueryError::Execution { reason: reason.into() }
    }

    /// Returns the error type used by the Prometheus HTTP API: `bad_data`, `execution`, `timeout`,
    /// `canceled`, `unavailable` or `internal`.
    pub fn kind(&self) -> &'static str {
        match self {
            QueryError::Invalid { .. } | QueryError::Unsupported { .. } => "bad_data",
            QueryError::Execution { .. } | QueryError::TooMany { .. } => "execution",
            QueryError::TimedOut { .. } => "timeout",
            QueryError::Canceled => "canceled",
            QueryError::Unavailable { .. } => "unavailable",
            QueryError::Source { .. } => "internal",
        }
    }
}

impl fmt::Display for QueryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            QueryError::Invalid { reason } => write!(f, "invalid query: {reason}"),
            QueryError::Unsupported { what } => write!(f, "{what} is not supported"),
            QueryError::Execution { reason } => f.write_str(reason),
            QueryError::TooMany { what, limit, advice } => {
                write!(f, "too many {what}: the limit is {limit}; {advice}")
            }
            QueryError::TimedOut { limit_ms } => write!(
                f,
                "the query took longer than {limit_ms} ms: select fewer series, use a shorter time range or a longer \
                 step, or raise the timeout"
            ),
            QueryError::Canceled => {
                f.write_str("the query was canceled because the client disconnected")
            }
            QueryError::Unavailable { reason } => {
                write!(f, "the series are temporarily unavailable: {reason}")
            }
            QueryError::Source { reason } => write!(f, "the series cannot be read: {reason}"),
        }
    }
}

tachometer_engine::debug! { QueryError as text }

impl std::error::Error for QueryError {}
