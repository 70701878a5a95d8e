//! Generated from docs/start/migrating.md by `the_guides_ports_are_tests`.

use std::time::Duration;
use tachometer::{Buckets, ClientLibrary, Engine, Listener, Metrics as _, Registry};
use tachometer::{Counter, FamilyOf, IntGauge, IntHistogram, Timing, exponential_buckets};

#[derive(tachometer::Metrics)]
#[metrics(prefix = "store", suffixes = false)]
struct StoreMetrics {
    /// Blocks loaded.
    loaded_blocks: Counter, // store_loaded_blocks
    /// Requests sent.
    #[metrics(labels = ["peer", "kind"])]
    requests_total: FamilyOf<Counter, (String, String)>,
    /// The current round.
    round: IntGauge,
    /// Time to commit a block.
    #[metrics(buckets = Buckets::PROMETHEUS)]
    commit_latency: Timing, // store_commit_latency, in seconds
    /// Size of a block.
    #[metrics(buckets = exponential_buckets::<8>(100.0, 10.0))]
    block_bytes: IntHistogram,
}

#[test]
fn main() -> Result<(), Box<dyn std::error::Error>> {
    let registry = Registry::new();
    let engine = Engine::builder().registry(&registry).own_metrics(false).start()?;
    let listener = Listener::builder().resemble(ClientLibrary::Prometheus);
    let _listener = listener.bind(&engine, "127.0.0.1:0")?;

    let store = StoreMetrics::register(&registry)?;
    store.loaded_blocks.inc_by(3);
    store.requests_total.at(("n1", "fetch")).inc();
    store.round.set(7);
    store.commit_latency.record(Duration::from_millis(20));
    store.block_bytes.record(4096);
    super::assert_same_series(&super::prometheus_scrape(), &_listener);
    Ok(())
}
