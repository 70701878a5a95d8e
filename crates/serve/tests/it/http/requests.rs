//! Valid and invalid HTTP requests, and their responses.

use crate::http::fixture::{Fixture, SCRAPE};
use std::thread;
use std::time::{Duration, Instant};
use tachometer::{Listener, limits};
use test_support::http::client::get;

#[test]
fn a_connection_serves_many_requests_and_closes_when_asked() {
    let fixture = Fixture::new();
    let mut client = fixture.connect();
    for path in ["/", "/metrics", "/nothing", "/metrics?format=text"] {
        assert_eq!(client.get(path).header("Connection"), Some("keep-alive"));
    }
    client.send("GET / HTTP/1.1\r\nHost: test\r\nConnection: close\r\n\r\n");
    assert_eq!(client.read_response().header("Connection"), Some("close"));
    assert!(client.is_closed());

    // HTTP/1.0 closes by default.
    let mut http_1_0 = fixture.connect();
    http_1_0.send("GET /metrics HTTP/1.0\r\nConnection: keep-alive\r\n\r\n");
    assert_eq!(http_1_0.read_response().header("Connection"), Some("keep-alive"));
    http_1_0.send("GET /metrics HTTP/1.0\r\n\r\n");
    assert_eq!(http_1_0.read_response().header("Connection"), Some("close"));
    assert!(http_1_0.is_closed());
    // `close` overrides other tokens, and an unread body also closes the connection.
    for rest in [
        "Connection: TE, Close\r\n\r\n",
        "Connection: close\r\nConnection: keep-alive, close\r\n\r\n",
        "Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
    ] {
        let mut client = fixture.connect();
        client.send(format!("GET / HTTP/1.1\r\nHost: test\r\n{rest}"));
        assert_eq!(client.read_response().header("Connection"), Some("close"), "{rest}");
        assert!(client.is_closed());
    }
}

#[test]
fn pipelined_requests_are_answered_in_order() {
    let fixture = Fixture::new();
    let mut client = fixture.connect();
    let request = |path| format!("GET {path} HTTP/1.1\r\nHost: test\r\n\r\n");
    let head = "HEAD /metrics HTTP/1.1\r\nHost: test\r\n\r\n".to_owned();
    client.send(
        [request("/metrics"), request("/no"), head, request("/"), request("/metrics")].concat(),
    );
    // Requests that were sent before a half-close are still served.
    client.shutdown_write();
    let first = client.read_response();
    assert_eq!(first.status, 200);
    assert_eq!(client.read_response().status, 404);
    assert_eq!(client.read_head().status, 200);
    assert!(client.read_response().body.contains("href=\"/metrics\""));
    assert!(client.read_response().generation() > first.generation());
    assert!(client.is_closed());
    let mut truncated = fixture.connect();
    truncated.send("GET /metr");
    truncated.shutdown_write();
    assert!(truncated.is_closed(), "expected a close without a response");
}

#[test]
fn head_is_get_without_the_body() {
    let fixture = Fixture::new();
    for path in ["/metrics", "/", "/nothing"] {
        let mut client = fixture.connect();
        let full = client.get(path);
        client.send(format!("HEAD {path} HTTP/1.1\r\nHost: test\r\n\r\n"));
        let head_only = client.read_head();
        assert_eq!(
            (head_only.status, head_only.header("Content-Type")),
            (full.status, full.header("Content-Type"))
        );
        assert_eq!(head_only.header("Content-Length"), Some(&*full.body.len().to_string()));
        // No body follows the headers, so the next response can be read from the same connection.
        assert_eq!(client.get(path).status, full.status);
    }
}

#[test]
fn unknown_paths_and_methods_get_helpful_errors() {
    let fixture = Fixture::new();
    let index = get(fixture.address(), "/");
    assert_eq!((index.status, index.header("Content-Type")), (200, Some("text/html")));
    assert!(index.body.contains("/metrics"));

    let missing = get(fixture.address(), "/metric");
    assert_eq!(missing.status, 404);
    assert!(missing.body.contains("/metrics"), "{}", missing.body);

    // Neither the query string nor the host of an absolute target is part of the path.
    let targets = [
        ("/?q=/metrics", 200),
        ("http://h", 200),
        ("http://h?q", 200),
        ("https://h:1/metrics?refresh=0", 200),
        ("/metrics/", 404),
        ("//metrics", 404),
        ("/Metrics", 404),
        ("/x://metrics", 404),
        ("h:443", 404),
    ];
    for (target, status) in targets {
        assert_eq!(get(fixture.address(), target).status, status, "{target}");
    }

    for method in ["POST", "PUT", "DELETE", "OPTIONS", "BREW"] {
        let mut client = fixture.connect();
        client.send(format!("{method} /metrics HTTP/1.1\r\nHost: test\r\n\r\n"));
        let response = client.read_response();
        assert_eq!((response.status, response.header("Allow")), (405, Some("GET, HEAD")));
        assert_eq!(client.get("/metrics").status, 200, "the connection must stay open");
    }
    // An unread body closes the connection, and is not parsed as a request.
    let mut client = fixture.connect();
    let body = "GET /metrics HTTP/1.0\r\n\r\n";
    let len = body.len();
    client.send(format!("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: {len}\r\n\r\n{body}"));
    assert_eq!(client.read_response().status, 405);
    assert!(client.is_closed());
}

