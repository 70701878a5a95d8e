//! Tests of the harness's statistics and threads.

use bench_harness::{CountingAllocator, Worker, median, on_threads, slow_steps};
use std::hint::black_box;
use std::sync::atomic::{AtomicU64, Ordering};

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

#[test]
fn the_median_is_the_middle_value_or_the_higher_of_two() {
    assert_eq!(median([3.0, 1.0, 2.0]), 2.0);
    assert_eq!(median([4.0, 1.0, 2.0, 3.0]), 3.0);
}

#[test]
fn slow_steps_are_counted_per_100_000() {
    // A tick is half a nanosecond, so these steps take 3, 4, 40 and 400 µs.
    let mut step_ticks = vec![6_000, 8_000, 80_000, 800_000];
    step_ticks.resize(50_000, 100);
    assert_eq!(slow_steps(&step_ticks, 0.5), [6.0, 4.0, 2.0]);
}

#[test]
fn threads_report_all_their_calls_but_only_the_timed_allocations() {
    for count in [1, 3] {
        let made = AtomicU64::new(0);
        let call = |_| _ = black_box(Box::new(made.fetch_add(1, Ordering::Relaxed)));
        let work = |worker: &Worker| worker.serve(call);
        let reported: u64 = on_threads(count, work, |threads| {
            for calls in [1, 500] {
                assert_eq!(threads.time(calls).allocations, calls as f64);
            }
            threads.calls().iter().sum()
        });
        assert_eq!(reported, made.into_inner());
    }
}
