//! Logs messages for operators to the application's logger, or to standard error if there is none.

pub mod escape;
#[cfg(any(feature = "log", feature = "tracing"))]
mod forward;

use std::fmt::Display;
use std::io::Write as _;
use std::sync::atomic::{AtomicBool, Ordering};
use tachometer_kernel::sync::held::Busy;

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

/// Logs `message` as one line. Callers may be inside an update and hold locks.
///
/// This is for one-time notices. A problem that lasts or recurs is reported through the engine's
/// `Condition` type instead.
pub fn log_message(level: Level, message: impl Display) {
    let line = escape::escape(&message.to_string()).into_owned();
    #[cfg(any(feature = "log", feature = "tracing"))]
    if forward::has_logger() {
        return forward::send_to_logger(level, line);
    }
    #[cfg(not(any(feature = "log", feature = "tracing")))]
    let _ = level;
    write_to_stderr(&line);
}

/// Logs a warning unless `logged` is set, and sets it. An update may call this.
pub fn warn_once(logged: &AtomicBool, message: impl Display) {
    // Both accesses are `Relaxed`, because the flag publishes no other data. `Busy` prevents
    // reentry, because logging allocates and the allocator may record metrics.
    if !logged.load(Ordering::Relaxed)
        && let Some(_busy) = Busy::begin()
        && !logged.swap(true, Ordering::Relaxed)
    {
        log_message(Level::Warn, message);
    }
}

/// Writes to standard error, ignoring errors.
fn write_to_stderr(line: &str) {
    let _ = std::io::stderr().write_all(format!("tachometer: {line}\n").as_bytes());
}

/// Passes the queued messages to the application's logger. Messages are queued only on platforms
/// without threads. The caller must not be inside an update or hold a lock.
pub fn flush_queue() {
    #[cfg(any(feature = "log", feature = "tracing"))]
    forward::flush_queue();
}

/// Waits briefly for pending messages to reach the application's logger. Call this before the
/// process may exit.
pub fn settle() {
    tachometer_support::worker::wait_for_log_threads();
}
