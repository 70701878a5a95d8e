//! Benchmark rows that give lower bounds: loops that do only the minimum work of a metric.
//!
//! - The empty loop shows the overhead of the harness, which every other figure includes.
//! - A thread-local slot shows the cost of a counter without read-modify-write operations.
//! - A shared atomic is what most crates use.
//! - Plain histograms behind `&mut` show the cost of computing the bucket index.
//!
//! All atomic operations are relaxed, because the counts publish no other data and the harness
//! joins the threads before reading them.

use std::hash::Hash;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use hashbrown::{Equivalent, HashMap};
use tacho_bench::lower_bound::{bucket_of, unsynchronized, with_cells};

use crate::harness::workload::label_pairs;
use crate::harness::{Recording, Rival, Source};

/// The harness alone: the call, `black_box` on the handle, and fetching the next latency or labels.
pub struct EmptyLoop;

impl Rival for EmptyLoop {
    fn name(&self) -> &'static str {
        "limit: empty loop"
    }

    fn crates(&self) -> &'static [&'static str] {
        &[]
    }

    fn counters(&self, count: usize) -> Option<Recording> {
        Some(Recording::unchecked(move |lap| lap.time_in_turn(&vec![0_u64; count], |_| {})))
    }

    fn histogram(&self) -> Option<Recording> {
        Some(Recording::unchecked(|lap| {
            lap.time_latencies(&(), |(), ns| _ = std::hint::black_box(ns))
        }))
    }

    fn exact_histogram(&self) -> Option<Recording> {
        Rival::histogram(self)
    }

    fn labels(&self) -> Option<Recording> {
        Some(Recording::unchecked(|lap| {
            lap.time_label_pairs(|rpc, peer| _ = std::hint::black_box((rpc, peer)));
        }))
    }

    fn labelled_histogram(&self, source: Source) -> Option<Recording> {
        // A timer's row would show the cost of `Instant`, which is not a lower bound.
        (source == Source::Given).then(|| {
            Recording::unchecked(move |lap| {
                lap.time_labelled_latencies(source, |rpc, peer, ns: u64| {
                    std::hint::black_box((rpc, peer, ns));
                });
            })
        })
    }

    fn gauge(&self) -> Option<Recording> {
        Some(Recording::unchecked(|lap| lap.time_numbered(&(), |(), _| {})))
    }

    fn in_progress(&self) -> Option<Recording> {
        self.gauge()
    }
}

/// Checks a thread-local pointer, then does one load, add and store on a slot that only this thread
/// writes but any thread may read.
pub struct ThreadLocalSlot;

#[inline(always)]
fn add_to_slot(slot: usize) {
    unsynchronized(|buffer| buffer.add(slot, 1));
}

/// Two borrowed label values, for looking up an owned pair in a map.
#[derive(Hash)]
struct BorrowedLabels<'a>(&'a str, &'a str);

impl Equivalent<(String, String)> for BorrowedLabels<'_> {
    fn equivalent(&self, key: &(String, String)) -> bool {
        self.0 == key.0 && self.1 == key.1
    }
}

impl Rival for ThreadLocalSlot {
    fn name(&self) -> &'static str {
        "limit: thread-local slot"
    }

    fn crates(&self) -> &'static [&'static str] {
        &["hashbrown"]
    }

    fn counters(&self, count: usize) -> Option<Recording> {
        Some(Recording::new(
            AtomicU64::new(0),
            move |total, lap| {
                let slots: Vec<usize> = (0..count).collect();
                let added = with_cells(|| lap.time_in_turn(&slots, |&slot| add_to_slot(slot)));
                total.fetch_add(added, Relaxed);
            },
            |total| total.load(Relaxed),
        ))
    }

    fn labels(&self) -> Option<Recording> {
        Some(Recording::new(
            AtomicU64::new(0),
            |total, lap| {
                let series: HashMap<(String, String), usize> =
                    label_pairs().iter().cloned().zip(0..).collect();
                let added = with_cells(|| {
                    lap.time_label_pairs(|rpc, peer| {
                        add_to_slot(series[&BorrowedLabels(rpc, peer)])
                    });
                });
                total.fetch_add(added, Relaxed);
            },
            |total| total.load(Relaxed),
        ))
    }
}

/// One atomic that all threads add to; for a histogram, shared buckets 0.8 % wide and a shared sum.
pub struct SharedAtomic;

impl Rival for SharedAtomic {
    fn name(&self) -> &'static str {
        "limit: shared fetch_add"
    }

    fn crates(&self) -> &'static [&'static str] {
        &[]
    }

    fn counters(&self, count: usize) -> Option<Recording> {
        let counters: Vec<Arc<AtomicU64>> = (0..count).map(|_| Arc::default()).collect();
        Some(Recording::new(
            counters,
            |counters, lap| lap.time_in_turn(counters, |counter| _ = counter.fetch_add(1, Relaxed)),
            |counters| counters.iter().map(|counter| counter.load(Relaxed)).sum(),
        ))
    }

    fn histogram(&self) -> Option<Recording> {
        let buckets: Vec<AtomicU64> =
            (0..bucket_of(u64::MAX) + 1).map(|_| AtomicU64::new(0)).collect();
        Some(Recording::new(
            (buckets, AtomicU64::new(0)),
            |histogram, lap| {
                lap.time_latencies(histogram, |(buckets, sum), ns| {
                    buckets[bucket_of(ns)].fetch_add(1, Relaxed);
                    sum.fetch_add(ns, Relaxed);
                });
            },
            |(buckets, _)| buckets.iter().map(|bucket| bucket.load(Relaxed)).sum(),
        ))
    }
}

/// `hdrhistogram::Histogram` behind `&mut`, so that no other thread can read it while it records.
pub struct HdrHistogramMut;

impl Rival for HdrHistogramMut {
    fn name(&self) -> &'static str {
        "limit: hdrhistogram &mut"
    }

    fn crates(&self) -> &'static [&'static str] {
        &["hdrhistogram"]
    }

    fn histogram(&self) -> Option<Recording> {
        Some(Recording::new(
            AtomicU64::new(0),
            |total, lap| {
                let mut histogram = crate::hdrhistogram::histogram();
                lap.time_latencies_mut(&mut histogram, |histogram, ns| {
                    histogram.saturating_record(ns)
                });
                total.fetch_add(histogram.len(), Relaxed);
            },
            |total| total.load(Relaxed),
        ))
    }
}

/// `histogram::Histogram` behind `&mut`, with buckets 0.8 % wide and no sum.
pub struct HistogramMut;

impl Rival for HistogramMut {
    fn name(&self) -> &'static str {
        "limit: histogram &mut"
    }

    fn crates(&self) -> &'static [&'static str] {
        &["histogram"]
    }

    fn histogram(&self) -> Option<Recording> {
        Some(Recording::new(
            AtomicU64::new(0),
            |total, lap| {
                // 2^7 buckets per power of two, for values of up to 64 bits.
                let mut histogram =
                    histogram::Histogram::new(7, 64).expect("a valid configuration");
                lap.time_latencies_mut(&mut histogram, |histogram, ns| {
                    histogram.increment(ns).expect("every u64 is in range");
                });
                total.fetch_add(histogram.as_slice().iter().sum(), Relaxed);
            },
            |total| total.load(Relaxed),
        ))
    }
}
