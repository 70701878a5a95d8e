//! Tests of OTLP over gRPC, with fake servers that return every status, invalid or oversized
//! responses, or nothing.
//!
//! `node.step(&pusher)` increments the counter `n_total` and queues a snapshot for each target.

use crate::grpc_server::{Call, Reply, Server, status};
use crate::node::{Node, SHORT_DELAY, start, with_short_delays};
use base64::Engine as _;
use opentelemetry_proto::tonic::collector::metrics::v1::ExportMetricsServiceRequest;
use opentelemetry_proto::tonic::collector::metrics::v1::{
    ExportMetricsPartialSuccess, ExportMetricsServiceResponse,
};
use opentelemetry_proto::tonic::metrics::v1::{metric, number_data_point};
use prost::Message as _;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tachometer::{Pusher, Target};
use test_support::http::tools;
use test_support::push::authority;
use test_support::push::authority::{Authority, CURRENTLY_VALID};
use test_support::push::fake;
use test_support::push::fake::{FakeServer, wait_until};

/// Returns the value of the test counter in a request.
fn counter_value(call: &Call) -> i64 {
    let request = ExportMetricsServiceRequest::decode(call.message()).unwrap();
    let metrics = request.resource_metrics.iter().flat_map(|r| &r.scope_metrics);
    let mut metrics = metrics.flat_map(|scope| &scope.metrics);
    let metric = metrics.find(|metric| metric.name == "n_total").unwrap();
    let Some(metric::Data::Sum(sum)) = &metric.data else { panic!("{metric:?}") };
    match sum.data_points[0].value {
        Some(number_data_point::Value::AsInt(value)) => value,
        other => panic!("{other:?}"),
    }
}

fn target_for(server: &Server) -> Target {
    with_short_delays(Target::otlp_grpc(server.url())).time_limit(fake::WAIT_TIMEOUT)
}

fn accept() -> Reply {
    Reply::Accepted(Vec::new())
}

#[test]
fn request_follows_the_grpc_and_otlp_specifications() {
    let node = Node::new();
    let server = Server::start(None, |_| accept());
    let target = Target::otlp_grpc(server.url()).resource("service.name", "orders");
    let target = target.header("X-Scope-OrgID", "team a").basic_auth("Aladdin", "open sesame");
    let target = with_short_delays(target).time_limit(Duration::from_secs(25));
    let pusher = start(&node, target);
    for _ in 1..=5 {
        node.step(&pusher);
    }
    wait_until("five responses", || pusher.status()[0].sent == 5);
    let calls = server.calls();
    assert_eq!(calls.iter().map(counter_value).collect::<Vec<_>>(), [1, 2, 3, 4, 5]);
    let call = &calls[0];
    assert_eq!(call.head.method(), "POST");
    let path = "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export";
    assert_eq!(call.head.uri().path(), path);
    assert_eq!(call.head.uri().authority().unwrap().as_str(), server.address.to_string());
    assert_eq!(call.header("content-type"), "application/grpc");
    assert_eq!(call.header("te"), "trailers");
    assert!(call.header("user-agent").starts_with("tachometer/"));
    assert_eq!(call.header("x-scope-orgid"), "team a");
    assert_eq!(call.header("authorization"), "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==");
    let grpc_timeout_ms =
        call.header("grpc-timeout").strip_suffix('m').unwrap().parse::<u32>().unwrap();
    assert!((1..=25_000).contains(&grpc_timeout_ms), "{grpc_timeout_ms}");
    assert_eq!(node.counter("tachometer_push_sent_total", &[("target", "t")]), 5);
    assert_eq!(pusher.status()[0].last_error, None);
}

