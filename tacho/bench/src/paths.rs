//! Benchmarks of the recording paths: the different ways to update a metric.
//!
//! Each path is compared with a baseline, which is simpler code that does similar work.
//!
//! Both sides of each comparison use `black_box` in the same way, so that the optimizer can neither
//! hoist a handle nor merge calls. Latencies are generated in advance, lognormal around 50 µs.
//!
//! Counters, groups and timers have two baselines. The row `NAME` compares with a hand-written
//! update that supports consistent snapshots (see `lower_bound`). The row `NAME_plain` compares
//! with an update that is not synchronized with a reader, so its ratio includes the cost of
//! consistency.

use std::cell::Cell;
use std::hint::black_box;
use std::sync::Barrier;

use hashbrown::HashTable;
use tachometer::{Counter, EnumFamily, FamilyOf, Histogram, Registry, Unit, group, labels};

use super::lower_bound::{in_critical_section, with_cells};
use super::measure::{Benchmark, Row, Work, allocation_count, time_calls};

/// The number of calls in one round. Slower paths use a fraction of it.
const CALLS: usize = 4_000_000;

labels! {
    /// The kind of a call.
    enum Kind("kind") { A = "a", B = "b", C = "c", D = "d" }
}

labels! {
    /// The outcome of a call.
    enum Outcome("outcome") { Ok = "ok", Late = "late", Refused = "refused", Broken = "broken" }
}

/// Measures one path for the given number of rounds.
type BenchmarkFn = fn(u32, &Registry) -> Row;

/// Runs the benchmarks whose names `is_selected` accepts.
pub fn run(rounds: u32, is_selected: &impl Fn(&str) -> bool, rows: &mut Vec<Row>) {
    let registry = Registry::new();
    let benches: [(&str, BenchmarkFn); 12] = [
        ("counter_64_in_turn", counter_64),
        ("counter_same", counter_same),
        ("counter_same_plain", counter_same_plain),
        ("counter_same_2_threads", counter_two_threads),
        ("histogram_lognormal", histogram),
        ("histogram_batches_of_64", batches),
        ("group_4_counters_1_histogram", group_of_five),
        ("group_4_counters_1_histogram_plain", group_of_five_plain),
        ("timer", timer),
        ("timer_plain", timer_plain),
        ("family_enum", family_enum),
        ("family_dynamic_100", family_dynamic),
    ];
    for (name, bench) in benches {
        if is_selected(name) {
            rows.push(bench(rounds, &registry));
        }
    }
}

fn counters(registry: &Registry) -> [Counter; 64] {
    let counter = |i| registry.counter(&format!("bench_{i}_total"), "A counter.");
    std::array::from_fn(|i| counter(i).expect("the same definition each time"))
}

fn latency_histogram(registry: &Registry) -> Histogram {
    let metric = registry.metric("bench_seconds", "A histogram.").unit(Unit::Nanoseconds);
    metric.histogram().expect("the same definition each time")
}

/// Generates 65,536 lognormal latencies in nanoseconds, with a median of 50 µs. The benchmarks
/// cycle through them with the index `i & 65_535`.
pub fn latencies() -> Vec<u64> {
    // A xorshift generator with a fixed seed, which yields numbers from 0 to 1.
    let mut x = 88_172_645_463_325_252u64;
    let mut uniform = || {
        x ^= x << 13;
        x ^= x >> 7;
        x ^= x << 17;
        (x >> 11) as f64 / (1u64 << 53) as f64
    };
    // The sum of twelve uniform numbers, minus 6, approximates a standard normal distribution.
    let mut normal = || (0..12).map(|_| uniform()).sum::<f64>() - 6.0;
    (0..65_536).map(|_| ((normal() * 0.8).exp() * 50_000.0) as u64).collect()
}

fn counter_64(rounds: u32, registry: &Registry) -> Row {
    let counters = counters(registry);
    let mut plain = [0u64; 64];
    let benchmark = Benchmark {
        path: "counter_64_in_turn",
        baseline: "+= 1 on a plain array of 64",
        work: Work::Update,
        calls: CALLS,
    };
    benchmark.time(
        rounds,
        |i| black_box(&counters[i & 63]).inc(),
        |i| *black_box(&mut plain[i & 63]) += 1,
    )
}

