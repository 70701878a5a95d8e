//! What the pusher counts about itself: in the engine's registry, if the engine records its own metrics.

use tachometer_engine::declare::Bundle;
use tachometer_engine::runtime::in_scope;
use tachometer_engine::{Counter, EnumFamily, Gauge, Histogram, Unit};

tachometer_engine::labels! {
    /// Why an attempt failed. After `Refused`, `Spool` and `Panic` it is not made again.
    pub(super) enum Failure("reason") {
        /// The host's name gave no address.
        Resolve = "resolve",
        /// No address took the connection.
        Connect = "connect",
        /// The TLS session did not come about, or broke: a certificate that nobody vouches for, no TLS at all.
        Tls = "tls",
        /// It was not over within the time limit.
        Timeout = "timeout",
        /// The connection broke before there was an answer.
        Closed = "closed",
        /// The answer is not one.
        Malformed = "malformed",
        /// 429 or 5xx, or rejected credentials that come from a file.
        Status = "status",
        /// 3xx or another 4xx: the same again would get the same answer.
        Refused = "refused",
        /// A datagram in the middle of others was refused. The rest is tried again.
        Partial = "partial",
        /// The spool's file could not be written.
        Spool = "spool",
        /// The protocol panicked.
        Panic = "panic",
    }
}

tachometer_engine::labels! {
    /// Why a payload was given up.
    pub(super) enum Loss("reason") {
        /// It was the oldest in a spool that was full.
        Full = "full",
        /// A later page, which says all that it said, took its place.
        Superseded = "superseded",
        /// It alone is larger than the spool.
        TooLarge = "too_large",
        /// The target will not take it.
        Refused = "refused",
        /// The pusher stopped before it was delivered, and the spool is in memory.
        Shutdown = "shutdown",
        /// It is what a series had when it went, and too many had gone while the target was away.
        Gone = "gone",
        /// It was in a part of the spool's file that was damaged: counted once for each such file.
        Damaged = "damaged",
    }
}

tachometer_engine::bundle! {
    /// What the pusher records of a target.
    pub(super) struct Target("tachometer_push_") {
        "Pusher":
        /// Payloads that the target took.
        pub(super) sent: Counter = "sent_total";
        /// Attempts to push that failed, by reason.
        pub(super) failures: EnumFamily<Counter, Failure> = "failures_total";
        /// Payloads that were given up, by reason.
        pub(super) dropped: EnumFamily<Counter, Loss> = "dropped_total";
        /// Points that the target rejected out of payloads that it took.
        pub(super) rejected_points: Counter = "rejected_points_total";
        /// Payloads that wait.
        pub(super) spool_entries: Gauge = "spool_entries";
        /// Bytes of payloads that wait.
        pub(super) spool_bytes: Gauge = "spool_bytes", unit(Unit::Bytes);
        /// When the target last took a payload, since 1970; 0 before the first.
        pub(super) last_success: Gauge = "last_success_timestamp_seconds", unit(Unit::Seconds);
        /// An attempt to push, successful or not, from the look-up of the name to the end.
        pub(super) duration: Histogram = "duration_seconds", unit(Unit::Nanoseconds);
    }
}

/// Returns the declarations of this crate's own metrics.
pub fn own_declarations() -> Vec<Bundle> {
    vec![in_scope(Target::declaration(), &["target"])]
}
