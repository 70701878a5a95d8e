//! Defines the series from which the rules in [`served`](crate::served) decide whether the routes
//! of an event store and of its control plane serve their clients.
//!
//! A route is judged by the outcomes that `HttpLayer` records, or else by the statuses of its
//! requests.

use crate::http::OUTCOME_LIMIT;
use crate::served::{Cancelled, Hanging, Late, RequestSeries, Service, description};
use std::time::Duration;
use tachometer_engine::{Counter, FamilyOf, UpDownCounter, bundle};

/// An ingest is late after this time, which is ten times the latency at which
/// `HighIngestionLatency` warns.
const INGEST_LATENCY: Duration = Duration::from_secs(1);

/// The PromQL label matchers for the routes that ingest events, given the label that has the route.
/// They must select the same routes as [`stated_latency`].
macro_rules! ingests {
    ($route:literal) => {
        concat!(r#"method="POST", "#, $route, r#"=~".*/events(/batch)?""#)
    };
}
/// The matchers for each place of the route. A Kubernetes ServiceMonitor gives its targets the label
/// `endpoint`, so Prometheus then stores ours as `exported_endpoint`.
pub(super) const INGESTS: [&str; 2] = [ingests!("endpoint"), ingests!("exported_endpoint")];

/// Returns the time after which a request to a route of an event store is late. Only the routes
/// that ingest events have one, because a query, a replay or a compaction may rightly take any
/// time.
#[doc(hidden)]
#[inline]
pub fn stated_latency(method: &str, route: &str) -> Option<Duration> {
    let is_of_events = route.ends_with("/events") || route.ends_with("/events/batch");
    (method == "POST" && is_of_events).then_some(INGEST_LATENCY)
}

bundle! {
    /// How the routes of an event store and of its control plane serve their clients. `HttpLayer` records
    /// these metrics, and the alerts of those two bundles read them.
    #[non_exhaustive]
    pub struct RouteMetrics("allsource_", "Event store routes") {
        "Store":
        /// Requests by `result`: `ok`, `error`, `late` for the route's latency or a timeout, or `cancelled` before
        /// that. Each counts once, and a good response when its body ends. Mistakes of clients are left out, or are `ignored` once the
        /// route has had a cancellation.
        pub outcomes: FamilyOf<Counter, [String; 3]> =
            "http_route_outcomes_total", keys(["method", "endpoint", "result"]), limit(OUTCOME_LIMIT)
            => asks("Which endpoints serve their clients?"), titled("Outcomes of requests");
        /// Requests that still have no response after their route's latency. A route without one has no series.
        pub overdue: FamilyOf<UpDownCounter, [String; 2]> = "http_route_requests_overdue", keys(["method", "endpoint"])
            => asks("On which endpoints do requests hang?"), titled("Overdue requests to the store");
        /// Good responses whose body was not ready at once, by `event`: `opened` at its first wait, and `closed` at its end.
        pub streams: FamilyOf<Counter, [String; 3]> =
            "http_route_streams_total", keys(["method", "endpoint", "event"]), limit(OUTCOME_LIMIT)
            => asks("Which endpoints stream their responses?"), titled("Streams of the store");

        "Control plane":
        /// Requests to the control plane by `result`, as for the store.
        pub control_plane_outcomes: FamilyOf<Counter, [String; 3]> =
            "control_plane_http_route_outcomes_total", keys(["method", "endpoint", "result"]), limit(OUTCOME_LIMIT)
            => asks("Which endpoints serve their clients?"), titled("Outcomes of control plane requests");
        /// Requests to the control plane that still have no response after their route's latency.
        pub control_plane_overdue: FamilyOf<UpDownCounter, [String; 2]> =
            "control_plane_http_route_requests_overdue", keys(["method", "endpoint"])
            => asks("On which endpoints do requests hang?"), titled("Overdue control plane requests");
        /// Streamed responses of the control plane by `event`, as for the store.
        pub control_plane_streams: FamilyOf<Counter, [String; 3]> =
            "control_plane_http_route_streams_total", keys(["method", "endpoint", "event"]), limit(OUTCOME_LIMIT)
            => asks("Which endpoints stream their responses?"), titled("Streams of the control plane");
    }
}

pub(super) fn store() -> Service {
    Service {
        recorded_as: "allsource:http_requests",
        requests: RequestSeries {
            outcome: "result, status",
            ended: concat!(
                r#"allsource_http_route_outcomes_total{result=~"ok|error|late"} or "#,
                r#"allsource_http_requests_total{status!~"4.."}"#,
            ),
            stand_in: None,
            streams: Some("allsource_http_route_streams_total"),
            failed: concat!(
                r#"allsource_http_route_outcomes_total{result="error"} or "#,
                r#"allsource_http_requests_total{status=~"5..|error|panicked"}"#,
            ),
            // If `HttpLayer` records no outcomes, every cancelled ingest counts as late. Only that
            // layer can tell that a client gave up before the request was late.
            late: Late::Counters(concat!(
                r#"allsource_http_route_outcomes_total{result="late"} or "#,
                r#"allsource_http_requests_total{status="cancelled", "#,
                ingests!("endpoint"),
                r#"} or allsource_http_requests_total{status="cancelled", "#,
                ingests!("exported_endpoint"),
                "}",
            )),
            hanging: Hanging::Gauges("allsource_http_route_requests_overdue".to_owned()),
            cancelled: Some(Cancelled {
                requests: r#"allsource_http_route_outcomes_total{result="cancelled"}"#,
                are_ended: false,
                answered: r#"allsource_http_route_outcomes_total{result=~"ok|ignored"}"#,
            }),
        },
        elsewhere: None,
        page: ("HttpErrors", "HTTP requests are failing"),
        warning: ("EventStoreClientsDegraded", "Some clients of the event store are not served"),
        component: "network",
        description: description!(
            "allsource:http_requests",
            "requests to {{ $labels.method }} {{ or $labels.exported_endpoint $labels.endpoint }}"
        ),
        action: "Check the log for the errors of this endpoint, and the store's other alerts.",
    }
}

pub(super) fn control_plane() -> Service {
    Service {
        recorded_as: "allsource:control_plane_http_requests",
        requests: RequestSeries {
            outcome: "result, status",
            ended: concat!(
                r#"allsource_control_plane_http_route_outcomes_total{result=~"ok|error|late"} or "#,
                r#"allsource_control_plane_http_requests_total{status!~"4.."}"#,
            ),
            stand_in: None,
            streams: Some("allsource_control_plane_http_route_streams_total"),
            failed: concat!(
                r#"allsource_control_plane_http_route_outcomes_total{result="error"} or "#,
                r#"allsource_control_plane_http_requests_total{status=~"5..|error|panicked"}"#,
            ),
            late: Late::Counters(
                r#"allsource_control_plane_http_route_outcomes_total{result="late"}"#,
            ),
            hanging: Hanging::Gauges(
                "allsource_control_plane_http_route_requests_overdue".to_owned(),
            ),
            cancelled: Some(Cancelled {
                requests: r#"allsource_control_plane_http_route_outcomes_total{result="cancelled"}"#,
                are_ended: false,
                answered: r#"allsource_control_plane_http_route_outcomes_total{result=~"ok|ignored"}"#,
            }),
        },
        elsewhere: None,
        page: ("ControlPlaneClientsUnserved", "The clients of the control plane are not served"),
        warning: (
            "ControlPlaneClientsDegraded",
            "Some clients of the control plane are not served",
        ),
        component: "network",
        description: description!(
            "allsource:control_plane_http_requests",
            "requests to {{ $labels.method }} {{ or $labels.exported_endpoint $labels.endpoint }}"
        ),
        action: "Check the log for the errors of this endpoint, and the health of the core nodes.",
    }
}
