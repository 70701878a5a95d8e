//! Sockets that a forked child does not keep.
//!
//! The child has no thread that serves them. If it kept them open after the parent has exited, as a
//! daemon's parent does, clients would wait in vain, and the child could not bind the address.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tachometer_engine::runtime::{ResetInChild, reset_in_children};
use tachometer_support::sync::ForkLock;

/// How long a forked child waits for its parent to release an address, and how often it tries.
const PARENT_EXIT_TIMEOUT: Duration = Duration::from_secs(2);
const BIND_INTERVAL: Duration = Duration::from_millis(10);

/// Whether this process was forked from one with a listener. Relaxed: it is set while the child has
/// one thread.
static PARENT_LISTENED: AtomicBool = AtomicBool::new(false);

/// A non-blocking socket that is closed in a forked child before `fork` returns.
pub(crate) struct Uninherited<S>(Arc<Slot<S>>);

struct Slot<S>(ForkLock<Option<S>>);

impl<S: Send + 'static> ResetInChild for Slot<S> {
    fn reset_in_child(&self) {
        // Dropping a socket only closes its descriptor, which does not affect the parent.
        if self.0.lock().take().is_some() {
            PARENT_LISTENED.store(true, Ordering::Relaxed);
        }
    }
}

impl<S: Send + 'static> Uninherited<S> {
    pub(crate) fn new(socket: S) -> Self {
        let slot = Arc::new(Slot(ForkLock::new(Some(socket))));
        reset_in_children(&slot);
        Uninherited(slot)
    }

    /// Calls `operation`, which must not block, because `fork` waits for it.
    pub(crate) fn with<T>(&self, operation: impl FnOnce(&mut S) -> io::Result<T>) -> io::Result<T> {
        self.0.0.lock().as_mut().map_or_else(|| Err(ErrorKind::NotConnected.into()), operation)
    }
}

impl<S> Drop for Uninherited<S> {
    fn drop(&mut self) {
        // Close the socket under the lock, because a child cannot find a slot that is being dropped.
        *self.0.0.lock() = None;
    }
}

/// Calls `bind`. In the child of a process with a listener, retries for a while if the address is in
/// use, because a daemon's child can get here before its parent has exited.
pub(crate) fn bind_after_parent<T>(mut bind: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let started = Instant::now();
    let may_retry =
        || PARENT_LISTENED.load(Ordering::Relaxed) && started.elapsed() < PARENT_EXIT_TIMEOUT;
    loop {
        match bind() {
            Err(error) if error.kind() == ErrorKind::AddrInUse && may_retry() => {
                std::thread::sleep(BIND_INTERVAL);
            }
            result => return result,
        }
    }
}
