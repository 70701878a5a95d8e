//! What a scraper may choose: format, coding, series, and how fresh. Against the real listener.

use std::io::Read as _;
use std::time::Duration;
use tachometer::limits::MAX_HTTP_FILTERS;
use tachometer::serve::Responder;
use tachometer::{Engine, Listener, ManualClock, Registry, TextEncoder};
use test_support::http::client::{Answer, Client};

struct Stand {
    registry: Registry,
    engine: Engine,
    clock: ManualClock,
    listener: Listener,
}

fn stand() -> Stand {
    let registry = Registry::new();
    for peer in ["a", "b & c", "ü"] {
        let of = |name| registry.metric(name, "Help.").label("peer", peer);
        of("events_total").counter().unwrap().add(5);
        of("wait_seconds").histogram().unwrap().record(3);
    }
    registry.counter("other_total", "Other.").unwrap();
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    let engine = Engine::builder().registry(&registry).manual(&clock).start().unwrap();
    let listener = Listener::bind(&engine, "127.0.0.1:0").unwrap();
    Stand { registry, engine, clock, listener }
}

impl Stand {
    fn get(&self, path: &str, headers: &str) -> (Answer, Vec<u8>) {
        let mut client = Client::connect(self.listener.local_addr());
        client.send(format!("GET {path} HTTP/1.1\r\nHost: test\r\n{headers}\r\n"));
        client.answer_bytes()
    }

    fn text(&self, path: &str) -> String {
        let (answer, bytes) = self.get(path, "");
        assert_eq!(answer.status, 200, "{path}: {}", String::from_utf8_lossy(&bytes));
        String::from_utf8(bytes).unwrap()
    }
}

fn unpacked(answer: &Answer, bytes: &[u8]) -> Vec<u8> {
    let mut plain = Vec::new();
    match answer.header("Content-Encoding") {
        None => plain.extend_from_slice(bytes),
        Some("gzip") => {
            flate2::read::GzDecoder::new(bytes).read_to_end(&mut plain).unwrap();
        }
        Some("zstd") => plain = zstd::stream::decode_all(bytes).unwrap(),
        Some(other) => panic!("{other}"),
    }
    plain
}

#[test]
fn a_page_is_packed_as_the_client_would_rather_have_it() {
    let stand = stand();
    let plain = stand.text("/metrics");
    let best = if cfg!(feature = "zstd") { "zstd" } else { "gzip" };
    for (accept, wanted) in [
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
        let (answer, bytes) = stand.get("/metrics", &format!("Accept-Encoding: {accept}\r\n"));
        assert_eq!(answer.status, 200);
        assert_eq!(answer.header("Content-Encoding"), wanted, "{accept}");
        assert_eq!(answer.header("Vary"), Some("Accept, Accept-Encoding"));
        assert_eq!(answer.header("Content-Length"), Some(&*bytes.len().to_string()));
        assert_eq!(unpacked(&answer, &bytes), plain.as_bytes(), "{accept}");
        assert!(wanted.is_none() || bytes.len() < plain.len() / 2, "{}", bytes.len());
    }
    for refused in ["*;q=0", "identity;q=0"] {
        let (answer, why) = stand.get("/metrics", &format!("Accept-Encoding: {refused}\r\n"));
        assert_eq!(answer.status, 406);
        assert!(String::from_utf8(why).unwrap().contains("Accept-Encoding rejects"));
    }
    // Two lines of one header are one list.
    let two = "Accept-Encoding: identity;q=0.5\r\nAccept-Encoding: gzip\r\n";
    assert_eq!(stand.get("/metrics", two).0.header("Content-Encoding"), Some("gzip"));
}

#[test]
fn whoever_accepts_nothing_that_there_is_gets_the_text() {
    let stand = stand();
    for accept in
        ["", "*/*", "text/html", "image/png;q=1", "text/plain;q=0", ";;;,,,/", "text/plain"]
    {
        let (answer, _) = stand.get("/metrics", &format!("Accept: {accept}\r\n"));
        assert_eq!(answer.status, 200, "{accept}");
        assert_eq!(answer.header("Content-Type"), Some(TextEncoder::CONTENT_TYPE), "{accept}");
    }
}

#[test]
fn names_and_labels_choose_series() {
    let stand = stand();
    let whole = stand.text("/metrics");
    let lines = |wanted: &dyn Fn(&str) -> bool| -> String {
        whole.lines().filter(|line| wanted(line)).flat_map(|line| [line, "\n"]).collect()
    };
    assert_eq!(stand.text("/metrics?name[]=other_total"), lines(&|line| line.contains("other")));
    assert_eq!(
        stand.text("/metrics?name%5B%5D=other_total&name[]=events_total"),
        lines(&|line| !line.contains("wait"))
    );
    assert_eq!(
        stand.text("/metrics?label[peer]=b+%26%20c"),
        lines(&|line| line.starts_with('#') && !line.contains("other") || line.contains("b & c"))
    );
    assert_eq!(
        stand.text("/metrics?name[]=events_total&label[peer]=a&label[peer]=%C3%BC"),
        lines(&|line| line.contains("events") && !line.contains("b & c"))
    );
    assert_eq!(stand.text("/metrics?name[]=none"), "");
    assert_eq!(stand.text("/metrics?label[none]=a"), "");
    assert_eq!(stand.text("/metrics?label[peer]=a&label[none]=a"), "", "all labels must fit");
    // Packed as any other page.
    let (answer, bytes) = stand.get("/metrics?name[]=other_total", "Accept-Encoding: gzip\r\n");
    assert_eq!(unpacked(&answer, &bytes), lines(&|line| line.contains("other")).as_bytes());
    // And the whole page is none the worse for it.
    assert_eq!(stand.text("/metrics"), whole);
}

