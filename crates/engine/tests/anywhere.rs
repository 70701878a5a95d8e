//! Recording works wherever application code runs: in an allocator, a panic hook, a thread-local
//! destructor or a signal handler.

#[cfg(target_os = "linux")]
#[path = "anywhere/early_use.rs"]
mod early_use;
#[cfg(all(target_os = "linux", target_env = "gnu", not(target_feature = "crt-static")))]
#[path = "anywhere/plugin.rs"]
mod plugin;

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::num::NonZeroU32;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tachometer::{
    Counter, EnumFamily, FamilyOf, FloatCounter, Gauge, Histogram, ManualClock, Precision,
    Registry, StateSet, Unit, UpDownCounter, group,
};
use test_support::{manual_engine_with_clock, run_isolated};

tachometer::labels! {
    /// The size class of an allocation.
    enum Size("size") { Small = "small", Large = "large" }
}

static CALLS: Counter = Counter::new("alloc_calls_total", "Allocations.");
static SIZES: Histogram = Histogram::new("alloc_bytes", "Sizes.").unit(Unit::Bytes);
static BY_SIZE: EnumFamily<Counter, Size> = EnumFamily::new("alloc_by_size_total", "By size.");
static BY_TEXT: FamilyOf<Counter, [String; 1]> =
    FamilyOf::new("alloc_by_text_total", "By text.").keys(&["text"]);

/// Whether the allocator records in the four metrics above, and counts in `ALLOCATIONS`.
static IS_ENABLED: AtomicBool = AtomicBool::new(false);
static ALLOCATIONS: AtomicU64 = AtomicU64::new(0);
/// Metrics for the test in which the allocator also reads a value: a family that gains 0.5 for each
/// allocation, a count of allocations, and a gauge that is set to that count.
static READING_METRICS: OnceLock<(FamilyOf<FloatCounter, Vec<String>>, UpDownCounter, Gauge)> =
    OnceLock::new();

/// An allocator that records its allocations in metrics.
struct RecordingAllocator;

// SAFETY: every call is forwarded to the system allocator.
unsafe impl GlobalAlloc for RecordingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if IS_ENABLED.load(Relaxed) {
            ALLOCATIONS.fetch_add(1, Relaxed);
            CALLS.inc();
            SIZES.record(layout.size() as u64);
            BY_SIZE.at(if layout.size() < 1024 { Size::Small } else { Size::Large }).inc();
            BY_TEXT.at(["any"]).inc();
        }
        if let Some((floats, live, peak)) = READING_METRICS.get() {
            floats.at(&[if layout.size() < 4_096 { "small" } else { "large" }]).add(0.5);
            live.inc();
            peak.set(live.value() as f64);
        }
        if let Some(summary) = SUMMARY.get() {
            summary.record(layout.size() as f64);
        }
        if EVERY_KIND_IS_ENABLED.load(Relaxed) {
            record_in_every_kind(layout.size() as u64);
        }
        #[cfg(target_os = "linux")]
        early_use::enter_allocator();
        // SAFETY: the caller upholds the `GlobalAlloc` contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        // SAFETY: the caller upholds the `GlobalAlloc` contract.
        unsafe { System.dealloc(pointer, layout) }
    }
}

#[global_allocator]
static GLOBAL: RecordingAllocator = RecordingAllocator;

/// Makes one allocation of each size from 1 to `times` bytes.
fn allocate(times: usize) {
    for size in 0..times {
        drop(std::hint::black_box(vec![0_u8; size + 1]));
    }
}

/// Every allocation is counted, from the first update on each thread, except those that the engine
/// makes while it registers the metrics.
#[test]
fn recording_works_in_the_global_allocator() {
    run_isolated(|| {
        IS_ENABLED.store(true, Relaxed);
        allocate(100);
        std::thread::spawn(|| allocate(100)).join().unwrap();
        let engine = test_support::manual_engine(Registry::global());
        // Returns the number of allocations according to each of the four metrics, followed by the
        // allocator's own count. The counts can differ by up to two, because the test harness may
        // allocate twice while they are read.
        let counts = || {
            IS_ENABLED.store(false, Relaxed);
            let now = engine.refresh();
            let count_of = |name| now.counter(name).unwrap();
            let sizes = now.histogram("alloc_bytes").unwrap().count();
            let names = ["alloc_calls_total", "alloc_by_size_total", "alloc_by_text_total"];
            let all = [
                count_of(names[0]),
                count_of(names[1]),
                count_of(names[2]),
                sizes,
                ALLOCATIONS.load(Relaxed),
            ];
            IS_ENABLED.store(true, Relaxed);
            all
        };
        let before = counts();
        assert!(before.iter().all(|count| (200..=before[4]).contains(count)), "{before:?}");
        let threads: Vec<_> = (0..4).map(|_| std::thread::spawn(|| allocate(1_000))).collect();
        for thread in threads {
            thread.join().unwrap();
        }
        let after = counts();
        let increase: [u64; 5] = std::array::from_fn(|at| after[at] - before[at]);
        assert!(
            increase[4] >= 4_000 && increase.iter().all(|count| count.abs_diff(increase[4]) <= 2),
            "{increase:?}"
        );
        IS_ENABLED.store(false, Relaxed);
    });
}

