//! Tests of remote write: falling back to 1.0, and resending after dropped requests. Tests with
//! real receivers are in `receivers`.
//!
//! `PushFixture::record_and_advance` adds 1 to the counter `raft_commits_total`, records one value
//! in a histogram, and advances the clock. `PushFixture::step` also takes a snapshot and waits for
//! its payloads. `with_short_intervals` gives a target very short push and retry intervals.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;
use tachometer::{Counter, FamilyOf, Pusher, RemoteWriteVersion, Target};
use test_support::protobuf;
use test_support::push::fake::{FakeServer, Request, free_address, send_text};
use test_support::push::fixture::{PushFixture, wait_until_delivered, with_short_intervals};

/// The bits of the NaN with which Prometheus marks the end of a series.
const STALENESS_MARKER: u64 = 0x7ff0_0000_0000_0002;
/// A success as a 2.0 receiver reports it, with the number of samples and histograms written.
const RESPONSE_WITH_COUNTS: &str = "HTTP/1.1 204 No Content\r\nX-Prometheus-Remote-Write-Samples-Written: 1\r\n\
     X-Prometheus-Remote-Write-Histograms-Written: 1\r\n\r\n";
/// A success as a 1.0 receiver reports it.
const RESPONSE_WITHOUT_COUNTS: &str = "HTTP/1.1 204 No Content\r\n\r\n";

/// Returns the declared version and the decoded contents of a request.
fn decode(request: &Request) -> (RemoteWriteVersion, protobuf::Request) {
    let message = snap::raw::Decoder::new().decompress_vec(&request.bytes).unwrap();
    assert_eq!(request.header("Content-Encoding"), Some("snappy"));
    let version = request.header("X-Prometheus-Remote-Write-Version").unwrap();
    match request.header("Content-Type").unwrap() {
        "application/x-protobuf" => {
            assert_eq!(version, "0.1.0");
            (RemoteWriteVersion::V1, protobuf::request_v1(&message).unwrap())
        }
        "application/x-protobuf;proto=io.prometheus.write.v2.Request" => {
            assert_eq!(version, "2.0.0");
            (RemoteWriteVersion::V2, protobuf::request_v2(&message).unwrap())
        }
        other => panic!("{other}"),
    }
}

/// Returns the value and time of each sample of `raft_commits_total`. The value of a staleness
/// marker is `None`.
fn commits(request: &protobuf::Request) -> Vec<(Option<u64>, u64)> {
    let series = request.series.iter().filter(|series| series.name() == "raft_commits_total");
    let samples = series.flat_map(|series| &series.samples);
    let values = samples.map(|&(value, time, _)| match value.to_bits() {
        STALENESS_MARKER => (None, time),
        _ => (Some(value as u64), time),
    });
    values.collect()
}

/// Returns the `key` label of each `idle_total` series that has a staleness marker in `request`.
fn stale_keys(request: &protobuf::Request) -> BTreeSet<String> {
    let series = request.series.iter().filter(|series| series.name() == "idle_total");
    let ended = series.filter(|series| series.samples[0].0.to_bits() == STALENESS_MARKER);
    ended.map(|series| series.label("key").unwrap().to_owned()).collect()
}

fn target(server: &FakeServer) -> Target {
    with_short_intervals(Target::remote_write(format!("http://{}/api/v1/write", server.address)))
}

/// Formats the contents that versions 1.0 and 2.0 have in common.
fn common_content(request: &protobuf::Request) -> String {
    let mut text = String::new();
    for series in &request.series {
        let samples: Vec<_> = series.samples.iter().map(|s| (s.0.to_bits(), s.1)).collect();
        let histograms = series.histograms.iter().map(|h| (h.count, h.sum.to_bits(), h.time));
        text += &format!("{:?} {samples:?} {:?}\n", series.labels, Vec::from_iter(histograms));
    }
    text
}

