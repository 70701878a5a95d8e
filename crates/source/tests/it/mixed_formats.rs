//! A histogram or an info metric is one metric, whichever formats its series arrive in.

use crate::Fixture;
use crate::set::settable_source;
use std::time::Duration;
use tachometer::source::{PageFormat, PollSettings, Samples};
use tachometer::{Encoder, JsonEncoder, OpenMetricsEncoder, ProtobufEncoder, TextEncoder, Unit};

/// Records `count` waits of 3 ms, and an info metric.
fn record(fixture: &Fixture, count: u64) {
    let waits = fixture.registry.metric("wait_seconds", "Waits.").unit(Unit::Nanoseconds);
    waits.histogram().unwrap().record_n(3_000_000, count);
    fixture.registry.metric("build_info", "Build.").label("version", "1").info().unwrap();
}

/// Adds a source, and returns a function that sets its response.
fn target(fixture: &Fixture, name: &str) -> impl Fn(PageFormat, &[u8]) + use<> {
    let (next, source) = settable_source(name);
    fixture.sources.add(source, PollSettings::new().interval(Duration::from_secs(1))).unwrap();
    move |format, body| *next.lock().unwrap() = Some(Samples::parse(format, body).unwrap())
}

fn encode(peer: &Fixture, format: PageFormat) -> Vec<u8> {
    let snapshot = peer.engine.refresh();
    match format {
        PageFormat::Json => JsonEncoder::new().to_vec(&snapshot),
        PageFormat::Protobuf => ProtobufEncoder::new().to_vec(&snapshot),
        PageFormat::OpenMetrics => OpenMetricsEncoder::new().to_vec(&snapshot),
        _ => TextEncoder::new().to_vec(&snapshot),
    }
}

/// Asserts that nothing is left out, and returns the count and the sum of the waits from `source`.
#[track_caller]
fn waits_of(fixture: &Fixture, source: &str) -> (u64, u128) {
    for status in fixture.sources.status() {
        assert_eq!(status.left_out, [], "{}", status.name);
    }
    let now = fixture.engine.refresh();
    let waits = now.histogram_with("wait_seconds", &[("source", source)]).unwrap();
    (waits.count(), waits.sum())
}

const LOSSY_FORMATS: [PageFormat; 3] =
    [PageFormat::Text, PageFormat::OpenMetrics, PageFormat::Protobuf];

#[test]
fn scraped_buckets_join_a_histogram_of_this_process() {
    for format in LOSSY_FORMATS {
        let (peer, fixture) = (Fixture::new(), Fixture::new());
        record(&fixture, 1);
        let serve = target(&fixture, "a");
        for total in [10, 20] {
            record(&peer, 10);
            serve(format, &encode(&peer, format));
            fixture.advance(1);
            assert_eq!(waits_of(&fixture, "a"), (total, u128::from(total) * 3_000_000));
        }
    }
}

#[test]
fn targets_with_and_without_the_lossless_format_share_a_histogram_in_either_order() {
    let orders = LOSSY_FORMATS.map(|lossy| [[lossy, PageFormat::Json], [PageFormat::Json, lossy]]);
    for formats in orders.into_iter().flatten() {
        let (peer, fixture) = (Fixture::new(), Fixture::new());
        record(&peer, 10);
        for (name, format) in ["a", "b"].into_iter().zip(formats) {
            target(&fixture, name)(format, &encode(&peer, format));
            fixture.advance(1);
        }
        // If the first target's bucket series were replaced, they return with its next poll.
        fixture.advance(1);
        for name in ["a", "b"] {
            assert_eq!(waits_of(&fixture, name), (10, 30_000_000), "{formats:?}");
        }
    }
}

#[test]
fn a_poll_that_no_snapshot_has_counts_after_its_buckets_give_way() {
    let (peer, fixture) = (Fixture::new(), Fixture::new());
    let serve = target(&fixture, "a");
    let mut increase = 0;
    for poll in 0..4 {
        record(&peer, 10);
        serve(PageFormat::Text, &encode(&peer, PageFormat::Text));
        let earlier = fixture.engine.refresh();
        fixture.advance(1);
        if poll == 1 {
            // The application's histogram evicts the series that were just polled.
            record(&fixture, 0);
        }
        let now = fixture.engine.refresh();
        let delta = now.since(&earlier);
        increase += delta.histogram("wait_seconds").map_or(0, |new| new.count())
            + delta.counter("wait_seconds_count").unwrap_or(0);
    }
    // The first poll is the baseline.
    assert_eq!(increase, 30);
}

#[test]
fn a_float_histogram_that_is_split_beside_buckets_loses_no_poll() {
    let (peer, fixture) = (Fixture::new(), Fixture::new());
    let waits = peer.registry.metric("wait_seconds", "Waits.").float_histogram(&[1.0]).unwrap();
    let mut targets = vec![(PageFormat::Json, target(&fixture, "a"))];
    let mut increase = 0;
    for poll in 0..6 {
        if poll == 2 {
            targets.push((PageFormat::Text, target(&fixture, "b")));
        }
        waits.record(0.5);
        targets.iter().for_each(|(format, serve)| serve(*format, &encode(&peer, *format)));
        let earlier = fixture.engine.refresh();
        fixture.advance(1);
        let now = fixture.engine.refresh();
        let delta = now.since(&earlier);
        increase += delta.histogram("wait_seconds").map_or(0, |new| new.count())
            + delta.counter("wait_seconds_count").unwrap_or(0);
    }
    // The first poll of each target is its baseline.
    assert_eq!(increase, 5 + 3);
}

#[test]
fn inconsistent_buckets_join_a_histogram_with_their_total_count() {
    let fixture = Fixture::new();
    record(&fixture, 1);
    let body = "# TYPE wait_seconds histogram\nwait_seconds_bucket{le=\"-1\"} 2\n\
        wait_seconds_bucket{le=\"1\"} 9\nwait_seconds_bucket{le=\"2\"} 3\n\
        wait_seconds_bucket{le=\"1e300\"} 4\nwait_seconds_bucket{le=\"+Inf\"} 5\n\
        wait_seconds_count 5\nwait_seconds_sum 2\n";
    target(&fixture, "a")(PageFormat::Text, body.as_bytes());
    fixture.advance(1);
    assert_eq!(waits_of(&fixture, "a").0, 5);
}
