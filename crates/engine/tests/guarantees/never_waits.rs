//! On a thread that has called `prepare_thread`, updating an existing series takes no lock, does
//! not allocate and makes no system call.
//!
//! Most tests make their updates in *rounds* on a [`Recorder`], a sandboxed thread that fails the
//! test if it allocates or makes a system call.

use crate::support::allocator::with_allocation_hook;
use crate::support::sandbox::Recorder;
use std::num::NonZeroU32;
use std::os::unix::thread::JoinHandleExt;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{hint::black_box, thread};
use tachometer::{
    Counter, Engine, EnumFamily, FamilyOf, Gauge, Histogram, ManualClock, Metric, Registry,
    Snapshot, StateSet, UpDownCounter, group,
};
use test_support::loopback::NEVER;
use test_support::{counting, manual_engine, manual_engine_with_clock, run_isolated};

const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
const WITH_ENGINE: bool = true;
const WITHOUT_ENGINE: bool = false;

tachometer::labels! { enum Role("role") { Follower = "follower", Leader = "leader" } }

/// Returns a family that already has the series `known`, so that the recorder need not create it.
fn family<M: Metric>(registry: &Registry, name: &str, limit: usize) -> FamilyOf<M, [String; 1]> {
    let metric = registry.metric(name, "By client.").limit(limit).expire_after(IDLE_TIMEOUT);
    let family: FamilyOf<M, [String; 1]> = metric.keys(["client"]).family_of().unwrap();
    family.handle(["known"]);
    family
}

/// Runs at least `rounds` rounds on a [`Recorder`]. If `with_engine` is set, an engine takes
/// snapshots meanwhile. Returns the actual number of rounds, and the last snapshot.
fn record(
    registry: &Registry,
    with_engine: bool,
    rounds: u64,
    round: impl FnMut(u64) + Send + 'static,
) -> (u64, Arc<Snapshot>) {
    let start = || Engine::builder().registry(registry).interval(Duration::from_millis(1)).start();
    let engine = with_engine.then(|| start().unwrap());
    let recorder = Recorder::start(round);
    recorder.wait_for_rounds(rounds);
    for engine in engine.iter().cycle().take(5) {
        engine.refresh();
        recorder.wait_for_rounds(1);
    }
    (recorder.finish(), engine.unwrap_or_else(|| manual_engine(registry)).stop())
}

