//! The pusher's log messages, and its metrics about itself. The metrics are registered only if the
//! engine's `own_metrics` setting is on.
//!
//! A *payload* is one encoded message for a target, and the *spool* is the target's queue of them.

use tachometer_engine::declare::Bundle;
use tachometer_engine::diagnostics::Part;
use tachometer_engine::runtime::{EngineHandle, in_scope};
use tachometer_engine::{Counter, EnumFamily, Gauge, Histogram, Unit};
use tachometer_net::delivery::{self, LogPhrases, Metrics};

tachometer_net::failure_reasons!(IncompleteWrite = "partial", Spool = "spool");

tachometer_engine::labels! {
    /// Why a payload was dropped.
    pub(super) enum DropReason("reason") {
        /// It was the oldest in a full spool.
        Full = "full",
        /// A later payload with the same series replaced it.
        Superseded = "superseded",
        /// It is larger than the whole spool.
        TooLarge = "too_large",
        /// The target permanently rejected it.
        Refused = "refused",
        /// The pusher stopped before it was delivered, and the spool is in memory.
        Shutdown = "shutdown",
        /// Too many series ended while the target was unavailable, so a final value was dropped.
        TooManyEnded = "gone",
        /// It was in a corrupt part of the spool file. This is counted once per file.
        Damaged = "damaged",
    }
}

tachometer_engine::bundle! {
    /// Metrics about one push target.
    pub(super) struct TargetMetrics("tachometer_push_") {
        "Pusher":
        /// Payloads that the target accepted.
        pub(super) sent: Counter = "sent_total";
        /// Failed push attempts, by reason.
        pub(super) failures: EnumFamily<Counter, FailureReason> = "failures_total";
        /// Dropped payloads, by reason.
        pub(super) dropped: EnumFamily<Counter, DropReason> = "dropped_total";
        /// Points that the target rejected from otherwise accepted payloads.
        pub(super) rejected_points: Counter = "rejected_points_total";
        /// Payloads queued in the spool.
        pub(super) spool_entries: Gauge = "spool_entries";
        /// Size of the payloads queued in the spool.
        pub(super) spool_bytes: Gauge = "spool_bytes", unit(Unit::Bytes);
        /// Unix time at which the target last accepted a payload, or 0 if it has accepted none.
        pub(super) last_success: Gauge = "last_success_timestamp_seconds", unit(Unit::Seconds);
        /// Duration of a push attempt, successful or not, including name resolution.
        pub(super) duration: Histogram = "duration_seconds", unit(Unit::Nanoseconds),
            buckets(tachometer_engine::runtime::EXCHANGE_BUCKETS);
    }
}

pub(super) type Reporter = delivery::Reporter<FailureReason, DropReason>;

const LOG_PHRASES: LogPhrases = LogPhrases {
    failing: "",
    retrying: "the data stays queued and is retried",
    recovered: "accepts metrics again",
    items_are: "data is",
};

/// Returns the reporter of the target called `name`.
pub(super) fn reporter(
    engine: &EngineHandle,
    name: &str,
    metrics: Option<&TargetMetrics>,
) -> Reporter {
    let metrics = metrics.map(|metrics| Metrics {
        queue_length: metrics.spool_entries.clone(),
        sent: metrics.sent.clone(),
        failures: metrics.failures.clone(),
        dropped: metrics.dropped.clone(),
        last_success: metrics.last_success.clone(),
    });
    Reporter::new(engine, Part::Push, format!("push target {name:?}"), &LOG_PHRASES, metrics)
}

/// Returns the declarations of this crate's self-monitoring metrics.
pub fn self_monitoring_declarations() -> Vec<Bundle> {
    vec![in_scope(TargetMetrics::declaration(), &["target"])]
}
