//! Tests the engine's guarantees on real hardware, with the real kernel barrier and compiler:
//!
//! - Snapshots are causal: one that has an update also has every update that happened before it.
//!   Groups are atomic. Unlike the models in `loom-tests`, these tests do not assume that the
//!   barrier works.
//! - Nothing is lost or counted twice as threads start and exit, even if they record from
//!   thread-local destructors.
//! - A thread that is stuck inside an update delays a reader by at most the cut timeout. The
//!   affected snapshots are marked incomplete, and nothing is lost once the thread resumes.
//! - Memory is bounded by the number of concurrent threads, however much they record.
//! - A forked child finds no lock held, and `fork` waits for no callback (`forking`).
//! - Large groups keep snapshots complete (`large_groups`).
//! - Owned timers and operations outlive their handles and threads (`owned`).
//! - A guard that a full family refuses leaves no wrong number in its gauge (`refused_guards`).
//! - Float metrics, reads through handles, and series that are registered again have exact totals
//!   (`totals`).
//!
//! A *shard* is the storage in which one thread records, and a *cut* is the step of taking a
//! snapshot that reads all shards.
//!
//! `TACHOMETER_STRESS_SECONDS` sets the duration of the tests that call `stress_duration`. The
//! default is three seconds.

#[path = "stress/exiting.rs"]
mod exiting;
#[cfg(unix)]
#[path = "stress/forking.rs"]
mod forking;
#[path = "stress/large_groups.rs"]
mod large_groups;
#[path = "stress/owned.rs"]
mod owned;
#[path = "stress/refused_guards.rs"]
mod refused_guards;
#[path = "stress/totals.rs"]
mod totals;

use exiting::drop_after_exit_hook;
use std::cell::RefCell;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::mpsc;
use std::time::Duration;
use tachometer::{Counter, Engine, FamilyOf, Group, Histogram, Registry, UpDownCounter, group};
use test_support::run_isolated;
use test_support::{causality, conservation, manual_engine, stress_duration};

/// Threads pass tokens to each other. No snapshot may show the receipt of a token without its
/// sending.
#[test]
fn snapshots_are_causal() {
    run_isolated(|| {
        let registry = Registry::new();
        let engine = Engine::builder().registry(&registry).start().unwrap();
        causality::run_token_workload(&engine, &registry, stress_duration());
    });
}

#[test]
#[ignore = "slow"]
fn snapshots_are_causal_while_two_engines_take_periodic_snapshots() {
    run_isolated(|| {
        let registry = Registry::new();
        let builder = Engine::builder().registry(&registry).own_metrics(false);
        let engine = builder.interval(Duration::from_millis(1)).start().unwrap();
        // All engines of a process share the shards, so a second engine's cuts switch the buffers
        // that the first engine reads.
        let other = Engine::builder().registry(&Registry::new()).interval(Duration::from_millis(1));
        let other = other.start().unwrap();
        causality::run_token_workload(&engine, &registry, stress_duration() / 2);
        assert!(other.is_running());
    });
}

#[test]
#[ignore = "slow"]
fn groups_are_atomic() {
    run_isolated(|| {
        let registry = Registry::new();
        let engine = Engine::builder().registry(&registry).start().unwrap();
        let threads = 2;
        causality::run_group_workload(&engine, &registry, threads, stress_duration());
    });
}

#[test]
#[ignore = "slow"]
fn nothing_is_lost_as_threads_start_and_exit() {
    run_isolated(|| {
        let registry = Registry::new();
        let builder = Engine::builder().registry(&registry).interval(Duration::from_millis(1));
        let engine = builder.start().unwrap();
        let total_threads = if cfg!(debug_assertions) { 2_000 } else { 6_000 };
        let concurrency = 8;
        let updates_per_thread = 150;
        conservation::run(&engine, &registry, total_threads, concurrency, updates_per_thread);
    });
}

