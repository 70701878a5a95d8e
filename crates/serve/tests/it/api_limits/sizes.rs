//! Limits on samples, points, lists and the size of responses.

use super::{END, engine, error_kind, long_timeout, memory_source, serve};
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;
use tachometer::limits::{
    MAX_HTTP_ANSWER_BYTES, MAX_HTTP_ENDPOINTS, MAX_HTTP_PARAMETERS, MAX_HTTP_QUERY_ANSWER_BYTES,
    MAX_QUERY_STEPS,
};
use tachometer::query::Settings;
use tachometer::serve::{EndpointAnswer, EndpointError, EndpointRequest};
use tachometer::{Error, Listener, ListenerBuilder};
use test_support::http::client::{Client, get};
use test_support::promql::memory::MemorySource;

#[test]
fn queries_that_exceed_a_limit_are_rejected() {
    let settings = Settings { max_samples: 100, max_points: 50, ..Settings::default() };
    let (_engine, _listener, address) = serve(memory_source(), settings);
    let send_request = |target: &str| error_kind(&get(address, target));
    // The series has a sample every second, so the default lookback of five minutes reads more
    // than `max_samples`. The lookback of ten seconds further below does not.
    assert_eq!(
        send_request("/api/v1/query?query=a&time=1700000600"),
        (422, "execution".to_owned())
    );
    assert_eq!(
        send_request("/metrics/aggregated?window=10m&time=1700000600"),
        (422, "execution".to_owned())
    );
    assert_eq!(send_request("/api/v1/query?query=a&time=1700000600&lookback_delta=10s").0, 200);
    assert_eq!(
        send_request("/api/v1/query?query=a&lookback_delta=x"),
        (400, "bad_data".to_owned())
    );
    let range = |points: u64| {
        format!("/api/v1/query_range?query=vector(1)&start=0&end={}&step=1", points - 1)
    };
    assert_eq!(send_request(&range(51)), (422, "execution".to_owned()));
    assert_eq!(send_request(&range(50)).0, 200);
    assert_eq!(send_request("/api/v1/query?query=a&timeout=0"), (503, "timeout".to_owned()));
    assert_eq!(send_request("/api/v1/query?query=a&timeout=-1"), (503, "timeout".to_owned()));
    let (_engine, _listener, address) = serve(memory_source(), Settings::default());
    assert_eq!(error_kind(&get(address, &range(MAX_QUERY_STEPS))).0, 200);
    let over_limit = error_kind(&get(address, &range(MAX_QUERY_STEPS + 1)));
    assert_eq!(over_limit, (400, "bad_data".to_owned()));
    let many = "x=1&".repeat(MAX_HTTP_PARAMETERS) + "query=1";
    assert_eq!(
        error_kind(&get(address, &format!("/api/v1/query?{many}"))),
        (400, "bad_data".to_owned())
    );
}

