//! Each encoder on 10,000 counters and on 1,000 histograms: `cargo bench --bench encoding`. Times
//! include the snapshot.

use bench_workloads::scrape::{ChangedShare, Scrapes, Series};
use criterion::{Criterion, criterion_group, criterion_main};
use std::hint::black_box;
use std::sync::Arc;
use std::time::Duration;
use tachometer::{
    CsvEncoder, Encoder, Engine, GraphiteEncoder, InfluxEncoder, JsonEncoder, ManualClock,
    OpenMetricsEncoder, OtlpEncoder, ProtobufEncoder, Registry, RemoteWriteEncoder,
    RemoteWriteVersion, Snapshot, StatsdEncoder, Temporality, TextEncoder, Unit,
};

/// Encodes a snapshot, into the buffer if the encoder has none of its own.
type Encode = Box<dyn FnMut(&Arc<Snapshot>, &mut Vec<u8>)>;

/// Registers families of ten series, and starts an engine to scrape them. Each histogram starts
/// with 999 values.
fn set_up_scrapes(counters: usize, histograms: usize, has_exemplars: bool) -> Scrapes {
    let (registry, mut series) = (Registry::new(), Series::default());
    for i in 0..counters {
        let metric = registry.metric(format!("c{}_total", i / 10), "A counter.");
        let counter = metric.label("peer", (i % 10).to_string()).counter();
        series.counters.push(counter.expect("a new name"));
    }
    for i in 0..histograms {
        let metric = registry.metric(format!("h{}_seconds", i / 10), "A histogram.");
        let metric = metric.unit(Unit::Nanoseconds).label("peer", (i % 10).to_string());
        let histogram = metric.histogram().expect("a new name");
        for value in (1..1_000).map(|i| i * i) {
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

fn stateless(mut encoder: impl Encoder + 'static) -> Encode {
    Box::new(move |snapshot, body| encoder.encode(snapshot, body))
}

/// StatsD writes deltas, so each snapshot is acknowledged to start the next delta.
fn statsd() -> Encode {
    let mut encoder = StatsdEncoder::new();
    Box::new(move |snapshot, body| {
        encoder.encode(snapshot, body);
        encoder.acknowledge(snapshot);
    })
}

fn otlp(mut encoder: OtlpEncoder) -> Encode {
    Box::new(move |snapshot, body| {
        encoder.encode(snapshot, body);
        encoder.commit();
    })
}

fn remote_write(version: RemoteWriteVersion) -> Encode {
    let mut encoder = RemoteWriteEncoder::new(version).classic_histograms(false);
    Box::new(move |snapshot, _| {
        encoder.encode_messages(snapshot, |message| _ = black_box(message));
    })
}

fn remote_write_with_snappy(version: RemoteWriteVersion) -> Encode {
    let mut encoder = RemoteWriteEncoder::new(version).classic_histograms(false);
    Box::new(move |snapshot, _| {
        black_box(encoder.encode(snapshot).map(<[u8]>::len).sum::<usize>());
    })
}

fn encoders() -> Vec<(&'static str, Encode)> {
    use RemoteWriteVersion::{V1, V2};
    vec![
        ("Prometheus text", stateless(TextEncoder::new())),
        ("OpenMetrics", stateless(OpenMetricsEncoder::new().created(true))),
        ("OpenMetrics without _created", stateless(OpenMetricsEncoder::new())),
        ("protobuf", stateless(ProtobufEncoder::new())),
        ("remote write V1", remote_write(V1)),
        ("remote write V1 with snappy", remote_write_with_snappy(V1)),
        ("remote write V2", remote_write(V2)),
        ("remote write V2 with snappy", remote_write_with_snappy(V2)),
        ("otlp protobuf", otlp(OtlpEncoder::protobuf())),
        ("otlp protobuf delta", otlp(OtlpEncoder::protobuf().temporality(Temporality::Delta))),
        ("otlp json", otlp(OtlpEncoder::json())),
        ("influx", stateless(InfluxEncoder::new())),
        ("influx with buckets", stateless(InfluxEncoder::new().with_buckets(true))),
        ("graphite", stateless(GraphiteEncoder::new())),
        ("csv", stateless(CsvEncoder::new())),
        ("json", stateless(JsonEncoder::new())),
        ("statsd", statsd()),
    ]
}

fn measure(c: &mut Criterion, name: &str, mut encode: Encode, scrapes: &mut Scrapes) {
    let mut body = Vec::new();
    for change in ChangedShare::BOTH {
        c.bench_function(&format!("{name}, {change}"), |b| {
            b.iter_custom(|count| {
                scrapes.time(count, change, |snapshot| {
                    body.clear();
                    encode(snapshot, black_box(&mut body));
                })
            });
        });
    }
}

fn encoding(c: &mut Criterion) {
    for (contents, counters, histograms) in
        [("10,000 counters", 10_000, 0), ("1,000 histograms", 0, 1_000)]
    {
        let mut scrapes = set_up_scrapes(counters, histograms, false);
        for (name, encode) in encoders() {
            measure(c, &format!("{name}, {contents}"), encode, &mut scrapes);
        }
    }
    let name = "OpenMetrics, 1,000 histograms with exemplars";
    measure(c, name, stateless(OpenMetricsEncoder::new()), &mut set_up_scrapes(0, 1_000, true));
}

/// Times the encoding of a histogram with exemplars, without the snapshot. Two snapshots alternate,
/// so the histogram differs from the previous request each time.
fn otlp_exemplars(c: &mut Criterion) {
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

criterion_group!(benches, encoding, otlp_exemplars);
criterion_main!(benches);
