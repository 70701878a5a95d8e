//! Models of float cells, which are counters that hold an `f64`.
//!
//! A *cut* adds what all threads have recorded to the totals, and is *incomplete* if it stops
//! waiting for a thread.
//!
//! The set of float cells is a static, even under loom. These models therefore run in their own
//! process, in which the first slot is always a float cell and is never reused.

#[cfg(not(tachometer_loom))]
compile_error!("run the models with `cargo test -p loom-tests [FILTER]`, without `--test`");

use loom_tests::Kind::{Counter, Float};
use loom_tests::Start::{self, Idle, Shardless, Warm};
use loom_tests::{
    Message, Process, RACE, SCALARS, Series, Thread, assert_reachable, close, finish, group,
    models, mutation_tests,
};
use tachometer_kernel::cut::Cut;
use tachometer_kernel::record::{Access, try_observe};

/// A thread makes two additions during a cut. Even an incomplete cut includes the finished ones,
/// and so does a read through a handle.
fn counted_once(start: Start, cut: fn(&mut Process) -> Cut) {
    let (mut process, [float]) = Process::new(SCALARS, [Float]);
    let (progress, finished) = Message::pair();
    let thread = Thread::new(&mut process, start).spawn(move || {
        for done in 1..=2 {
            float.increment();
            progress.send(done);
        }
    });
    let finished = finished.receive();
    cut(&mut process);
    let total = process.value(float);
    let latest = process.latest(float);
    assert!(total >= finished, "a finished update is missing from the cut");
    assert!((finished.max(total)..=2).contains(&latest), "read {latest} of {finished} or more");
    finish(thread);
    assert_eq!(process.latest(float), 2, "lost or doubled before the next cut");
    process.assert_totals(&[(float, 2)]);
}

/// A thread is stuck in a group across two cuts. Both cuts have its earlier addition, and the
/// additions that the main thread makes in the shared buffers.
fn stuck_group() {
    let (mut process, [float]) = Process::new(SCALARS, [Float]);
    let mut thread = Thread::new(&mut process, Warm);
    thread.run(|| float.increment());
    let thread = thread.spawn(|| group(|_| ()));
    loom::thread::yield_now();
    for expected in 2..=3 {
        float.increment();
        assert_reachable("a cut gives up", !process.cut_without_waiting().is_complete());
        assert_eq!(process.value(float), expected, "a finished update is missing or doubled");
    }
    finish(thread);
    process.assert_totals(&[(float, 3)]);
}

/// Two shardless writers add to the same float cell in the shared buffer.
fn contended() {
    let (mut process, [float]) = Process::new(SCALARS, [Float]);
    let threads = [Shardless; 2].map(|start| Thread::new(&mut process, start));
    for thread in threads.map(|thread| thread.spawn(move || float.increment())) {
        thread.join().unwrap();
    }
    process.assert_totals(&[(float, 2)]);
}

/// Adds to a sum and its count as one update, as a float histogram does.
fn observe([sum, count]: [Series; 2]) {
    if !try_observe(sum.slot, count.slot - sum.slot, 1.0) {
        let access = Access::enter();
        access.apply(sum.update());
        access.apply(count.update());
    }
}

/// A thread makes two observations during a cut. Each adds one to the sum and to the count, so the
/// cut must find the two equal.
fn observations_are_atomic(start: Start) {
    let (mut process, series) = Process::new(SCALARS, [Float, Counter]);
    let thread =
        Thread::new(&mut process, start).spawn(move || (0..2).for_each(|_| observe(series)));
    assert!(process.cut().is_complete());
    let [sum, count] = series.map(|series| process.value(series));
    assert_eq!(sum, count, "part of an observation");
    assert_reachable("the cut is between the observations", count == 1);
    finish(thread);
    process.assert_totals(&series.map(|series| (series, 2)));
}

/// A group of updates is staged, which holds its updates back until it closes. It has two additions
/// to the float cell and one to a counter, and closes during a cut.
fn staged() {
    let (mut process, [float, counter]) = Process::new(SCALARS, [Float, Counter]);
    let (thread, group) = Thread::with_staged_group(&[float, counter, float]);
    let thread = thread.spawn(move || close(group));
    assert!(process.cut().is_complete());
    assert_eq!(process.value(float), 2 * process.value(counter), "part of a group");
    finish(thread);
    process.assert_totals(&[(float, 2), (counter, 1)]);
}

// Each entry has the name of the test, the maximum number of preemptions, and the model.
models! {
    additions_on_the_fast_path_count_once: 2, counted_once(Warm, Process::cut);
    additions_on_the_slow_path_count_once: 2, counted_once(Idle, Process::cut);
    additions_of_a_shardless_writer_count_once: 2, counted_once(Shardless, Process::cut);
    an_incomplete_cut_loses_nothing: 2, counted_once(Warm, Process::cut_without_waiting);
    an_incomplete_cut_loses_nothing_of_a_shardless_writer:
        2, counted_once(Shardless, Process::cut_without_waiting);
    a_stuck_group_hides_no_addition: 2, stuck_group();
    competing_shardless_writers_lose_nothing: 2, contended();
    sum_and_count_stay_together: 2, observations_are_atomic(Warm);
    sum_and_count_of_a_shardless_writer_stay_together: 2, observations_are_atomic(Shardless);
    a_staged_group_is_atomic: 2, staged();
}

// Each test breaks one step of the protocol. An entry has the name of the test, the broken step, a
// part of the expected failure message, the maximum number of preemptions, and the model.
mutation_tests! {
    fails_without_the_dirty_mark: Mark, "lost", 2, counted_once(Warm, Process::cut);
    fails_without_the_heavy_barrier: HeavyBarrier, RACE, 2, observations_are_atomic(Warm);
    fails_if_an_incomplete_cut_skips_floats: PeekFloat, "missing", 2, stuck_group();
    fails_if_a_shared_addition_is_not_atomic: SharedFloat, "lost", 2, contended();
}