fn check_every_kind_of_update(with_engine: bool) {
    static STEPS: Counter = Counter::new("steps_total", "Steps.");
    STEPS.register().unwrap();
    let registry = Registry::global();
    let balance = registry.up_down_counter("balance", "Balance.").unwrap();
    let level = registry.gauge("level", "Level.").unwrap();
    let role: StateSet<Role> = registry.state_set("role", "Role.").unwrap();
    let votes: EnumFamily<Counter, Role> =
        registry.metric("votes_total", "Votes.").enum_family().unwrap();
    let [sizes, times, sampled] =
        ["sizes", "times", "sampled"].map(|name| registry.histogram(name, "Values.").unwrap());
    let requests: FamilyOf<Counter, [String; 1]> = family(registry, "requests_total", 10);
    let open: FamilyOf<UpDownCounter, [String; 1]> = family(registry, "open", 10);
    let lags: FamilyOf<Gauge, [String; 1]> = family(registry, "lag", 10);
    let bodies: FamilyOf<Histogram, [String; 1]> = family(registry, "bodies", 10);
    let (rounds, last) = record(registry, with_engine, 2_000, move |number| {
        let value = 1 << (number % 64);
        let update = || {
            STEPS.inc();
            balance.dec();
            level.set(1.0);
            level.add(1.0);
            role.set(Role::Leader);
            votes.at(Role::Follower).inc();
            sizes.record(value);
            sizes.record_n(value, 2);
            sizes.record_all(&[value, 0]);
            sizes.record_with_exemplar(value, [1; 16], [2; 8]);
            times.start().lap(&times).stop_with_exemplar([1; 16], [2; 8]);
            times.record_duration(Duration::from_nanos(value));
            sampled.start_sampled(NonZeroU32::new(4).unwrap()).stop();
            requests.at(["known"]).inc();
            open.at(["known"]).inc();
            lags.at(["known"]).add(1.0);
            bodies.at(["known"]).record_with_exemplar(value, [1; 16], [2; 8]);
        };
        update();
        let outer = group();
        update();
        outer.add(&STEPS, 1);
        outer.record(&sizes, value);
        let open = group();
        level.set(3.0);
        drop(open);
    });
    // Each round calls `update` twice, and each call records six values in `sizes` and three in
    // `times`. The group adds one to `STEPS` and records one more value in `sizes`.
    assert_eq!(last.counter("steps_total").unwrap(), 3 * rounds);
    assert_eq!(last.up_down_counter("balance").unwrap(), -2 * rounds as i64);
    assert_eq!(last.gauge("level").unwrap(), 3.0);
    assert_eq!(last.counter("votes_total").unwrap(), 2 * rounds);
    assert_eq!(last.histogram("sizes").unwrap().count(), 13 * rounds);
    assert_eq!(last.histogram("times").unwrap().count(), 6 * rounds);
    assert!(last.histogram("sampled").unwrap().count() > 0);
    assert_eq!(last.counter("requests_total").unwrap(), 2 * rounds);
    assert_eq!(last.up_down_counter("open").unwrap(), 2 * rounds as i64);
    assert_eq!(last.gauge("lag").unwrap(), 2.0 * rounds as f64);
    assert_eq!(last.histogram("bodies").unwrap().count(), 2 * rounds);
}

#[test]
fn no_kind_of_update_waits_with_an_engine() {
    run_isolated(|| check_every_kind_of_update(WITH_ENGINE));
}

#[test]
fn no_kind_of_update_waits_without_an_engine() {
    run_isolated(|| check_every_kind_of_update(WITHOUT_ENGINE));
}

/// Records one value per round in each histogram, cycling through the 64 powers of two. A thread
/// first appends values to a buffer, and counts them in buckets once the buffer is full. The
/// callers record enough values to cover both stages.
fn check_every_magnitude(with_engine: bool, histograms: usize, rounds: u64) {
    let registry = Registry::new();
    let metric = |id: usize| registry.metric("values", "Values.").label("id", id.to_string());
    let handles: Vec<_> = (0..histograms).map(|id| metric(id).histogram().unwrap()).collect();
    let (rounds, last) = record(&registry, with_engine, rounds, move |number| {
        for histogram_handle in handles.iter() {
            histogram_handle.record(1_u64 << (number % 64));
        }
    });
    let values = last.histogram("values").unwrap();
    assert_eq!(values.count(), rounds * histograms as u64);
    assert_eq!((values.min(), values.max()), (Some(1), Some(1 << 63)));
}

#[test]
fn values_of_every_magnitude_never_wait_with_an_engine() {
    let (histograms, rounds) = (20, 60 * 64);
    run_isolated(|| check_every_magnitude(WITH_ENGINE, histograms, rounds));
}

#[test]
fn values_of_every_magnitude_never_wait_without_an_engine() {
    let (histograms, rounds) = (400, 4 * 64);
    run_isolated(|| check_every_magnitude(WITHOUT_ENGINE, histograms, rounds));
}

#[test]
fn series_that_are_registered_after_the_thread_was_prepared_never_wait() {
    run_isolated(|| {
        let registry = Registry::new();
        let late = Arc::new(OnceLock::<Vec<(Counter, Histogram)>>::new());
        let shared = late.clone();
        let mut is_done = false;
        // Updates each series once, in the first round after they have been registered.
        let recorder = Recorder::start(move |_| {
            for (counter, histogram) in shared.get().filter(|_| !is_done).into_iter().flatten() {
                counter.inc();
                histogram.record(7);
                is_done = true;
            }
        });
        let register = |id: usize| {
            let scope = registry.scope([("id", id.to_string())]).unwrap();
            (
                scope.counter("late_total", "Late.").unwrap(),
                scope.histogram("late_sizes", "Late.").unwrap(),
            )
        };
        late.set((0..2_000).map(register).collect()).unwrap();
        recorder.wait_for_rounds(1);
        recorder.finish();
        let last = manual_engine(&registry).stop();
        assert_eq!(last.counter("late_total").unwrap(), 2_000);
        assert_eq!(last.histogram("late_sizes").unwrap().count(), 2_000);
    });
}

