//! Checks claim 5 of `tachometer_kernel`: a complete cut contains all of a group of updates or none
//! of it.
//!
//! A *cut* adds what all threads have recorded to the totals. It starts a new epoch, which is
//! called a *flip*. If a group wrote in both epochs, that group is *torn*, and the cut flips again.
//! A group that opens during a cut is *staged*: its updates are held in a log until it closes. A
//! staged group that is still open at the last flip is *deferred* to the next cut.

use crate::{RACE, models, mutation_tests};
use loom::thread::yield_now;
use loom_tests::Kind::{self, Counter, Gauge, Histogram, SetGauge};
use loom_tests::Start::{self, Idle, Shardless, Warm};
use loom_tests::{Process, SCALARS, Series, Thread, assert_reachable, close, finish, group};
use tachometer_kernel::model::{Settings, during_empty_cut};
use tachometer_kernel::record::{GaugeChange, Group, Update, is_staging};
use tachometer_kernel::sync::barrier::Mode;

/// Settings that use fences instead of the `membarrier` system call.
const FENCES: Settings = Settings { mode: Mode::Fence, ..SCALARS };

/// Runs `body`, which increments each series once in a group, during a cut.
fn group_is_atomic<const N: usize>(
    settings: Settings,
    kinds: [Kind; N],
    start: Start,
    body: fn([Series; N]),
) {
    let (mut process, series) = Process::new(settings, kinds);
    let thread = Thread::new(&mut process, start).spawn(move || body(series));
    assert!(process.cut().is_complete(), "gave up on one group");
    let values = series.map(|series| process.value(series));
    assert!(values == [0; N] || values == [1; N], "part of a group: {values:?}");
    finish(thread);
    process.assert_totals(&series.map(|series| (series, 1)));
}

/// Increments each series in one group.
fn plain<const N: usize>(series: [Series; N]) {
    group(|group| series.into_iter().for_each(|series| series.increment_in(group)));
}

/// Like `plain`, and checks that some execution stages the group.
fn staged(series: [Series; 2]) {
    group(|group| {
        for series in series {
            series.increment_in(group);
        }
        assert_reachable("the group is staged", is_staging());
    });
}

/// Increments the series in an outer group, in a nested group, and without naming a group. The last
/// update also belongs to the outer group, which is still open.
fn nested([first, second, third]: [Series; 3]) {
    group(|outer| {
        first.increment_in(outer);
        group(|inner| second.increment_in(inner));
        third.increment();
    });
}

/// Increments three series in one group. Under loom, a thread's initial staging log holds two
/// updates, so the third does not fit.
fn overflowing([first, second, third]: [Series; 3]) {
    group(|group| {
        first.increment_in(group);
        second.increment_in(group);
        assert_reachable("the staging is full", is_staging());
        third.increment_in(group);
    });
}

/// A thread is nearly always inside a group, so the cut flips again and the later groups are staged
/// or deferred.
fn back_to_back(kinds: [Kind; 2]) {
    let (mut process, [first, second]) = Process::new(SCALARS, kinds);
    let thread = Thread::new(&mut process, Warm).spawn(move || {
        for _ in 0..3 {
            group(|group| {
                first.increment_in(group);
                yield_now();
                second.increment_in(group);
            });
        }
    });
    yield_now();
    let cut = process.cut();
    // The cut must complete even with a gauge. Adding to a gauge can tear a staged group, but only
    // if another thread changes that gauge too.
    assert!(cut.is_complete(), "gave up on a thread that makes progress");
    assert_eq!(process.value(first), process.value(second), "part of a group");
    assert_reachable("a group is deferred across the last flip", cut.deferred > 0);
    finish(thread);
    process.assert_totals(&[(first, 3), (second, 3)]);
}

/// Like `back_to_back`, with groups that outgrow the thread's small staging log. The cut can only
/// complete if it gives the thread a large log while the groups run.
fn large_back_to_back() {
    let (mut process, series) = Process::new(SCALARS, [Counter; 3]);
    let increment = move |group: &Group| {
        for series in series {
            series.increment_in(group);
        }
    };
    let mut thread = Thread::new(&mut process, Idle);
    // The first group does not fit in the small log, so it requests the large log and will be torn.
    let first = during_empty_cut(|| {
        let first = thread.run(Group::open);
        thread.run(|| increment(&first));
        first
    });
    let thread = thread.spawn(move || {
        close(first);
        for _ in 0..2 {
            group(|group| {
                increment(group);
                assert_reachable("a large group is staged", is_staging());
                yield_now();
            });
        }
    });
    assert!(process.cut().is_complete(), "gave up on a thread that makes progress");
    let values = series.map(|series| process.value(series));
    assert_eq!(values, [values[0]; 3], "part of a group");
    finish(thread);
    process.assert_totals(&series.map(|series| (series, 3)));
}

/// Two groups make the cut flip three times. An ungrouped update after the groups races with the
/// last flip, for which the cut may skip the process-wide memory barrier.
fn flips_without_a_barrier() {
    let (mut process, [grouped, plain]) = Process::new(SCALARS, [Counter; 2]);
    let mut thread = Thread::new(&mut process, Warm);
    let first = thread.run(Group::open);
    thread.run(|| grouped.increment_in(&first));
    let thread = thread.spawn(move || {
        close(first);
        group(|group| {
            yield_now();
            grouped.increment_in(group);
        });
        plain.increment();
    });
    let cut = process.cut();
    assert!(cut.is_complete());
    let values = [grouped, plain].map(|series| process.value(series));
    assert!(values[0] == 2 || values[1] == 0, "an update without an earlier group");
    assert_reachable(
        "a flip has no barrier",
        cut.buffers_read == 3 && cut.barriers == 2 && values[1] == 1,
    );
    finish(thread);
    process.assert_totals(&[(grouped, 2), (plain, 1)]);
}

