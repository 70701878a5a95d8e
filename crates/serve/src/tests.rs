//! Tests of a connection's deadlines and limits, without sockets or sleeps.

use crate::ListenerBuilder;
use crate::access::Peer;
use crate::coding::Coding;
use crate::connection::{Connection, Progress};
use crate::limits::{
    HTTP_HEADER_TIMEOUT, HTTP_IDLE_TIMEOUT, HTTP_LINGER, HTTP_WRITE_TIMEOUT, MAX_HTTP_REQUESTS,
};
use crate::query_string::ScrapeOptions;
use crate::request::Route;
use crate::scrape::{Delivery, ScrapeBody, ScrapeKey, ScrapeRenderer, TimedSnapshot};
use crate::service::Service;
use crate::transport::Stream;
use std::io::{self, ErrorKind, Read, Write};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tachometer_engine::{Engine, ManualClock, Registry};

/// An in-memory client, as the listener sees it. Reads return `input`, and writes block after
/// `capacity` more bytes.
#[derive(Debug, Default)]
struct Client {
    input: Vec<u8>,
    closes_after_input: bool,
    received: Vec<u8>,
    capacity: usize,
    is_shut_down: bool,
}

impl Read for Client {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.input.is_empty() && !self.closes_after_input {
            return Err(ErrorKind::WouldBlock.into());
        }
        let len = buffer.len().min(self.input.len());
        buffer[..len].copy_from_slice(&self.input[..len]);
        self.input.drain(..len);
        Ok(len)
    }
}

