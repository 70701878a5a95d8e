//! Lets a recording thread tell the aggregator that its journal of histogram values needs
//! attention: it has reached pages that are not resident, or is half full.
//!
//! Without this, the aggregator would have to choose between waking often in an idle process and
//! noticing a burst too late. The bell also rings while nobody listens, so that an aggregator that
//! is still starting hears it when it first sleeps.
//!
//! The bell is only a hint. If a ring is lost, the thread takes page faults or overflows into
//! buckets, as it does without an aggregator. So all accesses are relaxed, and nothing ever waits
//! for the mutex, which makes it safe in a signal handler and in a forked child.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

/// Whether the standard library's mutexes and condition variables are futexes, whose wake-ups
/// neither lock nor allocate. Elsewhere the aggregator hears the bell when it next wakes.
const CAN_WAKE: bool = cfg!(any(target_os = "linux", target_os = "android", windows));

static HAS_RUNG: AtomicBool = AtomicBool::new(false);
static LISTENER: Mutex<Option<Arc<dyn Fn() + Send + Sync>>> = Mutex::new(None);

/// Makes the bell call `wake`, in place of any earlier listener. `wake` runs inside an update, so
/// it must not lock, allocate or panic.
pub fn listen(wake: &Arc<dyn Fn() + Send + Sync>) {
    if CAN_WAKE && let Ok(mut listener) = LISTENER.try_lock() {
        *listener = Some(wake.clone());
    }
}

/// Whether a thread has rung since the last [`reset`].
pub fn has_rung() -> bool {
    HAS_RUNG.load(Ordering::Relaxed)
}

/// Lets the next ring call the listener.
pub fn reset() {
    HAS_RUNG.store(false, Ordering::Relaxed);
}

/// Calls the listener, unless the bell has rung since the last [`reset`].
pub(crate) fn ring() {
    let is_first = !has_rung() && !HAS_RUNG.swap(true, Ordering::Relaxed);
    if CAN_WAKE
        && is_first
        && let Ok(listener) = LISTENER.try_lock()
        && let Some(wake) = &*listener
    {
        wake();
    }
}
