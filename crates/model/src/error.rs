//! The error type for setup and for reading metrics.

use crate::Unit;
use std::fmt;
use std::time::Duration;
use tachometer_kernel::slots::AllocError;
use tachometer_support::worker::SpawnError;

/// An error during setup or while reading metrics. Recording does not return errors.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Error {
    /// A metric or label name violates the naming rules of Prometheus and OpenMetrics.
    InvalidName {
        /// The invalid name.
        name: String,
        /// The rule that the name violates, and what a valid name looks like.
        reason: String,
    },
    /// The metric is already registered with a different definition.
    Conflict {
        /// The existing definition.
        existing: String,
        /// The rejected definition.
        refused: String,
    },
    /// A limit was exceeded during setup (see `tachometer::limits`).
    TooMany {
        /// What exceeded the limit, and for which metric.
        what: String,
        /// The limit.
        limit: usize,
        /// How to resolve the error.
        advice: &'static str,
    },
    /// The engine could not reserve address space for metric storage.
    OutOfAddressSpace,
    /// The registry already has a running engine.
    AlreadyRunning,
    /// The engine was stopped, its thread died, or this process is a forked child of the one that
    /// started it.
    NotRunning(&'static str),
    /// A setting is out of range or was applied too late.
    InvalidSetting {
        /// The name of the setting.
        setting: &'static str,
        /// A description of the problem and of the expected value.
        reason: String,
    },
    /// The snapshot does not contain the requested series.
    NoSuchSeries {
        /// The requested series.
        asked: String,
        /// Why the series may be missing, for example because the metric has another type.
        advice: String,
    },
    /// Two histograms of different precision cannot be merged or subtracted bucket by bucket.
    ShapeMismatch {
        /// The significant figures of the first histogram.
        left: u8,
        /// The significant figures of the second histogram.
        right: u8,
    },
    /// Two histograms with different units cannot be merged or subtracted.
    #[non_exhaustive]
    UnitMismatch {
        /// The unit of the histogram whose method was called.
        left: Unit,
        /// The unit of the argument.
        right: Unit,
    },
    /// Input from another program cannot be parsed.
    Unreadable {
        /// The expected kind of input.
        what: &'static str,
        /// The location of the error: a line and column, or the path to a value.
        at: String,
        /// A description of the actual and the expected input.
        reason: String,
    },
    /// A condition was not met before the timeout.
    TimedOut(Duration),
    /// An operating system call failed.
    Io {
        /// The operation that was attempted.
        attempt: String,
        /// The kind of the system's error.
        kind: std::io::ErrorKind,
        /// The system's error message, and how to resolve it.
        reason: String,
    },
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::InvalidName { name, reason } => {
                write!(f, "invalid name {}: {reason}", TruncatedName(name))
            }
            Error::Conflict { existing, refused } => write!(
                f,
                "the metric is already registered with another definition (registered: {existing}; \
                 refused: {refused}); rename one of them, or make the definitions identical"
            ),
            Error::TooMany { what, limit, advice } => {
                write!(f, "too many {what}: the limit is {limit}; {advice}")
            }
            Error::OutOfAddressSpace => write!(
                f,
                "cannot reserve address space for metric storage: raise RLIMIT_AS (ulimit -v), or \
                 allow overcommit (vm.overcommit_memory)"
            ),
            Error::AlreadyRunning => write!(
                f,
                "this registry already has a running engine: use that one, stop it first, or give \
                 the new engine a registry of its own"
            ),
            Error::NotRunning(reason) => write!(f, "the engine is not running: {reason}"),
            Error::InvalidSetting { setting, reason } => write!(f, "setting {setting}: {reason}"),
            Error::NoSuchSeries { asked, advice } => {
                write!(f, "the snapshot has no series {asked}: {advice}")
            }
            Error::ShapeMismatch { left, right } => write!(
                f,
                "histograms of {left} and {right} significant figures cannot be combined: register \
                 both with the same precision"
            ),
            Error::UnitMismatch { left, right } if left == right => f.write_str(
                "histograms whose names end in different units of time cannot be combined: use \
                 the same suffix for both",
            ),
            Error::UnitMismatch { left, right } => write!(
                f,
                "histograms with the units {left:?} and {right:?} cannot be combined: register \
                 both with the same unit"
            ),
            Error::Unreadable { what, at, reason } => {
                write!(f, "cannot read this {what} at {at}: {reason}")
            }
            Error::TimedOut(timeout) => write!(f, "the condition was not met within {timeout:?}"),
            Error::Io { attempt, reason, .. } => write!(f, "cannot {attempt}: {reason}"),
        }
    }
}

/// The same as `Display`, so that the message is printed if `main` returns the error or `unwrap`
/// panics with it.
impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for Error {}

impl From<AllocError> for Error {
    fn from(error: AllocError) -> Error {
        let advice = "drop registries and families that are no longer used, bound their labels, or \
                      let idle series expire";
        match error {
            AllocError::TooMany { what, limit } => {
                Error::TooMany { what: what.to_owned(), limit, advice }
            }
            AllocError::NoMemory => Error::OutOfAddressSpace,
        }
    }
}

/// Formats a name for an error message: quoted, and truncated if it is long.
struct TruncatedName<'a>(&'a str);

impl fmt::Display for TruncatedName<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const MAX_CHARS: usize = 80;
        match self.0.char_indices().nth(MAX_CHARS) {
            Some((end, _)) => write!(f, "{:?}… ({} bytes)", &self.0[..end], self.0.len()),
            None => write!(f, "{:?}", self.0),
        }
    }
}

/// Converts `error` to the public error type. This is not a `From` implementation, which would
/// become part of the public API.
pub fn spawn_error(error: SpawnError) -> Error {
    let reason = format!("{}; raise the limit on threads (ulimit -u)", error.cause);
    Error::Io { attempt: error.attempt, kind: error.cause.kind(), reason }
}
