//! Operations begin and end on several threads while the table is read. A reading includes every
//! open operation, and no operation that has ended.

use crate::{models, mutation_tests};
use loom::thread;
use loom_tests::assert_reachable;
use std::sync::Arc;
use tachometer_kernel::operations::{Reading, Table};

/// Two threads compete for the same slot, and a third ends their operations.
fn competing(capacity: usize) {
    let table = Arc::new(Table::new(capacity));
    let threads = [10, 20].map(|start| {
        let table = table.clone();
        thread::spawn(move || table.begin(start, 0))
    });
    let tickets = threads.map(|thread| thread.join().unwrap());
    let reading = table.read();
    assert_eq!(reading.timed + reading.untimed, 2, "an open operation is missing");
    assert_eq!(reading.timed, capacity);
    assert!(capacity == 1 || reading.oldest == Some(10));
    tickets.into_iter().for_each(|ticket| table.end(ticket));
    assert_eq!(table.read(), Reading::default());
}

/// One operation stays open while two threads share the other slot.
fn stalled() {
    let table = Arc::new(Table::new(2));
    let stalled = table.begin(10, 0);
    let threads = [20, 30].map(|start| {
        let table = table.clone();
        thread::spawn(move || table.end(table.begin(start, 0)))
    });
    let reading = table.read();
    assert_eq!(reading.oldest, Some(10));
    assert_reachable("another operation is seen", reading.timed == 2);
    threads.into_iter().for_each(|thread| thread.join().unwrap());
    assert_eq!(table.read(), Reading { timed: 1, untimed: 0, oldest: Some(10) });
    table.end(stalled);
    assert_eq!(table.read(), Reading::default());
}

models! {
    two_slots: 3, competing(2);
    a_full_table: 3, competing(1);
    a_stalled_operation: 3, stalled();
}

mutation_tests! {
    weakened_claim: OperationClaim, "is missing", 3, competing(2);
}
