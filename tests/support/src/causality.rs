//! Two workloads that check that each snapshot is a *causal cut*: if it includes an update, it
//! includes every update that happened before that update.
//!
//! In [`run_token_workload`], one thread increments `started` and then hands a token to a second
//! thread, which increments `finished`. A causal cut therefore never has `finished` above
//! `started`. In [`run_group_workload`], counters and a histogram must agree, because they are only
//! updated together in a [`group()`], which a snapshot includes entirely or not at all.
//!
//! These guarantees hold only for *complete* snapshots. A snapshot is incomplete if the engine
//! timed out while waiting for a thread.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tachometer::{
    Counter, Engine, Histogram, HistogramSnapshot, Registry, Snapshot, UpDownCounter, group,
};

/// The number of snapshots that were checked, and the work that was done.
#[derive(Clone, Copy, Debug, Default)]
pub struct CheckCounts {
    pub complete: u64,
    pub incomplete: u64,
    /// The number of tokens or groups that were finished.
    pub finished: u64,
}

/// Sets a flag on drop, so that the other threads stop even if a check panics.
pub struct SetOnDrop<'a>(pub &'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Release);
    }
}

/// Spins and then yields, because there may be more threads than cores.
fn back_off(spins: &mut u32) {
    *spins += 1;
    if *spins < 50 { std::hint::spin_loop() } else { std::thread::yield_now() }
}

struct TokenMetrics {
    started: Counter,
    finished: Counter,
    in_flight: UpDownCounter,
    sizes: Histogram,
}

/// Passes tokens between two threads for `duration`, and checks snapshots meanwhile.
///
/// # Panics
///
/// Panics if a complete snapshot is not a causal cut, a count decreases, or the last snapshot
/// misses an update.
pub fn run_token_workload(engine: &Engine, registry: &Registry, duration: Duration) -> CheckCounts {
    let metrics = TokenMetrics {
        started: registry.counter("started_total", "Tokens handed over.").unwrap(),
        finished: registry.counter("finished_total", "Tokens taken.").unwrap(),
        in_flight: registry.up_down_counter("in_flight", "Tokens between the two.").unwrap(),
        sizes: registry.histogram("token_size", "What tokens carry.").unwrap(),
    };
    // How many tokens have been handed over, and how many have been taken.
    let (given, taken) = (AtomicU64::new(0), AtomicU64::new(0));
    let (stop, is_giver_done) = (AtomicBool::new(false), AtomicBool::new(false));
    let mut checked = CheckCounts::default();
    std::thread::scope(|scope| {
        let signal_giver_done = SetOnDrop(&is_giver_done);
        let giver = scope.spawn(|| give_tokens(&metrics, &given, &taken, &stop));
        scope.spawn(|| take_tokens(&metrics, &given, &taken, &is_giver_done));
        let signal_stop = SetOnDrop(&stop);
        checked = watch_snapshots(engine, duration, check_tokens);
        drop(signal_stop);
        giver.join().expect("the thread does not panic");
        drop(signal_giver_done);
    });
    let last = engine.refresh();
    checked.finished = taken.load(Ordering::Relaxed);
    assert!(last.is_complete(), "all threads have exited");
    assert_eq!(last.counter("finished_total").unwrap(), checked.finished);
    assert_eq!(last.counter("started_total").unwrap(), checked.finished);
    assert_eq!(last.up_down_counter("in_flight").unwrap(), 0);
    assert!(checked.finished > 0 && checked.complete > 0, "{checked:?}");
    checked
}

/// Hands over tokens numbered from 1 until `stop` is set.
fn give_tokens(metrics: &TokenMetrics, given: &AtomicU64, taken: &AtomicU64, stop: &AtomicBool) {
    for number in 1.. {
        let mut spins = 0;
        // Stay one to eight tokens ahead: close enough for ordering to matter, and far enough to
        // keep both threads busy.
        while number - taken.load(Ordering::Acquire) > 1 + number % 8 {
            if stop.load(Ordering::Relaxed) {
                return;
            }
            back_off(&mut spins);
        }
        metrics.started.inc();
        metrics.in_flight.inc();
        metrics.sizes.record(number & 0xFFF);
        given.store(number, Ordering::Release);
        if stop.load(Ordering::Relaxed) {
            return;
        }
    }
}

