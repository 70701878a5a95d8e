//! Models of reading a counter's latest value directly, as a handle does.
//!
//! Such a read adds the counter's total to the updates that are still in the recording buffers.
//! It may race with a cut, which moves those updates into the total.

use crate::{models, mutation_tests};
use loom_tests::Kind::Counter;
use loom_tests::Start::{self, Cold, Idle, Shardless, Warm};
use loom_tests::{Message, Process, SCALARS, Series, Thread, assert_reachable, close, finish};
use tachometer_kernel::cut::{Buffers, Cut, latest};
use tachometer_kernel::record::{apply_shared, end_thread};

/// A thread makes two updates while the counter is read before and after a cut.
fn around_a_cut(start: Start, cut: fn(&mut Process) -> Cut) {
    let (mut process, [counter]) = Process::new(SCALARS, [Counter]);
    let (progress, finished) = Message::pair();
    let thread = Thread::new(&mut process, start).spawn(move || {
        for done in 1..=2 {
            counter.increment();
            progress.send(done);
        }
    });
    let read = |process: &Process, previous: u64| {
        let finished = finished.receive();
        let value = process.latest(counter);
        assert!(value >= finished, "a finished update is missing");
        assert!((previous..=2).contains(&value), "went from {previous} to {value}");
        value
    };
    let first = read(&process, 0);
    cut(&mut process);
    let second = read(&process, first.max(process.value(counter)));
    assert_reachable("an update is in no cut yet", second > process.value(counter));
    finish(thread);
    assert_eq!(process.latest(counter), 2, "an update is missing or doubled");
    process.assert_totals(&[(counter, 2)]);
}

/// A staged group holds its updates back. Such an update is invisible until the group closes, and
/// is then counted exactly once.
fn staged() {
    let (mut process, [counter]) = Process::new(SCALARS, [Counter]);
    let (thread, group) = Thread::with_staged_group(&[counter]);
    assert_eq!(process.latest(counter), 0);
    let thread = thread.spawn(move || close(group));
    process.cut_without_waiting();
    assert!((process.value(counter)..=1).contains(&process.latest(counter)));
    finish(thread);
    assert_eq!(process.latest(counter), 1, "an update is missing or doubled");
}

/// A thread reads a counter while a cut moves the counter's only update from a buffer to the total.
fn during_a_cut(start: Start) {
    let (mut process, [counter]) = Process::new(SCALARS, [Counter]);
    Thread::new(&mut process, start).run(|| counter.increment());
    let slot = counter.slot as usize;
    let reader = loom::thread::spawn(move || latest(slot..slot + 1, Buffers::All));
    process.cut();
    assert_eq!(reader.join().unwrap(), 1, "an update is missing or doubled");
}

/// A thread updates the counter `dense` in its own buffer, `sparse` in a shared buffer, and then
/// `dense` again. A cut must contain a prefix of these updates.
fn sparse(start: Start) {
    let (mut process, [dense, sparse]) = Process::new(SCALARS, [Counter; 2]);
    let thread = Thread::new(&mut process, start).spawn(move || {
        dense.increment();
        apply_shared([sparse.update()]).expect("no group is open");
        dense.increment();
    });
    assert!(process.cut().is_complete());
    let totals = (process.value(dense), process.value(sparse));
    assert!([(0, 0), (1, 0), (1, 1), (2, 1)].contains(&totals), "out of order: {totals:?}");
    assert_reachable("the cut ends with the shared update", totals == (1, 1));
    finish(thread);
    let slot = sparse.slot as usize;
    assert_eq!(latest(slot..slot + 1, Buffers::Shared), 1, "an update is missing or doubled");
    process.assert_totals(&[(dense, 2), (sparse, 1)]);
}

/// Returns a process whose only shard has no owner, and holds one increment of the counter.
fn with_ended_thread() -> (Process, Series) {
    let (mut process, [counter]) = Process::new(SCALARS, [Counter]);
    Thread::new(&mut process, Cold).run(|| {
        counter.increment();
        end_thread();
    });
    (process, counter)
}

/// A thread takes over the shard of one that has ended, and leaves an update in it, while a cut
/// removes that shard from the roster.
fn shard_is_taken_over() {
    let (mut process, counter) = with_ended_thread();
    let thread = Thread::new(&mut process, Cold);
    process.cut();
    let thread = thread.spawn(move || {
        counter.increment();
        end_thread();
    });
    let cutter = loom::thread::spawn(move || {
        process.cut();
        process
    });
    let process = cutter.join().unwrap();
    thread.join().unwrap();
    assert_eq!(process.latest(counter), 2, "an update is missing or doubled");
}

/// A thread reads a counter while cuts drain the shard of an ended thread, and then remove it from
/// the roster.
fn shard_is_removed() {
    let (mut process, counter) = with_ended_thread();
    let slot = counter.slot as usize;
    let reader = loom::thread::spawn(move || latest(slot..slot + 1, Buffers::All));
    process.cut();
    process.cut();
    assert_eq!(reader.join().unwrap(), 1, "an update is missing or doubled");
}

// Each entry has the name of the test, the maximum number of preemptions, and the model.
models! {
    a_read_is_exact_while_a_buffer_is_drained: 3, during_a_cut(Warm);
    a_read_is_exact_while_a_shared_buffer_is_drained: 3, during_a_cut(Shardless);
    updates_of_a_shared_buffer_keep_their_order: 2, sparse(Warm);
    reads_are_current_around_a_complete_cut: 2, around_a_cut(Warm, Process::cut);
    reads_are_current_around_an_incomplete_cut: 2, around_a_cut(Warm, Process::cut_without_waiting);
    reads_include_the_slow_path: 1, around_a_cut(Idle, Process::cut_without_waiting);
    reads_include_a_shardless_writer: 2, around_a_cut(Shardless, Process::cut_without_waiting);
    a_read_visits_a_shard_that_is_taken_over: 2, shard_is_taken_over();
    a_read_is_exact_while_a_shard_is_removed: 2, shard_is_removed();
    reads_include_a_staged_group_once_it_closes: 2, staged();
}

// Each test breaks one step of the protocol. An entry has the name of the test, the broken step, a
// part of the expected failure message, the maximum number of preemptions, and the model.
mutation_tests! {
    fails_without_rechecking_the_version: ReadVersion, "missing or doubled", 2, during_a_cut(Warm);
    fails_if_a_shard_is_removed_although_taken_over: RosterChecking, "missing", 2, shard_is_taken_over();
    fails_if_undrained_buffers_are_not_read: EarlierBuffers, "missing", 2, staged();
}
