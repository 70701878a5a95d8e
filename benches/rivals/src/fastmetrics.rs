//! Benchmarks the `fastmetrics` crate.
//!
//! Label values are `&'static str`, so a lookup copies nothing.

use fastmetrics::metrics::counter::Counter;
use fastmetrics::metrics::family::Family;
use fastmetrics::metrics::gauge::Gauge;
use fastmetrics::metrics::histogram::Histogram;

use crate::workloads::application::{self, Group};
use crate::workloads::input::{bounds_seconds, label_pairs};
use crate::workloads::shapes::{self, StepMetrics};
use crate::workloads::{Recording, Rival, Source};

/// The benchmark row for `fastmetrics`.
pub struct FastMetrics;

type Labelled<M> = Family<[&'static str; 2], M>;

fn count_of(histogram: &Histogram) -> u64 {
    histogram.with_snapshot(|snapshot| snapshot.count())
}

/// Adds up what `read` returns for each series of the lookup workloads.
fn total_of<M>(family: &Labelled<M>, read: fn(&M) -> u64) -> u64 {
    label_pairs().iter().filter_map(|(rpc, peer)| family.with(&[rpc, peer], read)).sum()
}

impl Rival for FastMetrics {
    fn name(&self) -> &'static str {
        "fastmetrics"
    }

    fn counters(&self, count: usize) -> Option<Recording> {
        let counters: Vec<Counter> = (0..count).map(|_| Counter::default()).collect();
        Some(Recording::new(
            counters,
            |counters, lap| lap.time_in_turn(counters, Counter::inc),
            |counters| counters.iter().map(Counter::total).sum(),
        ))
    }

    fn histogram(&self) -> Option<Recording> {
        Some(Recording::new(
            Histogram::new(bounds_seconds()),
            |histogram, lap| lap.time_latencies_in_seconds(histogram, Histogram::observe),
            count_of,
        ))
    }

    fn exact_histogram(&self) -> Option<Recording> {
        Rival::histogram(self)
    }

    fn labels(&self) -> Option<Recording> {
        Some(Recording::new(
            Labelled::<Counter>::default(),
            |family, lap| {
                lap.time_label_pairs(|rpc, peer| {
                    family.with_or_new(&[rpc, peer], Counter::inc);
                });
            },
            |family| total_of(family, Counter::total),
        ))
    }

    fn labelled_histogram(&self, source: Source) -> Option<Recording> {
        Some(Recording::new(
            Labelled::new(|| Histogram::new(bounds_seconds())),
            move |family, lap| {
                lap.time_labelled_latencies(source, |rpc, peer, seconds| {
                    family.with_or_new(&[rpc, peer], |histogram| histogram.observe(seconds));
                });
            },
            |family| total_of(family, count_of),
        ))
    }

    fn gauge(&self) -> Option<Recording> {
        Some(Recording::new(
            Gauge::<i64>::default(),
            |gauge, lap| lap.time_numbered(gauge, Gauge::set),
            |gauge| gauge.get() as u64,
        ))
    }

    fn in_progress(&self) -> Option<Recording> {
        Some(Recording::in_progress(
            Gauge::<i64>::default(),
            Gauge::inc,
            |gauge, ()| gauge.dec(),
            |gauge| gauge.get() as u64,
        ))
    }

    fn application(&self) -> Option<application::Register> {
        Some(application::register::<Self>)
    }

    fn shapes(&self) -> Option<shapes::Register> {
        Some(shapes::register::<Families>)
    }
}

impl application::Library for FastMetrics {
    type Counter = Counter;
    type Histogram = Histogram;
    type Gauge = Gauge;

    fn start() -> Self {
        Self
    }

    fn counter(&self, _: usize, _: usize) -> Counter {
        Counter::default()
    }

    fn histogram(&self, _: usize, _: usize) -> Histogram {
        Histogram::new(bounds_seconds())
    }

    fn gauge(&self, _: usize, _: usize) -> Gauge {
        Gauge::default()
    }

    #[inline]
    fn inc(counter: &mut Counter) {
        counter.inc();
    }

    #[inline]
    fn record(histogram: &mut Histogram, ns: u64) {
        histogram.observe(ns as f64 * 1e-9);
    }

    #[inline]
    fn set(gauge: &mut Gauge, value: u64) {
        gauge.set(value as i64);
    }

    fn observations(&self, groups: &[Group<Self>]) -> u64 {
        Group::histograms(groups).map(count_of).sum()
    }
}

/// The counter, histogram and gauge families of the `shapes` workloads.
struct Families(StepMetrics<Labelled<Counter>, Labelled<Histogram>, Labelled<Gauge>>);

impl shapes::Library for Families {
    type Handles = StepMetrics<Counter, Histogram, Gauge>;

    fn start() -> Self {
        let histogram = |_| Family::new(|| Histogram::new(shapes::bounds_seconds()));
        Self((Default::default(), shapes::HISTOGRAMS.map(histogram), Family::default()))
    }

    fn handles(&self, labels: [&'static str; 2]) -> Self::Handles {
        let (counters, histograms, gauge) = &self.0;
        (
            counters.each_ref().map(|family| family.with_or_new(&labels, Counter::clone)),
            histograms.each_ref().map(|family| family.with_or_new(&labels, Histogram::clone)),
            gauge.with_or_new(&labels, Gauge::clone),
        )
    }

    #[inline]
    fn record((counters, histograms, gauge): &Self::Handles, [first, second]: [u64; 2]) {
        for counter in counters {
            counter.inc();
        }
        histograms[0].observe(first as f64 * 1e-9);
        histograms[1].observe(second as f64 * 1e-9);
        gauge.set(first as i64);
    }

    #[inline]
    fn look_up_and_record(&self, labels: [&'static str; 2], [first, second]: [u64; 2]) {
        let (counters, histograms, gauge) = &self.0;
        for counter in counters {
            counter.with_or_new(&labels, Counter::inc);
        }
        histograms[0].with_or_new(&labels, |histogram| histogram.observe(first as f64 * 1e-9));
        histograms[1].with_or_new(&labels, |histogram| histogram.observe(second as f64 * 1e-9));
        gauge.with_or_new(&labels, |gauge| gauge.set(first as i64));
    }

    fn observations(&self, groups: &[Self::Handles]) -> u64 {
        groups.iter().flat_map(|(_, histograms, _)| histograms).map(count_of).sum()
    }
}
