//! A callback that blocks stops neither snapshots nor shutdown.
//!
//! A callback either computes a gauge, or is a *collector*, which is registered with
//! `before_snapshots` and runs before each snapshot.

use crate::degraded::problems;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex, RwLock};
use std::time::Duration;
use tachometer::{Collector, Engine, ManualClock, Registry};
use test_support::loopback::wait_until;
use test_support::manual_engine_with_clock;

/// Starts an engine that takes snapshots only on request. Unlike a manual engine, it has threads on
/// which to run callbacks.
fn engine(registry: &Registry) -> Engine {
    Engine::builder().registry(registry).interval(Duration::from_secs(3_600)).start().unwrap()
}

/// Blocks callbacks while it is locked for writing, and counts their calls.
#[derive(Default)]
struct Gate {
    lock: RwLock<()>,
    calls: AtomicUsize,
}

impl Gate {
    fn callback(self: &Arc<Self>) -> impl Fn() -> f64 + Send + Sync + 'static {
        let gate = self.clone();
        move || {
            gate.calls.fetch_add(1, SeqCst);
            drop(gate.lock.read());
            7.0
        }
    }
}

#[test]
fn other_metrics_are_updated_while_a_gauge_is_blocked() {
    let (registry, gate) = (Registry::new(), Arc::<Gate>::default());
    registry.metric("a", "Before.").gauge_from(|| 1.0).unwrap();
    registry.metric("log_entries", "Blocked.").gauge_from(gate.callback()).unwrap();
    registry.metric("z", "After.").gauge_from(|| 2.0).unwrap();
    let events = registry.counter("events_total", "Events.").unwrap();
    let engine = engine(&registry);
    let gate_guard = gate.lock.write().unwrap();
    for count in 1..=3 {
        events.inc();
        let now = engine.refresh();
        assert!(now.gauge("log_entries").unwrap().is_nan());
        assert_eq!((now.gauge("a"), now.gauge("z")), (Ok(1.0), Ok(2.0)));
        assert_eq!(now.counter("events_total"), Ok(count));
    }
    assert_eq!(gate.calls.load(SeqCst), 1, "a blocked callback is not called again");
    let [problem] = &problems(&engine)[..] else { panic!("one problem") };
    assert!(problem.ends_with(": log_entries"), "{problem}");
    drop(gate_guard);
    wait_until("the gauge has a value again", || engine.refresh().gauge("log_entries") == Ok(7.0));
    assert_eq!(problems(&engine), [""; 0]);
}

#[test]
fn shutdown_does_not_wait_for_a_blocked_collector() {
    let (registry, gate) = (Registry::new(), Arc::<Gate>::default());
    let callback = gate.callback();
    registry.before_snapshots(move || _ = callback());
    let events = registry.counter("events_total", "Events.").unwrap();
    registry.before_snapshots(move || events.inc());
    let engine = engine(&registry);
    let _gate_guard = gate.lock.write().unwrap();
    assert!(engine.shutdown(Duration::from_secs(60)));
    assert_eq!(engine.snapshot().counter("events_total"), Ok(1));
    assert!(
        problems(&engine)[0].ends_with("a built-in collector or a `before_snapshots` callback")
    );
}

#[test]
fn many_blocked_callbacks_of_one_metric_leave_threads_for_others() {
    let (registry, gate) = (Registry::new(), Arc::<Gate>::default());
    for group in 0..100 {
        let metric = registry.metric("entries", "Blocked.").label("group", group.to_string());
        metric.gauge_from(gate.callback()).unwrap();
    }
    registry.metric("z", "After.").gauge_from(|| 2.0).unwrap();
    let engine = engine(&registry);
    let _gate_guard = gate.lock.write().unwrap();
    wait_until("the other gauge", || engine.refresh().gauge("z") == Ok(2.0));
    // Once four callbacks of one metric are blocked, the engine skips the metric's other callbacks.
    wait_until("the calls", || gate.calls.load(SeqCst) >= 4);
    engine.refresh();
    assert_eq!(gate.calls.load(SeqCst), 4);
}

#[test]
fn a_callback_that_is_always_too_slow_shows_its_previous_value() {
    let registry = Registry::new();
    // Each call of the callback blocks until the test sends it a value.
    let (sender, receiver) = std::sync::mpsc::channel();
    let receiver = std::sync::Mutex::new(receiver);
    let read = move || receiver.lock().unwrap().recv().unwrap_or(0.0);
    registry.metric("slow", "Slow.").gauge_from(read).unwrap();
    let engine = engine(&registry);
    assert!(engine.refresh().gauge("slow").unwrap().is_nan());
    sender.send(3.0).unwrap();
    wait_until("the late value", || engine.refresh().gauge("slow") == Ok(3.0));
}

#[test]
fn many_blocked_collectors_do_not_stop_the_others() {
    let (registry, gate) = (Registry::new(), Arc::<Gate>::default());
    for _ in 0..20 {
        let callback = gate.callback();
        registry.before_snapshots(move || _ = callback());
    }
    let calls = registry.counter("calls_total", "Calls.").unwrap();
    registry.before_snapshots(move || calls.inc());
    registry.metric("z", "After.").gauge_from(|| 2.0).unwrap();
    let engine = engine(&registry);
    let _gate_guard = gate.lock.write().unwrap();
    wait_until("the other callbacks", || {
        let now = engine.refresh();
        now.counter("calls_total").unwrap() >= 3 && now.gauge("z") == Ok(2.0)
    });
    assert_eq!(gate.calls.load(SeqCst), 20);
}

/// The registry stores collectors in chunks, which a snapshot shares while it calls them.
#[test]
fn hundreds_of_collectors_run_in_order_while_others_are_removed() {
    for is_manual in [false, true] {
        let (registry, calls) = (Registry::new(), Arc::new(Mutex::new(Vec::new())));
        let clock = ManualClock::at(Duration::ZERO);
        let engine =
            if is_manual { manual_engine_with_clock(&registry, &clock) } else { engine(&registry) };
        let to_remove = Arc::new(Mutex::new(Vec::<Collector>::new()));
        let removed = to_remove.clone();
        registry.before_snapshots(move || {
            removed.lock().unwrap().drain(..).for_each(|collector| collector.unregister());
        });
        let is_kept = |number: &u32| !(100..400).contains(number) && !number.is_multiple_of(7);
        for number in 0..600 {
            let calls = calls.clone();
            let collector = registry.add_collector(move || calls.lock().unwrap().push(number));
            to_remove.lock().unwrap().extend((!is_kept(&number)).then_some(collector));
        }
        // The first snapshot has begun when the collectors are removed.
        for expected in [Vec::from_iter(0..600), (0..600).filter(is_kept).collect()] {
            engine.refresh();
            assert_eq!(std::mem::take(&mut *calls.lock().unwrap()), expected);
        }
        assert_eq!(Arc::strong_count(&calls), 1 + (0..600).filter(is_kept).count());
    }
}
