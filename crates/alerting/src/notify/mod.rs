//! Delivers tachometer's alert notifications.
//!
//! Applications use `tachometer::notify`, which has the overview. That module does not re-export
//! [`check_settings`] and [`check_files`], which are for `tachometer-config`, or
//! [`self_monitoring_declarations`], which is for the metrics reference.

mod alertmanager;
mod builder;
mod callback;
mod client;
mod endpoint;
mod faults;
pub mod limits;
mod log;
mod metrics;
mod missed;
mod notification;
mod pending;
mod queue;
mod settings;
mod status;
mod tracker;
mod webhook;

pub use alertmanager::Alertmanager;
pub use builder::{Handler, NotifierBuilder, check_files, check_settings};
pub use callback::Callback;
pub use log::Log;
pub use metrics::self_monitoring_declarations;
pub use notification::Notice;
pub use status::{Flush, HandlerStatus};
pub use webhook::Webhook;

use crate::rules::{Evaluation, RuleObserver, Rules};
use endpoint::Endpoint;
use std::time::Duration;
use tachometer_engine::Engine;
use tachometer_engine::runtime::EngineHandle;
use tachometer_net::client::Deadline;
use tachometer_support::sync::Mutex;
use tracker::Tracker;

/// Delivers alerts to handlers. See the documentation of `tachometer::notify`.
///
/// `Notifier` implements [`RuleObserver`], so the code that evaluates the rules passes each
/// evaluation to the notifier. On the evaluating thread, the notifier inspects every firing or
/// recently resolved alert. If a notification is due and the alert is not silenced, the notifier
/// queues a copy of the alert. It does not send anything or wait for a handler on that thread.
///
/// If the engine records its own metrics, the notifier adds the following metrics to the same
/// registry, with the labels `handler` and `endpoint`:
///
/// - `tachometer_notify_sent_total`
/// - `tachometer_notify_failures_total`, by `reason`
/// - `tachometer_notify_dropped_total`, by `reason`
/// - `tachometer_notify_queue_length`
/// - `tachometer_notify_last_success_timestamp_seconds`
///
/// In a forked child process the notifier does nothing, because its threads belong to the parent.
#[derive(Debug)]
#[must_use = "notifications stop when the notifier is dropped"]
pub struct Notifier {
    tracker: Mutex<Tracker>,
    endpoints: Vec<Endpoint>,
    flush_timeout: Duration,
    /// Used to detect a forked child process, in which the threads do not exist.
    engine: EngineHandle,
}

impl Notifier {
    /// Returns a builder for a notifier. The notifier records its own metrics in `engine`'s
    /// registry.
    pub fn builder(engine: &Engine) -> NotifierBuilder {
        NotifierBuilder::new(engine)
    }

    /// Returns the status of each endpoint, in the order in which the handlers were added. An
    /// [`Alertmanager`] has one endpoint per URL, and every other handler has exactly one.
    pub fn status(&self) -> Vec<HandlerStatus> {
        if self.engine.is_inherited() {
            return Vec::new();
        }
        let status = |endpoint: &Endpoint| endpoint.worker.mailbox().lock().queue.status();
        self.endpoints.iter().map(status).collect()
    }

    /// Delivers the queued notifications and stops the handlers' threads.
    ///
    /// Blocks until delivery finishes or `timeout` expires. An attempt or callback that hangs is
    /// left running in the background. A backoff in progress is cut short, but a delay that the
    /// server requested is not. A receiver that refuses the connection twice is not waited for.
    ///
    /// Notifications that are still queued at the end are dropped, as are any that arrive later.
    /// Calling this method again returns the final status.
    pub fn shutdown(&self, timeout: Duration) -> Flush {
        if self.engine.is_inherited() {
            return Flush::default();
        }
        let deadline = Deadline::after(timeout);
        let mut tracker = self.tracker.lock();
        let held = tracker.flush();
        for endpoint in &self.endpoints {
            endpoint.enqueue(&held);
        }
        drop(tracker);
        for endpoint in &self.endpoints {
            endpoint.worker.mailbox().update(|delivery| delivery.begin_flush(deadline));
        }
        for endpoint in &self.endpoints {
            endpoint.worker.wait_for_exit(deadline.0);
        }
        for endpoint in &self.endpoints {
            endpoint.worker.mailbox().update(|delivery| delivery.queue.close());
        }
        Flush { handlers: self.status() }
    }
}

impl RuleObserver for Notifier {
    fn evaluated(&self, now_ms: i64, evaluation: &Evaluation, rules: &Rules) {
        if self.engine.is_inherited() {
            return;
        }
        // The lock is held throughout, so that the queues stay in evaluation order.
        let mut tracker = self.tracker.lock();
        let is_urgent = false;
        for endpoint in &self.endpoints {
            endpoint.enqueue_missed(now_ms, is_urgent, &tracker, rules);
        }
        let due = tracker.process_evaluation(now_ms, evaluation, rules);
        for endpoint in &self.endpoints {
            endpoint.enqueue(&due);
        }
    }

    fn retry_now(&self, rules: &Rules) {
        if self.engine.is_inherited() {
            return;
        }
        let tracker = self.tracker.lock();
        for endpoint in &self.endpoints {
            let now_ms = endpoint.worker.mailbox().lock().queue.end_delay_of_missed();
            let is_urgent = true;
            endpoint.enqueue_missed(now_ms, is_urgent, &tracker, rules);
        }
    }

    fn finish(&self, timeout: Duration) {
        self.shutdown(timeout);
    }

    fn has_lost_notifications(&self) -> bool {
        self.status().iter().any(|status| status.dropped > 0)
    }
}

impl Drop for Notifier {
    fn drop(&mut self) {
        self.shutdown(self.flush_timeout);
    }
}
