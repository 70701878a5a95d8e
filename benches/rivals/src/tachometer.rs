//! Benchmarks `tachometer` itself, without optional Cargo features. See [`Rival`] for the
//! workloads.
//!
//! Handles are kept as the documentation recommends, and labelled series are looked up in a
//! `FamilyOf`. Each read takes a fresh snapshot, which is consistent across all threads. Scrape
//! times include that snapshot.

use std::time::Duration;

use ::tachometer::{
    Buckets, Counter, Encoder, Engine, FamilyOf, Histogram, IntGauge, ManualClock,
    OpenMetricsEncoder, OtlpEncoder, ProtobufEncoder, Registry, TextEncoder, Timing, Unit,
};

use crate::workloads::application::{self, Register, register};
use crate::workloads::input::{
    self, COUNTER_FAMILIES, HISTOGRAM_FAMILIES, LABEL_NAMES, bounds_seconds, label_pair,
};
use crate::workloads::shapes;
use crate::workloads::{Bounds, Format, Recording, Rival, Scrape, Source, Update, poll_once};

/// The main row. Its scrapes have the same 16 bounds as those of the other crates.
pub struct Tachometer;

/// The shapes with the same bounds as the other crates. The main row has the default bounds there.
pub struct ChosenBuckets;

/// Scrapes of histograms that are declared without buckets. Protobuf and OTLP then have exponential
/// buckets, and text has the default bounds.
pub struct DefaultBuckets;

type Labelled<M> = FamilyOf<M, (&'static str, &'static str)>;

/// Creates an engine that takes snapshots only on request.
fn engine(registry: &Registry) -> Engine {
    let clock = ManualClock::at(Duration::ZERO);
    Engine::builder().registry(registry).manual(&clock).start().expect("a fresh registry")
}

fn histogram(registry: &Registry, name: &str) -> Histogram {
    let metric = registry.metric(name, input::HELP).unit(Unit::Nanoseconds);
    metric.histogram().expect("valid")
}

fn exact_buckets() -> Buckets {
    Buckets::computed(&bounds_seconds())
}

fn counter_family(registry: &Registry, name: &str) -> Labelled<Counter> {
    registry.metric(name, input::HELP).keys(LABEL_NAMES).family_of().expect("valid")
}

fn timing_family(registry: &Registry, name: &str, buckets: Buckets) -> Labelled<Timing> {
    let metric = registry.metric(name, input::HELP).buckets(buckets);
    metric.keys(LABEL_NAMES).family_of().expect("valid")
}

/// Returns the number of values in all series of `latency_seconds`. A family starts without any.
pub fn observations(engine: &Engine) -> u64 {
    engine.refresh().histogram("latency_seconds").map_or(0, |histogram| histogram.count())
}

