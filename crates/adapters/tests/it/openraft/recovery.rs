//! Three nodes go through isolation, snapshots and restarts. The exported series must match the
//! nodes' own metrics.

use super::LIMIT;
use super::cluster::{Cluster, at_least, fits, is, of, state};
use openraft::Vote;
use openraft::network::{RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use openraft::storage::RaftLogStorage as _;
use std::collections::BTreeSet;
use std::time::Instant;
use tachometer::catalogue::raft::{NodeState, RaftMetrics, SnapshotTrigger};
use tachometer::facade::openraft::Probe;
use test_support::page::Samples;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_metrics_follow_three_nodes_through_failures() {
    let mut cluster = Cluster::of_three().await;
    let mut missing: BTreeSet<&str> = RaftMetrics::NAMES.iter().copied().collect();

    // A leader, and writes.
    let leader = cluster.leader().await;
    cluster.write(0..50).await;
    for id in 1..=3 {
        cluster.shows(id, "last_applied", &[], at_least(50)).await;
        fits(&cluster, id).await;
        cluster.shows(id, "config_changes_total", &[("change", "add_node")], is(3)).await;
    }
    let page = cluster.page();
    let sum = |name: &str, labels: &[(&str, &str)]| -> f64 {
        (1..=3).filter_map(|id| of(&page, id, name, labels)).sum()
    };
    let won = sum("elections_total", &[("result", "won")]);
    assert!(won >= 1.0);
    let stood = won + sum("elections_total", &[("result", "lost")]);
    assert_eq!(sum("election_duration_seconds_count", &[]), stood);
    assert!(of(&page, leader, "votes_received", &[]) >= Some(2.0));
    assert_eq!(sum("proposals_total", &[("result", "ok")]), 50.0);
    // Each write is counted once, on the node that proposed it. Timed entries represent the others.
    assert!(sum("commit_batch_entries_sum", &[]) >= 50.0);
    assert!(sum("commit_latency_seconds_count", &[]) >= 40.0);
    cluster.shows(leader, "isr_size", &[], is(3)).await;
    let mut calls = 0.0;
    for follower in (1..=3).filter(|id| *id != leader) {
        let (name, seen) = (follower.to_string(), cluster.seen(leader));
        let last = seen.last_log_index.expect("a log");
        cluster.shows(leader, "follower_matched_index", &[("follower", &name)], is(last)).await;
        cluster.shows(leader, "follower_lag_entries", &[("follower", &name)], is(0)).await;
        cluster.shows(leader, "node_state", &[("node", &name)], state(NodeState::Follower)).await;
        let requests = [("peer", name.as_str()), ("result", "ok"), ("rpc", "append_entries")];
        let answered = of(&cluster.page(), leader, "rpc_requests_total", &requests);
        let sent = of(&cluster.page(), leader, "append_entries_sent_total", &[("peer", &name)]);
        assert!(answered >= Some(1.0) && sent >= answered, "{answered:?} of {sent:?}");
        calls += answered.unwrap_or_default();
        let leader = leader.to_string();
        let from = [("peer", leader.as_str())];
        let received = of(&cluster.page(), follower, "append_entries_received_total", &from);
        assert!(received >= answered, "{received:?} of {answered:?}");
    }
    // Each proposal needed one of the two followers. The other may have received several at once.
    assert!(calls >= 50.0, "{calls}");
    fill(&mut missing, &cluster);

    // A follower is isolated until the log is purged, and catches up from a snapshot.
    let isolated = leader % 3 + 1;
    let name = isolated.to_string();
    cluster.isolate(isolated, true);
    cluster.write(0..1).await;
    let lacks_since = Instant::now();
    let leading = cluster.leader().await;
    let follower = [("follower", name.as_str())];
    cluster.shows(leading, "follower_lag_seconds", &follower, |lag| lag > 1.0).await;
    cluster.write(0..250).await;
    let leading = cluster.leader().await;
    cluster.shows(leading, "follower_lag_entries", &follower, at_least(250)).await;
    cluster.shows(leading, "max_follower_lag_entries", &[], at_least(250)).await;
    cluster.shows(leading, "purged_index", &[], at_least(100)).await;
    // Purging the entries that it is missing does not change their age.
    let is_whole = |lag| lag + 0.7 >= lacks_since.elapsed().as_secs_f64();
    cluster.shows(leading, "follower_lag_seconds", &follower, is_whole).await;
    cluster.shows(leading, "node_state", &[("node", &name)], state(NodeState::None)).await;
    let refused = [("error", "connection_refused"), ("peer", &name), ("rpc", "append_entries")];
    cluster.shows(leading, "rpc_errors_total", &refused, at_least(1)).await;
    fill(&mut missing, &cluster);
    cluster.isolate(isolated, false);
    let received = [("direction", "receive"), ("result", "ok")];
    cluster.shows(isolated, "snapshot_transfers_total", &received, at_least(1)).await;
    cluster.shows(isolated, "snapshot_apply_duration_seconds_count", &[], at_least(1)).await;
    let leading = cluster.leader().await;
    cluster.shows(leading, "follower_lag_entries", &follower, is(0)).await;
    fits(&cluster, isolated).await;

    // A snapshot on request.
    cluster.write(0..10).await;
    let leading = cluster.leader().await;
    let manual = SnapshotTrigger::Manual;
    cluster.nodes[&leading].take_snapshot(manual).await.expect("the node runs");
    let asked = [("trigger", "manual")];
    cluster.shows(leading, "snapshots_created_total", &asked, is(1)).await;
    cluster.shows(leading, "snapshots_created_total", &[("trigger", "size")], at_least(1)).await;
    let page = cluster.page();
    let count = of(&page, leading, "snapshot_size_bytes_count", &[]);
    assert_eq!(of(&page, leading, "snapshot_size_bytes_sum", &[]), count.map(|count| 8.0 * count));
    fits(&cluster, leading).await;

    // A request from a deposed leader.
    send_stale_entries(&cluster, leading, isolated).await;
    let stale = [("reason", "stale_term")];
    cluster.shows(isolated, "append_entries_rejected_total", &stale, at_least(1)).await;

    // The leader crashes and restarts.
    let changes = |page: &Samples, id| of(page, id, "leader_changes_total", &[]).expect("it runs");
    let others: Vec<u64> = (1..=3).filter(|id| *id != leading).collect();
    let before: Vec<f64> = others.iter().map(|id| changes(&cluster.page(), *id)).collect();
    cluster.stop(leading).await;
    let page = cluster.page();
    assert_eq!(of(&page, leading, "running", &[]), Some(0.0));
    assert_eq!(of(&page, leading, "current_leader", &[]), Some(-1.0));
    let next = cluster.leader().await;
    cluster
        .shows(next, "node_state", &[("node", &next.to_string())], state(NodeState::Leader))
        .await;
    cluster
        .shows(next, "node_state", &[("node", &leading.to_string())], state(NodeState::None))
        .await;
    for (id, before) in others.iter().zip(before) {
        cluster.shows(*id, "leader_changes_total", &[], |now| now > before).await;
    }
    cluster.start(leading).await;
    cluster.write(0..10).await;
    cluster.shows(leading, "running", &[], is(1)).await;
    let (name, next) = (leading.to_string(), cluster.leader().await);
    if leading != next {
        cluster.shows(next, "follower_lag_entries", &[("follower", &name)], is(0)).await;
    }
    fits(&cluster, next).await;
    fits(&cluster, leading).await;

    fill(&mut missing, &cluster);
    assert!(missing.is_empty(), "never filled: {missing:?}");
    knows_who_answered(&cluster).await;
    counts_what_is_new(&mut cluster, leading).await;
}

/// A process that starts with a log shows its index at once, and only counts later commits.
async fn counts_what_is_new(cluster: &mut Cluster, id: u64) {
    cluster.stop(id).await;
    cluster.write(0..10).await;
    let labels = [("group", "sums/0"), ("replica", "9")];
    let registry = cluster.registry.scope(labels).expect("labels");
    let held = cluster.places[&id].log.clone().get_log_state().await.expect("a log").last_log_id;
    let held = held.expect("entries").index;
    let place = cluster.places.get_mut(&id).expect("its place");
    place.probe = Probe::register(&registry, id).expect("a node that was not there");
    cluster.start(id).await;
    cluster.write(0..10).await;
    let last = cluster.seen(cluster.leader().await).last_log_index.expect("a log");
    cluster.shows(9, "commit_index", &[], at_least(last)).await;
    cluster.shows(9, "entries_committed_total", &[], |count| count >= (last - held) as f64).await;
    let page = cluster.page();
    let [index, count] = ["commit_index", "entries_committed_total"]
        .map(|name| of(&page, 9, name, &[]).expect("it runs"));
    assert_eq!(count, index - held as f64, "of {index}, {held} were there");
}

/// Only the leader has the time of each follower's last response.
async fn knows_who_answered(cluster: &Cluster) {
    let answered = "follower_last_heartbeat_timestamp_seconds";
    cluster
        .until("who leads, and nobody else, knows who answered", || {
            let leader = (1..=3).find(|id| cluster.seen(*id).state.is_leader())?;
            let page = cluster.page();
            let at = |id: u64, follower: u64| {
                of(&page, id, answered, &[("follower", &follower.to_string())])
            };
            let mut others = (1..=3).filter(|id| *id != leader);
            others.all(|id| at(leader, id) > Some(1.0) && at(id, leader) == Some(0.0)).then_some(())
        })
        .await;
}

/// Removes the series that have a meaningful value from the missing ones.
fn fill(missing: &mut BTreeSet<&str>, cluster: &Cluster) {
    let page = cluster.page();
    let tells = |name: &str| {
        let is = |sample: &str| sample == name || sample == format!("{name}_count");
        let mut of =
            page.iter().filter(|((sample, _), _)| sample.strip_prefix("raft_").is_some_and(is));
        of.any(|(_, value)| value.parse() != Ok(0.0))
    };
    missing.retain(|name| !tells(name));
}

async fn send_stale_entries(cluster: &Cluster, from: u64, to: u64) {
    let mut link = cluster.switchboard.of(from).new_client(to, &()).await;
    let vote = Vote::new_committed(0, from);
    let (prev_log_id, leader_commit) = (None, None);
    let request = AppendEntriesRequest { vote, prev_log_id, entries: Vec::new(), leader_commit };
    let answer = link.append_entries(request, RPCOption::new(LIMIT)).await;
    assert!(matches!(answer, Ok(AppendEntriesResponse::HigherVote(_))), "{answer:?}");
}
