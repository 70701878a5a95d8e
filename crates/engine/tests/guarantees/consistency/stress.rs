//! Checks every published snapshot while eight threads per core record. The threads keep being
//! replaced by new ones, and series keep expiring and being recreated.
//!
//! `STRESS_SEED` sets the seed, and `TACHOMETER_STRESS_SECONDS` sets the minimum duration.

use crate::support::{histogram_period, many_threads};
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};
use tachometer::{Counter, Engine, FamilyOf, Gauge, Histogram, Registry, Snapshot, Value, group};
use tachometer_engine::runtime::EngineExt as _;
use tachometer_engine::runtime::Subscriber;
use test_support::causality::SetOnDrop;
use test_support::loopback::NEVER;
use test_support::random::Random;
use test_support::{run_isolated, stress_duration};

/// The test runs until it has checked at least this many snapshots.
const MIN_SNAPSHOTS: u64 = 15;
/// The test runs until at least this many series have expired.
const MIN_EXPIRED: usize = 10;
/// The number of client labels, shared by all threads. Only a few are in use at a time, so each
/// expires and is recreated.
const CLIENTS: u64 = 64;

/// A set of series that a sequence of short-lived threads updates, one thread at a time.
struct Workload {
    started: Counter,
    finished: Counter,
    bytes: Counter,
    sizes: Histogram,
    batches: Gauge,
    committed: Gauge,
    applied: Gauge,
    /// The number of steps between histogram updates.
    period: u64,
}

/// The totals that a workload has recorded.
#[derive(Default)]
struct Totals {
    steps: u64,
    bytes: u64,
    requests: u64,
}

impl Workload {
    fn new(registry: &Registry, number: usize) -> Self {
        let scope = registry.scope([("lane", number.to_string())]).unwrap();
        Workload {
            started: scope.counter("started_total", "Started.").unwrap(),
            finished: scope.counter("finished_total", "Finished.").unwrap(),
            bytes: scope.counter("bytes_total", "The sum of the sizes.").unwrap(),
            sizes: scope.histogram("sizes", "Sizes.").unwrap(),
            batches: scope.gauge("batches", "Groups.").unwrap(),
            committed: scope.gauge("committed", "Committed.").unwrap(),
            applied: scope.gauge("applied", "Applied.").unwrap(),
            period: histogram_period(),
        }
    }

    /// Updates the workload's series in a fixed order, which `check_workload` relies on. Each
    /// update inside the group is made in one of several equivalent ways, chosen at random.
    fn step(&self, random: &mut Random, totals: &mut Totals) {
        totals.steps += 1;
        let has_size = totals.steps.is_multiple_of(self.period);
        let size = if has_size { random.magnitude(12) } else { 0 };
        totals.bytes += size;
        self.started.inc();
        self.committed.set(totals.steps as f64);
        let group = group();
        if has_size {
            group.record(&self.sizes, size);
        }
        match random.below(3) {
            0 => self.batches.set(totals.steps as f64),
            1 => self.batches.set(totals.steps as f64),
            _ => self.batches.add(1.0),
        }
        match random.below(2) {
            0 => group.add(&self.bytes, size),
            _ => self.bytes.add(size),
        }
        drop(group);
        self.applied.set(totals.steps as f64);
        self.finished.inc();
    }
}

/// Checks a workload's series, and returns its finished steps and its bytes.
fn check_workload(now: &Snapshot, number: usize, period: u64) -> (u64, u64) {
    let labels = [("lane", &*number.to_string())];
    let counter = |name| now.counter_with(name, &labels).unwrap();
    let gauge = |name| now.gauge_with(name, &labels).unwrap() as u64;
    let sizes = now.histogram_with("sizes", &labels).unwrap();
    assert_eq!(sizes.sum(), u128::from(counter("bytes_total")), "{labels:?}");
    assert_eq!(sizes.count(), gauge("batches") / period, "{labels:?}");
    assert_eq!(sizes.count(), sizes.buckets().map(|bucket| bucket.2).sum::<u64>(), "{labels:?}");
    let (started, finished) = (counter("started_total"), counter("finished_total"));
    // A step updates these series from right to left, so their values must be in ascending order.
    let order = [finished, gauge("applied"), gauge("batches"), gauge("committed"), started];
    assert!(order.is_sorted() && started <= finished + 1, "{labels:?}: {order:?}");
    (finished, counter("bytes_total"))
}

#[derive(Default)]
struct CheckerState {
    generation: u64,
    /// The finished steps and the bytes of each workload.
    workloads: Vec<(u64, u64)>,
    /// The last count of each client's series, by client and creation time.
    requests: HashMap<(String, Duration), u64>,
    /// The number of series in `requests` that the latest snapshot no longer has.
    expired: usize,
}

