//! The same seeded faults with full series and with `Groups` must give the same pages and causes.
//!
//! With `--include-ignored`, `GROUPS_SEEDS=0..34` runs each fault with and without stale leaders.
//! `TACHOMETER_STRESS_SECONDS` extends the time limit.

mod canary;
mod cluster;
mod counts;
mod fault;
mod followers;
mod gaps;
mod group;
mod learners;
mod logs;
mod loss;
mod routine;
mod run;
mod survivor;
mod unavailable;

use fault::GroupFault::{self, Failing, Late, Leaderless, Stuck};
use fault::NodeFault::{self, CutOff, Dead, Deaf, HungDisk, Mute, OneWayLink, SlowDisk, ThreeDead};
use run::{Plan, Report, culprit, run};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use tachometer_diagnosis::Survey;
use test_support::run_isolated;

/// The seconds by which a page may come later.
const DELAY: u64 = 10;

/// The seeds take these in turn. Their number is odd, and odd seeds have stale leaders.
const FAULTS: [(Option<NodeFault>, Option<GroupFault>); 17] = [
    (Some(OneWayLink), None),
    (Some(Mute), None),
    (Some(CutOff), Some(Leaderless)),
    (Some(Dead), None),
    (Some(ThreeDead), None),
    (Some(CutOff), None),
    (Some(Deaf), None),
    (Some(SlowDisk), None),
    (Some(HungDisk), None),
    (None, Some(Stuck)),
    (None, Some(Failing)),
    (None, Some(Late)),
    (None, Some(Leaderless)),
    (Some(SlowDisk), Some(Stuck)),
    (Some(Dead), Some(Failing)),
    (Some(HungDisk), Some(Late)),
    (Some(Mute), Some(Stuck)),
];

fn seeds() -> Range<u64> {
    let Ok(text) = std::env::var("GROUPS_SEEDS") else { return 0..3 };
    let (first, end) = text.split_once("..").expect("GROUPS_SEEDS is a range, such as 0..10");
    first.parse().unwrap()..end.parse().unwrap()
}

/// Returns when each alert first paged for `group`, or for any. Groups without series can only be counted.
fn first_pages<'a>(report: &'a Report, group: Option<&str>) -> BTreeMap<&'a str, u64> {
    let mut first = BTreeMap::new();
    for ((alert, own), &second) in &report.pages {
        let alert = if alert == "RaftGroupsDown" { "RaftClusterDown" } else { alert };
        if alert != "RaftGroupsUnserved" && group.is_none_or(|group| group == own) {
            let earliest = first.entry(alert).or_insert(second);
            *earliest = second.min(*earliest);
        }
    }
    first
}

/// The two known differences. Each is a further page about what already has one of the `actual` pages.
fn may_be_missing(alert: &str, actual: &BTreeMap<&str, u64>) -> bool {
    match alert {
        // It needs a minute of series from all voters.
        "RaftOftenUnavailable" => !actual.is_empty(),
        // The requests may fail on a node that has many other replicas without a quorum.
        "RaftClientsUnserved" => actual.contains_key("RaftNoQuorum"),
        _ => false,
    }
}

fn culprits(survey: &Survey) -> BTreeSet<String> {
    survey.faults.iter().map(|fault| culprit(fault.diagnosis())).collect()
}

