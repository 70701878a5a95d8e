//! The cost of the history: memory, appending a snapshot, and reading windows.
//!
//! `cargo bench --bench history --features history` first prints the tables for memory, appending
//! and reopening. Each row of the memory table is measured in a fresh process.
//!
//! The history has a fine tier for recent snapshots, and a coarse (long-term) tier that keeps one
//! snapshot per 15 s. Memory is measured with snapshots 15 s apart, so the coarse tier keeps them
//! all. A tier stores each snapshot as a row, and compresses its rows in blocks of 240.

use bench_workloads::fresh;
use criterion::Criterion;
use std::hint::black_box;
use std::path::Path;
use std::time::Duration;
use tachometer::{Engine, Gauge, Histogram, History, ManualClock, Registry, Unit};

/// A random number generator that gives the same sequence in every run.
struct Random(u64);

impl Random {
    /// Returns a uniform number from 0 to 1, using xorshift64*.
    fn next(&mut self) -> f64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0.wrapping_mul(0x2545_f491_4f6c_dd1d) >> 11) as f64 / (1u64 << 53) as f64
    }

    /// Returns an approximately standard normal number.
    fn normal(&mut self) -> f64 {
        (0..12).map(|_| self.next()).sum::<f64>() - 6.0
    }

    /// Returns a lognormal latency around 400 µs, in nanoseconds.
    fn latency(&mut self) -> u64 {
        (400_000.0 * (0.5 * self.normal()).exp()) as u64
    }
}

struct Fixture {
    registry: Registry,
    clock: ManualClock,
    engine: Engine,
    history: History,
}

/// Starts an engine and a history. `own_metrics` enables tachometer's metrics about itself. With a
/// `directory`, the history is also written to disk.
fn fixture_with(own_metrics: bool, directory: Option<&Path>) -> Fixture {
    let registry = Registry::new();
    // This time is a multiple of 15 s, the step of the coarse tier.
    let clock = ManualClock::at(Duration::from_secs(1_700_000_010));
    let builder = Engine::builder().registry(&registry).manual(&clock).own_metrics(own_metrics);
    let engine = builder.start().expect("the registry has no other engine");
    let builder = History::builder().max_bytes(4 << 30).disk_bytes(16 << 30);
    let builder = match directory {
        Some(directory) => builder.directory(directory),
        None => builder,
    };
    let history = builder.start(&engine).expect("default settings");
    Fixture { registry, clock, engine, history }
}

fn fixture() -> Fixture {
    fixture_with(false, None)
}

impl Fixture {
    /// Advances the clock by `duration`, and takes a snapshot.
    fn step(&self, duration: Duration) {
        self.clock.advance(duration);
        self.engine.refresh();
    }

    /// Takes a day of snapshots: 5,760 of them, 15 s apart. Calls `update` with the number of each
    /// snapshot before taking it. Returns the peak memory during the last 480 snapshots, in which
    /// two blocks of 240 rows grow and are compressed.
    fn run_day(&self, mut update: impl FnMut(u64)) -> MemoryUse {
        let initial_bytes = self.history.bytes();
        let mut peak = MemoryUse { history: 0, resident: 0 };
        for step in 0..5_760 {
            update(step);
            self.step(Duration::from_secs(15));
            if step >= 5_760 - 480 {
                peak.history = peak.history.max(self.history.bytes() - initial_bytes);
                peak.resident = peak.resident.max(fresh::resident_bytes());
            }
        }
        peak
    }
}

struct MemoryUse {
    /// The bytes that the history accounts for, without allocator overhead.
    history: usize,
    /// The resident bytes of the whole process.
    resident: u64,
}

const SERIES: usize = 20;

/// Measures the memory of `SERIES` counters. `increment` returns a counter's increase in one step.
fn counters(random: &mut Random, mut increment: impl FnMut(&mut Random) -> f64) -> MemoryUse {
    let fixture = fixture();
    let counter = |at: usize| {
        fixture.registry.metric("work_total", "Work.").label("at", at.to_string()).counter()
    };
    let counters: Vec<_> = (0..SERIES).map(|at| counter(at).expect("a counter")).collect();
    fixture.run_day(|_| {
        for counter in &counters {
            counter.add(increment(random) as u64);
        }
    })
}

