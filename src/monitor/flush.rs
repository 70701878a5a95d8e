//! Delivers a monitor's latest updates while it keeps running.

use super::{Monitor, flush_timeout};
use std::time::{Duration, Instant};
use tachometer_alerting::notify::{HandlerStatus, Notifier};
use tachometer_alerting::rules::status::evaluator;
use tachometer_engine::runtime::EngineExt as _;

/// How often a flush checks whether the notifications have been delivered.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

impl Monitor {
    /// Takes a snapshot, pushes it, writes it to the history, and waits for the notifications that
    /// are queued or were refused. Nothing stops. Call this before the process is frozen, as a serverless function
    /// is between invocations.
    ///
    /// Returns `true` if nothing is left to deliver, and nothing was dropped or refused during the
    /// call. What is left stays queued. The timeout is that of [`stop`](Monitor::stop), but a push
    /// target that refuses the connection and a notification handler that is failing are not waited
    /// for. Rule groups keep to their intervals.
    ///
    /// After `stop`, this returns the same result. In a forked child, it returns `false`.
    ///
    /// ```
    /// static JOBS: tachometer::Counter = tachometer::Counter::new("jobs_total", "Jobs done.");
    ///
    /// let metrics = tachometer::start("127.0.0.1:0")?.keep_running();
    /// JOBS.inc();
    /// assert!(metrics.flush());
    /// # Ok::<(), tachometer::StartError>(())
    /// ```
    pub fn flush(&self) -> bool {
        if self.engine.handle().is_inherited() {
            return false;
        }
        if let Some(result) = self.stop_result.get() {
            return *result;
        }
        let started = Instant::now();
        let time_left = || flush_timeout(&self.config).saturating_sub(started.elapsed());
        let losses_before = self.loss_count();

        // The other components work on the snapshot while the pusher delivers it.
        let mut is_flushed = self.push_new_snapshot();
        if let Some(history) = self.history() {
            is_flushed &= history.flush(time_left()).is_ok();
        }
        if let Some(rules) = self.rules().map(evaluator) {
            is_flushed &= rules.wait_until_idle(time_left());
            if let Some(notifier) = self.notifier() {
                let is_working = |handler: &HandlerStatus| handler.last_error.is_none();
                is_flushed &= wait_for_notifications(notifier, time_left(), is_working) && {
                    // The alerts that a handler has refused are in no queue.
                    rules.retry_notifications();
                    wait_for_notifications(notifier, time_left(), |_| true)
                };
            }
        }
        is_flushed && self.loss_count() == losses_before
    }

    /// Takes a snapshot, and returns whether every push target, if there are any, has received it.
    fn push_new_snapshot(&self) -> bool {
        #[cfg(feature = "push")]
        if let Some(pusher) = &self.pusher {
            return pusher.flush().is_complete();
        }
        self.engine.refresh();
        true
    }

    /// Returns the number of payloads, points and notifications that were dropped or rejected.
    fn loss_count(&self) -> u64 {
        let handlers = self.notifier().into_iter().flat_map(Notifier::status);
        let counts = handlers.map(|handler| handler.dropped);
        #[cfg(feature = "push")]
        let counts = {
            let targets = self.pusher.iter().flat_map(tachometer_push::Pusher::status);
            counts.chain(targets.flat_map(|target| [target.dropped, target.rejected]))
        };
        counts.fold(0, u64::wrapping_add)
    }
}

/// Waits until each handler that `is_awaited` has emptied its queue. Returns whether all are empty.
fn wait_for_notifications(
    notifier: &Notifier,
    timeout: Duration,
    is_awaited: fn(&HandlerStatus) -> bool,
) -> bool {
    let started = Instant::now();
    let is_sending = |handler: &HandlerStatus| handler.waiting > 0 && is_awaited(handler);
    loop {
        let handlers = notifier.status();
        if !handlers.iter().any(is_sending) || started.elapsed() >= timeout {
            return handlers.iter().all(|handler| handler.waiting == 0);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}
