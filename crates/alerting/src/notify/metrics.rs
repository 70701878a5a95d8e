//! The notifier's log messages, and its metrics about itself. The metrics are registered only if
//! the engine's `own_metrics` setting is on.

use tachometer_engine::declare::Bundle;
use tachometer_engine::diagnostics::Part;
use tachometer_engine::runtime::{EngineHandle, in_scope, register_self_metrics};
use tachometer_engine::{Counter, EnumFamily, Error, Gauge, Registry, Unit};
use tachometer_net::delivery::{self, LogPhrases, Metrics};

tachometer_net::failure_reasons!(IncompleteWrite = "write");

tachometer_engine::labels! {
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
        pub(super) failures: EnumFamily<Counter, FailureReason> = "failures_total";
        /// Notifications dropped, by reason.
        pub(super) dropped: EnumFamily<Counter, DropReason> = "dropped_total";
        /// Notifications queued for delivery.
        pub(super) queue: Gauge = "queue_length";
        /// Unix time of the last successful delivery, or 0 before the first.
        pub(super) last_success: Gauge = "last_success_timestamp_seconds", unit(Unit::Seconds);
    }
}

pub(super) type Reporter = delivery::Reporter<FailureReason, DropReason>;

const LOG_PHRASES: LogPhrases = LogPhrases {
    failing: " does not receive alerts",
    retrying: "they stay queued and are retried",
    recovered: "receives alerts again",
    items_are: "notifications are",
};

/// Registers the metrics of one endpoint of a handler, and returns its reporter.
pub(super) fn reporter(
    engine: &EngineHandle,
    registry: &Registry,
    handler: &str,
    endpoint: &str,
) -> Result<Reporter, Error> {
    let metrics = register_self_metrics(registry, |registry| {
        let scope = registry.scope([("handler", handler), ("endpoint", endpoint)])?;
        let Endpoint { sent, failures, dropped, queue, last_success } = Endpoint::register(&scope)?;
        Ok(Metrics { queue_length: queue, sent, failures, dropped, last_success })
    })?;
    let name = format!("handler {handler:?}: {endpoint}");
    Ok(Reporter::new(engine, Part::Notify, name, &LOG_PHRASES, metrics))
}

/// Returns the declarations of the notifier's self-monitoring metrics.
pub fn self_monitoring_declarations() -> Vec<Bundle> {
    vec![in_scope(Endpoint::declaration(), &["handler", "endpoint"])]
}
