//! Replicas without a log that have series of their own, while the members of their group may not.

use super::cluster::{Cluster, name};

const VOTERS: [u64; 3] = [1, 2, 3];

/// Starts two groups, and promotes the first on the `nodes`.
fn start(cluster: &mut Cluster, nodes: &[u64]) {
    cluster.create(0, VOTERS);
    cluster.create(1, VOTERS);
    for id in nodes {
        cluster.pin_on_node((0, *id));
    }
    cluster.wait(3);
}

/// Replaces the first group's replicas on the `nodes` with empty and promoted ones. Returns whether
/// `RaftLogsLost` then pages.
fn pages_for_empty_replicas(cluster: &mut Cluster, nodes: &[u64]) -> bool {
    for id in nodes.iter().filter(|id| VOTERS.contains(id)) {
        cluster.unregister((0, *id));
    }
    for id in nodes {
        cluster.start((0, *id), []);
        cluster.pin_on_node((0, *id));
    }
    cluster.wait(22);
    cluster.report.pages.contains_key(&("RaftLogsLost".to_owned(), name(0)))
}

#[test]
fn new_replicas_do_not_page_after_the_members_were_demoted() {
    Cluster::with(|cluster| {
        start(cluster, &[]);
        cluster.pin([0]);
        cluster.wait(3);
        cluster.pin([]);
        cluster.wait(3);
        assert!(!pages_for_empty_replicas(cluster, &[4, 5]));
    });
}

#[test]
fn new_replicas_do_not_page_if_only_the_former_members_were_promoted() {
    Cluster::with(|cluster| {
        start(cluster, &[2, 3]);
        for (old, new) in [(2, 6), (3, 7)] {
            cluster.replace((0, old), new, VOTERS);
            cluster.unregister((0, old));
            cluster.wait(3);
        }
        assert!(!pages_for_empty_replicas(cluster, &[4, 5, 8]));
    });
}

#[test]
fn a_pinned_group_pages_if_all_of_its_logs_are_lost() {
    Cluster::with(|cluster| {
        start(cluster, &VOTERS);
        assert!(pages_for_empty_replicas(cluster, &VOTERS), "{:?}", cluster.report);
    });
}

#[test]
fn a_pinned_group_pages_if_its_last_log_is_gone_with_its_node() {
    Cluster::with(|cluster| {
        start(cluster, &VOTERS);
        cluster.kill(1);
        assert!(pages_for_empty_replicas(cluster, &[2, 3]), "{:?}", cluster.report);
    });
}
