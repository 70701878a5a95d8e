//! Background threads, and the state through which they are woken and stopped.
//!
//! A forked child has only the thread that forked. Joining any other thread would block forever,
//! and so would taking a lock that another thread held at the fork. A [`Worker`] therefore records
//! the process that started it, and does nothing in a child.

use crate::sync::{Condvar, Mutex, MutexGuard};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::{self, JoinHandle, ThreadId};
use std::time::{Duration, Instant};
use std::{io, mem};
use tachometer_kernel::{locks::forks, spawn_thread};

/// The state that a worker shares with other threads, any of which can wait for it to change.
/// Clones refer to the same state.
#[derive(Debug, Default)]
pub struct Mailbox<S = ()>(Arc<Inner<S>>);

/// The contents of a [`Mailbox`].
///
/// After setting `is_stopping` or `has_exited`, a thread locks `state` before it wakes the waiters.
/// A waiter checks these flags under that lock, so it cannot miss the change.
#[derive(Debug, Default)]
struct Inner<S> {
    state: Mutex<S>,
    changed: Condvar,
    is_stopping: AtomicBool,
    has_exited: AtomicBool,
}

impl<S> Clone for Mailbox<S> {
    fn clone(&self) -> Self {
        Mailbox(self.0.clone())
    }
}

impl<S> Mailbox<S> {
    /// Creates a mailbox that holds `state`.
    pub fn new(state: S) -> Self {
        Mailbox(Arc::new(Inner {
            state: Mutex::new(state),
            changed: Condvar::new(),
            is_stopping: AtomicBool::new(false),
            has_exited: AtomicBool::new(false),
        }))
    }

    /// Locks the state. Call [`wake`](Self::wake) after a change that a thread may be waiting for.
    pub fn lock(&self) -> MutexGuard<'_, S> {
        self.0.state.lock()
    }

    /// Wakes all waiting threads.
    pub fn wake(&self) {
        self.0.changed.notify_all();
    }

    /// Changes the state and wakes all waiting threads.
    pub fn update<R>(&self, change: impl FnOnce(&mut S) -> R) -> R {
        let result = change(&mut self.lock());
        self.wake();
        result
    }

    /// Requests that the worker exit. Returns `false` if that was already requested. The caller
    /// must not hold the lock.
    pub fn stop(&self) -> bool {
        self.set_and_wake(&self.0.is_stopping)
    }

    /// Whether [`stop`](Self::stop) has been called. This does not take the lock.
    pub fn is_stopping(&self) -> bool {
        self.0.is_stopping.load(Ordering::Acquire)
    }

    /// Sets `flag` and wakes all waiting threads. Returns `false` if it was already set.
    fn set_and_wake(&self, flag: &AtomicBool) -> bool {
        let was_set = flag.swap(true, Ordering::AcqRel);
        // `update` takes the lock before it wakes the waiters. See `Inner` for the reason.
        self.update(|_| !was_set)
    }

    /// Blocks until the calling thread is woken or `deadline` passes. May wake spuriously.
    pub fn wait<'a>(
        &self,
        state: MutexGuard<'a, S>,
        deadline: Option<Instant>,
    ) -> MutexGuard<'a, S> {
        match deadline.map(|deadline| deadline.saturating_duration_since(Instant::now())) {
            Some(timeout) => self.wait_timeout(state, timeout),
            None => self.0.changed.wait(state),
        }
    }

    /// Blocks until the calling thread is woken or `timeout` has passed. May wake spuriously.
    pub fn wait_timeout<'a>(
        &self,
        state: MutexGuard<'a, S>,
        timeout: Duration,
    ) -> MutexGuard<'a, S> {
        self.0.changed.wait_timeout(state, timeout)
    }

    /// Blocks while `condition` holds, but not past `deadline`. A stop request does not end the
    /// wait, so other threads can use this to wait for the worker's progress.
    pub fn wait_while<'a>(
        &self,
        mut state: MutexGuard<'a, S>,
        deadline: Option<Instant>,
        mut condition: impl FnMut(&S) -> bool,
    ) -> MutexGuard<'a, S> {
        while condition(&state) && deadline.is_none_or(|deadline| Instant::now() < deadline) {
            state = self.wait(state, deadline);
        }
        state
    }
}

/// Marks a worker as exited when this guard is dropped, which also happens after a panic.
struct ExitGuard<S>(Mailbox<S>);

impl<S> Drop for ExitGuard<S> {
    fn drop(&mut self) {
        let ExitGuard(mailbox) = self;
        mailbox.set_and_wake(&mailbox.0.has_exited);
    }
}

