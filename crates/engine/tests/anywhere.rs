//! Recording works wherever the host's code runs: in its allocator, in a panic's hook, in a thread-local's destructor, in a
//! signal's handler.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::num::NonZeroU32;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tachometer::{
    Counter, EnumFamily, Family, FloatCounter, FloatFamily, Gauge, Histogram, ManualClock,
    Precision, Registry, StateSet, Unit, UpDownCounter, group,
};
use test_support::{by_hand_with, own_process};

tachometer::labels! {
    /// By size.
    enum Size("size") { Small = "small", Large = "large" }
}

static CALLS: Counter = Counter::new("alloc_calls_total", "Allocations.");
static SIZES: Histogram = Histogram::new("alloc_bytes", "Sizes.").unit(Unit::Bytes);
static BY_SIZE: EnumFamily<Counter, Size> = EnumFamily::new("alloc_by_size_total", "By size.");
static BY_TEXT: Family<Counter, 1> = Family::new("alloc_by_text_total", "By text.", ["text"]);

static IS_ON: AtomicBool = AtomicBool::new(false);
static MADE: AtomicU64 = AtomicU64::new(0);
static READING: OnceLock<(FloatFamily<FloatCounter>, UpDownCounter, Gauge)> = OnceLock::new();

/// An allocator that counts what it gives.
struct Counting;

// SAFETY: the system's allocator does it all.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if IS_ON.load(Relaxed) {
            MADE.fetch_add(1, Relaxed);
            CALLS.inc();
            SIZES.record(layout.size() as u64);
            BY_SIZE.at(if layout.size() < 1024 { Size::Small } else { Size::Large }).inc();
            BY_TEXT.at(["any"]).inc();
        }
        if let Some((floats, live, peak)) = READING.get() {
            floats.at(&[if layout.size() < 4_096 { "small" } else { "large" }]).add(0.5);
            live.inc();
            peak.set(live.value() as f64);
        }
        if let Some(summary) = SUMMARY.get() {
            summary.record(layout.size() as f64);
        }
        if EVERY_KIND_IS_ON.load(Relaxed) {
            record_in_every_kind(layout.size() as u64);
        }
        // SAFETY: by the caller's word.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, at: *mut u8, layout: Layout) {
        // SAFETY: by the caller's word.
        unsafe { System.dealloc(at, layout) }
    }
}

#[global_allocator]
static GLOBAL: Counting = Counting;

fn allocate(times: usize) {
    (0..times).for_each(|size| drop(std::hint::black_box(vec![0_u8; size + 1])));
}

/// From the very first record on, and on each further thread; but for what the engine allocates as it registers the metrics, every
/// allocation counts.
#[test]
fn the_hosts_allocator() {
    own_process(|| {
        IS_ON.store(true, Relaxed);
        allocate(100);
        std::thread::spawn(|| allocate(100)).join().unwrap();
        let engine = test_support::by_hand(Registry::global());
        // Nobody allocates while both are read, but for the test's own harness: one or two.
        let counts = || {
            IS_ON.store(false, Relaxed);
            let now = engine.refresh();
            let by = |name| now.counter(name).unwrap();
            let sizes = now.histogram("alloc_bytes").unwrap().count();
            let names = ["alloc_calls_total", "alloc_by_size_total", "alloc_by_text_total"];
            let all = [by(names[0]), by(names[1]), by(names[2]), sizes, MADE.load(Relaxed)];
            IS_ON.store(true, Relaxed);
            all
        };
        let before = counts();
        assert!(before.iter().all(|count| (200..=before[4]).contains(count)), "{before:?}");
        let threads: Vec<_> = (0..4).map(|_| std::thread::spawn(|| allocate(1_000))).collect();
        threads.into_iter().for_each(|thread| thread.join().unwrap());
        let after = counts();
        let more: [u64; 5] = std::array::from_fn(|at| after[at] - before[at]);
        assert!(
            more[4] >= 4_000 && more.iter().all(|count| count.abs_diff(more[4]) <= 2),
            "{more:?}"
        );
        IS_ON.store(false, Relaxed);
    });
}

static SUMMARY: OnceLock<tachometer::Summary> = OnceLock::new();

#[test]
fn a_summary_works_in_the_allocator() {
    own_process(|| {
        let (registry, settings) = (Registry::new(), tachometer::SummarySettings::new());
        let engine = by_hand_with(&registry, &ManualClock::at(Duration::ZERO));
        SUMMARY.set(registry.summary("size", "Sizes.", settings).unwrap()).unwrap();
        allocate(100);
        assert!(engine.refresh().counter("size_count").unwrap() >= 100);
    });
}

static EVERY_KIND_IS_ON: AtomicBool = AtomicBool::new(false);
static NEXT_POOL: AtomicU64 = AtomicU64::new(0);

