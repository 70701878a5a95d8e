//! Tests the end markers of a cumulative snapshot that is split into several OTLP requests.
//!
//! An *end marker* is a point without a value (flag 1), which reports that a series was removed.

use std::time::Duration;
use tachometer::{ManualClock, OtlpEncoder, Registry};
use tachometer_export::OtlpRequests;
use test_support::manual_engine_with_clock;

fn has_end_marker(body: &[u8]) -> bool {
    String::from_utf8_lossy(body).contains(r#""flags":1"#)
}

#[test]
fn end_markers_are_resent_only_if_their_request_is_lost() {
    let registry = Registry::new();
    for index in 0..2_000 {
        registry.gauge(&format!("level_{index}"), "A level.").unwrap().set(1.0);
    }
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    let engine = manual_engine_with_clock(&registry, &clock);
    let snapshot_after_removal = || {
        clock.advance(Duration::from_secs(1));
        engine.refresh().filtered(|name, _| name != "level_0")
    };
    let max_bytes = 1;

    for is_marker_lost in [true, false] {
        let mut requests = OtlpRequests::new(OtlpEncoder::json());
        requests.encode(&engine.refresh(), max_bytes);

        let bodies = requests.encode(&snapshot_after_removal(), max_bytes);
        let marker_index = bodies.iter().position(|body| has_end_marker(body)).unwrap();
        assert!(marker_index >= 2, "the snapshot must be split");
        let lost_index = if is_marker_lost { marker_index } else { 0 };
        for index in 0..bodies.len() {
            requests.report_outcome(engine.snapshot().generation(), index, index != lost_index);
        }

        let bodies = requests.encode(&snapshot_after_removal(), max_bytes);
        assert_eq!(bodies.iter().any(|body| has_end_marker(body)), is_marker_lost);
    }
}
