//! Models of the protocols in the consensus probe itself. This module compiles their files, and stands in
//! for that crate's modules `primitives` and `time`.

#![allow(dead_code, reason = "the adapters use more of these files")]

#[path = "../../../crates/consensus/src/primitives/activity.rs"]
mod activity;
#[path = "../../../crates/consensus/src/primitives/arrivals.rs"]
mod arrivals;
#[path = "../../../crates/consensus/src/openraft_common/direct_writes.rs"]
mod direct_writes;
#[path = "../../../crates/consensus/src/primitives/own_entries.rs"]
mod own_entries;
pub mod sync;
#[path = "../../../crates/consensus/src/primitives/tally.rs"]
pub mod tally;
pub mod time;

use crate::probe::spawn;
use crate::{models, mutation_tests};
use activity::{Calls, InProgress, Slot};
use arrivals::Arrivals;
use direct_writes::DirectWrites;
use loom_tests::{Kind, Process, SCALARS, Start, Thread, assert_reachable, finish};
use own_entries::OwnEntries;
use std::sync::Arc;
use std::time::Duration;
use sync::Mutation::{self, Split, Unordered};
use sync::{MUTATION, Published};
use tally::{Least, Tally};
use time::{Instant, NOW, now};

fn with(mutation: Mutation, model: fn()) {
    struct Restore;
    impl Drop for Restore {
        fn drop(&mut self) {
            MUTATION.set(None);
        }
    }
    let _restore = Restore;
    MUTATION.set(Some(mutation));
    model();
}

fn contested_tally() {
    let tally = Arc::new(Tally::default());
    let threads = [1, 2].map(|amount| spawn(&tally, move |tally| tally.add(amount)));
    let first = spawn(&tally, Tally::take).join().unwrap();
    threads.into_iter().for_each(|thread| thread.join().unwrap());
    assert_eq!(first + tally.take(), 3, "miscounted");
    assert_reachable("a take is between the additions", first == 1);
}

/// A write is committed, counted and skipped, while the collector takes the tally and a cut.
fn skipped_write() {
    let (mut process, [writes]) = Process::new(SCALARS, [Kind::Counter]);
    let words = Arc::new((Published::default(), Tally::default()));
    let shared = words.clone();
    let thread = Thread::new(&mut process, Start::Warm).spawn(move || {
        shared.0.set(1);
        writes.increment();
        shared.1.add(1);
    });
    let (estimated, index) = spawn(&words, |words| (words.1.take(), words.0.get())).join().unwrap();
    assert!(estimated <= index, "out of order");
    assert!(process.cut().is_complete());
    assert!(estimated <= process.value(writes), "out of order");
    assert_reachable("the write is taken", estimated == 1);
    finish(thread);
}

fn round_trips() {
    let least = Arc::new(Least::default());
    let threads = [1, 2].map(|value| spawn(&least, move |least| least.offer(value)));
    let first = spawn(&least, Least::take).join().unwrap();
    threads.into_iter().for_each(|thread| thread.join().unwrap());
    assert!([first, least.take()].contains(&Some(1)), "the fastest is lost");
}

/// One flush comes and goes, while another begins and hangs.
fn flushes() {
    NOW.set(10);
    let slot = Arc::new(Slot::default());
    let quick = spawn(&slot, |slot| slot.claim(Instant(1)).then(|| slot.free()));
    let has_slot = spawn(&slot, |slot| slot.claim(Instant(2))).join().unwrap();
    quick.join().unwrap();
    let expected = if has_slot { (1, Duration::from_secs(8)) } else { (0, Duration::ZERO) };
    assert_eq!(slot.read(), expected, "a hang is hidden");
    assert_reachable("the slot is taken", !has_slot);
}

/// A request opens in a busy group, and is not the one that adds to the arrivals, during two scans.
fn uncounted_arrival() {
    let (mut process, []) = Process::new(SCALARS, []);
    let group = Arc::new((Arrivals::default(), Published::default()));
    (0..2).for_each(|_| group.0.add_one_if(|_| true));
    let shared = group.clone();
    let client = Thread::new(&mut process, Start::Warm).spawn(move || {
        shared.1.set(1);
        shared.0.add_one_if(|_| false);
    });
    let scan = |group: &(Arrivals, Published)| (group.0.take() > 0).then(|| group.1.get());
    let scans = spawn(&group, move |group| {
        let first = scan(group);
        process.cut();
        [first, scan(group)]
    });
    let scans = scans.join().unwrap();
    finish(client);
    let last = scan(&group);
    assert!(scans.contains(&Some(1)) || last == Some(1), "a hang is hidden");
    assert_reachable(
        "only the second scan sees the request",
        scans[0] == Some(0) && last.is_none(),
    );
}

