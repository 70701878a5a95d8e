//! Models of the table that keeps the slowest operations of an interval.
//!
//! Threads offer operations while `take` empties the table and starts the next interval. The
//! slowest operations must be kept, and none may be duplicated or *torn* (partly written). The
//! *floor*, the minimum duration to enter the table, must be reset for each interval.
//!
//! `Table::new(ranks, records)` keeps `ranks` operations, and has `records` records in all. The
//! spare records are for offers in progress.

use crate::{models, mutation_tests};
use loom::thread::{self, JoinHandle};
use loom_tests::assert_reachable;
use std::sync::Arc;
use tachometer_kernel::slowest::Table;

/// Offers an operation whose record has the duration in both words, so that tearing is detected.
fn offer(table: &Table<2>, duration: u64) {
    table.offer(duration, || [duration; 2]);
}

fn spawn_offer(table: &Arc<Table<2>>, duration: u64) -> JoinHandle<()> {
    let table = table.clone();
    thread::spawn(move || offer(&table, duration))
}

/// Empties the table, and returns the durations in ascending order.
fn take(table: &Table<2>) -> Vec<u64> {
    let mut all = Vec::new();
    let missed = table.take(|[first, second]| {
        assert!(first == second && first != 0, "a record is torn");
        all.push(first);
    });
    assert_eq!(missed, 0);
    all.sort_unstable();
    all
}

/// Two threads compete for the lowest rank of a full table.
fn competing() {
    let table = Arc::new(Table::new(2, 4));
    offer(&table, 10);
    offer(&table, 25);
    for thread in [20, 30].map(|duration| spawn_offer(&table, duration)) {
        thread.join().unwrap();
    }
    assert_eq!(take(&table), [25, 30]);
}

/// Two offers race with `take`, and may reuse the record that `take` has just read.
fn offers_overlap_a_take() {
    let table = Arc::new(Table::new(1, 3));
    offer(&table, 10);
    let threads = [20, 30].map(|duration| spawn_offer(&table, duration));
    let mut all = take(&table);
    for thread in threads {
        thread.join().unwrap();
    }
    all.extend(take(&table));
    assert_eq!(all.iter().filter(|duration| **duration == 30).count(), 1, "{all:?}");
    assert!(all.len() == 1 || all[0] != all[1], "an operation was taken twice");
    assert_reachable("both intervals have a new operation", all == [20, 30]);
}

/// A thread raises the floor while `take` runs. If `take` got the operation, the next interval must
/// accept a faster one.
fn next_interval() {
    let table = Arc::new(Table::new(1, 3));
    let thread = spawn_offer(&table, 20);
    let first = take(&table);
    thread.join().unwrap();
    offer(&table, 5);
    let expected = if first.is_empty() { 20 } else { 5 };
    assert_eq!(take(&table), [expected], "the floor is that of an earlier interval");
    assert_reachable("the first take has the operation", !first.is_empty());
}

// Each entry has the name of the test, the maximum number of preemptions, and the model.
models! {
    competing_offers_keep_the_slowest: 3, competing();
    offers_during_a_take_are_reported_once: 2, offers_overlap_a_take();
    the_floor_is_reset_for_each_interval: 3, next_interval();
}

// Each test breaks one step of the protocol. An entry has the name of the test, the broken step, a
// part of the expected failure message, the maximum number of preemptions, and the model.
mutation_tests! {
    fails_if_publishing_is_relaxed: SlowestPublish, "is torn", 3, next_interval();
    fails_without_advancing_the_interval:
        SlowestInterval, "an earlier interval", 3, next_interval();
}