/// Records one allocation through every kind of handle, in series that come and go.
fn record_in_every_kind(size: u64) {
    const POOLS: [&str; 4] = ["a", "b", "c", "d"];
    const IDLE: Duration = Duration::from_secs(1);
    static SIZES: Family<Histogram, 1> = Family::new("sizes", "H.", ["pool"]).expire_after(IDLE);
    static TRACED: Family<Histogram, 1> = Family::new("traced", "H.", ["pool"]);
    static TIMES: Family<Histogram, 1> = Family::new("times_seconds", "H.", ["pool"]);
    static KEPT: Family<Histogram, 1> = Family::new("kept", "H.", ["pool"]);
    static OWNED: Family<Counter, 1> = Family::new("owned_total", "H.", ["pool"]);
    static LIVE: Family<UpDownCounter, 1> = Family::new("live", "H.", ["pool"]);
    static LAST: Family<Gauge, 1> = Family::new("last", "H.", ["pool"]);
    static BY_ENUM: EnumFamily<Histogram, Size> = EnumFamily::new("by_enum", "H.");
    static TIMED: Histogram = Histogram::new("timed_seconds", "H.").precision(Precision::One);
    static GROUPED: Histogram = Histogram::new("grouped", "H.");
    static LEVEL: Gauge = Gauge::new("level", "H.");
    static STATE: StateSet<Size> = StateSet::new("state", "H.");
    static REFUSED: Family<Histogram, 1> = Family::new("not a name", "H.", ["pool"]);

    let pool = [POOLS[NEXT_POOL.load(Relaxed) as usize % POOLS.len()]];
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

/// The first allocation is that of the global registry itself. Later ones come from threads that start and end, and from the engine as
/// it makes snapshots and expires series.
#[test]
fn every_kind_of_handle_works_in_the_allocator() {
    own_process(|| {
        const THREADS: u64 = 2;
        const EACH: u64 = 50;
        EVERY_KIND_IS_ON.store(true, Relaxed);
        let registry = Registry::global();
        let clock = ManualClock::at(Duration::ZERO);
        let engine = by_hand_with(registry, &clock);
        for pool in 0..8 {
            NEXT_POOL.store(pool, Relaxed);
            std::thread::scope(|scope| {
                for _ in 0..THREADS {
                    scope.spawn(|| allocate(EACH as usize));
                }
                for _ in 0..4 {
                    clock.advance(Duration::from_secs(1));
                    engine.refresh();
                }
            });
        }
        EVERY_KIND_IS_ON.store(false, Relaxed);
        let now = engine.refresh();
        for name in ["traced", "times_seconds", "kept", "by_enum", "timed_seconds", "grouped"] {
            let count = now.histogram(name).unwrap().count();
            assert!(count >= 8 * THREADS * EACH, "{name} has {count}");
        }
        let in_pool = |pool| now.histogram_with("sizes", &[("pool", pool)]).map(|it| it.count());
        assert!(in_pool("d").unwrap() >= THREADS * EACH);
        assert!(in_pool("a").is_err(), "it has expired");
        assert_eq!(now.histogram("times_seconds").unwrap().mean(), Some(250e6));
        assert_eq!(now.gauge_with("state", &[("state", "large")]), Ok(1.0));
    });
}

static PANICS: Counter = Counter::new("panics_total", "Panics.");
static SIGNALS: Counter = Counter::new("signals_total", "Signals.");
static ENDS: Counter = Counter::new("thread_ends_total", "Threads that ended.");

/// Counts when its thread ends.
struct End(Cell<u64>);

impl Drop for End {
    fn drop(&mut self) {
        ENDS.add(self.0.get());
    }
}

thread_local! {
    static END: End = const { End(Cell::new(0)) };
}

#[test]
#[cfg(unix)]
fn hooks_handlers_and_destructors() {
    own_process(|| {
        extern "C" fn handle(_: i32) {
            SIGNALS.inc();
        }
        let handler = handle as extern "C" fn(i32) as libc::sighandler_t;
        // SAFETY: all that the handler does is to record in a metric that is registered.
        unsafe { libc::signal(libc::SIGUSR1, handler) };
        SIGNALS.register().unwrap();
        std::panic::set_hook(Box::new(|_| PANICS.inc()));
        const THREADS: u64 = 8;
        let threads = (0..THREADS).map(|_| {
            std::thread::spawn(|| {
                END.with(|end| end.0.set(2));
                // SAFETY: it is handled, on this thread, before the next line. Its first record here.
                unsafe { libc::raise(libc::SIGUSR1) };
                panic!("for the hook");
            })
        });
        let threads: Vec<_> = threads.collect();
        assert!(threads.into_iter().all(|thread| thread.join().is_err()));
        drop(std::panic::take_hook());
        let now = test_support::by_hand(Registry::global()).refresh();
        let counts = ["panics_total", "signals_total", "thread_ends_total"];
        assert_eq!(counts.map(|name| now.counter(name).unwrap()), [THREADS, THREADS, 2 * THREADS]);
    });
}

#[test]
fn an_allocator_can_read_a_counter_and_record_in_a_float_family() {
    own_process(|| {
        let registry = Registry::new();
        let metric = |name| registry.metric(name, "Allocations.");
        let floats = metric("halves_total").float_counter_family(&["size"]).unwrap();
        let (live, peak) = (metric("live").up_down_counter(), metric("peak").gauge());
        READING.set((floats, live.unwrap(), peak.unwrap())).unwrap();
        let engine = test_support::by_hand(&registry);
        allocate(5_000);
        let now = engine.refresh();
        assert!(now.float_counter_with("halves_total", &[("size", "large")]).unwrap() >= 450.0);
        assert!(now.gauge("peak").unwrap() >= 5_000.0);
    });
}