impl Rival for Tachometer {
    fn name(&self) -> &'static str {
        "tachometer"
    }

    fn counters(&self, count: usize) -> Option<Recording> {
        let registry = Registry::new();
        let counter = |i| registry.counter(&format!("counter_{i}"), input::HELP).expect("valid");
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
            |(_, engine)| observations(engine),
        ))
    }

    fn exact_histogram(&self) -> Option<Recording> {
        let registry = Registry::new();
        let metric = registry.metric("latency_seconds", input::HELP).buckets(exact_buckets());
        Some(Recording::new(
            (metric.timing().expect("valid"), engine(&registry)),
            |(timing, _), lap| lap.time_latencies_as(timing, Timing::record),
            |(_, engine)| observations(engine),
        ))
    }

    fn labels(&self) -> Option<Recording> {
        let registry = Registry::new();
        Some(Recording::new(
            (counter_family(&registry, "calls_total"), engine(&registry)),
            |(family, _), lap| lap.time_label_pairs(|rpc, peer| family.at((rpc, peer)).inc()),
            |(_, engine)| engine.refresh().counter("calls_total").unwrap_or(0),
        ))
    }

    fn labelled_histogram(&self, source: Source) -> Option<Recording> {
        let registry = Registry::new();
        Some(Recording::new(
            (timing_family(&registry, "latency_seconds", exact_buckets()), engine(&registry)),
            move |(family, _), lap| match source {
                Source::Given => lap.time_labelled_latencies(source, |rpc, peer, latency| {
                    family.at((rpc, peer)).record(latency);
                }),
                Source::Timer => lap.time_label_pairs(|rpc, peer| {
                    family.at((rpc, peer)).start().stop();
                }),
                Source::Future => lap.time_label_pairs(|rpc, peer| {
                    poll_once(family.at((rpc, peer)).time_future(async {}));
                }),
            },
            |(_, engine)| observations(engine),
        ))
    }

    fn gauge(&self) -> Option<Recording> {
        let registry = Registry::new();
        let gauge = registry.metric("level", input::HELP).int_gauge().expect("valid");
        Some(Recording::new(
            (gauge, engine(&registry)),
            |(gauge, _), lap| lap.time_numbered(gauge, IntGauge::set),
            |(_, engine)| engine.refresh().gauge("level").expect("registered") as u64,
        ))
    }

    fn in_progress(&self) -> Option<Recording> {
        let registry = Registry::new();
        let open = registry.up_down_counter("open", input::HELP).expect("valid");
        Some(Recording::in_progress(
            (open, engine(&registry)),
            |(open, _)| open.track(1),
            |_, guard| drop(guard),
            |(_, engine)| engine.refresh().up_down_counter("open").expect("registered") as u64,
        ))
    }

    fn scrape_counters(&self) -> Option<Scrape> {
        Some(scrape(create_counter_families(), TextEncoder::new()))
    }

    fn scrape_histograms(&self) -> Option<Scrape> {
        Some(scrape(create_histogram_families(exact_buckets()), TextEncoder::new()))
    }

    fn scrape_counters_as(&self, format: Format) -> Option<Scrape> {
        Some(scrape_in_format(create_counter_families(), format))
    }

    fn scrape_histograms_as(&self, format: Format) -> Option<Scrape> {
        Some(scrape_in_format(create_histogram_families(exact_buckets()), format))
    }

    fn application(&self) -> Option<Register> {
        Some(register::<application::Tachometer>)
    }

    fn shapes(&self) -> Option<shapes::Register> {
        Some(shapes::register::<shapes::Tachometer<false>>)
    }
}

impl Rival for ChosenBuckets {
    fn name(&self) -> &'static str {
        "tachometer, chosen buckets"
    }

    fn shapes(&self) -> Option<shapes::Register> {
        Some(shapes::register::<shapes::Tachometer<true>>)
    }
}

impl Rival for DefaultBuckets {
    fn name(&self) -> &'static str {
        "tachometer, default buckets"
    }

    fn scrape_histograms(&self) -> Option<Scrape> {
        Some(scrape(create_histogram_families(Buckets::Auto), TextEncoder::new()))
    }

    fn scrape_histograms_as(&self, format: Format) -> Option<Scrape> {
        Some(scrape_in_format(create_histogram_families(Buckets::Auto), format))
    }

    fn scraped_bounds(&self) -> Bounds {
        Bounds::Exponential
    }
}

/// Registers the families of the counter scrape, and returns the function that updates them.
fn create_counter_families() -> (Registry, Update) {
    let registry = Registry::new();
    let family = |family| {
        let name = format!("{}_total", input::counter_family_name(family));
        counter_family(&registry, &name)
    };
    let families: Vec<_> = (0..COUNTER_FAMILIES).map(family).collect();
    let update = move |family: usize, pair, value| {
        families[family].at(label_pair(pair)).add(value);
    };
    (registry, Box::new(update))
}

/// Registers the families of the histogram scrape, and returns the function that updates them.
fn create_histogram_families(buckets: Buckets) -> (Registry, Update) {
    let registry = Registry::new();
    let family = |family| {
        let name = format!("{}_seconds", input::histogram_family_name(family));
        timing_family(&registry, &name, buckets)
    };
    let families: Vec<_> = (0..HISTOGRAM_FAMILIES).map(family).collect();
    let update = move |family: usize, pair, ns| {
        families[family].at(label_pair(pair)).record(Duration::from_nanos(ns));
    };
    (registry, Box::new(update))
}

fn scrape_in_format(series: (Registry, Update), format: Format) -> Scrape {
    match format {
        // Omit `_created`, as the other crates do.
        Format::OpenMetrics => scrape(series, OpenMetricsEncoder::new()),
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
