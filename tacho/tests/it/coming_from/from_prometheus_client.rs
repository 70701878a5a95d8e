//! Generated from docs/start/migrating.md by `the_guides_ports_are_tests`.

use std::time::Duration;
use tachometer::{Buckets, ClientLibrary, Engine, Listener, Metrics as _, Registry};
use tachometer::{Counter, FamilyOf, FloatHistogram, IntGauge, Timing, powf_buckets};

#[derive(tachometer::Labels, Clone, Copy)]
#[metrics(rename_all = "verbatim")]
enum Reason {
    BadScore,
    IPLimit,
}

#[derive(tachometer::Labels)]
#[metrics(start_at_zero = false)] // needed if all labels are enums or booleans
struct Cause {
    reason: Reason,
}

#[derive(tachometer::Labels)]
struct Removal<'a> {
    topic: &'a str,
    #[metrics(flatten)]
    cause: Cause,
}

#[derive(tachometer::Metrics)]
struct MeshMetrics {
    /// Peers in the mesh.
    peers: IntGauge,
    /// Peers removed.
    removals: FamilyOf<Counter, Removal<'static>>, // mesh_removals_total
    /// Peers banned.
    #[metrics(name = "banned_peers_total")] // a stated name needs its `_total`
    bans: FamilyOf<Counter, Cause>,
    /// Duration of a heartbeat.
    #[metrics(name = "heartbeat", buckets = || powf_buckets(0.001, 1.7, 20))]
    heartbeat: Timing, // without `name`, mesh_heartbeat_seconds
    /// Scores of peers.
    score: FloatHistogram,
}

#[test]
fn main() -> Result<(), Box<dyn std::error::Error>> {
    let registry = Registry::new();
    let engine = Engine::builder().registry(&registry).own_metrics(false).start()?;
    let listener = Listener::builder().resemble(ClientLibrary::PrometheusClient);
    let _listener = listener.bind(&engine, "127.0.0.1:0")?;

    // The prefix replaces `sub_registry_with_prefix("mesh")`, and is part of `metric.name()`.
    let score_bounds = vec![-100.0, 0.0, 1e6];
    let mesh = MeshMetrics::register_as(&registry, "mesh", |metric| match metric.name() {
        "mesh_score" => metric.buckets(Buckets::computed(&score_bounds)),
        _ => metric,
    })?;
    mesh.peers.set(6);
    mesh.removals.at(Removal { topic: "blocks", cause: Cause { reason: Reason::BadScore } }).inc();
    mesh.bans.at(Cause { reason: Reason::IPLimit }).inc();
    mesh.heartbeat.record(Duration::from_millis(20));
    mesh.score.record(-2.5);
    super::assert_same_series(&super::prometheus_client_scrape(), &_listener);
    Ok(())
}