#[test]
fn statuses_are_retried_or_dropped_as_otlp_specifies() {
    // Encodes a `google.rpc.Status` with code 8 (`RESOURCE_EXHAUSTED`) and a `RetryInfo` detail.
    // The hexadecimal bytes are protobuf field tags, each followed by a length or a value.
    let retry_info = |seconds: u8| {
        let info = [0x0A, 2, 0x08, seconds];
        let kind = b"type.googleapis.com/google.rpc.RetryInfo";
        let any = [&[0x0A, kind.len() as u8][..], kind, &[0x12, 4], &info].concat();
        let details = [&[0x08, 8, 0x1A, any.len() as u8][..], &any].concat();
        let encoded = base64::engine::general_purpose::STANDARD_NO_PAD.encode(details);
        ("grpc-status-details-bin", encoded)
    };
    let exhausted = || status(8);
    let exhausted_with_delay = move || [exhausted(), vec![retry_info(1)]].concat();
    // The script starts with the replies that are retried: `CANCELLED`, `DEADLINE_EXCEEDED`,
    // `ABORTED`, `OUT_OF_RANGE`, `UNAVAILABLE`, `DATA_LOSS`, and `RESOURCE_EXHAUSTED` with a delay.
    let mut script: Vec<Reply> = [1, 4, 10, 11, 14, 15].map(|s| Reply::Trailers(status(s))).into();
    script.push(Reply::TrailersOnly(status(14)));
    script.push(Reply::Trailers(exhausted_with_delay()));
    let retried = script.len();
    script.push(accept());
    // A trailers-only response has the status in its headers.
    script.push(Reply::TrailersOnly(vec![("grpc-status", "0".to_owned())]));
    // All other statuses are permanent, including the unknown code 99.
    let refused: Vec<Reply> =
        [2, 3, 5, 6, 7, 8, 9, 12, 13, 16, 99].map(|s| Reply::Trailers(status(s))).into();
    let rejections = refused.len() + 1;
    script.extend(refused);
    script.push(Reply::TrailersOnly(status(3)));
    script.push(accept());
    let (node, total) = (Node::new(), script.len());
    // Accept any call after the end of the script, such as the push when the pusher stops.
    let server =
        Server::start(None, move |number| script.get(number).cloned().unwrap_or_else(accept));
    let pusher = start(&node, target_for(&server));
    node.step(&pusher);
    wait_until("the first delivery", || pusher.status()[0].sent == 1);
    assert_eq!(server.calls().len(), retried + 1);
    let calls = server.calls();
    // Each retry has the same body. The server records no body for the trailers-only reply, which
    // it sends without reading the request.
    let bodies = calls[..=retried].iter().filter(|call| !call.body.is_empty());
    assert!(bodies.clone().count() >= retried);
    for call in bodies {
        assert!(call.body == calls[retried].body);
    }
    let delay = calls[retried].received_at - calls[retried - 1].received_at;
    assert!(delay >= Duration::from_secs(1), "{delay:?}");
    assert_eq!(node.failures("t", "status"), retried as u64);
    // Reading the failure count took a snapshot, which is pushed too.
    wait_until("the second delivery", || pusher.status()[0].sent == 2);

    let mut errors = Vec::new();
    for done in 1..=rejections {
        node.step(&pusher);
        wait_until("a refusal", || pusher.status()[0].dropped == done as u64);
        errors.push(pusher.status()[0].last_error.clone().unwrap());
    }
    assert_eq!(server.calls().len(), total - 1);
    assert!(errors[0].contains("UNKNOWN: test message; "), "{errors:?}");
    assert!(errors[4].contains("PERMISSION_DENIED") && errors[4].contains("credentials"));
    assert!(errors[5].contains("RESOURCE_EXHAUSTED"), "{errors:?}");
    assert!(errors[7].contains("UNIMPLEMENTED") && errors[7].contains("port"), "{errors:?}");
    node.step(&pusher);
    wait_until("the last delivery", || pusher.status()[0].sent == 3);
    drop(pusher);
    assert_eq!(node.failures("t", "refused"), rejections as u64);
    assert_eq!(node.dropped("t", "refused"), rejections as u64);
}

#[test]
fn rejected_points_are_counted_and_secrets_are_redacted() {
    let partial = ExportMetricsPartialSuccess {
        rejected_data_points: 3,
        error_message: "too old".to_owned(),
    };
    let message = ExportMetricsServiceResponse { partial_success: Some(partial) }.encode_to_vec();
    let leaking = vec![
        ("grpc-status", "16".to_owned()),
        ("grpc-message", "unknown token hunter2%21".to_owned()),
    ];
    let server = Server::start(None, move |number| match number {
        0 => Reply::Accepted(message.clone()),
        _ => Reply::Trailers(leaking.clone()),
    });
    let node = Node::new();
    let pusher = start(&node, target_for(&server).header("authorization", "Bearer hunter2!"));
    node.step(&pusher);
    wait_until("a response", || pusher.status()[0].sent == 1);
    assert_eq!(pusher.status()[0].rejected, 3);
    assert_eq!(pusher.status()[0].last_rejection.as_deref(), Some("too old"));
    node.step(&pusher);
    wait_until("a refusal", || pusher.status()[0].dropped == 1);
    let error = pusher.status()[0].last_error.clone().unwrap();
    assert!(!error.contains("hunter2"), "{error}");
}