#[test]
#[ignore = "slow"]
fn response_size_is_bounded() {
    let mut memory = MemorySource::default();
    for x in 0..300 {
        memory = memory.with(&[("__name__", "a"), ("x", &x.to_string())], &[(0, 0.123456789)]);
    }
    let settings = Settings { lookback: Duration::from_secs(20_000), ..long_timeout() };
    let (_registry, engine) = engine();
    let builder = Listener::builder().query(Arc::new(memory), settings);
    // With 11,000 steps, the text of all 300 series exceeds the size limit.
    let target =
        |query: &str| format!("/api/v1/query_range?query={query}&start=0&end=10999&step=1");
    // Use a responder, so that no write timeout can interrupt the large responses.
    let responder = builder.clone().responder(&engine).unwrap().for_peer([127, 0, 0, 1].into());
    let send_request = |query: &str| {
        let response = responder.respond("GET", &target(query), []);
        (response.status(), String::from_utf8_lossy(response.body()).into_owned())
    };
    let (status, body) = send_request("a");
    assert_eq!(status, 422);
    assert!(body.contains(r#""errorType":"execution""#), "{body}");
    assert!(body.contains(&MAX_HTTP_QUERY_ANSWER_BYTES.to_string()), "{body}");
    let assert_complete = |status: u16, body: &str, series: usize| {
        let points = body.matches("\"0.123456789\"").count();
        assert_eq!((status, points, &body[body.len() - 5..]), (200, series * 11_000, "]}]}}"));
    };
    // The limit applies to the result, not to an operand that would exceed it.
    let (status, body) = send_request("topk(100,a)");
    assert_complete(status, &body, 100);

    // A listener streams a response of more than 1 MiB in chunks.
    let listener = builder.bind(&engine, "127.0.0.1:0").unwrap();
    let mut client = Client::connect(listener.local_addr());
    // The query is `a{x=~"[0-9]"}`, which selects ten series.
    let response = client.get(&target("a%7Bx=~%22%5B0-9%5D%22%7D"));
    assert_complete(response.status, &response.body, 10);
    assert!(response.body.len() > 2 << 20);
    let length = response.header("Content-Length").and_then(|length| length.parse().ok());
    assert_eq!(length, Some(response.body.len()));
    assert_eq!(client.get("/health").status, 200);
}

#[test]
fn limit_truncates_lists_with_a_warning() {
    let memory = memory_source().with(&[("__name__", "b"), ("y", "2")], &[(END * 1_000, 1.0)]);
    let (_engine, _listener, address) = serve(memory, Settings::default());
    // This is `{__name__!=""}`.
    let match_all = "match[]=%7B__name__!=%22%22%7D";
    for path in ["series", "labels", "label/__name__/values"] {
        let send_request = |limit: &str| -> Value {
            let response = get(address, &format!("/api/v1/{path}?{match_all}&limit={limit}"));
            serde_json::from_str(&response.body).unwrap()
        };
        let truncated = send_request("1");
        assert_eq!(truncated["data"].as_array().unwrap().len(), 1, "{truncated}");
        assert_eq!(truncated["warnings"][0], "results truncated due to limit");
        let complete = send_request("0");
        assert!(
            complete["data"].as_array().unwrap().len() >= 2 && complete.get("warnings").is_none()
        );
        assert_eq!(send_request("-1")["errorType"], "bad_data");
    }
}

#[test]
fn custom_endpoints_need_unreserved_paths_and_bounded_responses() {
    let (_registry, engine) = engine();
    let responder_with = |paths: &[String]| {
        let add = |builder: ListenerBuilder, path: &String| {
            builder.endpoint(path, |_| Ok(EndpointAnswer::json("{}")))
        };
        paths.iter().fold(Listener::builder(), add).responder(&engine)
    };
    for path in
        ["", "/", "nodes", "/nodes/", "//nodes", "/a b", "/a?b", "/metrics", "/api/v1/query"]
    {
        assert!(responder_with(&[path.to_owned()]).is_err(), "{path}");
    }
    for path in ["/api/v1/bundles", "/api/v1/live", "/api/v1/rules", "/page/app.js"] {
        let error = responder_with(&[path.to_owned()]).unwrap_err().to_string();
        assert!(error.contains(path) && error.contains("a built-in route"), "{error}");
    }
    let error = responder_with(&["/api/v1/nodes", "/api/v1/nodes"].map(str::to_owned)).unwrap_err();
    assert!(error.to_string().contains("already registered"), "{error}");
    let mut all: Vec<_> = (0..MAX_HTTP_ENDPOINTS).map(|at| format!("/nodes/{at}")).collect();
    assert!(responder_with(&all).is_ok());
    all.push("/one/more".to_owned());
    let error = responder_with(&all).unwrap_err();
    assert!(matches!(error, Error::TooMany { limit: MAX_HTTP_ENDPOINTS, .. }), "{error}");

    let huge =
        |_: &EndpointRequest<'_>| Ok(EndpointAnswer::json("x".repeat(MAX_HTTP_ANSWER_BYTES + 1)));
    let echo = |request: &EndpointRequest<'_>| {
        let text = request.parameter("text");
        let text = text.ok_or_else(|| EndpointError::BadRequest("no text".to_owned()))?;
        Ok(EndpointAnswer::new("text/plain", text))
    };
    let builder = Listener::builder().endpoint("/huge", huge).endpoint("/echo", echo);
    let responder = builder.responder(&engine).unwrap().for_peer([127, 0, 0, 1].into());
    let send_request = |target: &str| {
        let response = responder.respond("GET", target, []);
        (response.status(), String::from_utf8_lossy(response.body()).into_owned())
    };
    assert_eq!(send_request("/echo?text=a%20b"), (200, "a b".to_owned()));
    for (target, status, kind) in [("/echo", 400, "bad_data"), ("/huge", 422, "execution")] {
        let response = send_request(target);
        assert!(response.0 == status && response.1.contains(kind), "{response:?}");
    }
    assert_eq!(send_request("/nothing").0, 404);
}