#[test]
fn unknown_labels_of_a_full_family_never_wait() {
    run_isolated(|| {
        let registry = Registry::new();
        let requests: FamilyOf<Counter, [String; 1]> = family(&registry, "requests_total", 1);
        // The first label that does not fit registers the overflow series.
        requests.at(["first"]).add(0);
        let labels: Vec<_> = (0..500).map(|number| format!("client-{number}")).collect();
        let (rounds, last) = record(&registry, WITHOUT_ENGINE, 1_000, move |number| {
            requests.at([&labels[number as usize % labels.len()]]).inc();
            requests.at(["known"]).inc();
        });
        for label in [("overflow", "true"), ("client", "known")] {
            assert_eq!(last.counter_with("requests_total", &[label]).unwrap(), rounds);
        }
    });
}

/// The main thread pauses at each of its allocations, inside the registry's locks, until the
/// recorder has completed a round.
#[test]
#[ignore = "slow"]
fn a_known_label_never_waits_while_other_series_are_added_and_expire() {
    run_isolated(|| {
        let (registry, clock) = (Registry::new(), ManualClock::at(IDLE_TIMEOUT));
        let engine = manual_engine_with_clock(&registry, &clock);
        let requests: FamilyOf<Counter, [String; 1]> = family(&registry, "requests_total", 1_000);
        let recorder_requests = requests.clone();
        let recorder = Recorder::start(move |_| recorder_requests.at(["known"]).inc());
        let update_client = |number: usize| requests.at([&number.to_string()]).inc();
        let snapshot = || {
            recorder.wait_for_rounds(1);
            clock.advance(2 * IDLE_TIMEOUT);
            engine.refresh()
        };
        // Add enough series to make the family's table grow and shrink.
        (0..200).for_each(update_client);
        assert_eq!(snapshot().len(), 201);
        let hook_recorder = recorder.clone();
        let last = with_allocation_hook(
            move || hook_recorder.wait_for_rounds(1),
            || {
                update_client(200);
                registry.counter("other_total", "Other.").unwrap();
                requests.forget("client", "200");
                for _ in 0..3 {
                    drop(snapshot());
                }
                snapshot()
            },
        );
        assert_eq!(last.select("requests_total", &[]).count(), 1);
        let rounds = recorder.finish();
        assert_eq!(engine.stop().counter("requests_total").unwrap(), rounds);
    });
}

#[test]
fn a_known_label_that_is_about_to_expire_never_waits() {
    run_isolated(|| {
        static SHOULD_UPDATE: AtomicBool = AtomicBool::new(false);
        let (registry, clock) = (Registry::new(), ManualClock::at(IDLE_TIMEOUT));
        let engine = manual_engine_with_clock(&registry, &clock);
        let requests: FamilyOf<Counter, [String; 1]> = family(&registry, "requests_total", 10);
        let recorder = Recorder::start(move |_| {
            if SHOULD_UPDATE.swap(false, Ordering::SeqCst) {
                requests.at(["known"]).inc();
            }
        });
        for count in 1..=4 {
            SHOULD_UPDATE.store(true, Ordering::SeqCst);
            recorder.wait_for_rounds(1);
            assert_eq!(engine.refresh().counter("requests_total").unwrap(), count);
            // This snapshot finds the series idle. Without an update, the next one would remove it.
            clock.advance(2 * IDLE_TIMEOUT);
            engine.refresh();
        }
        recorder.finish();
    });
}

