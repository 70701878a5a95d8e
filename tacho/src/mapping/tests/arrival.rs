//! Checks a death whose failed scrape arrives during an evaluation, so that only some reads see it.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use tachometer::rules::AlertState;
use tachometer::{catalogue, generate};
use tachometer_alerting::built_in::{Scraper, roster_rules};

use super::*;

const MINUTE_MS: i64 = 60_000;

/// A metric's name, an optional label, and the value.
type Metric = (&'static str, Option<(&'static str, &'static str)>, f64);

/// The metrics of a voter that shares groups with one peer and serves a route.
const VOTER: [Metric; 8] = [
    ("up", None, 1.0),
    ("raft_commit_index", None, 1.0),
    ("raft_member", None, 1.0),
    ("raft_groups_expected", Some(("member", "1")), 5.0),
    ("raft_groups_served", Some(("member", "1")), 5.0),
    ("raft_groups_served", Some(("member", "2")), 5.0),
    ("raft_groups_fewest_voters", None, 2.0),
    ("http_route_outcomes_total", None, 1.0),
];

/// A node that is scraped every 5 s. The scrape after a minute fails, and has arrived for the `metrics`
/// whose bit is set in `arrived`.
fn node(metrics: &[Metric], arrived: u32) -> MemorySource {
    let mut source = MemorySource::default();
    for (index, &(name, label, value)) in metrics.iter().enumerate() {
        let mut labels = vec![("__name__", name), ("job", "raft"), ("instance", "a")];
        labels.extend(label);
        let mut samples = Vec::from_iter((0..12).map(|scrape| (START_MS + 5_000 * scrape, value)));
        if arrived & (1 << index) != 0 {
            samples.push((START_MS + MINUTE_MS, if name == "up" { 0.0 } else { STALE }));
        }
        source = source.with(&labels, &samples);
    }
    source
}

/// Shows a live node to the first `live_reads` reads, and a dead one to the others.
struct Dying {
    live_reads: usize,
    reads: AtomicUsize,
}

impl Source for Dying {
    fn select(
        &self,
        matchers: &[Matcher],
        from_ms: i64,
        to_ms: i64,
    ) -> Result<Vec<Arc<dyn Series>>, QueryError> {
        let is_live = self.reads.fetch_add(1, Relaxed) < self.live_reads;
        node(&VOTER, if is_live { 0 } else { u32::MAX }).select(matchers, from_ms, to_ms)
    }
}

/// Lets the node die before each read of `file` in turn. The evaluation before that has seen the
/// metrics `first`. Two minutes later, `memory` must have one result, and the `alerts` must fire.
fn assert_remembered(file: &RuleFile, first: &[Metric], memory: &str, alerts: &[&str]) {
    let dead = node(&VOTER, u32::MAX);
    for live_reads in 0..usize::MAX {
        let mut rules = Rules::new([file.clone()], RuleSettings::default());
        let dying = Dying { live_reads, reads: AtomicUsize::new(0) };
        rules.evaluate(START_MS, &node(first, 0));
        rules.evaluate(START_MS + MINUTE_MS, &dying);
        for minute in [2, 3] {
            rules.evaluate(START_MS + minute * MINUTE_MS, &dead);
        }
        let remembered = evaluate(&rules.source(&dead), memory, 180);
        assert_eq!(remembered.len(), 1, "after {live_reads} reads");
        let firing = rules.alerts().filter(|(.., alert)| alert.state == AlertState::Firing);
        let names = Vec::from_iter(firing.map(|(_, name, _)| name));
        for alert in alerts {
            assert!(names.contains(alert), "only {names:?} after {live_reads} reads");
        }
        if dying.reads.load(Relaxed) <= live_reads {
            break;
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_node_that_dies_between_any_two_reads_is_not_taken_for_removed() {
    let file = roster_rules(Scraper::Prometheus, Duration::ZERO);
    assert_remembered(
        &file,
        &VOTER,
        "raft:node_known:voter == 1",
        &["RaftNodeDown", "RaftClusterDown"],
    );
}

#[test]
#[ignore = "slow"]
fn a_node_that_dies_just_after_its_relabelling_is_remembered_once() {
    let file = roster_rules(Scraper::Prometheus, Duration::ZERO);
    let label = Some(("cluster", "old"));
    let first = [("up", label, 1.0), ("raft_commit_index", label, 1.0)];
    let memory = "raft:node_known:timestamp_seconds > 0";
    assert_remembered(&file, &first, memory, &["RaftNodeDown", "RaftClusterDown"]);
}

#[test]
#[ignore = "slow"]
fn the_counts_remember_the_peers_of_such_a_node() {
    let files = generate::rules(&catalogue::declarations()).unwrap();
    let file = files.iter().find(|file| file.name() == "raft_group_counts.yml").unwrap();
    let memory = "raft:groups_peers_gone:count == 2 and raft:groups_fewest_voters:last == 2";
    assert_remembered(file, &VOTER, memory, &[]);
}

#[test]
fn the_service_of_such_a_node_stays_unheard() {
    let mut bundles = catalogue::declarations();
    bundles.retain(|bundle| bundle.id() == "http");
    let file = crate::unheard::rules(&bundles, Duration::from_secs(20)).unwrap();
    assert_remembered(&file, &VOTER, "service:unheard:timestamp_seconds > 0", &[]);
}

#[test]
#[ignore = "slow"]
fn a_failed_scrape_that_arrives_in_parts_removes_nothing() {
    let files = generate::rules(&catalogue::declarations()).unwrap();
    let counts = files.iter().find(|file| file.name() == "raft_group_counts.yml").unwrap();
    let files = [roster_rules(Scraper::Prometheus, Duration::ZERO), counts.clone()];
    let series = [
        ("up", None, 1.0),
        ("raft_commit_index", Some(("group", "x")), 1.0),
        ("raft_commit_index", Some(("group", "y")), 1.0),
        ("raft_groups_expected", Some(("member", "1")), 1.0),
        ("raft_groups_served", Some(("member", "1")), 1.0),
        ("raft_groups_served", Some(("member", "2")), 1.0),
        ("raft_groups_fewest_voters", None, 1.0),
    ];
    let dead = node(&series, u32::MAX);
    for arrived in 0..1 << series.len() {
        let mut rules = Rules::new(files.clone(), RuleSettings::default());
        rules.evaluate(START_MS, &dead);
        rules.evaluate(START_MS + MINUTE_MS, &node(&series, arrived));
        rules.evaluate(START_MS + 2 * MINUTE_MS, &dead);
        for memory in [
            "count(raft:node_known:timestamp_seconds > 0) == 2",
            "raft:groups_peers_gone:count == 2",
            "raft:groups_fewest_voters:last == 1",
        ] {
            let remembered = evaluate(&rules.source(&dead), memory, 120);
            assert_eq!(remembered.len(), 1, "{memory} with the parts {arrived:07b}");
        }
    }
}