/// Measures the memory of `SERIES` gauges. `next` maps a gauge's value to its next value.
fn gauges(random: &mut Random, mut next: impl FnMut(&mut Random, f64) -> f64) -> MemoryUse {
    let fixture = fixture();
    let gauge =
        |at: usize| fixture.registry.metric("level", "Level.").label("at", at.to_string()).gauge();
    let gauges: Vec<Gauge> = (0..SERIES).map(|at| gauge(at).expect("a gauge")).collect();
    let mut levels = [40.0; SERIES];
    fixture.run_day(|_| {
        for (series, level) in gauges.iter().zip(&mut levels) {
            *level = next(random, *level);
            series.set(*level);
        }
    })
}

/// Measures the memory of `series` histograms that each record `values` values per step. The total
/// includes one shared compression buffer, so more series give a more accurate cost per series.
fn histograms(series: usize, values: usize, random: &mut Random) -> MemoryUse {
    let fixture = fixture();
    let histogram = |at: usize| {
        let metric = fixture.registry.metric("wait_seconds", "Wait.").unit(Unit::Nanoseconds);
        metric.label("at", at.to_string()).histogram()
    };
    let histograms: Vec<Histogram> =
        (0..series).map(|at| histogram(at).expect("a histogram")).collect();
    fixture.run_day(|_| {
        for series in &histograms {
            for _ in 0..values {
                series.record(random.latency());
            }
        }
    })
}

/// Measures the memory of a small program's metrics: eight counters and seven gauges.
fn small_program(random: &mut Random) -> MemoryUse {
    let fixture = fixture();
    let counter =
        |at| fixture.registry.counter(&format!("work{at}_total"), "Work.").expect("a counter");
    let gauge = |at| fixture.registry.gauge(&format!("level{at}"), "Level.").expect("a gauge");
    let counters: Vec<_> = (0..8).map(counter).collect();
    let gauges: Vec<_> = (0..7).map(gauge).collect();
    fixture.run_day(|_| {
        for series in counters.iter() {
            series.add((1_000.0 + 32.0 * random.normal()) as u64);
        }
        for series in gauges.iter() {
            series.set((4_000.0 + 500.0 * random.normal()).round() / 100.0);
        }
    })
}

