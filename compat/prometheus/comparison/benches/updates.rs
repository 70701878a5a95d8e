//! The cost of an update with the original `prometheus` crate (`real14`) and with tachometer's
//! replacement (`ours14`): `cargo bench -p prometheus-comparison --bench updates`.
//!
//! All threads update the same series, while an engine takes a snapshot each second. The two crates
//! are measured in turn for several rounds, and each row shows their medians.

use std::hint::black_box;
use std::sync::Barrier;
use std::time::Instant;

const ROUNDS: usize = 9;
const UPDATES: usize = 1_000_000;
const ROUTES: [&str; 8] = ["get", "put", "scan", "delete", "append", "vote", "snapshot", "ping"];

/// Latencies from 50 µs to 3 s, evenly spread on a logarithmic scale, in random order.
fn latencies() -> Vec<f64> {
    // A linear congruential generator. Its top 24 bits give a fraction from 0 to 1.
    let next = |state: &u64| Some(state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1));
    let fractions =
        std::iter::successors(Some(1), next).map(|bits| (bits >> 40) as f64 / 16_777_216.0);
    fractions.map(|fraction| 50e-6 * 60_000f64.powf(fraction)).take(4096).collect()
}

/// Returns the nanoseconds per update on the slowest of `threads` threads. Each thread calls
/// `state` once, and then calls `update` with that state, an index and a latency.
fn measure<S>(
    threads: usize,
    state: impl Fn() -> S + Sync,
    update: impl Fn(&mut S, usize, f64) + Sync,
) -> f64 {
    let (barrier, values) = (Barrier::new(threads), latencies());
    let run = || {
        let mut state = state();
        barrier.wait();
        let start = Instant::now();
        for _ in 0..UPDATES / values.len() {
            for (index, value) in values.iter().enumerate() {
                update(black_box(&mut state), index, *value);
            }
        }
        start.elapsed().as_nanos() as f64 / (UPDATES / values.len() * values.len()) as f64
    };
    std::thread::scope(|scope| {
        let running: Vec<_> = (0..threads).map(|_| scope.spawn(run)).collect();
        running.into_iter().map(|thread| thread.join().unwrap()).fold(0.0, f64::max)
    })
}

/// The name of an update, and a function from a thread count to nanoseconds per update.
type Row = (&'static str, Box<dyn Fn(usize) -> f64>);

/// Returns the rows of the table for the crate `$prometheus`.
macro_rules! rows {
    ($prometheus:ident) => {{
        use $prometheus::*;
        // `$state` is the method that gives each thread its handle: `clone` or `local`.
        macro_rules! row {
            ($name:literal, $metric:expr, $state:ident, $update:expr) => {{
                let metric = $metric.unwrap();
                let run = move |threads| measure(threads, || metric.$state(), $update);
                ($name, Box::new(run) as Box<dyn Fn(usize) -> f64>)
            }};
        }
        let bounds = || exponential_buckets(0.00005, 1.8, 26).unwrap();
        let counters = |name| register_int_counter_vec!(name, "Help.", &["route"]);
        let histogram = |name| register_histogram!(name, "Help.", bounds());
        let histograms = |name| register_histogram_vec!(name, "Help.", &["route"], bounds());
        let rows: [Row; 13] = [
            row!("IntCounter::inc", register_int_counter!("a", "Help."), clone, |metric, _, _| {
                metric.inc()
            }),
            row!("Counter::inc_by", register_counter!("b", "Help."), clone, |metric, _, v| metric
                .inc_by(v)),
            row!(
                "Histogram::observe, 11 bounds",
                register_histogram!("c", "Help."),
                clone,
                |metric, _, v| metric.observe(v)
            ),
            row!("Histogram::observe, 26 bounds", histogram("d"), clone, |metric, _, v| metric
                .observe(v)),
            row!("Histogram::observe, one value", histogram("e"), clone, |metric, _, _| metric
                .observe(black_box(0.001))),
            row!("Histogram::start_timer", histogram("f"), clone, |metric, _, _| drop(
                metric.start_timer()
            )),
            row!("IntCounterVec, lookup and inc", counters("g"), clone, |metric, at, _| metric
                .with_label_values(&[ROUTES[at % 8]])
                .inc()),
            row!("HistogramVec, lookup and observe", histograms("h"), clone, |metric, at, v| {
                metric.with_label_values(&[ROUTES[at % 8]]).observe(v)
            }),
            row!("Gauge::set", register_gauge!("i", "Help."), clone, |metric, _, v| metric.set(v)),
            row!("IntGauge::inc", register_int_gauge!("j", "Help."), clone, |metric, _, _| metric
                .inc()),
            row!(
                "LocalIntCounter::inc",
                register_int_counter!("k", "Help."),
                local,
                |metric, _, _| metric.inc()
            ),
            row!("LocalHistogram::observe", histogram("l"), local, |metric, _, v| metric
                .observe(v)),
            row!("LocalIntCounterVec, lookup and inc", counters("m"), local, |metric, at, _| {
                metric.with_label_values(&[ROUTES[at % 8]]).inc()
            }),
        ];
        rows
    }};
}

fn main() {
    let _engine = tachometer_engine::Engine::builder().start().unwrap();
    println!(
        "| Update | Threads | prometheus 0.14 (ns) | tachometer (ns) | Ratio |\n|---|--:|--:|--:|--:|"
    );
    for ((name, real), (_, ours)) in rows!(real14).into_iter().zip(rows!(ours14)) {
        for threads in [1, 2] {
            let rounds: (Vec<_>, Vec<_>) =
                (0..ROUNDS).map(|_| (real(threads), ours(threads))).unzip();
            let [real, ours] = [rounds.0, rounds.1].map(|mut times| {
                times.sort_by(f64::total_cmp);
                times[ROUNDS / 2]
            });
            println!("| `{name}` | {threads} | {real:.1} | {ours:.1} | {:.1} |", real / ours);
        }
    }
    // The first metric is the `IntCounter`. It was measured on one thread and on two, so each round
    // counts three times. A thread makes whole passes over the 4,096 latencies.
    let counted = ours14::gather().remove(0).get_metric()[0].get_counter().value();
    assert_eq!(counted, (3 * ROUNDS * (UPDATES / 4096 * 4096)) as f64, "updates were lost");
}
