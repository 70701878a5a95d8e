//! Models of float cells.
//!
//! The set of float cells is a static, even under loom. These models therefore run in their own
//! process, in which the first slot is always a float cell and is never reused.
#![cfg(tachometer_loom)]

use loom_tests::Kind::{Counter, Float};
use loom_tests::Start::{self, Guest, Idle, Warm};
use loom_tests::{
    Message, Process, RACE, SCALARS, Series, Thread, assert_reachable, close, finish, models,
    mutation_tests,
};
use tachometer_kernel::cut::Cut;
use tachometer_kernel::record::{Access, try_observe};

/// A thread makes two additions during a cut. An incomplete cut may omit finished additions, but a
/// read through a handle must include them.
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
    let is_complete = cut(&mut process).is_complete();
    let (total, latest) = (process.value(float), process.latest(float));
    assert!(total >= finished || !is_complete, "a finished update is missing from the cut");
    assert!((finished.max(total)..=2).contains(&latest), "read {latest} of {finished} or more");
    finish(thread);
    assert_eq!(process.latest(float), 2, "lost or doubled before the next cut");
    process.assert_totals(&[(float, 2)]);
}

/// Two guests add to the same cell of a shared bank.
fn contended() {
    let (mut process, [float]) = Process::new(SCALARS, [Float]);
    let threads = [Guest; 2].map(|start| Thread::new(&mut process, start));
    for thread in threads.map(|thread| thread.spawn(move || float.increment())) {
        thread.join().unwrap();
    }
    process.assert_totals(&[(float, 2)]);
}

/// Adds to a sum and its count as one update, as a float histogram does.
fn observe([sum, count]: [Series; 2]) {
    if !try_observe(sum.slot, (count.slot - sum.slot) as u16, 1.0) {
        let access = Access::enter();
        access.apply(sum.update());
        access.apply(count.update());
    }
}

fn observations_are_atomic(start: Start) {
    let (mut process, series) = Process::new(SCALARS, [Float, Counter]);
    let thread =
        Thread::new(&mut process, start).spawn(move || (0..2).for_each(|_| observe(series)));
    assert!(process.cut().is_complete());
    let [sum, count] = series.map(|one| process.value(one));
    assert_eq!(sum, count, "part of an observation");
    assert_reachable("the cut is between the observations", count == 1);
    finish(thread);
    process.assert_totals(&series.map(|one| (one, 2)));
}

/// A staged group has combined two additions, and closes during a cut.
fn staged() {
    let (mut process, [float, counter]) = Process::new(SCALARS, [Float, Counter]);
    let (thread, group) = Thread::with_staged_group(&[float, counter, float]);
    let thread = thread.spawn(move || close(group));
    assert!(process.cut().is_complete());
    assert_eq!(process.value(float), 2 * process.value(counter), "part of a group");
    finish(thread);
    process.assert_totals(&[(float, 2), (counter, 1)]);
}

models! {
    fast_path: 2, counted_once(Warm, Process::cut);
    slow_path: 2, counted_once(Idle, Process::cut);
    of_a_guest: 2, counted_once(Guest, Process::cut);
    incomplete_cut: 2, counted_once(Warm, Process::cut_without_waiting);
    incomplete_cut_with_a_guest: 2, counted_once(Guest, Process::cut_without_waiting);
    of_two_guests: 2, contended();
    sum_and_count: 2, observations_are_atomic(Warm);
    sum_and_count_of_a_guest: 2, observations_are_atomic(Guest);
    in_a_staged_group: 2, staged();
}

mutation_tests! {
    weakened_mark: Mark, "lost", 2, counted_once(Warm, Process::cut);
    weakened_heavy_barrier: HeavyBarrier, RACE, 2, observations_are_atomic(Warm);
    weakened_shared_float: SharedFloat, "lost", 2, contended();
}
