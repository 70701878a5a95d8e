//! `/stats`: the engine's resource usage, for operators. It contains no client addresses or
//! credentials.
//!
//! Self-monitoring values come from the latest snapshot, and are null if self-monitoring is off.

use super::json::{Value, list, object};
use super::service::Service;
use std::sync::atomic::{AtomicU64, Ordering};
use tachometer_engine::columns::{SnapshotExt as _, is_histogram};
use tachometer_engine::diagnostics::Degradation;
use tachometer_engine::resources::{Memory, Processor, ShardUse};
use tachometer_engine::runtime::EngineHandle;
use tachometer_engine::{LabelEnum, Snapshot};

pub(super) fn report(service: &Service, handle: Option<&EngineHandle>) -> impl Value {
    let usage = ShardUse::now();
    let shards = object(move |out| {
        out.field("all", usage.shards)
            .field("in_use", usage.in_use)
            .field("arena_bytes", usage.arena_bytes)
            .field("reserved_bytes", usage.reserved_bytes)
    });
    let overflow = object(move |out| {
        out.field("records", usage.overflow_records).field("series_records", usage.overflow_series)
    });
    let limits = object(move |out| {
        out.field("shards", usage.max_shards)
            .field("scalars", tachometer_engine::limits::MAX_SCALARS)
            .field("histograms", tachometer_engine::limits::MAX_HISTOGRAMS);
        service.limits.write(out)
    });
    object(move |out| {
        out.field("version", env!("CARGO_PKG_VERSION"))
            .field("engine", handle.map(engine))
            .field("shards", shards)
            .field("overflow", overflow)
            .field("listener", listener(service))
            .field("limits", limits)
            .field("memory", memory())
            .field("processor", cpu())
            .field("degraded", degraded(service.engine.degradations(), true))
            .field(
                "not_written",
                list(
                    tachometer_records::write_errors()
                        .into_iter()
                        .map(|(what, reason)| write_failure(what, reason)),
                ),
            )
    })
}

fn label_value<L: LabelEnum>(value: L) -> &'static str {
    L::VALUES[value.index()]
}

/// The memory usage and limits of histories, queues and requests.
fn memory() -> impl Value {
    let usage = Memory::now();
    object(move |out| {
        usage.parts.iter().fold(
            out.field("limit_bytes", usage.limit),
            |out, &(part, bytes, limit)| {
                out.field(
                    label_value(part),
                    object(move |out| out.field("bytes", bytes).field("limit_bytes", limit)),
                )
            },
        )
    })
}

/// The CPU time of the engine's threads, and the throttling that keeps it within the budget.
fn cpu() -> impl Value {
    let usage = Processor::now();
    object(move |out| {
        let out = out.field("limit", usage.budget).field("queries_wait", usage.queries_wait);
        let out = out.field("rules_every_seconds", usage.rules_step);
        let out = out.field("rows_every_seconds", usage.rows_step);
        usage.work.iter().fold(out, |out, &(work, spent, load)| {
            out.field(
                label_value(work),
                object(move |out| out.field("seconds", spent).field("now", load)),
            )
        })
    })
}

/// The problems that degrade monitoring. Descriptions are included only if `with_text` is set.
pub(super) fn degraded(problems: Vec<Degradation>, with_text: bool) -> impl Value {
    list(problems.into_iter().map(move |problem| {
        object(move |out| {
            out.field("part", problem.part.as_str());
            if with_text {
                out.field("what", &*problem.what);
            }
            out.field("since", problem.since.unix.as_millis() as f64 / 1_000.0)
        })
    }))
}

/// Describes a file that currently cannot be written. Its data is held in memory in the meantime.
fn write_failure(what: &'static str, reason: String) -> impl Value {
    object(move |out| out.field("what", what).field("reason", &*reason))
}

fn engine(handle: &EngineHandle) -> impl Value {
    object(move |out| {
        let latest = &*handle.latest();
        let layout = &latest.columns().layout;
        let counter = |name| latest.counter(name).ok();
        let histograms =
            layout.families.iter().filter(|family| is_histogram(family.definition.kind));
        out.field("state", handle.current_status().state())
            .field("generation", latest.generation())
            .field("age_seconds", handle.age(latest))
            .field("complete", latest.is_complete())
            .field("interval_seconds", handle.interval())
            .field("series", latest.len())
            .field("histograms", histograms.map(|family| family.series.len()).sum::<usize>())
            .field("families", layout.families.len())
            .field("rejected_registrations", latest.rejected_records().len())
            .field("incomplete_cuts", counter("tachometer_incomplete_cuts_total"))
            .field("dropped_ticks", counter("tachometer_dropped_ticks_total"))
            .field("clock_jumps", handle.clock_jumps().0)
            .field("clock_off_seconds", handle.clock_jumps().1)
            .field("callback_panics", counter("tachometer_callback_panics_total"))
            .field("cut_wait_seconds", histogram_summary(latest, "tachometer_cut_wait_seconds"))
            .field("generation_seconds", histogram_summary(latest, "tachometer_generation_seconds"))
    })
}

/// The count, median, 99th percentile and maximum of one of the engine's histograms.
fn histogram_summary(latest: &Snapshot, name: &str) -> impl Value {
    let histogram = latest.histogram(name).ok();
    histogram.map(|histogram| {
        object(move |out| {
            out.field("count", histogram.count())
                .field("p50", histogram.quantile_duration(0.5))
                .field("p99", histogram.quantile_duration(0.99))
                .field("max", histogram.quantile_duration(1.0))
        })
    })
}

fn listener(service: &Service) -> impl Value {
    let totals = &service.metrics.totals;
    let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
    object(move |out| {
        out.field("connections", count(&totals.open))
            .field("requests", count(&totals.requests))
            .field("errors", count(&totals.errors))
            .field("pages", count(&totals.scrapes))
            .field("refused", count(&totals.refused))
            .field("closed_at_a_limit", count(&totals.closed))
            .field("authentication", service.config.auth.is_enabled())
            .field("formats", list(service.config.formats.names()))
    })
}
