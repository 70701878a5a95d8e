//! Claims 1, 2 and 4: every update is counted once, and is in each cut that begins after it.

use crate::{RACE, models, mutation_tests};
use loom_tests::Kind::{self, Counter, Gauge, Histogram};
use loom_tests::Start::{self, Guest, Idle, Warm};
use loom_tests::{BUCKETS, Message, Process, SCALARS, Thread, finish};
use tachometer_kernel::model::Settings;
use tachometer_kernel::sync::barrier::Mode;

const FENCES: Settings = Settings { mode: Mode::Fence, ..SCALARS };

/// A thread makes two updates during two cuts, so it can return to a bank that was drained.
fn counted_once(settings: Settings, kind: Kind, start: Start) {
    let (mut process, [series]) = Process::new(settings, [kind]);
    let (progress, finished) = Message::pair();
    let thread = Thread::new(&mut process, start).spawn(move || {
        for done in 1..=2 {
            series.increment();
            progress.send(done);
        }
    });
    let mut before = 0;
    for _ in 0..2 {
        let finished = finished.receive();
        assert!(process.cut().is_complete());
        let now = process.value(series);
        assert!(now >= finished, "a finished update is missing");
        assert!((before..=2).contains(&now), "went from {before} to {now}");
        before = now;
    }
    thread.join().unwrap();
    process.assert_totals(&[(series, 2)]);
}

/// Two threads write the same word.
fn contended(kind: Kind, starts: [Start; 2]) {
    let (mut process, [series]) = Process::new(SCALARS, [kind]);
    let threads = starts.map(|start| Thread::new(&mut process, start));
    let threads = threads.map(|thread| thread.spawn(move || series.increment()));
    process.cut();
    assert!(process.value(series) <= 2);
    threads.into_iter().for_each(finish);
    process.assert_totals(&[(series, 2)]);
}

models! {
    counter: 2, counted_once(SCALARS, Counter, Warm);
    counter_from_the_slow_path: 2, counted_once(SCALARS, Counter, Idle);
    counter_of_a_guest: 2, counted_once(SCALARS, Counter, Guest);
    counter_without_membarrier: 1, counted_once(FENCES, Counter, Warm);
    gauge: 1, counted_once(SCALARS, Gauge, Warm);
    gauge_of_a_guest: 1, counted_once(SCALARS, Gauge, Guest);
    journal: 2, counted_once(SCALARS, Histogram, Warm);
    buckets: 1, counted_once(BUCKETS, Histogram, Warm);
    shared_buckets: 1, counted_once(SCALARS, Histogram, Guest);
    gauge_of_two_threads: 1, contended(Gauge, [Warm, Warm]);
    counter_of_two_guests: 1, contended(Counter, [Guest, Guest]);
}

mutation_tests! {
    weakened_heavy_barrier: HeavyBarrier, RACE, 2, counted_once(SCALARS, Counter, Warm);
    weakened_flip_fence: FlipFence, RACE, 2, counted_once(SCALARS, Counter, Guest);
    weakened_close_gates: CloseGates, RACE, 2, counted_once(SCALARS, Counter, Warm);
    weakened_leave: Leave, RACE, 2, counted_once(SCALARS, Counter, Warm);
    weakened_recheck: Recheck, RACE, 2, counted_once(SCALARS, Counter, Idle);
    weakened_free_bank: FreeBank, "lost", 2, counted_once(SCALARS, Histogram, Warm);
    weakened_guest_recheck: GuestRecheck, RACE, 2, counted_once(SCALARS, Counter, Guest);
    weakened_guest_leave: GuestLeave, RACE, 2, counted_once(SCALARS, Counter, Guest);
    weakened_mark: Mark, "lost", 2, counted_once(SCALARS, Counter, Warm);
}
