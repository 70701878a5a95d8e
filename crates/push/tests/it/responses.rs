//! Tests of unusual HTTP responses and the errors that they cause.

use crate::node::{Node, OK, OversizedProtocol, start, text_target, with_short_delays};
use std::io::Read as _;
use tachometer::Target;
use tachometer::limits::MAX_PUSH_RESPONSE_HEAD_BYTES;
use tachometer::push::TargetStatus;
use test_support::push::fake::{FakeServer, WAIT_TIMEOUT, send_text, wait_until};

/// Pushes one payload to a server that always sends `response`. Returns the target's status after
/// the first success or error.
fn status_after(response: &str, target: impl FnOnce(String) -> Target) -> TargetStatus {
    let node = Node::new();
    let response = response.to_owned();
    let server =
        FakeServer::with_handler("127.0.0.1:0", move |_, stream| send_text(stream, &response));
    let pusher = start(&node, target(server.url()));
    node.step(&pusher);
    wait_until("a result", || {
        pusher.status()[0].sent > 0 || pusher.status()[0].last_error.is_some()
    });
    let status = pusher.status().remove(0);
    // Drop in the background, because the final flush keeps retrying and would block the test.
    std::thread::spawn(move || drop((pusher, node, server)));
    status
}

#[test]
fn health_reports_omit_what_the_server_says() {
    use tachometer_engine::runtime::EngineExt as _;
    for status in [400, 503] {
        let node = Node::new();
        let response = format!("HTTP/1.1 {status} No\r\nContent-Length: 7\r\n\r\nhunter2");
        let server =
            FakeServer::with_handler("127.0.0.1:0", move |_, stream| send_text(stream, &response));
        let pusher = start(&node, text_target(server.url()));
        node.step(&pusher);
        wait_until("an error", || pusher.status()[0].last_error.is_some());
        assert!(pusher.status()[0].last_error.as_ref().unwrap().contains("hunter2"));
        let problems = format!("{:?}", node.engine.handle().degradations());
        assert!(problems.contains("push target") && !problems.contains("hunter2"), "{problems}");
        // Drop in the background, because the final flush keeps retrying.
        std::thread::spawn(move || drop((pusher, node, server)));
    }
}

#[test]
fn success_status_confirms_delivery_regardless_of_the_rest_of_the_response() {
    for response in [
        "HTTP/1.1 204 No Content\r\n\r\n",
        "HTTP/1.0 200 OK\r\n\r\nuntil the end",
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\nbroken",
        "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n",
        &format!("HTTP/1.1 200 OK\r\n\r\n{}", "x".repeat(1 << 20)),
    ] {
        let status = status_after(response, text_target);
        assert_eq!((status.sent, status.last_error), (1, None), "{response:.60}");
    }
}

#[test]
fn an_invalid_response_is_retried() {
    let long = format!("HTTP/1.1 200 OK\r\nA: {}", "x".repeat(2 * MAX_PUSH_RESPONSE_HEAD_BYTES));
    for response in ["HTTP/2.0 200 OK\r\n\r\n", "HTTP/1.1 999 Odd\r\n\r\n", &long] {
        let status = status_after(response, text_target);
        assert_eq!((status.sent, status.dropped, status.waiting), (0, 0, 1), "{response:.60}");
    }
}

#[test]
fn only_secrets_are_removed_from_an_error() {
    let response = "HTTP/1.1 400 Bad\r\n\r\nuser=orders: Bearer hunter2 has too many series";
    let target = |url| text_target(url).header("X-Scope-OrgID", "orders").bearer_token("hunter2");
    let error = status_after(response, target).last_error.unwrap();
    // The value of a custom header may be a secret, so `orders` is removed as well as the token.
    assert!(error.contains("user=[redacted]: Bearer [redacted] has too many series"), "{error}");
}

#[test]
fn a_rejection_is_read_although_the_server_closes_before_the_body_is_sent() {
    let node = Node::new();
    // Reject the first connection after 16 bytes. Returning `false` closes it with the rest unread.
    let reject_early = |number, stream: &mut std::net::TcpStream| {
        if number == 0 {
            stream.read_exact(&mut [0; 16]).unwrap();
            send_text(stream, "HTTP/1.1 413 Too Large\r\nContent-Length: 0\r\n\r\n");
        }
        number > 0
    };
    let server = FakeServer::start("127.0.0.1:0", reject_early, |_, stream| send_text(stream, OK));
    let target = with_short_delays(Target::http_with(server.url(), OversizedProtocol))
        .time_limit(WAIT_TIMEOUT);
    let pusher = start(&node, target.spool(2, 64 << 20));
    node.step(&pusher);
    wait_until("a result", || pusher.status()[0].waiting == 0);
    assert!(pusher.status()[0].last_error.as_ref().unwrap().contains("413"));
}
