//! Checks that no update is lost or counted twice. Many threads record random values and keep their
//! own totals, which the last snapshot must match.

use super::causality::{SetOnDrop, check_histogram};
use super::random::Random;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tachometer::{
    Counter, Engine, EnumFamily, FamilyOf, Histogram, HistogramSnapshot, Precision, Registry,
    Snapshot, UpDownCounter, group, labels,
};

labels! {
    /// A label with few values.
    pub enum Side("side") { Left = "left", Right = "right" }
}
labels! {
    /// A second label with few values.
    pub enum Size("size") { Small = "small", Medium = "medium", Large = "large" }
}

const SIDES: [Side; 2] = [Side::Left, Side::Right];
const SIZES: [Size; 3] = [Size::Small, Size::Medium, Size::Large];
/// The number of values of the label `peer`.
const PEERS: usize = 24;
/// The maximum bit length of most values. Larger values are rare, so that sums stay exact (see
/// [`HistogramSnapshot::sum`]).
const VALUE_BITS: u32 = 40;

/// The metrics that all threads record in.
pub struct Metrics {
    counters: [Counter; 3],
    up_down: [UpDownCounter; 2],
    /// One histogram for each precision, from 1 to 3 significant figures.
    histograms: [Histogram; 3],
    sides: EnumFamily<Counter, (Side, Size)>,
    side_sizes: EnumFamily<Histogram, Side>,
    peers: FamilyOf<Counter, [String; 2]>,
    peer_sizes: FamilyOf<Histogram, [String; 1]>,
}

const COUNTERS: [&str; 3] = ["a_total", "b_total", "c_total"];
const UP_DOWN: [&str; 2] = ["rises_and_falls", "falls_and_rises"];
const HISTOGRAMS: [&str; 3] = ["rough", "fair", "fine"];

impl Metrics {
    pub fn new(registry: &Registry) -> Metrics {
        let precision = [Precision::One, Precision::Two, Precision::Three];
        let histogram =
            |i: usize| registry.metric(HISTOGRAMS[i], "Values.").precision(precision[i]);
        Metrics {
            counters: COUNTERS.map(|name| registry.counter(name, "Counted.").unwrap()),
            up_down: UP_DOWN.map(|name| registry.up_down_counter(name, "Both ways.").unwrap()),
            histograms: [0, 1, 2].map(|i| histogram(i).histogram().unwrap()),
            sides: registry.metric("sides_total", "By side and size.").enum_family().unwrap(),
            side_sizes: registry.metric("side_sizes", "By side.").enum_family().unwrap(),
            peers: registry
                .metric("peers_total", "By peer.")
                .keys(["peer", "kind"])
                .family_of()
                .unwrap(),
            peer_sizes: registry
                .metric("peer_sizes", "By peer.")
                .keys(["peer"])
                .family_of()
                .unwrap(),
        }
    }
}

/// The totals recorded by one or more threads, kept independently of the engine.
#[derive(Clone, Debug, Default)]
pub struct Totals {
    counters: [u64; 3],
    up_down: [i64; 2],
    histograms: [Distribution; 3],
    sides: BTreeMap<(Side, Size), u64>,
    side_sizes: BTreeMap<Side, Distribution>,
    peers: BTreeMap<(String, String), u64>,
    peer_sizes: BTreeMap<String, Distribution>,
}

/// The expected contents of a histogram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Distribution {
    count: u64,
    sum: u128,
    min: u64,
    max: u64,
}

impl Default for Distribution {
    fn default() -> Self {
        Distribution { count: 0, sum: 0, min: u64::MAX, max: 0 }
    }
}

impl Distribution {
    fn record(&mut self, value: u64, n: u64) {
        let sum = u128::from(value) * u128::from(n);
        self.add(Distribution { count: n, sum, min: value, max: value });
    }

    fn add(&mut self, other: Distribution) {
        self.count += other.count;
        self.sum += other.sum;
        self.min = self.min.min(other.min);
        self.max = self.max.max(other.max);
    }
}

impl Totals {
    pub fn add(&mut self, other: Totals) {
        for (total, n) in self.counters.iter_mut().zip(other.counters) {
            *total += n;
        }
        for (total, n) in self.up_down.iter_mut().zip(other.up_down) {
            *total += n;
        }
        for (total, distribution) in self.histograms.iter_mut().zip(other.histograms) {
            total.add(distribution);
        }
        for (key, n) in other.sides {
            *self.sides.entry(key).or_default() += n;
        }
        for (key, distribution) in other.side_sizes {
            self.side_sizes.entry(key).or_default().add(distribution);
        }
        for (key, n) in other.peers {
            *self.peers.entry(key).or_default() += n;
        }
        for (key, distribution) in other.peer_sizes {
            self.peer_sizes.entry(key).or_default().add(distribution);
        }
    }

