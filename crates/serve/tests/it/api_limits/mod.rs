//! The query API at its limits.

mod concurrency;
mod requests;
mod sizes;

use serde_json::Value;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tachometer::query::{Settings, Source};
use tachometer::{Engine, Listener, ManualClock, Registry};
use test_support::http::client::Response;
use test_support::promql::memory::MemorySource;

/// The time of the engine's clock and of the last sample, in seconds since the Unix epoch.
const END: i64 = 1_700_000_600;

/// Returns a source with one series, `a{x="1"}`, that has a sample every second for ten minutes.
fn memory_source() -> MemorySource {
    let samples: Vec<_> = (0..=600).map(|i| ((END - 600 + i) * 1_000, i as f64)).collect();
    MemorySource::default().with(&[("__name__", "a"), ("x", "1")], &samples)
}

/// Starts an engine whose clock stands at [`END`], with the counter `events_total` at 7.
fn engine() -> (Registry, Engine) {
    let registry = Registry::new();
    registry.counter("events_total", "Events.").unwrap().add(7);
    let clock = ManualClock::at(Duration::from_secs(END as u64));
    let engine = Engine::builder().registry(&registry).manual(&clock).own_metrics(true);
    let engine = engine.start().unwrap();
    (registry, engine)
}

/// Starts a listener that answers queries from `source`.
fn serve(source: impl Source + 'static, settings: Settings) -> (Engine, Listener, SocketAddr) {
    let (_registry, engine) = engine();
    let builder = Listener::builder().query(Arc::new(source), settings);
    let listener = builder.bind(&engine, "127.0.0.1:0").unwrap();
    let address = listener.local_addr();
    (engine, listener, address)
}

/// Returns the status and the `errorType` of a response.
fn error_kind(response: &Response) -> (u16, String) {
    let body: Value = serde_json::from_str(&response.body).unwrap();
    (response.status, body["errorType"].as_str().unwrap_or_default().to_owned())
}

/// Returns the text of a request that posts the form `body` to `/api/v1/query`. Each of the
/// `extra_headers` must end in `\r\n`.
fn post_request(extra_headers: &str, body: &str) -> String {
    let length = body.len();
    format!(
        "POST /api/v1/query HTTP/1.1\r\nHost: test\r\nContent-Type: application/x-www-form-urlencoded\r\n\
         Content-Length: {length}\r\n{extra_headers}\r\n{body}"
    )
}

/// Returns query settings with a timeout that no test reaches.
fn long_timeout() -> Settings {
    Settings { time_limit: Duration::from_secs(36_000), ..Settings::default() }
}