/// Repeats `step` on two threads, and meanwhile calls `check` with the number of finished steps.
/// Returns the final number of steps.
///
/// `checks` is the number of calls to `check`. An optimized build makes ten times as many.
fn while_running(checks: u32, step: &(dyn Fn() + Sync), mut check: impl FnMut(u64)) -> u64 {
    let (stop, finished) = (AtomicBool::new(false), AtomicU64::new(0));
    std::thread::scope(|scope| {
        let _stop = causality::SetOnDrop(&stop);
        for _ in 0..2 {
            scope.spawn(|| {
                while !stop.load(Ordering::Relaxed) {
                    step();
                    finished.fetch_add(1, Ordering::Release);
                }
            });
        }
        let mut last_finished = 0;
        for _ in 0..checks * if cfg!(debug_assertions) { 1 } else { 10 } {
            while finished.load(Ordering::Relaxed) == last_finished {
                std::thread::yield_now();
            }
            last_finished = finished.load(Ordering::Acquire);
            check(last_finished);
        }
    });
    finished.into_inner()
}

/// Handles with a `'static` lifetime, which thread-local destructors need.
#[derive(Clone, Copy)]
struct Handles {
    counter: &'static Counter,
    up_down: &'static UpDownCounter,
    histogram: &'static Histogram,
    family: &'static FamilyOf<Counter, [String; 1]>,
}

fn handles(registry: &Registry) -> Handles {
    let family =
        registry.metric("by_place_total", "By place.").keys(["place"]).family_of().unwrap();
    Handles {
        counter: Box::leak(Box::new(registry.counter("count_total", "Counted.").unwrap())),
        up_down: Box::leak(Box::new(registry.up_down_counter("balance", "Up, down.").unwrap())),
        histogram: Box::leak(Box::new(registry.histogram("values", "Values.").unwrap())),
        family: Box::leak(Box::new(family)),
    }
}

/// Updates every metric when it is dropped, which happens in a thread-local destructor.
struct RecordOnDrop(Handles);

impl Drop for RecordOnDrop {
    fn drop(&mut self) {
        let Handles { counter, up_down, histogram, family } = self.0;
        counter.inc();
        up_down.add(-2);
        histogram.record(1_000);
        family.at(["destructor"]).inc();
        let group = group();
        group.add(counter, 10);
        group.record(histogram, 1);
        up_down.inc();
    }
}

thread_local! {
    static ON_EXIT: RefCell<Option<RecordOnDrop>> = const { RefCell::new(None) };
    static OPEN_GROUP: RefCell<Option<Group>> = const { RefCell::new(None) };
}

#[test]
fn updates_from_thread_local_destructors_are_counted() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    const THREADS: u64 = 300;
    for number in 0..THREADS {
        let handles = handles(&registry);
        let thread = std::thread::spawn(move || {
            // Every third thread makes no update until `RecordOnDrop` runs.
            if number % 3 != 0 {
                handles.counter.inc();
            }
            if number % 2 == 0 {
                ON_EXIT.with(|cell| *cell.borrow_mut() = Some(RecordOnDrop(handles)));
            } else {
                drop_after_exit_hook(RecordOnDrop(handles));
            }
        });
        thread.join().unwrap();
    }
    let now = engine.refresh();
    assert!(now.is_complete());
    let shardless = tachometer_engine::resources::ShardUse::now().overflow_records;
    assert!(shardless >= THREADS / 3, "only {shardless} updates followed the release of a shard");
    // Each destructor adds 11, and two thirds of the threads add 1 before they exit.
    assert_eq!(now.counter("count_total").unwrap(), 11 * THREADS + THREADS / 3 * 2);
    assert_eq!(now.up_down_counter("balance").unwrap(), -(THREADS as i64));
    assert_eq!(now.counter("by_place_total").unwrap(), THREADS);
    let values = now.histogram("values").unwrap();
    assert_eq!((values.count(), values.sum()), (2 * THREADS, 1_001 * u128::from(THREADS)));
    assert_eq!((values.min(), values.max()), (Some(1), Some(1_000)));
}