    /// Asserts that a snapshot has exactly these totals.
    ///
    /// # Panics
    ///
    /// Panics if they differ.
    pub fn check(&self, snapshot: &Snapshot) {
        for (name, count) in COUNTERS.iter().zip(self.counters) {
            assert_eq!(snapshot.counter(name).unwrap(), count, "{name}");
        }
        for (name, value) in UP_DOWN.iter().zip(self.up_down) {
            assert_eq!(snapshot.up_down_counter(name).unwrap(), value, "{name}");
        }
        for (name, expected) in HISTOGRAMS.iter().zip(self.histograms) {
            check_distribution(name, &snapshot.histogram(name).unwrap(), expected);
        }
        for side in SIDES {
            for size in SIZES {
                let labels = [("side", side.text()), ("size", size.text())];
                let expected = self.sides.get(&(side, size)).copied().unwrap_or(0);
                let actual = snapshot.counter_with("sides_total", &labels).unwrap();
                assert_eq!(actual, expected, "{labels:?}");
            }
            let actual = snapshot.histogram_with("side_sizes", &[("side", side.text())]).unwrap();
            let expected = self.side_sizes.get(&side).copied().unwrap_or_default();
            check_distribution("side_sizes", &actual, expected);
        }
        for ((peer, kind), expected) in &self.peers {
            let labels = [("peer", peer.as_str()), ("kind", kind.as_str())];
            let actual = snapshot.counter_with("peers_total", &labels).unwrap();
            assert_eq!(actual, *expected, "{labels:?}");
        }
        let all: u64 = self.peers.values().sum();
        assert_eq!(snapshot.counter("peers_total").unwrap_or(0), all);
        for (peer, expected) in &self.peer_sizes {
            let actual = snapshot.histogram_with("peer_sizes", &[("peer", peer)]).unwrap();
            check_distribution(peer, &actual, *expected);
        }
    }
}

/// Gives the value of an enum label as text.
trait LabelText {
    fn text(self) -> &'static str;
}

impl<L: tachometer::LabelEnum> LabelText for L {
    fn text(self) -> &'static str {
        L::VALUES[self.index()]
    }
}

fn check_distribution(name: &str, actual: &HistogramSnapshot, expected: Distribution) {
    let Distribution { count, sum, min, max } = expected;
    let extremes = (count > 0).then_some((min, max));
    assert_eq!((actual.count(), actual.sum()), (count, sum), "{name}");
    assert_eq!(actual.min().zip(actual.max()), extremes, "{name}");
    check_histogram(actual);
}

/// Makes `rounds` random updates and returns their totals.
pub fn record(metrics: &Metrics, random: &mut Random, rounds: usize) -> Totals {
    let mut totals = Totals::default();
    for _ in 0..rounds {
        match random.below(8) {
            0 | 1 => record_scalars(metrics, random, &mut totals),
            2 | 3 => record_values(metrics, random, &mut totals),
            4 | 5 => record_families(metrics, random, &mut totals),
            _ => record_group(metrics, random, &mut totals),
        }
    }
    totals
}

fn record_scalars(metrics: &Metrics, random: &mut Random, totals: &mut Totals) {
    let (index, n) = (random.below(3) as usize, random.magnitude(32));
    metrics.counters[index].add(n);
    totals.counters[index] += n;
    let (index, n) = (random.below(2) as usize, random.magnitude(32) as i64 - (1 << 20));
    metrics.up_down[index].add(n);
    totals.up_down[index] += n;
}

fn record_values(metrics: &Metrics, random: &mut Random, totals: &mut Totals) {
    let index = random.below(3) as usize;
    // Occasionally record a value `n` times at once, and rarely the largest or the smallest value.
    let (value, n) = match random.below(1 << 16) {
        0 if index == 2 => (u64::MAX, 1),
        1 => (0, 1),
        2..=5000 => (random.magnitude(20), 1 + random.below(100)),
        _ => (random.magnitude(VALUE_BITS), 1),
    };
    match n {
        1 => metrics.histograms[index].record(value),
        _ => metrics.histograms[index].record_n(value, n),
    }
    totals.histograms[index].record(value, n);
}

