//! Background threads: each has a name and an owner that stops and joins it.
//!
//! A forked child has only the thread that forked. Joining any other thread would block forever,
//! and so may taking a lock that one of them held. An [`OwnThread`] records the process that
//! started it, and does nothing in a child.

use crate::Error;
use crate::logging::settle;
use std::mem;
use std::sync::{Mutex, PoisonError};
use std::thread::{self, JoinHandle, ThreadId};
use tachometer_kernel::{locks, spawn_thread};

/// A thread that its owner stops and joins. Dropping it without [`OwnThread::stop`] detaches the
/// thread.
#[derive(Debug)]
pub struct OwnThread<T = ()> {
    handle: Mutex<Option<JoinHandle<T>>>,
    id: Option<ThreadId>,
    /// The fork generation of the process that started the thread.
    fork_generation: u64,
}

impl<T> OwnThread<T> {
    /// Starts a thread. `attempt` describes the operation in the error message, such as "start the
    /// thread that …".
    pub fn spawn(
        name: &str,
        attempt: impl Into<String>,
        run: impl FnOnce() -> T + Send + 'static,
    ) -> Result<Self, Error>
    where
        T: Send + 'static,
    {
        let spawned = spawn_thread(name, run);
        let handle = spawned.map_err(|error| Error::Io {
            attempt: attempt.into(),
            kind: error.kind(),
            reason: format!("{error}; raise the limit on threads (ulimit -u)"),
        })?;
        let id = Some(handle.thread().id());
        Ok(OwnThread { handle: Mutex::new(Some(handle)), id, fork_generation: locks::forks() })
    }

    /// Returns a placeholder without a thread, for an owner that does its work on the calling
    /// thread.
    pub fn none() -> Self {
        OwnThread { handle: Mutex::new(None), id: None, fork_generation: locks::forks() }
    }

    /// Whether there is no thread.
    pub fn is_none(&self) -> bool {
        self.id.is_none()
    }

    /// Whether this process is a forked child of the one that started the thread.
    pub fn is_foreign(&self) -> bool {
        self.fork_generation != locks::forks()
    }

    /// Whether the caller runs on the thread, as a callback does.
    pub fn is_current(&self) -> bool {
        self.id == Some(thread::current().id())
    }

    /// Returns `true` if the thread has exited or was never started.
    pub fn is_finished(&self) -> bool {
        let handle = self.handle.lock().unwrap_or_else(PoisonError::into_inner);
        handle.as_ref().is_none_or(JoinHandle::is_finished)
    }

    /// Signals the thread to exit by calling `signal`, then [joins](OwnThread::join) it. Does
    /// neither in a forked child.
    pub fn stop(&self, signal: impl FnOnce()) -> Option<T> {
        if self.is_foreign() {
            return None;
        }
        signal();
        self.join()
    }

    /// Waits for the thread to exit. The first caller gets its result, unless it panicked.
    ///
    /// Returns at once on the thread itself, and in a forked child.
    pub fn join(&self) -> Option<T> {
        if self.is_foreign() || self.is_current() {
            return None;
        }
        // Hold the lock while joining, so that a second caller also waits for the exit.
        let mut handle = self.handle.lock().unwrap_or_else(PoisonError::into_inner);
        // The panic hook has already reported any panic.
        let result = handle.take()?.join().ok();
        drop(handle);
        settle();
        result
    }
}

impl<T> Drop for OwnThread<T> {
    fn drop(&mut self) {
        if self.is_foreign() {
            // Detaching would touch a thread that does not exist here.
            mem::forget(self.handle.get_mut().unwrap_or_else(PoisonError::into_inner).take());
        }
    }
}