#[test]
fn a_group_that_is_closed_by_a_thread_local_destructor_is_counted() {
    run_isolated(|| {
        let registry = Registry::new();
        let engine = Engine::builder().registry(&registry).start().unwrap();
        let Handles { counter, histogram, .. } = handles(&registry);
        const THREADS: u64 = 200;
        for number in 0..THREADS {
            let thread = std::thread::spawn(move || {
                let group = group();
                group.add(counter, 3);
                group.record(histogram, 1_u64 << (number % 50));
                if number % 2 == 0 {
                    OPEN_GROUP.with(|cell| *cell.borrow_mut() = Some(group));
                } else {
                    drop_after_exit_hook(group);
                }
                // An update through the handle also joins the open group, which then adds 4 in all.
                counter.inc();
            });
            thread.join().unwrap();
            if number % 16 == 0 {
                let now = engine.refresh();
                assert!(now.is_complete(), "the group closed with its thread");
                assert_eq!(now.counter("count_total").unwrap(), 4 * (number + 1));
            }
        }
        engine.refresh();
        let now = engine.refresh();
        assert_eq!(now.counter("count_total").unwrap(), 4 * THREADS);
        assert_eq!(now.histogram("values").unwrap().count(), THREADS);
        // The threads ran one at a time, so with the engine's thread and this one, three shards
        // suffice.
        let shards = now.gauge("tachometer_shards").unwrap();
        assert!(shards <= 3.0, "{shards} shards for three threads at once");
    });
}

#[test]
fn an_open_group_does_not_block_snapshots() {
    run_isolated(|| {
        let registry = Registry::new();
        let engine = Engine::builder().registry(&registry).start().unwrap();
        let Handles { counter, histogram, .. } = handles(&registry);
        let other_counter = registry.counter("mine_total", "Of a thread that goes on.").unwrap();
        // On each request, the holder takes one step: it alternately opens and closes a group.
        let (report_step, finished_steps) = mpsc::sync_channel(0);
        let (request_step, requests) = mpsc::sync_channel::<()>(0);
        let holder = std::thread::spawn(move || {
            while requests.recv().is_ok() {
                let group = group();
                group.add(counter, 1);
                report_step.send(()).unwrap();
                requests.recv().unwrap();
                group.record(histogram, 7);
                group.add(counter, 1);
                drop(group);
                report_step.send(()).unwrap();
            }
        });
        // Each cut switches between a shard's two buffers. Take one to three cuts per round, so
        // that groups are opened in both buffers.
        for round in 1..=9 {
            request_step.send(()).unwrap();
            finished_steps.recv().unwrap();
            for cut in 0..1 + round % 3 {
                other_counter.inc();
                let now = engine.refresh();
                assert!(!now.is_complete(), "round {round}, cut {cut}");
                assert_eq!(now.moving_shards(), 1);
            }
            request_step.send(()).unwrap();
            finished_steps.recv().unwrap();
            // The first complete snapshot has every earlier update.
            let now = first_complete_snapshot(&engine);
            assert_eq!(now.counter("count_total").unwrap(), 2 * round, "the group must be atomic");
            let values = now.histogram("values").unwrap();
            assert_eq!((values.count(), values.sum()), (round, 7 * u128::from(round)));
            assert_eq!((values.min(), values.max()), (Some(7), Some(7)));
        }
        drop(request_step);
        holder.join().unwrap();
        let now = engine.stop();
        let cuts_with_open_group: u64 = (1..=9).map(|round| 1 + round % 3).sum();
        assert_eq!(now.counter("mine_total").unwrap(), cuts_with_open_group);
        let incomplete = now.counter("tachometer_incomplete_cuts_total").unwrap();
        assert!(incomplete >= cuts_with_open_group, "only {incomplete} incomplete cuts");
    });
}

/// Takes snapshots until one is complete. Several may be needed, because a thread that has just
/// resumed may still be inside an update.
fn first_complete_snapshot(engine: &Engine) -> std::sync::Arc<tachometer::Snapshot> {
    loop {
        let now = engine.refresh();
        if now.is_complete() {
            return now;
        }
    }
}

static STAY_SUSPENDED: AtomicBool = AtomicBool::new(false);
static IS_SUSPENDED: AtomicBool = AtomicBool::new(false);

