//! Benchmarks the `metrics` crate with `metrics-exporter-prometheus`. See [`Rival`] for the
//! workloads.
//!
//! The workloads without labels keep their handles, which is the faster way to use the crate. The
//! others look up their series on every call, so they use the macros and a global recorder, as an
//! application would.
//!
//! The exporter keeps every histogram sample until its periodic maintenance, called upkeep, runs.
//! No upkeep runs during a timed loop, so the recording times omit that cost, although an
//! application would pay it. The scrape times include sorting the samples recorded since the
//! previous scrape into buckets.

use std::sync::OnceLock;

use metrics::{
    Counter, Gauge, Histogram, Recorder, counter, gauge, histogram, with_local_recorder,
};
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle, PrometheusRecorder};

use crate::workloads::application::{Group, Library, Register, register};
use crate::workloads::input::{
    self, COUNTER_FAMILIES, HISTOGRAM_FAMILIES, LABEL_NAMES, bounds_seconds, label_pair, seconds,
};
use crate::workloads::{Recording, Rival, Scrape, Source, exposition};

pub struct Metrics;

fn recorder() -> PrometheusRecorder {
    let builder = PrometheusBuilder::new().set_buckets(&bounds_seconds());
    builder.expect("there are bounds").build_recorder()
}

/// Returns a handle to the global recorder, which is installed once and used only by the label
/// lookup workloads.
fn global_handle() -> &'static PrometheusHandle {
    static HANDLE: OnceLock<PrometheusHandle> = OnceLock::new();
    HANDLE.get_or_init(|| {
        let recorder = recorder();
        let handle = recorder.handle();
        metrics::set_global_recorder(recorder).expect("nothing else installs one");
        handle
    })
}

impl Rival for Metrics {
    fn name(&self) -> &'static str {
        "metrics"
    }

    fn counters(&self, count: usize) -> Option<Recording> {
        let recorder = recorder();
        let counters: Vec<Counter> = with_local_recorder(&recorder, || {
            (0..count).map(|i| counter!(format!("counter_{i}"))).collect()
        });
        Some(Recording::new(
            (recorder.handle(), counters),
            |(_, counters), lap| lap.time_in_turn(counters, |counter| counter.increment(1)),
            |(handle, _)| exposition::sum_of(&handle.render(), ""),
        ))
    }

    fn histogram(&self) -> Option<Recording> {
        let recorder = recorder();
        let histogram: Histogram = with_local_recorder(&recorder, || histogram!("latency_seconds"));
        Some(Recording::new(
            (recorder.handle(), histogram),
            |(_, histogram), lap| lap.time_latencies_in_seconds(histogram, Histogram::record),
            |(handle, _)| exposition::sum_of(&handle.render(), "_count"),
        ))
    }

    fn exact_histogram(&self) -> Option<Recording> {
        Rival::histogram(self)
    }

    fn labels(&self) -> Option<Recording> {
        Some(Recording::new(
            global_handle(),
            |_, lap| {
                lap.time_label_pairs(|rpc, peer| {
                    counter!("calls_total", "rpc" => rpc, "peer" => peer).increment(1);
                });
            },
            |handle| exposition::sum_of(&handle.render(), "calls_total"),
        ))
    }

    fn labelled_histogram(&self, source: Source) -> Option<Recording> {
        Some(Recording::new(
            global_handle(),
            move |_, lap| {
                lap.time_labelled_latencies(source, |rpc, peer, seconds: f64| {
                    histogram!("latency_seconds", "rpc" => rpc, "peer" => peer).record(seconds);
                });
            },
            |handle| exposition::sum_of(&handle.render(), "_count"),
        ))
    }

    fn gauge(&self) -> Option<Recording> {
        let recorder = recorder();
        Some(Recording::new(
            (recorder.handle(), with_local_recorder(&recorder, || gauge!("level"))),
            |(_, gauge), lap| lap.time_numbered(gauge, |gauge, value| gauge.set(value as f64)),
            |(handle, _)| exposition::sum_of(&handle.render(), "level"),
        ))
    }

    fn in_progress(&self) -> Option<Recording> {
        let recorder = recorder();
        Some(Recording::in_progress(
            (recorder.handle(), with_local_recorder(&recorder, || gauge!("open"))),
            |(_, gauge)| gauge.increment(1.0),
            |(_, gauge), ()| gauge.decrement(1.0),
            |(handle, _)| exposition::sum_of(&handle.render(), "open"),
        ))
    }

    fn scrape_counters(&self) -> Option<Scrape> {
        let name = |family| format!("{}_total", input::counter_family_name(family));
        let recorder = recorder();
        with_local_recorder(&recorder, || {
            for family in 0..COUNTER_FAMILIES {
                metrics::describe_counter!(name(family), input::HELP);
            }
        });
        Some(scrape(recorder, move |family, pair, value| {
            counter!(name(family), &labels(pair)).increment(value);
        }))
    }

    fn scrape_histograms(&self) -> Option<Scrape> {
        let name = |family| format!("{}_seconds", input::histogram_family_name(family));
        let recorder = recorder();
        with_local_recorder(&recorder, || {
            for family in 0..HISTOGRAM_FAMILIES {
                metrics::describe_histogram!(name(family), input::HELP);
            }
        });
        Some(scrape(recorder, move |family, pair, ns| {
            histogram!(name(family), &labels(pair)).record(seconds(ns));
        }))
    }

    fn application(&self) -> Option<Register> {
        Some(register::<InApplication<PrometheusRecorder>>)
    }
}

