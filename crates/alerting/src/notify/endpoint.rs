//! An endpoint is one destination of a handler, such as one URL. It has a queue, and a thread that
//! delivers the queued notifications.

use super::notification::{Notification, ReportedAlert};
use super::queue::Queue;
use super::settings::DeliverySettings;
use super::tracker::{DueNotifications, Tracker};
use super::{log, webhook};
use crate::notify::limits::MAX_NOTIFY_RETRY_AFTER;
use crate::rules::{AlertState, Rules};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::Error;
use tachometer_engine::runtime::spawn_error;
use tachometer_net::client::Deadline;
use tachometer_net::delivery::{self, Backoff, Delivery, MAX_FLUSH_REFUSALS, Outcome, Reason};
use tachometer_query::Labels;
use tachometer_support::worker::{Mailbox, Worker};

/// Makes one attempt to deliver notifications. The attempt should end within the given timeout.
pub(super) type Deliver = Box<dyn FnMut(&[Notification], Duration) -> Outcome + Send>;

/// The kind of notification that an endpoint receives.
#[derive(Clone, Debug)]
pub(super) enum NotificationKind {
    /// Individual alerts for an Alertmanager handler. `handler_index` is an index into
    /// [`DueNotifications::postable_alerts`].
    Alerts { handler_index: usize },
    /// Webhook messages about each rule group that changed, with at most `max_alerts` alerts each.
    /// `key` identifies the webhook across restarts.
    Groups { max_alerts: usize, key: Arc<str> },
    /// State changes of single alerts. Alerts that have not fired are included only if
    /// `includes_pending` is set. A log gets one notice for many alerts with one cause.
    Notices { includes_pending: bool, is_log: bool },
}

#[derive(Debug)]
pub(super) struct Endpoint {
    kind: NotificationKind,
    pub(super) worker: Worker<Delivery<Queue>>,
}

impl Endpoint {
    /// Starts the thread that passes the entries of `queue` to `deliver`.
    pub(super) fn start(
        kind: NotificationKind,
        queue: Queue,
        settings: &DeliverySettings,
        mut deliver: Deliver,
    ) -> Result<Endpoint, Error> {
        let DeliverySettings { timeout, min_backoff, max_backoff, .. } = *settings;
        let run = move |mailbox: &Mailbox<Delivery<Queue>>| {
            let mut flush_refusals = 0;
            delivery::run(mailbox, |batch, flush_time_left| {
                let attempt = AssertUnwindSafe(|| deliver(&batch, timeout.min(flush_time_left)));
                // The panic hook has already printed the details.
                let outcome = catch_unwind(attempt).unwrap_or_else(|_| Outcome::Dropped {
                    reason: Reason::Panic,
                    message: "it panicked".to_owned(),
                });
                let mut delivery = mailbox.lock();
                let outcome = delivery.queue.finish_attempt(outcome);
                delivery.finish_attempt(&outcome);
                // The final flush does not wait for a receiver that is not listening.
                let is_in_flush = flush_time_left < Duration::MAX;
                if is_in_flush && matches!(outcome, Outcome::Failed { reason: Reason::Connect, .. })
                {
                    flush_refusals += 1;
                    if flush_refusals < MAX_FLUSH_REFUSALS {
                        delivery.record_progress();
                    } else {
                        delivery.begin_flush(Deadline::after(Duration::ZERO));
                    }
                }
            });
            mailbox.lock().queue.close();
        };

        let backoff = Backoff::new(min_backoff, max_backoff, MAX_NOTIFY_RETRY_AFTER);
        let mailbox = Mailbox::new(Delivery::new(queue, backoff));
        let operation = "start a thread for notifications";
        let worker = Worker::spawn("tachometer-notify", operation, mailbox, run);
        Ok(Endpoint { kind, worker: worker.map_err(spawn_error)? })
    }

    /// Queues the reports that this endpoint has missed, if it is time to send them again. If
    /// `is_urgent`, they do not wait for the queue to empty.
    pub(super) fn enqueue_missed(
        &self,
        now_ms: i64,
        is_urgent: bool,
        tracker: &Tracker,
        rules: &Rules,
    ) {
        let is_firing = |labels: &Labels| tracker.is_firing(labels);
        let is_open = |reported: &ReportedAlert| match &self.kind {
            NotificationKind::Groups { key, .. } => reported.is_open_at(key),
            _ => false,
        };
        let missed =
            self.worker.mailbox().lock().queue.missed(now_ms, is_urgent, is_firing, is_open);
        if let Some(missed) = missed {
            let max_len = missed.max_len;
            self.enqueue_with(&tracker.repeat(now_ms, missed, rules), max_len);
        }
    }

    /// Queues the notifications in `due` that are of this endpoint's kind.
    pub(super) fn enqueue(&self, due: &DueNotifications) {
        self.enqueue_with(due, usize::MAX);
    }

    /// Like [`enqueue`](Self::enqueue), with at most `max_len` alerts in a webhook's message.
    fn enqueue_with(&self, due: &DueNotifications, max_len: usize) {
        let mut entries = Vec::new();
        match self.kind {
            NotificationKind::Alerts { handler_index } => {
                let alerts = &due.postable_alerts[handler_index];
                entries.extend(alerts.iter().cloned().map(Notification::Alert));
            }
            NotificationKind::Groups { max_alerts, ref key } => {
                for change in &due.group_changes {
                    let change = webhook::without_repeats(change, key);
                    let messages = webhook::messages(&change, max_alerts.min(max_len));
                    entries.extend(messages.map(Arc::new).map(Notification::Group));
                }
            }
            NotificationKind::Notices { includes_pending, is_log } => {
                let condensed = is_log.then(|| log::one_for_each_cause(&due.notices));
                for notice in condensed.as_ref().unwrap_or(&due.notices) {
                    let has_fired = notice.from == AlertState::Firing
                        || matches!(notice.to, AlertState::Firing | AlertState::Resolved);
                    if has_fired || includes_pending {
                        entries.push(Notification::Notice(notice.clone()));
                    }
                }
            }
        }
        if !entries.is_empty() {
            self.worker.mailbox().update(|delivery| delivery.queue.push_all(entries));
        }
    }
}
