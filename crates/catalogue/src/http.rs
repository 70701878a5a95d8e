//! Whether the routes of an HTTP or gRPC service serve their clients. `HttpLayer::new` of the
//! `tower` adapter records these metrics.
//!
//! The layer's other metrics, such as `http_requests_total`, are not in the bundle. Many programs
//! export those names with other labels and types, and a fleet must neither drop nor judge their
//! series.

use crate::meaning::{Meaning, Role};
use crate::served::{Cancelled, Hanging, Judges as _, Late, RequestSeries, Service, description};
use tachometer_engine::limits::DEFAULT_FAMILY_LIMIT;
use tachometer_engine::{Counter, FamilyOf, UpDownCounter, bundle};

/// The most series that a counter of request outcomes may have. It is five times the default,
/// because a route has a series for each of five results.
pub(crate) const OUTCOME_LIMIT: usize = 5 * DEFAULT_FAMILY_LIMIT;

bundle! {
    /// How the routes of an HTTP or gRPC service serve their clients.
    #[non_exhaustive]
    pub struct HttpMetrics("http_", "HTTP") {
        "Routes":
        /// Requests by `result`: `ok`, `error`, `late` for the route's latency or a timeout, or `cancelled` before
        /// that. Each counts once, and a good response when its body ends. Mistakes of clients are left out, or are `ignored` once the
        /// route has had a cancellation.
        pub outcomes: FamilyOf<Counter, [String; 3]> = "route_outcomes_total", keys(["method", "route", "result"]), limit(OUTCOME_LIMIT)
            => asks("Which routes serve their clients?"), titled("Outcomes of HTTP requests"), headline(), judges(service());
        /// Requests that still have no response after their route's latency. A route without one has no series.
        pub overdue: FamilyOf<UpDownCounter, [String; 2]> = "route_requests_overdue", keys(["method", "route"])
            => asks("On which routes do requests hang?"), titled("Overdue HTTP requests");
        /// Good responses whose body was not ready at once, by `event`: `opened` at its first wait, and `closed` at its end.
        pub streams: FamilyOf<Counter, [String; 3]> = "route_streams_total", keys(["method", "route", "event"]), limit(OUTCOME_LIMIT)
            => asks("Which routes stream their responses?"), titled("HTTP streams");
    }
}

fn service() -> Service {
    Service {
        recorded_as: "http:route_requests",
        requests: RequestSeries {
            outcome: "result",
            ended: r#"http_route_outcomes_total{result=~"ok|error|late"}"#,
            stand_in: None,
            streams: Some("http_route_streams_total"),
            failed: r#"http_route_outcomes_total{result="error"}"#,
            late: Late::Counters(r#"http_route_outcomes_total{result="late"}"#),
            hanging: Hanging::Gauges("http_route_requests_overdue".to_owned()),
            cancelled: Some(Cancelled {
                requests: r#"http_route_outcomes_total{result="cancelled"}"#,
                are_ended: false,
                answered: r#"http_route_outcomes_total{result=~"ok|ignored"}"#,
            }),
        },
        elsewhere: None,
        page: ("HttpClientsUnserved", "The clients of an HTTP route are not served"),
        warning: ("HttpClientsDegraded", "Some clients of an HTTP route are not served"),
        component: "network",
        description: description!(
            "http:route_requests",
            "requests to {{ $labels.method }} {{ $labels.route }}"
        ),
        action: "Check the log for the errors of this route, and whatever its handler waits for.",
    }
}

pub(crate) const MEANINGS: &[Meaning] = &[
    Meaning::new("HttpClientsDegraded", Role::Separate),
    Meaning::new("HttpClientsUnserved", Role::Separate).of_routes(),
];
