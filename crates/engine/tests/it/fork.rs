//! A forked child starts from zero and does not affect its parent. It can run its own engine. Its
//! copy of the parent's engine has no thread, but can be queried and dropped without blocking.
//!
//! Each test forks from its own process. The child reports through its exit status, and is killed
//! if it hangs.
#![cfg(unix)]

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, mpsc};
use std::time::Duration;
use tachometer::{
    Budget, Counter, Engine, FamilyOf, FloatCounter, Gauge, Histogram, ProcessSettings, Registry,
    Snapshot, UpDownCounter, group,
};
use tachometer_engine::adapter::when_running;
use tachometer_engine::resources::{CpuUsage, MemoryUsage, Reservation};
use test_support::forked::{ChildExit, run_forked};
use test_support::manual_engine;
use test_support::run_isolated;

/// One metric of each kind.
struct Metrics {
    registry: Registry,
    counter: Counter,
    up_down: UpDownCounter,
    gauge: Gauge,
    histogram: Histogram,
    family: FamilyOf<Counter, [String; 1]>,
    sizes: FamilyOf<Histogram, [String; 1]>,
}

impl Metrics {
    fn new() -> Self {
        let registry = Registry::new();
        Metrics {
            counter: registry.counter("count_total", "Counted.").unwrap(),
            up_down: registry.up_down_counter("balance", "Up and down.").unwrap(),
            gauge: registry.gauge("level", "Set.").unwrap(),
            histogram: registry.histogram("values", "Values.").unwrap(),
            family: registry
                .metric("by_peer_total", "By peer.")
                .keys(["peer"])
                .family_of()
                .unwrap(),
            sizes: registry.metric("sizes", "By peer.").keys(["peer"]).family_of().unwrap(),
            registry,
        }
    }

    /// Records `times` rounds of updates, with histogram values starting at `value`, and sets the
    /// gauge to `times`. Each round updates `counter` and `histogram` twice: directly, and in a
    /// group.
    fn record(&self, times: u64, value: u64) {
        for number in 0..times {
            self.counter.inc();
            self.up_down.add(-3);
            self.histogram.record(value + number);
            self.family.at(["a"]).inc();
            self.sizes.at(["a"]).record(value);
            let group = group();
            group.add(&self.counter, 1);
            group.record(&self.histogram, value);
        }
        self.gauge.set(times as f64);
    }

    /// Asserts that a snapshot has exactly the updates of one call to `record(times, value)`.
    fn check(&self, now: &Snapshot, times: u64, value: u64) {
        assert!(now.is_complete());
        assert_eq!(now.counter("count_total").unwrap(), 2 * times);
        assert_eq!(now.up_down_counter("balance").unwrap(), -3 * times as i64);
        assert_eq!(now.gauge("level").unwrap(), times as f64);
        assert_eq!(now.counter("by_peer_total").unwrap(), times);
        let values = now.histogram("values").unwrap();
        let sum = u128::from(2 * value * times + times * times.saturating_sub(1) / 2);
        assert_eq!((values.count(), values.sum()), (2 * times, sum));
        let extremes = (times > 0).then(|| (value, value + times - 1));
        assert_eq!(values.min().zip(values.max()), extremes);
        let sizes = now.histogram("sizes").unwrap();
        assert_eq!((sizes.count(), sizes.sum()), (times, u128::from(times * value)));
    }
}

