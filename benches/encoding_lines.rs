//! Scrapes as InfluxDB lines, Graphite, CSV, JSON and StatsD, of 10,000 counters and of 1,000
//! histograms with 999 values each. Times include the snapshot.

use bench_workloads::scrape::{ChangedShare, Scrapes, Series};
use criterion::{Criterion, criterion_group, criterion_main};
use std::hint::black_box;
use tachometer::{
    CsvEncoder, Encoder, GraphiteEncoder, InfluxEncoder, JsonEncoder, Registry, StatsdEncoder, Unit,
};

/// Registers the given numbers of counters and histograms, and starts an engine to scrape them.
fn set_up_scrapes(counters: usize, histograms: usize) -> Scrapes {
    let registry = Registry::new();
    let counters: Vec<_> = (0..counters)
        .map(|i| {
            let metric = registry.metric(format!("c{}_total", i % 100), "A counter.");
            metric.label("index", format!("{i}")).counter().expect("a new name")
        })
        .collect();
    let histograms: Vec<_> = (0..histograms)
        .map(|i| {
            let metric = registry.metric(format!("h{i}_seconds"), "A histogram.");
            metric.unit(Unit::Nanoseconds).histogram().expect("a new name")
        })
        .collect();
    for histogram in &histograms {
        for i in 1..1_000 {
            histogram.record(i * i);
        }
    }
    Scrapes::new(&registry, Series { counters, histograms, ..Series::default() })
}

fn encoding(c: &mut Criterion) {
    for (contents, counters, histograms) in
        [("10,000 counters", 10_000, 0), ("1,000 histograms", 0, 1_000)]
    {
        let (mut scrapes, mut body) = (set_up_scrapes(counters, histograms), Vec::new());
        for change in ChangedShare::BOTH {
            let encoders: [(&str, Box<dyn Encoder>); 5] = [
                ("influx", Box::new(InfluxEncoder::new())),
                ("influx with buckets", Box::new(InfluxEncoder::new().with_buckets(true))),
                ("graphite", Box::new(GraphiteEncoder::new())),
                ("csv", Box::new(CsvEncoder::new())),
                ("json", Box::new(JsonEncoder::new())),
            ];
            for (name, mut encoder) in encoders {
                c.bench_function(&format!("{name}, {contents}, {change}"), |b| {
                    b.iter_custom(|count| {
                        scrapes.time(count, change, |snapshot| {
                            body.clear();
                            encoder.encode(snapshot, black_box(&mut body));
                        })
                    });
                });
            }
            // StatsD writes deltas, so each snapshot is acknowledged to start the next delta.
            let mut statsd = StatsdEncoder::new();
            c.bench_function(&format!("statsd, {contents}, {change}"), |b| {
                b.iter_custom(|count| {
                    scrapes.time(count, change, |snapshot| {
                        body.clear();
                        statsd.encode(snapshot, black_box(&mut body));
                        statsd.acknowledge(snapshot);
                    })
                });
            });
        }
    }
}

criterion_group!(benches, encoding);
criterion_main!(benches);
