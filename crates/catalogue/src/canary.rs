//! The requests of canaries. A canary acts as a client of a service, so it also notices the
//! failures that no node can see, such as a listener that accepts no connections.
//!
//! `tachometer::facade::canary` and the `[canary.NAME]` sections of a configuration record these
//! metrics.

use crate::meaning::{Meaning, Role, Topic};
use crate::served::{Hanging, Judges as _, Late, RequestSeries, Service, description};
use tachometer_engine::{Buckets, Counter, FamilyOf, Histogram, Unit, bundle};

bundle! {
    /// The requests that canaries make, as a client would.
    #[non_exhaustive]
    pub struct CanaryMetrics("canary_", "Canary") {
        /// Requests of each `canary`, by `result`: `ok`, `error`, `late`, or `hanging` for one that was
        /// not made because an earlier one was overdue.
        pub requests: FamilyOf<Counter, [String; 2]> = "requests_total", keys(["canary", "result"])
            => asks("Is the canary served?"), titled("Canary requests per second"), judges(service());
        /// Time that a canary waited for a request that was served, including its retries.
        pub request_duration: FamilyOf<Histogram, [String; 1]> = "request_duration_seconds", unit(Unit::Nanoseconds), keys(["canary"]),
            buckets(Buckets::Compact)
            => asks("How long does the canary wait?"), titled("Canary latency");
    }
}

pub(crate) fn service() -> Service {
    Service {
        recorded_as: "canary:requests",
        requests: RequestSeries {
            outcome: "result",
            // Require the label `canary`. An application may have its own metric of this name, for
            // a canary release.
            ended: r#"canary_requests_total{canary!=""}"#,
            stand_in: None,
            streams: None,
            failed: r#"canary_requests_total{result="error"}"#,
            late: Late::Counters(r#"canary_requests_total{result="late"}"#),
            hanging: Hanging::Counters(r#"canary_requests_total{result="hanging"}"#),
            cancelled: None,
        },
        elsewhere: None,
        page: ("CanaryUnserved", "A canary is not served"),
        warning: ("CanaryDegraded", "Some requests of a canary are not served"),
        component: "clients",
        description: description!("canary:requests", "requests of the canary {{ $labels.canary }}"),
        action: "Read the canary's error in the log of its process. If no other alert fires, check the service's listeners and the path to them.",
    }
}

pub(crate) const MEANINGS: &[Meaning] = &[
    Meaning::new("CanaryDegraded", Role::Cluster).about(Topic::Canary),
    Meaning::new("CanaryUnserved", Role::Cluster).about(Topic::Canary),
];
