//! The content and freshness of scrape responses.

use crate::http::fixture::{Fixture, SCRAPE, lock_descriptors};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use tachometer::{Engine, Listener, Registry, TextEncoder};
use test_support::causality::SetOnDrop;
use test_support::http::client::Client;

#[test]
fn scrape_matches_the_encoder_and_identifies_its_snapshot() {
    let fixture = Fixture::new();
    fixture.events.add(41);
    let latency =
        fixture.registry.metric("wait_seconds", "Waits.").unit(tachometer::Unit::Nanoseconds);
    let latency = latency.histogram().unwrap();
    for ms in 1..1000 {
        latency.record(ms * 1_000_000);
    }
    fixture.registry.metric("node_info", "a \\ b").label("name", "ü\"\n").gauge().unwrap().set(0.5);

    let response = fixture.scrape();
    let snapshot = fixture.engine.snapshot();
    let mut encoded = Vec::new();
    TextEncoder::new().encode(&snapshot, &mut encoded);
    assert_eq!(response.body.as_bytes(), encoded);
    assert_eq!(response.value("events_total"), Some("41"));
    assert_eq!(response.header("Content-Type"), Some(TextEncoder::CONTENT_TYPE));
    assert_eq!(response.header("Content-Length"), Some(&*encoded.len().to_string()));
    assert_eq!(response.header("Cache-Control"), Some("no-store"));
    // Other tests in this process may make the snapshot incomplete.
    let complete = snapshot.is_complete().to_string();
    assert_eq!(response.header("X-Tachometer-Complete"), Some(&*complete));
    assert_eq!(response.generation(), snapshot.generation());
    let age: f64 = response.header("X-Tachometer-Age-Seconds").unwrap().parse().unwrap();
    assert!((0.0..10.0).contains(&age), "{age}");
    assert!(response.header("Date").is_some_and(|date| date.ends_with(" GMT")));
}

#[test]
fn scrape_includes_all_earlier_updates() {
    let fixture = Fixture::new();
    let mut client = fixture.connect();
    for round in 1..=50_u64 {
        fixture.events.inc();
        let response = client.get("/metrics");
        assert_eq!(response.value("events_total"), Some(&*round.to_string()));
        assert_eq!(response.generation(), round);
    }
}

#[test]
#[ignore = "slow"]
fn scrapes_are_consistent_while_threads_record() {
    let registry = Registry::new();
    let started = registry.counter("started_total", "Started.").unwrap();
    let finished = registry.counter("finished_total", "Finished.").unwrap();
    let engine = Engine::builder().registry(&registry).start().unwrap();
    let listener = Listener::bind(&engine, "127.0.0.1:0").unwrap();
    let stop = AtomicBool::new(false);
    thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                while !stop.load(Ordering::Relaxed) {
                    started.inc();
                    finished.inc();
                }
            });
        }
        // Stop the threads even if an assertion fails, because the scope joins them.
        let _stop = SetOnDrop(&stop);
        let mut client = Client::connect(listener.local_addr());
        let mut last = 0;
        for _ in 0..200 {
            let scrape = client.get("/metrics");
            let value = |name| scrape.value(name).unwrap().parse::<u64>().unwrap();
            let (started, finished) = (value("started_total"), value("finished_total"));
            if scrape.header("X-Tachometer-Complete") == Some("true") {
                // Each of the two threads can be between its two updates.
                assert!(finished <= started && started <= finished + 2, "{started} {finished}");
            }
            assert!(started >= last, "{started} after {last}");
            last = started;
        }
    });
}

/// Registers a gauge whose callback blocks the first time it runs. The returned receiver gets a
/// message once the callback has started, and a message to the returned sender resumes it.
fn register_blocking_gauge(registry: &Registry) -> (Receiver<()>, Sender<()>) {
    let (entered, has_entered) = channel();
    let (resume, resumed) = channel();
    let channels = Mutex::new(Some((entered, resumed)));
    let callback = move || {
        if let Some((entered, resumed)) = channels.lock().unwrap().take() {
            let _: Result<(), _> = entered.send(());
            let _: Result<(), _> = resumed.recv();
        }
        1.0
    };
    registry.metric("gate", "A gate.").gauge_from(callback).unwrap();
    (has_entered, resume)
}

#[test]
fn scrapes_that_arrive_together_share_a_snapshot() {
    let _guard = lock_descriptors();
    let fixture = Fixture::new();
    let (has_entered, resume) = register_blocking_gauge(&fixture.registry);
    let mut first = fixture.connect();
    first.send(SCRAPE);
    has_entered.recv().unwrap();
    // A hundred more scrapes arrive during the first snapshot.
    let mut others: Vec<_> = (0..100).map(|_| fixture.connect()).collect();
    fixture.events.inc();
    for client in &mut others {
        client.send(SCRAPE);
    }
    resume.send(()).unwrap();

    assert_eq!(first.read_response().generation(), 1);
    for client in &mut others {
        assert_eq!(client.read_response().value("events_total"), Some("1"));
    }
    // The hundred scrapes normally share the second snapshot, but a busy system may deliver some
    // requests late.
    let generations = fixture.engine.snapshot().generation();
    assert!((2..=4).contains(&generations), "{generations}");
}

#[test]
fn records_requests_only_if_self_monitoring_is_on() {
    let fixture = Fixture::with_own_metrics();
    let mut client = fixture.connect();
    for path in ["/metrics", "/metrics", "/", "/nothing", "/else?"] {
        client.get(path);
    }
    client.send("POST /metrics HTTP/1.1\r\nHost: test\r\n\r\n");
    client.read_response();
    let mut malformed = fixture.connect();
    malformed.send("hello?\r\n\r\n");
    malformed.read_response();
    let scrape = client.get("/metrics");
    let requests = |code: &str, path: &str| {
        let labels = format!("{{code=\"{code}\",path=\"{path}\"}}");
        scrape.value(&format!("tachometer_http_requests_total{labels}")).unwrap()
    };
    assert_eq!(requests("200", "/metrics"), "2");
    assert_eq!(requests("200", "/"), "1");
    assert_eq!(requests("404", "other"), "2");
    assert_eq!(requests("405", "/metrics"), "1");
    assert_eq!(requests("400", "other"), "1");
    assert_eq!(scrape.value("tachometer_http_scrape_duration_seconds_count"), Some("2"));
    assert_eq!(scrape.value("tachometer_http_connections_refused_total"), Some("0"));

    assert!(!Fixture::new().scrape().body.contains("tachometer_http"));
}
