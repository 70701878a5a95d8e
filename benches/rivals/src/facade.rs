//! Benchmarks tachometer's adapter for the `metrics` crate. All updates go through that crate's
//! macros and handles, as in a program that is instrumented with `metrics`.

use std::time::Duration;

use ::metrics::{Counter, Histogram, counter, gauge, histogram, with_local_recorder};
use ::tachometer::facade::metrics::{PrometheusCompat, Recorder};
use ::tachometer::{Engine, ManualClock, Registry};

use crate::metrics::{Backend, InApplication};
use crate::tachometer::observations;
use crate::workloads::application::{Library as _, Register, Tachometer, register};
use crate::workloads::input::bounds_seconds;
use crate::workloads::{Recording, Rival, Source};

/// The benchmark row for the adapter.
pub struct Facade;

/// Creates a recorder, and an engine that takes snapshots only on request.
fn recorder() -> (Recorder, Engine) {
    let registry = Registry::new();
    let recorder = Recorder::new(&registry).expect("a fresh registry");
    let clock = ManualClock::at(Duration::ZERO);
    let engine = Engine::builder().registry(&registry).manual(&clock).start();
    (recorder, engine.expect("a fresh registry"))
}

/// Like [`recorder`], with exact buckets for all histograms.
fn recorder_with_buckets() -> (Recorder, Engine) {
    let (recorder, engine) = recorder();
    let settings = PrometheusCompat::new().buckets(&bounds_seconds());
    (recorder.prometheus_compat(settings).expect("valid bounds"), engine)
}

fn histogram_recording((recorder, engine): (Recorder, Engine)) -> Recording {
    let histogram: Histogram = with_local_recorder(&recorder, || histogram!("latency_seconds"));
    Recording::new(
        (histogram, engine),
        |(histogram, _), lap| lap.time_latencies_in_seconds(histogram, Histogram::record),
        |(_, engine)| observations(engine),
    )
}

impl Rival for Facade {
    fn name(&self) -> &'static str {
        "tachometer through metrics"
    }

    fn counters(&self, count: usize) -> Option<Recording> {
        let (recorder, engine) = recorder();
        let name = |i| format!("counter_{i}_total");
        let counters: Vec<Counter> =
            with_local_recorder(&recorder, || (0..count).map(|i| counter!(name(i))).collect());
        Some(Recording::new(
            (counters, engine),
            |(counters, _), lap| lap.time_in_turn(counters, |counter| counter.increment(1)),
            move |(counters, engine)| {
                let snapshot = engine.refresh();
                let value = |i| snapshot.counter(&name(i)).expect("registered");
                (0..counters.len()).map(value).sum()
            },
        ))
    }

    fn histogram(&self) -> Option<Recording> {
        Some(histogram_recording(recorder()))
    }

    fn exact_histogram(&self) -> Option<Recording> {
        Some(histogram_recording(recorder_with_buckets()))
    }

    fn labels(&self) -> Option<Recording> {
        Some(Recording::new(
            recorder(),
            |(recorder, _), lap| {
                with_local_recorder(recorder, || {
                    lap.time_label_pairs(|rpc, peer| {
                        counter!("calls_total", "rpc" => rpc, "peer" => peer).increment(1);
                    });
                });
            },
            |(_, engine)| engine.refresh().counter("calls_total").unwrap_or(0),
        ))
    }

    fn labelled_histogram(&self, source: Source) -> Option<Recording> {
        Some(Recording::new(
            recorder_with_buckets(),
            move |(recorder, _), lap| {
                with_local_recorder(recorder, || {
                    lap.time_labelled_latencies(source, |rpc, peer, seconds: f64| {
                        histogram!("latency_seconds", "rpc" => rpc, "peer" => peer).record(seconds);
                    });
                });
            },
            |(_, engine)| observations(engine),
        ))
    }

    fn gauge(&self) -> Option<Recording> {
        let (recorder, engine) = recorder();
        Some(Recording::new(
            (with_local_recorder(&recorder, || gauge!("level")), engine),
            |(gauge, _), lap| lap.time_numbered(gauge, |gauge, value| gauge.set(value as f64)),
            |(_, engine)| engine.refresh().gauge("level").expect("registered") as u64,
        ))
    }

    fn in_progress(&self) -> Option<Recording> {
        let (recorder, engine) = recorder();
        Some(Recording::in_progress(
            (with_local_recorder(&recorder, || gauge!("open")), engine),
            |(gauge, _)| gauge.increment(1.0),
            |(gauge, _), ()| gauge.decrement(1.0),
            |(_, engine)| engine.refresh().gauge("open").expect("registered") as u64,
        ))
    }

    fn application(&self) -> Option<Register> {
        Some(register::<InApplication<Adapter>>)
    }
}

/// The adapter in the application workload, where the engine takes snapshots on its own thread.
struct Adapter {
    tachometer: Tachometer,
    recorder: Recorder,
}

impl Backend for Adapter {
    fn start() -> Self {
        let tachometer = Tachometer::start();
        Self {
            recorder: Recorder::new(tachometer.registry()).expect("a fresh registry"),
            tachometer,
        }
    }

    fn recorder(&self) -> &dyn ::metrics::Recorder {
        &self.recorder
    }

    fn observations(&self) -> u64 {
        self.tachometer.observations_in(|index| format!("h{index}_seconds"))
    }
}
