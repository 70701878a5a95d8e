//! Generated from docs/start/migrating.md by `the_guides_ports_are_tests`.

use std::time::Duration;
use tachometer::{ClientLibrary, Engine, Listener, Metrics as _, Registry};
use tachometer::{Counter, FamilyOf, IntGauge, IntHistogram, Timing, Unit, exponential_buckets};

/// The bounds of vise's `Buckets::LATENCIES`.
const LATENCIES: &[f64] = &[0.001, 0.005, 0.025, 0.1, 0.25, 1.0, 5.0, 30.0, 120.0];

#[derive(tachometer::Labels, Clone, Copy)]
enum Stage {
    Execute,
    WriteBack,
}

#[derive(tachometer::Labels)]
#[metrics(start_at_zero = false)] // needed if all labels are enums or booleans
struct StageLabels {
    stage: Stage,
}

#[derive(tachometer::Metrics)]
#[metrics(prefix = "batch", suffixes = false)]
struct BatchMetrics {
    /// Batches sealed.
    #[metrics(labels = ["reason"])]
    sealed: FamilyOf<Counter, String>, // batch_sealed
    /// Size of the cache.
    #[metrics(unit = Unit::Bytes)]
    cache: IntGauge, // batch_cache_bytes
    /// Duration of a stage.
    #[metrics(unit = Unit::Seconds, buckets = LATENCIES)]
    latency: FamilyOf<Timing, StageLabels>, // batch_latency_seconds
    /// Transactions in a batch.
    #[metrics(buckets = exponential_buckets::<6>(1.0, 4.0))]
    transactions: IntHistogram,
}

#[test]
fn main() -> Result<(), Box<dyn std::error::Error>> {
    let registry = Registry::new();
    let engine = Engine::builder().registry(&registry).own_metrics(false).start()?;
    let listener = Listener::builder().resemble(ClientLibrary::PrometheusClient);
    let _listener = listener.bind(&engine, "127.0.0.1:0")?;

    let batch = BatchMetrics::register(&registry)?;
    batch.sealed.at("full").inc();
    batch.cache.set(4096);
    for stage in [Stage::Execute, Stage::WriteBack] {
        batch.latency.at(StageLabels { stage }).record(Duration::from_millis(20));
    }
    batch.transactions.record(100);
    super::assert_same_series(&super::vise_scrape(), &_listener);
    Ok(())
}
