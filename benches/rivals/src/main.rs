//! Measures tachometer and other metrics crates in the same workloads. Each crate is a row.
//!
//! The README has the commands, and explains how each row uses its crate.

mod workloads;

mod atomic_histogram;
mod contatori;
mod empty_loop;
mod facade;
mod fast_telemetry;
mod fastmetrics;
mod hdrhistogram;
mod measured;
mod metrics;
mod metriken;
mod nm;
mod opentelemetry;
mod prometheus;
mod prometheus_client;
mod tachometer;

use bench_harness::{CountingAllocator, Result, Tables};
use workloads::{Rival, application, measure, scrape, shapes};

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

/// The rows from top to bottom.
const RIVALS: &[&dyn Rival] = &[
    &empty_loop::EmptyLoop,
    &contatori::Contatori,
    &fast_telemetry::FastTelemetry,
    &fastmetrics::FastMetrics,
    &hdrhistogram::Recorder,
    &atomic_histogram::Atomic,
    &measured::Measured,
    &metrics::Metrics,
    &metriken::Metriken,
    &nm::Pull,
    &nm::Push,
    &opentelemetry::Bound,
    &opentelemetry::Plain,
    &prometheus::Shared,
    &prometheus::Local,
    &prometheus_client::PrometheusClient,
    &prometheus::DropIn,
    &tachometer::Tachometer,
    &tachometer::ChosenBuckets,
    &tachometer::DefaultBuckets,
    &facade::Facade,
];

fn main() -> Result {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    match arguments.split_first() {
        Some((workload, names)) if workload == "application" => {
            application::compare(&select(names, |rival| rival.application())?)
        }
        Some((workload, names)) if workload == "shapes" => {
            shapes::compare(&select(names, |rival| rival.shapes())?)
        }
        _ => {
            let mut tables = Tables::from_args();
            measure::updates(&mut tables, RIVALS);
            scrape::measure(&mut tables, RIVALS);
            print!("{tables}");
            Ok(())
        }
    }
}

/// Returns the row `nothing` and the rows with these `names`, or all rows if there are no names.
/// `library` returns a row's part of the workload, if it has one.
fn select<L>(
    names: &[String],
    library: impl Fn(&dyn Rival) -> Option<L>,
) -> Result<Vec<(&'static str, L)>> {
    let rows = RIVALS.iter().filter_map(|rival| Some((rival.name(), library(*rival)?)));
    let mut rows = Vec::from_iter(rows);
    let known = Vec::from_iter(rows.iter().map(|row| row.0));
    if let Some(name) = names.iter().find(|name| !known.contains(&name.as_str())) {
        return Err(format!("there is no row `{name}`; choose from {}", known.join("; ")).into());
    }
    let is_named = |row: &str| names.is_empty() || names.iter().any(|name| name == row);
    rows.retain(|(row, _)| *row == empty_loop::NAME || is_named(row));
    Ok(rows)
}
