//! The notifier's self-monitoring metrics, which are registered if the engine records its own.

use tachometer_engine::declare::Bundle;
use tachometer_engine::runtime::in_scope;
use tachometer_engine::{Counter, EnumFamily, Gauge, Unit};

tachometer_engine::labels! {
    /// The reason an attempt failed. `Refused` and `Panic` are not retried.
    pub(super) enum Failure("reason") {
        /// The hostname did not resolve.
        Resolve = "resolve",
        /// No address accepted the connection.
        Connect = "connect",
        /// The TLS handshake or session failed.
        Tls = "tls",
        /// The attempt timed out.
        Timeout = "timeout",
        /// The connection closed before a response arrived.
        Closed = "closed",
        /// The response was malformed or too large.
        Malformed = "malformed",
        /// The status was 408, 429 or 5xx.
        Status = "status",
        /// The status was 3xx or another 4xx, so a retry would fail too.
        Refused = "refused",
        /// The log's writer failed.
        Write = "write",
        /// The callback panicked.
        Panic = "panic",
    }

    /// The reason a notification was dropped.
    pub(super) enum DropReason("reason") {
        /// The queue was full, and this notification had the lowest priority.
        Full = "full",
        /// The endpoint rejected it.
        Refused = "refused",
        /// The handler panicked while delivering it.
        Panic = "panic",
        /// The notifier was shut down before it was delivered.
        Shutdown = "shutdown",
    }
}

tachometer_engine::bundle! {
    /// The metrics of one endpoint.
    pub(super) struct Endpoint("tachometer_notify_") {
        "Notifier":
        /// Notifications delivered: alerts, messages, lines or calls.
        pub(super) sent: Counter = "sent_total";
        /// Failed delivery attempts, by reason.
        pub(super) failures: EnumFamily<Counter, Failure> = "failures_total";
        /// Notifications dropped, by reason.
        pub(super) dropped: EnumFamily<Counter, DropReason> = "dropped_total";
        /// Notifications queued for delivery.
        pub(super) queue: Gauge = "queue_length";
        /// Unix time of the last successful delivery, or 0 before the first.
        pub(super) last_success: Gauge = "last_success_timestamp_seconds", unit(Unit::Seconds);
    }
}

/// Returns the declarations of this crate's own metrics.
pub fn own_declarations() -> Vec<Bundle> {
    vec![in_scope(Endpoint::declaration(), &["handler", "endpoint"])]
}
