//! The fleet's Grafana dashboard.

use tachometer::catalogue::raft::RaftMetrics;
use tachometer::generate;
use tachometer::query::{Answer, Query, Settings};
use test_support::promql::memory::MemorySource;

#[test]
fn the_commits_of_each_group_are_shown_and_named_under_any_labels() {
    let dashboard = generate::grafana(&[RaftMetrics::declaration()]).pop().unwrap().to_json();
    let mut panels = dashboard["panels"].as_array().unwrap().iter();
    let panel = panels.find(|panel| panel["title"] == "Raft: commits by instance").unwrap();
    let target = &panel["targets"][0];
    let expression = target["expr"].as_str().unwrap().replace("$__rate_interval", "1m");
    let expression = expression.replace("$instance", ".*").replace("$group", ".*");

    let mut source = MemorySource(Vec::new());
    for (topic, replica, per_second) in [("a", "1", 1.0), ("a", "2", 1.0), ("b", "1", 2.0)] {
        let labels = [
            ("__name__", "raft_entries_committed_total"),
            ("instance", "n1"),
            ("partition", "0"),
            ("replica", replica),
            ("topic", topic),
        ];
        let samples = [0, 30, 60, 90].map(|second| (second * 1_000, second as f64 * per_second));
        source = source.with(&labels, &samples);
    }
    let answer = Query::parse(&expression).unwrap().instant(&source, 90_000, &Settings::default());
    let Ok(Answer::Vector(samples)) = answer else { panic!("{answer:?}") };
    let shown = samples.iter().map(|it| (it.labels.get("topic"), it.value.as_float()));
    assert_eq!(Vec::from_iter(shown), [(Some("a"), Some(1.0)), (Some("b"), Some(2.0))]);
    // With this legend, Grafana shows all labels.
    assert_eq!(target["legendFormat"], "__auto");
}
