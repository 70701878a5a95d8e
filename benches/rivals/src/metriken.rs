//! Benchmarks the `metriken` crate with `metriken-exposition`. See [`Rival`] for the workloads.
//!
//! The recording and scrape workloads use the sharded types, which the crate provides for many
//! threads. Its histograms store no sum, so `metriken-exposition` estimates the sum in a scrape.
//!
//! A histogram is configured by two exponents. The recording workloads use `(7, 64)`, as in the
//! crate's examples: 2^7 buckets per power of two, each at most 0.8 % wide, for values below 2^64.
//! The scrapes use `(0, 15)`, which gives 16 power-of-two buckets of microseconds.
//!
//! The label lookup workloads are missing, because the crate cannot look up a series by its labels.

use std::collections::HashMap;

use metriken::{
    Counter, DynBoxedMetric, Gauge, Metric, MetricBuilder, ShardedCounterGroup,
    ShardedCounterHistogram, ShardedCounterHistogramGroup,
};
use metriken_exposition::{PrometheusOptions, prometheus_text};

use crate::workloads::application::{Group, Library, Register, register};
use crate::workloads::input::{
    self, BUCKETS, COUNTER_FAMILIES, HISTOGRAM_FAMILIES, LABEL_NAMES, LABEL_PAIRS, label_pairs,
};
use crate::workloads::{Bounds, Recording, Rival, Scrape, Update};

pub struct Metriken;

impl Rival for Metriken {
    fn name(&self) -> &'static str {
        "metriken"
    }

    fn counters(&self, count: usize) -> Option<Recording> {
        Some(Recording::new(
            registered("counters".to_owned(), ShardedCounterGroup::new(count)),
            move |group, lap| {
                let slots: Vec<usize> = (0..count).collect();
                lap.time_in_turn(&slots, |&slot| _ = group.increment(slot));
            },
            |group| group.load().unwrap_or_default().iter().sum(),
        ))
    }

    fn histogram(&self) -> Option<Recording> {
        Some(Recording::new(
            registered("latency".to_owned(), ShardedCounterHistogram::new(7, 64)),
            |histogram, lap| {
                lap.time_latencies(&**histogram, |histogram, ns| {
                    histogram.increment(ns).expect("every u64 is in range");
                });
            },
            |histogram| observations(histogram),
        ))
    }

    fn gauge(&self) -> Option<Recording> {
        Some(Recording::new(
            Gauge::new(),
            |gauge, lap| lap.time_numbered(gauge, |gauge, value| _ = gauge.set(value)),
            |gauge| gauge.value() as u64,
        ))
    }

    fn in_progress(&self) -> Option<Recording> {
        Some(Recording::in_progress(
            Gauge::new(),
            |gauge| _ = gauge.increment(),
            |gauge, ()| _ = gauge.decrement(),
            |gauge| gauge.value() as u64,
        ))
    }

    fn scrape_counters(&self) -> Option<Scrape> {
        let family = |family| {
            let group = ShardedCounterGroup::new(LABEL_PAIRS);
            for (pair, (rpc, peer)) in label_pairs().iter().enumerate() {
                group.set_metadata(pair, labels(rpc, peer));
            }
            registered(format!("{}_total", input::counter_family_name(family)), group)
        };
        let families: Vec<_> = (0..COUNTER_FAMILIES).map(family).collect();
        Some(scrape(Box::new(move |family, pair, value| _ = families[family].add(pair, value))))
    }

    fn scrape_histograms(&self) -> Option<Scrape> {
        let family = |family| {
            let group = ShardedCounterHistogramGroup::new(LABEL_PAIRS, 0, 15);
            for (pair, (rpc, peer)) in label_pairs().iter().enumerate() {
                group.set_metadata(pair, labels(rpc, peer));
            }
            registered(format!("{}_microseconds", input::histogram_family_name(family)), group)
        };
        let families: Vec<_> = (0..HISTOGRAM_FAMILIES).map(family).collect();
        Some(scrape(Box::new(move |family, pair, ns| {
            families[family].increment(pair, ns / 1_000).expect("below 2^15 µs");
        })))
    }

    /// The crate takes no bounds. Each of its 16 buckets ends just below a power of two.
    fn scraped_bounds(&self) -> Bounds {
        Bounds::Explicit((0..BUCKETS).map(|power| f64::from((1 << power) - 1)).collect())
    }

    fn application(&self) -> Option<Register> {
        Some(register::<Self>)
    }
}

/// Returns the number of values that `histogram` has recorded.
fn observations(histogram: &ShardedCounterHistogram) -> u64 {
    histogram.load().map_or(0, |loaded| loaded.as_slice().iter().sum())
}

/// Adds a metric to the global registry until the result is dropped.
fn registered<M: Metric>(name: String, metric: M) -> DynBoxedMetric<M> {
    MetricBuilder::new(name).description(input::HELP).build(metric)
}

fn labels(rpc: &str, peer: &str) -> HashMap<String, String> {
    LABEL_NAMES.map(str::to_owned).into_iter().zip([rpc.to_owned(), peer.to_owned()]).collect()
}

/// Renders the global registry. The metrics stay registered for as long as `update` owns them.
fn scrape(update: Update) -> Scrape {
    let options = PrometheusOptions::default();
    Scrape {
        update,
        render: Box::new(move |on_response| on_response(prometheus_text(&options).as_bytes())),
    }
}

// The application workload uses plain counters, because one thread records and a sharded counter
// would take a cache line for each of 256 shards.
impl Library for Metriken {
    type Counter = Counter;
    type Histogram = Box<ShardedCounterHistogram>;
    type Gauge = Gauge;

    fn start() -> Self {
        Self
    }

    fn counter(&self, _: usize, _: usize) -> Self::Counter {
        Counter::new()
    }

    fn histogram(&self, _: usize, _: usize) -> Self::Histogram {
        Box::new(ShardedCounterHistogram::new(7, 64))
    }

    fn gauge(&self, _: usize, _: usize) -> Self::Gauge {
        Gauge::new()
    }

    #[inline]
    fn inc(counter: &mut Self::Counter) {
        counter.increment();
    }

    #[inline]
    fn record(histogram: &mut Self::Histogram, ns: u64) {
        histogram.increment(ns).expect("every u64 is in range");
    }

    #[inline]
    fn set(gauge: &mut Self::Gauge, value: u64) {
        gauge.set(value as i64);
    }

    fn observations(&self, groups: &[Group<Self>]) -> u64 {
        Group::histograms(groups).map(|histogram| observations(histogram)).sum()
    }
}
