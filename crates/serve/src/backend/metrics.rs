//! Self-monitoring metrics for calls to a backend.

use super::BackendError;
use std::time::Duration;
use tachometer_engine::{Counter, EnumFamily, Histogram, Unit};

tachometer_engine::labels! {
    /// The outcome of a call.
    enum Outcome("outcome") {
        Success = "answered",
        /// An API error: the query is invalid or cannot be evaluated.
        Error = "error",
        Unreachable = "unreachable",
        TimedOut = "timeout",
        TooLarge = "too_large",
        Malformed = "malformed",
        Denied = "denied",
    }
}

tachometer_engine::bundle! {
    /// Metrics of calls to the query backend.
    pub(crate) struct Calls("tachometer_backend_") {
        "Query backend":
        /// Calls to the query backend by outcome.
        calls: EnumFamily<Counter, Outcome> = "calls_total";
        /// Time from a call to the query backend to the end of its response.
        duration: Histogram = "call_duration_seconds", unit(Unit::Nanoseconds),
            buckets(tachometer_engine::runtime::EXCHANGE_BUCKETS);
    }
}

impl Calls {
    pub(super) fn record(&self, error: Option<&BackendError>, elapsed: Duration) {
        let outcome = match error {
            None => Outcome::Success,
            Some(BackendError::Answered { .. }) => Outcome::Error,
            Some(BackendError::Unreachable { .. }) => Outcome::Unreachable,
            Some(BackendError::TimedOut { .. }) => Outcome::TimedOut,
            Some(BackendError::TooLarge { .. }) => Outcome::TooLarge,
            Some(BackendError::Malformed { .. }) => Outcome::Malformed,
            Some(BackendError::Denied { .. }) => Outcome::Denied,
        };
        self.calls.at(outcome).inc();
        self.duration.record_duration(elapsed);
    }
}
