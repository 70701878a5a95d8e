//! What an operator must see although nobody asked: a line where the host's own lines go, or else on standard error.

pub mod escape;
#[cfg(any(feature = "log", feature = "tracing"))]
mod host;

use std::fmt::Display;
use std::io::Write as _;

/// The severity of a log message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// Data is being lost.
    Error,
    /// There is a problem, but no data has been lost yet.
    Warn,
    /// A problem has ended, or a routine event has occurred.
    Info,
}

/// Logs `what` as one line. Callers may be inside an update and hold locks.
///
/// This is for one-time notices. A problem that lasts or recurs is reported through a `Condition`.
pub fn tell(level: Level, what: impl Display) {
    let line = escape::escape(&what.to_string()).into_owned();
    #[cfg(any(feature = "log", feature = "tracing"))]
    if host::listens() {
        return host::hand_over(level, line);
    }
    #[cfg(not(any(feature = "log", feature = "tracing")))]
    let _ = level;
    to_standard_error(&line);
}

/// Where nobody listens it is lost.
fn to_standard_error(line: &str) {
    let _ = std::io::stderr().write_all(format!("tachometer: {line}\n").as_bytes());
}

/// Waits, though not for long, until the host's logger has what was told: before the process may end.
pub fn settle() {
    #[cfg(any(feature = "log", feature = "tracing"))]
    host::settle();
}
