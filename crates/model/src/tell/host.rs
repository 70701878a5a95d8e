//! Forwards messages to the application's `tracing` subscriber, or otherwise to its `log` logger.
//!
//! The logger may record metrics, take a snapshot, block or panic. The caller may be inside an
//! update or hold a lock, including the logger's. Each message is therefore logged on a new thread.
//! Messages are rare: there is one for each cause.

use super::{Level, to_standard_error};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};
use tachometer_kernel::spawn_thread;

/// How long an exiting thread waits for its messages, which would be lost if the process exited.
const PATIENCE: Duration = Duration::from_millis(100);

/// The number of messages that the logger has not received yet.
static UNDERWAY: AtomicUsize = AtomicUsize::new(0);

/// A pending message, counted in `UNDERWAY` until it is dropped.
struct Underway(String);

impl Drop for Underway {
    fn drop(&mut self) {
        // Release: pairs with the acquire in `settle`, which then sees the message as logged.
        UNDERWAY.fetch_sub(1, Ordering::Release);
    }
}

/// Returns `true` if a logger may be installed. This calls no application code.
pub(super) fn listens() -> bool {
    #[cfg(feature = "tracing")]
    if tracing::dispatcher::has_been_set() {
        return true;
    }
    #[cfg(feature = "log")]
    if log::max_level() != log::LevelFilter::Off {
        return true;
    }
    false
}

/// Passes `line` to the logger on a new thread.
pub(super) fn hand_over(level: Level, line: String) {
    // Relaxed: only `settle` waits for it, after the caller has ended.
    UNDERWAY.fetch_add(1, Ordering::Relaxed);
    let (copy, underway) = (line.clone(), Underway(line));
    if spawn_thread("tachometer-log", move || say(level, &underway.0)).is_err() {
        to_standard_error(&copy);
    }
}

/// Waits until all pending messages are logged, for at most `PATIENCE`.
pub(super) fn settle() {
    let end = Instant::now() + PATIENCE;
    // Acquire: pairs with the release in `Underway::drop`.
    while UNDERWAY.load(Ordering::Acquire) > 0 && Instant::now() < end {
        sleep(Duration::from_millis(1));
    }
}

fn say(level: Level, line: &str) {
    #[cfg(feature = "tracing")]
    if tracing::dispatcher::get_default(|now| !now.is::<tracing::subscriber::NoSubscriber>()) {
        return match level {
            Level::Error => tracing::error!(target: "tachometer", "{line}"),
            Level::Warn => tracing::warn!(target: "tachometer", "{line}"),
            Level::Info => tracing::info!(target: "tachometer", "{line}"),
        };
    }
    #[cfg(feature = "log")]
    if log::max_level() != log::LevelFilter::Off {
        let level = match level {
            Level::Error => log::Level::Error,
            Level::Warn => log::Level::Warn,
            Level::Info => log::Level::Info,
        };
        return log::log!(target: "tachometer", level, "{line}");
    }
    to_standard_error(line);
}
