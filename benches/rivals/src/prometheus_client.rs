//! Benchmarks the `prometheus-client` crate (prometheus/client_rust). See [`Rival`] for the
//! workloads.
//!
//! Label sets are typed, as the crate recommends for speed. Their values are `&'static str`, so a
//! lookup copies nothing.

use prometheus_client::encoding::{EncodeLabelSet, text};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Registry, Unit};

use crate::workloads::application::{Group, Library, Register, register};
use crate::workloads::input::{
    self, COUNTER_FAMILIES, HISTOGRAM_FAMILIES, bounds_seconds, label_pair, seconds,
};
use crate::workloads::{Format, Recording, Rival, Scrape, Source, Update, exposition};

pub struct PrometheusClient;

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Call {
    rpc: &'static str,
    peer: &'static str,
}

impl Call {
    fn from_pair(pair: usize) -> Self {
        let (rpc, peer) = label_pair(pair);
        Self { rpc, peer }
    }
}

fn histogram() -> Histogram {
    Histogram::new(bounds_seconds())
}

fn render(registry: &Registry) -> String {
    let mut body = String::new();
    text::encode(&mut body, registry).expect("writing to memory");
    body
}

impl Rival for PrometheusClient {
    fn name(&self) -> &'static str {
        "prometheus-client"
    }

    fn counters(&self, count: usize) -> Option<Recording> {
        let counters: Vec<Counter> = (0..count).map(|_| Counter::default()).collect();
        Some(Recording::new(
            counters,
            |counters, lap| lap.time_in_turn(counters, |counter| _ = counter.inc()),
            |counters| counters.iter().map(|counter| counter.get()).sum(),
        ))
    }

    fn histogram(&self) -> Option<Recording> {
        let mut registry = Registry::default();
        let histogram = histogram();
        registry.register("latency", input::HELP, histogram.clone());
        Some(Recording::new(
            (registry, histogram),
            |(_, histogram), lap| lap.time_latencies_in_seconds(histogram, Histogram::observe),
            |(registry, _)| exposition::sum_of(&render(registry), "_count"),
        ))
    }

    fn exact_histogram(&self) -> Option<Recording> {
        Rival::histogram(self)
    }

    fn labels(&self) -> Option<Recording> {
        let mut registry = Registry::default();
        let calls = Family::<Call, Counter>::default();
        registry.register("calls", input::HELP, calls.clone());
        Some(Recording::new(
            (registry, calls),
            |(_, calls), lap| {
                lap.time_label_pairs(|rpc, peer| {
                    _ = calls.get_or_create(&Call { rpc, peer }).inc()
                });
            },
            |(registry, _)| exposition::sum_of(&render(registry), "calls_total"),
        ))
    }

    fn labelled_histogram(&self, source: Source) -> Option<Recording> {
        let mut registry = Registry::default();
        let histograms = Family::<Call, Histogram>::new_with_constructor(histogram);
        registry.register("latency", input::HELP, histograms.clone());
        Some(Recording::new(
            (registry, histograms),
            move |(_, histograms), lap| {
                lap.time_labelled_latencies(source, |rpc, peer, seconds| {
                    histograms.get_or_create(&Call { rpc, peer }).observe(seconds);
                });
            },
            |(registry, _)| exposition::sum_of(&render(registry), "_count"),
        ))
    }

    fn gauge(&self) -> Option<Recording> {
        Some(Recording::new(
            Gauge::<i64>::default(),
            |gauge, lap| lap.time_numbered(gauge, |gauge, value| _ = gauge.set(value)),
            |gauge| gauge.get() as u64,
        ))
    }

    fn in_progress(&self) -> Option<Recording> {
        Some(Recording::in_progress(
            Gauge::<i64>::default(),
            |gauge| _ = gauge.inc(),
            |gauge, ()| _ = gauge.dec(),
            |gauge| gauge.get() as u64,
        ))
    }

    fn scrape_counters(&self) -> Option<Scrape> {
        let mut registry = Registry::default();
        let family = |family| {
            let counters = Family::<Call, Counter>::default();
            registry.register(input::counter_family_name(family), input::HELP, counters.clone());
            counters
        };
        let families: Vec<_> = (0..COUNTER_FAMILIES).map(family).collect();
        let update = move |family: usize, pair, value| {
            families[family].get_or_create(&Call::from_pair(pair)).inc_by(value);
        };
        Some(scrape(registry, Box::new(update)))
    }

    fn scrape_histograms(&self) -> Option<Scrape> {
        let mut registry = Registry::default();
        let family = |family| {
            let histograms = Family::<Call, Histogram>::new_with_constructor(histogram);
            let name = input::histogram_family_name(family);
            registry.register_with_unit(name, input::HELP, Unit::Seconds, histograms.clone());
            histograms
        };
        let families: Vec<_> = (0..HISTOGRAM_FAMILIES).map(family).collect();
        let update = move |family: usize, pair, ns| {
            families[family].get_or_create(&Call::from_pair(pair)).observe(seconds(ns));
        };
        Some(scrape(registry, Box::new(update)))
    }

    /// Reuses the text scrape, because the crate's text format is OpenMetrics. Parsers of
    /// Prometheus text also accept that format.
    fn scrape_counters_as(&self, format: Format) -> Option<Scrape> {
        (format == Format::OpenMetrics).then(|| self.scrape_counters()).flatten()
    }

    fn scrape_histograms_as(&self, format: Format) -> Option<Scrape> {
        (format == Format::OpenMetrics).then(|| self.scrape_histograms()).flatten()
    }

    fn application(&self) -> Option<Register> {
        Some(register::<Self>)
    }
}

fn scrape(registry: Registry, update: Update) -> Scrape {
    let mut body = String::new();
    Scrape {
        update,
        render: Box::new(move |on_response| {
            body.clear();
            text::encode(&mut body, &registry).expect("writing to memory");
            on_response(body.as_bytes());
        }),
    }
}

impl Library for PrometheusClient {
    type Counter = Counter;
    type Histogram = Histogram;
    type Gauge = Gauge;

    fn start() -> Self {
        Self
    }

    fn counter(&self, _: usize, _: usize) -> Self::Counter {
        Counter::default()
    }

    fn histogram(&self, _: usize, _: usize) -> Self::Histogram {
        histogram()
    }

    fn gauge(&self, _: usize, _: usize) -> Self::Gauge {
        Gauge::default()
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
        // Count the observations by rendering the histograms.
        let mut registry = Registry::default();
        for histogram in Group::histograms(groups) {
            registry.register("h", input::HELP, histogram.clone());
        }
        exposition::sum_of(&render(&registry), "_count")
    }
}
