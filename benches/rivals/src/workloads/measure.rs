//! Times updates in a tight loop, on one thread and on two that update the same series.

use bench_harness::{Place, Tables, Worker, on_threads, threads_column};

use super::{Lap, Recording, Rival, Source};

/// What a reader must see after the calls.
#[derive(Clone, Copy)]
enum Outcome {
    /// The number of calls of all threads.
    Total,
    /// The number of calls of one thread, because each call sets a gauge to its number.
    LastValue,
    /// No work in progress.
    Zero,
}

/// A table, a column of it, the outcome, and the function that builds a rival's state.
type Workload = (&'static str, &'static str, Outcome, fn(&dyn Rival) -> Option<Recording>);

const LABELLED: &str = "Histograms with exact buckets, by two labels";

const WORKLOADS: [Workload; 10] = [
    ("Counters", "counter", Outcome::Total, |it| it.counters(1)),
    ("Counters", "64 counters", Outcome::Total, |it| it.counters(64)),
    ("Counters", "labels", Outcome::Total, |it| it.labels()),
    ("Gauges", "set", Outcome::LastValue, |it| it.gauge()),
    ("Gauges", "in progress", Outcome::Zero, |it| it.in_progress()),
    ("Histograms", "histogram", Outcome::Total, |it| it.histogram()),
    ("Histograms", "exact buckets", Outcome::Total, |it| it.exact_histogram()),
    (LABELLED, "record", Outcome::Total, |it| it.labelled_histogram(Source::Given)),
    (LABELLED, "timer", Outcome::Total, |it| it.labelled_histogram(Source::Timer)),
    (LABELLED, "future", Outcome::Total, |it| it.labelled_histogram(Source::Future)),
];

/// Times each workload with all the rivals that support it, one after the other.
pub fn updates(tables: &mut Tables, rivals: &[&dyn Rival]) {
    for (table, name, outcome, build) in WORKLOADS {
        for count in [1, 2] {
            let column = &format!("{name}, {}", threads_column(count));
            for &rival in rivals {
                let Some(recording) = build(rival) else { continue };
                run_checked(&recording, outcome, count, |threads| {
                    let place = Place { table, row: rival.name(), column };
                    tables.time(place, |calls| threads.time(calls));
                });
            }
        }
    }
}

/// Lets `measure` order calls from `count` threads, and panics unless a reader then sees `outcome`.
fn run_checked(
    recording: &Recording,
    outcome: Outcome,
    count: usize,
    measure: impl FnOnce(&mut bench_harness::Threads),
) {
    let before = recording.read();
    let work = |worker: &Worker| recording.work(&mut Lap(worker));
    let calls = on_threads(count, work, |threads| {
        measure(threads);
        threads.calls().to_vec()
    });
    let (Some(before), Some(after)) = (before, recording.read()) else { return };
    match outcome {
        Outcome::Total => {
            let calls: u64 = calls.iter().sum();
            assert_eq!(after - before, calls, "calls that a reader sees, and calls made");
        }
        Outcome::LastValue => {
            assert!(calls.contains(&after), "the gauge is {after}, which no thread has set last");
        }
        Outcome::Zero => assert_eq!(after, 0, "work in progress after all of it has ended"),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

    use super::*;

    fn run_lap(outcome: Outcome, recording: &Recording) {
        run_checked(recording, outcome, 1, |threads| _ = threads.time(10));
    }

    #[test]
    #[should_panic(expected = "which no thread has set last")]
    fn a_gauge_that_is_not_set_fails_the_check() {
        let recording = Recording::new((), |(), lap| lap.time_numbered(&(), |(), _| {}), |()| 0);
        run_lap(Outcome::LastValue, &recording);
    }

    #[test]
    #[should_panic(expected = "work in progress that a reader sees")]
    fn work_that_is_not_counted_fails_the_check() {
        Recording::in_progress((), |()| {}, |(), ()| {}, |()| 0);
    }

    #[test]
    #[should_panic(expected = "after all of it has ended")]
    fn work_that_never_ends_fails_the_check() {
        let recording = Recording::in_progress(
            AtomicU64::new(0),
            |open| _ = open.fetch_add(1, Relaxed),
            |_, ()| {},
            |open| open.load(Relaxed),
        );
        run_lap(Outcome::Zero, &recording);
    }
}
