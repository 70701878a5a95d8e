//! Benchmarks `opentelemetry_sdk`. See [`Rival`] for the workloads.
//!
//! Text scrapes go through `opentelemetry-prometheus`. They omit the label with the meter's name,
//! because the other crates have no such label. OTLP is encoded with `opentelemetry-proto`, as in
//! the OpenTelemetry exporters.
//!
//! The results have two rows, [`Bound`] and [`Plain`]. Only `Plain` runs the label lookup workloads,
//! whose attributes change with each call.

use std::sync::{Arc, Weak};
use std::time::Duration;

use opentelemetry::KeyValue;
use opentelemetry::metrics::{
    BoundCounter, BoundGauge, BoundHistogram, Counter, Histogram, Meter, MeterProvider,
};
use opentelemetry_proto::tonic::collector::metrics::v1::ExportMetricsServiceRequest;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::metrics::data::ResourceMetrics;
use opentelemetry_sdk::metrics::reader::MetricReader;
use opentelemetry_sdk::metrics::{
    InstrumentKind, ManualReader, Pipeline, SdkMeterProvider, Temporality,
};
use prometheus::{Registry, TextEncoder};
use prost::Message as _;

use crate::workloads::application::{Group, Library, Register, register};
use crate::workloads::input::{
    self, COUNTER_FAMILIES, HISTOGRAM_FAMILIES, LABEL_NAMES, bounds_seconds, label_pair, seconds,
};
use crate::workloads::{Format, Recording, Rival, Scrape, Source, Update, exposition};

/// Measures instruments that are bound to their attributes in advance. This is an experimental
/// feature, and the fastest way to record.
pub struct Bound;

/// Measures instruments that are given their attributes in each call.
pub struct Plain;

/// A provider with a Prometheus reader, and the registry that the reader fills.
struct PrometheusPipeline {
    registry: Registry,
    provider: SdkMeterProvider,
}

impl PrometheusPipeline {
    fn new() -> Self {
        let registry = Registry::new();
        let exporter = opentelemetry_prometheus::exporter()
            .with_registry(registry.clone())
            .scope_info_enabled(false)
            .build();
        let reader = exporter.expect("a fresh registry");
        Self { registry, provider: SdkMeterProvider::builder().with_reader(reader).build() }
    }

    fn meter(&self) -> Meter {
        self.provider.meter("rivals")
    }

    fn counter(&self, name: String) -> Counter<u64> {
        counter(&self.meter(), name)
    }

    fn histogram(&self, name: String) -> Histogram<f64> {
        histogram(&self.meter(), name)
    }

    fn render(&self, body: &mut String) {
        let families = self.registry.gather();
        TextEncoder::new().encode_utf8(&families, body).expect("valid families");
    }

    /// Returns the sum of all series whose name ends with `suffix`.
    fn sum_of(&self, suffix: &str) -> u64 {
        let mut body = String::new();
        self.render(&mut body);
        exposition::sum_of(&body, suffix)
    }

    fn scrape(self, create_series: fn(&Meter) -> Update) -> Scrape {
        let mut body = String::new();
        Scrape {
            update: create_series(&self.meter()),
            render: Box::new(move |on_response| {
                body.clear();
                self.render(&mut body);
                on_response(body.as_bytes());
            }),
        }
    }
}

fn counter(meter: &Meter, name: String) -> Counter<u64> {
    meter.u64_counter(name).with_description(input::HELP).build()
}

fn histogram(meter: &Meter, name: String) -> Histogram<f64> {
    let histogram = meter.f64_histogram(name).with_description(input::HELP);
    histogram.with_unit("s").with_boundaries(bounds_seconds().to_vec()).build()
}

/// A reader that the provider and the scrape share.
#[derive(Clone, Debug)]
struct Reader(Arc<ManualReader>);

impl MetricReader for Reader {
    fn register_pipeline(&self, pipeline: Weak<Pipeline>) {
        self.0.register_pipeline(pipeline);
    }

    fn collect(&self, metrics: &mut ResourceMetrics) -> OTelSdkResult {
        self.0.collect(metrics)
    }

    fn force_flush(&self) -> OTelSdkResult {
        self.0.force_flush()
    }

    fn shutdown_with_timeout(&self, timeout: Duration) -> OTelSdkResult {
        self.0.shutdown_with_timeout(timeout)
    }

    fn temporality(&self, kind: InstrumentKind) -> Temporality {
        self.0.temporality(kind)
    }
}

