//! Forms, parameters and credentials of the query API. Requests go through a `Listener`, through a
//! `Responder` (which answers without a socket) and through an axum router.

use super::{engine, error_kind, memory_source, post_request, serve};
use serde_json::Value;
use std::sync::Arc;
use tachometer::limits::MAX_HTTP_FORM_BYTES;
use tachometer::query::Settings;
use tachometer::serve::Responder;
use tachometer::{Listener, ListenerBuilder};
use test_support::http::client::{Client, Response, get};

#[test]
fn forms_can_be_fragmented_and_pipelined() {
    let (_engine, _listener, address) = serve(memory_source(), Settings::default());
    let value = |response: &Response| {
        let body: Value = serde_json::from_str(&response.body).unwrap();
        body["data"]["result"][1].as_str().map(str::to_owned)
    };
    let mut client = Client::connect(address);
    let pipelined = post_request("", "query=1%2B1")
        + &post_request("", "query=3&time=4")
        + "GET /health HTTP/1.1\r\nHost: t\r\n\r\n";
    client.send(&pipelined);
    assert_eq!(value(&client.read_response()).as_deref(), Some("2"));
    assert_eq!(value(&client.read_response()).as_deref(), Some("3"));
    assert_eq!(client.read_response().status, 200);
    // Body parameters take precedence over the query string, and both are decoded.
    client.send(post_request("", "query=2%2B4+&x=").replace("/query ", "/query?query=9&time= "));
    assert_eq!(value(&client.read_response()).as_deref(), Some("6"));
    for (body, target) in [("query=%zz", "?"), ("query=1", "?x=%ff")] {
        client.send(post_request("", body).replace("/query ", &format!("/query{target} ")));
        assert_eq!(client.read_response().status, 400, "{body} {target}");
    }
    for piece in post_request("", "query=1%2B4").as_bytes().chunks(7) {
        client.send(piece);
        // Encourage separate TCP segments. The response is the same if they are coalesced.
        std::thread::yield_now();
    }
    assert_eq!(value(&client.read_response()).as_deref(), Some("5"));
    // A form may be larger than the header buffer. With the 10 bytes of `query=7&x=`, this form is
    // exactly at the limit.
    let long = format!("query=7&x={}", "y".repeat(MAX_HTTP_FORM_BYTES - 10));
    client.send(post_request("", &long));
    assert_eq!(value(&client.read_response()).as_deref(), Some("7"));
    client.send(post_request("", &(long + "y")));
    assert_eq!(client.read_response().status, 413);
    assert!(client.is_closed());
    for (request, expected) in [
        (post_request("Transfer-Encoding: chunked\r\n", ""), 411),
        (post_request("Content-Length: 3\r\n", "query=1"), 400),
        (post_request("Content-Length: 7\r\n", "query=1"), 200),
        // `Content-Length: 0`, followed by `Content-Length: 7`.
        (post_request("Content-Length: 7\r\n", "") + "query=1", 400),
        (post_request("", "query=1").replace("-urlencoded", "-other"), 400),
        (post_request("", "query=1").replace("/query ", "/metadata "), 405),
        (post_request("", "query=1").replace("POST", "PUT"), 405),
        (post_request("", "query=1").replace("/api", "/other"), 404),
    ] {
        let mut client = Client::connect(address);
        client.send(&request);
        assert_eq!(client.read_response().status, expected, "{request}");
    }
    let mut client = Client::connect(address);
    // The client stops sending one byte before the declared length.
    client.send(post_request("", "query=1").replace("Content-Length: 7", "Content-Length: 8"));
    client.shutdown_write();
    assert_eq!(client.read_response().status, 400);
}

#[test]
fn queries_require_the_same_credentials_as_scrapes() {
    let (_registry, engine) = engine();
    let builder = || ListenerBuilder::default().bearer_token("secret").prefix("/in");
    let protected = builder().query(Arc::new(memory_source()), Settings::default());
    let listener = protected.bind(&engine, "127.0.0.1:0").unwrap();
    for path in ["/api/v1/query?query=1", "/api/v1/labels", "/metrics/aggregated"] {
        let mut client = Client::connect(listener.local_addr());
        assert_eq!(client.get(&format!("/in{path}")).status, 401);
        let head = "Host: test\r\nAuthorization: Bearer secret\r\n";
        client.send(format!("GET /in{path} HTTP/1.1\r\n{head}\r\n"));
        assert_eq!(client.read_response().status, 200, "{path}");
    }
    let mut client = Client::connect(listener.local_addr());
    client.send(post_request("", "query=1").replace("/api", "/in/api"));
    assert_eq!(client.read_response().status, 401);
    // Without a source, the query API is not served.
    let without_source = Listener::bind(&engine, "127.0.0.1:0").unwrap();
    assert_eq!(get(without_source.local_addr(), "/api/v1/query?query=1").status, 404);
}

