//! Reading metrics: taking a snapshot, computing a quantile, and a Prometheus text scrape with its
//! snapshot.

use bench_workloads::scrape::{ChangedShare, Scrapes, Series};
use criterion::{Criterion, criterion_group, criterion_main};
use std::hint::black_box;
use tachometer::{Registry, TextEncoder, Unit};

/// Registers the given numbers of counters and histograms, and starts an engine to scrape them.
fn set_up_scrapes(counters: usize, histograms: usize) -> Scrapes {
    let (registry, mut series) = (Registry::new(), Series::default());
    for i in 0..counters {
        series
            .counters
            .push(registry.counter(&format!("c{i}_total"), "A counter.").expect("a new name"));
    }
    for i in 0..histograms {
        let metric =
            registry.metric(format!("h{i}_seconds"), "A histogram.").unit(Unit::Nanoseconds);
        let histogram = metric.histogram().expect("a new name");
        for i in 1..1_000 {
            histogram.record(i * i);
        }
        series.histograms.push(histogram);
    }
    Scrapes::new(&registry, series)
}

fn snapshots(c: &mut Criterion) {
    let (mut small, mut large) = (set_up_scrapes(100, 100), set_up_scrapes(10_000, 1_000));
    for (contents, scrapes) in [
        ("100 counters and 100 histograms", &mut small),
        ("10,000 counters and 1,000 histograms", &mut large),
    ] {
        for change in ChangedShare::BOTH {
            c.bench_function(&format!("refresh, {contents}, {change}"), |b| {
                b.iter_custom(|count| {
                    scrapes.time(count, change, |snapshot| _ = black_box(snapshot))
                });
            });
        }
    }
    let snapshot = large.engine().refresh();
    let histogram = snapshot.histogram("h0_seconds").expect("registered above");
    c.bench_function("quantile", |b| b.iter(|| black_box(&histogram).quantile(black_box(0.99))));
    c.bench_function("latest snapshot", |b| b.iter(|| large.engine().snapshot()));
}

fn text_scrapes(c: &mut Criterion) {
    let mut scrapes = set_up_scrapes(10_000, 1_000);
    let (mut encoder, mut body) = (TextEncoder::new(), Vec::new());
    for change in ChangedShare::BOTH {
        c.bench_function(&format!("text, 10,000 counters and 1,000 histograms, {change}"), |b| {
            b.iter_custom(|count| {
                scrapes.time(count, change, |snapshot| {
                    body.clear();
                    encoder.encode(snapshot, black_box(&mut body));
                })
            });
        });
    }
}

criterion_group!(benches, snapshots, text_scrapes);
criterion_main!(benches);
