//! Delivers tachometer's alert notifications.
//!
//! Applications use `tachometer::notify`, which has the overview. That module does not re-export
//! [`check_settings`] and [`check_files`], which are for `tachometer-config`, or
//! [`own_declarations`], which is for the metrics reference.

#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod alertmanager;
mod builder;
mod callback;
mod client;
mod delivery;
mod log;
mod metrics;
mod notice;
mod queue;
mod status;
mod tracker;
mod webhook;
mod worker;

pub use alertmanager::Alertmanager;
pub use builder::{Handler, NotifierBuilder, check_files, check_settings};
pub use callback::Callback;
pub use log::Log;
pub use metrics::own_declarations;
pub use notice::Notice;
pub use status::{Flush, HandlerStatus};
pub use webhook::Webhook;

use queue::{Notification, Queue};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tachometer_engine::Engine;
use tachometer_engine::runtime::EngineHandle;
use tachometer_rules::{AlertState, Evaluation, RuleObserver, Rules};
use tachometer_support::sync::Mutex;
use tachometer_support::worker::Worker;
use tracker::{DueNotifications, Tracker};

/// Delivers alerts to handlers. See the documentation of `tachometer::notify`.
///
/// `Notifier` implements [`RuleObserver`], so the code that evaluates the rules passes each
/// evaluation to it. On the evaluating thread, the notifier inspects every firing or recently
/// resolved alert. If a notification is due and the alert is not silenced, the notifier queues a
/// copy. It does not send anything or wait for a handler on that thread.
///
/// If the engine records its own metrics, the notifier adds these to the same registry, with the
/// labels `handler` and `endpoint`:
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
    routes: Vec<Route>,
    threads: Vec<(Arc<Queue>, Worker<queue::State>)>,
    flush_timeout: Duration,
    /// Used to detect a forked child process, in which the threads do not exist.
    engine: EngineHandle,
}

/// The kind of notification that a handler receives, and the queues of its endpoints.
#[derive(Debug)]
struct Route {
    notification_kind: NotificationKind,
    queues: Vec<Arc<Queue>>,
}

#[derive(Clone, Copy, Debug)]
enum NotificationKind {
    /// Individual alerts, for the Alertmanager handler at this index in
    /// `Subscriptions::resend_delays_ms`.
    Alerts(usize),
    /// One message per rule group that changed.
    Groups,
    /// State changes, including those of pending alerts if `pending` is set.
    Notices { pending: bool },
}

impl Notifier {
    /// Returns a builder for a notifier. The notifier records its own metrics in `engine`'s
    /// registry.
    pub fn builder(engine: &Engine) -> NotifierBuilder {
        NotifierBuilder::new(engine)
    }

    /// Returns the status of each endpoint, in the order in which the handlers were added. An
    /// [`Alertmanager`] has one endpoint per URL.
    pub fn status(&self) -> Vec<HandlerStatus> {
        if self.engine.is_foreign() {
            return Vec::new();
        }
        self.threads.iter().map(|(queue, _)| queue.status()).collect()
    }

    /// Delivers the queued notifications and stops the handlers' threads.
    ///
    /// Blocks until delivery finishes or `limit` expires. An attempt or callback that hangs is left
    /// running in the background. A backoff in progress is cut short, but a delay that the server
    /// requested is not.
    ///
    /// Notifications that are still queued at the end are dropped, as are any that arrive later.
    /// Calling this method again returns the final status.
    pub fn shutdown(&self, limit: Duration) -> Flush {
        if self.engine.is_foreign() {
            return Flush::default();
        }
        let now = Instant::now();
        // A limit beyond the clock's range counts as a year.
        let deadline = now.checked_add(limit).unwrap_or(now + Duration::from_secs(31_536_000));
        for (queue, _) in &self.threads {
            queue.begin_flush(deadline);
        }
        for (_, thread) in &self.threads {
            thread.wait_for_exit(deadline);
        }
        for (queue, _) in &self.threads {
            queue.close();
        }
        Flush { handlers: self.status() }
    }

    /// Appends the due notifications to the queues of the handlers that receive them.
    fn dispatch(&self, due: DueNotifications) {
        let DueNotifications { postable_alerts, notices, changes } = due;
        let changes: Vec<_> = changes.into_iter().map(Arc::new).collect();
        for Route { notification_kind, queues } in &self.routes {
            for queue in queues {
                match *notification_kind {
                    NotificationKind::Alerts(index) => {
                        let alerts = postable_alerts.get(index).into_iter().flatten();
                        queue.push_all(alerts.cloned().map(Notification::Alert));
                    }
                    NotificationKind::Groups => {
                        let messages = changes.iter().flat_map(|change| {
                            webhook::messages(change, queue.capacity).map(Arc::new)
                        });
                        queue.push_all(messages.map(Notification::Group));
                    }
                    NotificationKind::Notices { pending } => {
                        let is_wanted = |notice: &&Arc<Notice>| {
                            pending
                                || matches!(notice.to, AlertState::Firing | AlertState::Resolved)
                                || notice.from == AlertState::Firing
                        };
                        let wanted = notices.iter().filter(is_wanted);
                        queue.push_all(wanted.cloned().map(Notification::Notice));
                    }
                }
            }
        }
    }
}

impl RuleObserver for Notifier {
    fn evaluated(&self, now_ms: i64, evaluation: &Evaluation, rules: &Rules) {
        if self.engine.is_foreign() {
            return;
        }
        // The lock is held during dispatch, so that the queues stay in evaluation order.
        let mut tracker = self.tracker.lock();
        let missed = self.threads.iter().flat_map(|(queue, _)| queue.take_missed()).collect();
        let due = tracker.evaluated(now_ms, evaluation, rules, &missed);
        self.dispatch(due);
    }

    fn finish(&self, limit: Duration) {
        self.shutdown(limit);
    }
}

impl Drop for Notifier {
    fn drop(&mut self) {
        self.shutdown(self.flush_timeout);
    }
}
