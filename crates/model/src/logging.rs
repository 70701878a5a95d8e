//! Logs messages for operators to the application's logger, or to standard error if there is none.
//!
//! The application's logger is called from a dedicated thread, so the logger may itself record
//! metrics and take snapshots. Control characters in messages are escaped.

pub mod escape;
#[cfg(any(feature = "log", feature = "tracing"))]
mod forward;

use std::fmt::Display;
use std::io::Write as _;
use std::sync::atomic::{AtomicBool, Ordering};
use tachometer_kernel::sync::reentrancy::Busy;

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

/// Logs `message` as one line. This is safe to call while updating a metric or holding a lock.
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

/// Logs a warning and sets `logged`, unless that flag is already set. This is safe to call while
/// updating a metric.
pub fn warn_once(logged: &AtomicBool, message: impl Display) {
    // Both accesses are `Relaxed`, because the flag publishes no other data. Logging allocates, and
    // the allocator may record metrics, which could call this function again. `Busy::begin` returns
    // `None` in such a nested call.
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
/// without threads. The caller must not be updating a metric or holding a lock.
pub fn flush_queue() {
    #[cfg(any(feature = "log", feature = "tracing"))]
    forward::flush_queue();
}

/// Waits briefly for pending messages to reach the application's logger. Call this before the
/// process may exit.
pub fn wait_for_logger() {
    tachometer_support::worker::wait_for_log_threads();
}
