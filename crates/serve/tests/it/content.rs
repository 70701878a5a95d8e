//! How a scraper chooses the format, the content coding (compression), the series and the
//! freshness of a response. The tests use a real listener.

use crate::http::fixture::decompress;
use std::time::Duration;
use tachometer::limits::MAX_HTTP_FILTERS;
use tachometer::serve::Responder;
use tachometer::{Engine, Listener, ManualClock, Registry, TextEncoder};
use test_support::http::client::{Client, Response};

struct Fixture {
    registry: Registry,
    engine: Engine,
    clock: ManualClock,
    listener: Listener,
}

fn fixture() -> Fixture {
    let registry = Registry::new();
    for peer in ["a", "b & c", "ü"] {
        let metric = |name| registry.metric(name, "Help.").label("peer", peer);
        metric("events_total").counter().unwrap().add(5);
        metric("wait_seconds").histogram().unwrap().record(3);
    }
    registry.counter("other_total", "Other.").unwrap();
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
    let listener = Listener::bind(&engine, "127.0.0.1:0").unwrap();
    Fixture { registry, engine, clock, listener }
}

impl Fixture {
    /// Sends a GET request, and returns the response and its raw body. Each of the `headers` must
    /// end in `\r\n`.
    fn get(&self, path: &str, headers: &str) -> (Response, Vec<u8>) {
        let mut client = Client::connect(self.listener.local_addr());
        client.send(format!("GET {path} HTTP/1.1\r\nHost: test\r\n{headers}\r\n"));
        client.read_binary_response()
    }

    fn text(&self, path: &str) -> String {
        let (response, bytes) = self.get(path, "");
        assert_eq!(response.status, 200, "{path}: {}", String::from_utf8_lossy(&bytes));
        String::from_utf8(bytes).unwrap()
    }
}

#[test]
fn scrape_uses_the_preferred_coding() {
    let fixture = fixture();
    let plain = fixture.text("/metrics");
    let best = if cfg!(feature = "zstd") { "zstd" } else { "gzip" };
    for (accept, expected) in [
        ("gzip", Some("gzip")),
        ("x-gzip", Some("gzip")),
        ("GZIP;Q=0.2", Some("gzip")),
        ("zstd;q=0, *;q=0.5", Some("gzip")),
        ("identity;q=0, gzip;q=0.001", Some("gzip")),
        ("*;q=0, gzip", Some("gzip")),
        ("*;q=0, identity;q=0.1", None),
        ("gzip;q=7", None),
        ("", None),
        ("gzip, zstd, br", Some(best)),
        ("zstd;q=0.2, gzip;q=0.8", Some("gzip")),
        ("gzip;q=0.2, identity", None),
        ("br", None),
        ("gzip;q=0", None),
        ("identity;q=0, *", Some(best)),
    ] {
        let (response, bytes) = fixture.get("/metrics", &format!("Accept-Encoding: {accept}\r\n"));
        assert_eq!(response.status, 200);
        assert_eq!(response.header("Content-Encoding"), expected, "{accept}");
        assert_eq!(response.header("Vary"), Some("Accept, Accept-Encoding"));
        assert_eq!(response.header("Content-Length"), Some(&*bytes.len().to_string()));
        assert_eq!(decompress(&response, &bytes), plain.as_bytes(), "{accept}");
        assert!(expected.is_none() || bytes.len() < plain.len() / 2, "{}", bytes.len());
    }
    for refused in ["*;q=0", "identity;q=0"] {
        let (response, reason) =
            fixture.get("/metrics", &format!("Accept-Encoding: {refused}\r\n"));
        assert_eq!(response.status, 406);
        assert!(String::from_utf8(reason).unwrap().contains("Accept-Encoding rejects"));
    }
    // Repeated headers form one list.
    let repeated_headers = "Accept-Encoding: identity;q=0.5\r\nAccept-Encoding: gzip\r\n";
    assert_eq!(
        fixture.get("/metrics", repeated_headers).0.header("Content-Encoding"),
        Some("gzip")
    );
}

