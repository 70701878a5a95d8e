//! Tests of OTLP over HTTP: rejected points, and deltas that stay correct when requests fail. Tests
//! with a real collector are in `receivers`.
//!
//! `PushFixture::record_and_advance` adds 1 to the counter `raft_commits_total` and advances the
//! clock. `PushFixture::step` also takes a snapshot and waits for its payloads.
//! `with_short_intervals` gives a target very short push and retry intervals.

use opentelemetry_proto::tonic::collector::metrics::v1::ExportMetricsServiceRequest;
use opentelemetry_proto::tonic::metrics::v1::{metric::Data, number_data_point::Value};
use prost::Message as _;
use std::io::{Read as _, Write as _};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tachometer::{Counter, FamilyOf, Pusher, Target, Temporality};
use test_support::push::fake;
use test_support::push::fake::{FakeServer, Request, send_text, wait_until};
use test_support::push::fixture::{PushFixture, wait_until_delivered, with_short_intervals};

const OK: &str = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";
/// A protobuf response: `{partial_success: {rejected_data_points: 3, error_message: "too old"}}`
const PARTIAL: &[u8] = b"\x0a\x0b\x08\x03\x12\x07too old";

fn url(address: SocketAddr) -> String {
    format!("http://{address}")
}

/// A data point of a counter. The times are in nanoseconds since the Unix epoch.
#[derive(Debug)]
struct Point {
    start_ns: u64,
    end_ns: u64,
    value: u64,
}

/// Returns the points of `raft_commits_total` in a request.
fn points(request: &Request) -> Vec<Point> {
    points_of(request, "raft_commits_total")
}

fn points_of(request: &Request, name: &str) -> Vec<Point> {
    let body = match request.header("Content-Encoding") {
        Some("gzip") => {
            let mut body = Vec::new();
            flate2::read::GzDecoder::new(&request.bytes[..]).read_to_end(&mut body).unwrap();
            body
        }
        _ => request.bytes.clone(),
    };
    let request = match request.header("Content-Type") {
        Some("application/json") => serde_json::from_slice(&body).unwrap(),
        _ => ExportMetricsServiceRequest::decode(&body[..]).unwrap(),
    };
    let scopes = request.resource_metrics.into_iter().flat_map(|part| part.scope_metrics);
    let metrics = scopes.flat_map(|scope| scope.metrics);
    let matching = metrics.filter(|metric| metric.name == name);
    let data_points = |data| match data {
        Some(Data::Sum(sum)) => sum.data_points,
        other => panic!("{other:?}"),
    };
    let points =
        matching.flat_map(|metric| data_points(metric.data)).map(|point| match point.value {
            Some(Value::AsInt(value)) => Point {
                start_ns: point.start_time_unix_nano,
                end_ns: point.time_unix_nano,
                value: value.try_into().unwrap(),
            },
            other => panic!("{other:?}"),
        });
    points.collect()
}

/// Asserts that the deltas have no gaps or overlaps, and returns their sum.
fn sum(points: &[Point]) -> u64 {
    let is_contiguous = |pair: &[Point]| pair[0].end_ns == pair[1].start_ns;
    assert!(points.windows(2).all(is_contiguous), "{points:?}");
    points.iter().map(|point| point.value).sum()
}

#[test]
fn rejected_points_are_counted_and_not_resent() {
    let fixture = PushFixture::with_own_metrics();
    let partial = |json: bool| {
        let json_body = r#"{"partialSuccess":{"rejectedDataPoints":"3","errorMessage":"too old"}}"#;
        let body = if json { json_body.as_bytes() } else { PARTIAL }.to_vec();
        move |number: usize, stream: &mut std::net::TcpStream| {
            if number > 0 {
                return send_text(stream, OK);
            }
            send_text(
                stream,
                &format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", body.len()),
            );
            stream.write_all(&body).unwrap();
        }
    };
    let servers = [false, true].map(|json| FakeServer::with_handler("127.0.0.1:0", partial(json)));
    let target = |index: usize| {
        with_short_intervals(Target::otlp(url(servers[index].address)).json(index == 1))
    };
    let pusher = Pusher::builder(&fixture.engine);
    let pusher = pusher.target("protobuf", target(0)).target("json", target(1)).start().unwrap();
    for _ in 1..=3 {
        fixture.step(&pusher);
    }
    wait_until_delivered(&pusher);
    for (status, server) in pusher.status().iter().zip(&servers) {
        assert_eq!((status.sent, status.dropped, status.rejected), (3, 0, 3), "{status:?}");
        assert_eq!(status.last_rejection.as_deref(), Some("too old"));
        assert_eq!(status.last_error, None);
        let times: Vec<u64> =
            server.requests().iter().flat_map(points).map(|point| point.end_ns).collect();
        let expected = fixture.samples(3).into_iter().map(|(_, time)| time * 1_000_000);
        assert!(times.into_iter().eq(expected), "each snapshot once");
    }
    // Read the metrics only after the checks above, because this snapshot is pushed too.
    let now = fixture.engine.refresh();
    for target in ["protobuf", "json"] {
        let rejected = "tachometer_push_rejected_points_total";
        assert_eq!(now.counter_with(rejected, &[("target", target)]).unwrap(), 3);
    }
    for (server, expected) in servers.iter().zip(["application/x-protobuf", "application/json"]) {
        let first = server.requests().remove(0);
        assert!(first.head.starts_with("POST /v1/metrics HTTP/1.1\r\n"), "{}", first.head);
        assert_eq!(first.header("Content-Type"), Some(expected));
    }
}

