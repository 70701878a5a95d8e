//! Recording on one and on several threads beside a running aggregator. All threads update the same
//! series. The time is per update and thread, and the throughput is that of all threads together.

use criterion::{BenchmarkId, Criterion, SamplingMode, Throughput};
use std::collections::BTreeSet;
use std::hint::black_box;
use std::ops::Range;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::{self, Scope};
use std::time::{Duration, Instant};
use tachometer_engine::{Counter, Engine, Error, Family, Registry, group};

/// A tenth of the default, so that even a short measurement includes snapshots.
const INTERVAL: Duration = Duration::from_millis(100);

pub fn beside_an_aggregator(c: &mut Criterion) {
    measure_and_check(c).expect("an engine with valid metrics");
}

fn measure_and_check(c: &mut Criterion) -> Result<(), Error> {
    let registry = Registry::new();
    let counter = registry.counter("counter_total", "A counter.")?;
    let histogram = registry.histogram("histogram", "A histogram.")?;
    let family: Family<Counter, 2> =
        registry.metric("family_total", "By names.").family(["peer", "kind"])?;
    let engine = Engine::builder().registry(&registry).interval(INTERVAL).start()?;

    let increments = measure(c, "counter", |_| black_box(&counter).inc());
    let values = measure(c, "histogram", |i| black_box(&histogram).record(scatter(i)));
    let groups = measure(c, "group", |i| {
        let group = group();
        group.add(&counter, 1);
        group.record(&histogram, scatter(i));
    });
    let lookups = measure(c, "family", |_| family.at(black_box(["peer-2", "append"])).inc());

    let snapshot = engine.refresh();
    assert_eq!(snapshot.counter("counter_total")?, increments + groups, "the counter");
    assert_eq!(snapshot.histogram("histogram")?.count(), values + groups, "the histogram's count");
    assert_eq!(snapshot.counter("family_total")?, lookups, "the family");
    Ok(())
}

/// Spreads consecutive numbers over the values of 18 bits.
fn scatter(i: u64) -> u64 {
    i.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 46
}

/// Measures `update` on one thread, on two, and on one per CPU. Returns how often it was called.
fn measure(c: &mut Criterion, name: &str, update: impl Fn(u64) + Sync) -> u64 {
    // Creates the family's series, even if a filter skips every measurement.
    update(0);
    let mut calls = 1;
    let mut benchmarks = c.benchmark_group(format!("{name} beside an aggregator"));
    // Linear sampling starts with samples so short that waking the threads would distort them.
    benchmarks.sampling_mode(SamplingMode::Flat);
    let cpus = thread::available_parallelism().map_or(1, |cpus| cpus.get() as u64);
    for threads in BTreeSet::from([1, 2, cpus]) {
        thread::scope(|scope| {
            let writers = Vec::from_iter((0..threads).map(|_| Writer::spawn(scope, &update)));
            benchmarks.throughput(Throughput::Elements(threads));
            benchmarks.bench_function(BenchmarkId::new("threads", threads), |b| {
                b.iter_custom(|count| {
                    calls += threads * count;
                    time(&writers, count)
                });
            });
        });
    }
    benchmarks.finish();
    calls
}

/// Has each writer make `count` updates. Returns the time from the first start to the last end.
fn time(writers: &[Writer], count: u64) -> Duration {
    for writer in writers {
        writer.counts.send(count).expect("a running writer");
    }
    let spans = writers.iter().map(|writer| writer.spans.recv().expect("a running writer"));
    let span = spans.reduce(|a, b| a.start.min(b.start)..a.end.max(b.end)).expect("a writer");
    span.end - span.start
}

/// A recording thread. It lasts for all samples, because a new thread starts on the slow paths.
struct Writer {
    counts: Sender<u64>,
    spans: Receiver<Range<Instant>>,
}

impl Writer {
    fn spawn<'a>(scope: &'a Scope<'a, '_>, update: &'a (impl Fn(u64) + Sync)) -> Writer {
        let (counts, requested) = channel();
        let (finished, spans) = channel();
        scope.spawn(move || {
            for count in requested {
                let start = Instant::now();
                (0..count).for_each(update);
                finished.send(start..Instant::now()).expect("a waiting benchmark");
            }
        });
        Writer { counts, spans }
    }
}
