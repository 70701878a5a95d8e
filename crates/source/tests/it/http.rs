//! Tests of HTTP sources, including scrapes of another engine in every format.

use crate::Fixture;
use std::sync::{Arc, Mutex};
use tachometer::source::{
    JsonSource, Mapping, MetricMapping, PageFormat, PageSource, PollLimits, PollSettings, Sample,
    SampleKind, SampleValue, Source, SourceError,
};
use tachometer::{Engine, Listener, Registry, Unit};
use test_support::manual_engine;
use test_support::push::fake::{FakeServer, send_text};

/// An engine with a listener.
struct Node {
    _registry: Registry,
    engine: Engine,
    listener: Listener,
}

fn node() -> Node {
    let registry = Registry::new();
    registry.metric("sent_total", "Sent.").label("peer", "a").counter().unwrap().add(7);
    registry.gauge("level", "A level.").unwrap().set(2.5);
    let wait = registry.metric("wait_seconds", "Waited.").unit(Unit::Nanoseconds);
    let wait = wait.histogram().unwrap();
    // Spread the values from 311 ns to about 8 s.
    for i in 1..5_000u64 {
        wait.record(i * i * 311);
    }
    // Add enough series for the response to be compressed.
    for index in 0..200 {
        registry.metric("many", "Many.").label("at", index.to_string()).gauge().unwrap().set(1.0);
    }
    let engine = manual_engine(&registry);
    engine.refresh();
    let listener = Listener::bind(&engine, "127.0.0.1:0").unwrap();
    Node { _registry: registry, engine, listener }
}

impl Node {
    fn url(&self) -> String {
        format!("http://{}/metrics", self.listener.local_addr())
    }
}

#[test]
fn another_engine_is_read_in_every_format() {
    let node = node();
    let wait = node.engine.snapshot().histogram("wait_seconds").unwrap();
    for format in
        [PageFormat::Text, PageFormat::OpenMetrics, PageFormat::Protobuf, PageFormat::Json]
    {
        let mut source = PageSource::builder("node", node.url()).formats([format]).build().unwrap();
        // The second poll reuses the connection.
        for _ in 0..2 {
            let samples = source.poll(&PollLimits::default()).unwrap();
            let number = |name, labels: &[_]| samples.get(name, labels).and_then(Sample::as_number);
            assert_eq!(number("sent_total", &[("peer", "a")]), Some(7.0), "{format:?}");
            assert_eq!(number("level", &[]), Some(2.5), "{format:?}");
            let value = &samples.get("wait_seconds", &[]).unwrap().value;
            assert_eq!(value.count(), Some(wait.count() as f64), "{format:?}");
            match (format, value) {
                (PageFormat::Json, SampleValue::Hdr(read)) => assert_eq!(*read, wait),
                (PageFormat::Protobuf, SampleValue::Native(read)) => assert!(read.schema > 0),
                (PageFormat::Text | PageFormat::OpenMetrics, SampleValue::Classic(_)) => {}
                other => panic!("{other:?}"),
            }
        }
    }
}

#[test]
fn scraping_another_engine_preserves_series_and_histograms() {
    let node = node();
    let fixture = Fixture::new();
    let source = PageSource::new("node", node.url()).unwrap();
    fixture.sources.add(source, PollSettings::new().label("zone", "b")).unwrap();
    fixture.advance(0);
    assert_eq!(fixture.sources.status()[0].error, None);
    let (local, remote) = (fixture.engine.refresh(), node.engine.snapshot());
    assert_eq!(local.len(), remote.len());
    assert_eq!(local.histogram("wait_seconds").unwrap(), remote.histogram("wait_seconds").unwrap());
    let labels = [("peer", "a"), ("source", "node"), ("zone", "b")];
    assert_eq!(local.counter_with("sent_total", &labels), Ok(7));
    // Apart from the added labels, the output matches that of the scraped engine.
    let exposition = fixture.exposition();
    assert!(exposition.contains("# TYPE wait_seconds histogram\n"), "{exposition}");
    let Node { listener, .. } = node;
    drop(listener);
    fixture.advance(15);
    assert_eq!(fixture.sources.status()[0].error.as_ref().unwrap().reason(), "unreachable");
}

