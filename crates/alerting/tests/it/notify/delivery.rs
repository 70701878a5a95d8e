//! Retries and isolation for endpoints that are down, slow, unresponsive or misbehaving.
//!
//! `node.step(&notifier, &["a", "b"])` evaluates the rules so that only alerts `a` and `b` fire.

use super::node::{Received, node, recording_callback};
use serde_json::Value;
use std::sync::{Mutex, mpsc};
use std::time::Duration;
use tachometer::notify::{Alertmanager, Callback, Notifier, Webhook};
use tachometer::rules::AlertState::{Firing, Resolved};
use tachometer_engine::runtime::EngineExt as _;
use test_support::loopback::{
    WAIT_TIMEOUT, free_address, refusing_address, uninterrupted, wait_until,
};
use test_support::process::{thread_id, wait_until_blocked};
use test_support::push::fake::{FakeServer, send_text};

const MS: Duration = Duration::from_millis(1);
const HOUR: Duration = Duration::from_secs(3_600);

fn webhook(server: &FakeServer) -> Webhook {
    Webhook::new(server.url()).retry(10 * MS, 20 * MS)
}

fn wait_for_changes(received: &Received, changes: usize) {
    wait_until(&format!("{changes} changes"), || received.lock().unwrap().len() >= changes);
}

/// Waits until an attempt of this handler has failed, and returns the error.
fn wait_for_failure(notifier: &Notifier, handler: &str) -> String {
    let failed = || {
        let status = notifier.status();
        status.into_iter().find(|status| status.handler == handler).unwrap().last_error
    };
    wait_until(&format!("{handler} to fail"), || failed().is_some());
    failed().unwrap_or_default()
}

/// Returns a server that never responds. It keeps connections open until the sender is dropped.
fn unresponsive_server() -> (FakeServer, mpsc::Sender<()>) {
    let (end, ended) = mpsc::channel::<()>();
    let ended = std::sync::Mutex::new(ended);
    let fake = FakeServer::with_handler("127.0.0.1:0", move |_, _| {
        let _ = ended.lock().unwrap().recv();
    });
    (fake, end)
}

#[test]
#[ignore = "slow"]
fn failing_handlers_do_not_delay_others() {
    let (silent, end) = unresponsive_server();
    let failing = FakeServer::with_handler("127.0.0.1:0", |_, stream| {
        send_text(
            stream,
            "HTTP/1.1 500 Internal Server Error\r\ncontent-length: 9\r\n\r\nno\x1b[31m\r\n",
        );
    });
    let garbage = FakeServer::with_handler("127.0.0.1:0", |_, stream| {
        send_text(stream, "\x00\x01 SSH-2.0\r\n\r\n")
    });
    let closing = FakeServer::with_handler("127.0.0.1:0", |_, _| {});
    let busy = FakeServer::with_handler("127.0.0.1:0", |_, stream| {
        send_text(stream, "HTTP/1.1 429 Too Many Requests\r\nRetry-After: 3600\r\n\r\n");
    });
    let good = FakeServer::always_ok("127.0.0.1:0");
    let unreachable =
        Webhook::new(format!("http://{}/", refusing_address())).retry(10 * MS, 20 * MS);
    let (release, released) = mpsc::channel::<()>();
    let stuck = Callback::new(move |_| {
        let _ = released.recv();
    });
    let panicking = Callback::new(|notice| assert_ne!(notice.to, Firing, "deliberate panic"));
    let (callback, received) = recording_callback();

    let mut node = node();
    let notifier = node
        .notifier()
        .handler("silent", webhook(&silent).time_limit(100 * MS))
        .handler("failing", webhook(&failing))
        .handler("garbage", webhook(&garbage))
        .handler("closing", webhook(&closing))
        .handler("busy", webhook(&busy))
        .handler("unreachable", unreachable)
        .handler("stuck", stuck)
        .handler("panicking", panicking)
        .handler("good", webhook(&good))
        .handler("callback", callback)
        .start()
        .unwrap();
    // The alert fires and resolves ten times, so each handler has 20 notifications.
    for _ in 0..10 {
        node.step(&notifier, &["a"]);
        node.step(&notifier, &[]);
    }
    good.wait_for(20);
    wait_for_changes(&received, 20);
    failing.wait_for(5);
    closing.wait_for(5);
    silent.wait_for(2);
    busy.wait_for(1);
    for (handler, reason) in [
        ("silent", "timeout"),
        ("failing", "status"),
        ("garbage", "malformed"),
        ("closing", "closed"),
        ("busy", "status"),
        ("unreachable", "connect"),
        ("panicking", "panic"),
    ] {
        wait_until(&format!("{handler}: {reason}"), || {
            node.metric("tachometer_notify_failures_total", handler, Some(reason)) > 0.0
        });
    }
    assert_eq!(busy.requests().len(), 1, "Retry-After delays the next attempt");
    let error = wait_for_failure(&notifier, "failing");
    assert!(error.contains("responded with 500") && !error.contains('\x1b'), "{error}");
    wait_until("all calls of the panicking callback", || {
        let status = notifier.status();
        let status = status.iter().find(|status| status.handler == "panicking").unwrap().clone();
        (status.sent, status.dropped) == (10, 10)
    });
    let status = notifier.status();
    let queued = |handler: &str| status.iter().find(|s| s.handler == handler).unwrap().waiting;
    assert_eq!(["silent", "unreachable", "busy", "stuck"].map(queued), [20; 4]);
    assert_eq!(node.metric("tachometer_notify_queue_length", "busy", None), 20.0);
    // Shutdown abandons the handlers that hang.
    let flush = notifier.shutdown(50 * MS);
    assert!(!flush.is_complete());
    let stuck_status = flush.handlers.iter().find(|status| status.handler == "stuck").unwrap();
    assert_eq!((stuck_status.waiting, stuck_status.dropped), (20, 20));
    drop((release, end));
}

