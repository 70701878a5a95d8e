//! PromQL benchmarks. Queries of in-memory series measure the evaluator alone, and queries of a
//! history also measure reading the samples.

use criterion::{Criterion, criterion_group, criterion_main};
use std::hint::black_box;
use std::time::Duration;
use tachometer::catalogue::raft::{Outcome, RaftMetrics, Rpc};
use tachometer::query::{Answer, Bucket, Distribution, Query, Settings};
use tachometer::{Engine, History, ManualClock, Registry, Unit};
use test_support::promql::memory::MemorySource;

const END_MS: i64 = 1_700_003_600_000;

/// Creates `count` counters with a sample every 15 s for an hour, and one histogram per hundred
/// counters.
fn memory_source(count: usize) -> MemorySource {
    let mut source = MemorySource::default();
    for index in 0..count {
        let sample = |step: i64| {
            (END_MS - 3_600_000 + step * 15_000, (step * (index as i64 % 7 + 1)) as f64)
        };
        let samples: Vec<_> = (0..=240).map(sample).collect();
        let (instance, job) = (index.to_string(), (index % 10).to_string());
        let labels = [("__name__", "requests_total"), ("instance", &*instance), ("job", &*job)];
        source = source.with(&labels, &samples);
        if index % 100 == 0 {
            // At step `n`, bucket `i` of 200 holds `n * i` values, which is `n * 19_900` in total.
            let buckets = |n: f64| {
                (0..200).map(move |i| Bucket {
                    lower: f64::from(i),
                    upper: f64::from(i + 1),
                    count: n * f64::from(i),
                })
            };
            let histogram = |step: i64| {
                let n = step as f64;
                let distribution = Distribution::new(n * 19_900.0, n * 1e6, buckets(n).collect());
                (sample(step).0, distribution)
            };
            let histograms: Vec<_> = (1..=240).map(histogram).collect();
            let labels =
                [("__name__", "latency_seconds"), ("instance", &*instance), ("job", &*job)];
            source = source.with_histograms(&labels, &histograms);
        }
    }
    source
}

fn instant(c: &mut Criterion) {
    let (source, settings) = (memory_source(1_000), Settings::default());
    for text in [
        "requests_total",
        "rate(requests_total[5m])",
        "sum by (job) (rate(requests_total[5m]))",
        "histogram_quantile(0.99, sum(rate(latency_seconds[5m])))",
        "requests_total / on (instance, job) requests_total offset 5m",
    ] {
        let query = Query::parse(text).expect(text);
        let name = format!("instant, 1,000 series: {text}");
        c.bench_function(&name, |b| {
            b.iter(|| black_box(query.instant(&source, END_MS, &settings).expect(text)))
        });
    }
    c.bench_function("parse sum by (job) (rate(requests_total[5m]))", |b| {
        b.iter(|| Query::parse(black_box("sum by (job) (rate(requests_total[5m]))")));
    });
}

fn range(c: &mut Criterion) {
    let (source, settings) = (memory_source(100), Settings::default());
    for text in [
        "rate(requests_total[5m])",
        "sum by (job) (rate(requests_total[5m]))",
        "max_over_time(rate(requests_total[1m])[5m:1m])",
    ] {
        let query = Query::parse(text).expect(text);
        let name = format!("an hour at 15 s, 100 series: {text}");
        let times = (END_MS - 3_600_000, END_MS);
        c.bench_function(&name, |b| {
            b.iter(|| black_box(query.range(&source, times, 15_000, &settings).expect(text)))
        });
    }
}

/// Fills a history with `snapshots` snapshots that are `interval` apart, and times each query at
/// the last snapshot.
///
/// `register` registers the metrics, and returns a function that updates them before each snapshot.
/// `queries` holds the text of each query, and the number of series that it must return.
fn bench_over_history(
    c: &mut Criterion,
    snapshots: u64,
    interval: Duration,
    register: impl FnOnce(&Registry) -> Box<dyn FnMut(u64)>,
    queries: &[(&str, usize)],
) {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1_700_000_000)));
    let engine = Engine::builder().registry(&registry).manual(&clock).own_metrics(false);
    let engine = engine.start().expect("the registry has no other engine");
    let history = History::builder().max_bytes(4 << 30).start(&engine).expect("default settings");
    let mut record = register(&registry);
    for snapshot in 0..snapshots {
        record(snapshot);
        clock.advance(interval);
        engine.refresh();
    }
    let (_, end) = history.kept().expect("the history has snapshots");
    let (end_ms, settings) = (end.as_millis() as i64, Settings::default());
    for (text, expected_series) in queries {
        let query = Query::parse(text).expect(text);
        let Answer::Vector(samples) = query.instant(&history, end_ms, &settings).expect(text)
        else {
            panic!("{text} did not return a vector")
        };
        assert_eq!(samples.len(), *expected_series, "{text}");
        let name = format!("a history with a generation each {interval:?}: {text}");
        c.bench_function(&name, |b| {
            b.iter(|| black_box(query.instant(&history, end_ms, &settings).expect(text)))
        });
    }
}

