//! Scenarios for the series that a program records itself.

use super::Outcome::{SendFails, Sent, Skipped};
use super::Timeline;
use std::time::Duration;
use tachometer::{
    Buckets, Counter, FamilyOf, FloatCounter, FloatHistogram, Gauge, Histogram, MetricBuilder,
    Registry, StateSet, SummarySettings, Unit, UpDownCounter, labels,
};

/// How long a series must be idle to expire. It is also the length of the summaries' window.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// A set of metrics that have a series for each value of the label `key`.
pub(super) trait Metrics {
    fn register(scope: &Registry) -> Self;
    /// Makes updates that depend on `n`. Counters increase by a multiple of `n`.
    fn record(&mut self, key: &str, n: u64);
    fn remove(&mut self, key: &str);
}

fn register<M: Metrics>(timeline: &Timeline) -> (Registry, M) {
    let scope = timeline.registry.scope([("shard", "1")]).unwrap();
    let metrics = M::register(&scope);
    (scope, metrics)
}

/// Series start, expire, are removed and start again. Every snapshot is delivered.
pub(super) fn lifecycle<M: Metrics>(timeline: &mut Timeline) {
    let (scope, mut metrics) = register::<M>(timeline);
    timeline.step(Sent, "registered");
    metrics.record("a", 4);
    metrics.record("b", 8);
    timeline.step(Sent, "a records 4, b records 8");
    metrics.record("a", 1);
    timeline.step(Sent, "a records 1");
    for _ in 0..3 {
        timeline.clock.advance(IDLE_TIMEOUT);
        metrics.record("a", 2);
        timeline.step(Sent, "a records 2, b is idle for longer than its expiry");
    }
    metrics.record("b", 3);
    timeline.step(Sent, "b records 3");
    metrics.record("b", 5);
    metrics.remove("b");
    timeline.step(Sent, "b records 5 and is removed");
    timeline.step(Sent, "no change");
    metrics.record("a", 6);
    metrics.remove("a");
    metrics.record("a", 7);
    timeline.step(Sent, "a records 6, is removed, and records 7 as a new series");
    timeline.step(Sent, "no change");
    metrics.record("a", 9);
    scope.unregister();
    timeline.step(Sent, "a records 9, and the scope is unregistered");
    timeline.step(Sent, "no change");
    let (_scope, mut metrics) = register::<M>(timeline);
    metrics.record("a", 1);
    timeline.step(Sent, "registered again, a records 1");
}

/// Snapshots are skipped and sends fail, also while series end and restart.
pub(super) fn delivery<M: Metrics>(timeline: &mut Timeline) {
    let (_scope, mut metrics) = register::<M>(timeline);
    metrics.record("a", 4);
    metrics.record("b", 8);
    timeline.step(Sent, "a records 4, b records 8");
    metrics.record("a", 1);
    timeline.step(Skipped, "a records 1");
    metrics.record("a", 2);
    timeline.step(SendFails, "a records 2");
    metrics.record("a", 3);
    timeline.step(Sent, "a records 3");
    metrics.record("b", 5);
    metrics.remove("b");
    timeline.step(Skipped, "b records 5 and is removed");
    timeline.step(SendFails, "no change");
    timeline.step(Sent, "no change");
    metrics.record("a", 6);
    metrics.remove("a");
    timeline.step(Skipped, "a records 6 and is removed");
    metrics.record("a", 20);
    timeline.step(Sent, "a records 20 as a new series, which exceeds the old total");
    timeline.step(Sent, "no change");
}

labels! { enum Role("role") { Follower = "follower", Leader = "leader" } }

pub(super) struct Integers {
    requests: FamilyOf<Counter, [String; 1]>,
    in_flight: FamilyOf<UpDownCounter, [String; 1]>,
    level: FamilyOf<Gauge, [String; 1]>,
    latency: FamilyOf<Histogram, [String; 1]>,
    busy: Counter,
    role: StateSet<Role>,
}

