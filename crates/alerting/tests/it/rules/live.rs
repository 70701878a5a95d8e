//! Runs a real Prometheus that scrapes an endpoint and evaluates a rule file. This crate then
//! evaluates the same file, with Prometheus's samples and evaluation times, and must produce the
//! same alert states.
//!
//! Expressions have an offset of two seconds, so that Prometheus has stored the samples by the time
//! it evaluates, even on a loaded machine.

use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tachometer::query::{Labels, STALE, Sample, is_stale};
use tachometer::rules::{RuleFile, RuleSettings, Rules};
use tachometer::{Encoder, Registry, Sink, Snapshot};
use test_support::loopback::wait;
use test_support::manual_engine;
use test_support::prometheus::scrape_target::ScrapeTarget;
use test_support::prometheus::server::Prometheus;
use test_support::promql::memory::{MemorySeries, MemorySource};
use test_support::servers::percent_encoded;

const RULES: &str = r#"
groups:
- name: live
  interval: 200ms
  rules:
  - {record: evaluation, expr: time()}
  - {record: 'level:max', expr: max(level offset 2s), labels: {of: level}}
  - alert: AtOnce
    expr: level offset 2s > 5
  - alert: Held
    expr: level offset 2s > 5
    for: 1s
  - alert: Kept
    expr: level offset 2s > 5
    for: 200ms
    keep_firing_for: 1s
  - alert: Sized
    expr: level offset 2s > 5
    for: 600ms
    labels: {size: '{{ if gt $value 8.0 }}large{{ else }}small{{ end }}'}
  - alert: Absent
    expr: absent(level{peer="b"} offset 2s)
    for: 400ms
  - alert: OfAlerts
    expr: count(ALERTS{alertname="Held", alertstate="firing"}) > 0
    for: 400ms
"#;

/// The values of peers `a` and `b` in successive scrapes. `_` omits the series.
const PEER_A_VALUES: &str =
    "1 1 1 6 6 6 6 6 6 6 6 1 6 1 1 6 9 6 9 9 9 9 9 9 6 6 6 6 6 6 1 1 1 1 1 1 1 1 7 7";
const PEER_B_VALUES: &str =
    "1 1 1 1 _ 1 _ _ _ _ _ _ 8 8 8 8 8 8 8 _ _ 8 8 8 8 8 8 8 8 _ _ _ _ _ _ _ 1 1 1 1";

/// An encoder that returns the next scripted values on each scrape. The field counts the scrapes.
#[derive(Debug)]
struct Script(usize);

impl Encoder for Script {
    fn content_type(&self) -> &str {
        "text/plain; version=0.0.4"
    }

    fn encode_into(&mut self, _: &Snapshot, sink: &mut Sink<'_>) -> std::io::Result<()> {
        for (peer, values) in [("a", PEER_A_VALUES), ("b", PEER_B_VALUES)] {
            let values: Vec<_> = values.split(' ').collect();
            let value = values[self.0.min(values.len() - 1)];
            if value != "_" {
                let line = format!("level{{peer=\"{peer}\"}} {value}\n");
                sink.buffer.extend_from_slice(line.as_bytes());
            }
        }
        self.0 += 1;
        Ok(())
    }
}

/// All samples of a selector by label set, with times in milliseconds.
fn samples(prometheus: &Prometheus, selector: &str) -> BTreeMap<Labels, Vec<(i64, f64)>> {
    let path = format!("/api/v1/query?query={}", percent_encoded(&format!("{selector}[5m]")));
    let (status, body) =
        test_support::servers::http_request(prometheus.address(), "GET", &path, "", b"").unwrap();
    assert_eq!(status, 200, "{body}");
    let response: Value = serde_json::from_str(&body).unwrap();
    let series = response["data"]["result"].as_array().unwrap().iter().map(|series| {
        let labels = series["metric"].as_object().unwrap().iter();
        let labels = Labels::new(labels.map(|(name, value)| (name, value.as_str().unwrap())));
        let values = series["values"].as_array().unwrap().iter().map(|pair| {
            let time = (pair[0].as_f64().unwrap() * 1_000.0).round() as i64;
            (time, pair[1].as_str().unwrap().parse().unwrap())
        });
        (labels, values.collect())
    });
    series.collect()
}

