//! What is missing to judge an HTTP service, an event store or a canary.

use super::ceased::{ADD_CANARY, Traffic, without_canary};
use super::in_services;
use crate::Run;
use tachometer_query::QueryError;

/// The labels in which the series of one service differ.
const WITHIN_SERVICE: &str = "method, route, endpoint, status, code, result, projection, overflow";

/// The counters of all requests, each with the name of its kind of service. A control plane may rightly be idle.
const COUNTERS: [(&str, &str); 2] = [
    ("http_route_outcomes_total", "HTTP service"),
    ("allsource_http_requests_total", "event store"),
];

/// A fleet counts the requests to its own dashboard in these series too.
const CONTROL_PLANES: &str = "(allsource_control_plane_http_requests_total or allsource_control_plane_http_route_outcomes_total) \
                              unless on (instance) fleet_targets";

/// A service has a gap if it `has` some series, and `lacks` others if any are given.
struct Gap {
    has: &'static str,
    lacks: Option<&'static str>,
    service: &'static str,
    text: &'static str,
}

const GAPS: [Gap; 11] = [
    Gap {
        // Other programs have one of the layer's common names, but seldom both with these labels.
        has: r#"http_route_outcomes_total or http_route_requests_overdue
            or http_requests_total{route!="", status!=""} and ignoring (method, route, status) http_requests_in_flight"#,
        lacks: Some(r#"http_route_outcomes_total{method!="", route!="", result!=""}"#),
        service: "HTTP service",
        text: "the routes are not checked one by one. That needs http_route_outcomes_total with its \
               labels method, route and result, which a current HttpLayer::new records.",
    },
    Gap {
        has: "http_route_outcomes_total",
        lacks: Some("http_route_requests_overdue"),
        service: "HTTP service",
        text: "no route is seen to have a latency, so requests that are late or hang are not checked. \
               State one with HttpLayer::latency, and let the scraper keep http_route_requests_overdue.",
    },
    Gap {
        // The braces of axum's wildcard are left out of the pattern, because they would need escapes.
        has: r#"http_grpc_responses_total{route=~"unmatched|.*/.[*].*", code!="UNIMPLEMENTED"}"#,
        lacks: None,
        service: "gRPC service",
        text: "the methods share one route, so one that fails can hide behind a busy one. Call \
               HttpLayer::grpc_methods(true).",
    },
    Gap {
        has: "allsource_events_ingested_total > 0 or allsource_http_requests_total",
        lacks: Some(r#"allsource_http_route_outcomes_total{method!="", endpoint!="", result!=""}
            or allsource_http_requests_total{method!="", endpoint!="", status!=""}"#),
        service: "event store",
        text: "the routes are not checked one by one. That needs allsource_http_requests_total with its \
               labels method, endpoint and status, which HttpLayer::event_store records.",
    },
    Gap {
        has: "allsource_http_requests_total or allsource_http_route_outcomes_total",
        lacks: Some(r#"allsource_http_route_requests_overdue
            and ignoring (result) allsource_http_route_outcomes_total{result="late"}"#),
        service: "event store",
        text: "no route is seen to have a latency, so requests that are late or hang are not checked. \
               That needs the series allsource_http_route_*, which HttpLayer::event_store records for \
               ingests and for the routes given to HttpLayer::latency.",
    },
    Gap {
        has: CONTROL_PLANES,
        lacks: Some(r#"allsource_control_plane_http_route_outcomes_total{method!="", endpoint!="", result!=""}
            or allsource_control_plane_http_requests_total{method!="", endpoint!="", status!=""}"#),
        service: "control plane",
        text: "the routes are not checked one by one. That needs allsource_control_plane_http_requests_total \
               with its labels method, endpoint and status, which HttpLayer::control_plane records.",
    },
    Gap {
        has: CONTROL_PLANES,
        lacks: Some(r#"allsource_control_plane_http_route_requests_overdue
            and ignoring (result) allsource_control_plane_http_route_outcomes_total{result="late"}"#),
        service: "control plane",
        text: "no route is seen to have a latency, so requests that are late or hang are not checked. \
               State one with HttpLayer::latency, and let the scraper keep the series \
               allsource_control_plane_http_route_*.",
    },
    Gap {
        has: "(http_route_requests_overdue == 0 unless ignoring (result) http_route_outcomes_total > 0)
            or (allsource_http_route_requests_overdue == 0
                unless ignoring (result) allsource_http_route_outcomes_total > 0)
            or (allsource_control_plane_http_route_requests_overdue == 0
                unless ignoring (result) allsource_control_plane_http_route_outcomes_total > 0)",
        lacks: None,
        service: "HTTP service",
        text: "a route has a latency, but no request has counted for it. If it has clients, their hangs \
               would not show. Give HttpLayer::latency the route's template, and add the layer with \
               Router::layer.",
    },
    Gap {
        // An application may have a metric of this name, but hardly with these results.
        has: r#"canary_requests_total{canary="", result="hanging"} or canary_requests_total{canary!="", result=""}"#,
        lacks: None,
        service: "service",
        text: "the canary is not checked. That needs canary_requests_total with its labels canary \
               and result.",
    },
    Gap {
        has: "allsource_projection_events_processed",
        lacks: Some("allsource_projection_position and ignoring (projection) allsource_log_position"),
        service: "event store",
        text: "a projection that stops or falls behind would not show. Set log_position and \
               projection_position of EventStoreConditionMetrics.",
    },
    Gap {
        has: "allsource_storage_size_bytes > 0",
        lacks: Some("allsource_storage_capacity_bytes > 0"),
        service: "event store",
        text: "storage that is nearly full would not show. Set storage_capacity of \
               EventStoreConditionMetrics.",
    },
];

/// Whether any series shows a service that could have a gap. If not, this one query spares a server all others.
pub(super) fn has_services(run: Run<'_>) -> Result<bool, QueryError> {
    let signs = GAPS.iter().map(|gap| gap.has).chain(COUNTERS.map(|(counter, _)| counter));
    let signs = Vec::from_iter(signs.map(|sign| format!("group({sign})")));
    Ok(!run(&signs.join(" or "))?.is_empty())
}

/// Returns what cannot be checked, each with the call or the series that would show it.
pub(super) fn unchecked(run: Run<'_>) -> Result<Vec<String>, QueryError> {
    let mut sentences = Vec::new();
    for Gap { has, lacks, service, text } in GAPS {
        let services = format!("group without ({WITHIN_SERVICE})");
        let found = match lacks {
            Some(lacks) => run(&format!("{services} ({has}) unless {services} ({lacks})"))?,
            None => run(&format!("{services} ({has})"))?,
        };
        sentences.extend(in_services(found.len(), service, text));
    }
    Ok(sentences)
}

/// Returns sentences about the services that have no canary, and whose routes get no more requests.
pub(super) fn unvisited(nodes: &str, run: Run<'_>) -> Result<Vec<String>, QueryError> {
    let gap = format!("steady requests have ceased on all nodes, and {ADD_CANARY}");
    let mut sentences = Vec::new();
    for (counter, service) in COUNTERS {
        let without = format!("{WITHIN_SERVICE}, {nodes}");
        let traffic = Traffic { counters: counter.to_owned(), without };
        let services = run(&traffic.has_ceased(&traffic))?;
        sentences.extend(in_services(without_canary(services, nodes, run)?, service, &gap));
    }
    Ok(sentences)
}