#[test]
fn a_query_that_cannot_be_read_is_told_why() {
    let stand = stand();
    for (query, wanted) in [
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
        let (answer, why) = stand.get(&format!("/metrics?{query}"), "");
        let why = String::from_utf8(why).unwrap();
        assert_eq!(answer.status, 400, "{query}");
        assert!(why.contains(wanted) && why.len() < 200, "{query}: {why}");
    }
    assert_eq!(stand.engine.snapshot().generation(), 0, "no page was made for it");
}

#[test]
fn without_refresh_the_latest_snapshot_is_shown_with_its_age() {
    let stand = stand();
    // There is none yet: one is made.
    let (first, _) = stand.get("/metrics?refresh=0", "");
    assert_eq!(first.generation(), 1);
    let late = stand.registry.counter("late_total", "Late.").unwrap();
    late.inc();
    stand.clock.advance(Duration::from_secs(30));
    let (again, bytes) = stand.get("/metrics?refresh=0", "");
    assert_eq!(again.generation(), 1);
    assert!(!String::from_utf8(bytes).unwrap().contains("late_total"));
    let age = |answer: &Answer| -> f64 {
        answer.header("X-Tachometer-Age-Seconds").unwrap().parse().unwrap()
    };
    assert!((30.0..40.0).contains(&age(&again)), "{again:?}");
    let (fresh, _) = stand.get("/metrics?refresh=1", "");
    assert_eq!(fresh.generation(), 2);
    assert!(age(&fresh) < 10.0, "{fresh:?}");
}

#[test]
fn the_format_with_the_largest_weight_is_chosen() {
    let stand = stand();
    let responder = Responder::new(&stand.engine).unwrap();
    let chosen = |accept: &str| {
        let answer = responder.respond("GET", "/metrics", [("Accept", accept.as_bytes())]);
        let types =
            ["text/plain", "application/openmetrics", "application/vnd", "application/json"];
        let names = ["text", "openmetrics", "protobuf", "json"];
        let mut kind = answer.headers().filter(|(name, _)| *name == "Content-Type");
        let kind = kind.next().unwrap().1;
        types.iter().position(|one| kind.starts_with(one)).map_or("csv", |at| names[at])
    };
    let protobuf = "application/vnd.google.protobuf;\
                    proto=io.prometheus.client.MetricFamily;encoding=delimited";
    for (accept, wanted) in [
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
        // What is closest says the weight, wherever it stands.
        ("text/*;q=0.9, text/plain;q=0.1, application/json;q=0.5", "csv"),
        ("text/plain;version=0.0.4;q=0.1, text/plain;q=0.9, application/json;q=0.5", "json"),
        // Versions and encodings that there are not.
        ("application/openmetrics-text; version=2.0.0", "text"),
        ("application/vnd.google.protobuf; encoding=text, text/csv;q=0.2", "csv"),
        // Parameters that no format has.
        ("application/openmetrics-text;version=1.0.0;escaping=allow-utf-8", "openmetrics"),
        ("application/json; charset=utf-8", "json"),
        ("application/openmetrics-text; version=\"1.0.0\"", "openmetrics"),
        // What nobody can read.
        ("application/json;q=2, text/csv;q=0.1", "csv"),
        ("json, */plain, /, ;, application/json;q=, text/csv;q=0.1", "csv"),
        ("text/html, application/xhtml+xml, application/xml;q=0.9, */*;q=0.8", "text"),
        ("image/png", "text"),
        ("application/json; note=\"a, text/csv;q=1\"; q=0.2, text/csv;q=0.1", "json"),
        // As Prometheus asks.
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
        assert_eq!(chosen(accept), wanted, "{accept}");
    }
}

#[test]
fn one_setting_leaves_out_when_counting_began() {
    let mut stand = stand();
    let accept = "Accept: application/openmetrics-text;version=1.0.0\r\n";
    let page = |stand: &Stand| String::from_utf8(stand.get("/metrics", accept).1).unwrap();
    let with = page(&stand);
    let builder = Listener::builder().created(false);
    stand.listener = builder.bind(&stand.engine, "127.0.0.1:0").unwrap();
    let without: Vec<String> = page(&stand).lines().map(str::to_owned).collect();
    assert!(with.lines().filter(|line| !line.contains("_created")).eq(&without));
    assert_eq!(
        with.lines().count(),
        without.len() + 7,
        "three counters, three histograms, another"
    );
}