/// The operating system could not start a thread.
#[derive(Debug)]
pub struct SpawnError {
    /// The operation that failed, such as "start the pusher".
    pub attempt: String,
    /// The system's error.
    pub cause: io::Error,
}

/// A named background thread that shares state of type `S` through a [`Mailbox`] and returns a `T`.
/// Asynchronous signals are masked on the thread.
///
/// Dropping a `Worker` detaches the thread without stopping it.
#[derive(Debug)]
pub struct Worker<S = (), T = ()> {
    mailbox: Mailbox<S>,
    handle: Mutex<Option<JoinHandle<T>>>,
    id: Option<ThreadId>,
    /// The process's fork count, `forks()`, when the worker was created. A forked child has a
    /// different count.
    fork_count: u64,
}

impl<S: Send + 'static, T: Send + 'static> Worker<S, T> {
    /// Starts a thread that calls `run` with `mailbox`, which no other worker may use. If the
    /// thread cannot be started, `attempt` becomes [`SpawnError::attempt`].
    pub fn spawn(
        name: &str,
        attempt: impl Into<String>,
        mailbox: Mailbox<S>,
        run: impl FnOnce(&Mailbox<S>) -> T + Send + 'static,
    ) -> Result<Self, SpawnError> {
        let shared = mailbox.clone();
        let spawned = spawn_thread(name, move || {
            let guard = ExitGuard(shared);
            run(&guard.0)
        });
        let handle = spawned.map_err(|cause| SpawnError { attempt: attempt.into(), cause })?;
        let id = Some(handle.thread().id());
        Ok(Worker { mailbox, handle: Mutex::new(Some(handle)), id, fork_count: forks() })
    }
}

impl<S, T> Worker<S, T> {
    /// Returns a worker without a thread, for an owner that does the work on the calling thread.
    pub fn without_thread() -> Self
    where
        S: Default,
    {
        Worker {
            mailbox: Mailbox::default(),
            handle: Mutex::new(None),
            id: None,
            fork_count: forks(),
        }
    }

    /// Returns the mailbox. It must not be locked in a forked child.
    pub fn mailbox(&self) -> &Mailbox<S> {
        &self.mailbox
    }

    /// Whether a thread was started.
    pub fn has_thread(&self) -> bool {
        self.id.is_some()
    }

    /// Whether this process is a forked child of the one that created the worker.
    pub fn is_forked(&self) -> bool {
        self.fork_count != forks()
    }

    /// Whether the caller runs on the worker's thread, for example in a callback from the worker.
    pub fn is_current(&self) -> bool {
        self.id == Some(thread::current().id())
    }

    /// Whether the thread's function has ended, or there is no thread.
    pub fn is_finished(&self) -> bool {
        !self.has_thread() || self.mailbox.0.has_exited.load(Ordering::Acquire)
    }

    /// Requests that the thread exit, and [joins](Self::join) it. Does neither in a forked child.
    pub fn stop(&self) -> Option<T> {
        if !self.is_forked() {
            self.mailbox.stop();
        }
        self.join()
    }

    /// Waits for the thread to exit, and briefly for [its log messages](wait_for_log_threads). The
    /// first caller gets the thread's result, unless the thread panicked.
    ///
    /// Returns at once on the thread itself, and in a forked child.
    pub fn join(&self) -> Option<T> {
        if self.is_forked() || self.is_current() {
            return None;
        }
        // Hold the lock while joining, so that a second caller also waits for the exit.
        let mut handle = self.handle.lock();
        // The panic hook has already reported any panic.
        let result = handle.take()?.join().ok();
        drop(handle);
        wait_for_log_threads();
        result
    }

    /// Waits until the thread's function has ended or `deadline` has passed. This does not join
    /// the thread, because its thread-local destructors could block past the deadline.
    ///
    /// Returns at once on the thread itself, and in a forked child.
    pub fn wait_for_exit(&self, deadline: Instant) {
        if self.is_forked() || self.is_current() {
            return;
        }
        drop(self.mailbox.wait_while(self.mailbox.lock(), Some(deadline), |_| !self.is_finished()));
    }
}

impl<S, T> Drop for Worker<S, T> {
    fn drop(&mut self) {
        if self.is_forked() {
            // Leak the handle. Dropping it would detach a thread that does not exist in the child.
            mem::forget(self.handle.get_mut().take());
        }
    }
}

/// The number of threads from [`spawn_log_thread`] that have not finished.
static LOG_THREADS: AtomicUsize = AtomicUsize::new(0);

/// Decrements `LOG_THREADS` when dropped, even if the thread panics or fails to start.
struct LogThreadGuard;