/// Like [`Benchmark::time`], for a baseline that needs the per-thread storage of [`with_cells`].
fn time_with_cells(
    benchmark: Benchmark,
    rounds: u32,
    path: impl FnMut(usize),
    baseline: impl FnMut(usize),
) -> Row {
    let mut row = None;
    with_cells(|| row = Some(benchmark.time(rounds, path, baseline)));
    row.expect("`with_cells` runs the closure")
}

fn counter_same(rounds: u32, registry: &Registry) -> Row {
    let counters = counters(registry);
    let benchmark = Benchmark {
        path: "counter_same",
        baseline: "a hand-written add in a critical section",
        work: Work::Update,
        calls: CALLS,
    };
    time_with_cells(
        benchmark,
        rounds,
        |_| black_box(&counters[0]).inc(),
        |_| {
            in_critical_section(|buffer| buffer.add(black_box(7), 1));
        },
    )
}

thread_local! {
    static BLOCK: Cell<*mut [u64; 64]> = const { Cell::new(std::ptr::null_mut()) };
}

/// Increments element `slot` of the thread's `BLOCK`, as a per-thread counter would without the
/// engine. The first call only allocates the block.
///
/// # Safety
///
/// `slot` must be below 64.
#[inline(always)]
unsafe fn increment_in_block(slot: usize) {
    let block = BLOCK.get();
    if block.is_null() {
        return allocate_block();
    }
    // SAFETY: `allocate_block` leaked 64 words for this thread alone, and the caller passes a slot
    // below 64.
    unsafe { *block.cast::<u64>().add(slot) += 1 };
}

#[cold]
#[inline(never)]
fn allocate_block() {
    BLOCK.set(Box::into_raw(Box::new([0; 64])));
}

fn counter_same_plain(rounds: u32, registry: &Registry) -> Row {
    let counters = counters(registry);
    let benchmark = Benchmark {
        path: "counter_same_plain",
        baseline: "the same through a plain thread-local block",
        work: Work::Update,
        calls: CALLS,
    };
    // SAFETY: 7 is below 64.
    benchmark.time(
        rounds,
        |_| black_box(&counters[0]).inc(),
        |_| unsafe { increment_in_block(black_box(7)) },
    )
}

/// Times two threads that increment the same counter. A barrier starts them together, and the
/// result is the mean of their times.
fn counter_two_threads(rounds: u32, registry: &Registry) -> Row {
    let counter = &counters(registry)[0];
    let time_both_threads = || {
        let start = Barrier::new(2);
        let time_one_thread = || {
            counter.inc();
            start.wait();
            let before = allocation_count();
            let ns = time_calls(CALLS, &mut |_| black_box(counter).inc());
            let allocations = allocation_count() - before;
            start.wait();
            (ns, allocations)
        };
        std::thread::scope(|scope| {
            let other = scope.spawn(time_one_thread);
            let (ns, allocations) = time_one_thread();
            let (other_ns, other_allocations) = other.join().expect("the thread does not panic");
            (f64::midpoint(ns, other_ns), allocations + other_allocations)
        })
    };
    let (mut path_samples, mut baseline_samples) = (Vec::new(), Vec::new());
    let mut most_allocations = 0;
    for _ in 0..rounds {
        let (ns, allocations) = time_both_threads();
        most_allocations = most_allocations.max(allocations);
        path_samples.push(ns);
        baseline_samples.push(time_calls(CALLS, &mut |_| black_box(counter).inc()));
    }
    let benchmark = Benchmark {
        path: "counter_same_2_threads",
        baseline: "counter_same, one thread",
        work: Work::Update,
        calls: CALLS,
    };
    benchmark.row(path_samples, baseline_samples, Some(most_allocations))
}

fn histogram(rounds: u32, registry: &Registry) -> Row {
    let histogram = latency_histogram(registry);
    time_histogram(rounds, "histogram_lognormal", |latencies, i| {
        black_box(&histogram).record(latencies[i & 65_535]);
    })
}