#[test]
fn responder_matches_the_listener() {
    let (_registry, engine) = engine();
    let builder = ListenerBuilder::default().query(Arc::new(memory_source()), Settings::default());
    let listener = builder.clone().bind(&engine, "127.0.0.1:0").unwrap();
    let responder: Responder = builder.responder(&engine).unwrap().for_peer([127, 0, 0, 1].into());
    for target in [
        "/api/v1/query?query=a&time=1700000600",
        "/api/v1/query",
        "/api/v1/labels",
        "/metrics/aggregated?time=1700000600",
    ] {
        let direct = responder.respond("GET", target, []);
        let served = get(listener.local_addr(), target);
        assert_eq!((direct.status(), direct.body()), (served.status, served.body.as_bytes()));
    }
    let headers = [("Content-Type", &b"application/x-www-form-urlencoded; charset=utf-8"[..])];
    let post_form = |body: Vec<u8>| responder.respond_with("POST", "/api/v1/query", headers, body);
    assert!(post_form(b"query=2%2B2&time=1".to_vec()).body().ends_with(b"[1,\"4\"]}}"));
    assert_eq!(post_form(vec![b'a'; MAX_HTTP_FORM_BYTES + 1]).status(), 413);
}

#[test]
fn a_router_answers_queries_and_reads_forms() {
    let (_registry, engine) = engine();
    let builder = ListenerBuilder::default().prefix("/in");
    let router =
        builder.query(Arc::new(memory_source()), Settings::default()).router(&engine).unwrap();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_io().build();
    let runtime = runtime.unwrap();
    let socket = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
    let address = socket.local_addr().unwrap();
    let service = router.into_make_service_with_connect_info::<std::net::SocketAddr>();
    runtime.spawn(async move { axum::serve(socket, service).await });
    let post_form = |body: &str| {
        let mut client = Client::connect(address);
        client.send(post_request("", body).replace("/api", "/in/api"));
        client.read_response()
    };
    let response = post_form("query=2*3&time=1");
    assert!(response.status == 200 && response.body.ends_with("[1,\"6\"]}}"), "{response:?}");
    assert_eq!(post_form(&"y".repeat(MAX_HTTP_FORM_BYTES + 1)).status, 413);
    assert_eq!(error_kind(&get(address, "/in/api/v1/query")), (400, "bad_data".to_owned()));
    let values = get(address, "/in/api/v1/label/x/values");
    assert!(values.body.contains("[\"1\"]"), "{values:?}");
    assert_eq!(get(address, "/in/metrics/aggregated").status, 200);
    assert_eq!(get(address, "/in/api/v1/none").status, 404);
}

#[test]
fn parses_times_and_durations_and_formats_numbers() {
    let (_registry, engine) = engine();
    let builder = ListenerBuilder::default().query(Arc::new(memory_source()), Settings::default());
    let responder = builder.responder(&engine).unwrap().for_peer([127, 0, 0, 1].into());
    let send_request = |parameter: &str, text: &str| {
        let text: String = text.bytes().map(|byte| format!("%{byte:02x}")).collect();
        let target = format!("/api/v1/query?query=1&{parameter}={text}");
        let response = responder.respond("GET", &target, []);
        (response.status(), String::from_utf8_lossy(response.body()).into_owned())
    };
    for (text, seconds) in [
        ("0", "0"),
        ("1700000000", "1700000000"),
        ("1700000000.1235", "1700000000.124"),
        ("1.7e9", "1700000000"),
        ("-1.5", "-1.500"),
        ("2023-11-14T22:13:20Z", "1700000000"),
        ("2023-11-14T22:13:20.123456Z", "1700000000.123"),
        ("2023-11-15T00:13:20.5+02:00", "1700000000.500"),
        ("2023-11-14T16:43:20-05:30", "1700000000"),
        ("0001-01-01T00:00:00Z", "-62135596800"),
        // The values that Prometheus clients send for an unbounded start and end.
        ("-292273086-05-16T16:47:06Z", "-9007199254740.992"),
        ("292277025-08-18T07:12:54.999999999Z", "9007199254740.992"),
    ] {
        let (status, body) = send_request("time", text);
        assert!(status == 200 && body.contains(&format!("[{seconds},")), "{text}: {body}");
    }
    // Numbers are formatted as Prometheus formats them.
    for (number, expected) in [
        ("0", "0"),
        ("-0", "-0"),
        ("0.1", "0.1"),
        ("NaN", "NaN"),
        ("Inf", "+Inf"),
        ("1e300", "1e+300"),
        ("-1.5e21", "-1.5e+21"),
        ("1e20", "100000000000000000000"),
        ("1e-6", "0.000001"),
        ("1.25e-7", "1.25e-07"),
        ("5e-324", "5e-324"),
    ] {
        let response =
            responder.respond("GET", &format!("/api/v1/query?query=vector({number})"), []);
        let body = String::from_utf8_lossy(response.body()).into_owned();
        assert!(body.contains(&format!(",\"{expected}\"]")), "{number}: {body}");
    }
    // Invalid times.
    for text in [
        "now",
        "NaN",
        "inf",
        "1e30",
        "2023-11-14",
        "2023-11-14 22:13:20Z",
        "2023-13-14T22:13:20Z",
        "2023-02-29T22:13:20Z",
        "2023-11-14T24:13:20Z",
        "2023-11-14T22:13:20",
        "2023-11-14T22:13:20.Z",
        "2023-11-14T22:13:20+2:00",
        "2023-11-14T22:13:20é",
        "20é3-11-14T22:13:20Z",
        "+023-11-14T22:13:20Z",
    ] {
        assert_eq!(send_request("time", text).0, 400, "{text}");
    }
    for (text, status) in [
        ("15", 200),
        ("0.5", 200),
        ("1h30m", 200),
        ("1m1h", 400),
        ("1e30", 400),
        ("300y", 400),
        ("NaN", 400),
    ] {
        assert_eq!(send_request("timeout", text).0, status, "{text}");
    }
}
