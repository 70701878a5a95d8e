//! OTLP requests for 10,000 counters and for 1,000 histograms. Times include the snapshot.

use bench_workloads::scrape::{ChangedShare, Scrapes, Series};
use criterion::{Criterion, criterion_group, criterion_main};
use std::hint::black_box;
use std::time::Duration;
use tachometer::{Encoder, Engine, ManualClock, OtlpEncoder, Registry, Temporality, Unit};

/// Registers the given numbers of counters and histograms, and starts an engine to scrape them.
fn set_up_scrapes(counters: usize, histograms: usize) -> Scrapes {
    let registry = Registry::new();
    let counters: Vec<_> = (0..counters)
        .map(|i| registry.counter(&format!("c{i}_total"), "A counter.").expect("a new name"))
        .collect();
    let histograms: Vec<_> = (0..histograms)
        .map(|i| {
            let metric = registry.metric(format!("h{i}_seconds"), "A histogram.");
            metric.unit(Unit::Nanoseconds).histogram().expect("a new name")
        })
        .collect();
    for histogram in &histograms {
        for value in 1..1_000 {
            histogram.record(value * value);
        }
    }
    Scrapes::new(&registry, Series { counters, histograms, ..Series::default() })
}

fn requests(c: &mut Criterion) {
    for (contents, counters, histograms) in
        [("10,000 counters", 10_000, 0), ("1,000 histograms", 0, 1_000)]
    {
        let (mut scrapes, mut body) = (set_up_scrapes(counters, histograms), Vec::new());
        for change in ChangedShare::BOTH {
            for (name, mut encoder) in [
                ("protobuf", OtlpEncoder::protobuf()),
                ("protobuf delta", OtlpEncoder::protobuf().temporality(Temporality::Delta)),
                ("json", OtlpEncoder::json()),
            ] {
                c.bench_function(&format!("otlp {name}, {contents}, {change}"), |b| {
                    b.iter_custom(|count| {
                        scrapes.time(count, change, |snapshot| {
                            body.clear();
                            encoder.encode(snapshot, black_box(&mut body));
                            encoder.commit();
                        })
                    });
                });
            }
        }
    }
}

/// Times the encoding of a histogram with exemplars, without the snapshot. Two snapshots alternate,
/// so the histogram differs from the previous request each time.
fn exemplars(c: &mut Criterion) {
    let registry = Registry::new();
    let metric = registry.metric("wait_seconds", "A histogram.").unit(Unit::Nanoseconds);
    let histogram = metric.histogram().expect("a new name");
    let clock = ManualClock::at(Duration::ZERO);
    let engine = Engine::builder()
        .registry(&registry)
        .manual(&clock)
        .start()
        .expect("the registry has no other engine");
    let snapshots: [_; 2] = std::array::from_fn(|_| {
        for bit in 10..20 {
            histogram.record_with_exemplar(1 << bit, [7; 16], [1; 8]);
        }
        engine.refresh()
    });
    let (mut encoder, mut body, mut index) = (OtlpEncoder::protobuf(), Vec::new(), 0);
    c.bench_function("otlp protobuf, a histogram with 10 exemplars", |b| {
        b.iter(|| {
            index ^= 1;
            body.clear();
            encoder.encode(black_box(&snapshots[index]), &mut body);
        });
    });
}

criterion_group!(benches, requests, exemplars);
criterion_main!(benches);