#[test]
fn a_child_starts_from_zero_and_does_not_affect_its_parent() {
    run_isolated(|| {
        let metrics = Metrics::new();
        metrics.record(50, 1 << 30);
        let engine = Engine::builder().registry(&metrics.registry).start().unwrap();
        metrics.check(&engine.refresh(), 50, 1 << 30);
        let exit = run_forked(|| {
            let child_engine = Engine::builder()
                .registry(&metrics.registry)
                .start()
                .expect("the child can start an engine");
            metrics.check(&child_engine.refresh(), 0, 0);
            metrics.record(7, 100);
            metrics.check(&child_engine.refresh(), 7, 100);
            // The child can also record on new threads and in new series.
            std::thread::scope(|scope| {
                scope.spawn(|| metrics.record(5, 100)).join().unwrap();
            });
            let fresh = metrics.registry.counter("fresh_total", "Of the child.").unwrap();
            fresh.add(9);
            let last = child_engine.stop();
            // Two increments in each of 7 + 5 rounds.
            assert_eq!(last.counter("count_total").unwrap(), 24);
            assert_eq!(last.counter("fresh_total").unwrap(), 9);
        });
        assert_eq!(exit, ChildExit::Returned);
        metrics.check(&engine.refresh(), 50, 1 << 30);
        metrics.record(0, 0);
        metrics.gauge.set(50.0);
        let last = engine.stop();
        metrics.check(&last, 50, 1 << 30);
        assert!(
            last.counter("fresh_total").is_err(),
            "the child's series must not reach the parent"
        );
    });
}

#[test]
fn a_child_of_a_child_starts_from_zero_again() {
    run_isolated(|| {
        let metrics = Metrics::new();
        metrics.record(3, 10);
        let engine = manual_engine(&metrics.registry);
        let exit = run_forked(|| {
            metrics.record(4, 20);
            let child_engine = manual_engine(&metrics.registry);
            let exit = run_forked(|| {
                metrics.record(5, 30);
                metrics.check(&manual_engine(&metrics.registry).refresh(), 5, 30);
                assert!(!child_engine.is_running() && !engine.is_running());
            });
            assert_eq!(exit, ChildExit::Returned);
            metrics.check(&child_engine.refresh(), 4, 20);
        });
        assert_eq!(exit, ChildExit::Returned);
        metrics.check(&engine.refresh(), 3, 10);
    });
}

#[test]
fn an_inherited_engine_never_blocks() {
    run_isolated(|| {
        let metrics = Metrics::new();
        metrics.record(5, 10);
        let engine = Engine::builder().registry(&metrics.registry).start().unwrap();
        let before = engine.refresh().generation();
        let mut engine = Some(engine);
        let exit = run_forked(|| {
            metrics.record(1, 10);
            let engine = engine.take().expect("a copy of the parent's");
            assert!(!engine.is_running());
            // Every method returns the parent's last snapshot.
            metrics.check(&engine.snapshot(), 5, 10);
            assert!(engine.refresh().generation() >= before);
            assert!(engine.wait_for(Duration::from_millis(1), |_| true).is_ok());
            assert!(engine.wait_for(Duration::from_millis(1), |_| false).is_err());
            let last = engine.stop();
            metrics.check(&last, 5, 10);
            assert!(std::sync::Arc::ptr_eq(&last, &engine.stop()));
            assert!(!engine.shutdown(Duration::ZERO), "the child's updates were not delivered");
            drop(engine);
            let child_engine = manual_engine(&metrics.registry);
            metrics.check(&child_engine.refresh(), 1, 10);
        });
        assert_eq!(exit, ChildExit::Returned);
        let engine = engine.expect("only the child took it");
        assert!(engine.is_running());
        metrics.check(&engine.stop(), 5, 10);
    });
}

#[test]
fn a_group_can_be_open_across_a_fork() {
    run_isolated(|| {
        let metrics = Metrics::new();
        let open = group();
        open.add(&metrics.counter, 1);
        open.record(&metrics.histogram, 7);
        let open = std::cell::Cell::new(Some(open));
        let exit = run_forked(|| {
            let open = open.take().expect("a copy of the parent's");
            // The group's earlier updates belong to the parent. The child closes its own copy.
            open.add(&metrics.counter, 10);
            drop(open);
            metrics.counter.add(100);
            let child_engine = manual_engine(&metrics.registry);
            for _ in 0..3 {
                let now = child_engine.refresh();
                assert!(now.is_complete(), "the group was closed");
                assert_eq!(now.counter("count_total").unwrap(), 110);
                assert!(now.histogram("values").unwrap().is_empty());
            }
        });
        assert_eq!(exit, ChildExit::Returned);
        open.take().expect("only the child took it").add(&metrics.counter, 2);
        let now = manual_engine(&metrics.registry).refresh();
        assert_eq!(now.counter("count_total").unwrap(), 3);
        assert_eq!(now.histogram("values").unwrap().sum(), 7);
    });
}

