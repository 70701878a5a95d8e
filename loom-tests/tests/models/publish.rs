//! Models of publishing a snapshot: readers see all of it, and waiting threads wake.

use loom::sync::atomic::{AtomicUsize, Ordering};
use loom::thread;
use loom_tests::{Site, assert_fails_if_weakened, exhaustively};
use std::sync::Arc;
use std::time::Duration;
use tachometer_kernel::publish::Publisher;

/// The model's snapshot is written with no ordering of its own, so only publishing makes it
/// visible.
fn snapshots() {
    let snapshot = |generation| Arc::new(AtomicUsize::new(generation));
    let publisher = Arc::new(Publisher::new(snapshot(0)));
    let reader = publisher.clone();
    let reader_thread = thread::spawn(move || {
        let mut before = 0;
        for _ in 0..2 {
            let now = reader.latest().load(Ordering::Relaxed);
            assert!(now >= before, "an older snapshot after a newer one");
            before = now;
        }
    });
    for generation in 1..3 {
        publisher.publish(snapshot(generation));
    }
    reader_thread.join().unwrap();
    assert_eq!(publisher.latest().load(Ordering::Relaxed), 2);
}

#[test]
fn a_reader_sees_the_whole_snapshot() {
    exhaustively(snapshots);
}

#[test]
fn weakened_publish() {
    assert_fails_if_weakened(Site::Publish, "Causality violation", None, snapshots);
}

fn waiting() {
    let publisher = Arc::new(Publisher::new(Arc::new(0)));
    let waiter = publisher.clone();
    let waiter_thread =
        thread::spawn(move || *waiter.wait(Duration::MAX, |&now| now >= 2).unwrap());
    publisher.publish(Arc::new(1));
    publisher.publish(Arc::new(2));
    assert_eq!(waiter_thread.join().unwrap(), 2);
}

#[test]
fn a_thread_that_waits_for_a_snapshot_wakes() {
    exhaustively(waiting);
}

#[test]
fn weakened_wake_lock() {
    assert_fails_if_weakened(Site::WakeLock, "deadlock", None, waiting);
}