static SUMMARY: OnceLock<tachometer::Summary> = OnceLock::new();

#[test]
fn a_summary_works_in_the_allocator() {
    run_isolated(|| {
        let registry = Registry::new();
        let settings = tachometer::SummarySettings::new();
        let engine = manual_engine_with_clock(&registry, &ManualClock::at(Duration::ZERO));
        SUMMARY.set(registry.summary("size", "Sizes.", settings).unwrap()).unwrap();
        allocate(100);
        assert!(engine.refresh().counter("size_count").unwrap() >= 100);
    });
}

static EVERY_KIND_IS_ENABLED: AtomicBool = AtomicBool::new(false);
/// Selects the value of the label `pool` that `record_in_every_kind` uses.
static CURRENT_POOL: AtomicU64 = AtomicU64::new(0);

/// Records one allocation through every kind of handle, in series that are created and expire.
fn record_in_every_kind(size: u64) {
    const POOLS: [&str; 4] = ["a", "b", "c", "d"];
    const IDLE_TIMEOUT: Duration = Duration::from_secs(1);
    static SIZES: FamilyOf<Histogram, [String; 1]> =
        FamilyOf::new("sizes", "H.").keys(&["pool"]).expire_after(IDLE_TIMEOUT);
    static TRACED: FamilyOf<Histogram, [String; 1]> = FamilyOf::new("traced", "H.").keys(&["pool"]);
    static TIMES: FamilyOf<Histogram, [String; 1]> =
        FamilyOf::new("times_seconds", "H.").keys(&["pool"]);
    static KEPT: FamilyOf<Histogram, [String; 1]> = FamilyOf::new("kept", "H.").keys(&["pool"]);
    static OWNED: FamilyOf<Counter, [String; 1]> =
        FamilyOf::new("owned_total", "H.").keys(&["pool"]);
    static LIVE: FamilyOf<UpDownCounter, [String; 1]> = FamilyOf::new("live", "H.").keys(&["pool"]);
    static LAST: FamilyOf<Gauge, [String; 1]> = FamilyOf::new("last", "H.").keys(&["pool"]);
    static BY_ENUM: EnumFamily<Histogram, Size> = EnumFamily::new("by_enum", "H.");
    static TIMED: Histogram = Histogram::new("timed_seconds", "H.").precision(Precision::One);
    static GROUPED: Histogram = Histogram::new("grouped", "H.");
    static LEVEL: Gauge = Gauge::new("level", "H.");
    static STATE: StateSet<Size> = StateSet::new("state", "H.");
    static REFUSED: FamilyOf<Histogram, [String; 1]> = FamilyOf::new("level", "H.").keys(&["pool"]);

    let pool = [POOLS[CURRENT_POOL.load(Relaxed) as usize % POOLS.len()]];
    let timer = TIMED.start();
    SIZES.at(pool).record(size);
    TRACED.at(pool).record_with_exemplar(size, [1; 16], [1; 8]);
    TIMES.at(pool).record_duration(Duration::from_millis(250));
    KEPT.handle(pool).record(size);
    OWNED.member(pool).inc();
    LIVE.at(pool).inc();
    LAST.at(pool).set(size as f64);
    BY_ENUM.at(Size::Small).record(size);
    BY_ENUM.handle(Size::Large).record(size);
    LEVEL.set(size as f64);
    STATE.set(Size::Large);
    REFUSED.at(pool).record(size);
    group().record(&GROUPED, size);
    TIMED.start_sampled(NonZeroU32::MIN).discard();
    timer.stop();
}

