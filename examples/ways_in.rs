//! Installs several adapters, so that code instrumented for other libraries records into one
//! engine.
//!
//! `cargo run --example ways_in --features axum,metrics,opentelemetry,process,tokio,tracing`.

use axum::{Router, routing::get};
use opentelemetry::{Context, trace::TraceContextExt as _};
use std::error::Error;
use tachometer::{Encoder as _, Engine, OpenMetricsEncoder, Registry, facade};
use tracing_subscriber::{Layer as _, filter::LevelFilter, layer::SubscriberExt as _};

fn main() -> Result<(), Box<dyn Error>> {
    let runtime = tokio::runtime::Builder::new_current_thread().build()?;
    let handle = runtime.handle().clone();

    // Histograms of `metrics` and OpenTelemetry link their values to the current sampled span.
    facade::exemplars_from(|| {
        Context::map_current(|context| {
            let span = context.span();
            let ids = Some(span.span_context()).filter(|ids| ids.is_sampled())?;
            facade::TraceContext::new(ids.trace_id().to_bytes(), ids.span_id().to_bytes())
        })
    })?;

    // metrics: every crate that uses `counter!`, `gauge!`, `histogram!`
    facade::metrics::Recorder::new(Registry::global())?.install()?;

    // tracing: durations by span, events by level, exemplars of the current trace
    let layer = facade::tracing::MetricsLayer::builder().span_targets(true).exemplars(true);
    let layer = layer.build(Registry::global())?.with_filter(LevelFilter::INFO);
    tracing::subscriber::set_global_default(tracing_subscriber::registry().with(layer))?;

    // OpenTelemetry's API: counters, up-down counters, gauges, histograms, observables
    let provider = facade::opentelemetry::MeterProvider::new(Registry::global())?;
    opentelemetry::global::set_meter_provider(provider.prometheus_compat(true));

    // tower and axum: requests by method, route template and status; durations; in flight
    let requests = facade::tower::HttpLayer::new(Registry::global())?;
    let app: Router = Router::new().route("/users/{id}", get(|| async { "a user" }));
    let app = app.layer(requests.exemplars(facade::tower::traceparent));

    // the process (CPU, memory, files, faults, disk, network) and a tokio runtime
    facade::process::register(Registry::global())?;
    facade::tokio::register(Registry::global(), &handle)?;

    use_metrics();
    use_tracing();
    use_opentelemetry();
    runtime.block_on(send_requests(app))?;

    // In OpenMetrics, a bucket links to the trace of one of its values.
    let engine = Engine::builder().start()?;
    let output = OpenMetricsEncoder::new().to_vec(&engine.refresh());
    print!("{}", String::from_utf8_lossy(&output));
    Ok(())
}

// The rest is ordinary instrumented code, which does not mention tachometer.

fn use_metrics() {
    metrics::describe_histogram!("job.duration", metrics::Unit::Milliseconds, "Time per job.");
    metrics::histogram!("job.duration").record(12.5);
    metrics::counter!("jobs_total", "queue" => "mail").increment(1);
    metrics::gauge!("pool.connections").set(8.0);
}

fn use_tracing() {
    tracing::info_span!("query").in_scope(|| tracing::info!("done"));
}

fn use_opentelemetry() {
    let meter = opentelemetry::global::meter("shop");
    let orders = meter.u64_counter("orders.placed").with_description("Orders placed.").build();
    orders.add(1, &[opentelemetry::KeyValue::new("country", "is")]);
    meter.f64_histogram("orders.latency").with_unit("ms").build().record(2.5, &[]);
}

/// Calls the router directly instead of listening on a socket, so that the example ends.
async fn send_requests(app: Router) -> Result<(), Box<dyn Error>> {
    for path in ["/users/1", "/users/2", "/nowhere"] {
        let trace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
        let request = http::Request::builder().uri(path).header("traceparent", trace);
        tower::ServiceExt::oneshot(app.clone(), request.body(axum::body::Body::empty())?).await?;
    }
    Ok(())
}