/// The scraped series with their staleness markers. The API omits the markers, so this function
/// adds one at the first scrape that lacks a series. `up` provides the times of all scrapes.
fn scraped_series(prometheus: &Prometheus) -> MemorySource {
    let up = samples(prometheus, "up");
    let scrapes: Vec<i64> = up.values().flatten().map(|(time, _)| *time).collect();
    let mut memory = MemorySource::default();
    for (labels, values) in samples(prometheus, "level") {
        let values: BTreeMap<i64, f64> = values.into_iter().collect();
        let (mut floats, mut was_present) = (Vec::new(), false);
        for time in &scrapes {
            match values.get(time) {
                Some(value) => floats.push((*time, *value)),
                None if was_present => floats.push((*time, STALE)),
                None => {}
            }
            was_present = values.contains_key(time);
        }
        memory.0.push(Arc::new(MemorySeries { labels, floats, histograms: Vec::new() }));
    }
    memory
}

/// Samples as their time, labels and value bits.
type SampleSet = BTreeSet<(i64, Labels, u64)>;

#[test]
#[ignore = "needs Prometheus"]
fn a_running_prometheus_sees_the_same_transitions_at_the_same_times() {
    let engine = manual_engine(&Registry::new());
    let scrape_target = ScrapeTarget::start(Script(0), move || engine.refresh());
    let prometheus = Prometheus::with_rules(scrape_target.address, "", RULES);
    // Wait for the 40 scripted scrapes, and for 10 more so that the last alerts have time to fire.
    let scrape_count = "count_over_time(level{peer=\"a\"}[5m] offset 2s)";
    wait(|| match prometheus.query(scrape_count) {
        Some(count) if count >= 50.0 => Ok(()),
        seen => Err(format!("{scrape_count} is {seen:?}")),
    });
    // Fetch the evaluation times first, so that the samples fetched afterwards cover all of these
    // evaluations.
    let names = ["ALERTS", "ALERTS_FOR_STATE", "level:max"];
    let evaluations = samples(&prometheus, "evaluation");
    let mut times: Vec<i64> = evaluations.into_values().flatten().map(|(time, _)| time).collect();
    // The last evaluation may still be in progress.
    times.pop();
    let theirs: Vec<_> = names.iter().map(|name| samples(&prometheus, name)).collect();
    let memory = scraped_series(&prometheus);
    // During its first two evaluations, Prometheus restores earlier alert state and records no
    // alerts.
    let (first, end) = (times[2], times[times.len() - 1]);
    let theirs: SampleSet = theirs
        .into_iter()
        .flatten()
        .flat_map(|(labels, values)| {
            values.into_iter().map(move |(time, value)| (time, labels.clone(), value.to_bits()))
        })
        .filter(|(time, ..)| (first..=end).contains(time))
        .collect();

    let file = RuleFile::parse("rules.yml", RULES).unwrap();
    let mut rules = Rules::new([file], RuleSettings::default());
    let (mut ours, mut transitions) = (SampleSet::new(), 0);
    for time in times {
        let evaluation = rules.evaluate(time, &memory);
        assert_eq!((evaluation.groups, evaluation.failures), (1, 0));
        transitions += evaluation.transitions.len();
        for (labels, at, sample) in evaluation.recorded {
            let Sample::Float(value) = sample else { panic!("a histogram") };
            let is_compared = at >= first && names.contains(&labels.metric().unwrap());
            if is_compared && !is_stale(value) {
                ours.insert((at, labels, value.to_bits()));
            }
        }
    }
    let difference = |a: &SampleSet, b: &SampleSet| -> Vec<_> {
        a.difference(b)
            .take(10)
            .map(|(at, labels, bits)| (at - first, labels.clone(), f64::from_bits(*bits)))
            .collect()
    };
    let (only_ours, only_theirs) = (difference(&ours, &theirs), difference(&theirs, &ours));
    assert!(
        ours == theirs,
        "at milliseconds since the first evaluation, only here: {only_ours:#?}\nonly there: {only_theirs:#?}"
    );
    // Every alert must have fired, or the comparison would prove nothing.
    let fired: BTreeSet<_> = ours
        .iter()
        .filter(|(_, labels, _)| labels.get("alertstate") == Some("firing"))
        .filter_map(|(_, labels, _)| labels.get("alertname"))
        .collect();
    assert_eq!(fired.len(), 6, "{fired:?}");
    assert!(transitions >= 30, "{transitions}");
}
