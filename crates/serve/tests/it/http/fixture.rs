//! The fixture for tests of the HTTP listener.

use std::io::Read as _;
use std::net::SocketAddr;
use std::time::Duration;
use tachometer::limits::HTTP_IDLE_TIMEOUT;
use tachometer::{Counter, Engine, Listener, ListenerBuilder, ManualClock, Registry};
use tachometer_support::sync::{Mutex, MutexGuard};
use test_support::http::client::{Client, Response, get};

/// A scrape request that keeps the connection open.
pub const SCRAPE: &str = "GET /metrics HTTP/1.1\r\nHost: test\r\n\r\n";

/// A listener and a counter, on an engine with a manual clock that takes snapshots only for
/// scrapes.
pub struct Fixture {
    pub registry: Registry,
    pub events: Counter,
    pub engine: Engine,
    pub listener: Listener,
}

impl Fixture {
    pub fn new() -> Fixture {
        Fixture::from_builder(Listener::builder(), false)
    }

    pub fn with_own_metrics() -> Fixture {
        Fixture::from_builder(Listener::builder(), true)
    }

    /// Creates a fixture whose listener has the longest request timeout that can be set.
    pub fn with_long_timeout() -> Fixture {
        Fixture::from_builder(Listener::builder().request_time(HTTP_IDLE_TIMEOUT), false)
    }

    /// Binds the listener of `builder`. `own_metrics` enables the self-monitoring metrics.
    pub fn from_builder(builder: ListenerBuilder, own_metrics: bool) -> Fixture {
        let registry = Registry::new();
        let events = registry.counter("events_total", "Events.").unwrap();
        let engine = Engine::builder()
            .registry(&registry)
            .manual(&ManualClock::at(Duration::ZERO))
            .own_metrics(own_metrics)
            .start()
            .unwrap();
        let listener = builder.bind(&engine, "127.0.0.1:0").unwrap();
        Fixture { registry, events, engine, listener }
    }

    pub fn address(&self) -> SocketAddr {
        self.listener.local_addr()
    }

    pub fn connect(&self) -> Client {
        Client::connect(self.address())
    }

    /// Scrapes `/metrics` on a new connection, and asserts that the scrape succeeds.
    pub fn scrape(&self) -> Response {
        let response = get(self.address(), "/metrics");
        assert_eq!(response.status, 200, "{response:?}");
        response
    }
}

/// Registers histograms whose text has about this many megabytes, a nineteenth of it distinct
/// labels. Two series at a time differ only in the label `part`.
pub fn register_long_text(registry: &Registry, megabytes: usize) {
    for number in 0..52 * megabytes {
        let metric = registry.metric("sizes", "Sizes.").label("part", (number % 2).to_string());
        let metric = metric.buckets(tachometer::Buckets::Compact);
        let histogram = metric.label("text", format!("{:01000}", number / 2)).histogram().unwrap();
        histogram.record_with_exemplar(number as u64, [1; 16], [2; 8]);
    }
}

/// Removes the content coding of `response` from its body.
pub fn decompress(response: &Response, bytes: &[u8]) -> Vec<u8> {
    let mut plain = Vec::new();
    match response.header("Content-Encoding") {
        None => plain.extend_from_slice(bytes),
        Some("gzip") => {
            flate2::read::GzDecoder::new(bytes).read_to_end(&mut plain).unwrap();
        }
        Some("zstd") => plain = zstd::stream::decode_all(bytes).unwrap(),
        Some(other) => panic!("{other}"),
    }
    plain
}

/// Serializes the tests that need many file descriptors.
pub fn lock_descriptors() -> MutexGuard<'static, ()> {
    static LOCK: Mutex<()> = Mutex::new(());
    LOCK.lock()
}