static SIGNALS: Counter = Counter::new("signals_total", "Signals.");
static DEPTHS: Histogram = Histogram::new("depths", "Depths.");
static LAST_SIGNAL: Gauge = Gauge::new("last_signal", "The last signal.");
static HANDLED: AtomicU64 = AtomicU64::new(0);
static HANDLER_ALLOCATIONS: AtomicU64 = AtomicU64::new(0);

/// Runs `raise_signals` with a handler for `SIGUSR1` that records, and checks that the handler lost
/// no update and did not allocate. The interrupted threads have not called `prepare_thread`.
fn check_signal_handler(raise_signals: impl FnOnce()) {
    extern "C" fn handle(signal: i32) {
        let before = counting::count();
        SIGNALS.inc();
        DEPTHS.record(7);
        LAST_SIGNAL.set(signal.into());
        HANDLER_ALLOCATIONS.fetch_add(counting::count() - before, Ordering::SeqCst);
        HANDLED.fetch_add(1, Ordering::SeqCst);
    }

    [SIGNALS.register(), DEPTHS.register(), LAST_SIGNAL.register()]
        .into_iter()
        .for_each(Result::unwrap);
    // SAFETY: the handler only records and uses atomics.
    unsafe { libc::signal(libc::SIGUSR1, handle as *const () as usize) };
    raise_signals();
    let last = Engine::builder().interval(NEVER).start().unwrap().stop();
    let handled = HANDLED.load(Ordering::SeqCst);
    assert!(handled > 0);
    assert_eq!(HANDLER_ALLOCATIONS.load(Ordering::SeqCst), 0);
    assert_eq!(last.counter("signals_total").unwrap(), handled);
    assert_eq!(last.histogram("depths").unwrap().count(), handled);
    assert_eq!(last.gauge("last_signal").unwrap(), f64::from(libc::SIGUSR1));
}

/// The allocation counter does not see the C library's own allocations, but such an allocation
/// would deadlock here.
#[test]
fn a_first_update_never_waits_in_a_signal_handler_that_interrupts_malloc() {
    let interrupt_a_thread = |already_handled| {
        static IS_ALLOCATING: AtomicBool = AtomicBool::new(false);
        IS_ALLOCATING.store(false, Ordering::SeqCst);
        let thread = thread::spawn(move || {
            while HANDLED.load(Ordering::SeqCst) == already_handled {
                IS_ALLOCATING.store(true, Ordering::SeqCst);
                black_box(Vec::<u8>::with_capacity(5_000));
            }
        });
        while !IS_ALLOCATING.load(Ordering::SeqCst) {
            thread::yield_now();
        }
        // SAFETY: the thread has not been joined.
        assert_eq!(unsafe { libc::pthread_kill(thread.as_pthread_t(), libc::SIGUSR1) }, 0);
        thread.join().unwrap();
    };
    run_isolated(|| check_signal_handler(|| (0..50).for_each(interrupt_a_thread)));
}

#[test]
fn a_first_update_never_waits_in_a_signal_handler_that_interrupts_a_registration() {
    // Registers a metric on a new thread, and raises a signal at the allocation with the given
    // index. Returns `false` if the registration made too few allocations to reach that index.
    let interrupt_at = |allocation: u64| {
        let thread = thread::spawn(move || {
            let allocations_so_far = AtomicU64::new(0);
            let raise = move || {
                if allocations_so_far.fetch_add(1, Ordering::Relaxed) == allocation {
                    // SAFETY: the signal has a handler.
                    unsafe { libc::raise(libc::SIGUSR1) };
                }
            };
            let name = format!("sizes_{allocation}");
            with_allocation_hook(raise, || Registry::global().histogram(&name, "Sizes.")).unwrap();
        });
        thread.join().unwrap();
        HANDLED.load(Ordering::SeqCst) > allocation
    };
    run_isolated(|| check_signal_handler(|| _ = (0..).find(|&number| !interrupt_at(number))));
}