fn labels(pair: usize) -> [(&'static str, String); 2] {
    let (rpc, peer) = label_pair(pair);
    [(LABEL_NAMES[0], rpc.to_owned()), (LABEL_NAMES[1], peer.to_owned())]
}

/// Builds a text scrape of `recorder`. `update` takes a family, a label pair's index and a value.
fn scrape(recorder: PrometheusRecorder, update: impl Fn(usize, usize, u64) + 'static) -> Scrape {
    let (handle, mut body) = (recorder.handle(), Vec::new());
    Scrape {
        update: Box::new(move |family, pair, value| {
            with_local_recorder(&recorder, || update(family, pair, value));
        }),
        render: Box::new(move |on_response| {
            body.clear();
            handle.render_to_write(&mut body).expect("writing to memory");
            on_response(&body);
        }),
    }
}

/// A recorder in the application workload, with whatever reads it.
pub trait Backend: 'static {
    /// Creates the recorder and starts any background threads.
    fn start() -> Self;

    fn recorder(&self) -> &dyn Recorder;

    /// Returns the number of values that a reader sees in all histograms.
    fn observations(&self) -> u64;
}

/// The exporter runs its upkeep every five seconds, and a measurement ends after four. The pending
/// samples therefore show up as memory use, and the upkeep's CPU time is not measured.
impl Backend for PrometheusRecorder {
    fn start() -> Self {
        recorder()
    }

    fn recorder(&self) -> &dyn Recorder {
        self
    }

    fn observations(&self) -> u64 {
        exposition::sum_of(&self.handle().render(), "_count")
    }
}

/// The crate's macros and handles in the application workload.
pub struct InApplication<B>(B);

impl<B: Backend> Library for InApplication<B> {
    type Counter = Counter;
    type Histogram = Histogram;
    type Gauge = Gauge;

    fn start() -> Self {
        Self(B::start())
    }

    fn counter(&self, group: usize, index: usize) -> Self::Counter {
        with_local_recorder(
            self.0.recorder(),
            || counter!(format!("c{index}_total"), "group" => group.to_string()),
        )
    }

    fn histogram(&self, group: usize, index: usize) -> Self::Histogram {
        with_local_recorder(
            self.0.recorder(),
            || histogram!(format!("h{index}_seconds"), "group" => group.to_string()),
        )
    }

    fn gauge(&self, group: usize, index: usize) -> Self::Gauge {
        with_local_recorder(
            self.0.recorder(),
            || gauge!(format!("g{index}"), "group" => group.to_string()),
        )
    }

    #[inline]
    fn inc(counter: &mut Self::Counter) {
        counter.increment(1);
    }

    #[inline]
    fn record(histogram: &mut Self::Histogram, ns: u64) {
        histogram.record(ns as f64 * 1e-9);
    }

    #[inline]
    fn set(gauge: &mut Self::Gauge, value: u64) {
        gauge.set(value as f64);
    }

    fn observations(&self, _: &[Group<Self>]) -> u64 {
        self.0.observations()
    }
}
