//! Exports the metrics of `prometheus`, `prometheus-client` and `metrics` in one scrape, with the
//! same series that each library's own exporter would produce.
//!
//! `cargo run --example other_libraries --features metrics,source`

use prometheus_client::metrics::counter::Counter;
use tachometer::facade::metrics::{Matcher, PrometheusCompat, Recorder};
use tachometer::{Engine, Registry, TextEncoder, source};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut client = prometheus_client::registry::Registry::default();
    let votes = Counter::<u64>::default();
    client.register("votes", "Votes received", votes.clone());

    // For each snapshot, these libraries encode their metrics as text, which tachometer parses.
    source::include(Registry::global(), |page| {
        prometheus::TextEncoder::new().encode_utf8(&prometheus::gather(), page)
    });
    source::include(Registry::global(), move |page| {
        prometheus_client::encoding::text::encode(page, &client)
    });

    // Histograms of `metrics` whose names end in `_gas` get buckets. The rest become summaries.
    let compat = PrometheusCompat::new().buckets_for(Matcher::Suffix("_gas".into()), &[1e6, 1e8]);
    Recorder::new(Registry::global())?.prometheus_compat(compat)?.install()?;

    prometheus::register_histogram!("sync_seconds", "Log syncs.", vec![0.1, 1.0])?.observe(0.25);
    votes.inc();
    metrics::histogram!("step.duration").record(40e-6);
    metrics::histogram!("block.gas").record(30e6);

    let snapshot = Engine::builder().own_metrics(false).start()?.refresh();
    assert_eq!(snapshot.histogram("sync_seconds")?.sum_exported(), 0.25);
    assert_eq!(snapshot.counter("votes_total")?, 1);
    assert_eq!(snapshot.gauge_with("step_duration", &[("quantile", "0.99")])?, 40e-6);
    let mut output = Vec::new();
    TextEncoder::new().encode(&snapshot, &mut output);
    print!("{}", String::from_utf8(output)?);
    Ok(())
}
