//! A cut that gives up on a thread still contains every finished update, and the next complete cut
//! is exact again.

use crate::{models, mutation_tests};
use loom_tests::Kind::{self, Counter, Gauge, Histogram};
use loom_tests::Start::{self, Guest, Warm};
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
    let mut before = 0;
    for waits in [false, second_waits] {
        let finished = finished.receive();
        let cut = if waits { process.cut() } else { process.cut_without_waiting() };
        assert_reachable("a cut gives up", !cut.is_complete());
        let now = process.value(series);
        assert!(now >= finished, "a finished update is missing");
        assert!((before..=2).contains(&now), "went from {before} to {now}");
        before = now;
    }
    finish(thread);
    process.assert_totals(&[(series, 2)]);
}

/// A cut gives up on a group. Any complete cut contains all of the group or none of it, and every
/// cut contains the update that a guest made earlier.
fn stuck_group(start: Start, second_waits: bool) {
    let (mut process, [counter, gauge, earlier]) = Process::new(SCALARS, [Counter, Gauge, Counter]);
    earlier.increment();
    let thread = Thread::new(&mut process, start).spawn(move || {
        group(|group| [counter, gauge].into_iter().for_each(|one| one.increment_in(group)));
    });
    for waits in [false, second_waits] {
        let cut = if waits { process.cut() } else { process.cut_without_waiting() };
        assert_reachable("a cut gives up", !cut.is_complete());
        assert_eq!(process.value(earlier), 1, "a finished update is missing");
        let is_whole = process.value(counter) == process.value(gauge);
        assert!(is_whole || !cut.is_complete(), "part of a group");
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

models! {
    counter: 2, stuck_update(SCALARS, Counter, Warm, false);
    counter_of_a_guest: 2, stuck_update(SCALARS, Counter, Guest, true);
    gauge: 1, stuck_update(SCALARS, Gauge, Warm, false);
    gauge_of_a_guest: 2, stuck_update(SCALARS, Gauge, Guest, false);
    journal: 1, stuck_update(SCALARS, Histogram, Warm, false);
    buckets: 1, stuck_update(BUCKETS, Histogram, Warm, false);
    shared_buckets: 1, stuck_update(SCALARS, Histogram, Guest, false);
    a_group_and_a_cut_that_waits: 1, stuck_group(Warm, true);
    a_group_across_two_cuts: 1, stuck_group(Warm, false);
    a_group_of_a_guest: 2, stuck_group(Guest, true);
    a_thread_that_is_saving_a_gauge: 2, stuck_gauge(Warm);
    a_guest_that_is_saving_a_gauge: 2, stuck_gauge(Guest);
}

mutation_tests! {
    weakened_shared_pending: SharedPending, "missing", 1, stuck_group(Warm, true);
}
