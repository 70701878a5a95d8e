//! The event stream: its content, replay after reconnecting, and disconnection of slow clients.
//!
//! An `alert` event reports an alert's state change, and a `generation` event announces a snapshot.

use serde_json::Value;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;
use tachometer::limits::{MAX_HTTP_EVENT_STREAMS, MAX_RULE_EVENTS};
use tachometer::rules::{RuleFile, RuleManager};
use tachometer::{Engine, Gauge, History, Registry};
use tachometer::{Listener, ListenerBuilder};
use test_support::http::client::{Client, get};
use test_support::loopback::wait_until;
use test_support::manual_engine_with_own_metrics;

/// An engine with a manual clock, and rules over a gauge.
pub struct Fixture {
    pub engine: Engine,
    pub level: Gauge,
    pub manager: RuleManager,
}

pub const RULES: &str = "groups: [{name: g, rules: [{alert: High, expr: level > 5, annotations: {a: 'at {{ $value }}: \"x\"\n\r'}}]}]";

impl Fixture {
    pub fn new(rules: &str) -> Fixture {
        let registry = Registry::new();
        let level = registry.gauge("level", "A level.").unwrap();
        let engine = manual_engine_with_own_metrics(&registry);
        let history = History::builder().start(&engine).unwrap();
        let file = RuleFile::parse("rules.yml", rules).unwrap();
        let manager = RuleManager::builder().file(file).start(&engine, &history).unwrap();
        Fixture { engine, level, manager }
    }

    pub fn builder(&self) -> ListenerBuilder {
        Listener::builder().rules(&self.manager)
    }

    fn listener(&self) -> Listener {
        self.builder().bind(&self.engine, "127.0.0.1:0").unwrap()
    }

    /// Sets the gauge and takes a snapshot, which evaluates the rules.
    pub fn step(&self, level: f64) {
        self.level.set(level);
        self.engine.refresh();
    }
}

/// A server-sent event.
#[derive(Clone, Debug, PartialEq)]
pub struct Event {
    pub id: Option<String>,
    pub kind: String,
    pub data: Value,
}

/// A client that reads events.
pub struct Events<R>(BufReader<R>);

impl<R: Read> Events<R> {
    /// Reads and checks the response's status line and headers.
    pub fn new(stream: R) -> Events<R> {
        let mut events = Events(BufReader::new(stream));
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            assert_ne!(events.0.read_line(&mut head).unwrap(), 0, "{head}");
        }
        let head = head.to_ascii_lowercase();
        assert!(head.starts_with("http/1.1 200 ok\r\n"), "{head}");
        assert!(head.contains("\r\ncontent-type: text/event-stream\r\n"), "{head}");
        assert!(head.contains("\r\ncache-control: no-store\r\n"), "{head}");
        events
    }

    /// Blocks until the next event arrives, and returns it.
    pub fn next(&mut self) -> Event {
        let mut event = Event { id: None, kind: String::new(), data: Value::Null };
        loop {
            let mut line = String::new();
            assert_ne!(self.0.read_line(&mut line).unwrap(), 0, "the stream ended");
            let line = line.trim_end_matches('\n');
            match line.split_once(": ") {
                Some(("id", id)) => event.id = Some(id.to_owned()),
                Some(("event", kind)) => event.kind = kind.to_owned(),
                Some(("data", data)) => event.data = serde_json::from_str(data).unwrap(),
                // Chunk framing and comments are ignored.
                _ if line.is_empty() && !event.kind.is_empty() => return event,
                _ => {}
            }
        }
    }

    /// Returns the next event of type `kind`.
    pub fn next_of_kind(&mut self, kind: &str) -> Event {
        loop {
            let event = self.next();
            if event.kind == kind {
                return event;
            }
        }
    }
}

/// Requests the event stream, without reading the response.
fn connect(address: SocketAddr, headers: &str) -> TcpStream {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    let request = format!("GET /api/v1/events HTTP/1.1\r\nHost: test\r\n{headers}\r\n");
    stream.write_all(request.as_bytes()).unwrap();
    stream
}

/// Requests the event stream, and checks the start of the response.
fn open(listener: &Listener, headers: &str) -> Events<TcpStream> {
    Events::new(connect(listener.local_addr(), headers))
}

