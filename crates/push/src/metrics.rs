//! Self-monitoring metrics for the pusher, recorded if the engine records its own metrics.

use tachometer_engine::declare::Bundle;
use tachometer_engine::runtime::in_scope;
use tachometer_engine::{Counter, EnumFamily, Gauge, Histogram, Unit};

tachometer_engine::labels! {
    /// Why an attempt failed. `Refused`, `Spool` and `Panic` do not cause a retry.
    pub(super) enum Failure("reason") {
        /// The hostname did not resolve.
        Resolve = "resolve",
        /// No address accepted the connection.
        Connect = "connect",
        /// The TLS handshake or session failed, for example because of an untrusted certificate.
        Tls = "tls",
        /// The attempt timed out.
        Timeout = "timeout",
        /// The connection closed before a response arrived.
        Closed = "closed",
        /// The response is invalid.
        Malformed = "malformed",
        /// 429 or 5xx, or rejected credentials that come from a file.
        Status = "status",
        /// 3xx or another 4xx. A retry would get the same response.
        Refused = "refused",
        /// Only some of the datagrams were sent. The rest are retried.
        Partial = "partial",
        /// The spool file could not be written.
        Spool = "spool",
        /// The protocol panicked.
        Panic = "panic",
    }
}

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
        pub(super) failures: EnumFamily<Counter, Failure> = "failures_total";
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
        pub(super) duration: Histogram = "duration_seconds", unit(Unit::Nanoseconds);
    }
}

/// Returns the declarations of this crate's own metrics.
pub fn own_declarations() -> Vec<Bundle> {
    vec![in_scope(TargetMetrics::declaration(), &["target"])]
}
