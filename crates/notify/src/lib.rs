//! Sends alerts to [`Alertmanager`], a [`Webhook`], a [`Log`] or a Rust [`Callback`].
//!
//! Available as `tachometer::notify` with the `notify` feature.
//!
//! A [`Notifier`] observes each evaluation of the [rules](tachometer_rules), determines which
//! notifications are due, and queues them for its handlers. Each handler has its own thread,
//! bounded queue and retries, so a slow, unresponsive or misbehaving handler delays neither rule
//! evaluation nor the other handlers.
//!
//! ```
//! use std::time::Duration;
//! use tachometer::notify::{Callback, Log, Notifier};
//! use tachometer::rules::{RuleFile, RuleObserver, RuleSettings, Rules};
//! use tachometer::{Engine, History, Registry};
//!
//! let engine = Engine::builder().registry(&Registry::new()).start()?;
//! let history = History::builder().start(&engine)?;
//! let (said, heard) = std::sync::mpsc::channel();
//! let notifier = Notifier::builder(&engine)
//!     .handler("log", Log::new())
//!     .handler("mine", Callback::new(move |notice| said.send(notice.clone()).unwrap_or_default()))
//!     .start()?;
//!
//! let file = "groups: [{name: raft, rules: [{alert: NoLeader, expr: absent(raft_has_leader)}]}]";
//! let file = RuleFile::parse("raft.yml", file).expect("a rule file");
//! let mut rules = Rules::new([file], RuleSettings::default());
//! let now_ms = 1_700_000_000_000;
//! let evaluation = rules.evaluate(now_ms, &history);
//! notifier.evaluated(now_ms, &evaluation, &rules);
//!
//! assert!(notifier.shutdown(Duration::from_secs(60)).is_complete());
//! assert_eq!(heard.recv().map(|notice| (notice.rule, notice.time_ms)), Ok(("NoLeader".to_owned(), now_ms)));
//! # Ok::<(), tachometer::Error>(())
//! ```
//!
//! # When notifications are sent
//!
//! - Alertmanager receives every firing or resolved alert immediately, and again after each resend
//!   delay, as it does from Prometheus.
//! - Other handlers are notified once when an alert fires and once when it resolves. Logs and
//!   callbacks can also opt in to pending alerts.
//! - Nothing is sent for a silenced alert. If it is still firing when the silence ends, it is sent
//!   then. If it resolved during the silence, no notification is sent, which matches Alertmanager.
//! - If a reload removes a rule, it is unknown whether the rule's alerts have resolved. Logs and
//!   callbacks are notified that the alerts are inactive, webhooks are not notified, and in
//!   Alertmanager the alerts expire.
//! - After a process restart, firing alerts are sent again, because there is no record of earlier
//!   notifications.
//!
//! Use a separate notifier for each set of [`Rules`].
//!
//! # Delivery
//!
//! Notifications are delivered in order and at least once, as long as they fit in the handler's
//! queue. If firing alerts are dropped from a full queue, they are sent again, to all handlers,
//! once that queue is empty.
//!
//! Connection failures, timeouts, malformed responses, the statuses 408, 429 and 5xx, and failed
//! log writes are retried with exponential backoff and jitter, or after the delay in `Retry-After`.
//! Other 3xx and 4xx responses are permanent, and the notification is dropped, except that
//! 401 and 403 are retried if credentials come from a file. If status 400, 413 or 422
//! rejects a batch of alerts, each alert is first retried on its own. Redirects are not followed.
//!
//! `https://` URLs require the `tls` feature.
//!
//! # Limits
//!
//! See [`tachometer_limits`] for the limits on endpoints, queues, batches, message sizes and
//! durations.

#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod alertmanager;
mod builder;
mod callback;
mod client;
mod log;
mod notice;
mod own;
mod pace;
mod queue;
mod status;
mod tracker;
mod webhook;
mod worker;

/// What others take of this crate's inside.
#[doc(hidden)]
pub mod inside {
    pub use crate::own::declarations as own_declarations;
}

