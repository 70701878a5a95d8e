//! Totals are moved from one series to another after a cut, while a thread keeps recording.
//!
//! A *cut* adds what all threads have recorded to the totals. If it gives up waiting for a thread,
//! it is *incomplete*, and includes that thread's updates only *provisionally*: they are subtracted
//! again before the next cut.

use crate::{models, mutation_tests};
use loom_tests::Kind::{Counter, Histogram};
use loom_tests::Start::{self, Shardless, Warm};
use loom_tests::{
    BUCKETS, JOURNAL, ONE_BLOCK, Process, SCALARS, Thread, assert_reachable, close, finish,
};
use tachometer_kernel::model::Settings;
use tachometer_kernel::record::Group;

/// A counter's total is moved after a cut that may give up, while a thread adds to both counters.
/// No update is lost or doubled.
fn transfer_total(start: Start) {
    let (mut process, [from, to]) = Process::new(SCALARS, [Counter; 2]);
    let mut thread = Thread::new(&mut process, start);
    thread.run(|| from.increment());
    let thread = thread.spawn(move || [to, from].into_iter().for_each(|series| series.increment()));
    let cut = process.cut_without_waiting();
    let moved = process.value(from);
    let target_total = process.value(to);
    assert_reachable("a provisional update is moved", !cut.is_complete() && moved == 2);
    process.cutter.transfer(from.slot as usize, to.slot as usize, moved);
    assert_eq!([from, to].map(|series| process.value(series)), [0, target_total + moved]);
    finish(thread);
    assert_eq!([from, to].map(|series| process.latest(series)), [2 - moved, 1 + moved]);
    process.assert_totals(&[(from, 2 - moved), (to, 1 + moved)]);
}

/// A histogram that gets no more updates is merged into another histogram, in which a group of
/// updates is recording. As in the engine, the merge happens only if the cut is settled, which
/// means that it includes every update that had already begun. The cut may still be incomplete.
fn merged(settings: Settings) {
    let settings = Settings { pool: 2 * settings.pool, shared_pool: 2 * ONE_BLOCK, ..settings };
    let (mut process, [from, to]) = Process::new(settings, [Histogram; 2]);
    let mut thread = Thread::new(&mut process, Warm);
    thread.run(|| from.increment());
    let group = thread.run(Group::open);
    thread.run(|| to.increment_in(&group));
    let thread = thread.spawn(move || {
        to.increment_in(&group);
        close(group);
    });
    let cut = process.cut_without_waiting();
    let target_total = process.value(to);
    assert_reachable("the cut has part of the group", cut.is_settled() && target_total == 1);
    let merged = u64::from(cut.is_settled());
    if cut.is_settled() {
        process.cutter.merge(from.slot as usize, to.slot as usize);
    }
    assert_eq!(process.value(to), target_total + merged, "a value was not merged");
    finish(thread);
    process.assert_totals(&[(to, 2 + merged)]);
}

// Each entry has the name of the test, the maximum number of preemptions, and the model.
models! {
    a_transfer_loses_nothing: 2, transfer_total(Warm);
    a_transfer_loses_nothing_of_a_shardless_writer: 2, transfer_total(Shardless);
    a_merge_loses_nothing_from_the_journal: 2, merged(JOURNAL);
    a_merge_loses_nothing_from_the_buckets: 1, merged(BUCKETS);
}

// Each test breaks one step of the protocol. An entry has the name of the test, the broken step, a
// part of the expected failure message, the maximum number of preemptions, and the model.
mutation_tests! {
    fails_without_subtracting_provisional_updates:
        RollBack, "lost or doubled", 2, transfer_total(Warm);
    fails_without_flushing_journal_values: Flush, "not merged", 2, merged(JOURNAL);
    fails_if_a_merge_skips_the_saved_counts: MergeSaved, "lost", 1, merged(BUCKETS);
}
