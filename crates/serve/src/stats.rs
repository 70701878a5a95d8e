//! `/stats`: what the engine costs and holds, for an operator to read. Nothing here is secret: no addresses of clients and no
//! credentials.
//!
//! What the engine records about itself is taken from the latest snapshot, and null where it records nothing.

use super::json::{Value, list, object};
use super::site::Site;
use std::sync::atomic::{AtomicU64, Ordering};
use tachometer_engine::columns::{SnapshotExt as _, is_histogram};
use tachometer_engine::diagnostics::Degradation;
use tachometer_engine::resources::{Memory, Processor, ShardUse};
use tachometer_engine::runtime::EngineHandle;
use tachometer_engine::{LabelEnum, Snapshot};

pub(super) fn of(site: &Site, handle: Option<&EngineHandle>) -> impl Value {
    let used = ShardUse::now();
    let shards = object(move |out| {
        out.field("all", used.shards)
            .field("in_use", used.in_use)
            .field("arena_bytes", used.arena_bytes)
            .field("reserved_bytes", used.reserved_bytes)
    });
    let overflow = object(move |out| {
        out.field("records", used.overflow_records).field("series_records", used.overflow_series)
    });
    let limits = object(move |out| {
        out.field("shards", used.max_shards)
            .field("scalars", tachometer_engine::limits::MAX_SCALARS)
            .field("histograms", tachometer_engine::limits::MAX_HISTOGRAMS);
        site.limits.write(out)
    });
    object(move |out| {
        out.field("version", env!("CARGO_PKG_VERSION"))
            .field("engine", handle.map(engine))
            .field("shards", shards)
            .field("overflow", overflow)
            .field("listener", listener(site))
            .field("limits", limits)
            .field("memory", memory())
            .field("processor", processor())
            .field("degraded", degraded(site.engine.degradations(), true))
            .field("not_written", list(tachometer_log::troubles().into_iter().map(not_written)))
    })
}

fn text<L: LabelEnum>(value: L) -> &'static str {
    L::VALUES[value.index()]
}

/// What histories, queues and requests keep, and may keep.
fn memory() -> impl Value {
    let now = Memory::now();
    object(move |out| {
        now.parts.iter().fold(out.field("limit_bytes", now.limit), |out, &(part, bytes, limit)| {
            out.field(
                text(part),
                object(move |out| out.field("bytes", bytes).field("limit_bytes", limit)),
            )
        })
    })
}

/// What the engine's own threads take, and what is done less so that it is no more.
fn processor() -> impl Value {
    let now = Processor::now();
    object(move |out| {
        let out = out.field("limit", now.budget).field("queries_wait", now.queries_wait);
        let out = out.field("rules_every_seconds", now.rules_step);
        let out = out.field("rows_every_seconds", now.rows_step);
        now.work.iter().fold(out, |out, &(work, spent, load)| {
            out.field(text(work), object(move |out| out.field("seconds", spent).field("now", load)))
        })
    })
}

/// The problems that degrade monitoring, optionally `with_text`.
pub(super) fn degraded(all: Vec<Degradation>, with_text: bool) -> impl Value {
    list(all.into_iter().map(move |one| {
        object(move |out| {
            out.field("part", one.part.as_str());
            if with_text {
                out.field("what", &*one.what);
            }
            out.field("since", one.since.unix.as_millis() as f64 / 1_000.0)
        })
    }))
}

/// A file that cannot be written now: what belongs there is in memory.
fn not_written((what, why): (&'static str, String)) -> impl Value {
    object(move |out| out.field("what", what).field("reason", &*why))
}

fn engine(handle: &EngineHandle) -> impl Value {
    object(move |out| {
        let latest = &*handle.latest();
        let layout = &latest.columns().layout;
        let counter = |name| latest.counter(name).ok();
        let histograms = layout.families.iter().filter(|it| is_histogram(it.definition.kind));
        out.field("state", handle.vital().state())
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
            .field("cut_wait_seconds", spread(latest, "tachometer_cut_wait_seconds"))
            .field("generation_seconds", spread(latest, "tachometer_generation_seconds"))
    })
}

/// Median, tail and count of one of the engine's histograms.
fn spread(latest: &Snapshot, name: &str) -> impl Value {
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

fn listener(site: &Site) -> impl Value {
    let tally = &site.own.tally;
    let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
    object(move |out| {
        out.field("connections", count(&tally.open))
            .field("requests", count(&tally.requests))
            .field("errors", count(&tally.errors))
            .field("pages", count(&tally.pages))
            .field("refused", count(&tally.refused))
            .field("closed_at_a_limit", count(&tally.closed))
            .field("authentication", site.rules.auth.is_on())
            .field("formats", list(site.rules.formats.names()))
    })
}
