//! References that each thread counts for itself, and the cohorts of requests that are made of them.
//! A model's table has one entry, so a second key takes that entry over or falls back to the shared
//! count.

use crate::{RACE, models, mutation_tests};
use loom::cell::UnsafeCell;
use loom::thread::JoinHandle;
use loom_tests::Start::{self, Cold, Shardless, Warm};
use loom_tests::{Kind, Process, SCALARS, Series, Thread, assert_reachable, finish};
use std::sync::Arc;
use tachometer_kernel::cohorts::Cohorts;
use tachometer_kernel::record::{FastAccess, end_thread};
use tachometer_kernel::refs::{Owner, Slot, SlotRef, drop_after_lookups, drop_orphans};
use tachometer_kernel::table::{Hashed, Table};
use tachometer_kernel::{census, retire};

/// Whether a [`Value`] has been dropped. Loom reports any race on it.
#[derive(Default)]
struct IsFreed(UnsafeCell<bool>);

// SAFETY: loom runs one thread at a time, and fails the model on a race.
unsafe impl Sync for IsFreed {}

impl IsFreed {
    fn get(&self) -> bool {
        // SAFETY: loom checks the access.
        self.0.with(|is_freed| unsafe { *is_freed })
    }
}

struct Value(Arc<IsFreed>);

impl Drop for Value {
    fn drop(&mut self) {
        // A failed model has no execution to record the access in.
        if !std::thread::panicking() {
            // SAFETY: loom checks the access.
            self.0.0.with_mut(|is_freed| unsafe { *is_freed = true });
        }
    }
}

/// Spawns a thread that has `references`. If the model fails, they are leaked instead of being
/// dropped outside of its execution.
fn spawn_with<T: 'static>(
    thread: Thread,
    references: T,
    body: impl FnOnce(T) + 'static,
) -> JoinHandle<()> {
    let references = std::mem::ManuallyDrop::new(references);
    thread.spawn(move || body(std::mem::ManuallyDrop::into_inner(references)))
}

/// Runs `count` on a thread that starts after the others. Loom remembers only the last access to a
/// word, so it would miss that an earlier load races with another thread's load and store.
fn race<T: 'static>(count: impl FnOnce() -> T + 'static) -> T {
    loom::thread::spawn(count).join().unwrap()
}

/// Returns an owner that is never dropped.
fn leaked<T: Send + Sync>(value: T) -> &'static Owner<T> {
    Box::leak(Box::new(Owner::new(value)))
}

#[derive(Clone, Copy, PartialEq)]
enum End {
    /// The thread that took the reference drops it.
    Here,
    /// Another thread drops it.
    Elsewhere,
    /// The thread drops it, and gives its entry to another key.
    Reassigned,
}

/// The owner is dropped while a thread uses the value and drops the last reference.
fn owner_goes_first(end: End) {
    let (mut process, []) = Process::new(SCALARS, []);
    let is_freed = Arc::new(IsFreed::default());
    let (owner, other) = (Owner::new(Value(is_freed.clone())), leaked(()));
    let mut thread = Thread::new(&mut process, Cold);
    let reference = thread.run(|| owner.take_ref());
    if end == End::Elsewhere {
        thread = Thread::new(&mut process, Shardless);
    }
    let seen = is_freed.clone();
    let thread = spawn_with(thread, reference, move |reference| {
        let reference = std::mem::ManuallyDrop::new(reference);
        assert!(!seen.get(), "freed too early");
        drop(std::mem::ManuallyDrop::into_inner(reference));
        if end == End::Reassigned {
            std::mem::forget(other.take_ref());
        }
    });
    race(|| {
        drop(owner);
        drop_orphans();
    });
    assert_reachable("the value is freed before the join", is_freed.get());
    assert_reachable("the value is an orphan", !is_freed.get());
    thread.join().unwrap();
    drop_orphans();
    assert!(is_freed.get(), "never freed");
}

/// One reference stays, while its thread takes another that is dropped as by a second thread.
fn one_stays() {
    let (mut process, []) = Process::new(SCALARS, []);
    let (owner, other) = (leaked(()), leaked(()));
    let [mut taker, mut dropper] = [Cold, Shardless].map(|start| Thread::new(&mut process, start));
    std::mem::forget(taker.run(|| owner.take_ref()));
    let thread = taker.spawn(move || {
        drop(other.take_ref());
        let reference = owner.take_ref();
        dropper.run(|| drop(reference));
    });
    assert!(matches!(race(|| owner.ref_count()), 1 | 2), "miscounted");
    thread.join().unwrap();
    assert_eq!([owner.ref_count(), other.ref_count()], [1, 0], "miscounted");
}

/// An idle entry goes to another key while the references to its old key are counted.
fn entry_is_reassigned() {
    let (mut process, []) = Process::new(SCALARS, []);
    let (old, new) = (leaked(()), leaked(()));
    let mut thread = Thread::new(&mut process, Cold);
    thread.run(|| drop(old.take_ref()));
    let thread = thread.spawn(move || std::mem::forget(new.take_ref()));
    assert_eq!(race(|| old.ref_count()), 0, "miscounted");
    thread.join().unwrap();
    assert_eq!(new.ref_count(), 1, "miscounted");
}