/// The first recorded allocation is the one that creates the global registry. Later allocations
/// come from short-lived threads, and from the engine as it takes snapshots and expires series.
#[test]
fn every_kind_of_handle_works_in_the_allocator() {
    run_isolated(|| {
        const THREADS: u64 = 2;
        const ALLOCATIONS_PER_THREAD: u64 = 50;
        EVERY_KIND_IS_ENABLED.store(true, Relaxed);
        let registry = Registry::global();
        let clock = ManualClock::at(Duration::ZERO);
        let engine = manual_engine_with_clock(registry, &clock);
        for pool in 0..8 {
            CURRENT_POOL.store(pool, Relaxed);
            std::thread::scope(|scope| {
                for _ in 0..THREADS {
                    scope.spawn(|| allocate(ALLOCATIONS_PER_THREAD as usize));
                }
                for _ in 0..4 {
                    clock.advance(Duration::from_secs(1));
                    engine.refresh();
                }
            });
        }
        EVERY_KIND_IS_ENABLED.store(false, Relaxed);
        let now = engine.refresh();
        for name in ["traced", "times_seconds", "kept", "by_enum", "timed_seconds", "grouped"] {
            let count = now.histogram(name).unwrap().count();
            assert!(count >= 8 * THREADS * ALLOCATIONS_PER_THREAD, "{name} has {count}");
        }
        let in_pool = |pool| {
            now.histogram_with("sizes", &[("pool", pool)])
                .map(|sizes_in_pool| sizes_in_pool.count())
        };
        // Pool "d" was used last, and pool "a" has been idle for three rounds.
        assert!(in_pool("d").unwrap() >= THREADS * ALLOCATIONS_PER_THREAD);
        assert!(in_pool("a").is_err(), "the series has expired");
        assert_eq!(now.histogram("times_seconds").unwrap().mean(), Some(250e6));
        assert_eq!(now.gauge_with("state", &[("state", "large")]), Ok(1.0));
    });
}

static PANICS: Counter = Counter::new("panics_total", "Panics.");
static SIGNALS: Counter = Counter::new("signals_total", "Signals.");
static THREAD_EXITS: Counter = Counter::new("thread_ends_total", "Threads that ended.");

/// Adds its value to `THREAD_EXITS` when its thread exits.
struct CountOnExit(Cell<u64>);

impl Drop for CountOnExit {
    fn drop(&mut self) {
        THREAD_EXITS.add(self.0.get());
    }
}

thread_local! {
    static ON_EXIT: CountOnExit = const { CountOnExit(Cell::new(0)) };
}

#[test]
#[cfg(unix)]
fn recording_works_in_panic_hooks_signal_handlers_and_destructors() {
    run_isolated(|| {
        extern "C" fn handle(_: i32) {
            SIGNALS.inc();
        }
        let handler = handle as extern "C" fn(i32) as libc::sighandler_t;
        // SAFETY: the handler only updates a registered metric.
        unsafe { libc::signal(libc::SIGUSR1, handler) };
        SIGNALS.register().unwrap();
        std::panic::set_hook(Box::new(|_| PANICS.inc()));
        const THREADS: u64 = 8;
        let threads = (0..THREADS).map(|_| {
            std::thread::spawn(|| {
                ON_EXIT.with(|end| end.0.set(2));
                // The handler runs before `raise` returns, and makes this thread's first update.
                // SAFETY: the signal has a handler.
                unsafe { libc::raise(libc::SIGUSR1) };
                panic!("for the hook");
            })
        });
        let threads: Vec<_> = threads.collect();
        assert!(threads.into_iter().all(|thread| thread.join().is_err()));
        drop(std::panic::take_hook());
        let now = test_support::manual_engine(Registry::global()).refresh();
        let counts = ["panics_total", "signals_total", "thread_ends_total"];
        assert_eq!(counts.map(|name| now.counter(name).unwrap()), [THREADS, THREADS, 2 * THREADS]);
    });
}

#[test]
fn an_allocator_can_read_a_counter_and_record_in_a_float_family() {
    run_isolated(|| {
        let registry = Registry::new();
        let metric = |name| registry.metric(name, "Allocations.");
        let floats =
            metric("halves_total").keys(["size"]).family_of::<FloatCounter, Vec<String>>().unwrap();
        let live = metric("live").up_down_counter().unwrap();
        let peak = metric("peak").gauge().unwrap();
        READING_METRICS.set((floats, live, peak)).unwrap();
        let engine = test_support::manual_engine(&registry);
        allocate(5_000);
        let now = engine.refresh();
        // Just over 900 of the allocations have at least 4,096 bytes, and each adds 0.5.
        assert!(now.float_counter_with("halves_total", &[("size", "large")]).unwrap() >= 450.0);
        assert!(now.gauge("peak").unwrap() >= 5_000.0);
    });
}
