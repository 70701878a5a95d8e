//! Large scrapes, which are encoded while they are sent.

use crate::http::fixture::{Fixture, SCRAPE, decompress, register_long_text};
use tachometer::limits::MAX_HTTP_PAGES;
use tachometer::{
    CsvEncoder, Encoder, JsonEncoder, Listener, OpenMetricsEncoder, ProtobufEncoder, TextEncoder,
};
use test_support::http::client::{Client, Response};

/// Enough text to be streamed, in megabytes.
const STREAMED: usize = 5;
/// More text than the buffers of a socket hold.
const BLOCKING: usize = 16;

fn large_fixture(megabytes: usize) -> Fixture {
    let fixture = Fixture::with_own_metrics();
    register_long_text(&fixture.registry, megabytes);
    fixture
}

/// Sends a request that keeps the connection open. Returns the response and its decompressed body.
fn request(client: &mut Client, line: &str, format: &str, coding: &str) -> (Response, Vec<u8>) {
    client.send(format!(
        "{line}\r\nHost: test\r\nConnection: keep-alive\r\nAccept: {format}\r\n\
         Accept-Encoding: {coding}\r\n\r\n"
    ));
    let (response, body) = client.read_binary_response();
    assert_eq!(response.status, 200, "{line} {format} {coding}");
    assert_eq!(response.header("Content-Encoding").unwrap_or("identity"), coding);
    let body = decompress(&response, &body);
    (response, body)
}

fn is_chunked(response: &Response) -> bool {
    let is_chunked = response.header("Transfer-Encoding") == Some("chunked");
    assert_ne!(is_chunked, response.header("Content-Length").is_some(), "{}", response.head);
    is_chunked
}

#[test]
fn a_large_scrape_has_the_bytes_of_its_encoder() {
    let fixture = Fixture::new();
    register_long_text(&fixture.registry, STREAMED);
    let formats: [(Box<dyn Encoder>, bool); 5] = [
        (Box::new(TextEncoder::new()), true),
        (Box::new(OpenMetricsEncoder::new()), true),
        (Box::new(ProtobufEncoder::new()), false),
        (Box::new(JsonEncoder::new()), false),
        (Box::new(CsvEncoder::new()), false),
    ];
    let mut client = fixture.connect();
    for (mut encoder, is_streamed) in formats {
        for coding in ["identity", "gzip", "zstd"] {
            for version in ["1.1", "1.0"] {
                fixture.events.inc();
                let line = format!("GET /metrics HTTP/{version}");
                let (response, body) = request(&mut client, &line, encoder.content_type(), coding);
                let expected = encoder.to_vec(&fixture.engine.snapshot());
                assert!(body == expected, "{version} {}", response.head);
                assert_eq!(is_chunked(&response), is_streamed && version == "1.1");
            }
        }
    }
}

#[test]
fn a_large_scrape_can_be_filtered_and_summed() {
    let builder = || Listener::builder().sum_over("part", ["sizes"]);
    let fixture = Fixture::from_builder(builder(), false);
    register_long_text(&fixture.registry, 2 * STREAMED);
    let responder = builder().responder(&fixture.engine).unwrap();
    let format = OpenMetricsEncoder::CONTENT_TYPE;
    for target in ["/metrics?refresh=0", "/metrics?refresh=0&name[]=sizes"] {
        let line = format!("GET {target} HTTP/1.1");
        let (response, body) = request(&mut fixture.connect(), &line, format, "gzip");
        let whole = responder.respond("GET", target, [("Accept", format.as_bytes())]);
        assert!(is_chunked(&response) && body == whole.body(), "{target}");
        let text = String::from_utf8(body).unwrap();
        assert!(!text.contains("part=") && !text.contains("_created"));
        assert_eq!(text.contains("events_total"), !target.contains("name[]"));
    }
}