/// Two threads list their tables at once.
fn first_references() {
    let (mut process, []) = Process::new(SCALARS, []);
    let owner = leaked(());
    let threads = [Warm, Warm].map(|start| Thread::new(&mut process, start));
    for thread in threads.map(|it| it.spawn(move || std::mem::forget(owner.take_ref()))) {
        thread.join().unwrap();
    }
    assert_eq!(owner.ref_count(), 2, "miscounted");
}

/// A timer's series is retired before the timer records. The next series in that slot must not
/// inherit the update.
fn slot_is_retired(start: Start) {
    let (mut process, [old]) = Process::new(SCALARS, [Kind::Histogram]);
    let mut thread = Thread::new(&mut process, Warm);
    let reference = thread.run(|| SlotRef::new(Slot::Histogram(old.slot))).expect("a free entry");
    if start != Warm {
        thread = Thread::new(&mut process, start);
    }
    retire(old.range());
    let thread = spawn_with(thread, reference, move |reference| {
        old.increment();
        drop(reference);
    });
    let mut process = race(|| {
        process.cut();
        process
    });
    let new = Series::register(&mut process.slots, Kind::Histogram);
    assert_reachable("the slot is reused", new == old);
    assert_reachable("the slot is kept", new != old);
    finish(thread);
    process.assert_totals(&[(new, 0)]);
    let last = Series::register(&mut process.slots, Kind::Histogram);
    assert!(new == old || last == old, "the slot is never reused");
}

/// The entry of a table that leads to a series.
struct Member(Series);

impl Hashed for Member {
    fn hash(&self) -> u64 {
        0
    }
}

/// Retires the slot of a series when it is dropped.
struct SlotOwner(Series);

impl Drop for SlotOwner {
    fn drop(&mut self) {
        retire(self.0.range());
    }
}

/// A thread looks a series up and takes a reference for a guard, while the series is removed. The
/// next series in that slot must not inherit the guard's update.
fn reference_through_a_lookup() {
    let (mut process, [old]) = Process::new(SCALARS, [Kind::Counter]);
    let (table, member) = (Arc::new(Table::new()), Arc::new(Member(old)));
    table.insert(member.clone());
    let mut thread = Thread::new(&mut process, Warm);
    thread.run(|| drop(SlotRef::new(Slot::Scalar(old.slot))));
    // Loom does not see the ordering that `Arc` gives, so `table` must outlive both threads.
    let (shared, remover) = (table.clone(), table.clone());
    let thread = thread.spawn(move || {
        let reference = FastAccess::try_enter().and_then(|access| {
            let Member(series) = shared.get(&access, 0, |_| true)?;
            SlotRef::try_new(Slot::Scalar(series.slot))
        });
        assert_reachable("the lookup takes a reference", reference.is_some());
        if reference.is_some() {
            old.increment();
        }
    });
    let mut process = race(move || {
        remover.remove(&member);
        drop_after_lookups(Box::new(SlotOwner(old)));
        process.cut();
        process.cut();
        process
    });
    let new = Series::register(&mut process.slots, Kind::Counter);
    assert_reachable("the slot is reused", new == old);
    finish(thread);
    process.assert_totals(&[(new, 0)]);
}

/// A thread takes over the table of one that has ended, leaves a reference in it and ends too,
/// while a cut removes unused tables from the list.
fn table_is_taken_over() {
    let (mut process, []) = Process::new(SCALARS, []);
    let owner = leaked(());
    let [mut first, second] = [Cold, Cold].map(|start| Thread::new(&mut process, start));
    first.run(|| {
        drop(owner.take_ref());
        end_thread();
    });
    let second = second.spawn(move || {
        std::mem::forget(owner.take_ref());
        end_thread();
    });
    race(move || process.cut());
    second.join().unwrap();
    assert_eq!(owner.ref_count(), 1, "miscounted");
}

/// The last reference of a thread that has ended is dropped, a cut removes that thread's table, and
/// the owner is dropped, each on a thread of its own.
fn table_is_removed() {
    let (mut process, []) = Process::new(SCALARS, []);
    let is_freed = Arc::new(IsFreed::default());
    let owner = std::mem::ManuallyDrop::new(Owner::new(Value(is_freed.clone())));
    let [mut taker, dropper] = [Cold, Shardless].map(|start| Thread::new(&mut process, start));
    let reference = taker.run(|| owner.take_ref());
    taker.run(end_thread);
    let seen = is_freed.clone();
    let dropper = spawn_with(dropper, reference, move |reference| {
        let reference = std::mem::ManuallyDrop::new(reference);
        assert!(!seen.get(), "freed too early");
        drop(std::mem::ManuallyDrop::into_inner(reference));
    });
    let cutter = loom::thread::spawn(move || _ = process.cut());
    race(|| drop(std::mem::ManuallyDrop::into_inner(owner)));
    [dropper, cutter].into_iter().for_each(finish);
    drop_orphans();
    assert!(is_freed.get(), "never freed");
}

