//! Generated from docs/start/migrating.md by `the_guides_ports_are_tests`.

use std::time::Duration;
use tachometer::{ClientLibrary, Engine, Listener, Metrics as _, Registry};
use tachometer::{Counter, FamilyOf, Gauge, IntHistogram, Summary};

#[derive(tachometer::Labels)]
struct Request<'a> {
    status: &'a str,
    rpc_service: Option<&'a str>, // "rpc.service", which some call sites omit
}

#[derive(tachometer::Metrics)]
#[metrics(prefix = "ingress", suffixes = false)]
struct IngressMetrics {
    /// Requests received.
    requests_total: FamilyOf<Counter, Request<'static>>, // "ingress.requests.total"
    /// Open connections.
    connections: Gauge,
    /// Duration of a request.
    #[metrics(labels = ["rpc_service"])]
    duration_seconds: FamilyOf<Summary, String>,
    /// Size of a body.
    #[metrics(buckets = [1e3, 1e6])] // from `set_buckets_for_metric`
    body_bytes: IntHistogram,
}

#[test]
fn main() -> Result<(), Box<dyn std::error::Error>> {
    let registry = Registry::new();
    let engine = Engine::builder().registry(&registry).own_metrics(false).start()?;
    let listener = Listener::builder().resemble(ClientLibrary::Prometheus);
    let _listener = listener.bind(&engine, "127.0.0.1:0")?;

    let ingress = IngressMetrics::register(&registry)?;
    ingress.requests_total.at(Request { status: "admitted", rpc_service: None }).inc();
    ingress.requests_total.at(Request { status: "done", rpc_service: Some("cart") }).inc();
    ingress.connections.set(2.0);
    ingress.duration_seconds.at("cart").record_duration(Duration::from_millis(20));
    ingress.body_bytes.record(4096);
    super::assert_same_series(&super::metrics_scrape(), &_listener);
    Ok(())
}
