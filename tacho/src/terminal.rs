//! Everything that `tacho` prints goes through here, so that control characters in labels, files
//! and responses are escaped.
//!
//! [`print`] and [`log`] keep line feeds and tabs. If external text has to stay on one line, pass
//! it to [`escape`] first.

use std::fmt::Display;
use std::io::{self, Write as _};

use anyhow::Context as _;
use tachometer_engine::diagnostics::escape_lines;
pub(crate) use tachometer_engine::diagnostics::{escape, needs_escape};

/// Writes a result to standard output. Control characters are written as JSON escape sequences, so
/// a result that is JSON keeps its meaning.
pub(crate) fn print(text: &str) -> anyhow::Result<()> {
    match io::stdout().write_all(escape_lines(text).as_bytes()) {
        // The reader closed the pipe, as `head` does.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        result => result.context("cannot print the result"),
    }
}

/// Writes a message, which may have several lines, to standard error. Errors are ignored.
pub fn log(message: impl Display) {
    let _ = io::stderr().write_all(escape_lines(&format!("{message}\n")).as_bytes());
}

/// Writes a message to standard error as exactly one line.
pub(crate) fn log_line(message: impl Display) {
    log(escape(&message.to_string()));
}

/// Formats `error` and its causes. A cause that the message already includes is left out.
pub fn describe(error: &anyhow::Error) -> String {
    let mut message = error.to_string();
    for cause in error.chain().skip(1).map(ToString::to_string) {
        if !message.contains(&cause) {
            message = format!("{message}: {cause}");
        }
    }
    message
}