/// A batch has a wrapped and a direct command. Its client is answered early, and writes again.
fn mixed_writes() {
    let writes = Arc::new(DirectWrites::default());
    writes.on_proposed(1);
    writes.on_applying();
    let client = spawn(&writes, |writes| {
        writes.on_answered(Some(1), 1, |_| panic!("miscounted"));
        writes.on_proposed(1);
    });
    let first = spawn(&writes, |writes| writes.on_applied(2, 2, drop)).join().unwrap();
    client.join().unwrap();
    assert_eq!(first + writes.on_applied(3, 1, drop), 1, "miscounted");
    assert_reachable("the direct command is counted late", first == 0);
}

/// A follower drops a cancelled command while another is proposed, which it then applies as the leader.
fn lost_write() {
    let writes = Arc::new(DirectWrites::default());
    writes.on_proposed(1);
    writes.on_ended(1);
    let client = spawn(&writes, |writes| writes.on_proposed(1));
    spawn(&writes, |writes| writes.forget_cancelled()).join().unwrap();
    client.join().unwrap();
    assert_eq!(writes.on_applied(2, 2, drop), 1, "miscounted");
}

/// A former leader is elected again while it applies its own entry and its successor's.
fn second_term() {
    let entries = Arc::new(OwnEntries::default());
    entries.on_appended(1, true);
    entries.on_appended(2, false);
    let log = spawn(&entries, |entries| entries.on_appended(3, true));
    let machine = spawn(&entries, |entries| {
        assert_eq!(entries.count_in(1..3), 1, "miscounted");
        entries.on_applied(3);
    });
    log.join().unwrap();
    machine.join().unwrap();
    assert_eq!(entries.count_in(3..4), 1, "miscounted");
}

/// After a long idle time, an operation and a call begin while their ages are read.
fn work_after_idleness() {
    NOW.set(1);
    let work = Arc::new((InProgress::default(), Calls::default()));
    work.1.begin();
    work.1.read();
    work.1.end();
    NOW.set(100);
    let reader = spawn(&work, |work| (work.0.read(), work.1.read()));
    work.0.set(1, Some(now()));
    work.1.begin();
    let ((count, age), call) = reader.join().unwrap();
    assert!(age.max(call.unwrap_or_default()).is_zero(), "idle time was counted");
    assert_reachable("both are seen", count == 1 && call.is_some());
}

models! {
    a_tally_is_taken_once: 3, contested_tally();
    an_estimate_is_not_ahead_of_its_count_or_index: 2, skipped_write();
    the_fastest_round_trip_is_kept: 3, round_trips();
    a_flush_keeps_its_slot: 3, flushes();
    a_request_that_adds_nothing_is_seen: 2, uncounted_arrival();
    only_direct_commands_are_counted: 3, mixed_writes();
    a_follower_drops_only_cancelled_commands: 3, lost_write();
    only_own_entries_are_counted: 3, second_term();
    new_work_is_not_old: 3, work_after_idleness();
}

mutation_tests! {
    fails_if_a_tally_is_not_atomic: None, "miscounted", 3, with(Split, contested_tally);
    fails_if_a_tally_is_not_released: None, "out of order", 2, with(Unordered, skipped_write);
    fails_if_an_offer_is_not_atomic: None, "is lost", 3, with(Split, round_trips);
    fails_if_a_claim_is_not_atomic: None, "is hidden", 3, with(Split, flushes);
    fails_if_no_barrier_follows_a_scan: HeavyBarrier, "is hidden", 2, uncounted_arrival();
    fails_if_taking_commands_is_not_atomic: None, "miscounted", 3, with(Split, mixed_writes);
    fails_if_dropping_commands_is_not_atomic: None, "miscounted", 3, with(Split, lost_write);
    fails_if_a_term_is_not_released: None, "miscounted", 3, with(Unordered, second_term);
    fails_if_a_start_is_not_released: PublishedStore, "idle time", 3, work_after_idleness();
}
