//! Models of the timeline that keeps timers continuous when the CPU's counter fails.

use crate::{models, mutation_tests};
use loom::thread;
use std::sync::Arc;
use tachometer_kernel::timeline::{Failure, Reading, Timeline};

const HOUR: u64 = 3_600_000_000_000;

/// Returns a timeline whose ticks are nanoseconds, and whose clocks both showed zero.
fn started() -> Arc<Timeline> {
    let timeline = Timeline::default();
    timeline.set_rate(1 << 32);
    timeline.compare(|| Reading { counter: 0, system_ns: 0 });
    Arc::new(timeline)
}

/// The clocks after an hour in which a time daemon has slowed the system's by a twelfth.
const SLEWED: Reading = Reading { counter: HOUR + HOUR / 12, system_ns: HOUR };

/// Two threads compare the clocks at once.
fn slewed() {
    let timeline = started();
    // The other thread reads last. Otherwise its own loads hide the race from loom.
    let other = thread::spawn({
        let timeline = timeline.clone();
        move || timeline.compare(|| SLEWED)
    });
    timeline.compare(|| SLEWED);
    other.join().unwrap();
    assert_eq!(timeline.failure(), None, "a sound counter has failed");
}

/// One thread finds the counter reset, while another has read it just before.
fn reset() {
    let timeline = started();
    let other = thread::spawn({
        let timeline = timeline.clone();
        move || timeline.compare(|| SLEWED)
    });
    assert_eq!(timeline.compare(|| Reading { counter: 0, system_ns: HOUR }), None);
    let ticks = timeline.ticks_at(HOUR);
    other.join().unwrap();
    assert_eq!(timeline.failure(), Some(Failure::Jumped));
    assert_eq!(timeline.ticks_at(HOUR), ticks, "the frozen lead has changed");
    // The lead's two lowest bits hold its state.
    assert!([HOUR, SLEWED.counter].contains(&(ticks & !3)), "a bad lead was frozen: {ticks}");
}

models! {
    a_sound_counter_does_not_fail: 3, slewed();
    a_good_lead_is_frozen_once: 3, reset();
}

mutation_tests! {
    fails_if_the_time_is_stored_without_release: ComparedAt, "a sound counter has failed", 3, slewed();
}