pub use alertmanager::Alertmanager;
pub use builder::{Handler, NotifierBuilder};
pub use callback::Callback;
pub use log::Log;
pub use notice::Notice;
pub use status::{Flush, HandlerStatus};
pub use webhook::Webhook;

use queue::{Notification, Queue};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::ThreadId;
use std::time::{Duration, Instant};
use tachometer_engine::Engine;
use tachometer_engine::inside::EngineHandle;
use tachometer_rules::{AlertState, Evaluation, RuleObserver, Rules};
use tracker::{Due, Tracker};

/// Delivers alerts to handlers. See the [module documentation](self).
///
/// `Notifier` implements [`RuleObserver`], so the code that evaluates the rules passes each
/// evaluation to it. On that thread, the notifier inspects every firing or recently resolved alert,
/// checks the silences for those that are due, and copies the due notifications. It does not send
/// anything or wait for a handler there.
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
    threads: Vec<(Arc<Queue>, ThreadId)>,
    flush_limit: Duration,
    /// Tells a forked child, which has none of the threads.
    engine: EngineHandle,
}

/// What a handler is told, and the queues of its endpoints.
#[derive(Debug)]
struct Route {
    way: Way,
    queues: Vec<Arc<Queue>>,
}

#[derive(Clone, Copy, Debug)]
enum Way {
    /// Alerts, for the Alertmanager of this number.
    Alerts(usize),
    /// Groups in which something changed.
    Groups,
    /// Changes, and whether those of pending alerts, too.
    Notices(bool),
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
    /// running in the background. A backoff in progress is cut short, unless the server requested
    /// the delay.
    ///
    /// Notifications that are still queued at the end are dropped, as are any that arrive later.
    /// Calling this method again returns the final status.
    pub fn shutdown(&self, limit: Duration) -> Flush {
        if self.engine.is_foreign() {
            return Flush::default();
        }
        let now = Instant::now();
        // A limit beyond the clock's range counts as a year.
        let end = now.checked_add(limit).unwrap_or(now + Duration::from_secs(31_536_000));
        self.threads.iter().for_each(|(queue, _)| queue.end(end));
        let own = std::thread::current().id();
        for (queue, thread) in &self.threads {
            // A callback that shuts its own notifier down cannot wait for itself.
            if *thread != own {
                queue.wait_for_end(end);
            }
        }
        self.threads.iter().for_each(|(queue, _)| queue.close());
        Flush { handlers: self.status() }
    }

    fn hand_out(&self, due: Due) {
        let Due { postings, notices, changes } = due;
        let changes: Vec<_> = changes.into_iter().map(Arc::new).collect();
        for Route { way, queues } in &self.routes {
            for queue in queues {
                match *way {
                    Way::Alerts(at) => {
                        let alerts = postings.get(at).into_iter().flatten();
                        queue.push_some(alerts.cloned().map(Notification::Alert));
                    }
                    Way::Groups => {
                        let messages = changes.iter().flat_map(|change| {
                            webhook::messages(change, queue.bound).map(Arc::new)
                        });
                        queue.push_some(messages.map(Notification::Group));
                    }
                    Way::Notices(wants_pending) => {
                        let tells = |notice: &&Arc<Notice>| {
                            wants_pending
                                || matches!(notice.to, AlertState::Firing | AlertState::Resolved)
                                || notice.from == AlertState::Firing
                        };
                        let wanted = notices.iter().filter(tells);
                        queue.push_some(wanted.cloned().map(Notification::Notice));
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
        // Held while handing out, so that queues keep the order of evaluations.
        let mut tracker = self.tracker.lock().unwrap_or_else(PoisonError::into_inner);
        let missed = self.threads.iter().flat_map(|(queue, _)| queue.missed()).collect();
        let due = tracker.evaluated(now_ms, evaluation, rules, &missed);
        self.hand_out(due);
    }

    fn finish(&self, limit: Duration) {
        self.shutdown(limit);
    }
}

impl Drop for Notifier {
    fn drop(&mut self) {
        self.shutdown(self.flush_limit);
    }
}
