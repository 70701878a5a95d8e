//! Times every way to record with criterion, and prints them as a table.

use bench_harness::{CountingAllocator, Place, Tables, Worker, on_threads, threads_column};
use recording_ways::{Way, ways};
use std::collections::BTreeSet;
use std::time::Duration;
use tachometer_engine::Engine;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

/// A tenth of the default, so that even a short measurement includes snapshots.
const INTERVAL: Duration = Duration::from_millis(100);

fn main() -> bench_harness::Result {
    let mut tables = Tables::from_args();
    let cpus = std::thread::available_parallelism().map_or(1, usize::from);
    for way in ways()? {
        let engine = Engine::builder().registry(&way.registry).interval(INTERVAL).start()?;
        for count in BTreeSet::from([1, 2, cpus]) {
            measure(&mut tables, &way, &engine, count)?;
        }
    }
    print!("{tables}");
    Ok(())
}

/// Times a way on `count` threads, and checks that no update is lost.
fn measure(tables: &mut Tables, way: &Way, engine: &Engine, count: usize) -> Result<(), String> {
    let work = |worker: &Worker| {
        let mut caller = way.caller();
        worker.serve_batches(|calls| caller.call(calls));
    };
    on_threads(count, work, |threads| {
        let place =
            Place { table: "Ways to record", row: &way.name, column: &threads_column(count) };
        // The snapshot and the number of calls after the warm-up, unless a filter skips the way.
        let mut before = None;
        tables.time(place, |calls| {
            before.get_or_insert_with(|| {
                threads.time(1);
                // Series that belonged to earlier threads take a few snapshots to end, and would
                // otherwise lower the total in between.
                for _ in 0..4 {
                    engine.refresh();
                }
                (engine.refresh(), threads.calls().iter().sum::<u64>())
            });
            threads.time(calls)
        });
        let Some((snapshot, calls)) = before else { return Ok(()) };
        way.check_total(&snapshot, &engine.refresh(), threads.calls().iter().sum::<u64>() - calls)
    })
}