#[test]
fn events_are_streamed_and_replayed_after_reconnecting() {
    let fixture = Fixture::new(RULES);
    let listener = fixture.listener();
    let mut events = open(&listener, "");
    fixture.step(1.0);
    let generation = events.next();
    assert_eq!((generation.kind.as_str(), generation.id), ("generation", None));
    let first_generation = fixture.engine.snapshot().generation();
    assert_eq!(generation.data["generation"], first_generation);
    assert_eq!(generation.data["at"], "1970-01-01T00:00:00Z");
    fixture.step(6.0);
    let (pending, firing) = (events.next(), events.next());
    assert_eq!([&pending.kind, &firing.kind], ["alert"; 2]);
    assert_eq!(
        (&pending.data["from"], &pending.data["to"]),
        (&"inactive".into(), &"pending".into())
    );
    for (field, expected) in [
        ("from", "pending"),
        ("to", "firing"),
        ("group", "g"),
        ("rule", "High"),
        ("value", "6e+00"),
        ("at", "1970-01-01T00:00:00.001Z"),
        ("activeAt", "1970-01-01T00:00:00.001Z"),
    ] {
        assert_eq!(firing.data[field], expected, "{field}");
    }
    assert_eq!(firing.data["silenced"], false);
    assert_eq!(firing.data["labels"]["alertname"], "High");
    assert_eq!(firing.data["annotations"]["a"].as_str().unwrap().trim_end(), "at 6: \"x\"");
    assert_eq!(events.next().data["generation"], first_generation + 1);
    // A client that reconnects receives the changes that it missed.
    drop(events);
    fixture.step(1.0);
    fixture.step(1.0);
    let id = pending.id.unwrap();
    let mut events = open(&listener, &format!("Last-Event-ID: {id}\r\n"));
    assert_eq!(events.next(), firing);
    let resolved = events.next();
    assert_eq!(resolved.data["to"], "resolved");
    assert_eq!(
        events.next().data["generation"],
        first_generation + 3,
        "only the latest generation is replayed"
    );
    let mut up_to_date = open(&listener, &format!("Last-Event-ID: {}\r\n", resolved.id.unwrap()));
    assert_eq!(up_to_date.next().kind, "generation");
    // An unknown ID replays all retained changes, after a `missed` event without a count.
    for id in ["0-0", "x", "18446744073709551615", &format!("{id}9")] {
        let mut events = open(&listener, &format!("Last-Event-ID: {id}\r\n"));
        let missed = events.next();
        assert_eq!(
            (missed.kind.as_str(), &missed.data["missed"]),
            ("missed", &Value::Null),
            "{id}"
        );
        assert_eq!(events.next().data["to"], "pending");
    }
}

#[test]
#[ignore = "slow"]
fn late_reconnect_reports_the_number_of_missed_events() {
    let fixture = Fixture::new(RULES);
    let listener = fixture.listener();
    let mut events = open(&listener, "");
    fixture.step(6.0);
    let first = events.next();
    drop(events);
    // The first firing causes two state changes. Each later one causes three, because the alert
    // resolves first.
    let mut changes = 2;
    while changes < MAX_RULE_EVENTS + 100 {
        fixture.step(1.0);
        fixture.step(6.0);
        changes += 3;
    }
    let mut events = open(&listener, &format!("Last-Event-ID: {}\r\n", first.id.unwrap()));
    let missed = events.next();
    assert_eq!(missed.kind, "missed");
    // The client missed every change after the first, except the retained ones.
    assert_eq!(missed.data["missed"], changes - 1 - MAX_RULE_EVENTS);
    let retained = (0..MAX_RULE_EVENTS).filter(|_| events.next().kind == "alert").count();
    assert_eq!(retained, MAX_RULE_EVENTS);
    assert_eq!(events.next().kind, "generation");
}

#[test]
fn evaluation_with_more_events_than_are_retained_does_not_disconnect_clients() {
    let rules = "groups: [{name: g, rules: [{alert: A, expr: 'label_replace(vector(1), \"n\", \"1\", \"\", \"\") and on () level > 5'}]}]";
    // Each copy of the rule causes two state changes, so one evaluation produces twice as many
    // events as are retained.
    let rule = rules.split('{').nth(2).unwrap().trim_end_matches("}]}]");
    let repeated_rules = vec![format!("{{{rule}}}"); MAX_RULE_EVENTS].join(",");
    let rules = format!("groups: [{{name: g, rules: [{repeated_rules}]}}]");
    let fixture = Fixture::new(&rules);
    let listener = fixture.listener();
    let mut events = open(&listener, "");
    fixture.step(1.0);
    assert_eq!(events.next().kind, "generation");
    fixture.step(6.0);
    let missed = events.next();
    assert_eq!((missed.kind.as_str(), &missed.data["missed"]), ("missed", &MAX_RULE_EVENTS.into()));
    for _ in 0..MAX_RULE_EVENTS {
        assert_eq!(events.next().kind, "alert");
    }
    assert_eq!(events.next().kind, "generation");
}