#[test]
fn falls_back_to_the_text_format() {
    let fixture = fixture();
    for accept in
        ["", "*/*", "text/html", "image/png;q=1", "text/plain;q=0", ";;;,,,/", "text/plain"]
    {
        let (response, _) = fixture.get("/metrics", &format!("Accept: {accept}\r\n"));
        assert_eq!(response.status, 200, "{accept}");
        assert_eq!(response.header("Content-Type"), Some(TextEncoder::CONTENT_TYPE), "{accept}");
    }
}

#[test]
fn filters_select_series_by_name_and_label() {
    let fixture = fixture();
    let unfiltered = fixture.text("/metrics");
    let matching_lines = |keep: &dyn Fn(&str) -> bool| -> String {
        unfiltered.lines().filter(|line| keep(line)).flat_map(|line| [line, "\n"]).collect()
    };
    assert_eq!(
        fixture.text("/metrics?name[]=other_total"),
        matching_lines(&|line| line.contains("other"))
    );
    assert_eq!(
        fixture.text("/metrics?name%5B%5D=other_total&name[]=events_total"),
        matching_lines(&|line| !line.contains("wait"))
    );
    assert_eq!(
        fixture.text("/metrics?label[peer]=b+%26%20c"),
        matching_lines(
            &|line| line.starts_with('#') && !line.contains("other") || line.contains("b & c")
        )
    );
    assert_eq!(
        fixture.text("/metrics?name[]=events_total&label[peer]=a&label[peer]=%C3%BC"),
        matching_lines(&|line| line.contains("events") && !line.contains("b & c"))
    );
    assert_eq!(fixture.text("/metrics?name[]=none"), "");
    assert_eq!(fixture.text("/metrics?label[none]=a"), "");
    assert_eq!(fixture.text("/metrics?label[peer]=a&label[none]=a"), "", "all labels must match");
    // A filtered response is compressed like any other.
    let (response, bytes) = fixture.get("/metrics?name[]=other_total", "Accept-Encoding: gzip\r\n");
    assert_eq!(
        decompress(&response, &bytes),
        matching_lines(&|line| line.contains("other")).as_bytes()
    );
    // Filtering does not affect later unfiltered scrapes.
    assert_eq!(fixture.text("/metrics"), unfiltered);
}

#[test]
fn invalid_query_string_is_rejected_with_a_reason() {
    let fixture = fixture();
    for (query, expected) in [
        ("refresh=maybe", "refresh is \"maybe\""),
        ("name=x", "unknown parameter \"name\""),
        ("refresh", "refresh is \"\""),
        ("name[]=%4", "\"%4\" has a %"),
        (&"name[]=a&".repeat(MAX_HTTP_FILTERS + 1), "more than"),
        ("name[]=", "name[] needs a metric name"),
        ("label[]=x", "label[] needs a name"),
        ("name[]=%zz", "has a % without two hexadecimal digits"),
        ("name[]=%c3", "is not valid UTF-8"),
    ] {
        let (response, reason) = fixture.get(&format!("/metrics?{query}"), "");
        let reason = String::from_utf8(reason).unwrap();
        assert_eq!(response.status, 400, "{query}");
        assert!(reason.contains(expected) && reason.len() < 200, "{query}: {reason}");
    }
    assert_eq!(
        fixture.engine.snapshot().generation(),
        0,
        "an invalid request must not take a snapshot"
    );
}

#[test]
fn refresh_0_serves_the_latest_snapshot_with_its_age() {
    let fixture = fixture();
    // There is no snapshot yet, so one is taken.
    let (first, _) = fixture.get("/metrics?refresh=0", "");
    assert_eq!(first.generation(), 1);
    let late = fixture.registry.counter("late_total", "Late.").unwrap();
    late.inc();
    fixture.clock.advance(Duration::from_secs(30));
    let (cached, bytes) = fixture.get("/metrics?refresh=0", "");
    assert_eq!(cached.generation(), 1);
    assert!(!String::from_utf8(bytes).unwrap().contains("late_total"));
    let age = |response: &Response| -> f64 {
        response.header("X-Tachometer-Age-Seconds").unwrap().parse().unwrap()
    };
    assert!((30.0..40.0).contains(&age(&cached)), "{cached:?}");
    let (fresh, _) = fixture.get("/metrics?refresh=1", "");
    assert_eq!(fresh.generation(), 2);
    assert!(age(&fresh) < 10.0, "{fresh:?}");
}

