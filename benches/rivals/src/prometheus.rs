//! Benchmarks the `prometheus` crate (tikv/rust-prometheus), with its default feature `protobuf`.
//! See [`Rival`] for the workloads. The rows are [`Shared`], [`Local`] and [`DropIn`].

use std::sync::Arc;

use prometheus::core::Collector;
use prometheus::{
    Encoder, Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge, Opts,
    ProtobufEncoder, Registry, TextEncoder,
};

use crate::workloads::application::{Group, Library, Register, register};
use crate::workloads::input::{
    self, COUNTER_FAMILIES, HISTOGRAM_FAMILIES, LABEL_NAMES, bounds_seconds, label_pair, seconds,
};
use crate::workloads::shapes;
use crate::workloads::{Format, Recording, Rival, Scrape, Source, Update};

/// Measures the ordinary metrics, which all threads share.
pub struct Shared;

/// Measures `local()` metrics. A thread buffers its updates to them, and no scrape sees the updates
/// until the thread flushes. Each thread flushes once, after the timed calls.
pub struct Local;

/// Measures tachometer's replacement of the crate, with an engine whose CPU time is counted.
pub struct DropIn;

fn counters(count: usize) -> Vec<IntCounter> {
    let counter = |i| IntCounter::new(format!("counter_{i}"), input::HELP).expect("valid");
    (0..count).map(counter).collect()
}

fn total_of(counters: &[IntCounter]) -> u64 {
    counters.iter().map(IntCounter::get).sum()
}

fn histogram_options(name: &str) -> HistogramOpts {
    HistogramOpts::new(name, input::HELP).buckets(bounds_seconds().to_vec())
}

fn histogram() -> Histogram {
    Histogram::with_opts(histogram_options("latency_seconds")).expect("valid")
}

fn counter_vec(name: String) -> IntCounterVec {
    IntCounterVec::new(Opts::new(name, input::HELP), &LABEL_NAMES).expect("valid")
}

fn total_of_vec(counters: &IntCounterVec) -> u64 {
    let families = counters.collect();
    let series = families.iter().flat_map(|family| family.get_metric());
    series.map(|series| series.get_counter().value() as u64).sum()
}

fn histogram_vec(name: &str) -> HistogramVec {
    HistogramVec::new(histogram_options(name), &LABEL_NAMES).expect("valid")
}

fn observations_of_vec(histograms: &HistogramVec) -> u64 {
    let families = histograms.collect();
    let series = families.iter().flat_map(|family| family.get_metric());
    series.map(|series| series.get_histogram().sample_count()).sum()
}

impl Rival for Shared {
    fn name(&self) -> &'static str {
        "prometheus"
    }

    fn counters(&self, count: usize) -> Option<Recording> {
        Some(Recording::new(
            counters(count),
            |counters, lap| lap.time_in_turn(counters, IntCounter::inc),
            |counters| total_of(counters),
        ))
    }

    fn histogram(&self) -> Option<Recording> {
        Some(Recording::new(
            histogram(),
            |histogram, lap| lap.time_latencies_in_seconds(histogram, Histogram::observe),
            Histogram::get_sample_count,
        ))
    }

    fn exact_histogram(&self) -> Option<Recording> {
        Rival::histogram(self)
    }

    fn labels(&self) -> Option<Recording> {
        Some(Recording::new(
            counter_vec("calls_total".to_owned()),
            |counters, lap| {
                lap.time_label_pairs(|rpc, peer| counters.with_label_values(&[rpc, peer]).inc());
            },
            total_of_vec,
        ))
    }

    /// Does not use `start_timer`, which reads the same clock and also clones the handle.
    fn labelled_histogram(&self, source: Source) -> Option<Recording> {
        Some(Recording::new(
            histogram_vec("latency_seconds"),
            move |histograms, lap| {
                lap.time_labelled_latencies(source, |rpc, peer, seconds| {
                    histograms.with_label_values(&[rpc, peer]).observe(seconds);
                });
            },
            observations_of_vec,
        ))
    }

    fn gauge(&self) -> Option<Recording> {
        Some(Recording::new(
            IntGauge::new("level", input::HELP).expect("valid"),
            |gauge, lap| lap.time_numbered(gauge, IntGauge::set),
            |gauge| gauge.get() as u64,
        ))
    }

    fn in_progress(&self) -> Option<Recording> {
        Some(Recording::in_progress(
            IntGauge::new("open", input::HELP).expect("valid"),
            IntGauge::inc,
            |gauge, ()| gauge.dec(),
            |gauge| gauge.get() as u64,
        ))
    }

    fn scrape_counters(&self) -> Option<Scrape> {
        Some(text_scrape(create_counter_families()))
    }

    fn scrape_histograms(&self) -> Option<Scrape> {
        Some(text_scrape(create_histogram_families()))
    }

    fn scrape_counters_as(&self, format: Format) -> Option<Scrape> {
        (format == Format::Protobuf).then(|| protobuf_scrape(create_counter_families()))
    }

    fn scrape_histograms_as(&self, format: Format) -> Option<Scrape> {
        (format == Format::Protobuf).then(|| protobuf_scrape(create_histogram_families()))
    }

    fn application(&self) -> Option<Register> {
        Some(register::<Self>)
    }

    fn shapes(&self) -> Option<shapes::Register> {
        Some(shapes::register::<original::Vectors>)
    }
}

