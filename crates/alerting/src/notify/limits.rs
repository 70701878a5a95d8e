//! Limits of alert notifications.
//!
//! A *notifier* delivers alerts to its *handlers*, such as Alertmanager or a webhook.

use std::time::Duration;

/// The maximum number of endpoints per notifier. Each has its own thread.
///
/// An Alertmanager handler has one endpoint per address, and every other handler has a single
/// endpoint.
pub const MAX_NOTIFY_ENDPOINTS: usize = 32;
/// The default maximum number of alerts queued for one notifier endpoint, as in Prometheus.
pub const DEFAULT_NOTIFY_QUEUE: usize = 10_000;
/// The highest allowed queue limit for one notifier endpoint.
pub const MAX_NOTIFY_QUEUE: usize = 1_000_000;
/// The maximum number of refused or dropped resolutions that are kept for one webhook.
pub(super) const MAX_MISSED_RESOLUTIONS: usize = DEFAULT_NOTIFY_QUEUE;
/// The maximum number of alerts in one request to Alertmanager, as in Prometheus.
pub const MAX_NOTIFY_BATCH: usize = 64;
/// The maximum number of alerts in one webhook message.
pub const MAX_WEBHOOK_ALERTS: usize = 1_000;
/// The default delay before an alert is sent to Alertmanager again, as in Prometheus.
pub const DEFAULT_NOTIFY_RESEND_DELAY: Duration = Duration::from_secs(60);
/// The default timeout for a notification attempt, from name resolution to the end of the response
/// headers.
pub const DEFAULT_NOTIFY_TIME_LIMIT: Duration = Duration::from_secs(10);
/// The minimum timeout, backoff and resend delay of a notification handler.
pub const MIN_NOTIFY_TIME: Duration = Duration::from_millis(10);
/// The default backoff after the first failed notification attempt. It doubles after each further
/// failure.
pub const DEFAULT_NOTIFY_RETRY_FIRST: Duration = Duration::from_millis(500);
/// The default maximum backoff between notification attempts. A server can request a longer one.
pub const DEFAULT_NOTIFY_RETRY_LONGEST: Duration = Duration::from_secs(30);
/// The maximum backoff that a receiving server can request. An alert that is delayed for longer is
/// of little use.
pub const MAX_NOTIFY_RETRY_AFTER: Duration = Duration::from_secs(300);
/// The maximum size of a log line about an alert.
pub const MAX_NOTIFY_LINE_BYTES: usize = 16 << 10;
/// The default timeout for a notifier's final flush.
pub const DEFAULT_NOTIFY_FLUSH_LIMIT: Duration = Duration::from_secs(5);

const _: () = assert!(
    MIN_NOTIFY_TIME.as_millis() < DEFAULT_NOTIFY_RETRY_FIRST.as_millis()
        && DEFAULT_NOTIFY_RETRY_FIRST.as_millis() < DEFAULT_NOTIFY_RETRY_LONGEST.as_millis()
        && DEFAULT_NOTIFY_RETRY_LONGEST.as_secs() <= MAX_NOTIFY_RETRY_AFTER.as_secs(),
    "the backoff must grow"
);
const _: () = assert!(MAX_WEBHOOK_ALERTS < DEFAULT_NOTIFY_QUEUE, "a message must fit in the queue");
