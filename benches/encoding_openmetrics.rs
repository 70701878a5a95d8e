//! OpenMetrics and Prometheus text scrapes: counters, histograms of sixteen buckets, and histograms
//! with exemplars. Times include the snapshot.

use bench_workloads::scrape::{ChangedShare, Scrapes, Series};
use criterion::{Criterion, criterion_group, criterion_main};
use std::hint::black_box;
use tachometer::{Encoder, OpenMetricsEncoder, Registry, TextEncoder};

const COUNTERS: usize = 10_000;
const HISTOGRAMS: usize = 1_000;

/// Creates counters, and histograms with the sixteen default bounds for unitless values. With
/// `has_exemplars`, each histogram value is recorded with a trace ID and a span ID.
fn set_up_scrapes(counters: usize, histograms: usize, has_exemplars: bool) -> Scrapes {
    let (registry, mut series) = (Registry::new(), Series::default());
    for i in 0..counters {
        let metric = registry.metric(format!("c{}_total", i / 10), "A counter.");
        series
            .counters
            .push(metric.label("peer", (i % 10).to_string()).counter().expect("a new name"));
    }
    for i in 0..histograms {
        let metric = registry.metric(format!("h{}", i / 10), "A histogram.");
        let histogram = metric.label("peer", (i % 10).to_string()).histogram().expect("a new name");
        for value in (1..1_000u64).map(|i| i * i / 10) {
            if has_exemplars {
                histogram.record_with_exemplar(value, [1; 16], [2; 8])
            } else {
                histogram.record(value)
            }
        }
        series.histograms.push(histogram);
    }
    Scrapes::new(&registry, series)
}

fn measure(c: &mut Criterion, name: &str, mut encoder: impl Encoder, scrapes: &mut Scrapes) {
    let mut body = Vec::new();
    for change in ChangedShare::BOTH {
        c.bench_function(&format!("{name}, {change}"), |b| {
            b.iter_custom(|count| {
                scrapes.time(count, change, |snapshot| {
                    body.clear();
                    encoder.encode(snapshot, black_box(&mut body));
                })
            });
        });
    }
}

fn encoding(c: &mut Criterion) {
    let without_created = || OpenMetricsEncoder::new().created(false);
    let counters = &mut set_up_scrapes(COUNTERS, 0, false);
    measure(c, "OpenMetrics, 10,000 counters", OpenMetricsEncoder::new(), counters);
    measure(c, "OpenMetrics, 10,000 counters, without _created", without_created(), counters);
    measure(c, "Prometheus text, 10,000 counters", TextEncoder::new(), counters);
    let histograms = &mut set_up_scrapes(0, HISTOGRAMS, false);
    measure(c, "OpenMetrics, 1,000 histograms", OpenMetricsEncoder::new(), histograms);
    measure(c, "OpenMetrics, 1,000 histograms, without _created", without_created(), histograms);
    measure(c, "Prometheus text, 1,000 histograms", TextEncoder::new(), histograms);
    let with_exemplars = &mut set_up_scrapes(0, HISTOGRAMS, true);
    measure(
        c,
        "OpenMetrics, 1,000 histograms with exemplars",
        OpenMetricsEncoder::new(),
        with_exemplars,
    );
}

/// Measures the extra cost of recording an exemplar.
fn recording(c: &mut Criterion) {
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

criterion_group!(benches, encoding, recording);
criterion_main!(benches);
