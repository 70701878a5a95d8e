//! A group that falls apart or loses its entries pages. Restarts, removals and missing labels do not.

use super::Lab;
use tachometer::Gauge;
use tachometer::facade::consensus::{Node, Probe, Role};
use tachometer::rules::AlertState;
use test_support::run_isolated;

const ALL: &[u64] = &[1, 2, 3];
/// The entries that the group has committed before each test.
const ENTRIES: u64 = 5_000;

/// A process with one replica.
struct Process {
    probe: Probe,
    node: Node,
    started: Gauge,
}

impl Process {
    /// Starts the node `id` with `entries` in its log, and the commit index 1. The first of the `voters` leads.
    fn start(lab: &Lab, id: u64, voters: &[u64], entries: u64) -> Process {
        let scope = lab.registry.scope([("instance", id.to_string())]).unwrap();
        let started = scope.gauge("process_start_time_seconds", "The start.").unwrap();
        started.set(lab.elapsed().as_secs_f64());
        let probe = Probe::register(&scope).unwrap();
        let mut node = probe.start(id);
        node.set_log(1..entries + 1, entries);
        node.committed(1);
        node.set_members(&[voters], &[]);
        node.set_role(1, if id == voters[0] { Role::Leader } else { Role::Follower(voters[0]) });
        Process { probe, node, started }
    }
}

fn start_group(lab: &Lab, voters: &[u64], entries: u64) -> Vec<Process> {
    voters.iter().map(|id| Process::start(lab, *id, voters, entries)).collect()
}

fn run(lab: &mut Lab, group: &mut [Process], seconds: u32) {
    for _ in 0..seconds {
        for process in &mut *group {
            process.node.tick();
        }
        lab.wait(1_000);
    }
}

/// Ends the series of the replicas, and waits.
fn unregister(lab: &mut Lab, group: Vec<Process>, seconds: u64) {
    for process in group {
        process.probe.unregister();
    }
    lab.wait(seconds * 1_000);
}

/// Like [`unregister`], for processes that start again after `seconds`.
fn kill(lab: &mut Lab, group: Vec<Process>, seconds: u64) {
    for process in &group {
        process.started.set(lab.elapsed().as_secs_f64() + seconds as f64);
    }
    unregister(lab, group, seconds);
    lab.fired.remove("RaftDataAbsent");
}

fn firing(lab: &Lab) -> Vec<String> {
    lab.rules.read(|rules| {
        let firing = rules.alerts().filter(|(.., alert)| alert.state == AlertState::Firing);
        firing.map(|(_, name, _)| name.to_owned()).collect()
    })
}

/// Runs `test` on a group of three that has committed [`ENTRIES`] a minute ago.
fn with_group(test: impl Fn(&mut Lab, Vec<Process>)) {
    Lab::run(|lab| {
        let mut group = start_group(lab, ALL, 1);
        for process in &mut group {
            process.node.set_log(1..ENTRIES + 1, ENTRIES);
            process.node.committed(ENTRIES);
        }
        run(lab, &mut group, 65);
        test(lab, group);
    });
}

#[test]
#[ignore = "slow"]
fn former_peers_that_lead_separate_memberships_page_until_one_leader_is_left() {
    run_isolated(|| {
        let splits: [(&[&[u64]], u32); 2] = [(&[&[1], &[2], &[3]], 610), (&[&[1, 2], &[3]], 1)];
        for (parts, seconds) in splits {
            with_group(|lab, group| {
                kill(lab, group, 3);
                let mut group = Vec::from_iter(parts.iter().flat_map(|it| start_group(lab, it, 1)));
                run(lab, &mut group, 20);
                assert_eq!(firing(lab), ["RaftSplitBrain"]);
                assert!(lab.survey().doubts.concat().contains("split brain"));
                run(lab, &mut group, seconds);
                assert_eq!(firing(lab), ["RaftSplitBrain"]);
                lab.assert_fired(&["RaftSplitBrain"]);
                group.truncate(1);
                run(lab, &mut group, 2);
                assert_eq!(firing(lab), [""; 0]);
            });
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_group_that_restarts_pages_only_if_its_log_has_become_shorter() {
    run_isolated(|| {
        for (entries, downtime) in [(1, 3), (ENTRIES - 1, 200), (ENTRIES, 3)] {
            with_group(|lab, group| {
                kill(lab, group, downtime);
                let mut group = start_group(lab, ALL, entries);
                let expected: &[&str] = if entries < ENTRIES { &["RaftCommitsLost"] } else { &[] };
                for seconds in [20, 70] {
                    run(lab, &mut group, seconds);
                    assert_eq!(firing(lab), expected, "{entries}");
                }
                lab.assert_fired(expected);
                assert_eq!(lab.survey().doubts.concat().contains("lost data"), entries < ENTRIES);
            });
        }
    });
}

#[test]
fn a_leader_that_never_had_the_lost_entries_pages() {
    run_isolated(|| {
        with_group(|lab, group| {
            kill(lab, group, 3);
            let mut group = start_group(lab, &[4, 1, 2], 100);
            run(lab, &mut group, 20);
            assert_eq!(firing(lab), ["RaftCommitsLost"]);
        });
    });
}

#[test]
#[ignore = "slow"]
fn a_rolling_restart_does_not_page_even_if_the_followers_lose_their_logs() {
    run_isolated(|| {
        with_group(|lab, mut group| {
            for (id, entries) in [(1, ENTRIES), (2, 1), (3, 1)] {
                kill(lab, vec![group.remove(0)], 2);
                group.push(Process::start(lab, id, ALL, entries));
                run(lab, &mut group, 20);
            }
            lab.assert_fired(&[]);
        });
    });
}

#[test]
fn the_name_of_a_removed_group_can_be_used_again() {
    run_isolated(|| {
        with_group(|lab, group| {
            let started = group[0].started.value();
            unregister(lab, group, 5);
            let mut group = start_group(lab, ALL, 1);
            for process in &group {
                process.started.set(started);
            }
            run(lab, &mut group, 80);
            lab.assert_fired(&[]);
        });
    });
}

#[test]
#[ignore = "slow"]
fn other_clusters_without_labels_only_warn_even_on_a_removed_node() {
    run_isolated(|| {
        with_group(|lab, mut group| {
            for process in &mut group {
                process.node.set_members(&[&[1, 2]], &[]);
            }
            kill(lab, group.split_off(2), 2);
            for voters in [&[3][..], &[4], &[5, 6, 7]] {
                group.extend(start_group(lab, voters, 1));
            }
            run(lab, &mut group, 40);
            lab.assert_fired(&["RaftGroupsMixed"]);
            assert!(!lab.survey().doubts.concat().contains("split brain"));
        });
    });
}
