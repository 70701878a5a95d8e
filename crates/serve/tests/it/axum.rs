//! The axum router responds like the listener.

use crate::http::fixture::register_long_text;
use std::net::SocketAddr;
use std::time::Duration;
use tachometer::{Engine, Listener, ManualClock, Registry, serve};
use tachometer_engine::resources::MemoryUsage;
use test_support::http::client::{Client, Response, get};
use test_support::run_isolated;
use tokio::runtime::Runtime;

fn engine() -> (Registry, Engine) {
    let registry = Registry::new();
    registry.counter("events_total", "Events.").unwrap().add(7);
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
    (registry, engine)
}

/// Serves `router`, together with the application's own route `/host`, until the returned runtime
/// is dropped.
fn start_server(router: axum::Router) -> (Runtime, SocketAddr) {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    let runtime = builder.worker_threads(2).enable_io().build().unwrap();
    let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
    let address = listener.local_addr().unwrap();
    let app = router.route("/host", axum::routing::get(async || "from the application"));
    runtime.spawn(async move {
        axum::serve(listener, app.into_make_service_with_connect_info::<SocketAddr>()).await
    });
    (runtime, address)
}

fn send_request(
    address: SocketAddr,
    method: &str,
    path: &str,
    headers: &str,
) -> (Response, Vec<u8>) {
    let mut client = Client::connect(address);
    client.send(format!("{method} {path} HTTP/1.1\r\nHost: test\r\n{headers}\r\n"));
    if method == "HEAD" { (client.read_head(), Vec::new()) } else { client.read_binary_response() }
}

#[test]
fn router_matches_the_listener() {
    let (_registry, engine) = engine();
    let listener = Listener::bind(&engine, "127.0.0.1:0").unwrap();
    let (_runtime, address) = start_server(serve::router(&engine).unwrap());
    let compared_headers = ["Content-Type", "Content-Encoding", "Vary", "Cache-Control", "Allow"];
    for (method, path, headers) in [
        ("GET", "/metrics?refresh=0", ""),
        ("GET", "/metrics?refresh=0", "Accept-Encoding: gzip\r\n"),
        ("GET", "/metrics?refresh=0", "Accept: */*;q=0.1\r\nAccept-Encoding: *;q=0\r\n"),
        ("GET", "/metrics?refresh=0&name[]=none", ""),
        ("GET", "/metrics?refresh=no", ""),
        ("HEAD", "/metrics?refresh=0", ""),
        ("POST", "/metrics", ""),
        ("GET", "/", ""),
        ("GET", "/health", ""),
        ("GET", "/health/live", ""),
    ] {
        let (direct, direct_body) = send_request(listener.local_addr(), method, path, headers);
        let (routed, routed_body) = send_request(address, method, path, headers);
        assert_eq!((direct.status, direct_body), (routed.status, routed_body), "{method} {path}");
        for name in compared_headers {
            assert_eq!(direct.header(name), routed.header(name), "{method} {path} {name}");
        }
    }
    assert!(get(address, "/stats").body.contains("\"listener\":{"));
    assert_eq!(get(address, "/host").body, "from the application");
    engine.stop();
    assert_eq!(get(address, "/metrics").status, 503);
    assert_eq!(get(address, "/health/ready").status, 503);
}

#[test]
fn router_supports_a_prefix_and_credentials() {
    let (_registry, engine) = engine();
    let builder = Listener::builder().prefix("/internal").bearer_token("t0ken");
    let (_runtime, address) = start_server(builder.router(&engine).unwrap());
    assert_eq!(get(address, "/internal/metrics").status, 401);
    let (response, body) =
        send_request(address, "GET", "/internal/metrics", "Authorization: Bearer t0ken\r\n");
    assert_eq!(response.status, 200);
    assert!(String::from_utf8(body).unwrap().ends_with("\nevents_total 7\n"));
    assert_eq!(get(address, "/internal/health").status, 200);
    assert_eq!(get(address, "/metrics").status, 404, "the application handles this path");
    let error = Listener::builder().prefix("x").router(&engine).unwrap_err();
    assert!(error.to_string().contains("setting prefix"), "{error}");
}

#[test]
fn slow_scrape_does_not_block_the_application() {
    let (registry, engine) = engine();
    let (entered, has_entered) = std::sync::mpsc::channel();
    let (resume, resumed) = std::sync::mpsc::channel::<()>();
    let channels = std::sync::Mutex::new((entered, resumed));
    let blocking_gauge = move || {
        let channels = channels.lock().unwrap();
        let (entered, resumed) = &*channels;
        let _ = entered.send(());
        // Block until `resume` is dropped.
        let _ = resumed.recv();
        1.0
    };
    registry.metric("gate", "A gate.").gauge_from(blocking_gauge).unwrap();
    let (_runtime, address) = start_server(serve::router(&engine).unwrap());
    let mut scrapers: Vec<_> = (0..10).map(|_| Client::connect(address)).collect();
    for client in &mut scrapers {
        client.send("GET /metrics HTTP/1.1\r\nHost: test\r\n\r\n");
    }
    has_entered.recv().unwrap();
    assert_eq!(get(address, "/host").body, "from the application");
    assert_eq!(get(address, "/health/live").status, 200);
    drop(resume);
    for client in &mut scrapers {
        assert_eq!(client.read_response().value("events_total"), Some("7"));
    }
    // The first scrape takes one snapshot. The scrapes that arrived meanwhile normally share one or
    // a few more.
    assert!(engine.snapshot().generation() <= 10);
}

#[test]
fn a_large_response_counts_in_the_budget_until_it_is_sent() {
    run_isolated(|| {
        let (registry, engine) = engine();
        register_long_text(&registry, 16);
        let (_runtime, address) = start_server(serve::router(&engine).unwrap());
        let mut slow = Client::connect(address);
        slow.send("GET /metrics HTTP/1.1\r\nHost: test\r\n\r\n");
        slow.wait_for_first_bytes();
        // This takes the first response's place in the cache.
        let second = get(address, "/metrics");
        assert!(MemoryUsage::now().parts[2].1 > 2 * second.body.len());
        assert!(slow.read_response().body == second.body);
    });
}
