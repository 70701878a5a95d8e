//! Shards are created, passed to other threads and trimmed while cuts run.
//!
//! A shard is one thread's storage, and has two buffers. A *cut* adds what all threads have
//! recorded to the totals. It also *trims* idle buffers, which releases their memory.

use crate::{RACE, models, mutation_tests};
use loom_tests::Kind::{self, Counter, Histogram};
use loom_tests::Start::{Cold, Warm};
use loom_tests::{BUCKETS, Process, SCALARS, Thread, assert_reachable, close, finish};
use tachometer_kernel::Usage;
use tachometer_kernel::record::{Group, end_thread};

/// A thread ends. Another thread either takes over that thread's shard or creates a new shard.
fn hand_over(kind: Kind) {
    let (mut process, [series]) = Process::new(SCALARS, [kind]);
    let threads = [Warm, Cold].map(|start| Thread::new(&mut process, start));
    let threads = threads.map(|thread| {
        thread.spawn(move || {
            series.increment();
            end_thread();
        })
    });
    process.cut();
    for thread in threads {
        thread.join().unwrap();
    }
    assert_reachable("the shard is passed on", Usage::now().shards == 1);
    process.assert_totals(&[(series, 2)]);
}

/// A thread's exit hook, `end_thread`, runs while a group of updates is open. The thread then
/// closes the group and records again, as the destructors of thread-locals can.
fn ends_inside_a_group() {
    let (mut process, [first, second, later]) = Process::new(SCALARS, [Counter; 3]);
    let [ending, next] = [Warm, Cold].map(|start| Thread::new(&mut process, start));
    let ending = ending.spawn(move || {
        let group = Group::open();
        first.increment_in(&group);
        end_thread();
        second.increment_in(&group);
        close(group);
        later.increment();
    });
    let next = next.spawn(move || later.increment());
    assert!(process.cut().is_complete());
    assert_eq!(process.value(first), process.value(second), "part of a group");
    [ending, next].into_iter().for_each(finish);
    assert_eq!(Usage::now().owned, 1, "the thread that ended has kept its shard");
    assert_reachable("the shard is passed on", Usage::now().shards == 1);
    process.assert_totals(&[(first, 1), (second, 1), (later, 2)]);
}

/// A thread creates a shard during a cut.
fn create_during_cut() {
    let (mut process, [series]) = Process::new(SCALARS, [Counter]);
    let thread = Thread::new(&mut process, Cold).spawn(move || series.increment());
    process.cut();
    thread.join().unwrap();
    process.assert_totals(&[(series, 1)]);
}

/// A thread records in its idle buffer again while a cut trims that buffer.
fn record_during_trim() {
    let (mut process, [series]) = Process::new(BUCKETS, [Histogram]);
    let mut thread = Thread::new(&mut process, Warm);
    thread.run(|| series.increment());
    // The first cut empties the buffer, which then stays idle through the second cut.
    process.cut();
    process.cut();
    let thread = thread.spawn(move || series.increment());
    process.cut();
    thread.join().unwrap();
    process.assert_totals(&[(series, 2)]);
}

// Each entry has the name of the test, the maximum number of preemptions, and the model.
models! {
    counters_are_passed_on: 1, hand_over(Counter);
    a_journal_is_passed_on: 1, hand_over(Histogram);
    a_group_outlives_the_exit_hook: 1, ends_inside_a_group();
    creating_a_shard_during_a_cut_loses_nothing: 3, create_during_cut();
    trimming_a_buffer_loses_nothing: 2, record_during_trim();
}

// Each test breaks one step of the protocol. An entry has the name of the test, the broken step, a
// part of the expected failure message, the maximum number of preemptions, and the model.
mutation_tests! {
    fails_if_passing_on_a_shard_is_relaxed: HandOver, RACE, 1, hand_over(Counter);
    fails_if_registering_a_shard_is_relaxed: Register, RACE, 3, create_during_cut();
}