#[test]
fn deltas_sum_to_the_total_despite_failed_requests() {
    let fixture = PushFixture::new();
    let server = FakeServer::with_handler("127.0.0.1:0", |number, stream| match number {
        0 => send_text(stream, "HTTP/1.1 400 Bad\r\n\r\n"),
        1 => send_text(stream, "HTTP/1.1 503 Busy\r\nRetry-After: 1\r\n\r\n"),
        2 => send_text(stream, "this is no answer"),
        3 => {}
        // The body is invalid, but the status confirms delivery.
        4 => send_text(stream, "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\n\n\u{7f}x"),
        _ => send_text(stream, OK),
    });
    let target = Target::otlp(url(server.address)).temporality(Temporality::Delta).gzip(true);
    let pusher = fixture.start_pusher(with_short_intervals(target));
    let mut recorded = 0;
    wait_until("six requests", || {
        fixture.record_and_advance();
        fixture.engine.refresh();
        recorded += 1;
        server.requests().len() >= 6
    });
    fixture.record_and_advance();
    assert!(pusher.stop().is_complete());
    let requests = server.requests();
    // Request 0 was rejected, so request 1 includes its data and has the same start time. Requests
    // 2 to 4 are unchanged retries of request 1.
    assert_eq!(points(&requests[0])[0].start_ns, points(&requests[1])[0].start_ns);
    for request in &requests[1..4] {
        assert_eq!(request.bytes, requests[4].bytes);
    }
    // The server records a request's time after reading it, so the measured delay can be less than
    // the 1 s of `Retry-After`. The target's own backoff is far shorter than the 500 ms checked.
    let delay = requests[2].at - requests[1].at;
    assert!(delay >= Duration::from_millis(500), "Retry-After: {delay:?}");
    let accepted: Vec<_> = requests[4..].iter().flat_map(points).collect();
    assert_eq!(sum(&accepted), recorded + 1);
    assert!(accepted.len() > 1, "{accepted:?}");
    let status = pusher.status().remove(0);
    assert_eq!((status.dropped, status.rejected, status.last_rejection), (1, 0, None));
}

#[test]
fn only_retryable_statuses_are_retried_and_long_responses_are_accepted() {
    let fixture = PushFixture::new();
    let server = FakeServer::with_handler("127.0.0.1:0", |number, stream| match number {
        0 => send_text(stream, "HTTP/1.1 500 Oops\r\n\r\nno such tenant"),
        1 => send_text(stream, "HTTP/1.1 502 Bad Gateway\r\n\r\n"),
        2 => send_text(stream, "HTTP/1.1 504 Gateway Timeout\r\n\r\n"),
        3 => send_text(stream, &format!("HTTP/1.1 200 OK\r\n\r\n{}", "x".repeat(1 << 20))),
        _ => send_text(stream, OK),
    });
    let target = Target::otlp(url(server.address)).temporality(Temporality::Delta);
    let pusher = fixture.start_pusher(with_short_intervals(target));
    fixture.step(&pusher);
    wait_until("a refusal", || pusher.status()[0].dropped == 1);
    let error = pusher.status()[0].last_error.clone().unwrap();
    assert!(error.starts_with("the server answered 500: no such tenant; "), "{error}");
    for _ in 1..=4 {
        fixture.step(&pusher);
    }
    assert!(pusher.stop().is_complete());
    let requests = server.requests();
    // The statuses 502 and 504 are retried. The delta of the request that got 500 is sent with a
    // later one, so all five commits arrive.
    assert_eq!(requests[1].bytes, requests[3].bytes);
    assert_eq!(sum(&requests[3..].iter().flat_map(points).collect::<Vec<_>>()), 5);
}

