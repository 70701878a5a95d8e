//! Tests that an OTLP receiver gets an end marker for every series, even if requests are lost.
//!
//! An *end marker* is a final data point without a value, which reports that its series has ended.

use serde_json::Value;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tachometer::push::{OtlpProtocol, Part, Protocol};
use tachometer::{
    Engine, ManualClock, OtlpEncoder, Pusher, Registry, Snapshot, SummarySettings, Target,
    Temporality,
};
use test_support::loopback::WAIT_TIMEOUT;
use test_support::push::fake::{FakeServer, send_text};
use test_support::random::Random;

/// A request, reduced to the names of its metrics. Each metric has one series.
struct Request {
    part: Part,
    live: BTreeSet<String>,
    ended: BTreeSet<String>,
}

impl Request {
    /// Updates `receiver`, the set of series that the receiver considers live.
    fn apply_to(&self, receiver: &mut BTreeSet<String>) {
        receiver.extend(self.live.iter().cloned());
        receiver.retain(|name| !self.ended.contains(name));
    }
}

/// Encodes a snapshot that fits in one request.
fn prepare(protocol: &mut OtlpProtocol, snapshot: Snapshot) -> Request {
    let part = Part { generation: snapshot.generation(), index: 0 };
    let mut payloads = Vec::new();
    protocol.prepare(&Arc::new(snapshot), &mut payloads);
    assert_eq!(payloads.len(), 1);
    let body: Value = serde_json::from_slice(&payloads[0].body).unwrap();
    let (mut live, mut ended) = (BTreeSet::new(), BTreeSet::new());
    for resource in body["resourceMetrics"].as_array().unwrap() {
        for metric in resource["scopeMetrics"][0]["metrics"].as_array().unwrap() {
            let Some(data) = metric.get("gauge").or(metric.get("summary")) else { continue };
            // Flag 1 is `NO_RECORDED_VALUE`, which identifies an end marker.
            let names = if data["dataPoints"][0]["flags"] == 1 { &mut ended } else { &mut live };
            assert!(names.insert(metric["name"].as_str().unwrap().to_owned()), "twice: {metric}");
        }
    }
    assert!(live.is_disjoint(&ended), "a live series is among {ended:?}");
    Request { part, live, ended }
}

fn engine(registry: &Registry) -> Engine {
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    Engine::builder().registry(registry).own_metrics(false).manual(&clock).start().unwrap()
}

#[test]
#[ignore = "slow"]
fn every_received_series_is_ended_despite_a_backlog_and_losses() {
    let registry = Registry::new();
    for name in ["up", "a", "b", "c", "d"] {
        registry.gauge(name, "A level.").unwrap().set(1.0);
    }
    let summary = registry.summary("e", "A summary.", SummarySettings::new()).unwrap();
    summary.record(1.0);
    let engine = engine(&registry);
    engine.refresh();

    for seed in 0..200 {
        let mut random = Random::new(seed);
        let temporality = if seed % 4 == 0 { Temporality::Delta } else { Temporality::Cumulative };
        let mut protocol = OtlpProtocol::new(OtlpEncoder::json().temporality(temporality));
        let mut queue = VecDeque::new();
        let mut receiver = BTreeSet::new();
        for remaining in (0..10).rev() {
            // A pusher may prepare the same snapshot twice, filtered to different series.
            let snapshot = if random.below(4) == 0 { engine.snapshot() } else { engine.refresh() };
            let initials: Vec<char> = ('a'..='e').filter(|_| random.below(3) == 0).collect();
            let snapshot =
                snapshot.filtered(|name, _| name == "up" || name.starts_with(&*initials));
            queue.push_back(prepare(&mut protocol, snapshot));

            let backlog = if protocol.waits() || remaining == 0 { 0 } else { random.below(5) };
            while queue.len() > backlog as usize {
                // A full queue drops the request that follows the one in flight.
                if queue.len() > 1 && random.below(4) == 0 {
                    protocol.lost(queue.remove(1).unwrap().part);
                    continue;
                }
                let request = queue.pop_front().unwrap();
                let is_acknowledged = random.below(2) == 0;
                // A request can arrive without being acknowledged.
                if is_acknowledged || random.below(3) == 0 {
                    request.apply_to(&mut receiver);
                }
                if is_acknowledged {
                    protocol.acknowledged(request.part, &[]);
                } else {
                    protocol.lost(request.part);
                }
            }
        }

        let only_up = || engine.refresh().filtered(|name, _| name == "up");
        let request = prepare(&mut protocol, only_up());
        request.apply_to(&mut receiver);
        protocol.acknowledged(request.part, &[]);
        assert_eq!(Vec::from_iter(receiver), ["up"], "seed {seed}");
        assert_eq!(prepare(&mut protocol, only_up()).ended, BTreeSet::new(), "seed {seed}");
    }
}

#[test]
fn the_number_of_resent_markers_is_limited() {
    let registry = Registry::new();
    for prefix in ["a", "b", "c"] {
        for index in 0..600 {
            registry.gauge(&format!("{prefix}{index}"), "A level.").unwrap().set(1.0);
        }
    }
    let engine = engine(&registry);
    let mut protocol = OtlpProtocol::new(OtlpEncoder::json());
    // Each step has the name prefix of the live series, and the expected number of markers. Every
    // request is lost. At first, at most 1,000 lost markers are resent. The empty prefix selects
    // all 1,800 series, which raises the limit to that number.
    let steps =
        [("a", 0), ("b", 600), ("c", 1_200), ("c", 1_000), ("", 0), ("c", 1_200), ("c", 1_200)];
    for (prefix, marker_count) in steps {
        let snapshot = engine.refresh().filtered(|name, _| name.starts_with(prefix));
        let request = prepare(&mut protocol, snapshot);
        assert_eq!(request.ended.len(), marker_count);
        protocol.lost(request.part);
    }
}

#[test]
fn markers_that_are_lost_during_the_final_flush_are_resent() {
    const MARKER: &str = "\"flags\":1";
    const HOUR: Duration = Duration::from_secs(3_600);
    let registry = Registry::new();
    registry.gauge("up", "A level.").unwrap().set(1.0);
    let scope = registry.scope([("id", "1")]).unwrap();
    scope.gauge("ended", "A level.").unwrap().set(1.0);
    let engine = engine(&registry);
    // The second request has the last value of the series, and the third has its marker. That one
    // fails, and is refused when the flush repeats it.
    let server = FakeServer::with_handler("127.0.0.1:0", |number, stream| {
        let status = [200, 200, 503, 400].get(number).unwrap_or(&200);
        send_text(stream, &format!("HTTP/1.1 {status} X\r\n\r\n"));
    });
    let target = Target::http_with(server.url(), OtlpProtocol::new(OtlpEncoder::json()));
    let target = target.every(Duration::from_millis(10)).retry(HOUR, HOUR);
    let builder = Pusher::builder(&engine).target("t", target).flush_within(WAIT_TIMEOUT);
    let pusher = builder.start().unwrap();
    engine.refresh();
    server.wait_for(1);
    scope.unregister();
    for request_count in [2, 3] {
        engine.refresh();
        server.wait_for(request_count);
    }
    let is_delivered = engine.shutdown(WAIT_TIMEOUT);
    let has_marker = Vec::from_iter(server.requests().iter().map(|r| r.body.contains(MARKER)));
    assert_eq!(has_marker, [false, false, true, true, false, true]);
    let flush = pusher.stop();
    assert!(!is_delivered && !flush.is_complete());
    assert_eq!((flush.targets[0].waiting, flush.targets[0].dropped), (0, 1));
}