#[test]
#[ignore = "slow"]
fn forking_is_safe_during_updates_and_snapshots() {
    run_isolated(|| {
        const FORKS: u64 = 200;
        let metrics = Metrics::new();
        let builder = Engine::builder().registry(&metrics.registry);
        let engine = builder.interval(Duration::from_millis(1)).start().unwrap();
        let (should_stop, recorded) = (AtomicBool::new(false), AtomicU64::new(0));
        let mut outcomes = Vec::new();
        std::thread::scope(|scope| {
            for _ in 0..2 {
                scope.spawn(|| {
                    while !should_stop.load(Ordering::Relaxed) {
                        metrics.record(10, 1_000);
                        recorded.fetch_add(10, Ordering::Relaxed);
                    }
                });
            }
            // Register, look up labels and take snapshots, so that each lock that these operations
            // take is held during some fork.
            scope.spawn(|| {
                let churn =
                    metrics.registry.metric("churn_total", "Churned.").keys(["key"]).family_of();
                let churn: FamilyOf<Counter, [String; 1]> = churn.unwrap();
                for number in 0.. {
                    if should_stop.load(Ordering::Relaxed) {
                        break;
                    }
                    churn.at([&format!("{}", number % 900)]).inc();
                    metrics.registry.scope([("number", format!("{}", number % 500))]).unwrap();
                    let scratch = Registry::new();
                    scratch.counter("scratch_total", "For a moment.").unwrap().inc();
                    engine.refresh();
                }
            });
            for _ in 0..FORKS {
                outcomes.push(run_forked(|| check_child_of_busy_parent(&metrics, &engine)));
                if outcomes.last() != Some(&ChildExit::Returned) {
                    break;
                }
            }
            should_stop.store(true, Ordering::Relaxed);
        });
        assert_eq!(outcomes, [ChildExit::Returned; FORKS as usize]);
        let last = engine.stop();
        let recorded = recorded.into_inner();
        assert_eq!(last.counter("count_total").unwrap(), 2 * recorded);
        assert_eq!(last.histogram("values").unwrap().count(), 2 * recorded);
        assert_eq!(last.counter("by_peer_total").unwrap(), recorded);
    });
}

/// Each snapshot starts by reading the registry's list of collectors, which are the callbacks given
/// to `before_snapshots`. A fork may happen while the list is being read.
#[test]
fn forking_is_safe_while_collectors_are_read() {
    run_isolated(|| {
        let metrics = Metrics::new();
        // Add so many collectors that reading the list takes most of each snapshot's time.
        for _ in 0..50_000 {
            metrics.registry.before_snapshots(|| ());
        }
        let engine = manual_engine(&metrics.registry);
        let should_stop = AtomicBool::new(false);
        let outcomes: Vec<ChildExit> = std::thread::scope(|scope| {
            scope.spawn(|| {
                while !should_stop.load(Ordering::Relaxed) {
                    engine.refresh();
                }
            });
            let child = || {
                metrics.registry.counter("fresh_total", "Of the child.").unwrap().inc();
            };
            let mut outcomes = Vec::new();
            while outcomes.len() < 50
                && outcomes.last().is_none_or(|last| *last == ChildExit::Returned)
            {
                outcomes.push(run_forked(child));
            }
            should_stop.store(true, Ordering::Relaxed);
            outcomes
        });
        assert_eq!(outcomes, [ChildExit::Returned; 50]);
    });
}

