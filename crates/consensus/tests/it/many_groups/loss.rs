//! Nodes 1 to 3 leave, with or without all voters of a group.

use super::run::Event::{self, Abandon, Create, Kill, Move, Remove, Stop};
use super::run::{Plan, Report, run};
use tachometer::catalogue::raft::RaftGroupsMetrics;
use tachometer::rules::{AlertState, RuleFile, RuleSettings, Rules};
use test_support::promql::memory::MemorySource;
use test_support::run_isolated;

const APART: [(&str, [u64; 3]); 2] = [("a", [1, 2, 3]), ("b", [4, 5, 6])];
const AT_ONCE: [(u64, Event); 3] = [(20, Kill(1)), (20, Kill(2)), (20, Kill(3))];

fn report(groups: &[(&str, [u64; 3])], events: &[&[(u64, Event)]]) -> Report {
    let groups = groups.iter().map(|(name, members)| (name.to_string(), *members)).collect();
    let events = events.concat();
    run(&Plan { nodes: 6, groups, events, end: 45, ..Plan::new(0, None, None) }, true).0
}

fn assert_paged(report: &Report) {
    let first = report.pages.get(&("RaftGroupsDown".to_owned(), "(other)".to_owned()));
    assert_eq!(first, Some(&32), "{report:?}");
    assert!(report.firing["RaftGroupsDown"].contains("gone (3)"), "{report:?}");
}

#[test]
#[ignore = "slow"]
fn new_groups_do_not_hide_a_lost_one() {
    run_isolated(|| {
        for (name, second) in [("a", 20), ("a", 19), ("pinned", 25), ("a", 35)] {
            let created = [[4, 5, 6], [4, 5, 1], [4, 5, 2], [4, 5, 3]];
            let created = created.map(|members| (second, Create(members)));
            assert_paged(&report(&[(name, [1, 2, 3]), APART[1]], &[&AT_ONCE, &created]));
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_group_is_lost_with_the_last_of_its_voters() {
    run_isolated(|| {
        let events = [(5, Kill(1)), (12, Kill(2)), (15, Create([4, 5, 6])), (20, Kill(3))];
        assert_paged(&report(&APART, &[&events]));
    });
}

#[test]
#[ignore = "slow"]
fn a_graceful_shutdown_is_no_removal() {
    run_isolated(|| {
        assert_paged(&report(&APART, &[&[(15, Stop(0))], &AT_ONCE]));
        assert_paged(&report(&APART, &[&[(15, Abandon(0))], &AT_ONCE]));
        // The groups that still run do not connect the three nodes.
        let groups = [APART[0], ("b", [4, 5, 1]), ("c", [4, 5, 2]), ("d", [4, 5, 3])];
        assert_paged(&report(&groups, &[&[(15, Abandon(0))], &AT_ONCE]));
    });
}

#[test]
#[ignore = "slow"]
fn nodes_that_unregister_their_groups_do_not_page() {
    run_isolated(|| {
        let report = report(&APART, &[&[(15, Remove(0))], &AT_ONCE]);
        assert!(report.pages.is_empty(), "{report:?}");
    });
}

#[test]
fn a_stopped_group_on_live_nodes_is_listed_as_not_checked() {
    run_isolated(|| {
        let plan = Plan { events: vec![(3, Abandon(0))], end: 6, ..Plan::new(0, None, None) };
        let (_, survey) = run(&plan, true);
        assert!(survey.unchecked.iter().any(|it| it.contains("stopped replicas")), "{survey:?}");
    });
}

#[test]
#[ignore = "slow"]
fn nodes_that_are_replaced_in_turn_do_not_page() {
    run_isolated(|| {
        let turns = [1, 2, 3].map(|id| [(8 * id, Kill(id)), (8 * id + 5, Move(id, id + 3))]);
        let report = report(&APART, &[&turns.concat()]);
        assert!(report.pages.is_empty(), "{report:?}");
    });
}

#[test]
#[ignore = "slow"]
fn nodes_that_hand_their_groups_over_do_not_page() {
    run_isolated(|| {
        let report = report(&APART, &[&[1, 2, 3].map(|id| (18, Move(id, id + 3))), &AT_ONCE]);
        assert!(report.pages.is_empty(), "{report:?}");
    });
}

#[test]
#[ignore = "slow"]
fn nodes_that_share_no_group_do_not_page() {
    run_isolated(|| {
        let report = report(&[("a", [1, 4, 5]), ("b", [5, 2, 6]), ("c", [6, 4, 3])], &[&AT_ONCE]);
        assert!(report.pages.is_empty(), "{report:?}");
    });
}

/// Returns the last hour with a page, if the three nodes are gone after hour 0 and node 1 returns in `back`.
fn last_paged_hour(back: i64) -> Option<i64> {
    const HOUR_MS: i64 = 3_600_000;
    let times = Vec::from_iter((0..26 * 3).map(|third| third * HOUR_MS / 3));
    let mut source = MemorySource(Vec::new());
    for id in ["1", "2", "3", "4"] {
        let is_up = |at: i64| at == 0 || id == "4" || id == "1" && at >= back * HOUR_MS;
        let samples = Vec::from_iter(times.iter().filter(|at| is_up(**at)).map(|at| (*at, 3.0)));
        let of = |name| vec![("__name__", name), ("instance", id)];
        let about = |name, member| [of(name), vec![("member", member)]].concat();
        let mut series = vec![of("raft_groups_shares"), of("raft_groups_fewest_voters")];
        if id != "4" {
            series.push(about("raft_groups_expected", id));
            series.extend(["1", "2", "3"].map(|member| about("raft_groups_served", member)));
        }
        for labels in series {
            source = source.with(&labels, &samples);
        }
    }
    let file = RuleFile::of_bundles("raft.yml", &[RaftGroupsMetrics::declaration()]).unwrap();
    let mut rules = Rules::new([file], RuleSettings::default());
    let mut last = None;
    for at in times {
        assert_eq!(rules.evaluate(at, &source).failures, 0);
        if rules.alerts().any(|it| it.1 == "RaftGroupsDown" && it.2.state == AlertState::Firing) {
            last = Some(at / HOUR_MS);
        }
    }
    last
}

#[test]
fn the_page_lasts_until_a_voter_returns_or_for_a_day() {
    assert_eq!([5, 99].map(last_paged_hour), [Some(4), Some(23)]);
}
