//! The endpoints that `tacho fleet` adds to its listener.

use std::sync::Arc;
use std::time::Instant;

use serde_json::Value;
use tachometer::ListenerBuilder;
use tachometer::catalogue::event_store::ControlPlaneMetrics;
use tachometer::serve::{EndpointAnswer, EndpointError, EndpointRequest};

use super::Shared;
use super::dashboard::Dashboard;

/// Adds the endpoints under `/api/v1/dashboard`. Their requests are counted and timed in the
/// metrics of `control_plane`.
pub(super) fn add_endpoints(
    builder: ListenerBuilder,
    dashboard: Dashboard,
    shared: Arc<Shared>,
    control_plane: ControlPlaneMetrics,
) -> ListenerBuilder {
    let dashboard = Arc::new(dashboard);
    let route = |name: &'static str| (format!("/api/v1/dashboard/{name}"), dashboard.clone());
    let (path, handler) = route("overview");
    let builder = builder.endpoint(
        path,
        instrumented(&control_plane, move |_| {
            let nodes = shared.nodes.lock().clone();
            handler.overview(&nodes)
        }),
    );
    let (path, handler) = route("timeseries");
    let builder = builder
        .endpoint(path, instrumented(&control_plane, move |request| handler.timeseries(request)));
    let (path, handler) = route("top_entities");
    builder
        .endpoint(path, instrumented(&control_plane, move |request| handler.top_entities(request)))
}

/// Wraps a handler so that it responds with JSON and records each request.
fn instrumented<A: Fn(&EndpointRequest<'_>) -> Result<Value, EndpointError>>(
    control_plane: &ControlPlaneMetrics,
    handler: A,
) -> impl Fn(&EndpointRequest<'_>) -> Result<EndpointAnswer, EndpointError> + use<A> {
    let metrics = control_plane.clone();
    move |request| {
        let start = Instant::now();
        let response = handler(request).map(|json| EndpointAnswer::json(json.to_string()));
        // HEAD requests are counted as GET.
        let (method, path) = ("GET", request.path());
        let status = response.as_ref().err().map_or(200, EndpointError::status).to_string();
        metrics.http_requests.at([method, path, &status]).inc();
        metrics.http_request_duration.at([method, path]).record_duration(start.elapsed());
        response
    }
}
