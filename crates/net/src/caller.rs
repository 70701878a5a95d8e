//! A thread that repeatedly calls application code, such as a health check.
//!
//! Application code may be slow or never return. It gets a dedicated thread so that it blocks
//! nothing else. If the [`Caller`] is stopped during a call, it does not wait for the thread.

use std::time::{Duration, Instant};
use tachometer_engine::Error;
use tachometer_engine::runtime::spawn_error;
use tachometer_support::worker::{Mailbox, Worker};

/// A delay that is effectively infinite but cannot overflow an `Instant`.
const MAX_DELAY: Duration = Duration::from_secs(1 << 31);

/// The handle of the thread that makes the calls. Dropping it [stops](Caller::stop) the calls.
#[derive(Debug)]
pub struct Caller {
    worker: Worker<State>,
}

#[derive(Debug, Default)]
struct State {
    is_calling: bool,
    /// When the next call is due. During a call, this is the earliest time that
    /// [`Caller::call_within`] has requested since the call began.
    due_at: Option<Instant>,
}

impl Caller {
    /// Starts a thread named `name` that runs `call` repeatedly. Each call returns the delay
    /// before the next call, or `None` to end the thread.
    ///
    /// If the thread cannot be spawned, the error reports that `operation` failed. `operation` has
    /// the form "start the thread that …".
    pub fn start(
        name: &str,
        operation: &str,
        mut call: impl FnMut() -> Option<Duration> + Send + 'static,
    ) -> Result<Caller, Error> {
        let run = move |mailbox: &Mailbox<State>| {
            while begin_call(mailbox) {
                let Some(delay) = call() else { return };
                wait_for_next_call(mailbox, delay);
            }
        };
        let worker =
            Worker::spawn(name, operation, Mailbox::default(), run).map_err(spawn_error)?;
        Ok(Caller { worker })
    }

    /// Schedules the next call to begin within `delay`.
    pub fn call_within(&self, delay: Duration) {
        let requested = Instant::now() + delay.min(MAX_DELAY);
        let mut state = self.worker.mailbox().lock();
        if state.due_at.is_none_or(|due_at| due_at > requested) {
            state.due_at = Some(requested);
            self.worker.mailbox().wake();
        }
    }

    /// Stops the thread. Joins it if it is idle, but does not wait for a call in progress. Does
    /// nothing in a forked child.
    pub fn stop(&self) {
        if self.worker.is_forked() {
            return;
        }
        self.worker.mailbox().stop();
        let is_calling = self.worker.mailbox().lock().is_calling;
        if !is_calling {
            self.worker.join();
        }
    }
}

impl Drop for Caller {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Marks the start of a call. Returns `false` if the thread must exit instead.
fn begin_call(mailbox: &Mailbox<State>) -> bool {
    let mut state = mailbox.lock();
    state.due_at = None;
    state.is_calling = !mailbox.is_stopping();
    state.is_calling
}

/// Marks the end of a call, and waits until the next call is due or the thread must exit. The next
/// call is due after `delay`, unless [`Caller::call_within`] requests an earlier time.
fn wait_for_next_call(mailbox: &Mailbox<State>, delay: Duration) {
    let after_delay = Instant::now() + delay.min(MAX_DELAY);
    let mut state = mailbox.lock();
    state.is_calling = false;
    state.due_at = Some(state.due_at.map_or(after_delay, |requested| requested.min(after_delay)));
    while !mailbox.is_stopping()
        && let Some(due_at) = state.due_at
        && Instant::now() < due_at
    {
        state = mailbox.wait(state, Some(due_at));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;

    #[test]
    fn calls_run_on_request_and_drop_does_not_wait_for_them() {
        let (call, calls) = mpsc::channel();
        let (release, released) = mpsc::channel::<()>();
        let caller = Caller::start("caller", "start it", move || {
            call.send(()).ok()?;
            released.recv().ok()?;
            Some(Duration::MAX)
        });
        let caller = caller.unwrap();
        calls.recv().unwrap();
        // A request made during a call takes effect after it.
        caller.call_within(Duration::ZERO);
        release.send(()).unwrap();
        calls.recv().unwrap();
        release.send(()).unwrap();
        caller.call_within(Duration::from_millis(1));
        calls.recv().unwrap();
        drop(caller);
        assert!(calls.try_recv().is_err(), "drop must not wait for the blocked call");
        drop(release);
        assert!(calls.recv().is_err(), "its thread has ended");
    }
}