fn record_families(metrics: &Metrics, random: &mut Random, totals: &mut Totals) {
    let (side, size) = (SIDES[random.below(2) as usize], SIZES[random.below(3) as usize]);
    metrics.sides.at((side, size)).add(3);
    *totals.sides.entry((side, size)).or_default() += 3;
    let value = random.magnitude(VALUE_BITS);
    metrics.side_sizes.at(side).record(value);
    totals.side_sizes.entry(side).or_default().record(value, 1);
    let (peer, kind) = (format!("peer-{}", random.below(PEERS as u64)), size.text());
    metrics.peers.at([&peer, kind]).add(value);
    *totals.peers.entry((peer.clone(), kind.to_owned())).or_default() += value;
    metrics.peer_sizes.at([&peer]).record(value);
    totals.peer_sizes.entry(peer).or_default().record(value, 1);
}

fn record_group(metrics: &Metrics, random: &mut Random, totals: &mut Totals) {
    let (value, side) = (random.magnitude(VALUE_BITS), SIDES[random.below(2) as usize]);
    let peer = format!("peer-{}", random.below(PEERS as u64));
    let group = group();
    group.add(&metrics.counters[0], value);
    group.add_signed(&metrics.up_down[1], -7);
    group.record(&metrics.histograms[1], value);
    group.record(metrics.side_sizes.at(side), value);
    // Direct updates on the same thread join the group, even through a family.
    metrics.peers.at([&peer, "grouped"]).inc();
    metrics.histograms[0].record(value);
    drop(group);
    totals.counters[0] += value;
    totals.up_down[1] -= 7;
    totals.histograms[1].record(value, 1);
    totals.side_sizes.entry(side).or_default().record(value, 1);
    *totals.peers.entry((peer, "grouped".to_owned())).or_default() += 1;
    totals.histograms[0].record(value, 1);
}

/// Runs `thread_count` threads of `rounds` updates each, at most `concurrency` at a time, while
/// another thread takes snapshots. Checks every complete snapshot, and compares the last with the
/// totals.
pub fn run(
    engine: &Engine,
    registry: &Registry,
    thread_count: usize,
    concurrency: usize,
    rounds: usize,
) {
    let metrics = Metrics::new(registry);
    let done = AtomicBool::new(false);
    let mut grand_totals = Totals::default();
    std::thread::scope(|scope| {
        let _done = SetOnDrop(&done);
        scope.spawn(|| watch_snapshots(engine, &done));
        let run_threads_in_sequence = |sequence: usize| {
            let metrics = &metrics;
            move || {
                let mut totals = Totals::default();
                for thread_number in 0..thread_count / concurrency {
                    let seed = (sequence * thread_count + thread_number) as u64;
                    let thread_totals = std::thread::scope(|inner| {
                        let work = || record(metrics, &mut Random::new(seed), rounds);
                        inner.spawn(work).join().expect("the thread does not panic")
                    });
                    totals.add(thread_totals);
                }
                totals
            }
        };
        let sequences: Vec<_> = (0..concurrency)
            .map(|sequence| scope.spawn(run_threads_in_sequence(sequence)))
            .collect();
        for sequence in sequences {
            grand_totals.add(sequence.join().expect("the thread does not panic"));
        }
    });
    let last = engine.refresh();
    assert!(last.is_complete(), "all threads have exited");
    grand_totals.check(&last);
}

/// Takes snapshots and checks that no count decreases.
fn watch_snapshots(engine: &Engine, done: &AtomicBool) {
    let mut previous_counts = [0; 8];
    while !done.load(Ordering::Relaxed) {
        let snapshot = engine.refresh();
        let count = |name| snapshot.counter(name).unwrap_or(0);
        let values = |name| snapshot.histogram(name).unwrap();
        if snapshot.is_complete() {
            for name in HISTOGRAMS {
                check_histogram(&values(name));
            }
        }
        let counts = [
            count(COUNTERS[0]),
            count(COUNTERS[1]),
            count(COUNTERS[2]),
            count("sides_total"),
            count("peers_total"),
            values(HISTOGRAMS[0]).count(),
            values(HISTOGRAMS[1]).count(),
            values(HISTOGRAMS[2]).count(),
        ];
        let has_decreased = counts.iter().zip(&previous_counts).any(|(new, old)| new < old);
        assert!(!has_decreased, "{counts:?} after {previous_counts:?}");
        previous_counts = counts;
        std::thread::sleep(Duration::from_micros(200));
    }
}