/// A row of the memory table: its name, and the function that measures it. Each row measures 20
/// series unless its name gives another number.
type MemoryRow = (&'static str, fn(&mut Random) -> MemoryUse);

const MEMORY_ROWS: [MemoryRow; 19] = [
    ("counters, 1,000 ± 32 per step", |r| counters(r, |r| 1_000.0 + 32.0 * r.normal())),
    ("counters, 15,000 ± 122 per step", |r| counters(r, |r| 15_000.0 + 122.0 * r.normal())),
    ("counters, 15,000 per step, exponential", |r| {
        counters(r, |r| -15_000.0 * r.next().max(1e-9).ln())
    }),
    ("counters of nanoseconds, 6 s ± 0.5 s per step", |r| counters(r, |r| 6e9 + 5e8 * r.normal())),
    ("constant counters", |r| counters(r, |_| 0.0)),
    ("gauges, 40 ± 5 with two decimals", |r| {
        gauges(r, |r, _| ((40.0 + 5.0 * r.normal()) * 100.0).round() / 100.0)
    }),
    ("gauges, integers, random walk of ± 1,000", |r| {
        gauges(r, |r, last| last + (1_000.0 * r.normal()).round())
    }),
    ("gauges, bytes, random walk of ± 100 pages", |r| {
        gauges(r, |r, last| last.floor() + (100.0 * r.normal()).round() * 4096.0)
    }),
    ("gauges, 53 random bits", |r| gauges(r, |r, _| 40.0 + 5.0 * r.normal())),
    ("constant gauges", |r| gauges(r, |_, last| last)),
    ("histograms, no values", |r| histograms(SERIES, 0, r)),
    ("histograms, 1 value per step", |r| histograms(SERIES, 1, r)),
    ("histograms, 5 values per step", |r| histograms(SERIES, 5, r)),
    ("histograms, 10 values per step", |r| histograms(SERIES, 10, r)),
    ("histograms, 25 values per step", |r| histograms(SERIES, 25, r)),
    ("histograms, 100 values per step", |r| histograms(SERIES, 100, r)),
    ("histograms, 1,000 values per step", |r| histograms(SERIES, 1_000, r)),
    ("1,000 histograms, 10 values per step", |r| histograms(1_000, 10, r)),
    ("15 series: 8 counters, 7 gauges", small_program),
];

fn print_memory_table() {
    println!(
        "peak bytes after a day of generations 15 s apart, for {SERIES} series unless stated:"
    );
    println!("{:<48} {:>14} {:>28}", "", "History::bytes", "resident, with the engine");
    for (name, _) in MEMORY_ROWS {
        fresh::run(name).expect("the row is measured");
    }
}

fn print_memory_row(name: &str) {
    let (_, measure) = MEMORY_ROWS.iter().find(|row| row.0 == name).expect("a row of the table");
    let before = fresh::resident_bytes();
    let MemoryUse { history, resident } = measure(&mut Random(88_172_645_463_325_252));
    println!("{name:<48} {history:>14} {:>28}", resident.saturating_sub(before));
}

/// A process with 5,000 counters, 5,000 gauges and 1,000 histograms, all of which change between
/// snapshots.
struct BusyProcess {
    fixture: Fixture,
    counters: Vec<tachometer::Counter>,
    gauges: Vec<Gauge>,
    histograms: Vec<Histogram>,
    random: Random,
}

impl BusyProcess {
    fn new(directory: Option<&Path>) -> Self {
        let fixture = fixture_with(true, directory);
        let label = |at: usize| at.to_string();
        let counter =
            |at| fixture.registry.metric("work_total", "Work.").label("at", label(at)).counter();
        let gauge = |at| fixture.registry.metric("level", "Level.").label("at", label(at)).gauge();
        let metric = || fixture.registry.metric("wait_seconds", "Wait.").unit(Unit::Nanoseconds);
        let histogram = |at| metric().label("at", label(at)).histogram();
        let counters = (0..5_000).map(|at| counter(at).expect("a counter")).collect();
        let gauges = (0..5_000).map(|at| gauge(at).expect("a gauge")).collect();
        let histograms = (0..1_000).map(|at| histogram(at).expect("a histogram")).collect();
        BusyProcess { fixture, counters, gauges, histograms, random: Random(7) }
    }

    fn record(&mut self) {
        let random = &mut self.random;
        for series in self.counters.iter() {
            series.add((1_000.0 + 100.0 * random.next()) as u64);
        }
        for series in self.gauges.iter() {
            series.set((1_000.0 * random.next()).round() / 10.0);
        }
        for series in &self.histograms {
            for _ in 0..10 {
                series.record(random.latency());
            }
        }
    }

    fn take_snapshots(&mut self, count: usize) {
        for _ in 0..count {
            self.record();
            self.fixture.step(Duration::from_secs(1));
        }
    }

    /// Takes `count` snapshots, `interval_s` apart. Returns each append's duration, from the
    /// history's own metrics, and the kind of work it did.
    fn time_appends(&mut self, count: u64, interval_s: u64) -> Vec<(Duration, AppendKind)> {
        let (mut appends, mut previous_sum_ns) = (Vec::new(), 0);
        for index in 0..=count {
            self.record();
            self.fixture.step(Duration::from_secs(interval_s));
            if index % 100 == 0 {
                // Let the disk catch up, because snapshots come much faster here than in real time.
                self.fixture
                    .history
                    .flush(Duration::from_secs(600))
                    .expect("the disk has free space");
            }
            let snapshot = self.fixture.engine.snapshot();
            let append =
                snapshot.histogram("tachometer_history_append_seconds").expect("own metrics");
            // Each snapshot contains the duration of the previous append.
            let elapsed = Duration::from_nanos((append.sum() - previous_sum_ns) as u64);
            previous_sum_ns = append.sum();
            let previous = index.saturating_sub(1);
            let coarse_steps = |snapshots: u64| snapshots * interval_s / 15;
            let adds_coarse_row = coarse_steps(previous + 1) > coarse_steps(previous);
            let closes_block = previous % 240 == 239;
            let kind = match (adds_coarse_row, closes_block) {
                (_, true) => AppendKind::Closed,
                (true, _) => AppendKind::Coarse,
                _ => AppendKind::Plain,
            };
            if index > 1 {
                appends.push((elapsed, kind));
            }
        }
        appends
    }
}

/// The work that an append does in addition to adding a row to the fine tier.
#[derive(Clone, Copy, Debug, PartialEq)]
enum AppendKind {
    /// Nothing else.
    Plain,
    /// It also adds a row to the coarse tier.
    Coarse,
    /// It also closes a block of 240 rows and compresses it.
    Closed,
}

/// Prints the append times, including those that add a coarse row or close and compress a block.
fn print_append_times(directory: Option<&Path>) {
    let disk = if directory.is_some() { ", on disk too" } else { "" };
    println!(
        "append of a generation of 10,000 scalars and 1,000 histograms, all of them changed{disk}:"
    );
    // A coarse block closes after an hour. With snapshots 15 s apart, the blocks of both tiers
    // close in the same append.
    for (count, interval_s) in [(4_000, 1), (1_000, 15)] {
        let mut appends = BusyProcess::new(directory).time_appends(count, interval_s);
        appends.sort_by_key(|append| append.0);
        let all = |_: &&(Duration, AppendKind)| true;
        print_appends(interval_s, "All", appends.iter().filter(all));
        for kind in [AppendKind::Plain, AppendKind::Coarse, AppendKind::Closed] {
            let of_kind = appends.iter().filter(|append| append.1 == kind);
            print_appends(interval_s, &format!("{kind:?}"), of_kind);
        }
    }
}

/// Prints the quantiles of append times, which must be sorted.
fn print_appends<'a>(
    interval_s: u64,
    kind: &str,
    times: impl Iterator<Item = &'a (Duration, AppendKind)>,
) {
    let times: Vec<Duration> = times.map(|append| append.0).collect();
    let time_at = |quantile: f64| {
        let index = (quantile * times.len().saturating_sub(1) as f64) as usize;
        times.get(index).copied().unwrap_or_default()
    };
    let [p50, p90, p99, max] = [0.5, 0.9, 0.99, 1.0].map(time_at);
    println!(
        "{interval_s:>2} s apart, {kind:<7} {:>5}: p50 {p50:?}, p90 {p90:?}, p99 {p99:?}, max {max:?}",
        times.len()
    );
}

