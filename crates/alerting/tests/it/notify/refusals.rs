//! A firing alert is sent again until it is accepted, and holds back no other meanwhile.
//!
//! `node.step(&notifier, &["a", "b"])` evaluates the rules so that only alerts `a` and `b` fire.

use super::node::{Node, node, recording_callback};
use serde_json::Value;
use std::sync::atomic::{AtomicBool, AtomicU16, Ordering};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::{Duration, Instant};
use tachometer::notify::{Alertmanager, Notifier, Webhook};
use tachometer::rules::RuleObserver as _;
use tachometer::{Engine, ManualClock, Registry};
use tachometer_engine::runtime::EngineExt as _;
use test_support::loopback::{WAIT_TIMEOUT, refusing_address, wait_until};
use test_support::push::fake::{FakeServer, send_text};

const SHORT: Duration = Duration::from_millis(10);

/// A server that chooses its status by the `group` labels of the alerts in a request.
struct Receiver {
    server: Arc<FakeServer>,
    accepted: Arc<Mutex<Vec<String>>>,
}

impl Receiver {
    fn start(status_of: impl Fn(&[&str]) -> u16 + Send + Sync + 'static) -> Receiver {
        let cell = Arc::new(OnceLock::<Weak<FakeServer>>::new());
        let accepted = Arc::<Mutex<Vec<String>>>::default();
        let (this, sink) = (cell.clone(), accepted.clone());
        let server = Arc::new(FakeServer::with_handler("127.0.0.1:0", move |number, stream| {
            let Some(request) = this.wait().upgrade().map(|it| it.requests().remove(number)) else {
                return;
            };
            let body: Value = serde_json::from_str(&request.body).unwrap();
            let alerts = body.get("alerts").unwrap_or(&body).as_array().unwrap();
            let groups =
                Vec::from_iter(alerts.iter().filter_map(|it| it["labels"]["group"].as_str()));
            let status = status_of(&groups);
            if status == 200 {
                sink.lock().unwrap().push(groups.join("+"));
            }
            send_text(stream, &format!("HTTP/1.1 {status} X\r\n\r\n"));
        }));
        cell.set(Arc::downgrade(&server)).unwrap();
        Receiver { server, accepted }
    }

    /// Returns the groups of each accepted request, joined by `+`.
    fn accepted(&self) -> Vec<String> {
        self.accepted.lock().unwrap().clone()
    }
}

/// Evaluates the rules after `seconds`, and waits until the queues are empty.
fn settle(node: &mut Node, notifier: &Notifier, seconds: i64, firing: &[&str]) {
    node.step_by(seconds * 1_000, notifier, firing);
    wait_until("empty queues", || notifier.status().iter().all(|status| status.waiting == 0));
}

#[test]
fn a_refused_page_is_reported_and_sent_again_until_it_is_accepted() {
    let is_deployed = Arc::new(AtomicBool::new(false));
    let deployed = is_deployed.clone();
    let hook = Receiver::start(move |_| if deployed.load(Ordering::SeqCst) { 200 } else { 404 });
    let (callback, received) = recording_callback();
    let (mut node, clock) = (node(), ManualClock::at(Duration::from_secs(1_700_000_000)));
    node.engine = Engine::builder().registry(&Registry::new()).manual(&clock).start().unwrap();
    let notifier = node.notifier().handler("hook", Webhook::new(hook.server.url()));
    let notifier = notifier.handler("other", callback).start().unwrap();
    let engine = node.engine.handle();
    let is_still_reported = || {
        clock.advance(Duration::from_secs(3_600));
        engine
            .degradations()
            .iter()
            .any(|problem| problem.what.contains("an attempt failed for good"))
    };

    // The alert is sent again after each 30 s.
    for (seconds, request_count) in [(1, 1), (29, 1), (1, 2), (30, 3)] {
        settle(&mut node, &notifier, seconds, &["a"]);
        assert_eq!(hook.server.requests().len(), request_count);
        assert!(is_still_reported());
    }
    is_deployed.store(true, Ordering::SeqCst);
    for _ in 0..3 {
        settle(&mut node, &notifier, 30, &["a"]);
    }
    assert_eq!(hook.accepted(), ["a"]);
    assert!(!is_still_reported());
    assert_eq!(received.lock().unwrap().len(), 1, "other handlers get no repeat");
}

