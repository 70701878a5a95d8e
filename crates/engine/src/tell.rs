//! What an operator must see although nobody asked: a line where the host's own lines go, or else on standard error.

pub(crate) mod escape;
#[cfg(any(feature = "log", feature = "tracing"))]
mod host;

use std::fmt::Display;
use std::io::Write as _;
use std::time::{Duration, Instant};

/// After how long the same trouble is told again.
const AGAIN: Duration = Duration::from_secs(600);

/// How bad it is, as the host's logger has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// Something is lost.
    Error,
    /// Something goes wrong, and nothing is lost yet.
    Warn,
    /// It is over.
    Info,
}

/// Trouble that comes and goes: one line when it begins, and one when it is over. What flaps is told of once in [`AGAIN`].
#[derive(Debug, Default)]
pub struct Trouble {
    told: Option<Instant>,
    /// Whether the last line was that it began.
    is_open: bool,
}

impl Trouble {
    /// Something goes wrong.
    pub fn began(&mut self, level: Level, what: impl Display) {
        if !self.is_open && self.told.is_none_or(|told| told.elapsed() >= AGAIN) {
            (self.told, self.is_open) = (Some(Instant::now()), true);
            tell(level, what);
        }
    }

    /// It goes well.
    pub fn ended(&mut self, what: impl Display) {
        if std::mem::take(&mut self.is_open) {
            tell(Level::Info, what);
        }
    }
}

/// Tells `what` in one line. Callers do it once for a cause, not once a second. They may be inside a record, and have locks.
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
pub(crate) fn settle() {
    #[cfg(any(feature = "log", feature = "tracing"))]
    host::settle();
}