/// Times reopening a day of history: 1,000 counters, 1,000 gauges and 100 histograms that all
/// change in each of 5,760 snapshots, 15 s apart.
fn print_reopen_time(directory: &Path) {
    let fixture = fixture_with(false, Some(directory));
    let label = |at: usize| at.to_string();
    let counter =
        |at| fixture.registry.metric("work_total", "Work.").label("at", label(at)).counter();
    let gauge = |at| fixture.registry.metric("level", "Level.").label("at", label(at)).gauge();
    let metric = || fixture.registry.metric("wait_seconds", "Wait.").unit(Unit::Nanoseconds);
    let histogram = |at| metric().label("at", label(at)).histogram();
    let counters: Vec<_> = (0..1_000).map(|at| counter(at).expect("a counter")).collect();
    let gauges: Vec<_> = (0..1_000).map(|at| gauge(at).expect("a gauge")).collect();
    let histograms: Vec<_> = (0..100).map(|at| histogram(at).expect("a histogram")).collect();
    let mut random = Random(23);
    fixture.run_day(|step| {
        for series in counters.iter() {
            series.add((1_000.0 + 32.0 * random.normal()) as u64);
        }
        for series in gauges.iter() {
            series.set((4_000.0 + 500.0 * random.normal()).round() / 100.0);
        }
        for series in &histograms {
            for _ in 0..10 {
                series.record(random.latency());
            }
        }
        if step % 100 == 0 {
            fixture.history.flush(Duration::from_secs(600)).expect("the disk has free space");
        }
    });
    fixture.history.sync(Duration::from_secs(600)).expect("the disk has free space");
    let disk = fixture.history.persistence().expect("the history has a directory");
    drop(fixture);
    let reopened = fixture_with(false, Some(directory))
        .history
        .persistence()
        .expect("the history has a directory");
    println!(
        "opening a day of 2,000 scalars and 100 histograms, all of them changed each 15 s: {:?}, {} rows, {} bytes in \
         {} segments",
        reopened.replay_time, reopened.replayed_rows, disk.bytes, disk.segments
    );
}

