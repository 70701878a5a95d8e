//! A listener forwards queries to a backend server. If the backend is down, slow or not a
//! Prometheus API, the client gets a clear error. The failure is counted, and blocks nothing else.

use crate::backend::Proxy;
use serde_json::Value;
use std::io::Write as _;
use std::time::Duration;
use tachometer::Backend;
use tachometer::limits::{HTTP_BACKEND_THREADS, MAX_QUERY_BYTES};
use test_support::http::client::{Client, get};
use test_support::loopback::{free_address, refusing_address, wait_until};
use test_support::push::fake::{FakeServer, send_text};

const SUCCESS: &str = r#"{"status":"success","data":{"resultType":"scalar","result":[1,"2"]}}"#;

fn http_response(status: &str, body: &str) -> String {
    let length = body.len();
    format!("HTTP/1.1 {status}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{body}")
}

/// Sends a query to the listener, and returns the status, error type and error message.
fn run_query(proxy: &Proxy) -> (u16, String, String) {
    let (status, body) = proxy.get("/api/v1/query?query=1&time=1");
    let json: Value = serde_json::from_str(&body).unwrap_or_else(|error| panic!("{error}: {body}"));
    let text = |name: &str| json[name].as_str().unwrap_or_default().to_owned();
    assert_eq!(text("status"), if status == 200 { "success" } else { "error" });
    (status, text("errorType"), text("error"))
}

