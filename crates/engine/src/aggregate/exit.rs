//! Stops the engines that are still running when the process ends, and lets their subscribers
//! deliver the final snapshot.
//!
//! A process ends through `exit`, which also follows a return from `main`, or through the `abort`
//! that follows a panic. Both come after all panic hooks, so whatever those record is included.
//!
//! The thread that ends the process may hold any lock, may be one of ours, and may have lost its
//! thread-locals. It therefore only wakes the thread `tachometer-exit`, and waits for a limited
//! time. That thread stands by for as long as there are entries, because it may be impossible to
//! start later: an `abort` is seen by a signal handler, which must not allocate, and a process may end
//! because it has run out of threads.
//!
//! The atomics hold process IDs, so what a forked child inherits does not apply to it. They are
//! relaxed, because they publish nothing: locks protect the rest.

use super::core::Core;
use super::subscribe::{Subscriber, Subscribers};
use crate::logging::{Level, flush_queue, log_message, wait_for_logger};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering::Relaxed};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::sync::{Arc, Weak};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};
use std::{panic, process};
use tachometer_kernel::ending::{HAS_ABORT_HOOK, at_exit, before_abort};
use tachometer_kernel::{locks, spawn_thread};
use tachometer_support::sync::{ForkLock, Mutex};

/// The time that the end of the process allows for the final snapshot and for log messages, beyond
/// the timeouts of the subscribers.
const EXIT_GRACE: Duration = Duration::from_millis(500);

/// How often `tachometer-exit` checks whether it is still needed.
const STANDBY_INTERVAL: Duration = Duration::from_secs(1);

/// A subscriber that has something to deliver when the process ends.
struct Entry {
    core: Weak<Core>,
    subscriber: Weak<dyn Subscriber>,
    timeout: Duration,
    fork_generation: u64,
}

impl Entry {
    fn is_live(&self) -> bool {
        self.subscriber.strong_count() > 0 && self.fork_generation == locks::forks()
    }
}

/// The entries, oldest first.
static ENTRIES: ForkLock<Vec<Entry>> = ForkLock::new(Vec::new());
/// The longest timeout of the entries, in milliseconds, for a thread that cannot lock them.
static LONGEST_TIMEOUT_MS: AtomicU64 = AtomicU64::new(0);
/// The process that added the latest entry.
static OWNER: AtomicU32 = AtomicU32::new(0);
/// The process in which `tachometer-exit` has been started, and has not finished.
static STANDING_BY: AtomicU32 = AtomicU32::new(0);
/// The process that has begun to end.
static ENDING: AtomicU32 = AtomicU32::new(0);
/// The handle with which `tachometer-exit` is woken.
static EXIT_THREAD: Mutex<Option<Thread>> = Mutex::new(None);

/// See [`EngineHandle::finish_at_exit`](super::handle::EngineHandle::finish_at_exit).
pub(super) fn register(core: Weak<Core>, subscriber: Weak<dyn Subscriber>, timeout: Duration) {
    let mut entries = ENTRIES.lock();
    entries.retain(Entry::is_live);
    entries.push(Entry { core, subscriber, timeout, fork_generation: locks::forks() });
    let longest_ms = u64::try_from(longest_timeout(&entries).as_millis()).unwrap_or(u64::MAX);
    LONGEST_TIMEOUT_MS.store(longest_ms, Relaxed);
    drop(entries);
    OWNER.store(process::id(), Relaxed);
    install_hooks();
    start_exit_thread();
}

/// Removes the entries of an engine that was shut down, so that the process does not wait twice for
/// the same server.
pub(super) fn forget(core: &Arc<Core>) {
    ENTRIES.lock().retain(|entry| !std::ptr::eq(entry.core.as_ptr(), Arc::as_ptr(core)));
}

fn longest_timeout(entries: &[Entry]) -> Duration {
    entries.iter().map(|entry| entry.timeout).max().unwrap_or_default()
}

