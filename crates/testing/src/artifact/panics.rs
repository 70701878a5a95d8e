//! Writes panic messages to the artifacts (the report files of test runs) before a panic can end
//! the process.
//!
//! The first artifact installs a process-wide panic hook, which also calls the previous hook. The
//! hook acquires locks with a timeout, because the panicking thread may already hold those locks.

use super::run::LiveRun;
use std::panic::{self, PanicHookInfo};
use std::sync::{Arc, Once, Weak};
use std::time::{Duration, Instant};
use tachometer_support::sync::{Mutex, MutexGuard};

/// How long the hook waits for a lock, which another thread may hold while it writes a file.
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);

/// The runs that are notified of panics.
static RUNS: Mutex<Vec<Weak<LiveRun>>> = Mutex::new(Vec::new());
static HOOK: Once = Once::new();

/// Reports panics to `run` for as long as the run exists.
pub(super) fn register(run: &Arc<LiveRun>) {
    HOOK.call_once(|| {
        let previous_hook = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            report(info);
            previous_hook(info);
        }));
    });
    let mut runs = RUNS.lock();
    runs.retain(|run| run.strong_count() > 0);
    runs.push(Arc::downgrade(run));
}

/// Passes a panic's message, thread and location to every registered run.
fn report(info: &PanicHookInfo<'_>) {
    let payload = info.payload();
    let message = payload.downcast_ref::<&str>().copied();
    let message = message.or_else(|| payload.downcast_ref::<String>().map(String::as_str));
    let message = message.unwrap_or("a panic without a message");
    let thread = std::thread::current();
    let location = info.location().map_or(String::new(), |at| format!(", at {at}"));
    let text =
        format!("{message} (thread {}{location})", thread.name().unwrap_or("without a name"));
    let Some(runs) = lock_with_timeout(&RUNS).map(|runs| runs.clone()) else { return };
    for run in runs.iter().filter_map(Weak::upgrade) {
        run.record_panic(thread.id(), &text);
    }
}

/// Locks the mutex, or returns `None` after [`LOCK_TIMEOUT`].
pub(super) fn lock_with_timeout<T>(mutex: &Mutex<T>) -> Option<MutexGuard<'_, T>> {
    let started = Instant::now();
    loop {
        match mutex.try_lock() {
            Some(guard) => return Some(guard),
            None if started.elapsed() > LOCK_TIMEOUT => return None,
            None => std::thread::sleep(Duration::from_millis(1)),
        }
    }
}
