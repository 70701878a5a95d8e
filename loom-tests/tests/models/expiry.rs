//! Series are added to a lookup table and removed from it while a thread looks them up. The memory
//! and slots of removed series are reused.
//!
//! A *slot* is the index of a series in the recording buffers. A *cut* adds what all threads have
//! recorded to the totals, and frees the slots that were *retired* before it. A *staged* group
//! holds its updates back until it closes.

use crate::{RACE, models, mutation_tests};
use loom::cell::UnsafeCell;
use loom::sync::atomic::{AtomicBool, Ordering};
use loom_tests::Kind::{self, Counter, Gauge, Histogram};
use loom_tests::Start::{self, Shardless, Warm};
use loom_tests::{Process, SCALARS, Series, Thread, assert_reachable, close, finish, group};
use std::sync::Arc;
use tachometer_kernel::cut::Cut;
use tachometer_kernel::record::{Access, FastAccess};
use tachometer_kernel::retire;
use tachometer_kernel::table::{Hashed, Table};

/// An entry of the table. All entries have the same hash. Loom reports any race on `series`, which
/// is `None` once the entry has been freed.
struct TableEntry {
    key: u8,
    series: UnsafeCell<Option<Series>>,
}

// SAFETY: loom runs one thread at a time, and fails the model on a race.
unsafe impl Sync for TableEntry {}

impl Hashed for TableEntry {
    fn hash(&self) -> u64 {
        0
    }
}

impl TableEntry {
    fn new(key: u8, series: Series) -> Arc<TableEntry> {
        Arc::new(TableEntry { key, series: UnsafeCell::new(Some(series)) })
    }

    fn series(&self) -> Series {
        // SAFETY: loom checks the access.
        self.series.with(|series| unsafe { *series }).expect("the entry was freed")
    }

    /// Simulates freeing the entry.
    fn poison(&self) {
        // SAFETY: loom checks the access.
        self.series.with_mut(|series| unsafe { *series = None });
    }
}

/// Increments the series with `key`, by the fast path if possible. Returns `false` if the table
/// does not have the key.
fn increment(table: &Table<TableEntry>, key: u8) -> bool {
    let is_match = |entry: &TableEntry| entry.key == key;
    if let Some(access) = FastAccess::try_enter()
        && table
            .get(&access, 0, is_match)
            .is_some_and(|found| access.try_apply(found.series().update()))
    {
        return true;
    }
    let access = Access::enter();
    table.get(&access, 0, is_match).map(|found| access.apply(found.series().update())).is_some()
}

/// Inserting the third entry moves the table to a larger array, and a cut frees the old array. A
/// concurrent lookup must still find the first entry.
fn table_grows() {
    let (mut process, [old, new]) = Process::new(SCALARS, [Counter; 2]);
    let table = Arc::new(Table::new());
    table.insert(TableEntry::new(0, old));
    let reader = table.clone();
    let thread =
        Thread::new(&mut process, Warm).spawn(move || [1, 0].map(|key| increment(&reader, key)));
    table.insert(TableEntry::new(1, new));
    table.insert(TableEntry::new(2, new));
    process.cut();
    let [has_new, has_old] = finish(thread);
    assert!(has_old, "an entry was not found");
    assert_reachable("the new entry is found", has_new);
    process.assert_totals(&[(old, 1), (new, has_new.into())]);
}

/// A series is removed and its slot is retired, while a thread increments the series. The next
/// series in that slot must not inherit the update. If `is_grouped` is set, the thread makes its
/// update inside a group.
fn slot_is_reused(kind: Kind, start: Start, is_grouped: bool, cut: fn(&mut Process) -> Cut) {
    let (mut process, [old]) = Process::new(SCALARS, [kind]);
    let table = Arc::new(Table::new());
    let entry = TableEntry::new(0, old);
    table.insert(entry.clone());
    let reader = table.clone();
    let thread = Thread::new(&mut process, start).spawn(move || {
        if is_grouped { group(|_| increment(&reader, 0)) } else { increment(&reader, 0) }
    });
    if is_grouped {
        // The group can open during this extra cut, and is then staged.
        cut(&mut process);
    }
    table.remove(&entry);
    retire(old.range());
    let is_complete = cut(&mut process).is_complete();
    // If the cut has released the table's reference, no thread may use the entry any more.
    if Arc::strong_count(&entry) == 1 {
        entry.poison();
    }
    let new = Series::register(&mut process.slots, kind);
    assert_eq!(new == old, is_complete, "a slot is reused after a complete cut");
    new.increment();
    let has_recorded = finish(thread);
    assert_reachable("the slot is reused after an update", has_recorded && new == old);
    process.assert_totals(&[(new, 1)]);
    assert_eq!(Arc::strong_count(&entry), 1, "the entry was never freed");
}

