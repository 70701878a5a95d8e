//! Three nodes each export their own worst Raft groups, and the shipped rules read all of them.

use super::Process;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tachometer::catalogue::raft::{RaftConditionMetrics, RaftMetrics};
use tachometer::rules::{AlertState, RuleFile, RuleSettings, Rules};
use tachometer::{Worst, catalogue};
use test_support::promql::memory::MemorySource;
use test_support::text_format::read_sample;

const GROUPS: u8 = 10;
const SECONDS: i64 = 15;

/// Returns the groups of each alert while node 3 is cut off, and the group `leaderless` has no leader.
fn alerts(leaderless: Option<u8>) -> BTreeMap<String, BTreeSet<String>> {
    let mut source = MemorySource(Vec::new());
    for id in 1..=3 {
        let process = Process::start_at(Worst::new("group", 2), Duration::ZERO);
        for group in 0..GROUPS {
            let raft = RaftMetrics::register(&process.group(group)).unwrap();
            let condition = RaftConditionMetrics::register(&process.group(group)).unwrap();
            // Each node selects other groups.
            raft.commit_latency.record(if group / 2 == id { 9_000 } else { 1_000 });
            raft.running.set(1.0);
            condition.member.set(1.0);
            if id == 3 || leaderless == Some(group) {
                raft.current_leader.set(-1.0);
                condition.quorum_absent.set(9.0);
            } else if id == 1 + group % 2 {
                condition.serving.set(1.0);
                condition.follower_silence.at(["3"]).set(9.0);
            }
        }
        for (series, value) in process.scrape_after(1) {
            let sample = read_sample(&format!("{series} 0")).unwrap();
            let instance = format!("n{id}");
            let mut labels = vec![("__name__", &*sample.name), ("instance", &*instance)];
            labels.extend(sample.labels.iter().map(|(name, value)| (&**name, &**value)));
            source =
                source.with(&labels, &Vec::from_iter((0..SECONDS).map(|at| (at * 1_000, value))));
        }
    }
    let file = RuleFile::of_bundles("raft.yml", &catalogue::declarations()[..3]).unwrap();
    let mut rules = Rules::new([file], RuleSettings::default());
    for second in 0..SECONDS {
        assert_eq!(rules.evaluate(second * 1_000, &source).failures, 0);
    }
    let mut alerts = BTreeMap::<_, BTreeSet<_>>::new();
    for (_, name, alert) in rules.alerts().filter(|it| it.2.state == AlertState::Firing) {
        let group = alert.labels.get("group").unwrap();
        alerts.entry(name.to_owned()).or_default().insert(group.to_owned());
    }
    alerts
}

#[test]
#[ignore = "slow"]
fn a_node_that_is_cut_off_only_warns_while_its_groups_are_served() {
    let all = (0..GROUPS).map(|group| group.to_string()).collect();
    assert_eq!(alerts(None), [("RaftNodeIsolated".to_owned(), all)].into());
}

#[test]
fn an_outage_of_a_group_that_no_node_selects_pages_with_its_name() {
    let alerts = alerts(Some(9));
    assert_eq!(Vec::from_iter(alerts.keys()), ["RaftNoQuorum", "RaftNodeIsolated"]);
    assert_eq!(Vec::from_iter(&alerts["RaftNoQuorum"]), ["9"]);
}
