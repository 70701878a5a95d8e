//! Criterion benchmarks of the recording paths, for profiling and tracking a change. Performance
//! limits are checked by `tacho bench` instead, which alternates between timing each path
//! and timing its baseline.

mod aggregator;

use criterion::{Criterion, criterion_group, criterion_main};
use std::hint::black_box;
use std::num::NonZeroU32;
use std::sync::atomic::{AtomicU64, Ordering, compiler_fence};
use std::time::Duration;
use tachometer_engine::{
    Counter, EnumFamily, Family, Gauge, Histogram, LabelSet, Operations, Registry, StageTimer,
    Stages, Stamp, TypedFamily, Unit, UpDownCounter, group, labels,
};

labels! { enum Outcome("outcome") { Ok = "ok", Failed = "failed" } }
labels! { enum Stage("stage") { A = "a", B = "b", C = "c", D = "d" } }

static COUNTER: Counter = Counter::new("counter_total", "A counter.");
static UP_DOWN: UpDownCounter = UpDownCounter::new("up_down", "An up-down counter.");
static GAUGE: Gauge = Gauge::new("gauge", "A gauge.");
static LATENCY: Histogram =
    Histogram::new("latency_seconds", "A histogram.").unit(Unit::Nanoseconds);
static BY_ENUM: EnumFamily<Counter, Outcome> = EnumFamily::new("by_enum_total", "By an enum.");
static BY_NAME: Family<Counter, 2> = Family::new("by_name_total", "By names.", ["peer", "kind"]);
static BY_TYPES: TypedFamily<Counter, (u64, Outcome)> =
    TypedFamily::new("by_types_total", "By an integer and an enum.", ["peer", "outcome"]);

fn handles(c: &mut Criterion) {
    c.bench_function("counter static", |b| b.iter(|| black_box(&COUNTER).inc()));
    let registry = Registry::new();
    let owned = registry.counter("owned_total", "A counter.").expect("a fresh registry");
    c.bench_function("counter owned", |b| b.iter(|| black_box(&owned).inc()));
    c.bench_function("up-down counter", |b| b.iter(|| black_box(&UP_DOWN).dec()));
    c.bench_function("gauge set", |b| b.iter(|| black_box(&GAUGE).set(black_box(7.0))));
    let mut value = 0u64;
    c.bench_function("histogram", |b| {
        b.iter(|| {
            // A linear congruential generator. Its top 18 bits are the recorded value.
            value = value.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            black_box(&LATENCY).record(value >> 46);
        });
    });
}

fn timers(c: &mut Criterion) {
    c.bench_function("timer", |b| b.iter(|| black_box(&LATENCY).start().stop()));
    let writes = Operations::with_capacity(64);
    c.bench_function("operation in progress", |b| b.iter(|| drop(black_box(&writes).start())));
    c.bench_function("operation in progress, timed", |b| {
        b.iter(|| black_box(&LATENCY).record_duration(black_box(&writes).start().stop()));
    });
    let sampling_period = NonZeroU32::new(64).expect("not zero");
    c.bench_function("timer sampled 1 in 64", |b| {
        b.iter(|| black_box(&LATENCY).start_sampled(sampling_period).stop());
    });
}

/// Times operations with stages. To get the cost of one stage, including its share of `finish`,
/// subtract "five clock reads" from "an operation of four stages" and divide by four.
fn stages(c: &mut Criterion) {
    static BY_STAGE: EnumFamily<Histogram, Stage> =
        EnumFamily::new("stage_seconds", "By stage.").unit(Unit::Nanoseconds);
    let stages = Stages::new(&LATENCY, &BY_STAGE).expect("both are in nanoseconds");
    c.bench_function("stages: a clock read", |b| b.iter(Stamp::now));
    let mut timer = StageTimer::start();
    c.bench_function("stages: the end of a stage", |b| {
        b.iter(|| black_box(&mut timer).end_stage(Stage::B));
    });
    c.bench_function("stages: five clock reads", |b| b.iter(|| [(); 5].map(|()| Stamp::now())));
    c.bench_function("stages: an operation of four stages", |b| {
        b.iter(|| {
            let mut timer = StageTimer::start();
            for stage in [Stage::A, Stage::B, Stage::C, Stage::D] {
                timer.end_stage(stage);
            }
            // 7 is an arbitrary ID for the operation.
            black_box(&stages).finish(timer, 7)
        });
    });
}

fn groups_and_families(c: &mut Criterion) {
    c.bench_function("group of a counter and a histogram", |b| {
        b.iter(|| {
            let group = group();
            group.add(&COUNTER, 1);
            group.record(&LATENCY, black_box(50_000));
        });
    });
    c.bench_function("family by enum", |b| {
        b.iter(|| black_box(&BY_ENUM).at(black_box(Outcome::Failed)).inc());
    });
    c.bench_function("family by two strings", |b| {
        b.iter(|| black_box(&BY_NAME).at(black_box(["peer-2", "append"])).inc());
    });
    let labels = LabelSet::new(["peer-2", "append"]);
    c.bench_function("family by a label set", |b| {
        b.iter(|| black_box(&BY_NAME).at_set(black_box(&labels)).inc());
    });
    c.bench_function("family by an integer and an enum", |b| {
        b.iter(|| black_box(&BY_TYPES).at((black_box(2), black_box(Outcome::Failed))).inc());
    });
}

/// Measures lower bounds for the cost of a counter update and of a timer.
///
/// A counter update sets a flag, increments a word of memory and clears the flag. A timer reads the
/// time-stamp counter twice, converts the difference to nanoseconds, and increments a word. The
/// benchmarks' names call the flag a "mark" and the word a "cell".
#[cfg(target_arch = "x86_64")]
fn lower_bounds(c: &mut Criterion) {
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

/// Measures the extra cost of recording an exemplar.
fn exemplars(c: &mut Criterion) {
    let registry = Registry::new();
    let histogram = registry.histogram("h", "A histogram.").expect("a new name");
    let mut value = 0u64;
    c.bench_function("record", |b| {
        b.iter(|| {
            value = (value + 1) & 1023;
            black_box(&histogram).record(value);
        });
    });
    c.bench_function("record with an exemplar", |b| {
        b.iter(|| {
            value = (value + 1) & 1023;
            black_box(&histogram).record_with_exemplar(value, black_box([1; 16]), [2; 8]);
        });
    });
}

criterion_group! {
    name = benches;
    // Options on the command line override these times.
    config = Criterion::default()
        .warm_up_time(Duration::from_millis(500))
        .measurement_time(Duration::from_secs(2));
    targets = handles, exemplars, timers, stages, groups_and_families, lower_bounds,
        aggregator::beside_an_aggregator
}
criterion_main!(benches);
