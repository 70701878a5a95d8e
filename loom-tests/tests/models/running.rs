//! Models of the clock with which the consensus probe leaves a node's own stalls out of its waits.

use crate::{models, mutation_tests};
use loom::thread;
use std::sync::Arc;
use tachometer_kernel::running::RunningClock;

/// The writer is due at 10, and returns at 1,000.
fn returning() {
    let clock = Arc::new(RunningClock::default());
    clock.extend(0, 10);
    // The writer goes first. Otherwise its own load hides the race from loom, which then tries one order.
    let reader = thread::spawn({
        let clock = clock.clone();
        move || clock.read(1_000).0
    });
    clock.extend(1_000, 10);
    let reading = reader.join().unwrap();
    assert!(reading == 10, "an absence was counted: {reading}");
    assert_eq!(clock.read(1_005), (15, 0));
}

models! {
    an_absence_is_never_counted: 3, returning();
}

mutation_tests! {
    fails_if_the_limit_is_raised_without_release: RunningLimit, "an absence was counted", 3, returning();
}
