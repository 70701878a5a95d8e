//! Models of the table that holds the start times of operations in progress, one in each *slot*.
//!
//! Operations begin and end on several threads while the table is read. A reading includes every
//! open operation, and no operation that has ended.

use crate::{models, mutation_tests};
use loom::thread;
use loom_tests::assert_reachable;
use std::sync::Arc;
use tachometer_kernel::operations::{Reading, Table};

/// Two threads begin operations at the times 10 and 20, and both try slot 0 first. The main thread
/// then ends the operations.
fn competing(capacity: usize) {
    let table = Arc::new(Table::new(capacity));
    let threads = [10, 20].map(|start| {
        let table = table.clone();
        thread::spawn(move || table.begin(start, 0))
    });
    let tickets = threads.map(|thread| thread.join().unwrap());
    let reading = table.read();
    let tickets = Vec::from_iter(tickets.into_iter().flatten());
    assert_eq!(reading.count, tickets.len(), "an open operation is missing");
    assert_eq!(reading.count, capacity);
    assert!(capacity == 1 || reading.oldest == Some(10));
    for ticket in tickets {
        table.end(ticket);
    }
    assert_eq!(table.read(), Reading::default());
}

/// One operation stays open while two threads share the other slot.
fn stalled() {
    let table = Arc::new(Table::new(2));
    let stalled = table.begin(10, 0).unwrap();
    let threads = [20, 30].map(|start| {
        let table = table.clone();
        thread::spawn(move || table.begin(start, 0).map(|ticket| table.end(ticket)))
    });
    // Loom moves a load before an earlier store, but not past a later load of the same word. So the
    // reader starts last.
    let reader = table.clone();
    let reading = thread::spawn(move || reader.read()).join().unwrap();
    assert_eq!(reading.oldest, Some(10));
    assert_reachable("another operation is seen", reading.count == 2);
    for thread in threads {
        thread.join().unwrap();
    }
    assert_eq!(table.read(), Reading { count: 1, oldest: Some(10) });
    table.end(stalled);
    assert_eq!(table.read(), Reading::default());
    // An earlier search may have failed, but the end of `stalled` has cleared the hint.
    let _open = [40, 50].map(|start| table.begin(start, 0));
    assert_eq!(table.read(), Reading { count: 2, oldest: Some(40) });
}

/// An operation begins in a table that was in use, while `readers` threads find the table empty.
/// The main thread is one of them.
fn waking(readers: usize) {
    let table = Arc::new(Table::new(1));
    table.end(table.begin(10, 0).unwrap());
    let spawn = |_| {
        let table = table.clone();
        thread::spawn(move || table.read())
    };
    let threads: Vec<_> = (1..readers).map(spawn).collect();
    let shared = table.clone();
    let writer =
        thread::spawn(move || (shared.is_idle(), shared.begin(20, 0).unwrap(), shared.read()));
    table.read();
    let (was_idle, ticket, reading) = writer.join().unwrap();
    assert_reachable("the table becomes idle first", was_idle);
    assert_reachable("the table is not idle yet", !was_idle);
    assert_eq!(reading.oldest, Some(20), "an open operation is missing");
    for thread in threads {
        thread.join().unwrap();
    }
    assert_eq!(table.read().oldest, Some(20), "an open operation is missing");
    table.end(ticket);
    assert_eq!(table.read(), Reading::default());
    assert!(table.is_idle());
}

// Each entry has the name of the test, the maximum number of preemptions, and the model.
models! {
    competing_operations_get_different_slots: 3, competing(2);
    a_full_table_refuses_an_operation: 3, competing(1);
    a_stalled_operation_stays_the_oldest: 3, stalled();
    an_operation_that_begins_during_a_check_is_counted: 4, waking(1);
    two_checks_do_not_hide_an_operation: 3, waking(2);
}

// Each test breaks one step of the protocol. An entry has the name of the test, the broken step, a
// part of the expected failure message, the maximum number of preemptions, and the model.
mutation_tests! {
    fails_if_claiming_a_slot_is_not_atomic: OperationClaim, "is missing", 3, competing(2);
    fails_without_the_fence_of_a_check: OperationFence, "is missing", 4, waking(1);
    fails_if_a_table_looks_idle_during_a_check: OperationChecking, "is missing", 4, waking(1);
}
