//! Routine work neither pages nor blames a node, and the outage that is most like it still pages.

use super::cluster::{Cluster, name};
use std::collections::BTreeSet;

/// Node 3 is a follower in each of these groups.
fn voters(group: u64) -> [u64; 3] {
    if group.is_multiple_of(2) { [1, 2, 3] } else { [2, 1, 3] }
}

/// Each of the three nodes leads a third of these groups.
fn spread(group: u64) -> [u64; 3] {
    [0, 1, 2].map(|nth| (group + nth) % 3 + 1)
}

/// Moves a replica from node 3 to node 4 every 3 s, and unregisters the old one a minute later.
fn rebalance(cluster: &mut Cluster) {
    let group = cluster.second / 3;
    cluster.create(group, voters(group));
    cluster.wait(1);
    cluster.replace((group, 3), 4, voters(group));
    if let Some(earlier) = group.checked_sub(20) {
        cluster.unregister((earlier, 3));
    }
    cluster.wait(2);
}

#[test]
#[ignore = "slow"]
fn steady_moves_are_quiet_and_hide_no_group_that_loses_two_nodes() {
    Cluster::with(|cluster| {
        const LOST: u64 = 1_000;
        cluster.create(LOST, [5, 6, 3]);
        while cluster.second < 120 {
            rebalance(cluster);
        }
        cluster.assert_quiet(None);

        cluster.kill(5);
        cluster.kill(6);
        while cluster.second < 120 + 48 {
            rebalance(cluster);
        }
        assert_eq!(cluster.wait_for_page(0), BTreeSet::from([&*name(LOST)]));
    });
}

#[test]
#[ignore = "slow"]
fn replicas_that_are_unregistered_once_they_campaign_hide_no_lost_group() {
    Cluster::with(|cluster| {
        const LOST: u64 = 1_000;
        // These stay, and take the places of the examples.
        for group in 0..12 {
            cluster.create(group, voters(group));
            cluster.replace((group, 3), 4, voters(group));
        }
        cluster.create(LOST, voters(LOST));
        let mut moved = Vec::new();
        while cluster.report.pages.is_empty() {
            assert!(cluster.second < 40 + 56, "no page: {:?}", cluster.report);
            if cluster.second.is_multiple_of(5) {
                let group = 2 * LOST + cluster.second;
                cluster.create(group, voters(group));
                cluster.replace((group, 3), 4, voters(group));
                moved.push(group);
            }
            cluster.wait(1);
            if let Some(at) = moved.iter().position(|group| cluster.is_campaigning((*group, 3))) {
                cluster.unregister((moved.remove(at), 3));
            }
            if cluster.second == 40 {
                cluster.unregister((LOST, 1));
                cluster.unregister((LOST, 2));
            }
        }
        assert!(cluster.second > 40, "after {} s: {:?}", cluster.second, cluster.report);
    });
}

#[test]
#[ignore = "slow"]
fn a_node_that_returns_after_its_replicas_have_moved_is_quiet_until_one_of_those_groups_fails() {
    Cluster::with(|cluster| {
        const GROUPS: u64 = 80;
        for group in 0..GROUPS {
            cluster.start((group, 1), voters(group));
            cluster.start((group, 2), voters(group));
            cluster.campaign((group, voters(group)[0]));
            cluster.replace((group, 3), 4, voters(group));
        }
        // The leaders forget that they have removed it.
        cluster.wait(32);
        // It does not know these leaders, and so cannot ask them for a vote.
        for group in (0..GROUPS).step_by(3) {
            cluster.transfer_lead((group, 4));
        }
        for group in 0..GROUPS {
            cluster.start((group, 3), voters(group));
        }
        cluster.wait(60);
        cluster.assert_quiet(None);

        cluster.deaf.extend([1, 2, 4].map(|id| (7, id)));
        // The examples of node 3 may page first, unless their leaders have promoted them.
        cluster.wait(16);
        assert!(cluster.wait_for_page(0).contains(&*name(7)));
    });
}

