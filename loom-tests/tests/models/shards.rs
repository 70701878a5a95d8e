//! Shards are created, passed on and trimmed while cuts run.

use crate::{RACE, models, mutation_tests};
use loom_tests::Kind::{self, Counter, Histogram};
use loom_tests::Start::{Cold, Warm};
use loom_tests::{BUCKETS, Process, SCALARS, Thread, assert_reachable, close, finish};
use tachometer_kernel::Usage;
use tachometer_kernel::record::{Group, end_thread};

/// A thread ends, and another one takes its shard or creates one.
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
    threads.into_iter().for_each(|thread| thread.join().unwrap());
    assert_reachable("the shard is passed on", Usage::now().shards == 1);
    process.assert_totals(&[(series, 2)]);
}

/// Destructors of thread-locals can close a group and record after the thread's exit hook has run.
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
fn created() {
    let (mut process, [series]) = Process::new(SCALARS, [Counter]);
    let thread = Thread::new(&mut process, Cold).spawn(move || series.increment());
    process.cut();
    thread.join().unwrap();
    process.assert_totals(&[(series, 1)]);
}

/// A thread returns to its idle bank while the cut trims it.
fn trimmed() {
    let (mut process, [series]) = Process::new(BUCKETS, [Histogram]);
    let mut thread = Thread::new(&mut process, Warm);
    thread.run(|| series.increment());
    process.cut();
    process.cut();
    let thread = thread.spawn(move || series.increment());
    process.cut();
    thread.join().unwrap();
    process.assert_totals(&[(series, 2)]);
}

models! {
    counters_are_passed_on: 1, hand_over(Counter);
    a_journal_is_passed_on: 1, hand_over(Histogram);
    a_thread_ends_inside_a_group: 1, ends_inside_a_group();
    a_shard_is_created_during_a_cut: 3, created();
    a_bank_is_trimmed: 2, trimmed();
}

mutation_tests! {
    weakened_hand_over: HandOver, RACE, 1, hand_over(Counter);
    weakened_register: Register, RACE, 3, created();
}