/// Blocks the interrupted thread until `STAY_SUSPENDED` is cleared.
extern "C" fn suspend(_: libc::c_int) {
    IS_SUSPENDED.store(true, Ordering::SeqCst);
    while STAY_SUSPENDED.load(Ordering::SeqCst) {
        let poll_interval = libc::timespec { tv_sec: 0, tv_nsec: 100_000 };
        // SAFETY: `nanosleep` is async-signal-safe, `poll_interval` is valid, and the output
        // pointer may be null.
        unsafe { libc::nanosleep(&poll_interval, std::ptr::null_mut()) };
    }
    IS_SUSPENDED.store(false, Ordering::SeqCst);
}

fn install_suspend_handler() {
    let handler: extern "C" fn(libc::c_int) = suspend;
    // SAFETY: the handler does only what is async-signal-safe.
    let previous = unsafe { libc::signal(libc::SIGUSR1, handler as libc::sighandler_t) };
    assert_ne!(previous, libc::SIG_ERR);
}

/// The state that a test shares with the thread that it suspends.
#[derive(Default)]
struct Progress {
    /// The thread's `pthread_t`, or 0 until it has started.
    thread: AtomicU64,
    /// The number of histogram values that the thread has recorded.
    records: AtomicU64,
    /// The number of groups that the thread has closed.
    groups: AtomicU64,
    should_stop: AtomicBool,
}

/// A large value at the lower bound of its bucket. A torn update would make the sum wrong by 2⁶⁴.
const VALUE: u64 = 1 << 50;

#[test]
#[ignore = "slow"]
fn a_thread_suspended_inside_an_update_loses_nothing() {
    run_isolated(|| {
        install_suspend_handler();
        let registry = Registry::new();
        let limit = Duration::from_millis(5);
        let engine = Engine::builder().registry(&registry).cut_timeout(limit).start().unwrap();
        let Handles { counter, histogram, up_down, .. } = handles(&registry);
        let progress: &Progress = Box::leak(Box::default());
        let thread = std::thread::spawn(move || {
            // SAFETY: `pthread_self` has no preconditions.
            progress.thread.store(unsafe { libc::pthread_self() } as u64, Ordering::Release);
            while !progress.should_stop.load(Ordering::Relaxed) {
                for _ in 0..64 {
                    histogram.record(VALUE);
                    progress.records.fetch_add(1, Ordering::Release);
                }
                let group = group();
                group.add(counter, 1);
                group.add_signed(up_down, -1);
                drop(group);
                progress.groups.fetch_add(1, Ordering::Release);
            }
        });
        let mut incomplete = 0;
        for _ in 0..150 {
            incomplete += u32::from(suspend_and_check(&engine, progress));
        }
        progress.should_stop.store(true, Ordering::Relaxed);
        thread.join().unwrap();
        assert!(incomplete > 0, "the thread was never suspended inside an update");
        let now = engine.stop();
        assert!(now.is_complete());
        let records = progress.records.load(Ordering::Acquire);
        let groups = progress.groups.load(Ordering::Acquire);
        let values = now.histogram("values").unwrap();
        assert_eq!(values.count(), records);
        assert_eq!(values.sum(), u128::from(records) * u128::from(VALUE));
        assert_eq!((values.min(), values.max()), (Some(VALUE), Some(VALUE)));
        assert_eq!(now.counter("count_total").unwrap(), groups);
        assert_eq!(now.up_down_counter("balance").unwrap(), -(groups as i64));
    });
}