/// Returns a reproducible latency in nanoseconds, from 100 µs to 10 ms and mostly below 1 ms.
fn random_latency_ns(seed: &mut u64) -> u64 {
    *seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
    let uniform = (*seed >> 33) as f64 / (1u64 << 31) as f64;
    (100_000.0 * 100f64.powf(uniform * uniform)) as u64
}

fn history(c: &mut Criterion) {
    let register_counters = |registry: &Registry| -> Box<dyn FnMut(u64)> {
        let counter = |index: usize| {
            let metric = registry.metric("work_total", "Work.").label("at", index.to_string());
            metric.counter().expect("a counter")
        };
        let counters: Vec<_> = (0..1_000).map(counter).collect();
        Box::new(move |snapshot| {
            for (index, counter) in (0u64..).zip(&counters) {
                counter.add(900 + (snapshot * 31 + index * 17) % 200);
            }
        })
    };
    let queries = [("rate(work_total[5m])", 1_000), ("sum(rate(work_total[5m]))", 1)];
    bench_over_history(c, 900, Duration::from_secs(1), register_counters, &queries);
    let register_histogram = |values_per_snapshot: u64| {
        move |registry: &Registry| -> Box<dyn FnMut(u64)> {
            let metric = registry.metric("wait_seconds", "Wait.").unit(Unit::Nanoseconds);
            let (wait, mut seed) = (metric.histogram().expect("a histogram"), 7);
            Box::new(move |_| {
                for _ in 0..values_per_snapshot {
                    wait.record(random_latency_ns(&mut seed));
                }
            })
        }
    };
    let five_minute_queries = [("histogram_quantile(0.99, increase(wait_seconds[5m]))", 1)];
    bench_over_history(
        c,
        900,
        Duration::from_secs(1),
        register_histogram(100),
        &five_minute_queries,
    );
    let day_queries = [
        ("histogram_quantile(0.99, increase(wait_seconds[24h]))", 1),
        ("histogram_quantile(0.99, rate(wait_seconds[24h]))", 1),
        // Both ends of this window are inside compressed blocks.
        ("histogram_quantile(0.99, rate(wait_seconds[22h] offset 100m))", 1),
    ];
    bench_over_history(c, 5_760, Duration::from_secs(15), register_histogram(1_000), &day_queries);
}

/// Times all queries of one dashboard update for a Raft leader. The queries are parsed in advance
/// in one benchmark, and on every update in the other.
fn dashboard(c: &mut Criterion) {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1_700_000_000)));
    let engine = Engine::builder().registry(&registry).manual(&clock).start();
    let engine = engine.expect("the registry has no other engine");
    let history = History::builder().start(&engine).expect("default settings");
    let raft = RaftMetrics::register(&registry).expect("a new registry");
    let peers = [raft.peer("n2"), raft.peer("n3")];
    let mut seed = 7;
    for snapshot in 0..900u64 {
        for _ in 0..100 {
            raft.proposals.at(Outcome::Ok).inc();
            raft.commit_latency.record(random_latency_ns(&mut seed));
            raft.apply_duration.record(random_latency_ns(&mut seed) / 50);
            raft.log_append_duration.record(random_latency_ns(&mut seed) / 5);
            for peer in &peers {
                peer.append_entries_sent.inc();
                peer.requests(Rpc::AppendEntries).ok.inc();
            }
        }
        raft.commit_index.set(snapshot as f64 * 100.0);
        clock.advance(Duration::from_secs(1));
        engine.refresh();
    }
    let (_, end) = history.kept().expect("the history has snapshots");
    let (end_ms, settings) = (end.as_millis() as i64, Settings::default());
    let bundles = registry.bundles();
    let panels =
        bundles.iter().flat_map(|bundle| bundle.series()).flat_map(|series| series.panels());
    let mut texts: Vec<String> = panels
        .flat_map(|panel| {
            let heat_map = panel.histogram.map(|name| format!("increase({name}[2s])"));
            let lines: Vec<_> =
                panel.targets.iter().map(|target| target.expression("5s")).collect();
            lines.into_iter().chain(heat_map)
        })
        .collect();
    texts.sort();
    texts.dedup();
    let parse = |text: &String| Query::parse(text).expect(text);
    let queries: Vec<Query> = texts.iter().map(parse).collect();
    let evaluate = |query: &Query| black_box(query.instant(&history, end_ms, &settings).is_ok());
    let name = format!("one dashboard refresh, {} expressions", texts.len());
    c.bench_function(&name, |b| b.iter(|| queries.iter().filter(|query| evaluate(query)).count()));
    let name = format!("{name}, read each time");
    c.bench_function(&name, |b| {
        b.iter(|| texts.iter().filter(|text| evaluate(&parse(text))).count())
    });
}

criterion_group!(benches, instant, range, history, dashboard);
criterion_main!(benches);