#[test]
fn failed_deliveries_are_retried_in_order() {
    let server = FakeServer::with_handler("127.0.0.1:0", |number, stream| {
        let status = ["503 Service Unavailable", "429 Too Many Requests", "408 Request Timeout"];
        let status = status.get(number).unwrap_or(&"204 No Content");
        send_text(stream, &format!("HTTP/1.1 {status}\r\nRetry-After: 0\r\n\r\n"));
    });
    let mut node = node();
    let notifier = node.notifier().handler("hook", webhook(&server)).start().unwrap();
    node.step(&notifier, &["a"]);
    node.step(&notifier, &["a", "b"]);
    node.step(&notifier, &["b"]);
    // Three failed attempts, and then three messages.
    server.wait_for(6);
    assert!(notifier.shutdown(WAIT_TIMEOUT).is_complete());
    let requests = server.requests();
    let bodies: Vec<Value> =
        requests.iter().map(|r| serde_json::from_str(&r.body).unwrap()).collect();
    assert!(bodies[..3].iter().all(|body| *body == bodies[3]), "the first is sent again");
    let changed = |body: &Value| body["alerts"][0]["labels"]["group"].clone();
    assert_eq!(bodies[3..].iter().map(changed).collect::<Vec<_>>(), ["a", "b", "a"]);
    assert_eq!(bodies.len(), 6, "delivered messages are not resent");
    let [status] = &notifier.status()[..] else { panic!("one handler") };
    assert_eq!((status.sent, status.dropped, &status.last_error), (3, 0, &None));
    assert!(status.last_success.is_some());
}

#[test]
fn rejected_notifications_are_dropped() {
    for (response, advice) in [
        ("301 Moved Permanently\r\nLocation: http://127.0.0.1:1/", "final URL"),
        ("401 Unauthorized", "handler's credentials"),
        ("404 Not Found", "path"),
        ("422 Unprocessable Entity", "rejected the message"),
    ] {
        let server = FakeServer::with_handler("127.0.0.1:0", move |_, stream| {
            send_text(stream, &format!("HTTP/1.1 {response}\r\n\r\nsecret path"));
        });
        let mut node = node();
        let hook = webhook(&server).bearer_token("hunter2");
        let notifier = node.notifier().handler("hook", hook).start().unwrap();
        node.step(&notifier, &["a"]);
        let error = wait_for_failure(&notifier, "hook");
        assert!(error.contains(advice) && !error.contains("/push"), "{error}");
        assert_eq!(server.requests()[0].header("authorization"), Some("Bearer hunter2"));
        assert!(!format!("{notifier:?}").contains("hunter2"));
        assert!(notifier.shutdown(WAIT_TIMEOUT).is_complete());
        assert_eq!(notifier.status()[0].dropped, 1);
        assert_eq!(server.requests().len(), 1, "{response}");
    }
}