fn install_hooks() {
    static HAS_HOOKS: AtomicBool = AtomicBool::new(false);

    extern "C" fn on_exit() {
        // A panic that left this function would turn the exit into an abort.
        let _ = panic::catch_unwind(|| {
            start_exit_thread();
            finish_and_wait();
        });
    }

    if HAS_HOOKS.swap(true, Relaxed) {
        return;
    }
    at_exit(on_exit);
    // Any other abort, such as that of a corrupt heap or a watchdog, must not be delayed.
    before_abort(|| {
        if thread::panicking() {
            finish_and_wait();
        }
    });
    // A thread that is panicking cannot change the hook.
    if cfg!(panic = "abort") && !HAS_ABORT_HOOK && !thread::panicking() {
        let previous_hook = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            previous_hook(info);
            finish_and_wait();
        }));
    }
}

/// Starts `tachometer-exit` if there is something to deliver, and it is not running.
fn start_exit_thread() {
    let this_process = process::id();
    // The calling thread may itself hold the lock.
    let has_entries = || ENTRIES.try_lock().is_none_or(|all| all.iter().any(Entry::is_live));
    if OWNER.load(Relaxed) != this_process
        || !has_entries()
        || STANDING_BY.swap(this_process, Relaxed) == this_process
    {
        return;
    }
    let run = move || {
        *EXIT_THREAD.lock() = Some(thread::current());
        while ENDING.load(Relaxed) != this_process {
            let entries = ENTRIES.lock();
            if !entries.iter().any(Entry::is_live) {
                // The lock is still held, so whoever adds the next entry starts another thread.
                return STANDING_BY.store(0, Relaxed);
            }
            drop(entries);
            thread::park_timeout(STANDBY_INTERVAL);
        }
        finish_all();
        STANDING_BY.store(0, Relaxed);
    };
    if spawn_thread("tachometer-exit", run).is_err() {
        STANDING_BY.store(0, Relaxed);
    }
}

/// Wakes `tachometer-exit`, if it is running, and waits for it. This is async-signal-safe.
fn finish_and_wait() {
    let this_process = process::id();
    // The other thread has a shorter limit, but it can block, for example in the allocator.
    let timeout = Duration::from_millis(LONGEST_TIMEOUT_MS.load(Relaxed)) + 2 * EXIT_GRACE;
    let started = Instant::now();
    while STANDING_BY.load(Relaxed) == this_process && started.elapsed() < timeout {
        ENDING.store(this_process, Relaxed);
        if let Some(Some(exit_thread)) = EXIT_THREAD.try_lock().as_deref() {
            exit_thread.unpark();
        }
        thread::sleep(Duration::from_millis(1));
    }
}

/// Finishes each engine on a thread of its own if one can be started, and waits for a limited time.
fn finish_all() {
    let mut entries = std::mem::take(&mut *ENTRIES.lock());
    entries.retain(Entry::is_live);
    let timeout = longest_timeout(&entries);
    // Nothing is sent. The wait below ends when all threads have dropped their senders.
    let (running, all_ended) = channel::<()>();
    while let Some(core) = entries.first().map(|entry| entry.core.clone()) {
        let of_engine: Arc<[Entry]> =
            entries.extract_if(.., |entry| entry.core.ptr_eq(&core)).collect();
        let running = running.clone();
        let finish = move || {
            finish_engine(&core, &of_engine);
            drop(running);
        };
        if spawn_thread("tachometer-finish", finish.clone()).is_err() {
            finish();
        }
    }
    drop(running);
    if all_ended.recv_timeout(timeout.saturating_add(EXIT_GRACE)) == Err(RecvTimeoutError::Timeout)
    {
        let message = format!(
            "the process ends without delivering or storing its last metrics, because that took \
             longer than {timeout:?}"
        );
        log_message(Level::Warn, message);
    }
    flush_queue();
    wait_for_logger();
}

fn finish_engine(core: &Weak<Core>, entries: &[Entry]) {
    let subscribers = Subscribers::default();
    for entry in entries {
        if let Some(subscriber) = entry.subscriber.upgrade() {
            subscriber.before_exit();
        }
        subscribers.add(entry.subscriber.clone());
    }
    // An engine that was dropped has already published its final snapshot.
    if let Some(core) = core.upgrade() {
        core.finish();
    }
    // A subscriber that uses up its timeout must still have time to report what it has lost.
    let timeout = longest_timeout(entries);
    subscribers.finish_and_wait(timeout, timeout.saturating_add(EXIT_GRACE));
}
