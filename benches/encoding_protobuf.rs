//! Protobuf scrapes and remote write requests for 10,000 counters and for 1,000 histograms. Times
//! include the snapshot.
//!
//! Each histogram starts with 10,000 lognormal latencies.

use bench_workloads::scrape::{ChangedShare, Scrapes, Series};
use criterion::{Criterion, criterion_group, criterion_main};
use std::hint::black_box;
use tachometer::{
    Encoder as _, ProtobufEncoder, Registry, RemoteWriteEncoder, RemoteWriteVersion, Unit,
};

/// Registers the given numbers of counters and histograms, and starts an engine to scrape them.
fn set_up_scrapes(counters: usize, histograms: usize) -> Scrapes {
    let registry = Registry::new();
    let mut series = Series::default();
    for i in 0..counters {
        let metric = registry.metric("requests_total", "Requests.").label("peer", i.to_string());
        let counter = metric.counter().expect("a new name");
        counter.add(i as u64);
        series.counters.push(counter);
    }
    let mut random = 0x9E37_79B9_7F4A_7C15_u64;
    for i in 0..histograms {
        let metric = registry.metric("latency_seconds", "Latency.").unit(Unit::Nanoseconds);
        let histogram = metric.label("peer", i.to_string()).histogram().expect("a new name");
        for _ in 0..10_000 {
            // The sum of twelve uniform numbers (from xorshift), minus six, is approximately
            // standard normal. The latencies have a median of 200 µs and a sigma of 0.5.
            let uniform_sum: f64 = (0..12)
                .map(|_| {
                    random ^= random << 13;
                    random ^= random >> 7;
                    random ^= random << 17;
                    random as f64 / u64::MAX as f64
                })
                .sum();
            histogram.record((200_000.0 * ((uniform_sum - 6.0) * 0.5).exp()) as u64);
        }
        series.histograms.push(histogram);
    }
    Scrapes::new(&registry, series)
}

fn encoding(c: &mut Criterion) {
    for (contents, counters, histograms) in
        [("10,000 counters", 10_000, 0), ("1,000 histograms", 0, 1_000)]
    {
        let mut scrapes = set_up_scrapes(counters, histograms);
        for change in ChangedShare::BOTH {
            let (mut encoder, mut body) = (ProtobufEncoder::new(), Vec::new());
            c.bench_function(&format!("protobuf, {contents}, {change}"), |b| {
                b.iter_custom(|count| {
                    scrapes.time(count, change, |snapshot| {
                        body.clear();
                        encoder.encode(snapshot, black_box(&mut body));
                    })
                });
            });
            for version in [RemoteWriteVersion::V1, RemoteWriteVersion::V2] {
                let mut encoder = RemoteWriteEncoder::new(version);
                c.bench_function(&format!("remote write {version:?}, {contents}, {change}"), |b| {
                    b.iter_custom(|count| {
                        scrapes.time(count, change, |snapshot| {
                            encoder.encode_messages(snapshot, |message| _ = black_box(message));
                        })
                    });
                });
                let name = format!("remote write {version:?} with snappy, {contents}, {change}");
                c.bench_function(&name, |b| {
                    b.iter_custom(|count| {
                        scrapes.time(count, change, |snapshot| {
                            black_box(encoder.encode(snapshot).map(<[u8]>::len).sum::<usize>());
                        })
                    });
                });
            }
        }
    }
}

criterion_group!(benches, encoding);
criterion_main!(benches);