/// Builds a scrape that does the work of an OTLP exporter: it collects the series, converts them to
/// protobuf messages, and encodes the messages.
fn otlp_scrape(create_series: fn(&Meter) -> Update) -> Scrape {
    let reader = Reader(Arc::new(ManualReader::default()));
    let provider = SdkMeterProvider::builder().with_reader(reader.clone()).build();
    let (mut collected, mut body) = (ResourceMetrics::default(), Vec::new());
    Scrape {
        update: create_series(&provider.meter("rivals")),
        render: Box::new(move |on_response| {
            // Capture the provider, because the reader needs it to stay alive.
            let _alive = &provider;
            reader.collect(&mut collected).expect("a pipeline");
            body.clear();
            let request = ExportMetricsServiceRequest::from(&collected);
            request.encode(&mut body).expect("memory has room");
            on_response(&body);
        }),
    }
}

/// Creates the families of the counter scrape, and returns the function that updates them.
fn create_counter_families(meter: &Meter) -> Update {
    let family = |family| counter(meter, input::counter_family_name(family));
    let families: Vec<_> = (0..COUNTER_FAMILIES).map(family).collect();
    Box::new(move |family, pair, value| {
        let (rpc, peer) = label_pair(pair);
        families[family].add(value, &attributes(rpc, peer));
    })
}

/// Creates the families of the histogram scrape, and returns the function that updates them.
fn create_histogram_families(meter: &Meter) -> Update {
    let family = |family| histogram(meter, input::histogram_family_name(family));
    let families: Vec<_> = (0..HISTOGRAM_FAMILIES).map(family).collect();
    Box::new(move |family, pair, ns| {
        let (rpc, peer) = label_pair(pair);
        families[family].record(seconds(ns), &attributes(rpc, peer));
    })
}

impl Rival for Bound {
    fn name(&self) -> &'static str {
        "opentelemetry_sdk, bound"
    }

    fn counters(&self, count: usize) -> Option<Recording> {
        let pipeline = PrometheusPipeline::new();
        let counter = |i| pipeline.counter(format!("counter_{i}")).bind(&[]);
        let counters: Vec<BoundCounter<u64>> = (0..count).map(counter).collect();
        Some(Recording::new(
            (pipeline, counters),
            |(_, counters), lap| lap.time_in_turn(counters, |counter| counter.add(1)),
            |(pipeline, _)| pipeline.sum_of("_total"),
        ))
    }

    fn histogram(&self) -> Option<Recording> {
        let pipeline = PrometheusPipeline::new();
        let histogram: BoundHistogram<f64> = pipeline.histogram("latency".to_owned()).bind(&[]);
        Some(Recording::new(
            (pipeline, histogram),
            |(_, histogram), lap| lap.time_latencies_in_seconds(histogram, BoundHistogram::record),
            |(pipeline, _)| pipeline.sum_of("_count"),
        ))
    }

    fn exact_histogram(&self) -> Option<Recording> {
        Rival::histogram(self)
    }

    fn gauge(&self) -> Option<Recording> {
        let pipeline = PrometheusPipeline::new();
        let gauge = pipeline.meter().i64_gauge("level").build().bind(&[]);
        Some(Recording::new(
            (pipeline, gauge),
            |(_, gauge), lap| lap.time_numbered(gauge, |gauge, value| gauge.record(value)),
            |(pipeline, _)| pipeline.sum_of("level"),
        ))
    }

    fn in_progress(&self) -> Option<Recording> {
        let pipeline = PrometheusPipeline::new();
        let open = pipeline.meter().i64_up_down_counter("open").build().bind(&[]);
        Some(Recording::in_progress(
            (pipeline, open),
            |(_, open)| open.add(1),
            |(_, open), ()| open.add(-1),
            |(pipeline, _)| pipeline.sum_of("open"),
        ))
    }

    fn application(&self) -> Option<Register> {
        Some(register::<InApplication>)
    }
}

