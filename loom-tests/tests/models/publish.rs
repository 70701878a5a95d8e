//! Models of publishing a snapshot: readers see all of it, and waiting threads wake.

use loom::sync::atomic::{AtomicUsize, Ordering};
use loom::thread;
use loom_tests::{Site, assert_fails_if_weakened, exhaustively};
use std::sync::Arc;
use std::time::Duration;
use tachometer_kernel::publish::Publisher;

/// A thread reads the latest snapshot twice while two are published. A snapshot here is just its
/// sequence number. The reader loads that number with relaxed ordering, so only the publisher's
/// ordering makes it visible.
fn snapshots() {
    let snapshot = |sequence_number| Arc::new(AtomicUsize::new(sequence_number));
    let publisher = Arc::new(Publisher::new(snapshot(0)));
    let reader = publisher.clone();
    let reader_thread = thread::spawn(move || {
        let mut previous = 0;
        for _ in 0..2 {
            let current = reader.latest().load(Ordering::Relaxed);
            assert!(current >= previous, "an older snapshot after a newer one");
            previous = current;
        }
    });
    for sequence_number in 1..3 {
        publisher.publish(snapshot(sequence_number));
    }
    reader_thread.join().unwrap();
    assert_eq!(publisher.latest().load(Ordering::Relaxed), 2);
}

#[test]
fn a_reader_sees_the_whole_snapshot() {
    exhaustively(snapshots);
}

/// The model must fail if publishing uses relaxed ordering.
#[test]
fn fails_if_publishing_is_relaxed() {
    assert_fails_if_weakened(Site::Publish, "Causality violation", None, snapshots);
}

/// A thread waits for the second of two snapshots, and must be woken.
fn waiting() {
    let publisher = Arc::new(Publisher::new(Arc::new(0)));
    let waiter = publisher.clone();
    let waiter_thread =
        thread::spawn(move || *waiter.wait(Duration::MAX, |&number| number >= 2).unwrap());
    publisher.publish(Arc::new(1));
    publisher.publish(Arc::new(2));
    assert_eq!(waiter_thread.join().unwrap(), 2);
}

#[test]
fn a_thread_that_waits_for_a_snapshot_wakes() {
    exhaustively(waiting);
}

/// The model must fail if the publisher does not take the lock before it wakes the waiters.
#[test]
fn fails_without_locking_before_waking() {
    assert_fails_if_weakened(Site::WakeLock, "deadlock", None, waiting);
}
