//! The cost of the history: memory, appending a snapshot, and reading windows.
//!
//! `cargo bench --bench history` first prints the tables for memory, appending
//! and reopening. Each row of the memory table is measured in a fresh process.
//! `-- restart [DAYS]` prints the time from a restart until rules fire, and runs only on request.
//!
//! The history has a fine tier for recent snapshots, and a coarse (long-term) tier that keeps one
//! snapshot per 15 s. Memory is measured with snapshots 15 s apart, so the coarse tier keeps them
//! all. A tier stores each snapshot as a row, and compresses its rows in blocks of 240.

mod append;
mod fixture;
mod memory;
mod restart;

use append::{BusyProcess, print_append_times, print_reopen_time};
use bench_workloads::fresh;
use criterion::Criterion;
use fixture::{Random, fixture};
use memory::{print_memory_row, print_memory_table};
use std::hint::black_box;
use std::path::Path;
use std::time::Duration;
use tachometer::Unit;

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
    let counter = |index: usize| {
        many_counters
            .registry
            .metric("work_total", "Work.")
            .label("at", index.to_string())
            .counter()
    };
    let counters: Vec<_> = (0..1_000).map(|index| counter(index).expect("a counter")).collect();
    let mut random = Random(13);
    for _ in 0..900 {
        for series in &counters {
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
    // An argument selects one table (`memory`, `append`, or its parts `append-memory`,
    // `append-disk` and `reopen`), or is a criterion filter.
    let arguments: Vec<String> =
        std::env::args().skip(1).filter(|argument| !argument.starts_with('-')).collect();
    if arguments.first().is_some_and(|argument| argument == "restart") {
        let days = arguments.get(1).map_or(30, |days| days.parse().expect("a number of days"));
        return with_temp_directory(|path| restart::print_restart_times(path, days));
    }
    let mut criterion = Criterion::default().configure_from_args();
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
