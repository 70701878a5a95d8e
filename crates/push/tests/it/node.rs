//! Shared fixtures: an engine with one counter, and targets with short intervals.

use std::sync::Arc;
use std::time::Duration;
use tachometer::push::{Payload, Protocol, TargetStatus};
use tachometer::{Counter, Engine, Pusher, Registry, Snapshot, Target, TextEncoder};
use test_support::push::fake::wait_until;

pub const OK: &str = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";
/// The message of a 429 from Mimir, when it has written all series but those over its limit.
pub const OVER_SERIES_LIMIT: &str =
    "the tenant exceeded the active series limit (err-mimir-max-active-series)";
pub const SHORT_DELAY: Duration = Duration::from_millis(10);
/// A timeout for tests with hung servers. It is long enough for a responsive server on a busy
/// machine.
pub const TIMEOUT: Duration = Duration::from_secs(3);

/// An engine that takes snapshots only on request, and its counter `n_total`.
pub struct Node {
    pub engine: Engine,
    pub count: Counter,
}

impl Node {
    pub fn new() -> Node {
        let registry = Registry::new();
        let count = registry.counter("n_total", "Counted.").unwrap();
        Node { engine: test_support::manual_engine_with_own_metrics(&registry), count }
    }

    /// Increments the counter, takes a snapshot, and waits until each target has a payload for it.
    pub fn step(&self, pusher: &Pusher) {
        let payload_count =
            |status: &TargetStatus| status.waiting as u64 + status.sent + status.dropped;
        let before: Vec<u64> = pusher.status().iter().map(payload_count).collect();
        self.count.inc();
        self.engine.refresh();
        wait_until("the payloads of a snapshot", || {
            pusher
                .status()
                .iter()
                .zip(&before)
                .all(|(status, before)| payload_count(status) > *before)
        });
    }

    /// Takes a new snapshot and reads a counter from it. A running pusher also pushes that
    /// snapshot, so this call can add a payload.
    pub fn counter(&self, name: &str, labels: &[(&str, &str)]) -> u64 {
        self.engine.refresh().counter_with(name, labels).unwrap()
    }

    /// Returns the target's number of failures for `reason`. See [`Node::counter`].
    pub fn failures(&self, target: &str, reason: &str) -> u64 {
        self.counter("tachometer_push_failures_total", &[("target", target), ("reason", reason)])
    }

    /// Returns the number of payloads that the target dropped for `reason`. See [`Node::counter`].
    pub fn dropped(&self, target: &str, reason: &str) -> u64 {
        self.counter("tachometer_push_dropped_total", &[("target", target), ("reason", reason)])
    }
}

/// Returns a text target with a short interval and backoff.
pub fn text_target(url: impl Into<String>) -> Target {
    with_short_delays(Target::http(url, TextEncoder::new()))
}

/// Sets a short interval and backoff.
pub fn with_short_delays(target: Target) -> Target {
    target.every(SHORT_DELAY).retry(SHORT_DELAY, SHORT_DELAY * 2)
}

/// Starts a pusher whose only target is named `t`.
pub fn start(node: &Node, target: Target) -> Pusher {
    Pusher::builder(&node.engine).target("t", target).start().unwrap()
}

/// A protocol whose payload is larger than any socket buffer.
#[derive(Debug)]
pub struct OversizedProtocol;

impl Protocol for OversizedProtocol {
    fn prepare(&mut self, _: &Arc<Snapshot>, payloads: &mut Vec<Payload>) {
        payloads.push(Payload::new(vec![b'x'; 12 << 20], "text/plain"));
    }
}