/// Returns the groups that page after node 3 has missed the end of a joint change in each of the `stranded` groups,
/// and has then lost its peers in as many other groups.
fn strand_and_then_lose(cluster: &mut Cluster, stranded: u64) -> BTreeSet<&str> {
    const LOST: u64 = 1_000;
    for group in 0..stranded {
        cluster.create(LOST + group, [5, 6, 3]);
        cluster.create(group, voters(group));
        cluster.replace_jointly((group, 3), 4, voters(group));
    }
    cluster.wait(90);
    cluster.assert_quiet(None);

    // The other nodes stay up, so that only node 3 can report these groups.
    cluster.create(2 * LOST, [5, 6, 4]);
    for group in 0..stranded {
        cluster.unregister((LOST + group, 5));
        cluster.unregister((LOST + group, 6));
    }
    cluster.wait_for_page(52)
}

#[test]
#[ignore = "slow"]
fn a_voter_that_misses_the_end_of_a_joint_change_is_quiet_and_hides_no_lost_group() {
    Cluster::with(|cluster| {
        assert_eq!(strand_and_then_lose(cluster, 1), BTreeSet::from([&*name(1_000)]));
    });
}

#[test]
#[ignore = "slow"]
fn many_voters_that_miss_the_end_of_a_joint_change_are_quiet_and_hide_no_lost_groups() {
    Cluster::with(|cluster| {
        let groups = strand_and_then_lose(cluster, 12);
        assert!((0..12).all(|stranded| !groups.contains(&*name(stranded))), "{groups:?}");
    });
}

fn lose_one_node_and_then_another(first: u64, second: u64) {
    Cluster::with(|cluster| {
        const GROUPS: u64 = 90;
        for group in 0..GROUPS {
            cluster.create(group, spread(group));
        }
        cluster.wait(10);
        cluster.kill(first);
        while (0..GROUPS).any(|group| cluster.leader(group).is_none()) {
            cluster.wait(1);
            // Its followers name it until their election timeouts, which proves nothing.
            let report = &cluster.report;
            let is_heard = report.sentences.values().flatten().any(|it| it.contains("not missed"));
            assert!(!(is_heard && report.firing.contains_key("RaftFollowerSilent")), "{report:?}");
        }
        cluster.wait(10);
        cluster.assert_quiet(Some(first));

        cluster.kill(second);
        cluster.wait_for_page(16);
    });
}

#[test]
#[ignore = "slow"]
fn split_votes_after_the_loss_of_one_node_are_quiet_but_the_loss_of_two_pages() {
    lose_one_node_and_then_another(2, 1);
}

#[test]
#[ignore = "slow"]
fn ignored_votes_after_the_loss_of_one_node_are_quiet_but_the_loss_of_two_pages() {
    lose_one_node_and_then_another(3, 1);
}

/// A leader promotes a group when a node goes, demotes it a minute later, and promotes it again when that node returns.
#[test]
fn a_leader_that_promotes_a_group_again_is_quiet() {
    Cluster::with(|cluster| {
        // Each group has the length of its gap as its number.
        const GAPS: [u64; 2] = [32, 45];
        for group in GAPS {
            cluster.create(group, [1, 2, 3]);
            // The rule engine holds an alert back if the series of all replicas have the gap.
            cluster.pin_on_node((group, 2));
        }
        cluster.pin(GAPS);
        cluster.wait(35);
        for second in 0..65 {
            cluster.pin(GAPS.into_iter().filter(|gap| second >= *gap));
            cluster.wait(1);
        }
        cluster.assert_quiet(None);
    });
}

