//! A group whose requests fail on a follower, so that only this follower promotes it.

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
        write(cluster, 19, 35);
        assert_only_follower_promotes(cluster);
        cluster.pin_on_node((0, 1));
        write(cluster, 19, 30);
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
        assert!(description.starts_with("25% of the recent writes"), "{description}");
    });
}