/// Calls `run` with a temporary directory, and removes it afterwards.
fn with_temp_directory(run: impl FnOnce(&Path)) {
    let path = std::env::temp_dir().join(format!("tachometer-bench-{}", std::process::id()));
    run(&path);
    std::fs::remove_dir_all(&path).expect("the directory can be removed");
}

fn reading(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("history/reading");
    let mut busy = BusyProcess::new(None);
    busy.take_snapshots(900);
    let history = &busy.fixture.history;
    let five_minutes = Duration::from_secs(300);
    let labels = &[("at", "17")];
    group.bench_function("p99 of one histogram over 5 min, generations of 1 s", |bencher| {
        bencher.iter(|| {
            history.window("wait_seconds", labels, black_box(five_minutes))?.quantile(0.99)
        });
    });
    drop(busy);
    let many_counters = fixture();
    let counter = |at: usize| {
        many_counters.registry.metric("work_total", "Work.").label("at", at.to_string()).counter()
    };
    let counters: Vec<_> = (0..1_000).map(|at| counter(at).expect("a counter")).collect();
    let mut random = Random(13);
    for _ in 0..900 {
        for series in counters.iter() {
            series.add((1_000.0 + 100.0 * random.next()) as u64);
        }
        many_counters.step(Duration::from_secs(1));
    }
    group.bench_function("rate of 1,000 series over 5 min, generations of 1 s", |bencher| {
        let rates = || -> Result<Vec<f64>, tachometer::Error> {
            let window =
                many_counters.history.window("work_total", &[], black_box(five_minutes))?;
            let seconds = window.span().as_secs_f64();
            window.series().map(|series| Ok(series.increase()? as f64 / seconds)).collect()
        };
        bencher.iter(rates);
    });
    let day = fixture();
    let wait = day
        .registry
        .metric("wait_seconds", "Wait.")
        .unit(Unit::Nanoseconds)
        .histogram()
        .expect("a histogram");
    day.run_day(|_| {
        for _ in 0..1_000 {
            wait.record(random.latency());
        }
    });
    group.bench_function("p99 of one histogram over 24 h, 1,000 values in each 15 s", |bencher| {
        let span = Duration::from_secs(86_000);
        bencher.iter(|| day.history.window("wait_seconds", &[], black_box(span))?.quantile(0.99));
    });
    // Add two hours, so that a window of 24 h starts in a typical block rather than the first one.
    // The benchmark then starts the window at each of that block's rows in turn.
    for _ in 0..480 {
        for _ in 0..1_000 {
            wait.record(random.latency());
        }
        day.step(Duration::from_secs(15));
    }
    let name =
        "p99 of one histogram over 23 to 24 h, 1,000 values in each 15 s, from each row of a block";
    group.bench_function(name, |bencher| {
        let mut row = 0;
        bencher.iter(|| {
            // 7 and 240 are coprime, so this visits every row.
            row = (row + 7) % 240;
            let span = Duration::from_secs(86_400 - 15 * row);
            day.history.window("wait_seconds", &[], black_box(span))?.quantile(0.99)
        });
    });
    group.finish();
}

fn main() {
    if let Some(name) = fresh::case() {
        return print_memory_row(&name);
    }
    let mut criterion = Criterion::default().configure_from_args();
    // An argument selects one table (`print_memory_table`, `append`, or its parts `append-memory`,
    // `append-disk` and `reopen`), or is a criterion filter.
    let arguments: Vec<String> =
        std::env::args().skip(1).filter(|argument| !argument.starts_with('-')).collect();
    let is_selected =
        |part: &str| arguments.is_empty() || arguments.iter().any(|argument| argument == part);
    if is_selected("memory") {
        print_memory_table();
    }
    if is_selected("append") || arguments.iter().any(|argument| argument == "append-memory") {
        print_append_times(None);
    }
    if is_selected("append") || arguments.iter().any(|argument| argument == "append-disk") {
        with_temp_directory(|path| print_append_times(Some(path)));
    }
    if is_selected("append") || arguments.iter().any(|argument| argument == "reopen") {
        with_temp_directory(print_reopen_time);
    }
    let tables = ["memory", "append", "append-memory", "append-disk", "reopen"];
    if arguments.iter().any(|argument| tables.contains(&argument.as_str())) {
        return;
    }
    reading(&mut criterion);
    criterion.final_summary();
}