#[test]
#[ignore = "slow"]
fn a_first_election_is_quiet_but_one_that_nobody_answers_pages() {
    Cluster::with(|cluster| {
        // The group 0 has series of its own throughout.
        cluster.pin([0]);
        for group in 0..10 {
            for id in 1..=3 {
                cluster.start((group, id), [1, 2, 3]);
            }
        }
        cluster.wait(9);
        assert!(!cluster.survey().doubts.is_empty(), "groups without a leader are not healthy");
        cluster.wait(30);
        cluster.assert_quiet(None);

        cluster.start((10, 3), [1, 2, 3]);
        assert_eq!(cluster.wait_for_page(46), BTreeSet::from([&*name(10)]));
    });
}

#[test]
fn an_election_does_not_excuse_a_loop_that_stops() {
    Cluster::with(|cluster| {
        cluster.start((0, 1), [1, 2, 3]);
        cluster.wait(3);
        cluster.is_frozen = true;
        cluster.wait_for_page(10);
    });
}

/// Creates five groups in each second, and removes five older ones. Node 3 does both `lag` seconds after the others.
fn come_and_go(cluster: &mut Cluster, lag: u64) {
    const LIFETIME: u64 = 12;
    let now = cluster.second;
    let born = |ago: u64| now.checked_sub(ago).map_or(0..0, |second| 5 * second..5 * second + 5);
    for (id, lag) in [(1, 0), (2, 0), (3, lag)] {
        born(lag).for_each(|group| cluster.start((group, id), voters(group)));
        born(lag + LIFETIME).for_each(|group| cluster.unregister((group, id)));
    }
    born(2).for_each(|group| cluster.campaign((group, voters(group)[0])));
    cluster.wait(1);
}

fn come_and_go_quietly(lag: u64) {
    Cluster::with(|cluster| {
        const LASTING: u64 = 1_000;
        cluster.create(LASTING, voters(0));
        cluster.create(LASTING + 1, voters(1));
        // These end while they have series, like any that have lately had a trouble.
        cluster.pin([10, 21, 30]);
        for _ in 0..24 {
            come_and_go(cluster, lag);
            cluster.assert_quiet(None);
        }

        cluster.kill(3);
        cluster.wait(12);
        let faults = cluster.survey().faults;
        assert!(faults.iter().any(|it| it.diagnosis().node == Some("3")), "{faults:?}");
    });
}

#[test]
fn the_survey_counts_the_new_groups_that_have_no_leader_yet() {
    Cluster::with(|cluster| {
        for _ in 0..5 {
            come_and_go(cluster, 0);
        }
        // The groups of the last two seconds have not campaigned yet.
        let doubts = cluster.survey().doubts;
        let [doubt] = &doubts[..] else { panic!("{doubts:?}") };
        assert!(
            doubt.starts_with("No visible leader serves 10 of the groups of node 1"),
            "{doubt}"
        );
    });
}

#[test]
#[ignore = "slow"]
fn groups_that_come_and_go_blame_no_node() {
    come_and_go_quietly(2);
}

#[test]
#[ignore = "slow"]
fn groups_that_come_and_go_much_later_on_one_node_blame_no_node() {
    come_and_go_quietly(9);
}

/// A scrape that lists a group, but lacks its series, would hide the demotion from the rules. They would take the time until
/// the next promotion for an outage.
#[test]
fn each_snapshot_lists_exactly_the_groups_that_have_series() {
    Cluster::with(|cluster| {
        // The groups 1 to 4 are demoted for as many seconds, and 5 for good. The group 0 is removed.
        for group in 0..6 {
            cluster.create(group, voters(group));
        }
        for second in 0..12 {
            let demoted_for = |group| if group == 5 { 12 } else { group };
            cluster.pin((0..6).filter(|group| !(3..3 + demoted_for(*group)).contains(&second)));
            if second == 5 {
                (1..=3).for_each(|id| cluster.unregister((0, id)));
            }
            cluster.wait(1);
            let listed = cluster.groups_in("raft_groups_promoted", "promoted");
            assert!(listed.len() >= 3, "{listed:?}");
            let with_series = cluster.groups_in("raft_serving_seconds_total", "group");
            assert_eq!(listed, with_series, "after {second} s");
        }
    });
}