#[test]
fn invalid_alert_does_not_drop_the_rest_of_its_batch() {
    let server = FakeServer::with_handler("127.0.0.1:0", |_, stream| {
        send_text(stream, "HTTP/1.1 200 OK\r\n\r\n")
    });
    // `FakeServer` cannot choose its response by the request body, so this test has its own server.
    let validating = validating_server();
    let mut node = node();
    let both = [validating.url("127.0.0.1"), format!("http://{}", server.address)];
    let both = Alertmanager::new(both).retry(10 * MS, 20 * MS);
    let notifier = node.notifier().handler("am", both).start().unwrap();
    node.step(&notifier, &["a", "bad", "c"]);
    assert!(notifier.shutdown(WAIT_TIMEOUT).is_complete());
    let [validating_status, status] = &notifier.status()[..] else { panic!("two endpoints") };
    assert_eq!((validating_status.sent, validating_status.dropped), (2, 1));
    assert_eq!((status.sent, status.dropped), (3, 0));
    assert_eq!(validating.accepted(), ["a", "c"]);
}

/// A server that rejects every request that contains an alert for the group `bad`.
struct ValidatingServer {
    address: std::net::SocketAddr,
    accepted: std::sync::Arc<std::sync::Mutex<Vec<String>>>,
}

fn validating_server() -> ValidatingServer {
    use std::io::{Read as _, Write as _};
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let accepted = std::sync::Arc::<std::sync::Mutex<Vec<String>>>::default();
    let sink = accepted.clone();
    // The thread runs until the test process exits.
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            let mut text = String::new();
            let mut buffer = [0; 4096];
            // The body is a JSON array of objects, so `}]` ends the request.
            while !text.ends_with("}]") {
                let len = uninterrupted(|| stream.read(&mut buffer)).unwrap();
                text += std::str::from_utf8(&buffer[..len]).unwrap();
            }
            let (_, body) = text.split_once("\r\n\r\n").unwrap();
            let body: Vec<Value> = serde_json::from_str(body).unwrap();
            let groups = body.iter().map(|alert| alert["labels"]["group"].as_str().unwrap());
            let groups: Vec<String> = groups.map(str::to_owned).collect();
            let response = if groups.iter().any(|group| group == "bad") {
                "HTTP/1.1 400 Bad Request\r\n\r\n"
            } else {
                sink.lock().unwrap().extend(groups);
                "HTTP/1.1 200 OK\r\n\r\n"
            };
            stream.write_all(response.as_bytes()).unwrap();
        }
    });
    ValidatingServer { address, accepted }
}

impl ValidatingServer {
    fn url(&self, host: &str) -> String {
        format!("http://{host}:{}", self.address.port())
    }

    fn accepted(&self) -> Vec<String> {
        self.accepted.lock().unwrap().clone()
    }
}

#[test]
fn delivery_does_not_wait_for_a_timer() {
    let server = FakeServer::always_ok("127.0.0.1:0");
    let (callback, received) = recording_callback();
    let mut node = node();
    // Every delay is an hour, so a delivery that waited for any of them would time the test out.
    let hook = Webhook::new(server.url()).retry(HOUR, HOUR).time_limit(HOUR);
    let alertmanager_handler = Alertmanager::new([format!("http://{}", server.address)]);
    let alertmanager_handler =
        alertmanager_handler.retry(HOUR, HOUR).time_limit(HOUR).resend_delay(HOUR);
    let notifier = node.notifier().handler("hook", hook).handler("am", alertmanager_handler);
    let notifier = notifier.handler("mine", callback.retry(HOUR, HOUR)).start().unwrap();
    for round in 1..=5 {
        node.step(&notifier, &["a"]);
        node.step(&notifier, &[]);
        // Each round has two changes, and the server receives both from each of two handlers.
        server.wait_for(4 * round);
        wait_for_changes(&received, 2 * round);
    }
    assert_eq!(
        received.lock().unwrap()[8..],
        [("a".to_owned(), Firing), ("a".to_owned(), Resolved)]
    );
}