impl Metrics for Integers {
    fn register(scope: &Registry) -> Self {
        let expiring = |name: &str, help: &str| -> MetricBuilder<'_> {
            scope.metric(name, help).expire_after(IDLE_TIMEOUT)
        };
        scope.info("build_info", "Build.", [("version", "1.2")]).unwrap();
        scope.metric("free_bytes", "Free.").unit(Unit::Bytes).gauge_from(|| 512.0).unwrap();
        let latency = expiring("latency_seconds", "Latency.").unit(Unit::Nanoseconds);
        let busy = scope.metric("busy_seconds_total", "Busy.").unit(Unit::Nanoseconds);
        Integers {
            requests: expiring("requests_total", "Requests.").keys(["key"]).family_of().unwrap(),
            in_flight: expiring("in_flight", "In flight.").keys(["key"]).family_of().unwrap(),
            level: expiring("level", "Level.").keys(["key"]).family_of().unwrap(),
            latency: latency.buckets(Buckets::Fixed(&[0.0045])).keys(["key"]).family_of().unwrap(),
            busy: busy.counter().unwrap(),
            role: scope.state_set("role", "Role.").unwrap(),
        }
    }

    fn record(&mut self, key: &str, n: u64) {
        self.requests.at([key]).add(n);
        // The scenarios use `n == 8` for the series that they let expire. An up-down counter
        // expires only at zero, so add zero in that case.
        self.in_flight.at([key]).add(if n == 8 { 0 } else { 3 - n as i64 });
        // Use `handle` instead of `at`, because a gauge expires only once it has had a handle.
        self.level.handle([key]).set(n as f64 / 4.0);
        let id = n as u8;
        self.latency.at([key]).record_with_exemplar(n * 1_000_000, [id; 16], [id; 8]);
        self.busy.add(n * 250_000_000);
        self.role.set(if n.is_multiple_of(2) { Role::Follower } else { Role::Leader });
    }

    fn remove(&mut self, key: &str) {
        assert!(self.requests.remove([key]) && self.in_flight.remove([key]));
        assert!(self.level.remove([key]) && self.latency.remove([key]));
    }
}

/// These float metrics are registered without an expiry, so their idle series remain.
pub(super) struct Floats {
    /// Always a whole number.
    orders: FloatCounter,
    /// Whole in the first interval, and fractional later.
    spent: FamilyOf<FloatCounter, Vec<String>>,
    wait: FamilyOf<FloatHistogram, Vec<String>>,
    /// Has a negative bound and negative values.
    score: FloatHistogram,
}

impl Metrics for Floats {
    fn register(scope: &Registry) -> Self {
        let wait = scope.metric("wait_seconds", "Wait.");
        Floats {
            orders: scope.metric("orders_total", "Orders.").float_counter().unwrap(),
            spent: scope
                .metric("spent_total", "Spent.")
                .keys(["key"])
                .family_of::<FloatCounter, Vec<String>>()
                .unwrap(),
            wait: wait
                .buckets(Buckets::computed(&[0.25, 1.0]))
                .keys(["key"])
                .family_of::<FloatHistogram, Vec<String>>()
                .unwrap(),
            score: scope.metric("score", "Score.").float_histogram(&[-1.0, 1.0]).unwrap(),
        }
    }

    fn record(&mut self, key: &str, n: u64) {
        let n = n as f64;
        self.orders.add(n);
        self.spent.at(&[key]).add(n / 4.0);
        self.wait.at(&[key]).record(n / 8.0);
        self.score.record(n - 4.5);
    }

    fn remove(&mut self, key: &str) {
        assert!(self.spent.remove(&[key]) && self.wait.remove(&[key]));
    }
}

/// One summary per key, each in its own scope. An idle summary remains, with an empty window.
pub(super) struct Summaries {
    parent: Registry,
    /// Each key, with its scope and its summary.
    all: Vec<(String, Registry, tachometer::Summary)>,
}

impl Metrics for Summaries {
    fn register(scope: &Registry) -> Self {
        Summaries { parent: scope.clone(), all: Vec::new() }
    }

    fn record(&mut self, key: &str, n: u64) {
        let Summaries { parent, all } = self;
        let index = all.iter().position(|(other, ..)| other == key).unwrap_or_else(|| {
            let scope = parent.scope([("key", key)]).unwrap();
            let settings = SummarySettings::new().quantiles(&[0.5, 1.0]).window(IDLE_TIMEOUT);
            let summary = scope.summary("pause_seconds", "Pause.", settings).unwrap();
            all.push((key.to_owned(), scope, summary));
            all.len() - 1
        });
        assert!(all[index].2.record(n as f64 / 8.0));
    }

    fn remove(&mut self, key: &str) {
        let index = self.all.iter().position(|(other, ..)| other == key).unwrap();
        self.all.remove(index).1.unregister();
    }
}
