//! A short spike that a peak gauge or a histogram's maximum has recorded is still visible in a
//! coarse tier of the history, which stores only one snapshot per step.

use std::time::Duration;
use tachometer::{Engine, History, ManualClock, Peaks, Registry};
use test_support::loopback::WAIT_TIMEOUT;

#[test]
fn a_tier_keeps_a_peak_from_anywhere_in_a_step_longer_than_the_peak_window() {
    /// The step of the coarse tier, in seconds.
    const STEP: u64 = 30;
    let seconds = Duration::from_secs;
    for spike_second in (100..100 + STEP).step_by(3) {
        let (registry, clock) = (Registry::new(), ManualClock::at(seconds(1_700_000_000)));
        let queue = registry.metric("queue", "Jobs.").peak_gauge().unwrap();
        let sizes = registry.histogram("size", "Sizes.").unwrap();
        let engine = Engine::builder().registry(&registry).manual(&clock).cut_timeout(WAIT_TIMEOUT);
        let engine = engine.peaks(Peaks::new().window(seconds(2)).histograms(["size"]));
        let engine = engine.start().unwrap();
        let history = History::builder().tier(seconds(1), seconds(2 * STEP));
        let history = history.tier(seconds(STEP), seconds(3_600)).start(&engine).unwrap();
        for second in 0..800 {
            if second == spike_second {
                for value in [900.0, -4.0, 0.0] {
                    queue.set(value);
                }
                sizes.record(12_345);
            }
            clock.advance(seconds(1));
            engine.refresh();
        }
        for (name, peak) in [("queue_max", 900.0), ("queue_min", -4.0), ("size_max", 12_345.0)] {
            let window = history.window(name, &[], seconds(800)).unwrap();
            let points = window.series().next().unwrap().points();
            let rows = points.iter().filter(|point| point.1 == Some(peak)).count();
            // Only a few points have the peak, because they come from the coarse tier. The finest
            // tier would have a point for each second.
            assert!((1..=3).contains(&rows), "{name} has {rows} rows for second {spike_second}");
        }
    }
}
