//! `/stats`: the engine's resource usage, for operators. It contains no client addresses or
//! credentials.
//!
//! Self-monitoring values come from the latest snapshot, and are null if self-monitoring is off.

use crate::health::degradations_json;
use crate::json::{Value, fields, list, map, object};
use crate::limits::{HTTP_IDLE_TIMEOUT, HTTP_WRITE_TIMEOUT, MAX_HTTP_PAGES};
use crate::service::Service;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use tachometer_engine::columns::{SnapshotExt as _, is_histogram};
use tachometer_engine::diagnostics::write_errors;
use tachometer_engine::limits::{MAX_HISTOGRAMS, MAX_SCALARS};
use tachometer_engine::resources::{CpuUsage, MemoryUsage, ShardUse};
use tachometer_engine::runtime::EngineHandle;
use tachometer_engine::{LabelEnum, Snapshot};

/// Returns the body of `/stats`.
pub(super) fn report(service: &Service) -> impl Value {
    let usage = ShardUse::now();
    let totals = &service.metrics.totals;
    let limits = &service.config.limits;
    let with_text = true;
    let points = service.engine.if_alive().map(points_per_metric).unwrap_or_default();

    // The files that currently cannot be written. Their data is held in memory in the meantime.
    let write_errors = write_errors().into_iter();
    let write_errors =
        write_errors.map(|(what, reason)| object! { "what": what, "reason": reason });
    object! {
        "version": env!("CARGO_PKG_VERSION"),
        "engine": service.engine.if_alive().map(engine_stats),
        // A shard is the storage in which one thread records its updates.
        "shards": object! {
            "all": usage.shards,
            "in_use": usage.in_use,
            "arena_bytes": usage.arena_bytes,
            "reserved_bytes": usage.reserved_bytes,
        },
        // `records` counts the updates that went to the storage that all threads share.
        // `series_records` counts those that went to a family's `overflow="true"` series.
        "overflow": object! {
            "records": usage.overflow_records,
            "series_records": usage.overflow_series,
        },
        "listener": object! {
            "connections": totals.open.load(Relaxed),
            "requests": totals.requests.load(Relaxed),
            "errors": totals.errors.load(Relaxed),
            // A page is the response to a scrape.
            "pages": totals.scrapes.load(Relaxed),
            "refused": totals.refused.load(Relaxed),
            "closed_at_a_limit": totals.closed.load(Relaxed),
            "authentication": service.config.auth.is_enabled(),
            "formats": list(service.config.formats.media_types()),
        },
        "limits": object! {
            "shards": usage.max_shards,
            "scalars": MAX_SCALARS,
            "histograms": MAX_HISTOGRAMS,
            "connections": limits.connections,
            "header_bytes": limits.header_bytes,
            "request_seconds": limits.request_timeout,
            "idle_seconds": HTTP_IDLE_TIMEOUT,
            "write_seconds": HTTP_WRITE_TIMEOUT,
            "renders": limits.renders,
            "pages": MAX_HTTP_PAGES,
        },
        "memory": memory(MemoryUsage::now()),
        "processor": cpu(CpuUsage::now()),
        "degraded": degradations_json(service.engine.degradations(), with_text),
        "not_written": list(write_errors),
        // These keys are those of fog-compute's exporter.
        "total_metrics": points.len(),
        "registered_metrics": list(points.keys().map(String::as_str)),
        "buffer_stats": map(points.iter().map(|(name, count)| (name.as_str(), *count))),
    }
}

/// The number of points of each metric in the latest snapshot, which has one per series.
fn points_per_metric(handle: &EngineHandle) -> BTreeMap<String, usize> {
    let latest = handle.latest();
    let mut points = BTreeMap::new();
    for family in latest.columns().layout.families.iter() {
        *points.entry(family.definition.name.clone()).or_default() += family.series.len();
    }
    points
}

fn label_value<L: LabelEnum>(value: L) -> &'static str {
    L::VALUES[value.index()]
}

/// The memory usage and limits of histories, queues and requests.
fn memory(usage: MemoryUsage) -> impl Value {
    let parts = usage.parts.into_iter().map(|(part, bytes, limit)| {
        (label_value(part), object! { "bytes": bytes, "limit_bytes": limit })
    });
    object! { "limit_bytes": usage.limit; ..fields(parts) }
}

/// The CPU time of the engine's threads, and the throttling that keeps it within the budget.
fn cpu(usage: CpuUsage) -> impl Value {
    let kinds_of_work = usage
        .work
        .into_iter()
        .map(|(work, time, load)| (label_value(work), object! { "seconds": time, "now": load }));
    object! {
        "limit": usage.budget,
        "queries_wait": usage.queries_wait,
        "rules_every_seconds": usage.rules_step,
        "rows_every_seconds": usage.rows_step;
        ..fields(kinds_of_work)
    }
}

/// The state of the engine, and the size and cost of its snapshots.
fn engine_stats(handle: &EngineHandle) -> impl Value {
    let latest = handle.latest();
    let families = &latest.columns().layout.families;
    let histograms = families.iter().filter(|family| is_histogram(family.definition.kind));
    let histograms: usize = histograms.map(|family| family.series.len()).sum();
    let families = families.len();
    let (clock_jumps, clock_offset) = handle.clock_jumps();
    object! {
        "state": handle.current_status().state(),
        "generation": latest.generation(),
        "age_seconds": handle.age(&latest),
        "complete": latest.is_complete(),
        "interval_seconds": handle.interval(),
        "series": latest.len(),
        "histograms": histograms,
        "families": families,
        "rejected_registrations": latest.rejected_records().len(),
        // A cut is the step of a snapshot that collects the updates of all threads.
        "incomplete_cuts": latest.counter("tachometer_incomplete_cuts_total").ok(),
        "dropped_ticks": latest.counter("tachometer_dropped_ticks_total").ok(),
        "clock_jumps": clock_jumps,
        "clock_off_seconds": clock_offset,
        "callback_panics": latest.counter("tachometer_callback_panics_total").ok(),
        "cut_wait_seconds": histogram_summary(&latest, "tachometer_cut_wait_seconds"),
        "generation_seconds": histogram_summary(&latest, "tachometer_generation_seconds"),
    }
}

/// The count, median, 99th percentile and maximum of one of the engine's histograms.
fn histogram_summary(latest: &Snapshot, name: &str) -> Option<impl Value> {
    let histogram = latest.histogram(name).ok()?;
    Some(object! {
        "count": histogram.count(),
        "p50": histogram.quantile_duration(0.5),
        "p99": histogram.quantile_duration(0.99),
        "max": histogram.quantile_duration(1.0),
    })
}