#[test]
fn a_head_request_for_a_large_scrape_has_no_body() {
    let fixture = large_fixture(STREAMED);
    let mut client = fixture.connect();
    client.send("HEAD /metrics HTTP/1.1\r\nHost: test\r\n\r\n");
    assert!(is_chunked(&client.read_head()));
    client.send("HEAD /metrics?refresh=0 HTTP/1.0\r\nConnection: keep-alive\r\n\r\n");
    let head = client.read_head();
    let length = client.get("/metrics?refresh=0").body.len();
    assert_eq!(head.header("Content-Length"), Some(&*length.to_string()));
}

#[test]
fn a_stream_keeps_its_snapshot_while_the_series_change() {
    let fixture = Fixture::new();
    register_long_text(&fixture.registry, BLOCKING);
    let mut slow = fixture.connect();
    slow.send(SCRAPE);
    slow.wait_for_first_bytes();
    let expected = TextEncoder::new().to_vec(&fixture.engine.snapshot());

    let sizes = fixture.registry.metric("sizes", "Sizes.").buckets(tachometer::Buckets::Compact);
    sizes.label("text", "new").histogram().unwrap().record(1);
    fixture.events.unregister();
    let fresh = fixture.scrape();
    assert!(fresh.body.as_bytes() == TextEncoder::new().to_vec(&fixture.engine.snapshot()));
    assert_eq!(fresh.value("sizes_count{text=\"new\"}"), Some("1"));
    assert!(slow.read_response().body.as_bytes() == expected);
}

#[test]
fn a_client_can_tell_that_its_stream_was_cut_short() {
    let fixture = large_fixture(BLOCKING);
    let stall = |version: &str| {
        let mut client = fixture.connect();
        client.send(format!("GET /metrics HTTP/{version}\r\nHost: test\r\n\r\n"));
        client.wait_for_first_bytes();
        client
    };
    let oldest = ["1.0", "1.1"].map(stall);
    // Each of the last two evicts a response.
    let mut newer: Vec<_> = (0..MAX_HTTP_PAGES).map(|_| stall("1.1")).collect();
    for mut client in oldest {
        assert!(client.try_read_response().is_none());
    }
    assert!(newer[0].read_response().body.len() > 15 << 20);
}

#[test]
fn readers_of_one_snapshot_do_not_evict_each_other() {
    let fixture = large_fixture(BLOCKING);
    fixture.engine.refresh();
    let stall = |version: &str| {
        let mut client = fixture.connect();
        client.send(format!("GET /metrics?refresh=0 HTTP/{version}\r\nHost: test\r\n\r\n"));
        client.wait_for_first_bytes();
        client
    };
    // The second client has the body measured, while the first is in the middle of its chunks.
    let oldest = ["1.1", "1.0"].map(stall);
    let _newer: Vec<_> = (0..MAX_HTTP_PAGES).map(|_| stall("1.1")).collect();
    let [chunked, measured] = oldest.map(|mut client| client.read_response());
    assert!(is_chunked(&chunked) && !is_chunked(&measured));
    assert!(chunked.body.len() > 15 << 20 && chunked.body == measured.body);
}

#[test]
fn a_new_scrape_waits_for_streams_that_are_still_being_encoded() {
    let fixture = large_fixture(STREAMED);
    // The filters make the responses distinct. Compressed, each fits in the buffers of its socket,
    // so no stream waits for its client.
    let mut clients: Vec<_> = (0..2 * MAX_HTTP_PAGES).map(|_| fixture.connect()).collect();
    for (number, client) in clients.iter_mut().enumerate() {
        client.send(format!(
            "GET /metrics?name[]=sizes&name[]=other_{number} HTTP/1.1\r\nHost: test\r\n\
             Accept-Encoding: gzip\r\n\r\n"
        ));
    }
    for mut client in clients {
        let (response, _) = client.read_binary_response();
        assert!(response.status == 200 && is_chunked(&response), "{}", response.head);
    }
}