impl Drop for LogThreadGuard {
    fn drop(&mut self) {
        // Release: pairs with the acquire in `wait_for_log_threads`.
        LOG_THREADS.fetch_sub(1, Ordering::Release);
    }
}

/// Calls `log`, which passes a message to the application's logger, on a detached thread.
pub fn spawn_log_thread(log: impl FnOnce() + Send + 'static) -> io::Result<()> {
    // Relaxed: a thread that waits for this message sees the increment, because it is either the
    // calling thread or a thread that has joined the calling thread.
    LOG_THREADS.fetch_add(1, Ordering::Relaxed);
    let guard = LogThreadGuard;
    let run = move || {
        log();
        drop(guard);
    };
    spawn_thread("tachometer-log", run).map(drop)
}

/// Waits up to 100 ms for pending log messages, which would be lost if the process exited.
pub fn wait_for_log_threads() {
    let is_pending = || LOG_THREADS.load(Ordering::Acquire) > 0;
    if is_pending() {
        let deadline = Instant::now() + Duration::from_millis(100);
        while is_pending() && Instant::now() < deadline {
            thread::sleep(Duration::from_millis(1));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;
    use std::sync::{OnceLock, mpsc};

    fn distant_future() -> Instant {
        Instant::now() + Duration::from_secs(86_400)
    }

    #[test]
    fn a_worker_wakes_for_updates_and_stops_on_request() {
        let run = |mailbox: &Mailbox<Option<u32>>| {
            let mut sum = 0;
            while !mailbox.is_stopping() {
                let is_idle = |slot: &Option<u32>| slot.is_none() && !mailbox.is_stopping();
                sum += mailbox.wait_while(mailbox.lock(), None, is_idle).take().unwrap_or(0);
                mailbox.wake();
            }
            sum
        };
        let worker = Worker::spawn("sum", "start it", Mailbox::default(), run).unwrap();
        let mailbox = worker.mailbox();
        for number in 1..=3 {
            mailbox.update(|slot| *slot = Some(number));
            drop(mailbox.wait_while(mailbox.lock(), None, Option::is_some));
        }
        assert_eq!([worker.stop(), worker.stop()], [Some(6), None]);
        assert!(worker.is_finished() && !mailbox.stop());
    }

    #[test]
    fn joining_from_the_thread_itself_does_not_block() {
        let shared: Arc<OnceLock<Worker<(), _>>> = Arc::default();
        let on_thread = shared.clone();
        let run = move |_: &Mailbox| {
            let worker = on_thread.wait();
            (worker.is_current(), worker.join().is_none())
        };
        let worker = shared
            .get_or_init(|| Worker::spawn("own", "start it", Mailbox::default(), run).unwrap());
        assert!(!worker.is_current());
        assert_eq!([worker.join(), worker.join()], [Some((true, true)), None]);
    }

    #[test]
    fn wait_for_exit_leaves_a_blocked_thread_running() {
        let (release, released) = mpsc::channel();
        let run = move |_: &Mailbox| released.recv().unwrap();
        let worker = Worker::spawn("blocked", "start it", Mailbox::default(), run).unwrap();
        worker.wait_for_exit(Instant::now() + Duration::from_millis(1));
        assert!(!worker.is_finished());
        release.send(7).unwrap();
        worker.wait_for_exit(distant_future());
        assert!(worker.is_finished());
        assert_eq!(worker.join(), Some(7));
    }

    #[test]
    fn wait_for_exit_returns_after_a_panic() {
        let run = |_: &Mailbox| panic!("in a worker");
        let worker: Worker = Worker::spawn("panics", "start it", Mailbox::default(), run).unwrap();
        worker.wait_for_exit(distant_future());
        assert!(worker.is_finished());
        assert_eq!(worker.join(), None);
    }

    #[test]
    fn wait_for_exit_does_not_wait_for_thread_local_destructors() {
        struct BlockOnDrop(mpsc::Receiver<()>);
        impl Drop for BlockOnDrop {
            fn drop(&mut self) {
                let _ = self.0.recv();
            }
        }
        thread_local! {
            static LOCAL: Cell<Option<BlockOnDrop>> = const { Cell::new(None) };
        }
        let (release, released) = mpsc::channel();
        let run = move |_: &Mailbox| LOCAL.set(Some(BlockOnDrop(released)));
        let worker = Worker::spawn("local", "start it", Mailbox::default(), run).unwrap();
        worker.wait_for_exit(distant_future());
        drop(release);
        assert_eq!(worker.join(), Some(()));
    }
}
