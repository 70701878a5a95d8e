//! Forwards messages to the application's `tracing` subscriber, or otherwise to its `log` logger.
//!
//! The logger may record metrics, take a snapshot, block or panic. The code that emits a message
//! may be updating a metric or holding a lock, even the logger's own lock. Each message is
//! therefore logged on a new thread. That is affordable, because each problem is logged only once.
//! On platforms without threads, messages are queued until the application refreshes or stops an
//! engine.

use super::{Level, write_to_stderr};
use tachometer_kernel::HAS_THREADS;
use tachometer_support::sync::Mutex;
use tachometer_support::worker::spawn_log_thread;

/// The maximum number of queued messages. Further ones go to standard error.
const MAX_QUEUED: usize = 256;

static QUEUE: Mutex<Vec<(Level, String)>> = Mutex::new(Vec::new());

/// Returns `true` if the application appears to have a logger. The check runs no application code.
pub(super) fn has_logger() -> bool {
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
pub(super) fn send_to_logger(level: Level, line: String) {
    if !HAS_THREADS {
        let mut queue = QUEUE.lock();
        if queue.len() < MAX_QUEUED {
            return queue.push((level, line));
        }
        return write_to_stderr(&line);
    }
    let copy = line.clone();
    if spawn_log_thread(move || log_line(level, &line)).is_err() {
        write_to_stderr(&copy);
    }
}

/// Passes the queued messages to the logger on the calling thread.
pub(super) fn flush_queue() {
    if !HAS_THREADS {
        let queued = std::mem::take(&mut *QUEUE.lock());
        for (level, line) in queued {
            log_line(level, &line);
        }
    }
}

fn log_line(level: Level, line: &str) {
    #[cfg(feature = "tracing")]
    if tracing::dispatcher::get_default(|current| {
        !current.is::<tracing::subscriber::NoSubscriber>()
    }) {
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
    write_to_stderr(line);
}
