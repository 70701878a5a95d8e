//! Sockets and locked files that a forked child does not keep.
//!
//! The child has no thread that uses them. If it kept them open after the parent has exited, as a
//! daemon's parent does, clients would wait in vain, and the child could neither bind the address nor
//! lock the file itself.

use crate::sync::ForkLock;
use std::fmt;
use std::io::{self, ErrorKind, Read, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tachometer_kernel::sync::forking::{ResetInChild, reset_in_children};

/// How long a forked child waits for its parent to release something, and how often it tries.
const PARENT_EXIT_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// Whether this process has closed something of its parent's. Relaxed: it is set while the child has
/// one thread.
static HAS_CLOSED_ANY: AtomicBool = AtomicBool::new(false);

/// A non-blocking socket or a file that is dropped in a forked child before `fork` returns. Dropping
/// it there must only close its descriptor, which does not affect the parent.
pub struct Uninherited<S>(Arc<Slot<S>>);

struct Slot<S>(ForkLock<Option<S>>);

impl<S: Send + 'static> ResetInChild for Slot<S> {
    fn reset_in_child(&self) {
        if self.0.lock().take().is_some() {
            HAS_CLOSED_ANY.store(true, Ordering::Relaxed);
        }
    }
}

impl<S: Send + 'static> Uninherited<S> {
    /// Takes ownership of `inner`.
    pub fn new(inner: S) -> Self {
        let slot = Arc::new(Slot(ForkLock::new(Some(inner))));
        reset_in_children(&slot);
        Uninherited(slot)
    }

    /// Calls `operation`, which must not block, because `fork` waits for it. Fails in a forked child.
    pub fn with<T>(&self, operation: impl FnOnce(&mut S) -> io::Result<T>) -> io::Result<T> {
        self.0.0.lock().as_mut().map_or_else(|| Err(ErrorKind::NotConnected.into()), operation)
    }
}

impl<S> Drop for Uninherited<S> {
    fn drop(&mut self) {
        // Close it under the lock, because a child cannot find a slot that is being dropped.
        *self.0.0.lock() = None;
    }
}

impl<S: Read + Send + 'static> Read for Uninherited<S> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.with(|stream| stream.read(buffer))
    }
}

impl<S: Write + Send + 'static> Write for Uninherited<S> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.with(|stream| stream.write(bytes))
    }

    fn write_vectored(&mut self, slices: &[io::IoSlice<'_>]) -> io::Result<usize> {
        self.with(|stream| stream.write_vectored(slices))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.with(Write::flush)
    }
}

impl<S> fmt::Debug for Uninherited<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Uninherited").finish_non_exhaustive()
    }
}

/// Calls `acquire`, which binds an address or locks a file. A forked child retries for a while if that
/// is taken, because a daemon's child can get here before its parent has exited.
pub fn after_parent<T>(mut acquire: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let started = Instant::now();
    let may_retry = |error: &io::Error| {
        matches!(error.kind(), ErrorKind::AddrInUse | ErrorKind::WouldBlock)
            && HAS_CLOSED_ANY.load(Ordering::Relaxed)
            && started.elapsed() < PARENT_EXIT_TIMEOUT
    };
    loop {
        match acquire() {
            Err(error) if may_retry(&error) => std::thread::sleep(RETRY_INTERVAL),
            result => return result,
        }
    }
}
