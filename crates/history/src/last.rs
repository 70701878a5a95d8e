//! A panic's last generation: what threads recorded since the last one reaches the disk before a panic can end the process.
//!
//! The first history with a directory installs a panic hook for the process, which also calls the previous one. The thread that
//! panics may be inside a record, or hold a lock that a generation needs. So another thread makes it, and the hook waits for that no
//! longer than [`PATIENCE`]. A program that catches panics has one generation more a second at most.

use crate::SharedStore;
use std::panic;
use std::sync::mpsc;
use std::sync::{Arc, Mutex, Once, PoisonError, TryLockError, Weak};
use std::thread;
use std::time::{Duration, Instant};
use tachometer_engine::runtime::EngineHandle;

/// How long a thread that panics waits.
const PATIENCE: Duration = Duration::from_millis(250);
/// How long the next panic does without.
const PAUSE: Duration = Duration::from_secs(1);

type Kept = (EngineHandle, Weak<SharedStore>);

static KEPT: Mutex<Vec<Kept>> = Mutex::new(Vec::new());

/// Has a panic write the last generation of `engine` to this history.
pub(crate) fn watch(engine: EngineHandle, history: &Arc<SharedStore>) {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let before = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            write();
            before(info);
        }));
    });
    let mut kept = KEPT.lock().unwrap_or_else(PoisonError::into_inner);
    kept.retain(|(_, history)| history.strong_count() > 0);
    kept.push((engine, Arc::downgrade(history)));
}

fn write() {
    static LAST: Mutex<Option<Instant>> = Mutex::new(None);
    let kept = match KEPT.try_lock() {
        Ok(kept) => kept.clone(),
        Err(TryLockError::Poisoned(kept)) => kept.into_inner().clone(),
        Err(TryLockError::WouldBlock) => return,
    };
    // Whoever else has it writes.
    let Ok(mut last) = LAST.try_lock() else { return };
    if last.is_some_and(|last| last.elapsed() < PAUSE) {
        return;
    }
    *last = Some(Instant::now());
    drop(last);
    let (done, is_done) = mpsc::channel::<()>();
    let writer = move || {
        for (engine, history) in kept {
            let Some(history) = history.upgrade() else { continue };
            engine.refresh();
            if let Some(log) = history.log.get() {
                log.queue.wait(false, PATIENCE);
            }
        }
        drop(done);
    };
    if thread::Builder::new().name("tachometer-panic".to_owned()).spawn(writer).is_ok() {
        let _ = is_done.recv_timeout(PATIENCE);
    }
}