#[test]
fn stalled_client_is_disconnected_without_blocking_others() {
    // Each event takes a quarter of the byte limit for retained events, so a few events fill the
    // socket buffers.
    let text = "x".repeat(60_000);
    let annotations: Vec<_> = (0..16).map(|index| format!("a{index}: {text}")).collect();
    let annotations = annotations.join(", ");
    let rules = format!(
        "groups: [{{name: g, rules: [{{alert: High, expr: level > 5, annotations: {{{annotations}}}}}]}}]"
    );
    let fixture = Fixture::new(&rules);
    let listener = fixture.listener();
    let _slow = connect(listener.local_addr(), "");
    let mut reading_client = open(&listener, "");
    // The level alternates between 6 and 1, so the alert changes state at every step.
    let mut level = 1.0;
    wait_until("the slow client is disconnected", || {
        level = 7.0 - level;
        fixture.step(level);
        reading_client.next_of_kind("generation");
        // Scrapes are still served.
        let scrape = get(listener.local_addr(), "/metrics?refresh=0").body;
        scrape.contains("tachometer_http_connections_closed_total{limit=\"slow\"} 1\n")
    });
    fixture.step(7.0 - level);
    assert_eq!(reading_client.next_of_kind("alert").kind, "alert");
}

#[test]
fn streams_over_the_limit_are_refused_until_a_client_disconnects() {
    let fixture = Fixture::new(RULES);
    let listener = fixture.listener();
    let all: Vec<_> = (0..MAX_HTTP_EVENT_STREAMS).map(|_| open(&listener, "")).collect();
    let refused = get(listener.local_addr(), "/api/v1/events");
    assert_eq!((refused.status, refused.header("Retry-After")), (503, Some("1")));
    drop(all);
    // The listener notices a disconnect only when it next writes. Alternate the level between 6
    // and 1 to produce events.
    let mut level = 1.0;
    wait_until("a free slot", || {
        level = 7.0 - level;
        fixture.step(level);
        let mut client = Client::connect(listener.local_addr());
        client.send("GET /api/v1/events HTTP/1.0\r\n\r\n");
        client.read_head().status == 200
    });
}

#[test]
fn events_endpoint_requires_rules_and_accepts_get_and_head() {
    let fixture = Fixture::new(RULES);
    let listener = fixture.listener();
    let mut client = Client::connect(listener.local_addr());
    client.send("HEAD /api/v1/events HTTP/1.1\r\nHost: test\r\n\r\n");
    let response = client.read_head();
    assert_eq!(
        (response.status, response.header("Content-Type")),
        (200, Some("text/event-stream"))
    );
    client.send("POST /api/v1/events HTTP/1.1\r\nHost: test\r\n\r\n");
    assert_eq!(client.read_response().status, 405);
    let without_rules = Listener::bind(&fixture.engine, "127.0.0.1:0").unwrap();
    for path in ["events", "rules", "alerts"] {
        assert_eq!(get(without_rules.local_addr(), &format!("/api/v1/{path}")).status, 404);
    }
    let protected =
        fixture.builder().bearer_token("t0ken").bind(&fixture.engine, "127.0.0.1:0").unwrap();
    assert_eq!(get(protected.local_addr(), "/api/v1/events").status, 401);
    let mut events = open(&protected, "Authorization: Bearer t0ken\r\n");
    fixture.step(1.0);
    assert_eq!(events.next().kind, "generation");
    // A `Responder` returns each response whole, without a connection, so it cannot stream.
    let responder =
        fixture.builder().responder(&fixture.engine).unwrap().for_peer([127, 0, 0, 1].into());
    assert_eq!(responder.respond("GET", "/api/v1/events", []).status(), 501);
    assert_eq!(responder.respond("GET", "/api/v1/alerts", []).status(), 200);
    drop(listener);
}
