//! Benchmarks `tachometer` itself, without optional Cargo features. See [`Rival`] for the
//! workloads.
//!
//! Handles are kept as the documentation recommends, and labelled series are looked up by borrowed
//! strings. Each read takes a fresh snapshot, which is consistent across all threads. Scrape times
//! include that snapshot.

use std::time::Duration;

use ::tachometer::{
    Buckets, Counter, Encoder, Engine, Family, Histogram, ManualClock, OpenMetricsEncoder,
    OtlpEncoder, ProtobufEncoder, Registry, TextEncoder, Unit,
};
use bench_workloads::application::{self, Register, register};
use bench_workloads::shapes;

use crate::harness::workload::{
    self, COUNTER_FAMILIES, HISTOGRAM_FAMILIES, LABEL_NAMES, bounds_seconds, label_pair,
};
use crate::harness::{Format, Recording, Rival, Scrape, Update};

pub struct Tachometer;

/// Creates an engine that takes snapshots only on request.
fn engine(registry: &Registry) -> Engine {
    let clock = ManualClock::at(Duration::ZERO);
    Engine::builder().registry(registry).manual(&clock).start().expect("a fresh registry")
}

fn histogram(registry: &Registry, name: &str) -> Histogram {
    let metric = registry.metric(name, workload::HELP).unit(Unit::Nanoseconds);
    metric.histogram().expect("valid")
}

impl Rival for Tachometer {
    fn name(&self) -> &'static str {
        "tachometer"
    }

    fn crates(&self) -> &'static [&'static str] {
        &["tachometer"]
    }

    fn counters(&self, count: usize) -> Option<Recording> {
        let registry = Registry::new();
        let counter = |i| registry.counter(&format!("counter_{i}"), workload::HELP).expect("valid");
        let counters: Vec<Counter> = (0..count).map(counter).collect();
        Some(Recording::new(
            (counters, engine(&registry)),
            |(counters, _), lap| lap.time_in_turn(counters, Counter::inc),
            |(counters, engine)| {
                let snapshot = engine.refresh();
                let value = |i| snapshot.counter(&format!("counter_{i}")).expect("registered");
                (0..counters.len()).map(value).sum()
            },
        ))
    }

    fn histogram(&self) -> Option<Recording> {
        let registry = Registry::new();
        Some(Recording::new(
            (histogram(&registry, "latency_seconds"), engine(&registry)),
            |(histogram, _), lap| lap.time_latencies(histogram, Histogram::record),
            |(_, engine)| {
                engine.refresh().histogram("latency_seconds").expect("registered").count()
            },
        ))
    }

    fn labels(&self) -> Option<Recording> {
        let registry = Registry::new();
        let metric = registry.metric("calls_total", workload::HELP);
        let family: Family<Counter, 2> = metric.family(LABEL_NAMES).expect("valid");
        Some(Recording::new(
            (family, engine(&registry)),
            |(family, _), lap| lap.time_label_pairs(|rpc, peer| family.at([rpc, peer]).inc()),
            |(_, engine)| engine.refresh().counter("calls_total").unwrap_or(0),
        ))
    }

    fn scrape_counters(&self) -> Option<Scrape> {
        Some(scrape(create_counter_families(), TextEncoder::new()))
    }

    fn scrape_histograms(&self) -> Option<Scrape> {
        Some(scrape(create_histogram_families(), TextEncoder::new()))
    }

    fn scrape_counters_as(&self, format: Format) -> Option<Scrape> {
        Some(scrape_in_format(create_counter_families(), format))
    }

    fn scrape_histograms_as(&self, format: Format) -> Option<Scrape> {
        Some(scrape_in_format(create_histogram_families(), format))
    }

    fn application(&self) -> Option<Register> {
        Some(register::<application::Tachometer>)
    }

    fn shapes(&self) -> Option<shapes::Register> {
        Some(shapes::register::<shapes::Tachometer>)
    }
}

/// Registers the families of the counter scrape, and returns the function that updates them.
fn create_counter_families() -> (Registry, Update) {
    let registry = Registry::new();
    let family = |family| {
        let name = format!("{}_total", workload::counter_family_name(family));
        registry.metric(name, workload::HELP).family(LABEL_NAMES).expect("valid")
    };
    let families: Vec<Family<Counter, 2>> = (0..COUNTER_FAMILIES).map(family).collect();
    let update = move |family: usize, pair, value| {
        let (rpc, peer) = label_pair(pair);
        families[family].at([rpc, peer]).add(value);
    };
    (registry, Box::new(update))
}

/// Registers the families of the histogram scrape, and returns the function that updates them.
fn create_histogram_families() -> (Registry, Update) {
    let registry = Registry::new();
    let bounds: &'static [f64] = bounds_seconds().to_vec().leak();
    let family = |family| {
        let name = format!("{}_seconds", workload::histogram_family_name(family));
        let metric = registry.metric(name, workload::HELP).unit(Unit::Nanoseconds);
        metric.buckets(Buckets::Fixed(bounds)).family(LABEL_NAMES).expect("valid")
    };
    let families: Vec<Family<Histogram, 2>> = (0..HISTOGRAM_FAMILIES).map(family).collect();
    let update = move |family: usize, pair, ns| {
        let (rpc, peer) = label_pair(pair);
        families[family].at([rpc, peer]).record(ns);
    };
    (registry, Box::new(update))
}

fn scrape_in_format(series: (Registry, Update), format: Format) -> Scrape {
    match format {
        // Omit `_created`, as the other crates do.
        Format::OpenMetrics => scrape(series, OpenMetricsEncoder::new().created(false)),
        Format::Protobuf => scrape(series, ProtobufEncoder::new()),
        Format::Otlp => scrape(series, OtlpEncoder::protobuf()),
    }
}

fn scrape((registry, update): (Registry, Update), mut encoder: impl Encoder + 'static) -> Scrape {
    let (engine, mut body) = (engine(&registry), Vec::new());
    Scrape {
        update,
        render: Box::new(move |on_response| {
            body.clear();
            encoder.encode(&engine.refresh(), &mut body);
            on_response(&body);
        }),
    }
}
