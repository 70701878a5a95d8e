//! Models of incomplete cuts. A *cut* adds what all threads have recorded to the totals. It is
//! *incomplete* if it gives up waiting for a thread that is stuck in an update, or in a group of
//! updates. Such a cut still contains every finished update, and the next complete cut is exact.

use crate::{models, mutation_tests};
use loom_tests::Kind::{self, Counter, Gauge, Histogram};
use loom_tests::Start::{self, Shardless, Warm};
use loom_tests::{BUCKETS, Message, Process, SCALARS, Thread, assert_reachable, finish, group};
use tachometer_kernel::model::Settings;

/// A thread makes two updates that race with two cuts. The first cut does not wait for the thread,
/// and the second waits if `second_waits` is set.
fn stuck_update(settings: Settings, kind: Kind, start: Start, second_waits: bool) {
    let (mut process, [series]) = Process::new(settings, [kind]);
    let (progress, finished) = Message::pair();
    let thread = Thread::new(&mut process, start).spawn(move || {
        for done in 1..=2 {
            series.increment();
            progress.send(done);
        }
    });
    let mut previous = 0;
    for waits in [false, second_waits] {
        let finished = finished.receive();
        let cut = if waits { process.cut() } else { process.cut_without_waiting() };
        assert_reachable("a cut gives up", !cut.is_complete());
        let total = process.value(series);
        assert!(total >= finished, "a finished update is missing");
        assert!((previous..=2).contains(&total), "went from {previous} to {total}");
        previous = total;
    }
    finish(thread);
    process.assert_totals(&[(series, 2)]);
}

/// A cut gives up on a group. Any complete cut contains all of the group or none of it, and every
/// cut contains the update that a shardless writer made earlier.
fn stuck_group(start: Start, second_waits: bool) {
    let (mut process, [counter, gauge, earlier]) = Process::new(SCALARS, [Counter, Gauge, Counter]);
    // The main thread is a shardless writer.
    earlier.increment();
    let thread = Thread::new(&mut process, start).spawn(move || {
        group(|group| [counter, gauge].into_iter().for_each(|series| series.increment_in(group)));
    });
    for waits in [false, second_waits] {
        let cut = if waits { process.cut() } else { process.cut_without_waiting() };
        assert_reachable("a cut gives up", !cut.is_complete());
        assert_eq!(process.value(earlier), 1, "a finished update is missing");
        let is_all_or_none = process.value(counter) == process.value(gauge);
        assert!(is_all_or_none || !cut.is_complete(), "part of a group");
    }
    finish(thread);
    process.assert_totals(&[(counter, 1), (gauge, 1), (earlier, 1)]);
}

/// A thread is stuck in a gauge update across two cuts, while the main thread changes the gauge
/// between them.
fn stuck_gauge(start: Start) {
    let (mut process, [gauge]) = Process::new(SCALARS, [Gauge]);
    let thread = Thread::new(&mut process, start).spawn(move || gauge.increment());
    loom::thread::yield_now();
    assert_reachable("a cut gives up", !process.cut_without_waiting().is_complete());
    gauge.increment();
    process.cut();
    assert!(process.value(gauge) >= 1, "a finished update is missing");
    finish(thread);
    process.assert_totals(&[(gauge, 2)]);
}

// Each entry has the name of the test, the maximum number of preemptions, and the model.
models! {
    a_counter_loses_nothing: 2, stuck_update(SCALARS, Counter, Warm, false);
    a_counter_of_a_shardless_writer_loses_nothing:
        2, stuck_update(SCALARS, Counter, Shardless, true);
    a_gauge_loses_nothing: 1, stuck_update(SCALARS, Gauge, Warm, false);
    a_gauge_of_a_shardless_writer_loses_nothing: 2, stuck_update(SCALARS, Gauge, Shardless, false);
    a_histogram_journal_loses_nothing: 1, stuck_update(SCALARS, Histogram, Warm, false);
    histogram_buckets_lose_nothing: 1, stuck_update(BUCKETS, Histogram, Warm, false);
    shared_histogram_buckets_lose_nothing: 1, stuck_update(SCALARS, Histogram, Shardless, false);
    a_stuck_group_is_atomic_in_the_next_complete_cut: 1, stuck_group(Warm, true);
    a_group_stuck_across_two_cuts_loses_nothing: 1, stuck_group(Warm, false);
    a_stuck_group_of_a_shardless_writer_loses_nothing: 2, stuck_group(Shardless, true);
    a_stuck_thread_hides_no_gauge_update: 2, stuck_gauge(Warm);
    a_stuck_shardless_writer_hides_no_gauge_update: 2, stuck_gauge(Shardless);
}

// Each test breaks one step of the protocol. An entry has the name of the test, the broken step, a
// part of the expected failure message, the maximum number of preemptions, and the model.
mutation_tests! {
    fails_if_an_undrained_shared_buffer_is_skipped:
        SharedPending, "missing", 1, stuck_group(Warm, true);
}
