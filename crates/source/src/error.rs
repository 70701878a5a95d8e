//! The error type for failed polls.

use std::fmt;
use std::process::ExitStatus;
use std::time::Duration;

/// The reason why a poll failed.
///
/// The message describes what happened and, where possible, how to fix it. It shows only the scheme,
/// host and port of a URL, but it can quote the source. So it is only logged, and labels and health
/// reports have just the kind of failure, with its status, line number or limit.
#[derive(Clone, PartialEq)]
#[non_exhaustive]
pub enum SourceError {
    /// The source did not respond in time.
    TimedOut {
        /// The timeout that expired.
        limit: Duration,
    },
    /// The source could not be reached: for example, the host is unknown, the connection was
    /// refused or broken, or a file does not exist.
    Unreachable {
        /// The failed operation and the system's error message.
        reason: String,
    },
    /// The server responded with an HTTP status other than 200.
    Denied {
        /// The HTTP status.
        status: u16,
        /// An explanation of the status, or advice on how to fix its cause.
        advice: &'static str,
    },
    /// The source returned more bytes than a poll may read.
    TooLarge {
        /// The maximum number of bytes.
        limit: usize,
    },
    /// The source returned more series than allowed.
    TooManySeries {
        /// The number of series that had been counted when the poll failed.
        series: usize,
        /// The maximum number of series.
        limit: usize,
    },
    /// The source returned invalid data.
    Malformed {
        /// The line number, starting at 1, if the data is text.
        line: Option<usize>,
        /// The input that was found and what was expected. For JSON, this includes the path.
        reason: String,
    },
    /// A command ended with a status other than 0.
    Exited {
        /// How the command ended.
        status: ExitStatus,
        /// The last line of its standard error that is not blank, shortened and escaped.
        last_line: Option<String>,
    },
    /// A failure that no other variant describes, such as that of a custom source.
    Failed {
        /// The error message.
        reason: String,
    },
    /// A custom source panicked.
    Panicked,
}

impl SourceError {
    /// Creates a `Malformed` error without a line number.
    pub fn malformed(reason: impl Into<String>) -> SourceError {
        SourceError::Malformed { line: None, reason: reason.into() }
    }

    /// Creates a `Failed` error, for failures that no other variant describes.
    pub fn failed(reason: impl Into<String>) -> SourceError {
        SourceError::Failed { reason: reason.into() }
    }

    /// Returns the value of this error's `reason` label in `tachometer_source_failures_total`.
    pub fn reason(&self) -> &'static str {
        match self {
            SourceError::TimedOut { .. } => "timeout",
            SourceError::Unreachable { .. } => "unreachable",
            SourceError::Denied { .. } => "denied",
            SourceError::TooLarge { .. } => "too_large",
            SourceError::TooManySeries { .. } => "too_many_series",
            SourceError::Malformed { .. } => "malformed",
            SourceError::Exited { .. } | SourceError::Failed { .. } => "failed",
            SourceError::Panicked => "panicked",
        }
    }

    /// Describes the error for labels and health reports, without any text from the source.
    pub(crate) fn summary(&self) -> String {
        match self {
            SourceError::Unreachable { .. } => "the source cannot be reached".to_owned(),
            SourceError::Malformed { line: Some(line), .. } => format!("line {line} is invalid"),
            SourceError::Malformed { line: None, .. } => "the response is invalid".to_owned(),
            SourceError::Exited { status, .. } => format!("the command ended with {status}"),
            SourceError::Failed { .. } => "the poll failed".to_owned(),
            SourceError::TimedOut { .. }
            | SourceError::Denied { .. }
            | SourceError::TooLarge { .. }
            | SourceError::TooManySeries { .. }
            | SourceError::Panicked => self.to_string(),
        }
    }
}

impl fmt::Display for SourceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SourceError::TimedOut { limit } => {
                write!(f, "the source did not respond within {limit:?}")
            }
            SourceError::Unreachable { reason }
            | SourceError::Failed { reason }
            | SourceError::Malformed { line: None, reason } => f.write_str(reason),
            SourceError::Malformed { line: Some(line), reason } => {
                write!(f, "line {line}: {reason}")
            }
            SourceError::Exited { status, last_line } => {
                write!(f, "the command ended with {status}")?;
                last_line.iter().try_for_each(|line| write!(f, ": {line}"))
            }
            SourceError::Denied { status, advice } => {
                write!(f, "the server responded with status {status}: {advice}")
            }
            SourceError::TooLarge { limit } => write!(
                f,
                "the response is larger than {limit} bytes; reduce it, or raise `max_bytes`"
            ),
            SourceError::TooManySeries { series, limit } => write!(
                f,
                "the source returned {series} series, but the limit is {limit}; reduce them, or raise `max_series`"
            ),
            SourceError::Panicked => write!(f, "the source panicked; see the panic message"),
        }
    }
}

tachometer_engine::debug! { SourceError as text }

impl std::error::Error for SourceError {}