/// Reviews `cohorts`, and returns the number of open requests.
fn count(cohorts: &Cohorts<(), ()>) -> usize {
    let mut open = 0;
    cohorts.review(|| (), |(), (), count| open += count);
    open
}

/// A request joins a cohort and hangs, while another ends and reviews close and free cohorts. If
/// `shares_census`, the review after the cut uses a census from before it.
fn hanging_request(start: Start, shares_census: bool) {
    let (mut process, [_]) = Process::new(SCALARS, [Kind::Counter]);
    let cohorts: &Cohorts<(), ()> = Box::leak(Box::new(Cohorts::new(())));
    let quick = cohorts.join();
    let client = Thread::new(&mut process, start).spawn(|| std::mem::forget(cohorts.join()));
    let seen = race(move || {
        count(cohorts);
        drop(quick);
        let _census = shares_census.then(census::share);
        count(cohorts);
        process.cut();
        count(cohorts)
    });
    finish(client);
    assert_reachable("the request is seen only after the cut", seen == 0);
    assert_eq!(count(cohorts), 1, "a hang is hidden");
}

/// Like [`hanging_request`], but the review after the closing is on another thread than the cut.
fn review_races_with_cut() {
    let (mut process, [_]) = Process::new(SCALARS, [Kind::Counter]);
    let cohorts: &Cohorts<(), ()> = Box::leak(Box::new(Cohorts::new(())));
    let quick = cohorts.join();
    let client = Thread::new(&mut process, Warm).spawn(|| std::mem::forget(cohorts.join()));
    let cutter = race(move || {
        count(cohorts);
        drop(quick);
        loom::thread::spawn(move || _ = process.cut())
    });
    race(|| count(cohorts));
    [client, cutter].into_iter().for_each(finish);
    assert_eq!(count(cohorts), 1, "a hang is hidden");
}

models! {
    a_request_that_hangs_is_counted: 2, hanging_request(Warm, false);
    a_request_that_a_census_has_missed_is_counted: 2, hanging_request(Warm, true);
    a_request_is_counted_while_another_thread_cuts: 1, review_races_with_cut();
    a_table_that_is_taken_over_stays_listed: 2, table_is_taken_over();
    a_value_is_freed_after_its_table_is_removed: 2, table_is_removed();
    a_shardless_request_that_hangs_is_counted: 2, hanging_request(Shardless, false);
    a_value_outlives_its_owner: 3, owner_goes_first(End::Here);
    a_value_outlives_its_owner_on_another_thread: 3, owner_goes_first(End::Elsewhere);
    a_value_is_freed_after_its_entry_is_reassigned: 3, owner_goes_first(End::Reassigned);
    a_reference_that_stays_is_counted: 3, one_stays();
    other_keys_are_not_counted: 3, entry_is_reassigned();
    each_table_is_listed: 3, first_references();
    a_slot_is_not_reused_under_the_reference_of_a_lookup: 2, reference_through_a_lookup();
    a_slot_is_not_reused_under_a_timer: 2, slot_is_retired(Warm);
    a_slot_is_not_reused_under_another_threads_timer: 2, slot_is_retired(Shardless);
}

mutation_tests! {
    fails_if_a_cohort_ends_before_a_cut: CohortBatch, "is hidden", 2, hanging_request(Warm, false);
    fails_if_an_old_census_ends_a_cohort: CensusBatch, "is hidden", 2, hanging_request(Warm, true);
    fails_if_a_freed_batch_is_relaxed: BatchFreed, "is hidden", 1, review_races_with_cut();
    fails_if_a_listing_is_relaxed: RosterListing, "miscounted", 2, table_is_taken_over();
    fails_if_closing_a_table_is_relaxed: RefClose, "miscounted", 2, table_is_taken_over();
    fails_if_a_table_is_removed_although_listed_again: RosterChecking, "miscounted", 2, table_is_taken_over();
    fails_if_a_removal_is_relaxed: RosterRemoval, RACE, 2, table_is_removed();
    fails_if_an_orphan_is_freed: RefKeepsValue, RACE, 3, owner_goes_first(End::Here);
    fails_if_a_drop_is_relaxed: RefDropHere, RACE, 3, owner_goes_first(End::Here);
    fails_if_a_drop_elsewhere_is_relaxed: RefDropElsewhere, RACE, 3, owner_goes_first(End::Elsewhere);
    fails_if_a_new_key_is_relaxed: RefKey, RACE, 3, owner_goes_first(End::Reassigned);
    fails_if_a_busy_entry_is_reassigned: RefIdle, "miscounted", 3, one_stays();
    fails_if_the_counts_are_loaded_in_the_other_order: RefOrder, "miscounted", 3, one_stays();
    fails_without_a_second_look_at_the_key: RefRecheck, "miscounted", 3, entry_is_reassigned();
    fails_if_a_slot_is_retired_during_a_lookup: RefAfterLookup, "lost or doubled", 2, reference_through_a_lookup();
    fails_if_a_timers_slot_is_reused: RefKeepsSlot, "lost or doubled", 2, slot_is_retired(Warm);
}
