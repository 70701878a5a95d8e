//! A group whose requests end on several nodes, of which only some promote it.

use super::cluster::{Cluster, name};
use std::collections::BTreeSet;
use tachometer::facade::consensus::Reply;

fn start(cluster: &mut Cluster) {
    cluster.create(0, [1, 2, 3]);
    cluster.wait(3);
}

/// In each second, the follower fails one write, and the leader serves `served`.
fn write(cluster: &mut Cluster, served: usize, seconds: u64) {
    for _ in 0..seconds {
        cluster.reply((0, 1), served, Reply::Served);
        cluster.reply((0, 2), 1, Reply::Failed);
        cluster.wait(1);
    }
}

fn assert_only_follower_promotes(cluster: &Cluster) {
    let promoted = cluster.groups_in("raft_groups_promoted", "promoted");
    assert_eq!(promoted, BTreeSet::from([[name(0), "n2".to_owned()]]));
}

#[test]
fn a_few_failures_do_not_page_before_or_after_the_leader_promotes_the_group() {
    Cluster::with(|cluster| {
        start(cluster);
        for second in 0..65 {
            if second == 35 {
                assert_only_follower_promotes(cluster);
                cluster.pin_on_node((0, 1));
            }
            write(cluster, 19, 1);
            if second % 3 == 2 {
                assert!(cluster.survey().faults.is_empty(), "{second}: {:?}", cluster.survey());
            }
        }
        assert!(cluster.report.pages.is_empty(), "{:?}", cluster.report);
    });
}

#[test]
fn a_few_failures_do_not_page_while_another_group_of_the_follower_has_no_leader() {
    Cluster::with(|cluster| {
        start(cluster);
        cluster.start((1, 2), [1, 2, 3]);
        write(cluster, 19, 35);
        let page = ("RaftClientsUnserved".to_owned(), name(0));
        assert!(!cluster.report.pages.contains_key(&page), "{:?}", cluster.report);
    });
}

#[test]
fn many_failures_page_with_their_share_of_all_requests() {
    Cluster::with(|cluster| {
        start(cluster);
        write(cluster, 3, 35);
        assert_only_follower_promotes(cluster);
        assert_eq!(cluster.wait_for_page(0), BTreeSet::from([&*name(0)]));
        write(cluster, 3, 45);
        let description = &cluster.report.firing["RaftClientsUnserved"];
        assert_eq!(description, "25% of the recent writes were failing.");
        let [fault] = &cluster.survey().faults[..] else { panic!("{:?}", cluster.survey()) };
        assert_eq!(fault.groups, [name(0)]);
        let text = fault.diagnosis().text;
        assert!(text.contains("fails up to 100 % of its writes or reads on node 2"), "{text}");
    });
}

#[test]
fn a_few_failures_in_the_shared_series_do_not_page_if_the_good_requests_are_promoted() {
    Cluster::with(|cluster| {
        // The follower fails writes in more groups than it promotes.
        for group in 0..5 {
            cluster.create(group, [1, 2, 3]);
            cluster.pin_on_node((group, 1));
        }
        cluster.wait(3);
        for _ in 0..35 {
            for group in 0..5 {
                cluster.reply((group, 1), 19, Reply::Served);
                cluster.reply((group, 2), 1, Reply::Failed);
            }
            cluster.wait(1);
        }
        assert_eq!(cluster.groups_in("raft_groups_promoted", "promoted").len(), 5 + 3);
        assert!(cluster.report.pages.is_empty(), "{:?}", cluster.report);
        assert!(cluster.survey().faults.is_empty(), "{:?}", cluster.survey());
    });
}

#[test]
fn a_busy_group_that_all_nodes_have_promoted_hides_no_failures_in_the_shared_series() {
    Cluster::with(|cluster| {
        (0..5).for_each(|group| cluster.create(group, [1, 2, 3]));
        cluster.pin([0]);
        cluster.wait(25);
        for _ in 0..30 {
            cluster.reply((0, 1), 100, Reply::Served);
            (1..5).for_each(|group| cluster.reply((group, 1), 1, Reply::Failed));
            cluster.wait(1);
        }
        assert!(cluster.wait_for_page(0).contains("(other)"), "{:?}", cluster.report);
    });
}

/// The series would be the same if node 2 served another group. All writes of this one would then
/// fail, so the leader's share has to page.
#[test]
fn the_share_of_a_leader_is_not_stated_as_that_of_its_group() {
    Cluster::with(|cluster| {
        start(cluster);
        for _ in 0..35 {
            cluster.reply((0, 1), 1, Reply::Failed);
            cluster.reply((0, 2), 19, Reply::Served);
            cluster.wait(1);
        }
        assert_eq!(
            cluster.report.firing["RaftClientsUnserved"],
            "100% of the recent writes on the nodes that have promoted the group were failing."
        );
    });
}
