//! Tests that the final value of a removed series arrives although its cumulative payload is lost.
//!
//! `Node::step` adds 1 to the counter `n_total` and pushes a snapshot, so the counter's value
//! identifies each payload.

use crate::node::{Node, start, text_target, with_short_delays};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use tachometer::{Pusher, Target};
use test_support::loopback::NEVER;
use test_support::push::fake::{FakeServer, send_text, wait_until};

struct Receiver {
    server: Arc<FakeServer>,
    accepted: Arc<Mutex<Vec<String>>>,
}

impl Receiver {
    /// Starts a server that responds with `status` if `fails` holds for a payload's number and body.
    fn start(status: u16, fails: impl Fn(u64, &str) -> bool + Send + Sync + 'static) -> Receiver {
        let cell = Arc::new(OnceLock::<Weak<FakeServer>>::new());
        let accepted = Arc::new(Mutex::new(Vec::new()));
        let (this, bodies) = (cell.clone(), accepted.clone());
        let server = Arc::new(FakeServer::with_handler("127.0.0.1:0", move |number, stream| {
            let Some(server) = this.wait().upgrade() else { return };
            let body = server.requests().remove(number).body;
            let status = if fails(values_in(&body, "n_total")[0], &body) { status } else { 200 };
            if status == 200 {
                bodies.lock().unwrap().push(body);
            }
            send_text(stream, &format!("HTTP/1.1 {status} X\r\n\r\n"));
        }));
        cell.set(Arc::downgrade(&server)).unwrap();
        Receiver { server, accepted }
    }

    /// Returns the accepted values of the metric `name`, in order.
    fn values(&self, name: &str) -> Vec<u64> {
        values_in(&self.accepted.lock().unwrap().concat(), name)
    }

    /// Pushes snapshots until five more payloads have been accepted, and then stops the pusher.
    fn recover(&self, node: &Node, pusher: &Pusher) {
        let before = self.values("n_total").len();
        wait_until("accepted payloads", || {
            node.step(pusher);
            self.values("n_total").len() >= before + 5
        });
        pusher.stop();
    }
}

fn values_in(text: &str, name: &str) -> Vec<u64> {
    let samples = text.lines().filter(|line| line.starts_with(name));
    samples.map(|line| line.rsplit(' ').next().unwrap().parse().unwrap()).collect()
}

/// Pushes the counter `sent_total` as 3 in the first payload, and removes it. Its final value, 7,
/// is in the second and the third.
fn push_and_remove(node: &Node, target: Target) -> Pusher {
    let pusher = Pusher::builder(&node.engine).target("t", target).flush_within(NEVER);
    let pusher = pusher.start().unwrap();
    let scope = node.engine.registry().scope([("peer", "a")]).unwrap();
    let sent = scope.counter("sent_total", "Sent.").unwrap();
    sent.add(3);
    node.step(&pusher);
    wait_until("the first payload", || pusher.status()[0].sent == 1);
    sent.add(4);
    scope.unregister();
    node.step(&pusher);
    node.step(&pusher);
    pusher
}

#[test]
fn a_final_value_arrives_whatever_drops_its_payload() {
    // The payloads that get 503 leave only when the spool is full.
    let cases = [(400, 3, 100), (404, 9, 100), (500, 3, 100), (503, 9, 2)];
    let received = cases.map(|(status, last, capacity)| {
        let receiver = Receiver::start(status, move |number, _| (2..=last).contains(&number));
        let node = Node::new();
        let target = text_target(receiver.server.url()).spool(capacity, 1 << 20);
        receiver.recover(&node, &push_and_remove(&node, target));
        let mut values = receiver.values("sent_total");
        values.dedup();
        values
    });
    assert_eq!(received, [[3, 7]; 4]);
}

#[test]
fn the_final_push_has_the_final_values_of_payloads_that_do_not_arrive() {
    for status in [400, 500] {
        let receiver = Receiver::start(status, |number, _| (2..=3).contains(&number));
        let node = Node::new();
        let pusher = push_and_remove(&node, text_target(receiver.server.url()));
        wait_until("the failures", || receiver.server.requests().len() >= 3);
        node.count.inc();
        pusher.stop();
        assert_eq!(receiver.values("sent_total"), [3, 7], "{status}");
    }
}

#[test]
fn a_final_value_never_follows_the_series_that_has_taken_its_labels() {
    let receiver = Receiver::start(400, |number, _| (2..=3).contains(&number));
    let node = Node::new();
    let pusher = push_and_remove(&node, text_target(receiver.server.url()));
    let scope = node.engine.registry().scope([("peer", "a")]).unwrap();
    scope.counter("sent_total", "Sent.").unwrap().inc();
    receiver.recover(&node, &pusher);
    let mut values = receiver.values("sent_total");
    values.dedup();
    assert_eq!(values, [3, 1]);
}

#[test]
fn a_final_value_that_is_the_cause_of_refusals_is_given_up() {
    let receiver = Receiver::start(400, |_, body| values_in(body, "sent_total") == [7]);
    let node = Node::new();
    let pusher = push_and_remove(&node, text_target(receiver.server.url()));
    wait_until("a run of accepted payloads", || {
        node.step(&pusher);
        wait_until("the response", || pusher.status()[0].waiting == 0);
        pusher.status()[0].sent > 10
    });
    assert_eq!(pusher.stop().targets[0].dropped, 3);
}

#[test]
fn a_pushgateway_gets_the_last_value_of_a_gauge_whose_payload_was_superseded() {
    let receiver = Receiver::start(503, |number, _| number < 6);
    let node = Node::new();
    let pusher = start(&node, with_short_delays(Target::pushgateway(receiver.server.url(), "job")));
    let scope = node.engine.registry().scope([("peer", "a")]).unwrap();
    scope.gauge("level", "Level.").unwrap().set(5.0);
    scope.unregister();
    receiver.recover(&node, &pusher);
    assert_eq!(receiver.values("level").first(), Some(&5));
}
