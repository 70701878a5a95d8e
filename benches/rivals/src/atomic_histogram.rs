//! Benchmarks `AtomicHistogram` of the `histogram` crate, with buckets as wide as tachometer's.
//! That histogram keeps no sum.
//!
//! The crate has only histograms. In the application workloads, plain atomics serve as counters and
//! gauges.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use histogram::AtomicHistogram;

use crate::workloads::application::{self, Group};
use crate::workloads::shapes::{self, StepMetrics};
use crate::workloads::{Recording, Rival};

/// The benchmark row for `AtomicHistogram`.
pub struct Atomic;

/// Creates a histogram with buckets 0.8 % wide (2^7 per power of two), for values below 2^36 ns,
/// which is about a minute.
fn new_histogram() -> AtomicHistogram {
    AtomicHistogram::new(7, 36).expect("a valid configuration")
}

#[inline]
fn increment(histogram: &AtomicHistogram, ns: u64) {
    histogram.increment(ns).expect("the values are in range");
}

fn count_of(histogram: &AtomicHistogram) -> u64 {
    histogram.load().as_slice().iter().sum()
}

impl Rival for Atomic {
    fn name(&self) -> &'static str {
        "histogram atomic"
    }

    fn histogram(&self) -> Option<Recording> {
        Some(Recording::new(
            new_histogram(),
            |histogram, lap| lap.time_latencies(histogram, increment),
            count_of,
        ))
    }

    fn application(&self) -> Option<application::Register> {
        Some(application::register::<Self>)
    }

    fn shapes(&self) -> Option<shapes::Register> {
        Some(shapes::register::<Self>)
    }
}

impl application::Library for Atomic {
    type Counter = AtomicU64;
    type Histogram = AtomicHistogram;
    type Gauge = AtomicU64;

    fn start() -> Self {
        Self
    }

    fn counter(&self, _: usize, _: usize) -> AtomicU64 {
        AtomicU64::new(0)
    }

    fn histogram(&self, _: usize, _: usize) -> AtomicHistogram {
        new_histogram()
    }

    fn gauge(&self, _: usize, _: usize) -> AtomicU64 {
        AtomicU64::new(0)
    }

    #[inline]
    fn inc(counter: &mut AtomicU64) {
        counter.fetch_add(1, Relaxed);
    }

    #[inline]
    fn record(histogram: &mut AtomicHistogram, ns: u64) {
        increment(histogram, ns);
    }

    #[inline]
    fn set(gauge: &mut AtomicU64, value: u64) {
        gauge.store(value, Relaxed);
    }

    fn observations(&self, groups: &[Group<Self>]) -> u64 {
        Group::histograms(groups).map(count_of).sum()
    }
}

impl shapes::Library for Atomic {
    type Handles = StepMetrics<AtomicU64, AtomicHistogram, AtomicU64>;

    const HAS_LABELS: bool = false;

    fn start() -> Self {
        Self
    }

    fn handles(&self, _: [&'static str; 2]) -> Self::Handles {
        (Default::default(), [new_histogram(), new_histogram()], AtomicU64::new(0))
    }

    #[inline]
    fn record((counters, histograms, gauge): &Self::Handles, [first, second]: [u64; 2]) {
        for counter in counters {
            counter.fetch_add(1, Relaxed);
        }
        increment(&histograms[0], first);
        increment(&histograms[1], second);
        gauge.store(first, Relaxed);
    }

    fn look_up_and_record(&self, _: [&'static str; 2], _: [u64; 2]) {
        unreachable!("the crate has no labels");
    }

    fn observations(&self, groups: &[Self::Handles]) -> u64 {
        groups.iter().flat_map(|(_, histograms, _)| histograms).map(count_of).sum()
    }
}
