//! Runs four published crates, unchanged, on tachometer's replacements for the `prometheus` crate,
//! and checks that their metrics appear in snapshots. `.ci/prometheus` builds this program outside
//! the workspace.

use prometheus_metric_storage::MetricStorage;
#[cfg(feature = "substrate")]
use substrate_prometheus_endpoint as substrate;
use tachometer::Engine;

type Result = std::result::Result<(), Box<dyn std::error::Error>>;

#[cfg(feature = "raft")]
const WRITES: u64 = 100;

#[cfg(feature = "raft")]
fn check_raft_engine(engine: &Engine, dir: String) -> Result {
    let log = raft_engine::Engine::open(raft_engine::Config { dir, ..Default::default() })?;
    for index in 0..WRITES {
        let mut batch = raft_engine::LogBatch::default();
        batch.put(1, format!("key {index}").into_bytes(), vec![7; 100])?;
        log.write(&mut batch, false)?;
    }
    let snapshot = engine.refresh();
    assert_eq!(snapshot.histogram("raft_engine_write_duration_seconds")?.count(), WRITES);
    assert!(snapshot.histogram("raft_engine_write_size")?.sum_exported() >= 100.0 * WRITES as f64);
    assert_eq!(snapshot.gauge_with("raft_engine_log_file_count", &[("type", "append")])?, 1.0);
    let text = prometheus::TextEncoder::new().encode_to_string(&prometheus::gather())?;
    assert!(text.contains(&format!("raft_engine_write_size_count {WRITES}\n")), "{text}");
    Ok(())
}

#[cfg(feature = "substrate")]
#[derive(Clone)]
struct Peers;

#[cfg(feature = "substrate")]
impl substrate::MetricSource for Peers {
    type N = u64;

    fn collect(&self, mut set: impl FnMut(&[&str], u64)) {
        set(&["full"], 25);
    }
}

#[cfg(feature = "substrate")]
fn check_substrate(engine: &Engine) -> Result {
    let registry = substrate::Registry::new_custom(Some("substrate".to_owned()), None)?;
    registry.include_in(tachometer::Registry::global());
    let blocks = substrate::Counter::<substrate::U64>::new("blocks_total", "Blocks.")?;
    substrate::register(blocks, &registry)?.inc_by(3);
    let opts = substrate::Opts::new("peers", "Peers.").variable_label("role");
    substrate::register(substrate::SourcedGauge::new(&opts, Peers)?, &registry)?;
    let snapshot = engine.refresh();
    assert_eq!(snapshot.counter("substrate_blocks_total")?, 3);
    assert_eq!(snapshot.gauge_with("substrate_peers", &[("role", "full")])?, 25.0);
    Ok(())
}

fn check_tokio_metrics(engine: &Engine) -> Result {
    let collector = tokio_metrics_collector::default_task_collector();
    prometheus14::register(Box::new(collector))?;
    let monitor = tokio_metrics_collector::TaskMonitor::new();
    collector.add("job", monitor.clone()).map_err(|_| "the label is taken")?;
    drop(monitor.instrument(async {}));
    let snapshot = engine.refresh();
    let instrumented = snapshot.series().find(|series| {
        series.definition.name == "tokio_task_instrumented_count"
            && series.label("task") == Some("job")
    });
    let value = instrumented.ok_or("the task's series is missing")?.value;
    assert!(
        matches!(value, tachometer::Value::Gauge(1.0) | tachometer::Value::Counter(1)),
        "{value:?}"
    );
    Ok(())
}

#[derive(MetricStorage)]
#[metric(subsystem = "store")]
struct Stored {
    /// Sizes of requests.
    #[metric(labels("kind"), buckets(1, 2))]
    sizes: prometheus14::HistogramVec,
}

fn check_metric_storage(engine: &Engine) -> Result {
    let stored = Stored::instance(prometheus_metric_storage::default_storage_registry())?;
    stored.sizes.with_label_values(&["put"]).observe(1.5);
    let snapshot = engine.refresh();
    assert_eq!(snapshot.histogram_with("store_sizes", &[("kind", "put")])?.sum_exported(), 1.5);
    Ok(())
}

fn main() -> Result {
    let engine = Engine::builder().start()?;
    #[cfg(feature = "raft")]
    check_raft_engine(&engine, std::env::args().nth(1).ok_or("give a directory for the log")?)?;
    #[cfg(feature = "substrate")]
    check_substrate(&engine)?;
    check_tokio_metrics(&engine)?;
    check_metric_storage(&engine)?;
    println!("the crates recorded {} series", engine.refresh().series().count());
    Ok(())
}