#[test]
fn unexpected_responses_become_api_errors() {
    let html = "<html><body>Bad gateway, says the proxy</body></html>";
    let error = |kind: &str| {
        format!(r#"{{"status":"error","errorType":"{kind}","error":"the backend's message"}}"#)
    };
    let list = r#"{"status":"success","data":[]}"#;
    let oversized = format!(
        "{{\"status\":\"success\",\"data\":{{\"resultType\":\"vector\",\"result\":[{}1]}}}}",
        "1,".repeat(5_000)
    );
    // Each case has the backend's response, and then what is expected of the listener: the status,
    // the error type, a part of the error message, and the outcome under which it counts the call.
    let cases = [
        (http_response("200 OK", SUCCESS), 200, "", "", "answered"),
        (http_response("200 OK", html), 500, "internal", "see the log", "malformed"),
        (http_response("200 OK", ""), 500, "internal", "see the log", "malformed"),
        (http_response("200 OK", list), 500, "internal", "API", "malformed"),
        (http_response("200 OK", &error("bad_data")), 500, "internal", "API", "malformed"),
        (http_response("200 OK", &SUCCESS[..60]), 500, "internal", "API", "malformed"),
        (http_response("500 Oops", "out of memory"), 500, "internal", "see the log", "malformed"),
        (
            http_response("500 Oops", &error("internal")),
            500,
            "internal",
            "status 500; see the log",
            "error",
        ),
        (
            http_response("422 No", &error("execution")),
            422,
            "execution",
            "the backend's message",
            "error",
        ),
        (
            http_response("429 No", &error("too_many_requests")),
            503,
            "unavailable",
            "status 429; see the log",
            "error",
        ),
        (
            http_response("418 No", &error("teapot")),
            503,
            "unavailable",
            "status 418; see the log",
            "error",
        ),
        (http_response("429 No", "slower"), 503, "unavailable", "limiting the rate", "denied"),
        (http_response("502 Bad", html), 503, "unavailable", "proxy", "denied"),
        (http_response("404 No", html), 503, "unavailable", "URL", "denied"),
        (http_response("401 No", &error("x")), 503, "unavailable", "credentials", "denied"),
        (
            http_response("302 Go\r\nLocation: http://127.0.0.1:1/", ""),
            503,
            "unavailable",
            "final URL",
            "denied",
        ),
        (http_response("200 OK", &oversized), 422, "execution", "10000 bytes", "too_large"),
        ("no HTTP at all\r\n\r\n".to_owned(), 500, "internal", "API", "malformed"),
        (
            // Change `Content-Length` from 68 to 98, which is more than the body has.
            http_response("200 OK", SUCCESS).replace(": 6", ": 9"),
            503,
            "unavailable",
            "127.0.0.1",
            "unreachable",
        ),
        (String::new(), 503, "unavailable", "127.0.0.1", "unreachable"),
    ];
    for (text, status, kind, message_part, outcome) in cases {
        let raw = text.clone();
        let fake =
            FakeServer::with_handler("127.0.0.1:0", move |_, stream| send_text(stream, &raw));
        let backend = Backend::builder(format!("http://{}", fake.address)).max_bytes(10_000);
        let proxy = Proxy::new(backend);
        let (actual_status, actual_kind, reason) = run_query(&proxy);
        assert_eq!((actual_status, &*actual_kind), (status, kind), "{text}: {reason}");
        assert!(reason.contains(message_part), "{text}: {reason}");
        assert_eq!(proxy.call_count(outcome), 1, "{text}: {outcome}");
    }
    let invalid_utf8 = FakeServer::with_handler("127.0.0.1:0", |_, stream| {
        let _ = stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n\xff\xfe");
    });
    assert_eq!(run_query(&Proxy::for_address(invalid_utf8.address)).1, "internal");
    let endless = FakeServer::with_handler("127.0.0.1:0", |_, stream| {
        send_text(stream, "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n");
        while stream.write_all(&[b' '; 1 << 16]).is_ok() {}
    });
    let proxy = Proxy::for_address(endless.address);
    assert_eq!(run_query(&proxy).1, "execution");
    assert_eq!(proxy.call_count("too_large"), 1);
    let unreachable = Proxy::for_address(refusing_address());
    let (status, kind, reason) = run_query(&unreachable);
    assert_eq!((status, &*kind), (503, "unavailable"), "{reason}");
    assert!(reason.contains("cannot be reached") && reason.contains("refused"), "{reason}");
    assert_eq!(unreachable.get("/metrics/aggregated").0, 503);
    assert_eq!(
        unreachable.call_count("unreachable"),
        3,
        "aggregation requests metadata and then samples"
    );
}

#[test]
fn the_text_of_a_failure_is_logged_once_and_reaches_no_client() {
    let stderr = test_support::process::isolated_stderr(|| {
        let error = r#"{"status":"error","errorType":"hunter2","error":"postgres://u:hunter2@db"}"#;
        for response in [
            http_response("500 Oops", error),
            http_response("503 Oops", error),
            http_response("500 Oops", "hunter2"),
            http_response("200 OK", "<title>hunter2</title>"),
            http_response("200 OK", r#"{"status":"hunter2"}"#),
        ] {
            let fake = FakeServer::with_handler("127.0.0.1:0", move |_, stream| {
                send_text(stream, &response)
            });
            let proxy = Proxy::for_address(fake.address);
            for target in [
                "/api/v1/query?query=1",
                "/api/v1/rules",
                "/api/v1/heatmap?query=a&start=0&end=10&step=1",
                "/api/v1/live?stream=false&query=a",
                "/metrics/aggregated",
            ] {
                let body = proxy.get(target).1;
                assert!(!body.contains("hunter2"), "{target}: {body}");
            }
        }
    });
    let Some(stderr) = stderr else { return };
    assert_eq!(stderr.matches("status 500: postgres://u:hunter2@db").count(), 1, "{stderr}");
}

#[test]
fn invalid_json_counts_as_malformed_in_calls_that_are_not_forwarded() {
    let fake = FakeServer::with_handler("127.0.0.1:0", |_, stream| {
        send_text(stream, &http_response("200 OK", "{"))
    });
    let proxy = Proxy::for_address(fake.address);
    // Aggregation requests metadata and then samples.
    assert_ne!(proxy.get("/metrics/aggregated").0, 200);
    assert_eq!((proxy.call_count("malformed"), proxy.call_count("answered")), (2, 0));
}

#[test]
fn slow_backend_times_out_without_blocking_other_requests() {
    // This backend sends only the start of its response.
    let fake = FakeServer::with_handler("127.0.0.1:0", |_, stream| {
        send_text(stream, &http_response("200 OK", SUCCESS)[..50]);
        let mut rest = Vec::new();
        // Block until the listener closes the connection.
        let _ = std::io::Read::read_to_end(stream, &mut rest);
    });
    let limit = Duration::from_millis(1_500);
    let backend = || Backend::builder(format!("http://{}", fake.address)).time_limit(limit);
    let proxy = Proxy::new(backend());
    let mut clients: Vec<_> =
        (0..2 * HTTP_BACKEND_THREADS).map(|_| Client::connect(proxy.address())).collect();
    for client in &mut clients {
        client.send("GET /api/v1/query?query=1 HTTP/1.1\r\nHost: test\r\n\r\n");
    }
    fake.wait_for(HTTP_BACKEND_THREADS);
    // Scrapes and probes are still served.
    for path in ["/metrics", "/health/live", "/stats"] {
        assert_eq!(get(proxy.address(), path).status, 200, "{path}");
    }
    assert!(get(proxy.address(), "/metrics").body.contains("events_total 7"));
    for client in &mut clients {
        let response = client.read_response();
        assert!(response.status == 503 && response.body.contains("\"timeout\""), "{response:?}");
    }
    assert_eq!(proxy.call_count("timeout"), 2 * HTTP_BACKEND_THREADS as u64);
    // A client can shorten the timeout, and stopping the listener does not wait for the backend.
    let proxy = Proxy::new(backend().time_limit(Duration::from_secs(600)));
    let (status, body) = proxy.get("/api/v1/query?query=1&timeout=50ms");
    assert!(status == 503 && body.contains("50ms"), "{body}");
    let mut client = Client::connect(proxy.address());
    let earlier_requests = fake.requests().len();
    client.send("GET /api/v1/query?query=1 HTTP/1.1\r\nHost: test\r\n\r\n");
    fake.wait_for(earlier_requests + 1);
    proxy.listener.stop();
    assert!(client.is_closed());
}

#[test]
fn forwards_only_standard_and_configured_parameters() {
    let fake = FakeServer::with_handler("127.0.0.1:0", |_, stream| {
        send_text(stream, &http_response("200 OK", SUCCESS))
    });
    let backend = Backend::builder(format!("http://{}/prometheus", fake.address))
        .header("X-Scope-OrgID", "first")
        .header("x-scope-orgid", "orders")
        .bearer_token("secret")
        .parameter("extra_label", "tenant=a b");
    let proxy = Proxy::new(backend);
    let target = "/api/v1/query?query=1%2B1&time=5&extra_label=other&query=2&nocache=1&timeout=2s&lookback_delta=10s";
    assert_eq!(proxy.get(target).0, 200);
    let request = fake.requests().pop().unwrap();
    assert!(
        request.head.starts_with("POST /prometheus/api/v1/query HTTP/1.1\r\n"),
        "{}",
        request.head
    );
    assert_eq!(request.header("x-scope-orgid"), Some("orders"));
    assert_eq!(request.head.to_ascii_lowercase().matches("x-scope-orgid").count(), 1);
    assert_eq!(request.header("authorization"), Some("Bearer secret"));
    let mut form: Vec<_> = request.body.split('&').collect();
    form.sort_unstable();
    let extra_label = form[0];
    assert!(
        ["extra_label=tenant%3Da+b", "extra_label=tenant%3Da%20b"].contains(&extra_label),
        "{form:?}"
    );
    assert_eq!(form[1..], ["lookback_delta=10s", "query=1%2B1", "time=5", "timeout=2000ms"]);
    // Invalid requests are not forwarded.
    let long = "1".repeat(MAX_QUERY_BYTES + 1);
    let head = "Content-Type: application/x-www-form-urlencoded\r\n";
    let body = format!("query={long}");
    let (status, raw) = crate::backend::http_request(
        proxy.address(),
        "POST",
        "/api/v1/query",
        head,
        body.as_bytes(),
    )
    .unwrap();
    assert!(status == 400 && raw.contains("the query exceeds"), "{raw}");
    for target in [
        "query?query=1&time=x",
        "query?query=1&timeout=x",
        "query_range?query=1&start=0&end=20000&step=1",
        "series",
        "labels?limit=x",
        "label/a%2Fb/values",
        "label/..%2F..%2Fx/values",
        "metadata?limit=x",
    ] {
        assert_eq!(proxy.get(&format!("/api/v1/{target}")).0, 400, "{target}");
    }
    assert_eq!(fake.requests().len(), 1);
    {
        proxy.get("/api/v1/rules?type=alert&rule_name[]=A&x=1&rule_name[]=B&file[]=f.yml");
        let head = fake.requests().pop().unwrap().head;
        let target = head.split(' ').nth(1).unwrap_or_default().to_owned();
        let (path, parameters) = target.split_once('?').unwrap();
        assert_eq!(path, "/prometheus/api/v1/rules");
        let mut parameters: Vec<_> = parameters.split('&').collect();
        parameters.retain(|parameter| !parameter.starts_with("extra_label"));
        let names = ["type=alert", "rule_name%5B%5D=A", "rule_name%5B%5D=B", "file%5B%5D=f.yml"];
        assert_eq!(parameters, names, "{head}");
    }
}

#[test]
fn recovers_when_the_backend_returns() {
    let address = free_address();
    let proxy = Proxy::for_address(address);
    assert_eq!(run_query(&proxy).1, "unavailable");
    let fake = FakeServer::with_handler(&address.to_string(), |_, stream| {
        send_text(stream, &http_response("200 OK", SUCCESS))
    });
    wait_until("an answer", || run_query(&proxy).0 == 200);
    // A request is retried once if the connection closes without a response, because the backend
    // may just have closed an idle connection.
    let flaky =
        FakeServer::with_handler("127.0.0.1:0", |request_index, stream| match request_index {
            0 => {}
            _ => send_text(stream, &http_response("200 OK", SUCCESS)),
        });
    assert_eq!(run_query(&Proxy::for_address(flaky.address)).0, 200);
    assert_eq!(flaky.requests().len(), 2);
    drop(fake);
}
