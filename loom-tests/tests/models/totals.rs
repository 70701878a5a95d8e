//! Checks claims 1, 2 and 4 of `tachometer_kernel`: every update is counted once, and is in each
//! cut that begins after the update.
//!
//! A *cut* drains the recording buffers of all threads into the totals.

use crate::{RACE, models, mutation_tests};
use loom_tests::Kind::{self, Counter, Gauge, Histogram};
use loom_tests::Start::{self, Idle, Shardless, Warm};
use loom_tests::{BUCKETS, Message, Process, SCALARS, Thread, finish};
use tachometer_kernel::model::Settings;
use tachometer_kernel::sync::barrier::Mode;

/// Settings that use fences instead of the `membarrier` system call.
const FENCES: Settings = Settings { mode: Mode::Fence, ..SCALARS };

/// A thread makes two updates during two cuts, so it may reuse a buffer that a cut has drained.
fn counted_once(settings: Settings, kind: Kind, start: Start) {
    let (mut process, [series]) = Process::new(settings, [kind]);
    let (progress, finished) = Message::pair();
    let thread = Thread::new(&mut process, start).spawn(move || {
        for done in 1..=2 {
            series.increment();
            progress.send(done);
        }
    });
    let mut previous = 0;
    for _ in 0..2 {
        let finished = finished.receive();
        assert!(process.cut().is_complete());
        let total = process.value(series);
        assert!(total >= finished, "a finished update is missing");
        assert!((previous..=2).contains(&total), "went from {previous} to {total}");
        previous = total;
    }
    thread.join().unwrap();
    process.assert_totals(&[(series, 2)]);
}

/// Two threads update the same word of memory: a gauge, or a counter in the shared buffer.
fn contended(kind: Kind, starts: [Start; 2]) {
    let (mut process, [series]) = Process::new(SCALARS, [kind]);
    let threads = starts.map(|start| Thread::new(&mut process, start));
    let threads = threads.map(|thread| thread.spawn(move || series.increment()));
    process.cut();
    assert!(process.value(series) <= 2);
    threads.into_iter().for_each(finish);
    process.assert_totals(&[(series, 2)]);
}

// Each entry has the name of the test, the maximum number of preemptions, and the model.
models! {
    a_counter_is_exact: 2, counted_once(SCALARS, Counter, Warm);
    a_counter_on_the_slow_path_is_exact: 2, counted_once(SCALARS, Counter, Idle);
    a_counter_of_a_shardless_writer_is_exact: 2, counted_once(SCALARS, Counter, Shardless);
    a_counter_without_membarrier_is_exact: 1, counted_once(FENCES, Counter, Warm);
    a_gauge_is_exact: 1, counted_once(SCALARS, Gauge, Warm);
    a_gauge_of_a_shardless_writer_is_exact: 1, counted_once(SCALARS, Gauge, Shardless);
    a_histogram_journal_is_exact: 2, counted_once(SCALARS, Histogram, Warm);
    histogram_buckets_are_exact: 1, counted_once(BUCKETS, Histogram, Warm);
    shared_histogram_buckets_are_exact: 1, counted_once(SCALARS, Histogram, Shardless);
    a_gauge_of_two_threads_is_exact: 1, contended(Gauge, [Warm, Warm]);
    a_counter_of_two_shardless_writers_is_exact: 1, contended(Counter, [Shardless, Shardless]);
}

// Each test breaks one step of the protocol. An entry has the name of the test, the broken step, a
// part of the expected failure message, the maximum number of preemptions, and the model.
mutation_tests! {
    fails_without_the_heavy_barrier: HeavyBarrier, RACE, 2, counted_once(SCALARS, Counter, Warm);
    fails_without_the_flip_fence: FlipFence, RACE, 2, counted_once(SCALARS, Counter, Shardless);
    fails_without_closing_the_gates: CloseGates, RACE, 2, counted_once(SCALARS, Counter, Warm);
    fails_if_ending_an_update_is_relaxed: Leave, RACE, 2, counted_once(SCALARS, Counter, Warm);
    fails_without_rechecking_the_epoch: Recheck, RACE, 2, counted_once(SCALARS, Counter, Idle);
    fails_if_returning_a_drained_buffer_is_relaxed:
        FreeBuffer, "lost", 2, counted_once(SCALARS, Histogram, Warm);
    fails_if_a_shardless_writer_does_not_recheck_the_epoch:
        ShardlessRecheck, RACE, 2, counted_once(SCALARS, Counter, Shardless);
    fails_if_ending_a_shardless_update_is_relaxed:
        ShardlessLeave, RACE, 2, counted_once(SCALARS, Counter, Shardless);
    fails_without_the_dirty_mark: Mark, "lost", 2, counted_once(SCALARS, Counter, Warm);
}