#[test]
fn receiver_without_version_2_gets_everything_as_version_1() {
    // A receiver either rejects 2.0, or reads it as an empty 1.0 request and reports no written
    // count.
    for v2_response in ["HTTP/1.1 415 Unsupported Media Type\r\n\r\n", RESPONSE_WITHOUT_COUNTS] {
        let fixture = PushFixture::new();
        let address = free_address();
        let url = format!("http://{address}/api/v1/write");
        let spool =
            Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{}.spool", address.port()));
        let target = || {
            with_short_intervals(Target::remote_write(&url))
                .version(RemoteWriteVersion::V2)
                .classic_histograms(false)
                .spool_file(&spool)
        };
        // Some of the queued payloads come from an earlier pusher.
        let flush_timeout = Duration::from_millis(20);
        let earlier = Pusher::builder(&fixture.engine).target("t", target().end_series(false));
        let earlier = earlier.flush_within(flush_timeout).start().unwrap();
        for _ in 1..=3 {
            fixture.step(&earlier);
        }
        // Stopping takes a fourth snapshot. With three from the next pusher, seven are queued.
        fixture.record_and_advance();
        assert!(!earlier.stop().is_complete());
        let pusher = fixture.start_pusher(target());
        for _ in 1..=3 {
            fixture.step(&pusher);
        }
        // The first 14 requests are seven payloads, each as 2.0 and then as 1.0. This is checked
        // below.
        let server = FakeServer::with_handler(&address.to_string(), move |number, stream| {
            send_text(
                stream,
                if number < 14 && number % 2 == 0 { v2_response } else { RESPONSE_WITHOUT_COUNTS },
            );
        });
        wait_until_delivered(&pusher);
        for _ in 1..=2 {
            fixture.step(&pusher);
        }
        fixture.record_and_advance();
        assert!(pusher.stop().is_complete());
        let requests: Vec<_> = server.requests().iter().map(decode).collect();
        let versions: Vec<_> = requests.iter().map(|request| request.0).collect();
        // Each of the seven queued payloads was tried once as 2.0. The three later snapshots and
        // the final staleness markers use only 1.0.
        use RemoteWriteVersion::{V1, V2};
        assert_eq!(versions, [[V2, V1]; 7].concat().into_iter().chain([V1; 4]).collect::<Vec<_>>());
        for pair in requests[..14].chunks(2) {
            assert_eq!(common_content(&pair[0].1), common_content(&pair[1].1));
            let families: Vec<_> = pair[1].1.metadata.iter().map(|(name, ..)| &**name).collect();
            assert_eq!(families, ["raft_commit_latency_seconds", "raft_commits_total"]);
            let help: Vec<_> = pair[1].1.metadata.iter().map(|(_, _, help, _)| &**help).collect();
            assert_eq!(help, ["From proposal to commit.", "Log entries committed."]);
        }
        let v1_requests = requests.iter().filter(|request| request.0 == V1);
        let mut accepted: Vec<_> = v1_requests.flat_map(|request| commits(&request.1)).collect();
        let end = accepted.pop().unwrap();
        let expected: Vec<_> =
            fixture.samples(10).into_iter().map(|(n, ms)| (Some(n), ms)).collect();
        assert_eq!(accepted, expected);
        assert_eq!(end, (None, expected[9].1 + 1), "stopping ends all series");
        let _ = std::fs::remove_file(&spool);
    }
}

#[test]
fn receiver_that_reports_written_counts_keeps_getting_version_2() {
    let fixture = PushFixture::new();
    let server = FakeServer::with_handler("127.0.0.1:0", |number, stream| match number {
        1 => send_text(stream, "HTTP/1.1 503 Busy\r\nRetry-After: 1\r\n\r\n"),
        2 => send_text(stream, "no answer"),
        _ => send_text(stream, RESPONSE_WITH_COUNTS),
    });
    let pusher =
        fixture.start_pusher(target(&server).version(RemoteWriteVersion::V2).end_series(false));
    for _ in 1..=2 {
        fixture.step(&pusher);
    }
    fixture.record_and_advance();
    assert!(pusher.stop().is_complete());
    let requests = server.requests();
    // The server records a request's time after reading it, so the measured delay can be less than
    // the 1 s of `Retry-After`. The target's own backoff is far shorter than the 500 ms checked.
    let delay = requests[2].at - requests[1].at;
    assert!(delay >= Duration::from_millis(500), "Retry-After: {delay:?}");
    assert_eq!(requests[1].bytes, requests[2].bytes);
    assert_eq!(requests[1].bytes, requests[3].bytes);
    let decoded: Vec<_> = requests.iter().map(decode).collect();
    assert!(decoded.iter().all(|request| request.0 == RemoteWriteVersion::V2));
    let counts: Vec<_> = decoded.iter().flat_map(|request| commits(&request.1)).collect();
    let counts: Vec<u64> = counts.into_iter().map(|(count, _)| count.unwrap()).collect();
    assert_eq!(counts, [1, 2, 2, 2, 3]);
}

