//! Checks what the queries of panels return for known states of a cluster.

use std::time::Duration;
use tachometer::catalogue::declarations;
use tachometer::catalogue::raft::RaftMetrics;
use tachometer::declare::{Bundle, Series};
use tachometer::query::{Answer, Query, Settings};
use tachometer::{History, ManualClock, Registry};
use tachometer_catalogue::charts::with_exact_counts;
use test_support::manual_engine_with_clock;

const NOW: Duration = Duration::from_secs(1_700_000_000);

/// Returns the replica and the value of each line of the panel with `title`, at [`NOW`].
fn lines(registry: &Registry, title: &str) -> Vec<(String, f64)> {
    let engine = manual_engine_with_clock(registry, &ManualClock::at(NOW));
    let history = History::builder().start(&engine).unwrap();
    engine.refresh();
    let bundles = declarations();
    let mut panels = bundles.iter().flat_map(Bundle::series).flat_map(Series::panels);
    let panel = panels.find(|panel| panel.title == title).unwrap();
    let mut lines = Vec::new();
    for target in &panel.targets {
        let query = Query::parse(&target.expression("1m")).unwrap();
        let answer = query.instant(&history, NOW.as_millis() as i64, &Settings::default());
        let Ok(Answer::Vector(samples)) = answer else { panic!("{answer:?}") };
        for sample in samples {
            let replica = sample.labels.get("replica").unwrap().to_owned();
            lines.push((replica, sample.value.as_float().unwrap()));
        }
    }
    lines.sort_by(|a, b| a.0.cmp(&b.0));
    lines
}

fn register(registry: &Registry, replica: &'static str) -> RaftMetrics {
    RaftMetrics::register(&registry.scope([("replica", replica)]).unwrap()).unwrap()
}

#[test]
fn only_leaders_have_entries_that_a_quorum_has_not_acknowledged() {
    let registry = Registry::new();
    let mut nodes = Vec::new();
    for (replica, in_sync, acknowledged) in
        [("follower", 0.0, 0.0), ("leader", 3.0, 97.0), ("unanswered leader", 1.0, 0.0)]
    {
        let raft = register(&registry, replica);
        raft.last_log_index.set(100.0);
        raft.isr_size.set(in_sync);
        raft.last_quorum_acked_index.set(acknowledged);
        nodes.push(raft);
    }
    let expected = [("leader".to_owned(), 3.0), ("unanswered leader".to_owned(), 100.0)];
    assert_eq!(lines(&registry, "Logged, not acknowledged by a quorum"), expected);
}

#[test]
fn the_time_since_a_response_is_a_duration_on_leaders_only() {
    let registry = Registry::new();
    let (leader, follower) = (register(&registry, "leader"), register(&registry, "follower"));
    leader.follower_last_heartbeat.at(["2"]).set(NOW.as_secs_f64() - 3.0);
    follower.follower_last_heartbeat.at(["1"]).set(0.0);
    assert_eq!(lines(&registry, "Time since the last response"), [("leader".to_owned(), 3.0)]);
}

#[test]
fn only_the_increase_of_a_plain_selector_is_replaced() {
    for kept in ["increase((a + b)[1m:])", "my_increase(a[1m])", "increase(a[1m] offset 1m)"] {
        assert_eq!(with_exact_counts(kept), kept);
    }
    let exact = with_exact_counts(r#"sum(increase(a{b=~"[cd]"}[$window])) + increase(e[5m])"#);
    assert!(exact.starts_with(r#"sum(((a{b=~"[cd]"} - (a{b=~"[cd]"} offset $window)"#), "{exact}");
    assert!(exact.contains(") + ((e - (e offset 5m)"), "{exact}");
}