#[test]
fn invalid_responses_are_classified_and_retried() {
    use h2::Reason;
    let huge = vec![("grpc-status", "0".to_owned()), ("grpc-message", "x".repeat(60 << 10))];
    let html = vec![("content-type", "text/html".to_owned())];
    // Each case has a reply, the `reason` label of the failure, and part of the error message.
    let script = [
        (Reply::NoTrailers, "malformed", "without a grpc-status"),
        (Reply::Trailers(Vec::new()), "malformed", "without a grpc-status"),
        (Reply::Trailers(vec![("grpc-status", "x".into())]), "malformed", "not a number"),
        (Reply::Http(200, html.clone()), "malformed", "is not gRPC"),
        (Reply::Http(503, html.clone()), "status", "503"),
        (Reply::Endless, "malformed", "longer than"),
        (Reply::TrailersOnly(huge.clone()), "malformed", "too long"),
        (Reply::Reset(Reason::REFUSED_STREAM), "closed", "reset the call"),
        (Reply::Reset(Reason::INTERNAL_ERROR), "closed", "reset the call"),
        (Reply::GoAway(Reason::ENHANCE_YOUR_CALM), "closed", "ended the connection"),
        (Reply::GoAway(Reason::NO_ERROR), "closed", ""),
    ];
    for (reply, reason, expected) in script {
        let node = Node::new();
        let recovered = Arc::<AtomicBool>::default();
        let (has_recovered, bad) = (recovered.clone(), reply.clone());
        let server = Server::start(None, move |_| {
            if has_recovered.load(Ordering::SeqCst) { accept() } else { bad.clone() }
        });
        let pusher = start(&node, target_for(&server));
        node.step(&pusher);
        wait_until("an error", || pusher.status()[0].last_error.is_some());
        let error = pusher.status()[0].last_error.clone().unwrap();
        assert!(error.contains(expected), "{reply:?}: {error}");
        recovered.store(true, Ordering::SeqCst);
        wait_until("a response", || pusher.status()[0].sent >= 1);
        let calls = server.calls();
        assert!(
            calls.iter().any(|call| !call.body.is_empty() && counter_value(call) == 1),
            "{reply:?}"
        );
        assert!(node.failures("t", reason) >= 1, "{reply:?}: {error}");
        assert_eq!(pusher.status()[0].dropped, 0, "{reply:?}");
    }
    // Oversized trailers are truncated, but their status still counts.
    let node = Node::new();
    let server = Server::start(None, move |_| Reply::Trailers(huge.clone()));
    let pusher = start(&node, target_for(&server));
    node.step(&pusher);
    wait_until("a response", || pusher.status()[0].sent == 1);
    // A proxy in front of the server responds with plain HTTP.
    let node = Node::new();
    let server = Server::start(None, |_| Reply::Http(404, Vec::new()));
    let pusher = start(&node, target_for(&server));
    node.step(&pusher);
    wait_until("a refusal", || pusher.status()[0].dropped == 1);
    assert!(pusher.status()[0].last_error.as_ref().unwrap().contains("404"));
}