#[test]
fn histograms_are_native_only_if_confirmed_or_asked_for() {
    use RemoteWriteVersion::{V1, V2};
    let discarding = RESPONSE_WITH_COUNTS.replace("Histograms-Written: 1", "Histograms-Written: 0");
    // The last column says for each request whether it has a native histogram.
    for (version, classic, response, expected) in [
        (V1, None, RESPONSE_WITHOUT_COUNTS, &[false, false][..]),
        (V1, Some(false), RESPONSE_WITHOUT_COUNTS, &[true, true]),
        (V2, None, RESPONSE_WITH_COUNTS, &[true, true]),
        (V2, None, RESPONSE_WITHOUT_COUNTS, &[true, false, false]),
        (V2, None, &discarding, &[true, false, false]),
        (V2, Some(true), RESPONSE_WITH_COUNTS, &[false, false]),
    ] {
        let (fixture, text) = (PushFixture::new(), response.to_owned());
        let server =
            FakeServer::with_handler("127.0.0.1:0", move |_, stream| send_text(stream, &text));
        let target = target(&server).version(version).end_series(false);
        let pusher =
            fixture.start_pusher(classic.into_iter().fold(target, Target::classic_histograms));
        for _ in 1..=2 {
            fixture.step(&pusher);
            wait_until_delivered(&pusher);
        }
        let requests: Vec<_> = server.requests().iter().map(|request| decode(request).1).collect();
        let has = |request: &protobuf::Request, suffix: &str| {
            let name = format!("raft_commit_latency_seconds{suffix}");
            request.series.iter().any(|series| series.name() == name)
        };
        let is_native: Vec<_> = requests.iter().map(|request| has(request, "")).collect();
        assert_eq!(is_native, expected, "{version:?} {classic:?} {response}");
        assert!(requests.iter().all(|request| has(request, "") != has(request, "_bucket")));
    }
}

#[test]
fn a_refusal_is_followed_by_no_exemplar_and_by_markers_only_once() {
    let partial = RESPONSE_WITH_COUNTS.replace("204 No Content", "400 Bad");
    let conflict = "HTTP/1.1 409 Conflict\r\n\r\n".to_owned();
    // Every request is refused, so every other one carries the data of the one before it. A marker
    // that first appears in such a request is not sent again.
    for (version, refusal, steps_before, marker_count) in [
        (RemoteWriteVersion::V1, conflict.clone(), 2, 2),
        (RemoteWriteVersion::V2, partial, 2, 2),
        (RemoteWriteVersion::V1, conflict, 1, 1),
    ] {
        let fixture = PushFixture::new();
        let server =
            FakeServer::with_handler("127.0.0.1:0", move |_, stream| send_text(stream, &refusal));
        let pusher = fixture.start_pusher(target(&server).version(version));
        let scope = fixture.registry.scope([("key", "gone")]).unwrap();
        scope.counter("idle_total", "Idle.").unwrap().inc();
        fixture.latency.record_with_exemplar(1_000, [1; 16], [1; 8]);
        let step = || {
            fixture.step(&pusher);
            wait_until_delivered(&pusher);
        };
        for _ in 0..steps_before {
            step();
        }
        scope.unregister();
        for _ in 0..8 {
            step();
        }
        let requests: Vec<_> = server.requests().iter().map(|request| decode(request).1).collect();
        let series = requests.iter().flat_map(|request| &request.series);
        assert_eq!(series.flat_map(|series| &series.exemplars).count(), 1, "{version:?}");
        assert_eq!(requests.iter().flat_map(stale_keys).count(), marker_count, "{version:?}");
    }
}

