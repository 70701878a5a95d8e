//! Writes a snapshot at a panic, which shows the process as it was before unwinding took it apart.
//! What the application's own hook records is in the next snapshot, which the engine takes even if
//! the process ends.
//!
//! The first history with a directory installs a process-wide panic hook, which also calls the
//! previous hook. The panicking thread may be in the middle of an update, or hold a lock that a
//! snapshot needs. Another thread therefore takes the snapshot, and the hook waits for at most
//! [`WRITE_TIMEOUT`]. A program that catches panics takes at most one extra snapshot per second.

use crate::SharedStore;
use std::panic;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::sync::{Arc, Once, Weak};
use std::time::{Duration, Instant};
use tachometer_engine::runtime::{EngineHandle, spawn_thread};
use tachometer_support::sync::Mutex;

/// The longest that a panicking thread waits.
const WRITE_TIMEOUT: Duration = Duration::from_millis(250);
/// The minimum time between two snapshots caused by panics.
const MIN_INTERVAL: Duration = Duration::from_secs(1);

/// An engine, and the history that stores its snapshots.
type Registration = (EngineHandle, Weak<SharedStore>);

static REGISTRATIONS: Mutex<Vec<Registration>> = Mutex::new(Vec::new());
/// The hook cannot use a counter, because the panicking thread may be in the middle of an update.
/// Relaxed: the thread that takes the hook's snapshot is spawned after the increment.
static PANICS: AtomicU64 = AtomicU64::new(0);

/// Returns the number of panics since the hook was installed.
pub(crate) fn panic_count() -> u64 {
    PANICS.load(Ordering::Relaxed)
}

/// Registers `history` to receive a snapshot of `engine` on panic.
pub(crate) fn watch(engine: EngineHandle, history: &Arc<SharedStore>) {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous_hook = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            PANICS.fetch_add(1, Ordering::Relaxed);
            write_snapshots();
            previous_hook(info);
        }));
    });

    let mut registrations = REGISTRATIONS.lock();
    registrations.retain(|(_, history)| history.strong_count() > 0);
    registrations.push((engine, Arc::downgrade(history)));
}

/// Takes a snapshot of each registered engine on another thread, and waits briefly until the
/// snapshots are written.
fn write_snapshots() {
    static LAST_WRITE: Mutex<Option<Instant>> = Mutex::new(None);
    let Some(registrations) = REGISTRATIONS.try_lock().map(|registrations| registrations.clone())
    else {
        return;
    };
    // If another thread holds the lock, that thread writes the snapshot.
    let Some(mut last) = LAST_WRITE.try_lock() else { return };
    if last.is_some_and(|last| last.elapsed() < MIN_INTERVAL) {
        return;
    }
    *last = Some(Instant::now());
    drop(last);

    // Nothing is sent. The wait below ends when the writer drops the sender.
    let (done_sender, done_receiver) = mpsc::channel::<()>();
    let writer = move || {
        for (engine, history) in registrations {
            let Some(history) = history.upgrade() else { continue };
            engine.refresh();
            if let Some(log) = history.log.get() {
                // `false`: wait for the write, but not for a sync to disk.
                log.queue.wait_until_written(false, WRITE_TIMEOUT);
            }
        }
        drop(done_sender);
    };
    if spawn_thread("tachometer-panic", writer).is_ok() {
        let _ = done_receiver.recv_timeout(WRITE_TIMEOUT);
    }
}