/// Times `record_all` with batches of 64. The result is the time per value.
fn batches(rounds: u32, registry: &Registry) -> Row {
    let histogram = latency_histogram(registry);
    time_histogram(rounds, "histogram_batches_of_64", |latencies, i| {
        if i.is_multiple_of(64) {
            black_box(&histogram).record_all(&latencies[i & 65_535..][..64]);
        }
    })
}

/// Compares `record` with the minimum work of a histogram: one bucket increment per value.
/// `record` receives the latencies and the index of the call.
fn time_histogram(rounds: u32, path: &'static str, record: impl Fn(&[u64], usize)) -> Row {
    let latencies = latencies();
    // 2^7 buckets for each of 64 powers of two.
    let mut buckets = vec![0u64; 64 << 7];
    let benchmark = Benchmark {
        path,
        baseline: "a plain HDR bucket array, += 1",
        work: Work::Update,
        calls: CALLS,
    };
    let row = benchmark.time(
        rounds,
        |i| record(&latencies, i),
        |i| {
            let value = latencies[i & 65_535];
            // The HDR bucket index, with 2^7 buckets per power-of-two range.
            let shift = (63 - (value | 255).leading_zeros()) - 7;
            buckets[((shift as usize) << 7) + (value >> shift) as usize] += 1;
        },
    );
    black_box(&buckets);
    row
}

#[inline(always)]
fn record_group(counters: &[Counter], histogram: &Histogram, latency: u64) {
    let group = group();
    for counter in counters {
        group.add(black_box(counter), 1);
    }
    group.record(black_box(histogram), latency);
}

fn group_of_five(rounds: u32, registry: &Registry) -> Row {
    let counters = counters(registry);
    let histogram = latency_histogram(registry);
    let four_counters = &counters[..4];
    let latencies = latencies();
    let benchmark = Benchmark {
        path: "group_4_counters_1_histogram",
        baseline: "five hand-written updates in a critical section",
        work: Work::Update,
        calls: CALLS / 4,
    };
    time_with_cells(
        benchmark,
        rounds,
        |i| record_group(four_counters, &histogram, latencies[i & 65_535]),
        |i| {
            in_critical_section(|buffer| {
                (0..4).for_each(|slot| buffer.add(black_box(slot), 1));
                buffer.record(latencies[i & 65_535]);
            });
        },
    )
}

fn group_of_five_plain(rounds: u32, registry: &Registry) -> Row {
    let counters = counters(registry);
    let histogram = latency_histogram(registry);
    let four_counters = &counters[..4];
    let latencies = latencies();
    let benchmark = Benchmark {
        path: "group_4_counters_1_histogram_plain",
        baseline: "the five calls made singly",
        work: Work::Update,
        calls: CALLS / 4,
    };
    benchmark.time(
        rounds,
        |i| record_group(four_counters, &histogram, latencies[i & 65_535]),
        |i| {
            for counter in four_counters {
                black_box(counter).inc();
            }
            black_box(&histogram).record(latencies[i & 65_535]);
        },
    )
}

fn timer(rounds: u32, registry: &Registry) -> Row {
    let histogram = latency_histogram(registry);
    let benchmark = Benchmark {
        path: "timer",
        baseline: "two raw reads of the counter, one record by hand",
        work: Work::Update,
        calls: CALLS / 8,
    };
    time_with_cells(
        benchmark,
        rounds,
        |_| {
            black_box(black_box(&histogram).start().stop());
        },
        |_| {
            let start = raw_ticks();
            let ticks = raw_ticks().wrapping_sub(start);
            in_critical_section(|buffer| buffer.record(ticks));
            black_box(ticks);
        },
    )
}

fn timer_plain(rounds: u32, registry: &Registry) -> Row {
    let histogram = latency_histogram(registry);
    let benchmark = Benchmark {
        path: "timer_plain",
        baseline: "two raw reads of the time-stamp counter",
        work: Work::Update,
        calls: CALLS / 8,
    };
    benchmark.time(
        rounds,
        |_| {
            black_box(black_box(&histogram).start().stop());
        },
        |_| {
            let start = raw_ticks();
            black_box(raw_ticks().wrapping_sub(start));
        },
    )
}

