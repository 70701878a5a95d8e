//! Ends running commands when their owner stops.
//!
//! A command has its own process group, so no signal to the application reaches it, and nothing
//! would enforce its timeout after the application has exited.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tachometer_support::worker::Worker;

/// How long a stop waits for commands to be killed and reaped.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

thread_local! {
    /// A command finds its switch here, because any source of the application may wrap it.
    static CURRENT: RefCell<Option<KillSwitch>> = const { RefCell::new(None) };
}

/// Kills the commands that run under its [control](KillSwitch::control). Clones are the same switch.
#[derive(Clone, Debug)]
pub struct KillSwitch {
    /// The number of running commands. Each is killed by the thread that started it, because only
    /// that thread knows whether the command's ID is still valid.
    running: Arc<Worker<usize>>,
}

impl Default for KillSwitch {
    fn default() -> Self {
        KillSwitch { running: Arc::new(Worker::without_thread()) }
    }
}

impl KillSwitch {
    /// Calls `work`. This switch controls the commands that it runs on the calling thread.
    pub fn control<T>(&self, work: impl FnOnce() -> T) -> T {
        struct Restore(Option<KillSwitch>);
        impl Drop for Restore {
            fn drop(&mut self) {
                CURRENT.set(self.0.take());
            }
        }
        let _restore = Restore(CURRENT.replace(Some(self.clone())));
        work()
    }

    /// Kills the running commands of `switches`, waits for them, and lets no others start. Does
    /// nothing in a forked child, because the commands belong to the parent.
    pub fn trip<'a>(switches: impl IntoIterator<Item = &'a KillSwitch>) {
        let mut tripped = Vec::new();
        for KillSwitch { running } in switches {
            if !running.is_forked() {
                running.mailbox().stop();
                tripped.push(running.mailbox());
            }
        }
        let deadline = Instant::now() + STOP_TIMEOUT;
        for mailbox in tripped {
            drop(mailbox.wait_while(mailbox.lock(), Some(deadline), |running| *running > 0));
        }
    }

    pub(crate) fn is_tripped(&self) -> bool {
        self.running.mailbox().is_stopping()
    }
}

/// Makes [`KillSwitch::trip`] wait until this is dropped.
#[cfg(unix)]
pub(super) struct Running(Option<KillSwitch>);

#[cfg(unix)]
impl Running {
    /// Counts a command for the calling thread's switch, if there is one.
    pub(super) fn begin() -> Running {
        let switch = CURRENT.with_borrow(Option::clone);
        if let Some(switch) = &switch {
            *switch.running.mailbox().lock() += 1;
        }
        Running(switch)
    }

    pub(super) fn must_end(&self) -> bool {
        self.0.as_ref().is_some_and(KillSwitch::is_tripped)
    }
}

#[cfg(unix)]
impl Drop for Running {
    fn drop(&mut self) {
        if let Some(switch) = &self.0 {
            switch.running.mailbox().update(|running| *running -= 1);
        }
    }
}
