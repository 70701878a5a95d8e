//! A well-behaved scraper is served despite many, slow or stalled clients.

use crate::http::fixture::{Fixture, SCRAPE, lock_descriptors};
use std::time::Duration;
use tachometer::{Encoder, Listener, Registry, Sink, Snapshot, limits};
use test_support::http::client::Client;
use test_support::loopback::{wait_for, wait_until};

#[test]
fn aborted_connections_do_not_count_towards_the_limit() {
    let _guard = lock_descriptors();
    let fixture = Fixture::new();
    let mut scraper = fixture.connect();
    // Open more connections in sequence than the limit allows at once.
    for round in 0..2 * limits::MAX_HTTP_CONNECTIONS {
        let mut client = fixture.connect();
        match round % 4 {
            0 => {}
            1 => client.send("GET /met"),
            2 => client.send(SCRAPE),
            _ => client.send(format!("{SCRAPE}GET /metrics")),
        }
        drop(client);
        if round % 16 == 0 {
            assert_eq!(scraper.get("/metrics").status, 200);
        }
    }
    // Besides the scraper, the full number of connections is available again.
    let available = limits::MAX_HTTP_CONNECTIONS - 1;
    wait_until("every connection is served", || {
        let mut clients: Vec<_> = (0..available).map(|_| fixture.connect()).collect();
        for client in &mut clients {
            client.send(SCRAPE);
        }
        let is_served =
            |client: &mut Client| client.try_read_response().is_some_and(|a| a.status == 200);
        clients.iter_mut().all(is_served)
    });
}

#[test]
fn slow_clients_do_not_block_a_scraper() {
    let _guard = lock_descriptors();
    let fixture = Fixture::with_long_timeout();
    let mut slow: Vec<_> = (0..200)
        .map(|_| {
            let mut client = fixture.connect();
            client.send("G");
            client
        })
        .collect();
    let mut scraper = fixture.connect();
    for _ in 0..10 {
        fixture.events.inc();
        assert_eq!(scraper.get("/metrics").status, 200);
    }
    assert_eq!(fixture.scrape().value("events_total"), Some("10"));
    // The slow clients were connected all along.
    for client in &mut slow {
        client.send(&SCRAPE[1..]);
        assert_eq!(client.read_response().status, 200);
    }
}

/// Makes a scrape (16 MB) larger than the send and receive buffers together.
fn register_large_metrics(registry: &Registry) {
    let text = "x".repeat(limits::MAX_LABEL_VALUE_BYTES - 8);
    for index in 0..4_000 {
        let text = format!("{text}{index}");
        registry.metric("large", "Large.").label("text", text).gauge().unwrap();
    }
}

#[test]
#[ignore = "slow"]
fn stalled_readers_do_not_block_a_scraper() {
    let fixture = Fixture::new();
    register_large_metrics(&fixture.registry);
    let mut stalled: Vec<_> = (0..4).map(|_| fixture.connect()).collect();
    for client in &mut stalled {
        client.send(SCRAPE.repeat(3));
    }
    for client in &mut stalled {
        client.wait_for_first_bytes();
    }
    fixture.events.inc();
    let fresh = fixture.scrape();
    assert!(fresh.body.len() > 15 << 20);
    assert_eq!(fresh.value("events_total"), Some("1"));
    // The stalled clients still receive their complete, older responses.
    for client in &mut stalled {
        let response = client.read_response();
        assert_eq!(response.value("events_total"), Some("0"));
        assert!(response.generation() < fresh.generation());
        assert_eq!(client.read_response().value("events_total"), Some("1"));
    }
}

/// Produces as many bytes as a scrape of [`register_large_metrics`], but much faster. Otherwise the
/// first stalled client could reach its write timeout while the other responses are encoded.
#[derive(Debug)]
struct FillerEncoder;

impl Encoder for FillerEncoder {
    fn content_type(&self) -> &str {
        "text/filler"
    }

    fn encode_into(&mut self, _: &Snapshot, sink: &mut Sink<'_>) -> std::io::Result<()> {
        sink.buffer.extend_from_slice(&b"x".repeat(16 << 20));
        Ok(())
    }
}

