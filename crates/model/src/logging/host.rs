//! Forwards messages to the application's `tracing` subscriber, or otherwise to its `log` logger.
//!
//! The logger may record metrics, take a snapshot, block or panic. The caller may be inside an
//! update or hold a lock, including the logger's. Each message is therefore logged on a new thread.
//! Messages are rare: there is one for each cause. Where threads cannot be started, they are queued
//! until the application refreshes or stops an engine.

use super::{Level, to_standard_error};
use tachometer_kernel::HAS_THREADS;
use tachometer_support::sync::Mutex;
use tachometer_support::worker::spawn_log_thread;

/// The most messages that are queued. Further ones go to standard error.
const MAX_QUEUED: usize = 256;

static QUEUE: Mutex<Vec<(Level, String)>> = Mutex::new(Vec::new());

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

/// Passes `line` to the logger on a new thread, or queues it if there are no threads.
pub(super) fn hand_over(level: Level, line: String) {
    if !HAS_THREADS {
        let mut queue = QUEUE.lock();
        if queue.len() < MAX_QUEUED {
            return queue.push((level, line));
        }
        return to_standard_error(&line);
    }
    let copy = line.clone();
    if spawn_log_thread(move || say(level, &line)).is_err() {
        to_standard_error(&copy);
    }
}

/// Passes the queued messages to the logger on the calling thread.
pub(super) fn flush_queue() {
    if !HAS_THREADS {
        let queued = std::mem::take(&mut *QUEUE.lock());
        for (level, line) in queued {
            say(level, &line);
        }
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