fn response(content_type: &str, body: &str) -> String {
    let length = body.len();
    format!(
        "HTTP/1.1 200 OK\r\nContent-Type: {content_type}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{body}"
    )
}

#[test]
fn unrelated_json_falls_back_to_another_format() {
    let fake = FakeServer::with_handler("127.0.0.1:0", |request, stream| match request {
        0 => send_text(stream, &response("application/json", "{\"hello\":1}")),
        _ => send_text(stream, &response("text/plain", "up 1\n")),
    });
    let mut source = PageSource::new("s", format!("http://{}/metrics", fake.address)).unwrap();
    for _ in 0..2 {
        let samples = source.poll(&PollLimits::default()).unwrap();
        assert_eq!(samples.get("up", &[]).and_then(Sample::as_number), Some(1.0));
    }
    let requests = fake.requests();
    assert_eq!(requests.len(), 3, "JSON is requested only once");
    let accepts: Vec<_> =
        requests.iter().map(|request| request.header("accept").unwrap()).collect();
    assert!(accepts[0].starts_with("application/json;q=0.9,application/vnd.google.protobuf"));
    assert!(!accepts[1].contains("json") && !accepts[2].contains("json"), "{accepts:?}");
    assert_eq!(requests[0].header("accept-encoding"), Some("gzip"));
}

#[test]
fn a_timeout_of_the_fallback_request_reports_the_configured_limit() {
    let fake = FakeServer::with_handler("127.0.0.1:0", |request, stream| match request {
        0 => send_text(stream, &response("application/json", "{")),
        _ => {
            // Block until the source closes the connection.
            let _ = std::io::Read::read_to_end(stream, &mut Vec::new());
        }
    });
    let mut source = PageSource::new("s", format!("http://{}/metrics", fake.address)).unwrap();
    let mut limits = PollLimits::default();
    limits.time = std::time::Duration::from_millis(300);
    assert_eq!(source.poll(&limits).unwrap_err(), SourceError::TimedOut { limit: limits.time });
}

#[test]
fn json_is_requested_again_20_polls_after_an_invalid_response() {
    let fake = FakeServer::with_handler("127.0.0.1:0", |request, stream| match request {
        0 => send_text(stream, &response("application/json", "{")),
        _ => send_text(stream, &response("text/plain", "up 1\n")),
    });
    let mut source = PageSource::new("s", format!("http://{}/metrics", fake.address)).unwrap();
    for _ in 0..22 {
        source.poll(&PollLimits::default()).unwrap();
    }
    let requests = fake.requests();
    let with_json: Vec<usize> = (0..requests.len())
        .filter(|&index| requests[index].header("accept").unwrap().contains("json"))
        .collect();
    // Poll 0 makes two requests (JSON and the fallback), so poll 20 makes request 21.
    assert_eq!(with_json, [0, 21, 22]);
}

#[test]
fn json_source_applies_its_mapping() {
    let body = r#"{"packets":{"processed":1200,"dropped":"3"},"connections":[1,2],
        "latency":{"count":4,"sum":0.5,"buckets":{"0.1":1,"+Inf":4}}}"#;
    let fake = FakeServer::with_handler("127.0.0.1:0", move |_, stream| {
        send_text(stream, &response("text/html", body))
    });
    let metric = MetricMapping::new;
    let mapping = Mapping::new([
        metric("betanet_packets_processed_total", SampleKind::Counter, "packets.processed"),
        metric("betanet_packets_dropped_total", SampleKind::Counter, "packets.dropped"),
        metric("betanet_latency_seconds", SampleKind::Histogram, "latency"),
        metric("betanet_connections", SampleKind::Gauge, "connections[*]")
            .label_path("peer", "connections[*]"),
    ])
    .unwrap();
    let url = format!("http://{}/status?secret=hunter2", fake.address);
    let source =
        JsonSource::builder("mixnet", url, mapping).bearer_token("hunter3").build().unwrap();
    assert!(!format!("{source:?}").contains("hunter"), "{source:?}");
    let fixture = Fixture::new();
    fixture.add(source);
    fixture.advance(0);
    assert_eq!(fixture.sources.status()[0].error, None);
    let exposition = fixture.exposition();
    for line in [
        "betanet_packets_processed_total{source=\"mixnet\"} 1200",
        "betanet_packets_dropped_total{source=\"mixnet\"} 3",
        "betanet_latency_seconds_bucket{le=\"0.1\",source=\"mixnet\"} 1",
        "betanet_connections{peer=\"1\",source=\"mixnet\"} 2",
    ] {
        assert!(exposition.lines().any(|found| found == line), "{line}\n{exposition}");
    }
    let request = fake.requests().remove(0);
    assert_eq!(request.header("authorization"), Some("Bearer hunter3"));
    assert!(request.head.starts_with("GET /status?secret=hunter2 "), "{}", request.head);
}