#[test]
fn a_refused_alert_is_not_sent_again_once_it_has_resolved() {
    let (hook, mut node) = (Receiver::start(|_| 404), node());
    let notifier =
        node.notifier().handler("hook", Webhook::new(hook.server.url())).start().unwrap();
    settle(&mut node, &notifier, 1, &["a"]);
    for seconds in [1, 30, 30, 30] {
        settle(&mut node, &notifier, seconds, &[]);
    }
    assert_eq!(hook.server.requests().len(), 2, "the alert and its resolution");
}

/// Starts a webhook whose receiver responds with the returned status, which is 200 at first.
fn switchable_webhook(node: &Node) -> (Receiver, Arc<AtomicU16>, Notifier) {
    let status = Arc::new(AtomicU16::new(200));
    let current = status.clone();
    let hook = Receiver::start(move |_| current.load(Ordering::SeqCst));
    let notifier = node.notifier().handler("hook", Webhook::new(hook.server.url()));
    (hook, status, notifier.start().unwrap())
}

/// Returns the status of the first alert in each request from number `first` on.
fn alert_statuses(hook: &Receiver, first: usize) -> Vec<String> {
    let status_in = |body: &str| {
        let body: Value = serde_json::from_str(body).unwrap();
        body["alerts"][0]["status"].as_str().unwrap().to_owned()
    };
    hook.server.requests()[first..].iter().map(|request| status_in(&request.body)).collect()
}

#[test]
fn a_refused_resolution_is_sent_again_until_it_is_accepted_or_an_hour_old() {
    for (outage_seconds, expected) in [(30, &["resolved"][..]), (3_600, &[])] {
        let mut node = node();
        let (hook, status, notifier) = switchable_webhook(&node);
        settle(&mut node, &notifier, 1, &["a"]);
        status.store(404, Ordering::SeqCst);
        for seconds in [1, 29, 1] {
            settle(&mut node, &notifier, seconds, &[]);
        }
        assert_eq!(alert_statuses(&hook, 0), ["firing", "resolved", "resolved"]);
        status.store(200, Ordering::SeqCst);
        for seconds in [outage_seconds, 30, 30] {
            settle(&mut node, &notifier, seconds, &[]);
        }
        assert_eq!(alert_statuses(&hook, 3), expected);
    }
}

#[test]
fn a_refused_resolution_never_closes_a_later_incident() {
    for (later, expected) in [(&["a"][..], "firing"), (&[], "resolved")] {
        let mut node = node();
        let (hook, status, notifier) = switchable_webhook(&node);
        settle(&mut node, &notifier, 1, &["a"]);
        status.store(404, Ordering::SeqCst);
        for firing in [&[][..], &["a"], later] {
            settle(&mut node, &notifier, 1, firing);
        }
        let refused_count = hook.server.requests().len();
        status.store(200, Ordering::SeqCst);
        for _ in 0..3 {
            settle(&mut node, &notifier, 30, later);
        }
        assert_eq!(alert_statuses(&hook, refused_count), [expected]);
    }
}

#[test]
fn a_refused_page_is_repeated_at_exit_behind_other_messages() {
    let rules = "groups: [{name: a, rules: [{alert: A, expr: 'leader{group=\"a\"} == 0'}]}, \
                 {name: b, rules: [{alert: B, expr: 'leader{group=\"b\"} == 0'}]}]";
    let mut node = super::node::node_with(rules, Default::default());
    let (hook, status, notifier) = switchable_webhook(&node);
    status.store(404, Ordering::SeqCst);
    settle(&mut node, &notifier, 1, &["a"]);
    status.store(503, Ordering::SeqCst);
    node.step(&notifier, &["a", "b"]);
    // The second call finds the repeat in the queue.
    notifier.retry_now(&node.rules);
    notifier.retry_now(&node.rules);
    status.store(200, Ordering::SeqCst);
    notifier.shutdown(WAIT_TIMEOUT);
    assert_eq!(hook.accepted(), ["b", "a"]);
}

