//! A listener that forwards queries to a backend server.
//!
//! The backends in these tests are real Prometheus and VictoriaMetrics servers that are fed by
//! remote write, other listeners over TLS or a Unix socket, and misbehaving servers.

mod client;
mod hostile;
mod real;
mod rules;

use serde_json::Value;
use std::net::SocketAddr;
use tachometer::backend::BackendBuilder;
use tachometer::{Backend, Engine, Listener, ManualClock, Registry};
use test_support::servers::{http_request, percent_encoded};

const FORM_HEADER: &str = "Content-Type: application/x-www-form-urlencoded\r\n";

/// A listener that forwards queries to a backend.
struct Proxy {
    _registry: Registry,
    _engine: Engine,
    listener: Listener,
}

impl Proxy {
    fn new(backend: BackendBuilder) -> Proxy {
        let registry = Registry::new();
        registry.counter("events_total", "Events.").unwrap().add(7);
        let clock = ManualClock::at(std::time::Duration::from_secs(1_700_000_000));
        let engine = Engine::builder().registry(&registry).manual(&clock).own_metrics(true);
        let engine = engine.start().unwrap();
        let builder = Listener::builder().query_backend(backend.build().unwrap());
        let listener = builder.bind(&engine, "127.0.0.1:0").unwrap();
        Proxy { _registry: registry, _engine: engine, listener }
    }

    /// Creates a proxy for the backend at `address`.
    fn for_address(address: SocketAddr) -> Proxy {
        Proxy::new(Backend::builder(format!("http://{address}")))
    }

    fn address(&self) -> SocketAddr {
        self.listener.local_addr()
    }

    /// Sends a GET request to the listener, and returns the status and the body.
    fn get(&self, target: &str) -> (u16, String) {
        http_request(self.address(), "GET", target, "", b"").unwrap()
    }

    /// Returns the number of backend calls that the listener has counted under the label `outcome`.
    fn call_count(&self, outcome: &str) -> u64 {
        let scrape = self.get("/metrics?name[]=tachometer_backend_calls_total").1;
        let series = format!("tachometer_backend_calls_total{{outcome=\"{outcome}\"}} ");
        let value = scrape.lines().find_map(|line| line.strip_prefix(&series)).unwrap_or("0");
        value.parse().unwrap()
    }
}

/// Encodes `parameters` as a form or query string.
fn form(parameters: &[(&str, &str)]) -> String {
    let pair = |(name, value): &(&str, &str)| {
        format!("{}={}", percent_encoded(name), percent_encoded(value))
    };
    parameters.iter().map(pair).collect::<Vec<_>>().join("&")
}

/// Asserts that the listener and its backend respond alike to `/api/v1/{path}`, ignoring the order
/// of an instant vector. Returns the status and the body of the response.
fn assert_same(
    proxy: &Proxy,
    backend: SocketAddr,
    path: &str,
    parameters: &[(&str, &str)],
) -> (u16, Value) {
    let parameters = form(parameters);
    let target = format!("/api/v1/{path}?{parameters}");
    let parse_response = |(status, body): (u16, String)| -> (u16, Value) {
        let mut response: Value =
            serde_json::from_str(&body).unwrap_or_else(|error| panic!("{target}: {error}: {body}"));
        if response["status"] == "error" {
            assert!(response["error"].as_str().unwrap().len() > 10, "{response}");
        }
        if response["data"]["resultType"] == "vector" {
            let all = response["data"]["result"].as_array_mut().unwrap();
            all.sort_by_key(|series| series["metric"].to_string());
        }
        (status, response)
    };
    let proxied = parse_response(proxy.get(&target));
    let direct = parse_response(http_request(backend, "GET", &target, "", b"").unwrap());
    assert_eq!(proxied, direct, "{target}");
    if ["query", "query_range", "series", "labels"].contains(&path) {
        let path = format!("/api/v1/{path}");
        let posted = parse_response(
            http_request(proxy.address(), "POST", &path, FORM_HEADER, parameters.as_bytes())
                .unwrap(),
        );
        assert_eq!(posted, proxied, "POST {target}");
    }
    proxied
}
