//! A thread that calls a host's code again and again: the polls of a source, a health check.
//!
//! Such code may take long or never return. As each has its own thread it holds up no other, and its owner leaves it alone
//! when it goes.

use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tachometer_engine::Error;
use tachometer_engine::runtime::OwnThread;

/// Longer than anybody waits, and a time that the clock still has.
const LONGEST: Duration = Duration::from_secs(1 << 31);

/// The owner of such a thread. Dropping it [ends](Caller::end) the calls.
#[derive(Debug)]
pub struct Caller {
    thread: OwnThread,
    control: Arc<Control>,
}

#[derive(Debug, Default)]
struct Control {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    is_calling: bool,
    has_ended: bool,
    /// When the next call begins; during a call, the latest that somebody asked for.
    due: Option<Instant>,
}

impl Caller {
    /// Starts a thread that calls `call`, and again after the pause that it returns, until it returns `None`. `attempt` is for
    /// the error if the system gives no thread: "start the thread that …".
    pub fn start(
        name: &str,
        attempt: &str,
        mut call: impl FnMut() -> Option<Duration> + Send + 'static,
    ) -> Result<Caller, Error> {
        let control = Arc::<Control>::default();
        let of_thread = control.clone();
        let run = move || {
            while of_thread.begin() {
                let Some(pause) = call() else { return };
                of_thread.rest(pause);
            }
        };
        Ok(Caller { thread: OwnThread::spawn(name, attempt, run)?, control })
    }

    /// Has the next call begin no later than after `span`.
    pub fn call_within(&self, span: Duration) {
        let at = Instant::now() + span.min(LONGEST);
        let mut state = self.control.lock();
        if state.due.is_none_or(|due| due > at) {
            state.due = Some(at);
            self.control.changed.notify_all();
        }
    }

    /// Ends the thread: at once while it waits, else after the call, which is not waited for. Does nothing in a forked child.
    pub fn end(&self) {
        if self.thread.is_foreign() {
            return;
        }
        let mut state = self.control.lock();
        state.has_ended = true;
        let is_calling = state.is_calling;
        drop(state);
        self.control.changed.notify_all();
        if !is_calling {
            self.thread.join();
        }
    }
}

impl Drop for Caller {
    fn drop(&mut self) {
        self.end();
    }
}

impl Control {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A call begins, unless the thread is to end.
    fn begin(&self) -> bool {
        let mut state = self.lock();
        state.due = None;
        state.is_calling = !state.has_ended;
        state.is_calling
    }

    /// Waits for the next call.
    fn rest(&self, pause: Duration) {
        let at = Instant::now() + pause.min(LONGEST);
        let mut state = self.lock();
        state.is_calling = false;
        state.due = state.due.into_iter().chain([at]).min();
        while let Some(due) = state.due.filter(|_| !state.has_ended) {
            let left = due.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return;
            }
            let waited = self.changed.wait_timeout(state, left);
            state = waited.unwrap_or_else(PoisonError::into_inner).0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;

    #[test]
    fn it_calls_when_it_is_due_or_wanted_and_does_not_wait_for_a_call_at_the_end() {
        let (call, calls) = mpsc::channel();
        let (let_go, held) = mpsc::channel::<()>();
        let caller = Caller::start("caller", "start it", move || {
            call.send(()).ok()?;
            held.recv().ok()?;
            Some(Duration::MAX)
        });
        let caller = caller.unwrap();
        calls.recv().unwrap();
        // Asked for during a call, it counts after it.
        caller.call_within(Duration::ZERO);
        let_go.send(()).unwrap();
        calls.recv().unwrap();
        let_go.send(()).unwrap();
        caller.call_within(Duration::from_millis(1));
        calls.recv().unwrap();
        drop(caller);
        assert!(calls.try_recv().is_err(), "it is held, and was not waited for");
        drop(let_go);
        assert!(calls.recv().is_err(), "its thread has ended");
    }
}
