//! Generated panels show the true number of events, or none.

use std::time::Duration;
use tachometer::catalogue::hotstuff2::ConsensusMetrics;
use tachometer::catalogue::raft::{ElectionResult, RaftMetrics};
use tachometer::generate::Dashboard;
use tachometer::query::{Answer, Labels, Query, Settings, Source};
use tachometer::{History, ManualClock, Registry};
use test_support::manual_engine_with_clock;
use test_support::prometheus::panels::queries;
use test_support::prometheus::server::Prometheus;
use test_support::promql::data::{START_MS, TestSeries};
use test_support::promql::memory::MemorySource;
use test_support::promql::remote::Connection;

const ELECTIONS: &str = "raft_elections_total";
/// The time of the queries. Their window of a minute has the last four of the samples.
const NOW_MS: i64 = START_MS + 600_000;

/// The samples of a counter, and the number of events in the window.
const CASES: [(&[u8], Option<f64>); 9] = [
    (&[7, 7, 7, 7, 7], Some(0.0)),
    (&[7, 7, 8, 9, 10], Some(3.0)),
    (&[7, 8, 8, 8, 8], Some(1.0)),
    (&[0, 1], Some(1.0)),
    (&[50, 51], Some(1.0)),
    // Resets, the first of them just before the window's first sample.
    (&[7, 1, 1, 2, 2], Some(2.0)),
    (&[7, 7, 8, 0, 1], Some(2.0)),
    (&[1, 1, 0, 1, 0], Some(1.0)),
    (&[7, 7, 20, 0, 9], None),
];

/// Returns `values` as samples that are 15 s apart, and end 5 s before [`NOW_MS`].
fn samples(values: &[u8]) -> Vec<(i64, f64)> {
    let first_ms = NOW_MS + 10_000 - 15_000 * values.len() as i64;
    (first_ms..).step_by(15_000).zip(values.iter().map(|value| f64::from(*value))).collect()
}

fn elections_query() -> String {
    let dashboard = Dashboard::of_bundle(&RaftMetrics::declaration()).to_json();
    queries(&dashboard, "1m").into_iter().find(|query| query.contains(ELECTIONS)).unwrap()
}

/// Returns the sum of the series of `query`, if it has any.
fn total(query: &str, source: &dyn Source, time_ms: i64) -> Option<f64> {
    let query = Query::parse(&format!("sum({query})")).unwrap();
    let answer = query.instant(source, time_ms, &Settings::default());
    let Ok(Answer::Vector(samples)) = answer else { panic!("{answer:?}") };
    samples.first()?.value.as_float()
}

#[test]
fn elections_are_not_extrapolated() {
    let query = elections_query();
    for (values, expected) in CASES {
        let source = MemorySource::default().with(&[("__name__", ELECTIONS)], &samples(values));
        assert_eq!(total(&query, &source, NOW_MS), expected, "{values:?}");
    }
}

#[test]
fn the_quantity_of_an_alert_is_plotted_as_the_rule_evaluates_it() {
    let bundle = ConsensusMetrics::declaration();
    for panel in Dashboard::of_bundle(&bundle).panels() {
        for (target, threshold) in panel.targets.iter().zip(&panel.thresholds) {
            let alert = bundle.alerts().find(|alert| alert.name == threshold.alert).unwrap();
            assert_eq!(target.expression("1m"), alert.expression());
        }
    }
}

#[test]
fn alerts_on_rare_events_report_their_true_number() {
    let alerts = [
        ("HotStuffLivenessTimeouts", "hotstuff_liveness_timeouts_total"),
        ("HotStuffSafetyViolation", "hotstuff_safety_violations_total"),
        ("HotStuffByzantineBehavior", "hotstuff_byzantine_behaviors_total"),
        ("HotStuffStorageErrors", "hotstuff_storage_errors_total"),
        ("ProjectionErrors", "allsource_projection_errors_total"),
        ("ReplaysFailed", "allsource_replays_failed_total"),
    ];
    let bundles = tachometer::catalogue::declarations();
    for (name, counter) in alerts {
        let series = bundles.iter().flat_map(|bundle| bundle.series());
        let alert = series.flat_map(|series| series.alerts()).find(|alert| alert.name == name);
        let expression = alert.unwrap().expression();
        // `increase` misses events before the first sample of the window, and adds to the others.
        for values in [[7, 7, 7, 7, 7, 27], [7, 27, 27, 27, 27, 27]] {
            let times = (NOW_MS - 310_000..).step_by(60_000);
            let samples = Vec::from_iter(times.zip(values.map(f64::from)));
            let source = MemorySource::default().with(&[("__name__", counter)], &samples);
            assert_eq!(total(expression, &source, NOW_MS), Some(20.0), "{name}: {values:?}");
        }
    }
}

#[test]
#[ignore = "needs Prometheus"]
fn prometheus_does_not_extrapolate_elections() {
    let prometheus = Prometheus::with_arguments(None, &["--web.enable-remote-write-receiver"]);
    let series = Vec::from_iter(CASES.iter().enumerate().map(|(index, (values, _))| TestSeries {
        labels: Labels::new([("__name__", ELECTIONS), ("instance", &index.to_string())]),
        floats: samples(values),
        natives: Vec::new(),
    }));
    let mut connection = Connection::new(prometheus.address());
    connection.write(&series);
    let parameters = [("query", elections_query()), ("time", (NOW_MS / 1_000).to_string())];
    let data = connection.query("/api/v1/query", &parameters).unwrap();
    let mut counts = [None; CASES.len()];
    for series in data["result"].as_array().unwrap() {
        let index: usize = series["metric"]["instance"].as_str().unwrap().parse().unwrap();
        counts[index] = series["value"][1].as_str().unwrap().parse::<f64>().ok();
    }
    assert_eq!(counts, CASES.map(|(_, expected)| expected));
}

#[test]
fn events_before_the_first_sample_of_a_process_are_counted() {
    let bundle = RaftMetrics::declaration();
    let recorded = |series: &&tachometer::declare::Series| {
        series.full_name() == "raft:leader_changes:increase5m"
    };
    let changes = bundle.series().iter().find(recorded).unwrap().expression().unwrap();
    for count in [1_u32, 3] {
        let (registry, mut now_ms) = (Registry::new(), 1_700_000_000_000);
        let clock = ManualClock::at(Duration::from_millis(now_ms));
        let engine = manual_engine_with_clock(&registry, &clock);
        let history = History::builder().start(&engine).unwrap();
        let raft = RaftMetrics::register(&registry).unwrap();
        raft.elections.at(ElectionResult::Won).add(count);
        raft.leader_changes.add(count);
        for _ in 0..10 {
            clock.advance(Duration::from_secs(1));
            now_ms += 1_000;
            engine.refresh();
            for query in [changes, &elections_query()] {
                let total = total(query, &history, now_ms as i64 + 980);
                assert_eq!(total, Some(f64::from(count)), "{query} at {now_ms}");
            }
        }
    }
}