#[test]
fn instance_label_is_added_unless_overridden() {
    // The default `instance` label ends in the process ID.
    let pid_suffix = format!(":{}", std::process::id());
    for (node_label, configured_instance, expected) in [
        (None, None, Some(pid_suffix.as_str())),
        (None, Some("n1"), Some("n1")),
        (None, Some(""), None),
        (Some("n2"), None, Some(pid_suffix.as_str())),
    ] {
        let registry = tachometer::Registry::new();
        registry.counter("raft_commits_total", "Committed.").unwrap().inc();
        let clock = tachometer::ManualClock::at(Duration::from_secs(1_700_000_000));
        let builder = tachometer::Engine::builder().registry(&registry).manual(&clock);
        let builder =
            node_label.into_iter().fold(builder, |builder, node| builder.label("node", node));
        let engine = builder.start().unwrap();
        let server = FakeServer::with_handler("127.0.0.1:0", |_, stream| {
            send_text(stream, RESPONSE_WITHOUT_COUNTS)
        });
        let target = configured_instance
            .into_iter()
            .fold(target(&server), |target, instance| target.grouping("instance", instance));
        let pusher = Pusher::builder(&engine).target("t", target).start().unwrap();
        assert!(pusher.stop().is_complete());
        let instance =
            decode(&server.requests()[0]).1.series[0].label("instance").map(str::to_owned);
        let is_expected = instance.as_deref().map_or(expected.is_none(), |instance| {
            expected.is_some_and(|expected| instance.ends_with(expected))
        });
        assert!(is_expected, "{instance:?} for {expected:?}");
    }
}

#[test]
fn partial_write_counts_the_rejected_points() {
    let fixture = PushFixture::new();
    let server = FakeServer::with_handler("127.0.0.1:0", |number, stream| match number {
        0 => {
            let head = "HTTP/1.1 400 Bad\r\nX-Prometheus-Remote-Write-Samples-Written: 0\r\n\
                        X-Prometheus-Remote-Write-Histograms-Written: 1\r\n\r\n";
            send_text(stream, &format!("{head}out of order sample\n"));
        }
        // Nothing was written.
        1 => send_text(
            stream,
            &RESPONSE_WITH_COUNTS.replace("204 No Content", "400 Bad").replace(": 1", ": 0"),
        ),
        _ => send_text(stream, RESPONSE_WITH_COUNTS),
    });
    let pusher =
        fixture.start_pusher(target(&server).version(RemoteWriteVersion::V2).end_series(false));
    for _ in 1..=2 {
        fixture.step(&pusher);
    }
    fixture.record_and_advance();
    let flush = pusher.stop();
    assert_eq!(server.requests().len(), 3);
    let status = &flush.targets[0];
    assert_eq!((status.sent, status.dropped, status.rejected), (2, 1, 1), "{status:?}");
    assert_eq!(status.last_rejection.as_deref(), Some("out of order sample"));
}