/// Takes tokens until the giver is done and no token is left.
fn take_tokens(
    metrics: &TokenMetrics,
    given: &AtomicU64,
    taken: &AtomicU64,
    is_giver_done: &AtomicBool,
) {
    let (mut taken_count, mut spins) = (0, 0);
    loop {
        let was_giver_done = is_giver_done.load(Ordering::Acquire);
        if given.load(Ordering::Acquire) > taken_count {
            metrics.finished.inc();
            metrics.in_flight.dec();
            taken_count += 1;
            taken.store(taken_count, Ordering::Release);
            spins = 0;
        } else if was_giver_done {
            return;
        } else {
            back_off(&mut spins);
        }
    }
}

/// Checks a snapshot of [`run_token_workload`], and returns the counts that must never decrease.
fn check_tokens(snapshot: &Snapshot) -> [u64; 3] {
    let count = |name| snapshot.counter(name).unwrap();
    let (started, finished) = (count("started_total"), count("finished_total"));
    let sizes = snapshot.histogram("token_size").unwrap();
    if snapshot.is_complete() {
        assert!(finished <= started, "{finished} finished of {started} started");
        // Each thread updates its metrics before the store that lets the other thread continue, so
        // the giver's lead of at most eight tokens also holds in the snapshot.
        let in_flight = snapshot.up_down_counter("in_flight").unwrap();
        assert!((0..=8).contains(&in_flight), "{in_flight} in flight");
        // The giver increments `started` before it records in `sizes`.
        assert!(sizes.count() <= started && started <= sizes.count() + 1, "program order");
        check_histogram(&sizes);
    }
    [started, finished, sizes.count()]
}

/// Checks that the count, sum and extremes of a histogram agree with its buckets. The snapshot must
/// be complete.
pub fn check_histogram(histogram: &HistogramSnapshot) {
    let counted: u64 = histogram.buckets().map(|(_, _, count)| count).sum();
    assert_eq!(counted, histogram.count());
    let min_sum: u128 =
        histogram.buckets().map(|(low, _, n)| u128::from(low) * u128::from(n)).sum();
    let max_sum: u128 =
        histogram.buckets().map(|(_, high, n)| u128::from(high) * u128::from(n)).sum();
    assert!((min_sum..=max_sum).contains(&histogram.sum()), "sum {} of {counted}", histogram.sum());
    if let (Some(min), Some(max)) = (histogram.min(), histogram.max()) {
        let (low, high, _) = histogram.buckets().next().expect("a non-empty bucket");
        assert!((low..=high).contains(&min), "minimum {min} is not in {low}..={high}");
        let (low, high, _) = histogram.buckets().last().expect("a non-empty bucket");
        assert!((low..=high).contains(&max), "maximum {max} is not in {low}..={high}");
    }
}

/// Takes snapshots for `duration`, and calls `check` with each. Asserts that the counts that
/// `check` returns never decrease.
fn watch_snapshots<const N: usize>(
    engine: &Engine,
    duration: Duration,
    check: impl Fn(&Snapshot) -> [u64; N],
) -> CheckCounts {
    let (mut checked, mut previous_counts) = (CheckCounts::default(), [0; N]);
    let mut generation = engine.snapshot().generation();
    let started_at = Instant::now();
    // On an overloaded machine, continue until at least one snapshot is complete.
    while started_at.elapsed() < duration
        || checked.complete == 0 && started_at.elapsed() < 20 * duration
    {
        let snapshot: Arc<Snapshot> = engine.refresh();
        assert!(snapshot.generation() > generation, "each refresh takes a new snapshot");
        generation = snapshot.generation();
        let counts = check(&snapshot);
        let has_decreased = counts.iter().zip(&previous_counts).any(|(new, old)| new < old);
        assert!(!has_decreased, "{counts:?} after {previous_counts:?}");
        previous_counts = counts;
        if snapshot.is_complete() {
            checked.complete += 1;
        } else {
            checked.incomplete += 1;
        }
    }
    checked
}

