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
    let overview = instrumented(&dashboard, &control_plane, move |dashboard, _| {
        let nodes = shared.nodes.lock().clone();
        dashboard.overview(&nodes)
    });
    let timeseries = instrumented(&dashboard, &control_plane, Dashboard::timeseries);
    let top_entities = instrumented(&dashboard, &control_plane, Dashboard::top_entities);
    builder
        .endpoint("/api/v1/dashboard/overview", overview)
        .endpoint("/api/v1/dashboard/timeseries", timeseries)
        .endpoint("/api/v1/dashboard/top_entities", top_entities)
}

/// Wraps a handler so that it responds with JSON and records each request.
fn instrumented<H: Fn(&Dashboard, &EndpointRequest<'_>) -> Result<Value, EndpointError>>(
    dashboard: &Arc<Dashboard>,
    control_plane: &ControlPlaneMetrics,
    handler: H,
) -> impl Fn(&EndpointRequest<'_>) -> Result<EndpointAnswer, EndpointError> + use<H> {
    let dashboard = dashboard.clone();
    let metrics = control_plane.clone();
    move |request| {
        let start = Instant::now();
        let response =
            handler(&dashboard, request).map(|json| EndpointAnswer::json(json.to_string()));
        // HEAD requests are counted as GET.
        let (method, path) = ("GET", request.path());
        let status = response.as_ref().err().map_or(200, EndpointError::status).to_string();
        metrics.http_requests.at([method, path, &status]).inc();
        metrics.http_request_duration.at([method, path]).record_duration(start.elapsed());
        response
    }
}
