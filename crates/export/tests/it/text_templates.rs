//! A text encoder that reuses parts of its template writes the same bytes as a new one.

use std::time::Duration;
use tachometer::{
    Encoder, ManualClock, OpenMetricsEncoder, Registry, SummarySettings, TextEncoder,
};
use test_support::manual_engine_with_clock;
use test_support::random::Random;

/// Adds and removes series at random. `padding` is the number of histograms that only add length.
fn assert_reuse_changes_nothing(padding: usize, rounds: u64) {
    let (registry, clock) = (Registry::new(), ManualClock::at(Duration::from_secs(1)));
    let engine = manual_engine_with_clock(&registry, &clock);
    for number in 0..padding {
        let metric = registry.metric("padding", "Help.").label("text", format!("{number:01000}"));
        metric.histogram().unwrap().record_with_exemplar(number as u64, [1; 16], [2; 8]);
    }
    let _summary = registry.summary("wait", "Help.", SummarySettings::new()).unwrap();
    let formats: [fn() -> Box<dyn Encoder>; 2] =
        [|| Box::new(TextEncoder::new()), || Box::new(OpenMetricsEncoder::new().created(true))];
    let mut reused = formats.map(|new| new());
    let mut random = Random::new(1);
    for round in 0..rounds {
        // Several changes between two snapshots replace a series, or give its index to another.
        for _ in 0..4 {
            let name = ["a_total", "b_total", "sizes"][random.below(3) as usize];
            let peer = ["x", "y \"\\\n"][random.below(2) as usize];
            if !registry.unregister_series(name, &[("peer", peer)]) {
                let metric = registry.metric(name, "Help.").label("peer", peer);
                match name {
                    "sizes" => metric.histogram().unwrap().record(round),
                    _ => metric.counter().unwrap().add(round),
                }
            }
            clock.advance(Duration::from_millis(1_500));
            engine.refresh();
        }
        let snapshot = engine.refresh();
        for (encoder, new) in reused.iter_mut().zip(formats) {
            let mut in_chunks = Vec::new();
            encoder.write(&snapshot, &mut Vec::new(), &mut in_chunks).unwrap();
            assert!(in_chunks == new().to_vec(&snapshot), "round {round}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_short_text_is_the_same_after_series_change() {
    assert_reuse_changes_nothing(0, 300);
}

#[test]
fn a_text_of_many_chunks_is_the_same_after_series_change() {
    assert_reuse_changes_nothing(20, 10);
    // This text is too long to be kept as a whole.
    assert_reuse_changes_nothing(300, 10);
}