#[test]
fn malformed_request_gets_400_and_its_connection_is_closed() {
    let fixture = Fixture::new();
    let malformed: [&[u8]; 6] = [
        // The start of a TLS handshake.
        b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03",
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
        b"GET /metrics\r\n\r\n",
        b"GET /metrics HTTP/1.1\r\n\r\n",
        b"GET /metrics HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n",
        b"GET /metrics HTTP/1.1\r\nHost : a\r\n\r\n",
    ];
    for bytes in malformed {
        let mut client = fixture.connect();
        client.send(bytes);
        let response = client.read_response();
        let text = String::from_utf8_lossy(bytes);
        assert_eq!(
            (response.status, response.header("Connection")),
            (400, Some("close")),
            "{text}"
        );
        assert!(client.is_closed(), "{text}");
    }
}

#[test]
fn an_oversized_request_line_or_header_section_gets_431() {
    let fixture = Fixture::new();
    let padding = "x".repeat(limits::MAX_HTTP_HEADER_BYTES);
    let too_many_headers = "A: b\r\n".repeat(limits::MAX_HTTP_HEADERS + 1);
    let oversized = [
        format!("GET /{padding} HTTP/1.1\r\n"),
        format!("GET / HTTP/1.1\r\nHost: a\r\nCookie: {padding}\r\n\r\n"),
        format!("GET / HTTP/1.1\r\nHost: a\r\n{too_many_headers}\r\n"),
        // The response must arrive even though most of this request is never parsed.
        format!("GET /{}", padding.repeat(100)),
    ];
    for request in oversized {
        let mut client = fixture.connect();
        client.send(&request);
        assert_eq!(client.read_response().status, 431);
        assert!(client.is_closed());
    }
    // The request line and headers may fill the buffer exactly, but not exceed it. The request
    // below has 23 bytes besides the header's value.
    for (length, status) in [(padding.len(), 200), (padding.len() + 1, 431)] {
        let mut client = fixture.connect();
        client.send(format!("GET / HTTP/1.0\r\nX: {}\r\n\r\n", &padding[..length - 23]));
        assert_eq!(client.read_response().status, status);
    }
    let max_headers = "A: b\r\n".repeat(limits::MAX_HTTP_HEADERS - 1);
    let mut client = fixture.connect();
    client.send(format!("GET / HTTP/1.1\r\nHost: a\r\n{max_headers}\r\n"));
    assert_eq!(client.read_response().status, 200);
}

#[test]
fn incomplete_request_gets_408() {
    // `src/tests.rs` checks the default timeout, without waiting for it.
    let timeout = Duration::from_secs(2);
    let fixture = Fixture::from_builder(Listener::builder().request_time(timeout), true);
    let start = Instant::now();
    let mut slow = fixture.connect();
    slow.send("GET /metrics HTTP/1.1\r\nHo");
    let mut silent = fixture.connect();
    let response = slow.read_response();
    assert!(start.elapsed() >= timeout);
    assert_eq!(response.status, 408);
    assert!(slow.is_closed());
    assert!(silent.is_closed(), "an idle connection must close without a response");
    let scrape = fixture.scrape();
    let requests = "tachometer_http_requests_total{code=\"408\",path=\"other\"}";
    assert_eq!(scrape.value(requests), Some("1"), "{}", scrape.body);
    assert_eq!(scrape.value("tachometer_http_connections_closed_total{limit=\"idle\"}"), Some("1"));
}

#[test]
fn a_request_may_arrive_byte_by_byte() {
    let fixture = Fixture::new();
    let mut client = fixture.connect();
    for byte in SCRAPE.as_bytes() {
        client.send([*byte]);
        thread::sleep(Duration::from_millis(1));
    }
    assert_eq!(client.read_response().status, 200);
}
