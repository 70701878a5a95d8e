//! What a notifier counts about itself: in the engine's registry, if the engine records its own metrics.

use tachometer_engine::declare::Bundle;
use tachometer_engine::runtime::in_scope;
use tachometer_engine::{Counter, EnumFamily, Gauge, Unit};

tachometer_engine::labels! {
    /// Why an attempt failed. After `Refused` and `Panic` it is not made again.
    pub(super) enum Failure("reason") {
        /// The host's name gave no address.
        Resolve = "resolve",
        /// No address took the connection.
        Connect = "connect",
        /// The TLS session did not come about, or broke.
        Tls = "tls",
        /// It was not over within the time limit.
        Timeout = "timeout",
        /// The connection broke before there was an answer.
        Closed = "closed",
        /// The answer is not one.
        Malformed = "malformed",
        /// 408, 429 or 5xx.
        Status = "status",
        /// 3xx or another 4xx: the same again would get the same answer.
        Refused = "refused",
        /// The log's writer failed.
        Write = "write",
        /// The callback panicked.
        Panic = "panic",
    }

    /// Why an entry was given up.
    pub(super) enum Loss("reason") {
        /// It was the least important in a queue that was full.
        Full = "full",
        /// The endpoint will not take it.
        Refused = "refused",
        /// The handler panicked at it.
        Panic = "panic",
        /// The notifier was shut down before it was delivered.
        Shutdown = "shutdown",
    }
}

tachometer_engine::bundle! {
    /// What a notifier records of an endpoint.
    pub(super) struct Endpoint("tachometer_notify_") {
        "Notifier":
        /// Notifications that arrived: alerts, messages, lines or calls.
        pub(super) sent: Counter = "sent_total";
        /// Attempts to notify that failed, by reason.
        pub(super) failures: EnumFamily<Counter, Failure> = "failures_total";
        /// Notifications that were given up, by reason.
        pub(super) dropped: EnumFamily<Counter, Loss> = "dropped_total";
        /// Notifications that wait.
        pub(super) queue: Gauge = "queue_length";
        /// When the endpoint last took a notification, since 1970; 0 before the first.
        pub(super) last_success: Gauge = "last_success_timestamp_seconds", unit(Unit::Seconds);
    }
}

/// Returns the declarations of this crate's own metrics.
pub fn own_declarations() -> Vec<Bundle> {
    vec![in_scope(Endpoint::declaration(), &["handler", "endpoint"])]
}