/// Suspends the thread, checks the snapshots, and resumes it. Returns whether it was suspended
/// inside an update.
fn suspend_and_check(engine: &Engine, progress: &Progress) -> bool {
    // Let the thread run for a while, so that it is suspended at a different point each time.
    let records_at_start = progress.records.load(Ordering::Acquire);
    while progress.thread.load(Ordering::Acquire) == 0
        || progress.records.load(Ordering::Acquire) < records_at_start + 20_000
    {
        std::thread::yield_now();
    }
    STAY_SUSPENDED.store(true, Ordering::SeqCst);
    let thread = progress.thread.load(Ordering::Acquire) as libc::pthread_t;
    // SAFETY: the thread has not been joined.
    assert_eq!(unsafe { libc::pthread_kill(thread, libc::SIGUSR1) }, 0);
    while !IS_SUSPENDED.load(Ordering::SeqCst) {
        std::thread::yield_now();
    }
    let first_snapshot = engine.refresh();
    assert_eq!(first_snapshot.is_complete(), first_snapshot.moving_shards() == 0);
    let second_snapshot = engine.refresh();
    assert_eq!(
        second_snapshot.is_complete(),
        first_snapshot.is_complete(),
        "the thread must not have moved"
    );
    STAY_SUSPENDED.store(false, Ordering::SeqCst);
    while IS_SUSPENDED.load(Ordering::SeqCst) {
        std::thread::yield_now();
    }
    let records = progress.records.load(Ordering::Acquire);
    let groups = progress.groups.load(Ordering::Acquire);
    let resumed = first_complete_snapshot(engine);
    let values = resumed.histogram("values").unwrap();
    assert!(values.count() >= records, "{} of at least {records}", values.count());
    assert_eq!(values.sum(), u128::from(values.count()) * u128::from(VALUE));
    assert!(resumed.counter("count_total").unwrap() >= groups);
    let balance = resumed.up_down_counter("balance").unwrap();
    assert_eq!(resumed.counter("count_total").unwrap() as i64, -balance, "groups must be atomic");
    !first_snapshot.is_complete()
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "slow"]
fn short_lived_threads_do_not_accumulate_memory() {
    run_isolated(|| {
        const ALIVE: u32 = 8;
        let threads = if cfg!(debug_assertions) { 20_000 } else { 100_000 };
        let registry = Registry::new();
        let engine = Engine::builder().registry(&registry).start().unwrap();
        let Handles { counter, histogram, family, .. } = handles(&registry);
        let finished_threads = AtomicU32::new(0);
        let run_threads = |count: u32| {
            std::thread::scope(|scope| {
                for _ in 0..ALIVE {
                    scope.spawn(|| {
                        for _ in 0..count / ALIVE {
                            let thread = std::thread::spawn(move || {
                                counter.inc();
                                histogram.record(1 << 20);
                                family.at(["short-lived"]).inc();
                            });
                            thread.join().unwrap();
                            finished_threads.fetch_add(1, Ordering::Relaxed);
                        }
                    });
                }
            });
        };
        run_threads(1_000);
        engine.refresh();
        let before = test_support::process::resident_bytes();
        run_threads(threads);
        engine.refresh();
        let after = test_support::process::resident_bytes();
        let now = engine.refresh();
        let finished_threads = u64::from(finished_threads.into_inner());
        assert_eq!(now.counter("count_total").unwrap(), finished_threads);
        assert_eq!(now.histogram("values").unwrap().count(), finished_threads);
        assert_eq!(now.counter("by_place_total").unwrap(), finished_threads);
        // The engine's thread and this one also have shards.
        let shards = now.gauge("tachometer_shards").unwrap();
        assert!(shards <= f64::from(ALIVE + 2), "{shards} shards for {ALIVE} threads at once");
        let grown = after.saturating_sub(before);
        assert!(grown < 8 << 20, "{grown} bytes more after {finished_threads} threads");
    });
}

/// Only an optimized build makes a billion updates, because a debug build would take minutes.
#[test]
#[cfg(target_os = "linux")]
#[ignore = "slow"]
fn memory_does_not_grow_with_updates() {
    run_isolated(|| {
        let records: u64 = if cfg!(debug_assertions) { 10_000_000 } else { 1_000_000_000 };
        let registry = Registry::new();
        let engine = Engine::builder().registry(&registry).start().unwrap();
        let Handles { counter, histogram, .. } = handles(&registry);
        let record = |from: u64, to: u64| {
            for number in from..to {
                counter.add(number & 1);
                histogram.record(number & 0xFFFF);
            }
        };
        record(0, 1_000_000);
        engine.refresh();
        let before = test_support::process::resident_bytes();
        record(1_000_000, records);
        let now = engine.refresh();
        let after = test_support::process::resident_bytes();
        assert_eq!(now.counter("count_total").unwrap(), records / 2);
        assert_eq!(now.histogram("values").unwrap().count(), records);
        let grown = after.saturating_sub(before);
        assert!(grown < 1 << 20, "{grown} bytes more after {records} records");
    });
}
