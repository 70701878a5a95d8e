//! The host's logger: a subscriber of `tracing` if there is one, else that of `log`.
//!
//! It is code of others, which may count with tachometer, take a snapshot, wait or panic; and whoever tells something may be inside
//! a record or have a lock, the logger's own too. So each line goes there on a thread of its own. There are few: one for a cause.

use super::{Level, to_standard_error};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::{Builder, sleep};
use std::time::{Duration, Instant};

/// How long the end of one of our threads waits for what it told: else the end of the process could come first.
const PATIENCE: Duration = Duration::from_millis(100);

/// Lines that the logger has not taken yet.
static UNDERWAY: AtomicUsize = AtomicUsize::new(0);

/// One of them.
struct Underway(String);

impl Drop for Underway {
    fn drop(&mut self) {
        // Release, partner `settle`: the line was taken before.
        UNDERWAY.fetch_sub(1, Ordering::Release);
    }
}

/// Whether there may be a logger. Calls nothing of the host's.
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

/// Has the logger say it.
pub(super) fn hand_over(level: Level, line: String) {
    // Relaxed: only `settle` waits for it, after the caller has ended.
    UNDERWAY.fetch_add(1, Ordering::Relaxed);
    let (copy, underway) = (line.clone(), Underway(line));
    let thread = Builder::new().name("tachometer-log".to_owned());
    if thread.spawn(move || say(level, &underway.0)).is_err() {
        to_standard_error(&copy);
    }
}

/// Waits until the logger has what was told, but not for long.
pub(super) fn settle() {
    let end = Instant::now() + PATIENCE;
    // Acquire, partner the end of `Underway`.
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
