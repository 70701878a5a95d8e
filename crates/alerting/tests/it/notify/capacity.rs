//! Queues are bounded, and a full queue drops the least important notifications.
//!
//! `node.step(&notifier, &["a", "b"])` evaluates the rules so that only alerts `a` and `b` fire.

use super::changes::parse_time_ms;
use super::node::node;
use serde_json::Value;
use std::time::Duration;
use tachometer::notify::{Alertmanager, Callback, Webhook};
use tachometer::rules::AlertState;
use tachometer_engine::runtime::EngineExt as _;
use test_support::loopback::{WAIT_TIMEOUT, free_address, wait_until};
use test_support::push::fake::FakeServer;

const HOUR: Duration = Duration::from_secs(3_600);

#[test]
fn full_queue_drops_resolved_alerts_first_then_the_oldest() {
    let address = free_address();
    let mut node = node();
    let alertmanager_handler =
        Alertmanager::new([format!("http://{address}")]).queue(3).retry(HOUR, HOUR);
    let notifier = node.notifier().handler("am", alertmanager_handler).start().unwrap();
    node.step(&notifier, &["a"]);
    // Entries in flight are never dropped, so wait for the attempt to fail.
    wait_until("a failure", || notifier.status()[0].last_error.is_some());
    let waiting_and_dropped = || (notifier.status()[0].waiting, notifier.status()[0].dropped);
    node.step(&notifier, &["a", "b"]);
    node.step(&notifier, &["b"]);
    assert_eq!(waiting_and_dropped(), (3, 0), "a fires, b fires, a resolved");
    node.step(&notifier, &["b", "c"]);
    assert_eq!(waiting_and_dropped(), (3, 1), "a fires, b fires, c fires");
    node.step(&notifier, &["b", "c", "d"]);
    assert_eq!(waiting_and_dropped(), (3, 2), "b fires, c fires, d fires");
    // After the resend delay of one minute, all alerts are resent. `b`, `c` and `d` replace their
    // queued copies. The resolved alert `a` has no queued copy and does not fit, so it is dropped.
    node.step_by(61_000, &notifier, &["b", "c", "d"]);
    assert_eq!(waiting_and_dropped(), (3, 3));
    let metric =
        |name: &str, reason| node.metric(&format!("tachometer_notify_{name}"), "am", reason);
    assert_eq!(metric("dropped_total", Some("full")), 3.0);
    assert_eq!(metric("queue_length", None), 3.0);
    assert_eq!(metric("last_success_timestamp_seconds", None), 0.0);

    let server = FakeServer::always_ok(&address.to_string());
    assert!(notifier.shutdown(WAIT_TIMEOUT).is_complete());
    let [request] = &server.requests()[..] else { panic!("one request") };
    let body: Vec<Value> = serde_json::from_str(&request.body).unwrap();
    let summarize = |alert: &Value| {
        let group = alert["labels"]["group"].as_str().unwrap().to_owned();
        (group, parse_time_ms(alert["endsAt"].as_str().unwrap()) - node.now_ms)
    };
    let delivered: Vec<_> = body.iter().map(summarize).collect();
    // A firing alert expires after four resend delays of one minute.
    assert_eq!(delivered, ["b", "c", "d"].map(|group| (group.to_owned(), 240_000)));
    assert_eq!(metric("sent_total", None), 3.0);
    assert!(metric("last_success_timestamp_seconds", None) > 1e9);
}

/// An alert fires, resolves and fires again. If a full queue drops the last of these notifications,
/// the handler receives it once the queue has drained.
#[test]
fn dropped_firing_alerts_are_resent() {
    let mut node = node();
    let (release, released) = std::sync::mpsc::channel();
    let received = crate::notify::node::Received::default();
    let sink = received.clone();
    let slow = Callback::new(move |notice| {
        let group = notice.alert.labels.get("group").unwrap_or_default().to_owned();
        sink.lock().unwrap().push((group, notice.to));
        // Blocks until the test sends a message or drops the sender.
        let _ = released.recv();
    });
    let notifier = node.notifier().handler("slow", slow.queue(2)).start().unwrap();
    let delivered = || received.lock().unwrap().clone();
    node.step(&notifier, &["a"]);
    node.step(&notifier, &[]);
    release.send(()).unwrap();
    wait_until("a to resolve", || delivered().len() == 2);
    for firing in [&["a"][..], &["a", "b"], &["a", "b", "c"]] {
        node.step(&notifier, firing);
    }
    assert_eq!(notifier.status()[0].dropped, 2);
    drop(release);
    wait_until("the queue to drain", || notifier.status()[0].waiting == 0);
    node.step(&notifier, &["a", "b", "c"]);
    wait_until("every firing alert", || {
        ["a", "b", "c"].iter().all(|group| {
            let last = delivered().into_iter().rfind(|(name, _)| name == group);
            last.is_some_and(|(_, state)| state == AlertState::Firing)
        })
    });
    let delivered_count = delivered().len();
    node.step(&notifier, &["a", "b", "c"]);
    assert!(notifier.shutdown(WAIT_TIMEOUT).is_complete());
    assert_eq!(delivered().len(), delivered_count, "each alert is resent only once");
}