#[test]
fn a_receiver_that_refuses_connections_does_not_delay_the_exit() {
    let (mut node, timeout) = (node(), Duration::from_secs(10));
    let webhook = Webhook::new(format!("http://{}", refusing_address())).retry(timeout, timeout);
    let notifier = node.notifier().handler("hook", webhook).start().unwrap();
    node.step(&notifier, &["a"]);
    let started = Instant::now();
    assert!(!notifier.shutdown(timeout).is_complete());
    assert!(started.elapsed() < timeout / 2, "{:?}", started.elapsed());
}

#[test]
fn several_alerts_that_break_the_server_do_not_hold_back_the_others() {
    let alertmanager =
        Receiver::start(|groups| if groups.concat().contains("bad") { 500 } else { 200 });
    let mut node = node();
    let url = format!("http://{}", alertmanager.server.address);
    let notifier = node.notifier().handler("am", Alertmanager::new([url]).retry(SHORT, SHORT));
    let notifier = notifier.start().unwrap();
    let bad = Vec::from_iter((0..12).map(|number| format!("bad{number}")));
    node.step(&notifier, &Vec::from_iter(bad.iter().map(String::as_str).chain(["c", "d"])));
    wait_until("the other alerts", || notifier.status()[0].waiting == 0);
    assert_eq!(alertmanager.accepted(), ["c", "d"]);
    assert_eq!(notifier.status()[0].dropped, 12);
}

#[test]
fn an_invalid_alert_does_not_keep_its_group_from_a_webhook() {
    let hook = Receiver::start(|groups| if groups.contains(&"bad") { 400 } else { 200 });
    let mut node = node();
    let notifier =
        node.notifier().handler("hook", Webhook::new(hook.server.url())).start().unwrap();
    for _ in 0..5 {
        settle(&mut node, &notifier, 30, &["a", "bad", "c", "d"]);
    }
    assert_eq!(hook.accepted(), ["c+d", "a"]);
}

#[test]
fn an_alert_that_breaks_the_server_does_not_hold_back_the_others() {
    let alertmanager = Receiver::start(|groups| if groups.contains(&"bad") { 500 } else { 200 });
    let mut node = node();
    let url = format!("http://{}", alertmanager.server.address);
    let notifier = node.notifier().handler("am", Alertmanager::new([url]).retry(SHORT, SHORT));
    let notifier = notifier.start().unwrap();
    node.step(&notifier, &["bad", "c", "d"]);
    wait_until("the other alerts", || notifier.status()[0].waiting == 0);
    assert_eq!(alertmanager.accepted(), ["c", "d"]);
    assert_eq!(notifier.status()[0].dropped, 1);
}

#[test]
fn a_message_that_breaks_a_webhook_does_not_hold_back_the_next() {
    let hook = Receiver::start(|groups| if groups == ["a"] { 500 } else { 200 });
    let mut node = node();
    let webhook = Webhook::new(hook.server.url()).retry(SHORT, SHORT);
    let notifier = node.notifier().handler("hook", webhook).start().unwrap();
    node.step(&notifier, &["a"]);
    settle(&mut node, &notifier, 1, &["a", "b"]);
    settle(&mut node, &notifier, 30, &["a", "b"]);
    assert_eq!(hook.accepted(), ["b+a"]);
}

#[test]
fn a_long_outage_loses_no_notification() {
    for status in [429, 500] {
        let (is_down, may_recover) = (AtomicBool::new(true), Arc::new(AtomicBool::new(false)));
        let recover = may_recover.clone();
        let hook = Receiver::start(move |groups| {
            if groups == ["a"] && recover.load(Ordering::SeqCst) {
                is_down.store(false, Ordering::SeqCst);
            }
            if is_down.load(Ordering::SeqCst) { status } else { 200 }
        });
        let mut node = node();
        let webhook = Webhook::new(hook.server.url()).retry(SHORT, SHORT);
        let notifier = node.notifier().handler("hook", webhook).start().unwrap();
        node.step(&notifier, &["a"]);
        node.step(&notifier, &["a", "b"]);
        hook.server.wait_for(30);
        may_recover.store(true, Ordering::SeqCst);
        assert!(notifier.shutdown(WAIT_TIMEOUT).is_complete());
        assert_eq!(hook.accepted(), ["a", "b+a"], "{status}");
    }
}