#[cfg(target_arch = "x86_64")]
#[inline(always)]
fn raw_ticks() -> u64 {
    // SAFETY: every x86-64 processor has the instruction.
    unsafe { core::arch::x86_64::_rdtsc() }
}

#[cfg(not(target_arch = "x86_64"))]
fn raw_ticks() -> u64 {
    tachometer::Stamp::now().to_bits()
}

fn family_enum(rounds: u32, registry: &Registry) -> Row {
    let counters = counters(registry);
    let family: EnumFamily<Counter, (Kind, Outcome)> = registry
        .metric("bench_enum_total", "By two enums.")
        .enum_family()
        .expect("the same definition each time");
    let kinds = [Kind::A, Kind::B, Kind::C, Kind::D];
    let outcomes = [Outcome::Ok, Outcome::Late, Outcome::Refused, Outcome::Broken];
    let benchmark = Benchmark {
        path: "family_enum",
        baseline: "counter_64_in_turn",
        work: Work::Update,
        calls: CALLS,
    };
    benchmark.time(
        rounds,
        |i| black_box(&family).at((kinds[i & 3], outcomes[i >> 2 & 3])).inc(),
        |i| black_box(&counters[i & 63]).inc(),
    )
}

fn family_dynamic(rounds: u32, registry: &Registry) -> Row {
    let names: Vec<[String; 2]> =
        (0..100).map(|i| [format!("peer-{}", i % 10), format!("topic-{}", i / 10)]).collect();
    let family: FamilyOf<Counter, [String; 2]> = registry
        .metric("bench_dynamic_total", "By two strings.")
        .keys(["peer", "topic"])
        .family_of()
        .expect("the same definition each time");
    let values = |i: usize| {
        let [peer, topic] = &names[i % 100];
        [peer.as_str(), topic.as_str()]
    };
    let mut map = PlainMap::default();
    let benchmark = Benchmark {
        path: "family_dynamic_100",
        baseline: "a thread-local hash look-up (hashbrown, foldhash)",
        work: Work::Update,
        calls: CALLS / 4,
    };
    benchmark.time(
        rounds,
        |i| black_box(&family).at(black_box(values(i))).inc(),
        |i| black_box(&mut map).increment(black_box(values(i))),
    )
}

/// A single-threaded map: the minimum cost of a lookup by two borrowed strings.
#[derive(Default)]
struct PlainMap {
    /// Each entry is a pair of label values and its count.
    entries: HashTable<([Box<str>; 2], u64)>,
    hasher: foldhash::fast::FixedState,
}

impl PlainMap {
    #[inline(always)]
    fn increment(&mut self, key: [&str; 2]) {
        use std::hash::BuildHasher;
        let hash = self.hasher.hash_one(key);
        match self.entries.find_mut(hash, |(k, _)| *k[0] == *key[0] && *k[1] == *key[1]) {
            Some((_, count)) => *count += 1,
            None => {
                let hasher = &self.hasher;
                let rehash = |(k, _): &([Box<str>; 2], u64)| hasher.hash_one([&*k[0], &*k[1]]);
                self.entries.insert_unique(hash, (key.map(Box::from), 1), rehash);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::measure::{CountingAllocator, median};

    #[global_allocator]
    static ALLOCATOR: CountingAllocator = CountingAllocator;

    #[test]
    fn latencies_lie_around_fifty_microseconds() {
        let all = latencies();
        let middle = median(all.iter().map(|ns| *ns as f64).collect());
        assert!((45_000.0..55_000.0).contains(&middle), "{middle}");
    }

    #[test]
    #[ignore = "slow"]
    fn every_path_is_checked_and_does_not_allocate() {
        let mut rows = Vec::new();
        run(1, &|_| true, &mut rows);
        assert_eq!(rows.len(), 12);
        for row in rows {
            assert!(row.ns > 0.0 && row.baseline_ns > 0.0, "{row:?}");
            assert_eq!((row.work, row.allocations), (Work::Update, Some(0)), "{row:?}");
        }
    }
}