/// Checks each published snapshot. A failed check poisons the lock, which fails the test.
struct Checker {
    state: Mutex<CheckerState>,
    /// The number of the last checked snapshot, which recording threads read without the lock.
    generation: AtomicU64,
}

impl Subscriber for Checker {
    fn published(&self, now: &Snapshot) {
        let Ok(mut state) = self.state.lock() else { return };
        assert_eq!(now.generation(), state.generation + 1);
        state.generation += 1;
        assert!(now.is_complete(), "snapshot {}: {:?}", now.generation(), now.stragglers());
        let period = histogram_period();
        for (number, (last_steps, last_bytes)) in state.workloads.iter_mut().enumerate() {
            let (steps, bytes) = check_workload(now, number, period);
            assert!(steps >= *last_steps && bytes >= *last_bytes, "lane {number} went backwards");
            (*last_steps, *last_bytes) = (steps, bytes);
        }
        let mut present = 0;
        for series in now.select("requests_total", &[]) {
            let Value::Counter(count) = series.value else { panic!("{series:?}") };
            let key = (series.label("client").unwrap().to_owned(), series.created);
            assert!(state.requests.insert(key, count) <= Some(count), "{series:?} went backwards");
            present += 1;
        }
        state.expired = state.requests.len() - present;
        self.generation.store(now.generation(), Ordering::Relaxed);
    }
}

#[test]
#[ignore = "slow"]
fn every_snapshot_is_consistent_under_churn() {
    run_isolated(|| {
        let seed = std::env::var("STRESS_SEED").map_or(1, |seed| seed.parse::<u64>().unwrap());
        eprintln!("STRESS_SEED={seed}");
        let registry = Registry::new();
        let workloads: Vec<_> =
            (0..many_threads()).map(|number| Workload::new(&registry, number)).collect();
        let interval = Duration::from_millis(1);
        let metric = registry.metric("requests_total", "Requests.").expire_after(interval);
        let requests: FamilyOf<Counter, [String; 1]> = metric.keys(["client"]).family_of().unwrap();
        let engine = Engine::builder().registry(&registry).interval(interval).start().unwrap();
        let state =
            CheckerState { workloads: vec![(0, 0); workloads.len()], ..CheckerState::default() };
        let checker = Arc::new(Checker { state: Mutex::new(state), generation: AtomicU64::new(0) });
        engine.handle().subscribe(Arc::<Checker>::downgrade(&checker), |latest, _| {
            checker.state.lock().unwrap().generation = latest.map_or(0, Snapshot::generation);
        });

        let stop = AtomicBool::new(false);
        let run_thread = |workload: &Workload, random: &mut Random, totals: &mut Totals| {
            for _ in 0..=random.below(4_000) {
                workload.step(random, totals);
                if random.below(64) == 0 {
                    // Each snapshot brings four new clients. Usually pick one of those, and
                    // occasionally an older client whose series may be about to expire.
                    let newest = 4 * checker.generation.load(Ordering::Relaxed) + CLIENTS;
                    let range = if random.below(512) == 0 { 24 } else { 4 };
                    let client = (newest - random.below(range)) % CLIENTS;
                    requests.at([&client.to_string()]).inc();
                    totals.requests += 1;
                }
            }
        };
        let run_workload = |number: usize| {
            let mut random = Random::new(seed.rotate_left(32) ^ number as u64);
            let mut totals = Totals::default();
            while !stop.load(Ordering::Relaxed) {
                thread::scope(|scope| {
                    let run = || run_thread(&workloads[number], &mut random, &mut totals);
                    scope.spawn(run).join().unwrap();
                });
            }
            totals
        };
        let totals: Vec<_> = thread::scope(|scope| {
            let stopper = SetOnDrop(&stop);
            let spawn = |number| scope.spawn(move || run_workload(number));
            let threads: Vec<_> = (0..workloads.len()).map(spawn).collect();
            let start = Instant::now();
            let has_run_long_enough = |_: &Snapshot| {
                checker.state.lock().map_or(true, |state| {
                    state.generation >= MIN_SNAPSHOTS
                        && state.expired >= MIN_EXPIRED
                        && start.elapsed() >= stress_duration()
                })
            };
            engine.wait_for(NEVER, has_run_long_enough).unwrap();
            drop(stopper);
            threads.into_iter().map(|thread| thread.join().unwrap()).collect()
        });

        let last = engine.stop();
        let state = checker.state.lock().expect("a snapshot failed a check");
        assert_eq!(state.generation, last.generation());
        let expected: Vec<_> =
            totals.iter().map(|workload| (workload.steps, workload.bytes)).collect();
        assert_eq!(state.workloads, expected);
        let requests: u64 = totals.iter().map(|workload| workload.requests).sum();
        assert_eq!(state.requests.values().sum::<u64>(), requests);
    });
}
