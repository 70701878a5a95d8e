//! The overhead of the adapters: `cargo bench --bench facades`.
//!
//! In the benchmarks' names, "own" is tachometer's native handle, and "kept" is a `metrics` handle
//! that the caller retains. "nothing" is a `metrics` handle that discards updates, so it measures
//! the virtual call alone. "no recorder" is a macro with a no-op recorder, so it measures building
//! the metric's key (its name and labels).

use criterion::{Criterion, criterion_group, criterion_main};
use std::hint::black_box;
use std::sync::Arc;
use tachometer::{Registry, Unit, facade::metrics::Recorder};

struct NoopCounter;

impl metrics::CounterFn for NoopCounter {
    fn increment(&self, value: u64) {
        black_box(value);
    }

    fn absolute(&self, value: u64) {
        black_box(value);
    }
}

fn counters(criterion: &mut Criterion, registry: &Registry) {
    let native = registry.counter("own_total", "The engine's own.").expect("a new name");
    let noop = metrics::Counter::from_arc(Arc::new(NoopCounter));
    let retained = metrics::counter!("kept_total");
    let (method, route) = (String::from("get"), String::from("/users/{id}"));
    let owned_labels = || (black_box(&method).clone(), black_box(&route).clone());
    criterion.bench_function("counter own", |b| b.iter(|| black_box(&native).add(1)));
    criterion.bench_function("counter nothing", |b| b.iter(|| black_box(&noop).increment(1)));
    criterion.bench_function("counter kept", |b| b.iter(|| black_box(&retained).increment(1)));
    criterion.bench_function("counter!", |b| b.iter(|| metrics::counter!("c_total").increment(1)));
    criterion.bench_function("counter! two labels", |b| {
        b.iter(|| metrics::counter!("l_total", "a" => "b", "c" => "d").increment(1));
    });
    criterion.bench_function("counter! two owned labels", |b| {
        b.iter(|| {
            let (method, route) = owned_labels();
            metrics::counter!("d_total", "a" => method, "c" => route).increment(1);
        });
    });
    criterion.bench_function("counter! two owned labels, no recorder", |b| {
        metrics::with_local_recorder(&metrics::NoopRecorder, || {
            b.iter(|| {
                let (method, route) = owned_labels();
                metrics::counter!("d_total", "a" => method, "c" => route).increment(1);
            });
        });
    });
}

fn gauges_and_histograms(criterion: &mut Criterion, registry: &Registry) {
    let native = registry.gauge("own", "The engine's own.").expect("a new name");
    let retained = metrics::gauge!("kept");
    criterion.bench_function("gauge own", |b| b.iter(|| black_box(&native).set(black_box(1.5))));
    criterion.bench_function("gauge kept", |b| b.iter(|| black_box(&retained).set(black_box(1.5))));
    criterion.bench_function("gauge!", |b| b.iter(|| metrics::gauge!("g").set(black_box(1.5))));

    let metric = registry.metric("own_seconds", "The engine's own.").unit(Unit::Nanoseconds);
    let native = metric.histogram().expect("a new name");
    let retained = metrics::histogram!("kept_seconds");
    criterion.bench_function("histogram own", |b| {
        b.iter(|| black_box(&native).record(black_box(1500)));
    });
    criterion.bench_function("histogram kept", |b| {
        b.iter(|| black_box(&retained).record(black_box(1.5e-6)));
    });
    criterion.bench_function("histogram!", |b| {
        b.iter(|| metrics::histogram!("h_seconds").record(black_box(1.5e-6)));
    });
}

fn open_telemetry(criterion: &mut Criterion, registry: &Registry) {
    use opentelemetry::{KeyValue, metrics::MeterProvider as _};
    use tachometer::facade::opentelemetry::MeterProvider;
    let meter = MeterProvider::new(registry).expect("an unused registry").meter("bench");
    let attributes = [KeyValue::new("a", "b"), KeyValue::new("c", "d")];
    let counter = meter.u64_counter("otel").build();
    let bound = counter.bind(&attributes);
    criterion.bench_function("otel counter", |b| b.iter(|| black_box(&counter).add(1, &[])));
    criterion.bench_function("otel counter two attributes", |b| {
        b.iter(|| black_box(&counter).add(1, black_box(&attributes)));
    });
    criterion.bench_function("otel counter bound", |b| b.iter(|| black_box(&bound).add(1)));
    let histogram = meter.f64_histogram("otel_duration").with_unit("s").build();
    let bound = histogram.bind(&attributes);
    criterion.bench_function("otel histogram two attributes", |b| {
        b.iter(|| black_box(&histogram).record(black_box(1.5e-6), black_box(&attributes)));
    });
    criterion.bench_function("otel histogram bound", |b| {
        b.iter(|| black_box(&bound).record(black_box(1.5e-6)));
    });
}

fn adapters(criterion: &mut Criterion) {
    let registry = Registry::new();
    Recorder::new(&registry)
        .expect("an unused registry")
        .install()
        .expect("no other recorder is installed");
    counters(criterion, &registry);
    gauges_and_histograms(criterion, &registry);
    open_telemetry(criterion, &registry);
}

criterion_group!(benches, adapters);
criterion_main!(benches);
