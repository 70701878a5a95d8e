//! The series of a member exist only while it belongs to the cluster.

use super::cluster::{Cluster, at_least, equals, is_state, wait_for_matching_gauges};
use super::network::Node;
use std::collections::BTreeSet;
use tachometer::catalogue::raft::NodeState;
use test_support::text_format::Samples;

/// A fourth node joins as a learner, becomes a voter, and leaves again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_series_of_a_member_appear_when_it_joins_and_disappear_when_it_leaves() {
    let mut cluster = Cluster::with_three_nodes().await;
    cluster.write(0..10).await;
    cluster.start(4).await;
    cluster
        .retry_on_leader("a learner", async |node| node.add_learner(4, (), true).await.is_ok())
        .await;
    let leader = cluster.leader().await;
    cluster
        .wait_for_sample(leader, "node_state", &[("node", "4")], is_state(NodeState::Learner))
        .await;
    cluster.wait_for_sample(leader, "cluster_size", &[], equals(3)).await;
    // The new node replays the log from the start, so it counts the addition of all four nodes.
    cluster.wait_for_sample(4, "config_changes_total", &[("change", "add_node")], equals(4)).await;

    let members = |ids: &[u64]| -> BTreeSet<u64> { ids.iter().copied().collect() };
    let change_voters_to = |ids: &'static [u64]| {
        async move |node: &Node| node.change_membership(members(ids), false).await.is_ok()
    };
    cluster.retry_on_leader("a voter", change_voters_to(&[1, 2, 3, 4])).await;
    cluster.write(0..10).await;
    let leader = cluster.leader().await;
    cluster.wait_for_sample(leader, "cluster_size", &[], equals(4)).await;
    cluster.wait_for_sample(leader, "isr_size", &[], equals(4)).await;
    let last = cluster.node_metrics(leader).last_log_index.expect("a log");
    if leader != 4 {
        cluster
            .wait_for_sample(leader, "node_state", &[("node", "4")], is_state(NodeState::Follower))
            .await;
        cluster
            .wait_for_sample(leader, "follower_matched_index", &[("follower", "4")], equals(last))
            .await;
    }
    cluster.wait_for_sample(leader, "last_quorum_acked_index", &[], equals(last)).await;

    cluster.retry_on_leader("the removal of node 4", change_voters_to(&[1, 2, 3])).await;
    cluster.write(0..10).await;
    let leader = cluster.leader().await;
    cluster.wait_for_sample(leader, "cluster_size", &[], equals(3)).await;
    cluster
        .wait_for_sample(leader, "config_changes_total", &[("change", "remove_node")], at_least(1))
        .await;
    for id in 1..=3 {
        wait_for_matching_gauges(&cluster, id).await;
        // The series about node 4 are removed on every node.
        cluster
            .wait_until("the series about node 4 are removed", || {
                series_about_member(&cluster.scrape(), id, "4").is_empty().then_some(())
            })
            .await;
        let peer = if id == 1 { "2" } else { "1" };
        assert!(!series_about_member(&cluster.scrape(), id, peer).is_empty(), "the others stay");
    }

    // The series return when node 4 rejoins.
    cluster
        .retry_on_leader("a learner", async |node| node.add_learner(4, (), true).await.is_ok())
        .await;
    let leader = cluster.leader().await;
    cluster
        .wait_for_sample(leader, "node_state", &[("node", "4")], is_state(NodeState::Learner))
        .await;
    let sent = [("peer", "4")];
    cluster.wait_for_sample(leader, "append_entries_sent_total", &sent, at_least(1)).await;
}

/// Returns the names of the series that node `id` exports about `member`.
fn series_about_member(samples: &Samples, id: u64, member: &str) -> Vec<String> {
    let replica = id.to_string();
    let has_label = |labels: &[(String, String)], key: &str, value: &str| {
        labels.iter().any(|(k, v)| k == key && v == value)
    };
    let keys = ["node", "peer", "follower"];
    let matching = samples.keys().filter(|(_, labels)| {
        has_label(labels, "replica", &replica)
            && keys.iter().any(|key| has_label(labels, key, member))
    });
    matching.map(|(name, _)| name.clone()).collect()
}