/// A group adds 1 to a gauge while another thread adds 2, so the gauge is odd if and only if the
/// cut includes the group's addition. An addition may first save the gauge's value for the cut.
fn contended_gauge(is_staged: bool) {
    let (mut process, [counter, gauge]) = Process::new(SCALARS, [Counter, Gauge]);
    let staged = is_staged.then(|| Thread::with_staged_group(&[counter, gauge]));
    let other = Thread::new(&mut process, Shardless);
    let grouped = match staged {
        Some((thread, group)) => thread.spawn(move || close(group)),
        None => Thread::new(&mut process, Warm).spawn(move || plain([counter, gauge])),
    };
    let change = GaugeChange::Add(2.0);
    let other = other.spawn(move || loom_tests::update(Update::Gauge { slot: gauge.slot, change }));
    assert!(process.cut().is_complete());
    assert_eq!(process.value(gauge) % 2, process.value(counter), "part of a group");
    [grouped, other].into_iter().for_each(finish);
    process.assert_totals(&[(counter, 1), (gauge, 3)]);
}

/// A group that was staged during an earlier cut closes during this one. The group may write its
/// updates before, after or during the flip.
fn staged_group_commits(kinds: [Kind; 2]) {
    let (mut process, series) = Process::new(SCALARS, kinds);
    let (thread, group) = Thread::with_staged_group(&series);
    let thread = thread.spawn(move || close(group));
    assert!(process.cut().is_complete());
    let values = series.map(|series| process.value(series));
    assert!(values == [0; 2] || values == [1; 2], "part of a group: {values:?}");
    finish(thread);
    process.assert_totals(&series.map(|series| (series, 1)));
}

/// A staged group makes a third update. It then stops staging and writes its updates directly,
/// because the log is full or the cut has ended.
fn staged_group_becomes_direct() {
    let (mut process, series) = Process::new(SCALARS, [Gauge, Counter, SetGauge]);
    let (thread, group) = Thread::with_staged_group(&series[..2]);
    let thread = thread.spawn(move || {
        series[2].increment_in(&group);
        close(group);
    });
    assert!(process.cut().is_complete());
    let values = series.map(|series| process.value(series));
    assert!(values == [0; 3] || values == [1; 3], "part of a group: {values:?}");
    finish(thread);
    process.assert_totals(&series.map(|series| (series, 1)));
}

// Each entry has the name of the test, the maximum number of preemptions, and the model.
models! {
    counter_and_histogram_are_atomic:
        2, group_is_atomic(SCALARS, [Counter, Histogram], Warm, staged);
    counter_and_gauge_are_atomic: 2, group_is_atomic(SCALARS, [Counter, Gauge], Warm, staged);
    two_gauges_are_atomic: 2, group_is_atomic(SCALARS, [SetGauge, Gauge], Idle, staged);
    a_group_of_a_shardless_writer_is_atomic:
        3, group_is_atomic(SCALARS, [Counter, Gauge], Shardless, plain);
    a_group_is_atomic_without_membarrier:
        1, group_is_atomic(FENCES, [Counter, Gauge], Warm, staged);
    nested_groups_are_atomic: 1, group_is_atomic(SCALARS, [Counter, Gauge, Counter], Warm, nested);
    nested_groups_of_a_shardless_writer_are_atomic:
        3, group_is_atomic(SCALARS, [Counter, Gauge, Counter], Shardless, nested);
    a_group_too_large_to_stage_is_atomic:
        1, group_is_atomic(SCALARS, [Gauge, Counter, SetGauge], Warm, overflowing);
    staged_counter_and_gauge_are_atomic: 3, staged_group_commits([Counter, Gauge]);
    staged_histogram_and_gauge_are_atomic: 3, staged_group_commits([Histogram, SetGauge]);
    a_group_that_stops_staging_is_atomic: 2, staged_group_becomes_direct();
    a_cut_completes_despite_back_to_back_counters: 0, back_to_back([Counter, Counter]);
    a_cut_completes_despite_back_to_back_gauges: 0, back_to_back([Gauge, Counter]);
    a_cut_completes_despite_back_to_back_large_groups: 0, large_back_to_back();
    repeated_flips_keep_the_order_of_updates: 1, flips_without_a_barrier();
    a_direct_group_with_a_contended_gauge_is_atomic: 1, contended_gauge(false);
    a_staged_group_with_a_contended_gauge_is_atomic: 2, contended_gauge(true);
}

// Each test breaks one step of the protocol. An entry has the name of the test, the broken step, a
// part of the expected failure message, the maximum number of preemptions, and the model.
mutation_tests! {
    fails_without_amending_the_saved_gauge:
        AmendGauge, "part of a group", 3, staged_group_commits([Counter, Gauge]);
    fails_without_staging: Stage, "gave up", 0, back_to_back([Counter, Counter]);
    fails_without_a_large_staging_log: LargeStaging, "gave up", 0, large_back_to_back();
    fails_if_the_gates_are_not_kept_closed: KeepClosed, RACE, 1, flips_without_a_barrier();
}