/// A thread without a shard (storage of its own) counts its open group in a shared counter. The
/// fork resets that counter to zero, so closing the group in the child must not make it underflow.
#[test]
fn a_group_without_a_shard_can_be_open_across_a_fork() {
    run_isolated(|| {
        ProcessSettings::new().max_shards(0).apply().unwrap();
        let metrics = Metrics::new();
        let open = std::cell::Cell::new(Some(group()));
        let exit = run_forked(|| {
            let open = open.take().expect("a copy of the parent's");
            open.add(&metrics.counter, 10);
            drop(open);
            let builder = Engine::builder().registry(&metrics.registry);
            let now = builder.start().unwrap().refresh();
            assert!(now.is_complete(), "the group was closed");
            assert_eq!(now.counter("count_total").unwrap(), 10);
        });
        assert_eq!(exit, ChildExit::Returned);
        open.take().expect("only the child took it").add(&metrics.counter, 2);
        let now = manual_engine(&metrics.registry).refresh();
        assert_eq!(now.counter("count_total").unwrap(), 2);
    });
}

/// The memory of in-flight requests belongs to the process that serves them.
#[test]
fn a_child_does_not_inherit_request_memory() {
    run_isolated(|| {
        Budget::new().memory(1 << 20).apply().unwrap();
        // Part 2 is the pool for requests, and its field 1 is the number of bytes in use.
        let bytes = || MemoryUsage::now().parts[2].1;
        // A `Reservation` takes memory from that pool. Priority 4 lets it use three quarters.
        let mut parent_reservation = Reservation::default();
        parent_reservation.grow_to(768 << 10, 4).unwrap();
        assert_eq!(Reservation::default().grow_to(1, 4), Err(768 << 10), "the pool is exhausted");
        let mut parent_reservation = Some(parent_reservation);
        let exit = run_forked(|| {
            assert_eq!(bytes(), 0);
            let mut child_reservation = Reservation::default();
            child_reservation.grow_to(512 << 10, 4).unwrap();
            drop(parent_reservation.take());
            assert_eq!(bytes(), 512 << 10, "the parent's reservation must not be released here");
            drop(child_reservation);
            assert_eq!(bytes(), 0);
        });
        assert_eq!(exit, ChildExit::Returned);
        assert_eq!(bytes(), 768 << 10);
        drop(parent_reservation);
        assert_eq!(bytes(), 0);
    });
}

/// Other threads continuously read the memory and CPU usage, which takes the budget's locks.
#[test]
#[ignore = "slow"]
fn forking_is_safe_while_the_budget_is_locked() {
    run_isolated(|| {
        let stop = AtomicBool::new(false);
        let outcomes: Vec<ChildExit> = std::thread::scope(|scope| {
            for read_budget in [|| _ = MemoryUsage::now(), || _ = CpuUsage::now()] {
                let stop = &stop;
                scope.spawn(move || {
                    while !stop.load(Ordering::Relaxed) {
                        read_budget();
                    }
                });
            }
            let child = || {
                Budget::new().memory(8 << 20).processor(0.5).apply().unwrap();
                assert_eq!(
                    (MemoryUsage::now().limit, CpuUsage::now().budget),
                    (8 << 20, Some(0.5))
                );
            };
            let mut outcomes = Vec::new();
            while outcomes.len() < 200
                && outcomes.last().is_none_or(|last| *last == ChildExit::Returned)
            {
                outcomes.push(run_forked(child));
            }
            stop.store(true, Ordering::Relaxed);
            outcomes
        });
        assert_eq!(outcomes, [ChildExit::Returned; 200]);
    });
}

/// Runs in a forked child, and asserts that it can record, register and run an engine of its own.
fn check_child_of_busy_parent(metrics: &Metrics, parent_engine: &Engine) {
    metrics.record(3, 50);
    let fresh = metrics.registry.counter("fresh_total", "Of the child.").unwrap();
    fresh.inc();
    assert!(!parent_engine.is_running());
    parent_engine.refresh();
    let child_engine = Engine::builder()
        .registry(&metrics.registry)
        .start()
        .expect("the child can start an engine");
    metrics.check(&child_engine.refresh(), 3, 50);
    metrics.record(2, 50);
    let last = child_engine.stop();
    assert_eq!(last.counter("count_total").unwrap(), 10);
    assert_eq!(last.histogram("values").unwrap().count(), 10);
    assert_eq!(last.counter("fresh_total").unwrap(), 1);
}

