//! Benchmark rows that give lower bounds on the cost of an update. Both record in per-thread
//! counter and bucket cells:
//!
//! - a [hand-written](tacho_bench::lower_bound) update that supports consistent snapshots, by
//!   setting a flag for the reader while the thread is in a critical section;
//! - the same cells behind `metrics` handles, without a critical section, to show the cost of
//!   the `metrics` calls alone.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use ::metrics::{
    Counter, CounterFn, Gauge, Histogram, HistogramFn, Key, KeyName, Metadata, Recorder,
    SharedString, Unit, counter, histogram, with_local_recorder,
};
use tacho_bench::lower_bound::{in_critical_section, unsynchronized, with_cells};

use crate::harness::{Recording, Rival};

/// Hand-written updates inside a critical section.
pub struct CriticalSectionSlot;

impl Rival for CriticalSectionSlot {
    fn name(&self) -> &'static str {
        "limit: critical-section slot"
    }

    fn crates(&self) -> &'static [&'static str] {
        &[]
    }

    fn counters(&self, count: usize) -> Option<Recording> {
        Some(Recording::new(
            AtomicU64::new(0),
            move |total, lap| {
                let slots: Vec<usize> = (0..count).collect();
                let add = |&slot: &usize| in_critical_section(|buffer| buffer.add(slot, 1));
                // `with_cells` returns the number of updates that reached this thread's cells.
                total.fetch_add(with_cells(|| lap.time_in_turn(&slots, add)), Relaxed);
            },
            |total| total.load(Relaxed),
        ))
    }

    fn histogram(&self) -> Option<Recording> {
        Some(Recording::new(
            AtomicU64::new(0),
            |total, lap| {
                let record = |(): &(), value| in_critical_section(|buffer| buffer.record(value));
                total.fetch_add(with_cells(|| lap.time_latencies(&(), record)), Relaxed);
            },
            |total| total.load(Relaxed),
        ))
    }
}

/// A `metrics` recorder that writes to the thread's own cells.
struct CellRecorder;

/// A handle. For a counter it holds the index of the cell, which is parsed from the counter's name.
struct CellHandle(usize);

impl CounterFn for CellHandle {
    fn increment(&self, n: u64) {
        unsynchronized(|buffer| buffer.add(self.0, n));
    }

    fn absolute(&self, _: u64) {}
}

impl HistogramFn for CellHandle {
    fn record(&self, seconds: f64) {
        unsynchronized(|buffer| buffer.add_value((seconds * 1e9) as u64));
    }
}

impl Recorder for CellRecorder {
    fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        Counter::from_arc(Arc::new(CellHandle(key.name().parse().expect("a number"))))
    }

    fn register_gauge(&self, _: &Key, _: &Metadata<'_>) -> Gauge {
        Gauge::noop()
    }

    fn register_histogram(&self, _: &Key, _: &Metadata<'_>) -> Histogram {
        Histogram::from_arc(Arc::new(CellHandle(0)))
    }
}

/// Thread-local cells behind `metrics` handles.
pub struct SlotThroughMetrics;

impl Rival for SlotThroughMetrics {
    fn name(&self) -> &'static str {
        "limit: slot through metrics"
    }

    fn crates(&self) -> &'static [&'static str] {
        &["metrics"]
    }

    fn counters(&self, count: usize) -> Option<Recording> {
        let counters: Vec<Counter> = with_local_recorder(&CellRecorder, || {
            (0..count).map(|i| counter!(i.to_string())).collect()
        });
        Some(Recording::new(
            (AtomicU64::new(0), counters),
            |(total, counters), lap| {
                let work = || lap.time_in_turn(counters, |counter| counter.increment(1));
                total.fetch_add(with_cells(work), Relaxed);
            },
            |(total, _)| total.load(Relaxed),
        ))
    }

    fn histogram(&self) -> Option<Recording> {
        let histogram = with_local_recorder(&CellRecorder, || histogram!("latency_seconds"));
        Some(Recording::new(
            (AtomicU64::new(0), histogram),
            |(total, histogram), lap| {
                let work = || lap.time_latencies_in_seconds(histogram, Histogram::record);
                total.fetch_add(with_cells(work), Relaxed);
            },
            |(total, _)| total.load(Relaxed),
        ))
    }
}
