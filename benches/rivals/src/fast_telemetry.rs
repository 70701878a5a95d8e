//! Benchmarks the `fast-telemetry` crate. Each of its counters and histograms has several shards of
//! padded atomics, and threads are spread over the shards.
//!
//! Counters and histograms are used directly, which is the crate's fastest path. Labels that are
//! known only at run time go through `DynamicCounter::inc`, so the measurement includes its
//! 64-entry per-thread cache.

use std::rc::Rc;
use std::sync::Arc;

use fast_telemetry::{
    Counter, DynamicCounter, DynamicGaugeI64, DynamicHistogram, Gauge, Histogram, PrometheusExport,
};

use crate::workloads::application::{Group, Library, Register, register};
use crate::workloads::input::{
    self, BOUNDS_NS, COUNTER_FAMILIES, HISTOGRAM_FAMILIES, LABEL_NAMES, label_pair, label_pairs,
};
use crate::workloads::{Bounds, Recording, Rival, Scrape, Source};

/// The number of shards per metric. This is the crate's default, and is enough for the two threads
/// used here.
const SHARDS: usize = 4;

/// The benchmark row for `fast-telemetry`.
pub struct FastTelemetry;

fn labels<'a>(rpc: &'a str, peer: &'a str) -> [(&'static str, &'a str); 2] {
    [(LABEL_NAMES[0], rpc), (LABEL_NAMES[1], peer)]
}

impl Rival for FastTelemetry {
    fn name(&self) -> &'static str {
        "fast-telemetry"
    }

    fn counters(&self, count: usize) -> Option<Recording> {
        let counters: Vec<Arc<Counter>> =
            (0..count).map(|_| Arc::new(Counter::new(SHARDS))).collect();
        Some(Recording::new(
            counters,
            |counters, lap| lap.time_in_turn(counters, |counter| counter.inc()),
            |counters| counters.iter().map(|counter| counter.sum() as u64).sum(),
        ))
    }

    fn histogram(&self) -> Option<Recording> {
        Some(Recording::new(
            Histogram::new(&BOUNDS_NS, SHARDS),
            |histogram, lap| lap.time_latencies(histogram, |histogram, ns| histogram.record(ns)),
            Histogram::count,
        ))
    }

    fn exact_histogram(&self) -> Option<Recording> {
        Rival::histogram(self)
    }

    fn labels(&self) -> Option<Recording> {
        Some(Recording::new(
            DynamicCounter::new(SHARDS),
            |counters, lap| lap.time_label_pairs(|rpc, peer| counters.inc(&labels(rpc, peer))),
            |counters| counters.sum_all() as u64,
        ))
    }

    fn labelled_histogram(&self, source: Source) -> Option<Recording> {
        Some(Recording::new(
            DynamicHistogram::new(&BOUNDS_NS, SHARDS),
            move |histograms, lap| {
                lap.time_labelled_latencies(source, |rpc, peer, ns| {
                    histograms.record(&labels(rpc, peer), ns);
                });
            },
            |histograms| {
                label_pairs().iter().map(|(rpc, peer)| histograms.count(&labels(rpc, peer))).sum()
            },
        ))
    }

    fn gauge(&self) -> Option<Recording> {
        Some(Recording::new(
            Gauge::new(),
            |gauge, lap| lap.time_numbered(gauge, Gauge::set),
            |gauge| gauge.get() as u64,
        ))
    }

    fn in_progress(&self) -> Option<Recording> {
        // A `Gauge` can only be set. The crate recommends this sharded type for work in progress.
        Some(Recording::in_progress(
            DynamicGaugeI64::new(SHARDS).series(&[]),
            |series| series.inc(),
            |series, ()| series.dec(),
            |series| series.get() as u64,
        ))
    }

    fn scrape_counters(&self) -> Option<Scrape> {
        let family = |family| {
            (format!("{}_total", input::counter_family_name(family)), DynamicCounter::new(SHARDS))
        };
        Some(scrape((0..COUNTER_FAMILIES).map(family).collect(), |counters, labels, value| {
            counters.add(labels, value as isize);
        }))
    }

    fn scrape_histograms(&self) -> Option<Scrape> {
        let family = |family| {
            let name = format!("{}_nanoseconds", input::histogram_family_name(family));
            (name, DynamicHistogram::new(&BOUNDS_NS, SHARDS))
        };
        Some(scrape((0..HISTOGRAM_FAMILIES).map(family).collect(), DynamicHistogram::record))
    }

    fn scraped_bounds(&self) -> Bounds {
        Bounds::Explicit(BOUNDS_NS.map(|ns| ns as f64).to_vec())
    }

    fn application(&self) -> Option<Register> {
        Some(register::<Self>)
    }
}

/// Creates a scrape workload from `families`, each of which is a name and a metric. `update`
/// records a value in the series with the given labels.
fn scrape<M: PrometheusExport + 'static>(
    families: Rc<[(String, M)]>,
    update: impl Fn(&M, &[(&str, &str)], u64) + 'static,
) -> Scrape {
    let families_to_update = families.clone();
    let mut body = String::new();
    Scrape {
        update: Box::new(move |family, pair, value| {
            let (rpc, peer) = label_pair(pair);
            update(&families_to_update[family].1, &labels(rpc, peer), value);
        }),
        render: Box::new(move |on_response| {
            body.clear();
            for (name, metric) in &*families {
                metric.export_prometheus(&mut body, name, input::HELP);
            }
            on_response(body.as_bytes());
        }),
    }
}

impl Library for FastTelemetry {
    type Counter = Counter;
    type Histogram = Histogram;
    type Gauge = Gauge;

    fn start() -> Self {
        Self
    }

    fn counter(&self, _: usize, _: usize) -> Self::Counter {
        Counter::new(SHARDS)
    }

    fn histogram(&self, _: usize, _: usize) -> Self::Histogram {
        Histogram::new(&BOUNDS_NS, SHARDS)
    }

    fn gauge(&self, _: usize, _: usize) -> Self::Gauge {
        Gauge::new()
    }

    #[inline]
    fn inc(counter: &mut Self::Counter) {
        counter.inc();
    }

    #[inline]
    fn record(histogram: &mut Self::Histogram, ns: u64) {
        histogram.record(ns);
    }

    #[inline]
    fn set(gauge: &mut Self::Gauge, value: u64) {
        gauge.set(value as i64);
    }

    fn observations(&self, groups: &[Group<Self>]) -> u64 {
        Group::histograms(groups).map(Histogram::count).sum()
    }
}
