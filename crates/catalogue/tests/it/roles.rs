//! Checks that the catalogue declares every built-in alert once, with its role.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::Duration;
use tachometer::query::{MatchOp, Matcher};
use tachometer::rules::RuleFile;
use tachometer::rules::recipes::{AlertConfig, Span};
use tachometer_alerting::built_in::{Scraper, roster_rules};
use tachometer_catalogue::declarations;
use tachometer_catalogue::meaning::{self, CLUSTER_ALERTS, Role, Topic};
use tachometer_catalogue::unbundled::{monitoring, unheard};

/// Returns the names of the alerts of the generated files, a monitor, a fleet and `tacho open`.
fn emitted() -> BTreeSet<String> {
    let mut bundles = declarations();
    bundles.extend(unheard::rules(&declarations()));
    let mut every_threshold = AlertConfig::default();
    every_threshold.max_block_time = Some(Span::from_secs(1));
    every_threshold.view_change_rate = Some(1.0);
    every_threshold.min_throughput = Some(1.0);
    every_threshold.peer_disconnect_rate = Some(1.0);
    every_threshold.message_loss_rate = Some(0.5);
    every_threshold.network_latency = Some(Span::from_secs(1));
    every_threshold.cpu = Some(0.5);
    every_threshold.memory = Some(0.5);
    every_threshold.disk = Some(0.5);
    every_threshold.byzantine_rate = Some(1.0);
    every_threshold.safety_violations = Some(1);
    every_threshold.liveness_timeouts = Some(1);
    every_threshold.stale_data = Some(Span::from_secs(10));
    let files = [
        RuleFile::of_bundles("all.yml", &bundles).unwrap(),
        every_threshold.rules().unwrap(),
        roster_rules(Scraper::Prometheus, Duration::ZERO),
        roster_rules(Scraper::Fleet, Duration::ZERO),
    ];
    let rules = files.iter().flat_map(RuleFile::groups).flat_map(|group| group.rules());
    let mut names =
        BTreeSet::from_iter(rules.filter(|it| it.is_alert()).map(|it| it.name().to_owned()));
    let others = [monitoring::history_too_small(), monitoring::data_ended(Duration::ZERO)];
    names.extend(others.iter().chain(&monitoring::of_backend()).map(|it| it.name.to_owned()));
    names
}

#[test]
fn every_alert_has_one_role_and_every_role_has_an_alert() {
    let mut with_role = Vec::from_iter(meaning::all().map(|it| it.name.to_owned()));
    with_role.sort();
    assert_eq!(with_role, Vec::from_iter(emitted()));
}

/// An alert that was written elsewhere would escape [`emitted`].
#[test]
fn no_other_crate_writes_an_alert() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut paths = vec![root.join("src"), root.join("tacho/src")];
    for entry in fs::read_dir(root.join("crates")).unwrap() {
        paths.push(entry.unwrap().path().join("src"));
    }
    let exempt = ["catalogue/src", "tests", "tests.rs"];
    while let Some(path) = paths.pop() {
        if exempt.iter().any(|end| path.ends_with(end)) {
            continue;
        }
        if path.is_dir() {
            paths.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
        } else if path.extension().is_some_and(|it| it == "rs" || it == "yml") {
            let text = fs::read_to_string(&path).unwrap();
            let code = text.split("\nmod tests {").next().unwrap();
            for line in code.lines().filter(|line| !line.trim_start().starts_with("//")) {
                let forms = ["- alert: ", "{alert: ", r#""alert": ""#, "Alert::when"];
                let is_alert = forms.iter().any(|form| line.contains(form));
                assert!(!is_alert, "{}: declare this in the catalogue: {line}", path.display());
            }
        }
    }
}

#[test]
fn the_pattern_for_the_alerts_of_a_cluster_agrees_with_their_roles() {
    let pattern = Matcher::new("alertname", MatchOp::Regex, CLUSTER_ALERTS).unwrap();
    for alert in meaning::all() {
        assert_eq!(
            pattern.matches_value(alert.name),
            alert.role != Role::Separate,
            "{}",
            alert.name
        );
    }
}

#[test]
fn the_name_of_an_operators_alert_gives_it_a_topic_but_no_role() {
    assert_eq!(meaning::topic("RaftQueueLong"), Some(Topic::Replica));
    assert_eq!(meaning::role("RaftQueueLong"), None);
    assert_eq!(meaning::topic("QueueLong"), None);
    for name in ["RaftNoLeader", "RaftLeaderIsolated", "RaftNodeIsolated", "ShardNoLeader"] {
        assert!(meaning::is_about_isolation(name), "{name}");
    }
    assert!(!meaning::is_about_isolation("RaftNoQuorum"));
}