#[test]
fn each_alert_in_a_message_counts_against_the_capacity() {
    let address = free_address();
    let mut node = node();
    let hook = Webhook::new(format!("http://{address}/")).queue(4).retry(HOUR, HOUR);
    let notifier = node.notifier().handler("hook", hook).start().unwrap();
    node.step(&notifier, &["a"]);
    wait_until("a failure", || notifier.status()[0].last_error.is_some());
    node.step(&notifier, &["a", "b", "c"]);
    let waiting_and_dropped = || (notifier.status()[0].waiting, notifier.status()[0].dropped);
    assert_eq!(waiting_and_dropped(), (2, 0), "messages with one and three alerts");
    node.step(&notifier, &["a", "b", "c", "d"]);
    assert_eq!(waiting_and_dropped(), (1, 2), "one message with four alerts");
    // A change that exceeds the capacity is split into several messages.
    node.step(&notifier, &["a", "b", "c", "d", "e", "f", "g", "h", "i"]);
    assert_eq!(
        waiting_and_dropped(),
        (1, 4),
        "the last message, with one changed alert, evicts the others"
    );
    let server = FakeServer::always_ok(&address.to_string());
    assert!(notifier.shutdown(WAIT_TIMEOUT).is_complete());
    let [request] = &server.requests()[..] else { panic!("one request") };
    let body: Value = serde_json::from_str(&request.body).unwrap();
    let alerts: Vec<_> = body["alerts"].as_array().unwrap().iter().collect();
    assert_eq!(alerts[0]["labels"]["group"], "i");
    // Besides `i`, the message has room for three of the four alerts that were already firing.
    assert_eq!((alerts.len(), &body["truncatedAlerts"]), (4, &Value::from(1)));
}

#[test]
fn alertmanager_batches_preserve_event_order() {
    let address = free_address();
    let mut node = node();
    let alertmanager_handler = Alertmanager::new([format!("http://{address}")]).retry(HOUR, HOUR);
    let notifier = node.notifier().handler("am", alertmanager_handler).start().unwrap();
    node.step(&notifier, &["first"]);
    wait_until("a failure", || notifier.status()[0].last_error.is_some());
    let groups: Vec<String> = (0..150).map(|group| format!("g{group:03}")).collect();
    let mut all: Vec<&str> = groups.iter().map(String::as_str).collect();
    all.push("first");
    node.step(&notifier, &all);
    node.step(&notifier, &["first"]);
    let server = FakeServer::always_ok(&address.to_string());
    assert!(notifier.shutdown(WAIT_TIMEOUT).is_complete());
    let bodies: Vec<Vec<Value>> =
        server.requests().iter().map(|r| serde_json::from_str(&r.body).unwrap()).collect();
    // A batch has at most 64 alerts (`MAX_NOTIFY_BATCH`).
    assert!(bodies.iter().all(|body| (1..=64).contains(&body.len())));
    let is_resolved =
        |alert: &Value| parse_time_ms(alert["endsAt"].as_str().unwrap()) == node.now_ms;
    for body in &bodies {
        let names: std::collections::HashSet<_> =
            body.iter().map(|alert| alert["labels"]["group"].to_string()).collect();
        assert_eq!(names.len(), body.len(), "an alert twice in one request");
    }
    let delivered: Vec<_> = bodies
        .iter()
        .flatten()
        .map(|alert| (alert["labels"]["group"].as_str().unwrap(), is_resolved(alert)))
        .collect();
    // Each of the 150 alerts fired and resolved, and `first` only fired.
    assert_eq!(delivered.len(), 301);
    let resolved_flags = |group: &str| {
        delivered.iter().filter(|(g, _)| *g == group).map(|(_, r)| *r).collect::<Vec<_>>()
    };
    assert_eq!(resolved_flags("first"), [false]);
    assert!(
        groups.iter().all(|group| resolved_flags(group) == [false, true]),
        "firing, then resolved"
    );
}

#[test]
fn unreachable_receiver_and_full_queue_degrade_monitoring() {
    let (address, mut node) = (free_address(), node());
    let engine = node.engine.handle();
    let is_reported =
        |text| engine.degradations().iter().any(|degradation| degradation.what.contains(text));
    let backoff = Duration::from_millis(10);
    let alertmanager_handler =
        Alertmanager::new([format!("http://{address}")]).queue(2).retry(backoff, backoff);
    let notifier = node.notifier().handler("am", alertmanager_handler).start().unwrap();
    node.step(&notifier, &["a"]);
    wait_until("the failure", || is_reported("does not receive alerts"));
    assert!(!is_reported("are dropped"));
    node.step(&notifier, &["a", "b", "c", "d"]);
    assert!(is_reported("notifications are dropped: its queue is full"));
    let _server = FakeServer::always_ok(&address.to_string());
    wait_until("the recovery", || !is_reported("does not receive alerts"));
}