#[test]
fn failing_servers_do_not_delay_a_healthy_one() {
    let node = Node::new();
    // `mute` speaks HTTP/2 but never answers a call. `silent` never even accepts the connection.
    // `http` closes the connection without a response, and `plain` responds in HTTP/1.1.
    let good = Server::start(None, |_| accept());
    let mute = Server::start(None, |_| Reply::Silence);
    let endless = Server::start(None, |_| Reply::Endless);
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let http = FakeServer::with_handler("127.0.0.1:0", |_, _| {});
    let plain = FakeServer::start(
        "127.0.0.1:0",
        |_, stream| {
            fake::send_text(stream, "HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n");
            // Drain the request. Closing with unread data would reset the connection and lose the
            // response.
            while std::io::Read::read(stream, &mut [0; 4096]).is_ok_and(|len| len > 0) {}
            false
        },
        |_, _| {},
    );
    let url_of = |address: SocketAddr| format!("http://{address}");
    let mut builder = Pusher::builder(&node.engine).flush_within(SHORT_DELAY);
    let silent_url = url_of(silent.local_addr().unwrap());
    for (name, url, timeout_ms) in [
        ("good", good.url(), 30_000),
        ("mute", mute.url(), 200),
        ("silent", silent_url, 200),
        ("endless", endless.url(), 30_000),
        ("http", url_of(http.address), 200),
        ("plain", url_of(plain.address), 30_000),
    ] {
        let target =
            with_short_delays(Target::otlp_grpc(url)).time_limit(Duration::from_millis(timeout_ms));
        builder = builder.target(name, target);
    }
    let pusher = builder.start().unwrap();
    for _ in 0..30 {
        let sent = pusher.status()[0].sent;
        node.count.inc();
        node.engine.refresh();
        wait_until("the healthy target", || pusher.status()[0].sent > sent);
    }
    // Wait for each error, because on a busy machine some attempts fail at a different stage.
    for (index, expected) in [
        (1, "the timeout expired before the response was complete"),
        (2, "the timeout expired"),
        (3, "longer than"),
        // This HTTP/1.1 server closes the connection, which can cause several errors.
        (4, ""),
        (5, "port for gRPC"),
    ] {
        let last_error = || pusher.status()[index].last_error.clone();
        wait_until(expected, || last_error().is_some_and(|error| error.contains(expected)));
    }
    assert_eq!(pusher.status()[0].last_error, None);
    pusher.stop();
    assert!(node.failures("mute", "timeout") > 0 && node.failures("silent", "timeout") > 0);
    assert!(node.failures("endless", "malformed") > 0 && node.failures("plain", "malformed") > 0);
    let values: Vec<i64> = good.calls().iter().map(counter_value).collect();
    assert!(values.is_sorted() && values.len() >= 30, "{values:?}");
}

#[test]
#[ignore = "needs openssl"]
fn tls_server_must_offer_http_2() {
    let folder = tools::folder("push-grpc-tls");
    let authority = Authority::new(&folder, "ca");
    let other = Authority::new(&folder, "other");
    let identity = authority.issue("server", "IP:127.0.0.1", CURRENTLY_VALID);
    let versions = [&rustls::version::TLS12, &rustls::version::TLS13];
    let node = Node::new();
    for (protocols, ca, expected) in [
        (&[&b"h2"[..]][..], &authority, ""),
        (&[], &authority, "ALPN"),
        (&[b"http/1.1"], &authority, "does not offer this protocol"),
        (&[b"h2"], &other, "UnknownIssuer"),
    ] {
        let config = authority::server_config(&identity, protocols, &versions);
        let server = Server::start(Some(config), |_| accept());
        let target = Target::otlp_grpc(format!("https://{}", server.address));
        let target = with_short_delays(target).ca_file(&ca.certificate).header("X-Key", "k");
        let pusher = Pusher::builder(&node.engine).target("t", target).flush_within(SHORT_DELAY);
        let pusher = pusher.start().unwrap();
        node.step(&pusher);
        let status = || pusher.status()[0].clone();
        wait_until("a result", || status().sent > 0 || status().last_error.is_some());
        let error = status().last_error.unwrap_or_default();
        assert!(error.contains(expected) && error.is_empty() == expected.is_empty(), "{error}");
        if expected.is_empty() {
            assert_eq!(server.calls()[0].head.uri().scheme_str(), Some("https"));
        } else {
            assert_eq!(server.calls().len(), 0);
        }
    }
    let _ = std::fs::remove_dir_all(folder);
}

#[test]
fn invalid_grpc_settings_have_descriptive_errors() {
    let node = Node::new();
    let grpc_target = |url: &str| Target::otlp_grpc(url);
    for (target, parts) in [
        (grpc_target("http://h:4317/v1/metrics"), ["url", "fixed path"]),
        (grpc_target("http://h:4317/?a=b"), ["url", "fixed path"]),
        (grpc_target("h:4317"), ["url", "scheme"]),
        (grpc_target("http://h:4317").json(true), ["json", "protobuf"]),
        (grpc_target("http://h:4317").header("grpc-timeout", "1S"), ["grpc-timeout", "reserves"]),
        (grpc_target("http://h:4317").header("TE", "x"), ["TE", "reserves"]),
        (grpc_target("http://h:4317").header("a", "\u{e9}"), ["header", "ASCII"]),
        (grpc_target("http://h:4317").header("connection", "x"), ["connection", "itself"]),
        (grpc_target("http://h:4317").ca_file("x"), ["ca_file", "https"]),
    ] {
        let error = Pusher::builder(&node.engine).target("odd", target).start().unwrap_err();
        let text = error.to_string();
        assert!(parts.iter().all(|part| text.contains(part)), "{parts:?}: {text}");
    }
}