#[test]
#[ignore = "slow"]
fn large_snapshot_is_split_and_a_rejected_part_loses_no_delta() {
    for json in [false, true] {
        let fixture = PushFixture::new();
        let many = fixture.registry.metric("many_total", "Many.").limit(40_000);
        let many: FamilyOf<Counter, [String; 1]> = many.keys(["key"]).family_of().unwrap();
        let long = "x".repeat(100);
        let increment_all = || {
            for key in 0..30_000 {
                many.at([&format!("{long}{key}")]).inc();
            }
        };
        let server = FakeServer::with_handler("127.0.0.1:0", |number, stream| match number {
            1 => send_text(stream, "HTTP/1.1 400 Bad\r\n\r\n"),
            _ => send_text(stream, OK),
        });
        let target = Target::otlp(url(server.address)).temporality(Temporality::Delta).json(json);
        let pusher = fixture
            .start_pusher(target.every(Duration::from_millis(10)).time_limit(fake::WAIT_TIMEOUT));
        increment_all();
        fixture.step(&pusher);
        wait_until_delivered(&pusher);
        increment_all();
        fixture.record_and_advance();
        assert!(pusher.stop().is_complete());
        let requests = server.requests();
        assert!(requests.len() >= 4);
        assert!(requests.iter().all(|request| request.bytes.len() <= 4 << 20));
        let accepted = requests.iter().enumerate().filter(|(number, _)| *number != 1);
        let values = accepted.flat_map(|(_, request)| points_of(request, "many_total"));
        assert_eq!(values.map(|point| point.value).sum::<u64>(), 60_000);
    }
}

#[test]
fn final_values_of_expired_series_arrive_once() {
    for temporality in [Temporality::Delta, Temporality::Cumulative] {
        let fixture = PushFixture::new();
        let peers =
            fixture.registry.metric("peers_total", "P.").expire_after(Duration::from_secs(10));
        let peers: FamilyOf<Counter, [String; 1]> = peers.keys(["peer"]).family_of().unwrap();
        let released = Arc::new(AtomicBool::new(false));
        let is_released = released.clone();
        // The first response is delayed while series are created and expire ten times.
        let server = FakeServer::with_handler("127.0.0.1:0", move |number, stream| {
            wait_until("the release", || number > 0 || is_released.load(Ordering::SeqCst));
            send_text(stream, OK);
        });
        let target = Target::otlp(url(server.address)).temporality(temporality);
        // The delta target pushes often, and sends at least two requests. The cumulative target
        // pushes only when it stops, so that no value is counted twice in the sum below.
        let is_delta = temporality == Temporality::Delta;
        let every = if is_delta { Duration::from_millis(10) } else { Duration::from_secs(3600) };
        let pusher = fixture.start_pusher(target.time_limit(fake::WAIT_TIMEOUT).every(every));
        peers.at(["a"]).add(5);
        fixture.record_and_advance();
        fixture.engine.refresh();
        if is_delta {
            server.wait_for(1);
        }
        for lifetime in 0..10 {
            peers.at(["a"]).add(2);
            peers.at([&lifetime.to_string()]).add(7);
            // Let both series expire.
            for seconds in [1, 10, 1] {
                fixture.clock.advance(Duration::from_secs(seconds));
                fixture.engine.refresh();
            }
            assert_eq!(fixture.engine.refresh().select("peers_total", &[]).count(), 0);
        }
        released.store(true, Ordering::SeqCst);
        peers.at(["a"]).add(3);
        fixture.record_and_advance();
        assert!(pusher.stop().is_complete());
        let points: Vec<_> =
            server.requests().iter().map(|request| points_of(request, "peers_total")).collect();
        assert!(is_delta && points.len() > 1 || points.len() == 1, "{points:?}");
        let sum = points.iter().flatten().map(|point| point.value).sum::<u64>();
        assert_eq!(sum, 5 + 10 * (2 + 7) + 3, "{temporality:?}: {points:?}");
    }
}

#[test]
fn options_of_other_formats_are_refused() {
    let fixture = PushFixture::new();
    let error_for = |target: Target| {
        let error = Pusher::builder(&fixture.engine).target("t", target).start().unwrap_err();
        error.to_string()
    };
    let otlp = || Target::otlp("http://127.0.0.1:4318");
    for (target, expected) in [
        (otlp().token("x"), "token"),
        (otlp().plain(), "plain"),
        (otlp().resource("", "x"), "resource"),
        (otlp().datagram_bytes(9), "datagram"),
        (Target::otlp("http://127.0.0.1:4318/v1/metrics"), "without /v1/metrics"),
        (Target::graphite("127.0.0.1:2003").gzip(true), "gzip"),
        (Target::graphite("127.0.0.1:2003").json(true), "json"),
        (Target::influx("http://h", "d").temporality(Temporality::Delta), "temporality"),
        (Target::influx("http://h", "d").resource("a", "b"), "resource"),
        (Target::influx("http://h", "d").token("hunter2"), "token"),
        (Target::influx("http://h/write", "d"), "without /write"),
        (Target::statsd("h:1").datagram_bytes(100), "datagram_bytes"),
    ] {
        let error = error_for(target);
        assert!(error.contains(expected) && !error.contains("hunter2"), "{expected}: {error}");
    }
}