#[test]
fn the_format_with_the_largest_weight_is_chosen() {
    let fixture = fixture();
    let responder = Responder::new(&fixture.engine).unwrap();
    let chosen_format = |accept: &str| {
        let response = responder.respond("GET", "/metrics", [("Accept", accept.as_bytes())]);
        let types =
            ["text/plain", "application/openmetrics", "application/vnd", "application/json"];
        let names = ["text", "openmetrics", "protobuf", "json"];
        let mut headers = response.headers().filter(|(name, _)| *name == "Content-Type");
        let content_type = headers.next().unwrap().1;
        let position = types.iter().position(|prefix| content_type.starts_with(prefix));
        position.map_or("csv", |index| names[index])
    };
    let protobuf = "application/vnd.google.protobuf;\
                    proto=io.prometheus.client.MetricFamily;encoding=delimited";
    for (accept, expected) in [
        ("", "text"),
        ("*/*", "text"),
        ("text/*", "text"),
        ("application/*", "openmetrics"),
        ("application/json", "json"),
        ("APPLICATION/JSON;Q=0.5", "json"),
        ("text/plain;q=0.5, text/csv", "csv"),
        ("text/plain;q=0, text/*", "csv"),
        ("*/*, text/plain;q=0", "openmetrics"),
        ("application/json;q=0.001, */*;q=0", "json"),
        ("application/json, text/csv", "json"),
        ("text/csv, application/json", "csv"),
        ("*/*, text/csv", "csv"),
        // The most specific media range determines the weight (`q`), regardless of its position.
        ("text/*;q=0.9, text/plain;q=0.1, application/json;q=0.5", "csv"),
        ("text/plain;version=0.0.4;q=0.1, text/plain;q=0.9, application/json;q=0.5", "json"),
        // Unsupported versions and encodings.
        ("application/openmetrics-text; version=2.0.0", "text"),
        ("application/vnd.google.protobuf; encoding=text, text/csv;q=0.2", "csv"),
        // Parameters that no format has.
        ("application/openmetrics-text;version=1.0.0;escaping=allow-utf-8", "openmetrics"),
        ("application/json; charset=utf-8", "json"),
        ("application/openmetrics-text; version=\"1.0.0\"", "openmetrics"),
        // Malformed elements and unknown types.
        ("application/json;q=2, text/csv;q=0.1", "csv"),
        ("json, */plain, /, ;, application/json;q=, text/csv;q=0.1", "csv"),
        ("text/html, application/xhtml+xml, application/xml;q=0.9, */*;q=0.8", "text"),
        ("image/png", "text"),
        ("application/json; note=\"a, text/csv;q=1\"; q=0.2, text/csv;q=0.1", "json"),
        // The headers that Prometheus sends.
        (
            "application/openmetrics-text;version=1.0.0,application/openmetrics-text;version=0.0.1;q=0.75,\
             text/plain;version=0.0.4;q=0.5,*/*;q=0.1",
            "openmetrics",
        ),
        (
            &format!("{protobuf};q=0.6,application/openmetrics-text;version=1.0.0;q=0.5,*/*;q=0.1"),
            "protobuf",
        ),
    ] {
        assert_eq!(chosen_format(accept), expected, "{accept}");
    }
}

#[test]
fn created_lines_are_written_only_on_request() {
    let mut fixture = fixture();
    let accept = "Accept: application/openmetrics-text;version=1.0.0\r\n";
    let scrape = |fixture: &Fixture| String::from_utf8(fixture.get("/metrics", accept).1).unwrap();
    let without_created: Vec<String> = scrape(&fixture).lines().map(str::to_owned).collect();
    let builder = Listener::builder().created(true);
    fixture.listener = builder.bind(&fixture.engine, "127.0.0.1:0").unwrap();
    let with_created = scrape(&fixture);
    assert!(with_created.lines().filter(|line| !line.contains("_created")).eq(&without_created));
    assert_eq!(
        with_created.lines().count(),
        without_created.len() + 7,
        "four counters and three histograms"
    );
}
