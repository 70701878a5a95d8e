//! The series of a member exist only while it belongs to the cluster.

use super::cluster::{Cluster, at_least, fits, is, state};
use super::network::Node;
use std::collections::BTreeSet;
use tachometer::catalogue::raft::NodeState;
use test_support::page::Samples;

/// A fourth node joins as a learner, becomes a voter, and leaves again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_joins_and_leaves() {
    let mut cluster = Cluster::of_three().await;
    cluster.write(0..10).await;
    cluster.start(4).await;
    cluster.has_done("a learner", async |node| node.add_learner(4, (), true).await.is_ok()).await;
    let leader = cluster.leader().await;
    cluster.shows(leader, "node_state", &[("node", "4")], state(NodeState::Learner)).await;
    cluster.shows(leader, "cluster_size", &[], is(3)).await;
    // A late member learns of all four.
    cluster.shows(4, "config_changes_total", &[("change", "add_node")], is(4)).await;

    let members = |of: &[u64]| -> BTreeSet<u64> { of.iter().copied().collect() };
    let to = |of: &'static [u64]| {
        async move |node: &Node| node.change_membership(members(of), false).await.is_ok()
    };
    cluster.has_done("a voter", to(&[1, 2, 3, 4])).await;
    cluster.write(0..10).await;
    let leader = cluster.leader().await;
    cluster.shows(leader, "cluster_size", &[], is(4)).await;
    cluster.shows(leader, "isr_size", &[], is(4)).await;
    let last = cluster.seen(leader).last_log_index.expect("a log");
    if leader != 4 {
        cluster.shows(leader, "node_state", &[("node", "4")], state(NodeState::Follower)).await;
        cluster.shows(leader, "follower_matched_index", &[("follower", "4")], is(last)).await;
    }
    cluster.shows(leader, "last_quorum_acked_index", &[], is(last)).await;

    cluster.has_done("it leaves", to(&[1, 2, 3])).await;
    cluster.write(0..10).await;
    let leader = cluster.leader().await;
    cluster.shows(leader, "cluster_size", &[], is(3)).await;
    cluster.shows(leader, "config_changes_total", &[("change", "remove_node")], at_least(1)).await;
    for id in 1..=3 {
        fits(&cluster, id).await;
        // Its series are removed on every node.
        cluster
            .until("what belongs to node 4 is gone", || {
                tells_of(&cluster.page(), id, "4").is_empty().then_some(())
            })
            .await;
        let other = if id == 1 { "2" } else { "1" };
        assert!(!tells_of(&cluster.page(), id, other).is_empty(), "the others stay");
    }

    // They return when it rejoins.
    cluster.has_done("a learner", async |node| node.add_learner(4, (), true).await.is_ok()).await;
    let leader = cluster.leader().await;
    cluster.shows(leader, "node_state", &[("node", "4")], state(NodeState::Learner)).await;
    let sent = [("peer", "4")];
    cluster.shows(leader, "append_entries_sent_total", &sent, at_least(1)).await;
}

/// The series of `id` that belong to the member `other`.
fn tells_of(page: &Samples, id: u64, other: &str) -> Vec<String> {
    let (replica, mine) =
        (id.to_string(), |labels: &[(String, String)], key: &str, value: &str| {
            labels.iter().any(|(k, v)| k == key && v == value)
        });
    let keys = ["node", "peer", "follower"];
    let of = page.keys().filter(|(_, labels)| {
        mine(labels, "replica", &replica) && keys.iter().any(|key| mine(labels, key, other))
    });
    of.map(|(name, _)| name.clone()).collect()
}