#[test]
fn invalid_http_settings_are_rejected() {
    let builder = |url: &str| PageSource::builder("s", url);
    let json = || Mapping::new([MetricMapping::new("a", SampleKind::Gauge, "a")]).unwrap();
    for (error, expected) in [
        (builder("localhost").build().unwrap_err(), "scheme"),
        (builder("http://u:p@h/").build().unwrap_err(), "credentials"),
        (builder("http://h/").header("a b", "c").build().unwrap_err(), "a b"),
        (builder("http://h/").header("Host", "c").build().unwrap_err(), "sets this header itself"),
        (builder("http://h/").formats([]).build().unwrap_err(), "format"),
        (builder("http://h/").ca_file("/x").build().unwrap_err(), "https://"),
        (JsonSource::builder("s", "ftp://h/", json()).build().unwrap_err(), "scheme"),
    ] {
        assert!(error.to_string().contains(expected), "{expected}: {error}");
    }
    let valid = builder("http://h/").basic_auth("u", "hunter2").build().unwrap();
    assert!(!format!("{valid:?}").contains("hunter2"));
}

#[test]
fn invalid_line_drops_its_family_and_is_reported() {
    let exposition = Arc::new(Mutex::new(""));
    let served = exposition.clone();
    let fake = FakeServer::with_handler("127.0.0.1:0", move |_, stream| {
        send_text(stream, &response("text/plain", *served.lock().unwrap()))
    });
    let fixture = Fixture::with_own_metrics();
    fixture.add(PageSource::new("node", format!("http://{}/", fake.address)).unwrap());
    // Scrapes `text`, and returns what the scraping engine then exports.
    let scrape = |text| {
        *exposition.lock().unwrap() = text;
        fixture.advance(60);
        // The series that reported an earlier problem takes two more snapshots to disappear.
        for _ in 0..3 {
            fixture.engine.refresh();
        }
        fixture.exposition()
    };
    let exported = scrape(
        "# TYPE requests_total counter\nrequests_total 5\nbackup{of=\"a\"} 3\nbackup age 5\nqueue 7\n\
         # TYPE wait histogram\nwait_sum 1\nwait_bucket{le=\"x\"} 2\n",
    );
    // The families `backup` and `wait` each have an invalid line. Only the first error is reported.
    let problem = "line 4 is invalid";
    for line in [
        "requests_total{source=\"node\"} 5",
        "queue{source=\"node\"} 7",
        "tachometer_source_left_out_total{reason=\"malformed\",source=\"node\"} 2",
        &format!("tachometer_source_problem{{problem=\"{problem}\",source=\"node\"}} 1"),
    ] {
        assert!(exported.lines().any(|found| found == line), "{line}\n{exported}");
    }
    assert!(!exported.contains("\nbackup") && !exported.contains("\nwait"), "{exported}");
    let status = fixture.sources.status().remove(0);
    let left_out = (2, "line 4: expected a number, found \"age\"".to_owned());
    assert_eq!((status.up, status.left_out), (true, vec![left_out]));
    assert!(scrape("up\n").contains("problem=\"line 1 is invalid"));
    assert!(!scrape("up 1\n").contains("tachometer_source_problem{"));
}