/// A thread has just created a series, which is removed before or during its update. The next cut
/// gives the final value. The thread looks the series up again inside its update if `looks_again`
/// is set, and records in a new series if it is gone.
fn first_update(start: Start, looks_again: bool, cut: fn(&mut Process) -> Cut) {
    let (mut process, [old, new]) = Process::new(SCALARS, [Counter; 2]);
    let (table, entry) = (Arc::new(Table::new()), TableEntry::new(0, old));
    table.insert(entry.clone());
    let reader = table.clone();
    let thread = Thread::new(&mut process, start).spawn(move || {
        if !looks_again {
            old.increment();
        } else if !increment(&reader, 0) {
            new.increment();
        }
    });
    table.remove(&entry);
    let final_value = cut(&mut process).is_settled().then(|| process.value(old));
    finish(thread);
    process.cut();
    let final_value = final_value.unwrap_or(process.value(old));
    assert_eq!(final_value + process.value(new), 1, "the update was lost or doubled");
    assert_reachable("the update is in the final value", final_value == 1);
    assert_reachable("the update is in a new series", final_value == 0);
}

#[test]
fn fails_if_a_first_update_does_not_look_its_series_up_again() {
    let model = || first_update(Warm, false, Process::cut);
    loom_tests::assert_fails_if_weakened(loom_tests::Site::None, "lost", Some(2), model);
}

/// A thread has a handle to a series, which ends before or during the handle's first update. If the
/// thread sees the end, it records in a new series. It must check for the end inside its update.
fn first_update_through_a_handle(start: Start, checks_inside: bool) {
    let (mut process, [old, new]) = Process::new(SCALARS, [Counter; 2]);
    let has_ended = Arc::new(AtomicBool::new(false));
    let flag = has_ended.clone();
    let thread = Thread::new(&mut process, start).spawn(move || {
        let series = || if flag.load(Ordering::Relaxed) { new } else { old };
        if !checks_inside {
            series().increment();
        } else if let Some(access) = FastAccess::try_enter() {
            access.apply(series().update());
        } else {
            let access = Access::enter();
            access.apply(series().update());
        }
    });
    has_ended.store(true, Ordering::Relaxed);
    assert!(process.cut().is_settled());
    let final_value = process.value(old);
    finish(thread);
    process.cut();
    assert_eq!(final_value + process.value(new), 1, "the update was lost or doubled");
    assert_reachable("the update is in the final value", final_value == 1);
    assert_reachable("the update is in a new series", final_value == 0);
}

#[test]
fn fails_if_a_handle_checks_for_the_end_before_its_update() {
    let model = || first_update_through_a_handle(Warm, false);
    loom_tests::assert_fails_if_weakened(loom_tests::Site::None, "lost", Some(2), model);
}

/// A slot is retired while a group has a staged update for it. The next series in that slot must
/// not receive the update.
fn slot_is_reused_after_staging(kind: Kind) {
    let (mut process, [old]) = Process::new(SCALARS, [kind]);
    let (thread, group) = Thread::with_staged_group(&[old]);
    let thread = thread.spawn(move || close(group));
    retire(old.range());
    process.cut();
    assert_eq!(Series::register(&mut process.slots, kind), old, "the slot is not reused");
    finish(thread);
    process.assert_totals(&[(old, 0)]);
}

// Each entry has the name of the test, the maximum number of preemptions, and the model.
models! {
    lookups_succeed_while_the_table_grows: 2, table_grows();
    a_removal_loses_no_first_update: 2, first_update(Warm, true, Process::cut);
    a_removal_loses_no_first_update_of_a_stuck_shardless_writer:
        2, first_update(Shardless, true, Process::cut_without_waiting);
    a_removal_loses_no_first_update_through_a_handle: 2, first_update_through_a_handle(Warm, true);
    a_removal_loses_no_first_update_through_a_shardless_writers_handle:
        2, first_update_through_a_handle(Shardless, true);
    a_reused_counter_starts_empty: 2, slot_is_reused(Counter, Warm, false, Process::cut);
    a_reused_gauge_starts_empty: 2, slot_is_reused(Gauge, Warm, false, Process::cut);
    a_reused_histogram_starts_empty: 2, slot_is_reused(Histogram, Warm, false, Process::cut);
    a_shardless_writer_cannot_update_a_reused_gauge:
        2, slot_is_reused(Gauge, Shardless, false, Process::cut);
    a_group_cannot_update_a_reused_slot: 1, slot_is_reused(Counter, Warm, true, Process::cut);
    a_staged_group_cannot_update_a_reused_counter: 3, slot_is_reused_after_staging(Counter);
    a_staged_group_cannot_update_a_reused_gauge: 3, slot_is_reused_after_staging(Gauge);
    a_stuck_group_prevents_reuse:
        1, slot_is_reused(Counter, Warm, true, Process::cut_without_waiting);
    a_stuck_shardless_writer_prevents_reuse:
        2, slot_is_reused(Counter, Shardless, true, Process::cut_without_waiting);
}

// Each test breaks one step of the protocol. An entry has the name of the test, the broken step, a
// part of the expected failure message, the maximum number of preemptions, and the model.
mutation_tests! {
    fails_if_publishing_an_entry_is_relaxed: TablePublish, RACE, 2, table_grows();
}