impl Rival for Plain {
    fn name(&self) -> &'static str {
        "opentelemetry_sdk"
    }

    fn counters(&self, count: usize) -> Option<Recording> {
        let pipeline = PrometheusPipeline::new();
        let counters: Vec<Counter<u64>> =
            (0..count).map(|i| pipeline.counter(format!("counter_{i}"))).collect();
        Some(Recording::new(
            (pipeline, counters),
            |(_, counters), lap| lap.time_in_turn(counters, |counter| counter.add(1, &[])),
            |(pipeline, _)| pipeline.sum_of("_total"),
        ))
    }

    fn histogram(&self) -> Option<Recording> {
        let pipeline = PrometheusPipeline::new();
        let histogram = pipeline.histogram("latency".to_owned());
        Some(Recording::new(
            (pipeline, histogram),
            |(_, histogram), lap| {
                lap.time_latencies_in_seconds(histogram, |histogram, s| histogram.record(s, &[]));
            },
            |(pipeline, _)| pipeline.sum_of("_count"),
        ))
    }

    fn exact_histogram(&self) -> Option<Recording> {
        Rival::histogram(self)
    }

    fn labels(&self) -> Option<Recording> {
        let pipeline = PrometheusPipeline::new();
        let counter = pipeline.counter("calls".to_owned());
        Some(Recording::new(
            (pipeline, counter),
            |(_, counter), lap| {
                lap.time_label_pairs(|rpc, peer| counter.add(1, &attributes(rpc, peer)));
            },
            |(pipeline, _)| pipeline.sum_of("calls_total"),
        ))
    }

    fn labelled_histogram(&self, source: Source) -> Option<Recording> {
        let pipeline = PrometheusPipeline::new();
        let histogram = pipeline.histogram("latency".to_owned());
        Some(Recording::new(
            (pipeline, histogram),
            move |(_, histogram), lap| {
                lap.time_labelled_latencies(source, |rpc, peer, seconds| {
                    histogram.record(seconds, &attributes(rpc, peer));
                });
            },
            |(pipeline, _)| pipeline.sum_of("_count"),
        ))
    }

    fn gauge(&self) -> Option<Recording> {
        let pipeline = PrometheusPipeline::new();
        let gauge = pipeline.meter().i64_gauge("level").build();
        Some(Recording::new(
            (pipeline, gauge),
            |(_, gauge), lap| lap.time_numbered(gauge, |gauge, value| gauge.record(value, &[])),
            |(pipeline, _)| pipeline.sum_of("level"),
        ))
    }

    fn in_progress(&self) -> Option<Recording> {
        let pipeline = PrometheusPipeline::new();
        let open = pipeline.meter().i64_up_down_counter("open").build();
        Some(Recording::in_progress(
            (pipeline, open),
            |(_, open)| open.add(1, &[]),
            |(_, open), ()| open.add(-1, &[]),
            |(pipeline, _)| pipeline.sum_of("open"),
        ))
    }

    fn scrape_counters(&self) -> Option<Scrape> {
        Some(PrometheusPipeline::new().scrape(create_counter_families))
    }

    fn scrape_histograms(&self) -> Option<Scrape> {
        Some(PrometheusPipeline::new().scrape(create_histogram_families))
    }

    fn scrape_counters_as(&self, format: Format) -> Option<Scrape> {
        (format == Format::Otlp).then(|| otlp_scrape(create_counter_families))
    }

    fn scrape_histograms_as(&self, format: Format) -> Option<Scrape> {
        (format == Format::Otlp).then(|| otlp_scrape(create_histogram_families))
    }
}

fn attributes(rpc: &'static str, peer: &'static str) -> [KeyValue; 2] {
    [KeyValue::new(LABEL_NAMES[0], rpc), KeyValue::new(LABEL_NAMES[1], peer)]
}

/// The SDK in the application workload, with each instrument bound to its `group` attribute.
struct InApplication(PrometheusPipeline);

fn group_attributes(group: usize) -> [KeyValue; 1] {
    [KeyValue::new("group", group.to_string())]
}

impl Library for InApplication {
    type Counter = BoundCounter<u64>;
    type Histogram = BoundHistogram<f64>;
    type Gauge = BoundGauge<u64>;

    fn start() -> Self {
        Self(PrometheusPipeline::new())
    }

    fn counter(&self, group: usize, index: usize) -> Self::Counter {
        self.0.counter(format!("c{index}")).bind(&group_attributes(group))
    }

    fn histogram(&self, group: usize, index: usize) -> Self::Histogram {
        self.0.histogram(format!("h{index}")).bind(&group_attributes(group))
    }

    fn gauge(&self, group: usize, index: usize) -> Self::Gauge {
        self.0.meter().u64_gauge(format!("g{index}")).build().bind(&group_attributes(group))
    }

    #[inline]
    fn inc(counter: &mut Self::Counter) {
        counter.add(1);
    }

    #[inline]
    fn record(histogram: &mut Self::Histogram, ns: u64) {
        histogram.record(ns as f64 * 1e-9);
    }

    #[inline]
    fn set(gauge: &mut Self::Gauge, value: u64) {
        gauge.record(value);
    }

    fn observations(&self, _: &[Group<Self>]) -> u64 {
        self.0.sum_of("_count")
    }
}
