//! Criterion benchmarks of every way to record, for profiling and tracking a change. Performance
//! limits are checked by `tacho bench` instead, which alternates between timing each path
//! and timing its baseline.

use criterion::{BenchmarkId, Criterion, SamplingMode, Throughput};
use criterion::{criterion_group, criterion_main};
use recording_ways::{Threads, WARM_UP_CALLS, Way, ways};
use std::collections::BTreeSet;
use std::time::Duration;
use tachometer_engine::Engine;

/// A tenth of the default, so that even a short measurement includes snapshots.
const INTERVAL: Duration = Duration::from_millis(100);

fn every_way(c: &mut Criterion) {
    for way in ways().expect("valid metrics") {
        measure(c, &way);
    }
}

/// Measures a way beside an aggregator on one thread, on two, and on one per CPU. The time is per
/// call and thread, and the throughput is that of all threads together.
fn measure(c: &mut Criterion, way: &Way) {
    let engine = Engine::builder().registry(&way.registry).interval(INTERVAL);
    let engine = engine.start().expect("the last way's engine has stopped");
    let mut benchmarks = c.benchmark_group(&way.name);
    // Linear sampling starts with samples so short that starting the threads would distort them.
    benchmarks.sampling_mode(SamplingMode::Flat);
    let cpus = std::thread::available_parallelism().map_or(1, usize::from);
    for count in BTreeSet::from([1, 2, cpus]) {
        std::thread::scope(|scope| {
            let mut threads = Threads::spawn(scope, std::slice::from_ref(way), count);
            // The snapshot before the first measured call, unless a filter skips the benchmark.
            let (mut before, mut calls) = (None, 0);
            benchmarks.throughput(Throughput::Elements(count as u64));
            benchmarks.bench_function(BenchmarkId::new("threads", count), |b| {
                before.get_or_insert_with(|| {
                    threads.burst(0, WARM_UP_CALLS);
                    engine.refresh()
                });
                b.iter_custom(|iterations| {
                    calls += count as u64 * iterations;
                    threads.burst(0, iterations).elapsed
                });
            });
            if let Some(before) = before {
                way.check_total(&before, &engine.refresh(), calls).expect("no update is lost");
            }
        });
    }
    benchmarks.finish();
}

/// Measures lower bounds for the cost of a counter update and of a timer.
///
/// A counter update sets a flag, increments a word of memory and clears the flag. A timer reads the
/// time-stamp counter twice, converts the difference to nanoseconds, and increments a word. The
/// benchmarks' names call the flag a "mark" and the word a "cell".
#[cfg(target_arch = "x86_64")]
fn lower_bounds(c: &mut Criterion) {
    use std::hint::black_box;
    use std::sync::atomic::{AtomicU64, Ordering, compiler_fence};
    // SAFETY: every x86-64 processor has the instruction.
    let read_tsc = || unsafe { core::arch::x86_64::_rdtsc() };
    let mut few_cells = [0u64; 64];
    c.bench_function("floor: one cell", |b| b.iter(|| *black_box(&mut few_cells[7]) += 1));
    let mut cells = [0u64; 4096];
    c.bench_function("floor: a mark, a cell, a mark", |b| {
        let flag = AtomicU64::new(0);
        let cell = &mut cells[4095];
        let flag = black_box(&flag);
        b.iter(|| {
            flag.store(1, Ordering::Relaxed);
            compiler_fence(Ordering::SeqCst);
            *black_box(&mut *cell) += 1;
            flag.store(2, Ordering::Release);
        });
    });
    c.bench_function("floor: two time stamps", |b| {
        b.iter(|| {
            let start = read_tsc();
            read_tsc() - start
        });
    });
    c.bench_function("floor: two time stamps, in nanoseconds, to a cell", |b| {
        b.iter(|| {
            let start = read_tsc();
            let ticks = read_tsc().saturating_sub(start);
            // The factor is a typical tick length, 0.41 ns, with 32 fractional bits.
            let ns = (u128::from(ticks) * u128::from(black_box(1_756_000_000u64))) >> 32;
            *black_box(&mut cells[ns as usize & 4095]) += 1;
        });
    });
}

#[cfg(not(target_arch = "x86_64"))]
fn lower_bounds(_: &mut Criterion) {}

criterion_group! {
    name = benches;
    // Short, because there are hundreds of benchmarks. Options on the command line override these.
    config = Criterion::default()
        .warm_up_time(Duration::from_millis(100))
        .measurement_time(Duration::from_millis(300))
        .sample_size(20)
        .nresamples(10_000);
    targets = every_way, lower_bounds
}
criterion_main!(benches);