#[test]
fn attempt_that_fails_as_the_final_flush_begins_is_retried() {
    let (fail, failing) = mpsc::channel::<()>();
    let failing = Mutex::new(failing);
    let server = FakeServer::with_handler("127.0.0.1:0", move |number, stream| {
        if number == 0 {
            let _ = failing.lock().unwrap().recv();
            return send_text(stream, "HTTP/1.1 503 Busy\r\n\r\n");
        }
        send_text(stream, "HTTP/1.1 200 OK\r\n\r\n");
    });
    let mut node = node();
    let hook = Webhook::new(server.url()).retry(HOUR, HOUR);
    let notifier = node.notifier().handler("hook", hook).start().unwrap();
    node.step(&notifier, &["a"]);
    server.wait_for(1);
    std::thread::scope(|scope| {
        let (about_to_flush, thread) = std::sync::mpsc::channel();
        let notifier = &notifier;
        let flush = scope.spawn(move || {
            about_to_flush.send(thread_id()).unwrap();
            notifier.shutdown(WAIT_TIMEOUT)
        });
        // Let the first attempt fail only once `shutdown` has begun and is waiting for delivery.
        wait_until_blocked(thread.recv().unwrap());
        fail.send(()).unwrap();
        assert!(flush.join().unwrap().is_complete());
    });
    assert_eq!(server.requests().len(), 2);
}

#[test]
fn final_flush_cuts_the_backoff_short() {
    let address = free_address();
    let mut node = node();
    let hook = Webhook::new(format!("http://{address}/")).retry(HOUR, HOUR);
    let notifier = node.notifier().handler("hook", hook).start().unwrap();
    node.step(&notifier, &["a"]);
    wait_for_failure(&notifier, "hook");
    let server = FakeServer::always_ok(&address.to_string());
    assert!(notifier.shutdown(WAIT_TIMEOUT).is_complete());
    assert_eq!(server.requests().len(), 1);
    // Notifications after the shutdown are counted as dropped.
    node.step(&notifier, &[]);
    let [status] = &notifier.status()[..] else { panic!("one handler") };
    assert_eq!((status.sent, status.dropped), (1, 1));
    assert_eq!(node.metric("tachometer_notify_dropped_total", "hook", Some("shutdown")), 1.0);
}

#[test]
fn final_flush_respects_retry_after() {
    let busy = FakeServer::with_handler("127.0.0.1:0", |_, stream| {
        send_text(stream, "HTTP/1.1 503 Service Unavailable\r\nRetry-After: 120\r\n\r\n");
    });
    let mut node = node();
    let notifier = node.notifier().handler("hook", webhook(&busy)).start().unwrap();
    node.step(&notifier, &["a"]);
    wait_for_failure(&notifier, "hook");
    let flush = notifier.shutdown(100 * MS);
    assert!(!flush.is_complete());
    assert_eq!((flush.handlers[0].waiting, flush.handlers[0].dropped), (1, 1));
    assert_eq!(busy.requests().len(), 1);
}

#[test]
fn callback_can_shut_down_its_own_notifier() {
    use std::sync::{Arc, Mutex};
    let slot: Arc<Mutex<Option<Arc<Notifier>>>> = Arc::default();
    let (done, handler_counts) = mpsc::channel();
    let callback_slot = slot.clone();
    let callback = Callback::new(move |_| {
        let notifier = callback_slot.lock().unwrap().take().unwrap();
        done.send(notifier.shutdown(WAIT_TIMEOUT).handlers.len()).unwrap();
    });
    let mut node = node();
    let notifier = Arc::new(node.notifier().handler("mine", callback).start().unwrap());
    *slot.lock().unwrap() = Some(notifier.clone());
    node.step(&notifier, &["a"]);
    assert_eq!(handler_counts.recv_timeout(WAIT_TIMEOUT), Ok(1));
}

#[test]
fn a_blocked_callback_degrades_monitoring() {
    let mut node = node();
    // Blocked callbacks go undetected with the fixture's manual engine, so start a threaded engine.
    node.engine =
        tachometer::Engine::builder().registry(&tachometer::Registry::new()).start().unwrap();
    let (release, released) = mpsc::channel::<()>();
    let callback = Callback::new(move |_| _ = released.recv());
    let notifier = node.notifier().handler("pager", callback).start().unwrap();
    node.step(&notifier, &["a"]);
    let is_reported = || {
        let all = node.engine.handle().degradations();
        all.iter().any(|degradation| {
            degradation.what.starts_with("handler \"pager\" does not receive alerts")
        })
    };
    wait_until("the callback to be reported", is_reported);
    drop(release);
    wait_until("the report to end", || !is_reported());
}
