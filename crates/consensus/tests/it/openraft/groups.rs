//! Nodes whose probes are in `Groups`.

use super::cluster::{Cluster, at_least, equals};

#[tokio::test]
async fn a_group_shares_its_series_until_a_follower_stops() {
    let mut cluster = Cluster::with_three_nodes_in_groups().await;
    cluster.write(0..10).await;
    let leader = cluster.leader().await;
    let is_shared = |labels: &[(String, String)]| labels.iter().any(|it| it.0 == "remainder");
    let has_shared_commits = cluster.scrape().iter().any(|((name, labels), value)| {
        name == "raft_entries_committed_total" && is_shared(labels) && value != "0"
    });
    assert!(has_shared_commits);
    let pairs = || cluster.scrape().keys().filter(|it| it.0 == "raft_groups_served").count();
    cluster.wait_until("each node lists all three", || (pairs() == 9).then_some(())).await;

    let follower = leader % 3 + 1;
    cluster.stop(follower).await;
    cluster.write(10..11).await;
    let leader = cluster.leader().await;
    let silent = [("follower", &*follower.to_string())];
    cluster.wait_for_sample(leader, "follower_silence_seconds", &silent, at_least(1)).await;
    cluster.wait_for_sample(leader, "serving", &[], equals(1)).await;
    cluster.write(11..16).await;
    for name in ["write_duration_seconds_count", "entries_committed_total"] {
        cluster.wait_for_sample(leader, name, &[], at_least(5)).await;
    }
}