#[test]
fn stalled_readers_hold_a_bounded_number_of_responses() {
    let fixture = Fixture::from_builder(
        Listener::builder().format("text/filler", || Box::new(FillerEncoder)),
        true,
    );
    let mut stalled: Vec<_> = (0..limits::MAX_HTTP_PAGES)
        .map(|_| {
            let mut client = fixture.connect();
            client.send("GET /metrics HTTP/1.1\r\nHost: test\r\nAccept: text/filler\r\n\r\n");
            client.wait_for_first_bytes();
            client
        })
        .collect();
    // The listener holds at most `MAX_HTTP_PAGES` responses, so a new scrape evicts the client with
    // the oldest response.
    let fresh = fixture.scrape();
    let closed = "tachometer_http_connections_closed_total{limit=\"pages\"}";
    assert_eq!(fresh.value(closed), Some("1"));
    for (index, client) in stalled.iter_mut().enumerate() {
        assert_eq!(client.try_read_response().is_some(), index > 0, "{index}");
    }
    assert_eq!(fixture.scrape().value(closed), Some("1"));
}

#[test]
fn connections_over_the_limit_are_rejected_and_counted() {
    let _guard = lock_descriptors();
    // The listener replaces a connection that has been idle for longer than `request_time`, the
    // request timeout. Use a long timeout to prevent that.
    let fixture =
        Fixture::from_builder(Listener::builder().request_time(limits::HTTP_IDLE_TIMEOUT), true);
    let mut clients: Vec<_> =
        (0..limits::MAX_HTTP_CONNECTIONS).map(|_| fixture.connect()).collect();
    // After one request, the idle timeout applies, which outlasts this test.
    assert!(clients.iter_mut().all(|client| client.get("/").status == 200));
    let excess = 10;
    for _ in 0..excess {
        let mut client = fixture.connect();
        client.send(SCRAPE);
        let response = client.read_response();
        assert_eq!((response.status, response.header("Retry-After")), (503, Some("1")));
        assert!(client.is_closed());
    }
    let refused = "tachometer_http_connections_refused_total";
    assert_eq!(clients[0].get("/metrics").value(refused), Some(&*excess.to_string()));

    // At most `MAX_HTTP_REFUSALS` connections over the limit stay open. When more arrive, the
    // oldest are closed without a response, and also counted.
    let silent: Vec<_> = (0..2 * limits::MAX_HTTP_REFUSALS).map(|_| fixture.connect()).collect();
    let expected_count = (excess + silent.len() - limits::MAX_HTTP_REFUSALS).to_string();
    wait_until("the count", || clients[0].get("/metrics").value(refused) == Some(&expected_count));
    // Neither the idle nor the silent connections block a health probe.
    for path in ["/health/live", "/health/ready", "/health"] {
        let mut probe = fixture.connect();
        assert_eq!(probe.get(path).status, 200, "{path}");
        assert!(probe.is_closed());
    }
    // Closing connections makes room for new ones.
    clients.truncate(clients.len() / 2);
    wait_until("a free slot", || {
        let mut client = fixture.connect();
        client.send(SCRAPE);
        client.try_read_response().is_some_and(|response| response.status == 200)
    });
}

#[test]
fn a_scrape_replaces_the_connection_that_has_been_idle_longest() {
    let builder = Listener::builder().connections(2).request_time(Duration::from_secs(2));
    let fixture = Fixture::from_builder(builder, true);
    let [mut oldest, mut newer] = [(); 2].map(|()| {
        let mut client = fixture.connect();
        assert_eq!(client.get("/").status, 200);
        client
    });
    let scrape = wait_for("a scrape succeeds", || {
        let mut client = fixture.connect();
        client.send(SCRAPE);
        client.try_read_response().filter(|response| response.status == 200)
    });
    assert_eq!(scrape.value("tachometer_http_connections_closed_total{limit=\"idle\"}"), Some("1"));
    assert!(oldest.is_closed());
    assert_eq!(newer.get("/").status, 200);
}