impl Rival for DropIn {
    fn name(&self) -> &'static str {
        "drop-in"
    }

    fn shapes(&self) -> Option<shapes::Register> {
        Some(|shape| {
            std::mem::forget(tachometer::Engine::builder().start().expect("the only engine"));
            shapes::register::<replacement::Vectors>(shape)
        })
    }
}

/// Defines the module `$module`, which implements the shapes with the crate `$prometheus`.
macro_rules! shapes_with {
    ($module:ident, $prometheus:ident) => {
        mod $module {
            use crate::workloads::shapes::{
                COUNTERS, GAUGE, HISTOGRAMS, LABELS, Library, StepMetrics, bounds_seconds,
            };
            use ::$prometheus::*;

            pub struct Vectors(StepMetrics<IntCounterVec, HistogramVec, IntGaugeVec>);

            impl Library for Vectors {
                type Handles = StepMetrics<IntCounter, Histogram, IntGauge>;

                fn start() -> Self {
                    let counter = |name| register_int_counter_vec!(name, "c", &LABELS).unwrap();
                    let histogram = |name| {
                        register_histogram_vec!(name, "h", &LABELS, bounds_seconds()).unwrap()
                    };
                    let gauge = register_int_gauge_vec!(GAUGE, "g", &LABELS).unwrap();
                    Self((COUNTERS.map(counter), HISTOGRAMS.map(histogram), gauge))
                }

                fn handles(&self, labels: [&'static str; 2]) -> Self::Handles {
                    let (counters, histograms, gauge) = &self.0;
                    (
                        counters.each_ref().map(|vector| vector.with_label_values(&labels)),
                        histograms.each_ref().map(|vector| vector.with_label_values(&labels)),
                        gauge.with_label_values(&labels),
                    )
                }

                #[inline]
                fn record((counters, histograms, gauge): &Self::Handles, values_ns: [u64; 2]) {
                    for counter in counters {
                        counter.inc();
                    }
                    histograms[0].observe(values_ns[0] as f64 * 1e-9);
                    histograms[1].observe(values_ns[1] as f64 * 1e-9);
                    gauge.set(values_ns[0] as i64);
                }

                #[inline]
                fn look_up_and_record(&self, labels: [&'static str; 2], values_ns: [u64; 2]) {
                    let (counters, histograms, gauge) = &self.0;
                    for counter in counters {
                        counter.with_label_values(&labels).inc();
                    }
                    histograms[0].with_label_values(&labels).observe(values_ns[0] as f64 * 1e-9);
                    histograms[1].with_label_values(&labels).observe(values_ns[1] as f64 * 1e-9);
                    gauge.with_label_values(&labels).set(values_ns[0] as i64);
                }

                fn observations(&self, groups: &[Self::Handles]) -> u64 {
                    groups.iter().flat_map(|group| &group.1).map(Histogram::get_sample_count).sum()
                }
            }
        }
    };
}

shapes_with!(original, prometheus);
shapes_with!(replacement, drop_in);

/// Registers the families of the counter scrape, and returns the function that updates them.
fn create_counter_families() -> (Registry, Update) {
    let registry = Registry::new();
    let family = |family| {
        let counters = counter_vec(format!("{}_total", input::counter_family_name(family)));
        registry.register(Box::new(counters.clone())).expect("a fresh name");
        counters
    };
    let families: Vec<IntCounterVec> = (0..COUNTER_FAMILIES).map(family).collect();
    let update = move |family: usize, pair, value| {
        let (rpc, peer) = label_pair(pair);
        families[family].with_label_values(&[rpc, peer]).inc_by(value);
    };
    (registry, Box::new(update))
}

/// Registers the families of the histogram scrape, and returns the function that updates them.
fn create_histogram_families() -> (Registry, Update) {
    let registry = Registry::new();
    let family = |family| {
        let name = format!("{}_seconds", input::histogram_family_name(family));
        let histograms = histogram_vec(&name);
        registry.register(Box::new(histograms.clone())).expect("a fresh name");
        histograms
    };
    let families: Vec<HistogramVec> = (0..HISTOGRAM_FAMILIES).map(family).collect();
    let update = move |family: usize, pair, ns| {
        let (rpc, peer) = label_pair(pair);
        families[family].with_label_values(&[rpc, peer]).observe(seconds(ns));
    };
    (registry, Box::new(update))
}

fn protobuf_scrape((registry, update): (Registry, Update)) -> Scrape {
    let mut body = Vec::new();
    Scrape {
        update,
        render: Box::new(move |on_response| {
            body.clear();
            ProtobufEncoder::new().encode(&registry.gather(), &mut body).expect("valid families");
            on_response(&body);
        }),
    }
}

fn text_scrape((registry, update): (Registry, Update)) -> Scrape {
    let mut body = String::new();
    Scrape {
        update,
        render: Box::new(move |on_response| {
            body.clear();
            TextEncoder::new().encode_utf8(&registry.gather(), &mut body).expect("valid families");
            on_response(body.as_bytes());
        }),
    }
}

impl Library for Shared {
    type Counter = IntCounter;
    type Histogram = Histogram;
    type Gauge = IntGauge;

    fn start() -> Self {
        Self
    }

    fn counter(&self, _: usize, _: usize) -> Self::Counter {
        IntCounter::new("c", "c").expect("valid")
    }

    fn histogram(&self, _: usize, _: usize) -> Self::Histogram {
        let options = HistogramOpts::new("h", "h").buckets(bounds_seconds().to_vec());
        Histogram::with_opts(options).expect("valid")
    }

    fn gauge(&self, _: usize, _: usize) -> Self::Gauge {
        IntGauge::new("g", "g").expect("valid")
    }

    #[inline]
    fn inc(counter: &mut Self::Counter) {
        counter.inc();
    }

    #[inline]
    fn record(histogram: &mut Self::Histogram, ns: u64) {
        histogram.observe(ns as f64 * 1e-9);
    }

    #[inline]
    fn set(gauge: &mut Self::Gauge, value: u64) {
        gauge.set(value as i64);
    }

    fn observations(&self, groups: &[Group<Self>]) -> u64 {
        Group::histograms(groups).map(Histogram::get_sample_count).sum()
    }
}

impl Rival for Local {
    fn name(&self) -> &'static str {
        "prometheus local (unpublished)"
    }

    fn counters(&self, count: usize) -> Option<Recording> {
        Some(Recording::new(
            counters(count),
            |counters, lap| {
                let locals: Vec<_> = counters.iter().map(IntCounter::local).collect();
                lap.time_in_turn(&locals, |counter| counter.inc());
                for counter in &locals {
                    counter.flush();
                }
            },
            |counters| total_of(counters),
        ))
    }

    fn histogram(&self) -> Option<Recording> {
        Some(Recording::new(
            histogram(),
            |histogram, lap| {
                let local = histogram.local();
                lap.time_latencies_in_seconds(&local, |local, seconds| local.observe(seconds));
                local.flush();
            },
            Histogram::get_sample_count,
        ))
    }

    fn exact_histogram(&self) -> Option<Recording> {
        Rival::histogram(self)
    }

    fn labels(&self) -> Option<Recording> {
        Some(Recording::new(
            Arc::new(counter_vec("calls_total".to_owned())),
            |counters, lap| {
                let mut local = counters.local();
                lap.time_label_pairs(|rpc, peer| local.with_label_values(&[rpc, peer]).inc());
                local.flush();
            },
            |counters| total_of_vec(counters),
        ))
    }

    fn labelled_histogram(&self, source: Source) -> Option<Recording> {
        Some(Recording::new(
            histogram_vec("latency_seconds"),
            move |histograms, lap| {
                let mut local = histograms.local();
                lap.time_labelled_latencies(source, |rpc, peer, seconds| {
                    local.with_label_values(&[rpc, peer]).observe(seconds);
                });
                local.flush();
            },
            observations_of_vec,
        ))
    }
}