impl Write for Client {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let len = bytes.len().min(self.capacity);
        if len == 0 {
            return Err(ErrorKind::WouldBlock.into());
        }
        self.received.extend_from_slice(&bytes[..len]);
        self.capacity -= len;
        Ok(len)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Stream for Client {
    fn shutdown_write(&mut self) {
        self.is_shut_down = true;
    }
}

const GET: &[u8] = b"GET / HTTP/1.1\r\nHost: h\r\n\r\n";
const SECOND: Duration = Duration::from_secs(1);
/// A client capacity, in bytes, that is large enough for writes never to block.
const AMPLE_CAPACITY: usize = 9999;

fn connect(input: &[u8], capacity: usize, now: Instant) -> Connection<Client> {
    connect_to(Arc::new(service()), input, capacity, now)
}

fn connect_to(
    service: Arc<Service>,
    input: &[u8],
    capacity: usize,
    now: Instant,
) -> Connection<Client> {
    let client = Client { input: input.to_vec(), capacity, ..Client::default() };
    Connection::new(Box::new(client), Peer::Trusted, now, service)
}

/// Returns a service whose engine has stopped.
fn service() -> Service {
    let engine = Engine::builder().registry(&Registry::new()).manual(&ManualClock::at(SECOND));
    Service::new(&engine.start().unwrap(), ListenerBuilder::default()).unwrap()
}

/// Steps the connection once. If the step reads a request, responds to the request.
fn step(connection: &mut Connection<Client>, now: Instant) -> Progress {
    let progress = connection.step(now);
    match connection.route.take() {
        Some(Route::Events(last_id)) => connection.open_events(last_id.as_deref(), now),
        Some(route) => connection.respond(connection.service.reply(route, None), now),
        None => progress,
    }
}

/// Steps the connection and responds to its requests until it blocks or ends.
fn run(connection: &mut Connection<Client>, now: Instant) -> Progress {
    loop {
        match step(connection, now) {
            Progress::Again => {}
            progress => return progress,
        }
    }
}

fn received(connection: &Connection<Client>) -> String {
    String::from_utf8(connection.stream.received.clone()).unwrap()
}

#[test]
fn slow_request_does_not_extend_the_deadline() {
    let start = Instant::now();
    let mut connection = connect(b"", AMPLE_CAPACITY, start);
    let mut now = start;
    for byte in GET {
        // The request has more than 20 bytes, so the timeout passes before it is complete.
        now += HTTP_HEADER_TIMEOUT / 20;
        connection.stream.input.push(*byte);
        assert_eq!(run(&mut connection, now), Progress::Waiting);
        if now >= start + HTTP_HEADER_TIMEOUT {
            break;
        }
    }

    assert_eq!(connection.expire(now), Progress::Again);
    assert!(received(&connection).starts_with("HTTP/1.1 408 "));
    // The remaining input is discarded, until the linger timeout.
    connection.stream.input = vec![b'x'; 100_000];
    assert_eq!(run(&mut connection, now), Progress::Waiting);
    assert!(connection.stream.input.is_empty());
    assert_eq!(connection.expire(now + HTTP_LINGER), Progress::Ended);
}

#[test]
fn idle_timeout_applies_between_requests_and_header_timeout_within_one() {
    let mut now = Instant::now();
    let mut connection = connect(GET, AMPLE_CAPACITY, now);
    assert_eq!(run(&mut connection, now), Progress::Waiting);
    assert_eq!(connection.expire(now + HTTP_IDLE_TIMEOUT - SECOND), Progress::Waiting);
    now += HTTP_IDLE_TIMEOUT / 2;
    connection.stream.input = b"GET".to_vec();
    assert_eq!(run(&mut connection, now), Progress::Waiting);
    assert_eq!(connection.deadline, now + HTTP_HEADER_TIMEOUT);

    let mut idle = connect(GET, AMPLE_CAPACITY, now);
    run(&mut idle, now);
    let before_timeout = received(&idle);
    assert_eq!(idle.expire(now + HTTP_IDLE_TIMEOUT), Progress::Ended);
    assert_eq!(received(&idle), before_timeout);
}

#[test]
fn client_that_does_not_read_is_dropped_at_the_write_timeout() {
    let now = Instant::now();
    // The client sends three requests, but accepts only 10 bytes of the first response.
    let mut connection = connect(&GET.repeat(3), 10, now);
    assert_eq!(run(&mut connection, now), Progress::Waiting);
    assert_eq!(received(&connection).len(), 10);
    // Partial progress does not extend the deadline.
    connection.stream.capacity = 10;
    let late = now + HTTP_WRITE_TIMEOUT - SECOND;
    assert_eq!(run(&mut connection, late), Progress::Waiting);
    assert_eq!(connection.expire(late), Progress::Waiting);
    assert_eq!(connection.expire(now + HTTP_WRITE_TIMEOUT), Progress::Ended);
    assert_eq!(received(&connection).len(), 20, "the second request must not be answered");
}

#[test]
fn each_step_handles_one_request_until_the_request_limit() {
    let now = Instant::now();
    let request_count = MAX_HTTP_REQUESTS as usize + 5;
    let mut connection = connect(&GET.repeat(request_count), usize::MAX, now);
    assert_eq!(step(&mut connection, now), Progress::Again);
    assert_eq!(received(&connection).matches("HTTP/1.1 200 OK").count(), 1);

    assert_eq!(run(&mut connection, now), Progress::Waiting);
    let responses = received(&connection);
    assert_eq!(responses.matches("HTTP/1.1 200 OK").count(), MAX_HTTP_REQUESTS as usize);
    assert_eq!(responses.matches("Connection: close").count(), 1);
    assert!(connection.stream.is_shut_down);
}

#[test]
fn scrape_is_rendered_once_per_format_coding_and_snapshot() {
    let registry = Registry::new();
    registry.counter("events_total", "Events.").unwrap();
    let clock = ManualClock::at(Duration::ZERO);
    let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
    let service = service();
    let mut renderer = ScrapeRenderer::new(&service.engine, &service.config);
    let key = |coding| ScrapeKey {
        format: 0,
        coding,
        options: ScrapeOptions::default(),
        delivery: Delivery::default(),
    };
    let now = Instant::now();
    for generation in 1..=3 {
        let snapshot = TimedSnapshot { snapshot: engine.refresh(), taken_at: now };
        for _ in 0..100 {
            for &coding in Coding::ALL {
                let scrape = renderer.render(&snapshot, &key(coding)).unwrap();
                assert_eq!((scrape.generation, scrape.coding), (generation, coding));
            }
        }
        assert_eq!(renderer.render_count, generation * Coding::ALL.len() as u64);
    }

    // A filtered response is rendered separately, and leaves the cache intact.
    let snapshot = TimedSnapshot { snapshot: engine.snapshot(), taken_at: now };
    let render_count = renderer.render_count;
    let options = super::query_string::parse("name[]=none").unwrap();
    let filtered = ScrapeKey { options, ..key(Coding::Identity) };
    let mut length = |key: &ScrapeKey| match renderer.render(&snapshot, key).unwrap().body {
        ScrapeBody::Whole(bytes, _) => bytes.len(),
        ScrapeBody::Streamed(_) => panic!("a small response is not streamed"),
    };
    assert_eq!(length(&filtered), 0);
    assert_ne!(length(&key(Coding::Identity)), 0);
    assert_eq!(renderer.render_count, render_count + 1);
}

#[test]
#[cfg(all(feature = "history", feature = "rules"))]
fn event_stream_sends_heartbeats_and_drops_a_stalled_client() {
    use crate::limits::HTTP_EVENT_HEARTBEAT;
    use tachometer_alerting::rules::RuleManager;
    let registry = Registry::new();
    let engine = Engine::builder().registry(&registry).manual(&ManualClock::at(SECOND));
    let engine = engine.start().unwrap();
    let history = tachometer_history::History::builder().start(&engine).unwrap();
    let manager = RuleManager::builder().start(&engine, &history).unwrap();
    let service = Service::new(&engine, ListenerBuilder::default().rules(&manager)).unwrap();
    let mut now = Instant::now();
    let request = b"GET /api/v1/events HTTP/1.1\r\nHost: h\r\n\r\n";
    let mut connection = connect_to(Arc::new(service), request, AMPLE_CAPACITY, now);
    assert_eq!(step(&mut connection, now), Progress::Waiting);
    assert!(
        connection.is_event_stream() && received(&connection).ends_with("\r\n\r\nretry: 1000\n\n")
    );
    for _ in 0..3 {
        assert_eq!(connection.deadline, now + HTTP_EVENT_HEARTBEAT);
        now += HTTP_EVENT_HEARTBEAT;
        assert_eq!(connection.expire(now), Progress::Waiting);
    }

    assert!(received(&connection).ends_with("retry: 1000\n\n:\n\n:\n\n:\n\n"));
    engine.refresh();
    assert_eq!(connection.step(now), Progress::Waiting);
    assert!(
        received(&connection).contains("data: {\"generation\":1,\"at\":\"1970-01-01T00:00:01Z\"}")
    );

    // The client stops reading, and new events do not extend its deadline.
    connection.stream.capacity = 0;
    engine.refresh();
    assert_eq!(connection.step(now), Progress::Waiting);
    let deadline = now + HTTP_WRITE_TIMEOUT;
    engine.refresh();
    assert_eq!(connection.step(deadline - SECOND), Progress::Waiting);
    assert_eq!((connection.deadline, connection.expire(deadline)), (deadline, Progress::Ended));
}

#[test]
#[cfg(feature = "page")]
fn evaluation_wakes_the_listener_only_while_a_dashboard_is_open() {
    use crate::events::Subscriber;
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

    #[derive(Default)]
    struct WakeCount(AtomicUsize);

    impl Subscriber for WakeCount {
        fn wake(&self) {
            self.0.fetch_add(1, Relaxed);
        }
    }

    let engine = Engine::builder().registry(&Registry::new()).manual(&ManualClock::at(SECOND));
    let engine = engine.start().unwrap();
    let history = tachometer_history::History::builder().start(&engine).unwrap();
    let manager =
        tachometer_alerting::rules::RuleManager::builder().start(&engine, &history).unwrap();
    let service = Service::new(&engine, ListenerBuilder::default().rules(&manager)).unwrap();
    let wakes = Arc::new(WakeCount::default());
    service.config.events.as_ref().unwrap().subscribe(&wakes);
    let wakes_after_a_snapshot = || {
        engine.refresh();
        wakes.0.load(Relaxed)
    };
    assert_eq!(wakes_after_a_snapshot(), 0);

    let now = Instant::now();
    let request = b"GET /api/v1/live HTTP/1.0\r\n\r\n";
    let service = Arc::new(service);
    let mut viewer = connect_to(service.clone(), request, AMPLE_CAPACITY, now);
    viewer.step(now);
    let Some(Route::Call(call)) = viewer.route.take() else { panic!("not a call") };
    viewer.await_call(&call, now + SECOND);
    let update = service.dispatcher.handle_inline(&call, None);
    assert_eq!(viewer.deliver(call, update, now), Progress::Waiting);
    assert_eq!(wakes_after_a_snapshot(), 1);
    drop(viewer);
    assert_eq!(wakes_after_a_snapshot(), 1);
}

#[test]
#[cfg(feature = "page")]
fn reading_a_request_does_not_compress_the_dashboard() {
    let mut service = service();
    service.config.serves_api = true;
    let now = Instant::now();
    let request = b"GET / HTTP/1.0\r\nAccept-Encoding: gzip\r\n\r\n";
    let mut connection = connect_to(Arc::new(service), request, AMPLE_CAPACITY, now);
    connection.step(now);
    assert!(matches!(connection.route, Some(Route::Asset { coding: Coding::Gzip, .. })));
}
