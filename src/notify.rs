//! Sends alerts to [`Alertmanager`], a [`Webhook`], a [`Log`] or a Rust [`Callback`].
//!
//! Requires the `notify` feature.
//!
//! A [`Notifier`] observes each evaluation of the [rules](crate::rules), determines which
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
//! let (sender, receiver) = std::sync::mpsc::channel();
//! let notifier = Notifier::builder(&engine)
//!     .handler("log", Log::new())
//!     .handler("mine", Callback::new(move |notice| sender.send(notice.clone()).unwrap_or_default()))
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
//! assert_eq!(receiver.recv().map(|notice| (notice.rule, notice.time_ms)), Ok(("NoLeader".to_owned(), now_ms)));
//! # Ok::<(), tachometer::Error>(())
//! ```
//!
//! # When notifications are sent
//!
//! - Alertmanager receives every firing or resolved alert immediately, and again after each resend
//!   delay, as it does from Prometheus.
//! - Other handlers are notified once when an alert fires and once when it resolves. Logs and
//!   callbacks can also opt in to pending alerts. A [`Webhook`] gets the alerts of one Raft cluster
//!   or BFT chain together.
//! - A silenced alert is not sent, unless it still fires when the silence ends. If it was sent
//!   before the silence, its end is sent too, so that no incident stays open. In Alertmanager, it
//!   expires instead.
//! - Alerts with the same labels are one alert, even if several rules produce them.
//! - If a reload removes a rule, it is unknown whether the rule's alerts have resolved. Logs and
//!   callbacks are notified that the alerts are inactive, webhooks that they are resolved, and in
//!   Alertmanager the alerts expire. The same happens if a longer `for` makes an alert pending
//!   again.
//! - After a process restart, firing alerts are sent again. With a rule manager's state file, they
//!   keep their external labels, and a webhook is sent only what it has not accepted yet.
//!
//! Use a separate notifier for each set of [`Rules`](crate::rules::Rules).
//!
//! # Delivery
//!
//! Notifications are delivered in order and at least once, as long as they fit in the handler's
//! queue. If firing alerts are dropped from a full queue, they are resent to that handler once its
//! queue is empty.
//!
//! Connection failures, timeouts, malformed responses, the statuses 408, 429 and 5xx, and failed
//! log writes are retried with exponential backoff and jitter, or after the delay in `Retry-After`.
//! The statuses 401 and 403 are retried if credentials come from a file. After ten attempts with a
//! 5xx other than 502, 503 and 504, each retry also tries a later notification, one further back
//! each time. If that is accepted, those before it count as refused.
//!
//! Any other 3xx or 4xx response is a refusal: the notification is dropped, but its alerts are sent
//! again for as long as they fire and are not accepted. A webhook gets them after the longest retry
//! delay, and Alertmanager after its resend delay. After 400, 413 or 422, a webhook gets them in
//! messages half as long, and Alertmanager gets each alert of the batch on its own. Redirects are
//! not followed.
//!
//! `https://` URLs require the `tls` feature.
//!
//! # Restarts and resolutions
//!
//! With a state file, an alert that survives a restart keeps the labels with which it was first
//! sent, so its resolution closes the same incident. A saved alert waits up to an hour for its
//! rule, such as that of a bundle that is registered later, and then ends as if its rule had been
//! removed. After more than an hour of downtime, alerts start anew. An incident then continues only
//! if its alert's condition holds by the time that the rule's windows are full. If two processes
//! overlap and both send an alert, the one that takes over the state file resolves both incidents.
//!
//! A webhook is also sent a resolution if an alert's labels are edited. A resolution that was
//! refused, or dropped from a full queue, is sent again every 30 s for up to an hour, and after a
//! restart in that time. It is sent only to a webhook that has accepted the alert, and not while
//! the alert fires again.
//!
//! At exit, refused alerts are sent once more, after whatever is queued. The exit does not wait for
//! a receiver that refuses the connection twice.
//!
//! # Many alerts in a log
//!
//! If more than eight alerts of one rule change together and have the same diagnosis, a log has one
//! line for them, in which `annotations.similar_alerts` counts the others. The same goes for the
//! Raft or BFT alerts of one process that have no diagnosis.
//!
//! # Messages for one fault
//!
//! A webhook usually gets up to four messages for a single fault, including its resolution. A
//! leader that crashes in a loop causes five. Through the generated Alertmanager configuration, a
//! short fault usually causes a page, a warning and their two resolutions, because pages and
//! warnings are separate groups.
//!
//! # Limits
//!
//! See [`limits`](crate::limits) for the limits on endpoints, queues, batches, message sizes and
//! durations.

#[doc(inline)]
pub use tachometer_alerting::notify::{
    Alertmanager, Callback, Flush, Handler, HandlerStatus, Log, Notice, Notifier, NotifierBuilder,
    Webhook,
};