/// Runs `plan` in both ways, and returns the differences.
fn differences(plan: &Plan) -> Vec<String> {
    let ((full, full_survey), (shared, survey)) = (run(plan, false), run(plan, true));
    println!("{:?} {:?}\n{full:?}\n{shared:?}", plan.faults, plan.groups[plan.faults.victim]);
    let mut found = Vec::new();
    for group in [None, plan.faults.group.map(|_| plan.victim())] {
        let (mut expected, actual) = (first_pages(&full, group), first_pages(&shared, group));
        expected.retain(|alert, _| actual.contains_key(alert) || !may_be_missing(alert, &actual));
        if !actual.keys().eq(expected.keys())
            || actual.iter().any(|(alert, second)| *second > expected[alert] + DELAY)
        {
            found.push(format!("pages of {group:?}: {actual:?}, not {expected:?}"));
        }
    }
    for (alert, group) in shared.pages.keys() {
        if !full.pages.keys().any(|(_, paged)| paged == group || group == "(other)") {
            found.push(format!("{alert} pages for {group}"));
        }
    }
    if !shared.sentences.keys().eq(full.sentences.keys())
        || shared.sentences.values().any(|sentences| sentences.len() > 1)
    {
        found.push(format!("causes: {:?}, not {:?}", shared.sentences, full.sentences));
    }
    if !shared.blamed.is_subset(&full.blamed) {
        found.push(format!("blamed: {:?}, not {:?}", shared.blamed, full.blamed));
    }
    if culprits(&survey) != culprits(&full_survey) {
        found.push(format!("survey: {:?}, not {:?}", culprits(&survey), culprits(&full_survey)));
    }
    found.dedup();
    found
}

#[test]
#[ignore = "slow"]
fn shared_series_give_the_same_pages_and_causes() {
    run_isolated(|| {
        let mut all = Vec::new();
        for seed in seeds() {
            let (node, group) = FAULTS[seed as usize % FAULTS.len()];
            let found = differences(&Plan::new(seed, node, group));
            all.extend(found.iter().map(|it| format!("seed {seed} {node:?} {group:?}: {it}")));
        }
        assert!(all.is_empty(), "{}", all.join("\n"));
    });
}

#[test]
#[ignore = "slow"]
fn the_sentence_counts_many_groups_and_names_one() {
    run_isolated(|| {
        let plan = Plan::new(0, Some(Dead), Some(Failing));
        let (report, _) = run(&plan, true);
        let ending = |fault: &str| report.sentences[fault].first().unwrap().rsplit("; ").next();
        assert_eq!(ending("1 down"), Some("this affects at least 18 groups."));
        assert_eq!(
            ending("- unknown").unwrap(),
            format!("this affects the group {}.", plan.victim())
        );
    });
}

#[test]
fn a_fault_of_one_group_does_not_get_the_extent_of_another_on_its_node() {
    run_isolated(|| {
        let plan = Plan { end: 40, ..Plan::new(16, Some(Mute), Some(Stuck)) };
        let (report, _) = run(&plan, true);
        let sentence = report.sentences["1 state_machine"].first().unwrap();
        assert!(sentence.ends_with(&format!("the group {}.", plan.victim())), "{sentence}");
    });
}

#[test]
#[ignore = "slow"]
fn dead_nodes_and_the_unserved_groups_of_the_others_are_counted() {
    run_isolated(|| {
        let (report, _) = run(&Plan { end: 40, ..Plan::new(0, Some(ThreeDead), None) }, true);
        // Of the ten placements, one has no node left, and three have only node 4 or only node 5.
        assert!(report.firing["RaftGroupsDown"].contains("gone (3)"), "{report:?}");
        assert!(report.firing["RaftGroupsUnserved"].contains("serve 9 of"), "{report:?}");
        // Each node is in 18 groups.
        for sentence in report.sentences.values().flatten().filter(|it| it.starts_with("Node")) {
            let extent = sentence.split_once("this affects ").map(|(_, extent)| extent);
            assert!(matches!(extent, None | Some("at least 18 groups.")), "{sentence}");
        }
    });
}

#[test]
#[ignore = "slow"]
fn promotions_leave_no_trace_in_the_verdict() {
    run_isolated(|| {
        // The examples still have their series at the first end, and not at the second.
        for end in [70, 125] {
            let plan = Plan { repair: 35, end, ..Plan::new(0, Some(CutOff), None) };
            let (report, survey) = run(&plan, true);
            assert!(report.pages.is_empty() && report.firing.is_empty(), "{report:?}");
            assert!(survey.faults.is_empty() && survey.doubts.is_empty(), "{survey:?}");
            assert_eq!((survey.replicas, survey.groups), (90, 30));
            let [gap, loss] = &survey.unchecked[..] else { panic!("{survey:?}") };
            assert!(gap.contains("a split brain and lost commits"), "{gap}");
            assert!(loss.contains("if a voter returns without it"), "{loss}");
        }
    });
}
