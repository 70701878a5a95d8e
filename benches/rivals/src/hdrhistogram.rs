//! Benchmarks the `Recorder` of the `hdrhistogram` crate. Each thread records in its own histogram,
//! and sends that histogram to the reader on request.
//!
//! The crate has only histograms, without counters, labels or an exporter.

use std::sync::Mutex;

use hdrhistogram::Histogram;

use crate::workloads::{Recording, Rival};

/// Creates a histogram with two significant figures, for values from a nanosecond to an hour.
fn histogram() -> Histogram<u64> {
    Histogram::new_with_bounds(1, 3_600_000_000_000, 2).expect("valid bounds")
}

/// The benchmark row for `hdrhistogram`.
pub struct Recorder;

impl Rival for Recorder {
    fn name(&self) -> &'static str {
        "hdrhistogram recorder"
    }

    fn histogram(&self) -> Option<Recording> {
        Some(Recording::new(
            Mutex::new(histogram().into_sync()),
            |histogram, lap| {
                let mut recorder = histogram.lock().expect("no thread panicked").recorder();
                lap.time_latencies_mut(&mut recorder, |recorder, ns| {
                    recorder.saturating_record(ns)
                });
            },
            |histogram| {
                let mut histogram = histogram.lock().expect("no thread panicked");
                histogram.refresh();
                histogram.len()
            },
        ))
    }
}