#[test]
fn markers_and_metadata_of_dropped_requests_are_resent() {
    let fixture = PushFixture::new();
    let idle = fixture.registry.metric("idle_total", "Idle.");
    let idle = idle.expire_after(Duration::from_secs(10));
    let idle: FamilyOf<Counter, [String; 1]> = idle.keys(["key"]).family_of().unwrap();
    for key in ["gone", "back", "stays"] {
        idle.at([key]).inc();
    }
    let address = free_address();
    let server = FakeServer::with_handler(&address.to_string(), |_, stream| {
        send_text(stream, RESPONSE_WITHOUT_COUNTS)
    });
    let pusher = fixture.start_pusher(target(&server).spool(2, 1 << 20));
    fixture.step(&pusher);
    wait_until_delivered(&pusher);
    let first = decode(&server.requests()[0]).1;
    // `idle_total` and the two metrics of `PushFixture`.
    assert_eq!(first.metadata.len(), 3);
    drop(server);

    // Two series expire while the receiver is down. The payload with their staleness markers is
    // dropped, and one of the two series is then recreated.
    let advance = |keys: &[&str], seconds: u64| {
        for key in keys {
            idle.at([key]).inc();
        }
        fixture.clock.advance(Duration::from_secs(seconds));
        fixture.step(&pusher);
    };
    for seconds in [1, 10, 1, 1] {
        advance(&["stays"], seconds);
    }
    let keys = |snapshot: &tachometer::Snapshot| snapshot.select("idle_total", &[]).count();
    assert_eq!(keys(&fixture.engine.snapshot()), 1, "both are gone");
    fixture.registry.gauge("another", "New, so that families are described.").unwrap().set(1.0);
    advance(&["stays"], 1);
    // Queue enough payloads to evict the one with the markers.
    for _ in 0..6 {
        advance(&["stays", "back"], 1);
    }
    let dropped = pusher.status()[0].dropped;
    assert!(dropped >= 7, "{dropped}");

    let server = FakeServer::with_handler(&address.to_string(), |_, stream| {
        send_text(stream, RESPONSE_WITHOUT_COUNTS)
    });
    wait_until_delivered(&pusher);
    // The first of these repeats the lost final value, and the second ends its series again.
    for _ in 0..2 {
        advance(&["stays", "back"], 1);
    }
    wait_until_delivered(&pusher);
    let requests: Vec<_> = server.requests().iter().map(|request| decode(request).1).collect();
    // The marker is resent only for the series that is still gone. The metadata is resent too, and
    // includes the new gauge.
    let ended_keys: Vec<String> = requests.iter().flat_map(stale_keys).collect();
    assert!(!ended_keys.is_empty() && ended_keys.iter().all(|key| key == "gone"), "{ended_keys:?}");
    let described = requests.iter().filter(|request| !request.metadata.is_empty());
    assert!(described.into_iter().any(|request| request.metadata.len() == 4));

    // Delivered markers and metadata are not resent.
    let earlier_requests = server.requests().len();
    for _ in 0..3 {
        advance(&["stays", "back"], 1);
    }
    wait_until_delivered(&pusher);
    let requests = server.requests().split_off(earlier_requests);
    let requests: Vec<_> = requests.iter().map(|request| decode(request).1).collect();
    assert!(requests.iter().all(|request| stale_keys(request).is_empty()));
    assert!(requests.iter().all(|request| request.metadata.is_empty()));
    assert!(pusher.stop().is_complete());
    let last = decode(server.requests().last().unwrap()).1;
    assert_eq!(stale_keys(&last), ["back", "stays"].map(str::to_owned).into());
}

#[test]
fn requests_of_one_snapshot_come_in_order_and_each_once() {
    let fixture = PushFixture::new();
    let many: FamilyOf<Counter, [String; 1]> = fixture
        .registry
        .metric("many_total", "Many.")
        .limit(5_000)
        .keys(["key"])
        .family_of()
        .unwrap();
    for key in 0..4_500 {
        many.at([&key.to_string()]).add(key);
    }
    let server = FakeServer::with_handler("127.0.0.1:0", |number, stream| match number % 3 {
        0 => send_text(stream, "HTTP/1.1 500 Oops\r\n\r\n"),
        _ => send_text(stream, RESPONSE_WITHOUT_COUNTS),
    });
    let pusher = fixture.start_pusher(target(&server).classic_histograms(false).end_series(false));
    assert!(pusher.stop().is_complete());
    let requests = server.requests();
    let accepted = requests.iter().enumerate().filter(|(number, _)| number % 3 != 0);
    let accepted: Vec<_> = accepted.map(|(_, request)| decode(request).1).collect();
    // The 4,500 series and the two of `PushFixture` need three requests of at most 2,000 series.
    assert_eq!(accepted.len(), 3);
    let series = || accepted.iter().flat_map(|request| &request.series);
    assert_eq!(series().count(), 4_502);
    let names: BTreeSet<_> = series().map(|series| series.labels.clone()).collect();
    assert_eq!(names.len(), 4_502);
    assert_eq!(requests[0].bytes, requests[1].bytes, "a retry sends the same bytes");
}

#[test]
fn invalid_remote_write_settings_are_rejected() {
    let fixture = PushFixture::new();
    let target = || Target::remote_write("http://127.0.0.1:9090/api/v1/write");
    for (target, expected) in [
        (target().gzip(true), "Snappy"),
        (target().json(true), "only OTLP"),
        (Target::otlp("http://h").version(RemoteWriteVersion::V2), "only remote write"),
        (Target::otlp("http://h").end_series(false), "only remote write"),
        (Target::pushgateway("http://h", "j").classic_histograms(true), "remote write"),
    ] {
        let error = Pusher::builder(&fixture.engine).target("t", target).start().unwrap_err();
        assert!(error.to_string().contains(expected), "{expected}: {error}");
    }
}
