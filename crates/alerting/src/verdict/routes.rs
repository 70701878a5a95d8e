//! What is missing to judge an HTTP service or an event store.

use super::Run;
use tachometer_query::QueryError;

/// The labels in which the series of one service differ.
const WITHIN_SERVICE: &str = "method, route, endpoint, status, result, projection, overflow";

/// A service has a gap if it `has` some series, and `lacks` others.
struct Gap {
    has: &'static str,
    lacks: &'static str,
    service: &'static str,
    text: &'static str,
}

const GAPS: [Gap; 6] = [
    Gap {
        // Other programs have one of the layer's common names, but seldom both with these labels.
        has: r#"http_route_outcomes_total or http_route_requests_overdue
            or http_requests_total{route!="", status!=""} and ignoring (method, route, status) http_requests_in_flight"#,
        lacks: r#"http_route_outcomes_total{route!="", result!=""}"#,
        service: "HTTP service",
        text: "the routes are not checked one by one. That needs http_route_outcomes_total with its \
               labels route and result, which a current HttpLayer::new records.",
    },
    Gap {
        has: "http_route_outcomes_total",
        lacks: "http_route_requests_overdue",
        service: "HTTP service",
        text: "no route is seen to have a latency, so requests that are late or hang are not checked. \
               State one with HttpLayer::latency, and let the scraper keep http_route_requests_overdue.",
    },
    Gap {
        has: "allsource_events_ingested_total > 0 or allsource_http_requests_total",
        lacks: r#"allsource_http_route_outcomes_total{endpoint!="", result!=""}
            or allsource_http_requests_total{endpoint!="", status!=""}"#,
        service: "event store",
        text: "the routes are not checked one by one. That needs allsource_http_requests_total with its \
               labels endpoint and status, which HttpLayer::event_store records.",
    },
    Gap {
        has: "allsource_http_requests_total or allsource_http_route_outcomes_total",
        lacks: r#"allsource_http_route_requests_overdue
            and ignoring (result) allsource_http_route_outcomes_total{result="late"}"#,
        service: "event store",
        text: "no route is seen to have a latency, so requests that are late or hang are not checked. \
               That needs the series allsource_http_route_*, which HttpLayer::event_store records for \
               ingests and for the routes given to HttpLayer::latency.",
    },
    Gap {
        has: "allsource_projection_events_processed",
        lacks: "allsource_projection_position and ignoring (projection) allsource_log_position",
        service: "event store",
        text: "a projection that stops or falls behind would not show. Set log_position and \
               projection_position of EventStoreConditionMetrics.",
    },
    Gap {
        has: "allsource_storage_size_bytes > 0",
        lacks: "allsource_storage_capacity_bytes > 0",
        service: "event store",
        text: "storage that is nearly full would not show. Set storage_capacity of \
               EventStoreConditionMetrics.",
    },
];

/// Whether [`unchecked`] lists what the alert with this name lacks.
pub(crate) fn is_reviewed(alert_name: &str) -> bool {
    matches!(alert_name, "HttpClientsUnserved" | "HttpErrors")
}

/// Returns what cannot be checked, each with the call or the series that would show it.
pub(super) fn unchecked(run: Run<'_>) -> Result<Vec<String>, QueryError> {
    let mut sentences = Vec::new();
    for Gap { has, lacks, service, text } in GAPS {
        let services = format!("group without ({WITHIN_SERVICE})");
        let found = run(&format!("count({services} ({has}) unless {services} ({lacks}))"))?;
        if let Some((_, count)) = found.first() {
            let plural = if *count == 1.0 { "" } else { "s" };
            sentences.push(format!("In {count} {service}{plural}, {text}"));
        }
    }
    Ok(sentences)
}