struct GroupMetrics {
    ones: Counter,
    sevens: Counter,
    /// Updated through its own handle while a group is open, which also makes the update part of
    /// the group.
    plain: Counter,
    balance: UpDownCounter,
    values: Histogram,
}

/// Records groups on `threads` threads for `duration`, and checks snapshots meanwhile.
///
/// # Panics
///
/// Panics if a complete snapshot has part of a group, a count decreases, or the last snapshot
/// misses an update.
pub fn run_group_workload(
    engine: &Engine,
    registry: &Registry,
    threads: usize,
    duration: Duration,
) -> CheckCounts {
    let metrics = GroupMetrics {
        ones: registry.counter("ones_total", "One a group.").unwrap(),
        sevens: registry.counter("sevens_total", "Seven a group.").unwrap(),
        plain: registry.counter("plain_total", "One a group, by a plain call.").unwrap(),
        balance: registry.up_down_counter("balance", "Up and down in each group.").unwrap(),
        values: registry.histogram("value", "Seven, once a group.").unwrap(),
    };
    let (stop, total_groups) = (AtomicBool::new(false), AtomicU64::new(0));
    let mut checked = CheckCounts::default();
    std::thread::scope(|scope| {
        let _stopped = SetOnDrop(&stop);
        for _ in 0..threads {
            scope.spawn(|| {
                let mut group_count = 0;
                while !stop.load(Ordering::Relaxed) || group_count == 0 {
                    record_group(&metrics, group_count % 4 == 0);
                    group_count += 1;
                    // Spend some time outside groups, as a real program does. Otherwise, with more
                    // threads than cores, no snapshot could ever be complete.
                    for _ in 0..group_count % 16 {
                        std::hint::spin_loop();
                    }
                }
                total_groups.fetch_add(group_count, Ordering::Relaxed);
            });
        }
        checked = watch_snapshots(engine, duration, check_groups);
    });
    checked.finished = total_groups.load(Ordering::Relaxed);
    assert!(checked.complete > 0, "{checked:?}");
    let last = engine.refresh();
    assert!(last.is_complete(), "all threads have exited");
    check_groups(&last);
    assert_eq!(last.counter("ones_total").unwrap(), checked.finished);
    checked
}

fn record_group(metrics: &GroupMetrics, is_nested: bool) {
    let outer = group();
    outer.add_signed(&metrics.balance, 5);
    outer.add(&metrics.ones, 1);
    if is_nested {
        let inner = group();
        inner.add(&metrics.sevens, 7);
        metrics.plain.inc();
    } else {
        metrics.plain.inc();
        outer.add(&metrics.sevens, 7);
    }
    outer.record(&metrics.values, 7);
    outer.add_signed(&metrics.balance, -5);
}

/// Checks a snapshot of [`run_group_workload`], and returns the counts that must never decrease.
fn check_groups(snapshot: &Snapshot) -> [u64; 4] {
    let count = |name| snapshot.counter(name).unwrap();
    let (ones, sevens, plain) = (count("ones_total"), count("sevens_total"), count("plain_total"));
    let values = snapshot.histogram("value").unwrap();
    if snapshot.is_complete() {
        assert_eq!((sevens, plain), (7 * ones, ones), "counters of a group");
        assert_eq!(snapshot.up_down_counter("balance").unwrap(), 0, "both halves of a group");
        assert_eq!((values.count(), values.sum()), (ones, 7 * u128::from(ones)), "histogram");
        check_histogram(&values);
        if ones > 0 {
            assert_eq!((values.min(), values.max()), (Some(7), Some(7)));
        }
    }
    [ones, sevens, plain, values.count()]
}
