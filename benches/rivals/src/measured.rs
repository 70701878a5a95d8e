//! Benchmarks the `measured` crate, which has typed label sets and stores its series in dense or
//! sharded tables of atomics. See [`Rival`] for the workloads.
//!
//! Label values that are known only at run time are interned by `paracord`, as in the benchmarks
//! of `measured` itself.

use std::rc::Rc;

use measured::metric::MetricFamilyEncoding;
use measured::metric::group::Encoding;
use measured::metric::histogram::{HistogramState, Thresholds};
use measured::metric::name::MetricName;
use measured::text::BufferedTextEncoder;
use measured::{Counter, CounterVec, Gauge, Histogram, HistogramVec, LabelGroup};
use paracord::ParaCord;

use crate::workloads::application::{Group, Library, Register, register};
use crate::workloads::input::{
    self, BUCKETS, COUNTER_FAMILIES, HISTOGRAM_FAMILIES, bounds_seconds, label_pair, label_pairs,
    seconds,
};
use crate::workloads::{Recording, Rival, Scrape, Source};

pub struct Measured;

#[derive(Clone, Copy, LabelGroup)]
#[label(set = CallSet)]
struct Call<'a> {
    #[label(dynamic_with = ParaCord)]
    rpc: &'a str,
    #[label(dynamic_with = ParaCord)]
    peer: &'a str,
}

fn call_label_set() -> CallSet {
    CallSet { rpc: ParaCord::default(), peer: ParaCord::default() }
}

fn thresholds() -> Thresholds<BUCKETS> {
    Thresholds::with_buckets(bounds_seconds())
}

impl Rival for Measured {
    fn name(&self) -> &'static str {
        "measured"
    }

    fn counters(&self, count: usize) -> Option<Recording> {
        let counters: Vec<Counter> = (0..count).map(|_| Counter::new()).collect();
        Some(Recording::new(
            counters,
            |counters, lap| lap.time_in_turn(counters, Counter::inc),
            |counters| counters.iter().map(count_of).sum(),
        ))
    }

    fn histogram(&self) -> Option<Recording> {
        Some(Recording::new(
            Histogram::with_metadata(thresholds()),
            |histogram, lap| lap.time_latencies_in_seconds(histogram, Histogram::observe),
            observations,
        ))
    }

    fn exact_histogram(&self) -> Option<Recording> {
        Rival::histogram(self)
    }

    fn labels(&self) -> Option<Recording> {
        Some(Recording::new(
            CounterVec::with_label_set(call_label_set()),
            |counters, lap| lap.time_label_pairs(|rpc, peer| counters.inc(Call { rpc, peer })),
            |counters| {
                let values = label_pairs().iter().map(|(rpc, peer)| {
                    let series = counters.with_labels(Call { rpc, peer });
                    counters.get_metric(series).count.load(std::sync::atomic::Ordering::Relaxed)
                });
                values.sum()
            },
        ))
    }

    fn labelled_histogram(&self, source: Source) -> Option<Recording> {
        Some(Recording::new(
            HistogramVec::with_label_set_and_metadata(call_label_set(), thresholds()),
            move |histograms, lap| {
                lap.time_labelled_latencies(source, |rpc, peer, seconds| {
                    histograms.observe(Call { rpc, peer }, seconds);
                });
            },
            |histograms| {
                let counts = label_pairs().iter().map(|(rpc, peer)| {
                    let series = histograms.with_labels(Call { rpc, peer });
                    observations_in(&histograms.get_metric(series))
                });
                counts.sum()
            },
        ))
    }

    fn gauge(&self) -> Option<Recording> {
        Some(Recording::new(
            Gauge::new(),
            |gauge, lap| lap.time_numbered(gauge, Gauge::set),
            value_of,
        ))
    }

    fn in_progress(&self) -> Option<Recording> {
        Some(Recording::in_progress(Gauge::new(), Gauge::inc, |gauge, ()| gauge.dec(), value_of))
    }

    fn scrape_counters(&self) -> Option<Scrape> {
        let family = |family| {
            let name = format!("{}_total", input::counter_family_name(family));
            (name, CounterVec::with_label_set(call_label_set()))
        };
        Some(scrape((0..COUNTER_FAMILIES).map(family).collect(), |counters, call, value| {
            counters.inc_by(call, value);
        }))
    }

    fn scrape_histograms(&self) -> Option<Scrape> {
        let family = |family| {
            let name = format!("{}_seconds", input::histogram_family_name(family));
            (name, HistogramVec::with_label_set_and_metadata(call_label_set(), thresholds()))
        };
        Some(scrape((0..HISTOGRAM_FAMILIES).map(family).collect(), |histograms, call, ns| {
            histograms.observe(call, seconds(ns));
        }))
    }

    fn application(&self) -> Option<Register> {
        Some(register::<Self>)
    }
}

/// Returns the number of values that `histogram` has recorded.
fn observations(histogram: &Histogram<BUCKETS>) -> u64 {
    observations_in(&histogram.get_metric())
}

fn observations_in(state: &HistogramState<BUCKETS>) -> u64 {
    let state = state.inner.read();
    let cells = state.buckets.iter().chain([&state.inf]);
    cells.map(|cell| cell.load(std::sync::atomic::Ordering::Relaxed)).sum()
}

fn value_of(gauge: &Gauge) -> u64 {
    gauge.get_metric().count.load(std::sync::atomic::Ordering::Relaxed) as u64
}

fn count_of(counter: &Counter) -> u64 {
    counter.get_metric().count.load(std::sync::atomic::Ordering::Relaxed)
}

/// Builds a text scrape of `families`, each with its name. `update` records a value in a series.
fn scrape<M>(families: Rc<[(String, M)]>, update: impl Fn(&M, Call<'_>, u64) + 'static) -> Scrape
where
    M: MetricFamilyEncoding<BufferedTextEncoder> + 'static,
{
    let families_to_update = families.clone();
    let mut encoder = BufferedTextEncoder::new();
    Scrape {
        update: Box::new(move |family, pair, value| {
            let (rpc, peer) = label_pair(pair);
            update(&families_to_update[family].1, Call { rpc, peer }, value);
        }),
        render: Box::new(move |on_response| {
            for (name, metric) in &*families {
                let name = MetricName::try_from_str(name).expect("a valid name");
                encoder.write_help(name, input::HELP).expect("the buffer grows");
                metric.collect_family_into(name, &mut encoder).expect("the buffer grows");
            }
            on_response(&encoder.finish());
        }),
    }
}

impl Library for Measured {
    type Counter = Counter;
    type Histogram = Histogram<BUCKETS>;
    type Gauge = Gauge;

    fn start() -> Self {
        Self
    }

    fn counter(&self, _: usize, _: usize) -> Self::Counter {
        Counter::new()
    }

    fn histogram(&self, _: usize, _: usize) -> Self::Histogram {
        Histogram::with_metadata(thresholds())
    }

    fn gauge(&self, _: usize, _: usize) -> Self::Gauge {
        Gauge::new()
    }

    #[inline]
    fn inc(counter: &mut Self::Counter) {
        Counter::inc(counter);
    }

    #[inline]
    fn record(histogram: &mut Self::Histogram, ns: u64) {
        Histogram::observe(histogram, ns as f64 * 1e-9);
    }

    #[inline]
    fn set(gauge: &mut Self::Gauge, value: u64) {
        Gauge::set(gauge, value as i64);
    }

    fn observations(&self, groups: &[Group<Self>]) -> u64 {
        Group::histograms(groups).map(observations).sum()
    }
}
