//! The cost of an update with the original `prometheus` crate and with the drop-in:
//! `cargo bench --bench drop_in`.
//!
//! All threads update the same series, while an engine takes a snapshot each second.

use bench_harness::{CountingAllocator, Place, Tables, Worker, XorShift};
use bench_harness::{on_threads, threads_column};
use std::hint::black_box;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

const ROUTES: [&str; 8] = ["get", "put", "scan", "delete", "append", "vote", "snapshot", "ping"];
const LATENCIES: usize = 4_096;

/// The name of an update, and the work of one thread.
type Row = (&'static str, Box<dyn Fn(&Worker) + Sync>);

/// Each thread gets its handle from `handle`. `update` also gets an index, and a latency from 50 µs
/// to 3 s. The latencies are evenly spread on a logarithmic scale.
fn row<H>(
    name: &'static str,
    handle: impl Fn() -> H + Sync + 'static,
    update: impl Fn(&H, usize, f64) + Sync + 'static,
) -> Row {
    let mut random = XorShift(0x9E37_79B9_7F4A_7C15);
    let seconds = [(); LATENCIES].map(|()| 50e-6 * 60_000f64.powf(random.uniform()));
    let work = move |worker: &Worker| {
        let handle = handle();
        worker.serve(|at| update(black_box(&handle), at, seconds[at % LATENCIES]));
    };
    (name, Box::new(work))
}

/// Returns the rows for the crate `$prometheus`.
macro_rules! rows {
    ($prometheus:ident) => {{
        use $prometheus::*;
        let bounds = exponential_buckets(0.00005, 1.8, 26)?;
        let counter = register_int_counter!("a", "Help.")?;
        let histogram = register_histogram!("b", "Help.")?;
        let timed = register_histogram!("c", "Help.", bounds.clone())?;
        let vector = register_int_counter_vec!("d", "Help.", &["route"])?;
        let gauge = register_gauge!("e", "Help.")?;
        let int_gauge = register_int_gauge!("f", "Help.")?;
        let local = register_histogram!("g", "Help.", bounds)?;
        [
            row("IntCounter.inc", move || counter.clone(), |it, _, _| it.inc()),
            row("Histogram.observe", move || histogram.clone(), |it, _, value| it.observe(value)),
            row("Histogram.start_timer", move || timed.clone(), |it, _, _| drop(it.start_timer())),
            row(
                "IntCounterVec, lookup and inc",
                move || vector.clone(),
                |it, at, _| it.with_label_values(&[ROUTES[at % ROUTES.len()]]).inc(),
            ),
            row("Gauge.set", move || gauge.clone(), |it, _, value| it.set(value)),
            row("IntGauge.inc", move || int_gauge.clone(), |it, _, _| it.inc()),
            row("LocalHistogram.observe", move || local.local(), |it, _, value| it.observe(value)),
        ]
    }};
}

fn main() -> bench_harness::Result {
    let mut tables = Tables::from_args();
    let _engine = tachometer::Engine::builder().start()?;
    // The calls of the first row of the drop-in, which counts.
    let mut counted = 0;
    for (at, (ours, original)) in rows!(drop_in).iter().zip(&rows!(prometheus)).enumerate() {
        for count in [1, 2] {
            for (library, (row, work)) in [("drop-in", ours), ("original", original)] {
                let column = &format!("{library}, {}", threads_column(count));
                let calls: u64 = on_threads(count, work, |threads| {
                    tables
                        .time(Place { table: "Updates", row, column }, |calls| threads.time(calls));
                    threads.calls().iter().sum()
                });
                if (at, library) == (0, "drop-in") {
                    counted += calls;
                }
            }
        }
    }
    let exported = drop_in::gather().remove(0).get_metric()[0].get_counter().value();
    assert_eq!(exported, counted as f64, "updates were lost");
    print!("{tables}");
    Ok(())
}