/// During the fork, one thread is in `Engine::stop` and another in `Engine::wait_for`. Each holds a
/// lock that the fork handlers do not take.
#[test]
fn forking_is_safe_during_stop_and_wait_for() {
    run_isolated(|| {
        let metrics = Metrics::new();
        let (callback_entered, in_callback) = mpsc::channel();
        let (resume, resumed) = mpsc::channel::<()>();
        let resumed = Mutex::new(resumed);
        let slow = metrics.registry.metric("slow", "Read in a generation that takes its time.");
        slow.gauge_from(move || {
            let _ = callback_entered.send(());
            let _ = resumed.lock().unwrap().recv();
            1.0
        })
        .unwrap();
        let engine = manual_engine(&metrics.registry);
        let (predicate_entered, in_predicate) = mpsc::channel();
        let (release_predicate, predicate_released) = mpsc::channel::<()>();
        std::thread::scope(|scope| {
            let (engine, metrics) = (&engine, &metrics);
            scope.spawn(move || engine.stop());
            in_callback.recv().unwrap();
            scope.spawn(move || {
                engine.wait_for(Duration::from_secs(600), |_| {
                    let _ = predicate_entered.send(());
                    let _ = predicate_released.recv();
                    true
                })
            });
            in_predicate.recv().unwrap();
            let forked = run_forked(|| {
                assert!(!engine.is_running());
                assert_eq!(engine.refresh().generation(), 0, "the parent had no snapshot yet");
                assert_eq!(engine.stop().generation(), 0);
                assert!(engine.wait_for(Duration::from_millis(1), |_| true).is_ok());
                assert!(metrics.registry.rejected().is_empty());
                metrics.record(2, 10);
                assert_eq!(metrics.counter.clone().inc(), ());
            });
            assert_eq!(forked, ChildExit::Returned);
            drop((resume, release_predicate));
        });
        assert_eq!(engine.snapshot().generation(), 1);
    });
}

/// Standalone metrics exist outside any registry.
#[test]
fn a_child_keeps_standalone_gauges_and_counts_floats_from_zero() {
    use tachometer_engine::standalone::{Handle, Metric, Totals, Type};
    run_isolated(|| {
        let registry = Registry::new();
        let spent = registry
            .metric("spent", "Spent.")
            .keys(["shop"])
            .family_of::<FloatCounter, Vec<String>>()
            .unwrap();
        spent.at(&["north"]).add(8.0);
        let [gauge, counter] = [Type::SignedGauge, Type::Counter]
            .map(|value_type| Handle::from(Metric::new_series(value_type, (), &[""; 0])));
        gauge.add_to_integer_gauge(-7_i64 as u64);
        counter.add(3);
        manual_engine(&registry).refresh();
        let exit = run_forked(|| {
            spent.at(&["north"]).add(0.5);
            assert_eq!(manual_engine(&registry).refresh().float_counter("spent").unwrap(), 0.5);
            let totals = Totals::of_all();
            assert_eq!((totals.number(&gauge), totals.number(&counter)), (-7.0, 0.0));
            assert_eq!((gauge.bits() as i64, counter.bits()), (-7, 0));
        });
        assert_eq!(exit, ChildExit::Returned);
    });
}

#[test]
fn a_child_defers_callbacks_until_it_has_an_engine_of_its_own() {
    static HAS_STARTED: AtomicBool = AtomicBool::new(false);
    run_isolated(|| {
        let registry = Registry::new();
        let _engine = manual_engine(&registry);
        let exit = run_forked(|| {
            when_running(&registry, || HAS_STARTED.store(true, Ordering::Relaxed));
            assert!(!HAS_STARTED.load(Ordering::Relaxed), "the parent's engine does not run here");
            let _child_engine = manual_engine(&registry);
            assert!(HAS_STARTED.load(Ordering::Relaxed));
        });
        assert_eq!(exit, ChildExit::Returned);
    });
}
