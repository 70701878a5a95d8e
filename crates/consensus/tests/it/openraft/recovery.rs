//! Three nodes go through isolation, snapshots and restarts. The exported series must match the
//! nodes' own metrics.

use super::TIMEOUT;
use super::cluster::{Cluster, at_least, equals, is_state, sample_value, wait_for_matching_gauges};
use openraft::Vote;
use openraft::network::{RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use openraft::storage::RaftLogStorage as _;
use std::collections::BTreeSet;
use std::time::Instant;
use tachometer::catalogue::raft::{NodeState, RaftMetrics, SnapshotTrigger};
use tachometer::facade::openraft::Probe;
use test_support::text_format::Samples;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn the_metrics_of_three_nodes_stay_accurate_through_failures() {
    let mut cluster = Cluster::with_three_nodes().await;
    // The metrics that have not had a nonzero value yet. The scenario must exercise all of them.
    let mut missing: BTreeSet<&str> = RaftMetrics::NAMES.iter().copied().collect();

    // Elect a leader and write to it.
    let leader = cluster.leader().await;
    cluster.write(0..50).await;
    for id in 1..=3 {
        cluster.wait_for_sample(id, "last_applied", &[], at_least(50)).await;
        wait_for_matching_gauges(&cluster, id).await;
        cluster
            .wait_for_sample(id, "config_changes_total", &[("change", "add_node")], equals(3))
            .await;
    }
    let samples = cluster.scrape();
    let sum = |name: &str, labels: &[(&str, &str)]| -> f64 {
        (1..=3).filter_map(|id| sample_value(&samples, id, name, labels)).sum()
    };
    let won = sum("elections_total", &[("result", "won")]);
    assert!(won >= 1.0);
    let campaigns = won + sum("elections_total", &[("result", "lost")]);
    assert_eq!(sum("election_duration_seconds_count", &[]), campaigns);
    assert!(sample_value(&samples, leader, "votes_received", &[]) >= Some(2.0));
    assert_eq!(sum("proposals_total", &[("result", "ok")]), 50.0);
    // Each write is counted once, on the node that proposed it. Commit latency is sampled: each
    // timed entry also represents the entries before it, so the last few may not be counted yet.
    assert!(sum("commit_batch_entries_sum", &[]) >= 50.0);
    assert!(sum("commit_latency_seconds_count", &[]) >= 40.0);
    cluster.wait_for_sample(leader, "isr_size", &[], equals(3)).await;
    let mut successful_appends = 0.0;
    for follower in (1..=3).filter(|id| *id != leader) {
        let (name, node_metrics) = (follower.to_string(), cluster.node_metrics(leader));
        let last = node_metrics.last_log_index.expect("a log");
        cluster
            .wait_for_sample(leader, "follower_matched_index", &[("follower", &name)], equals(last))
            .await;
        cluster
            .wait_for_sample(leader, "follower_lag_entries", &[("follower", &name)], equals(0))
            .await;
        cluster
            .wait_for_sample(
                leader,
                "node_state",
                &[("node", &name)],
                is_state(NodeState::Follower),
            )
            .await;
        let requests = [("peer", name.as_str()), ("result", "ok"), ("rpc", "append_entries")];
        let succeeded = sample_value(&cluster.scrape(), leader, "rpc_requests_total", &requests);
        let sent = sample_value(
            &cluster.scrape(),
            leader,
            "append_entries_sent_total",
            &[("peer", &name)],
        );
        assert!(succeeded >= Some(1.0) && sent >= succeeded, "{succeeded:?} of {sent:?}");
        successful_appends += succeeded.unwrap_or_default();
        let leader = leader.to_string();
        let from = [("peer", leader.as_str())];
        let received =
            sample_value(&cluster.scrape(), follower, "append_entries_received_total", &from);
        assert!(received >= succeeded, "{received:?} of {succeeded:?}");
    }
    // Each of the 50 proposals needed a response from at least one follower. The other follower may
    // have received several entries in one request.
    assert!(successful_appends >= 50.0, "{successful_appends}");
    remove_recorded(&mut missing, &cluster);

    // A follower is isolated until the log is purged, and catches up from a snapshot.
    let isolated = leader % 3 + 1;
    let name = isolated.to_string();
    cluster.isolate(isolated, true);
    cluster.write(0..1).await;
    let behind_since = Instant::now();
    let current_leader = cluster.leader().await;
    let follower = [("follower", name.as_str())];
    cluster
        .wait_for_sample(current_leader, "follower_lag_seconds", &follower, |lag| lag > 1.0)
        .await;
    cluster.write(0..250).await;
    let current_leader = cluster.leader().await;
    cluster.wait_for_sample(current_leader, "follower_lag_entries", &follower, at_least(250)).await;
    cluster.wait_for_sample(current_leader, "max_follower_lag_entries", &[], at_least(250)).await;
    cluster.wait_for_sample(current_leader, "purged_index", &[], at_least(100)).await;
    // Purging the entries that the follower is missing does not change their age, so the lag must
    // be as long as the outage, with a tolerance of 0.7 seconds.
    let covers_whole_outage = |lag| lag + 0.7 >= behind_since.elapsed().as_secs_f64();
    cluster
        .wait_for_sample(current_leader, "follower_lag_seconds", &follower, covers_whole_outage)
        .await;
    cluster
        .wait_for_sample(
            current_leader,
            "node_state",
            &[("node", &name)],
            is_state(NodeState::None),
        )
        .await;
    let refused = [("error", "connection_refused"), ("peer", &name), ("rpc", "append_entries")];
    cluster.wait_for_sample(current_leader, "rpc_errors_total", &refused, at_least(1)).await;
    remove_recorded(&mut missing, &cluster);
    cluster.isolate(isolated, false);
    let received = [("direction", "receive"), ("result", "ok")];
    cluster.wait_for_sample(isolated, "snapshot_transfers_total", &received, at_least(1)).await;
    cluster
        .wait_for_sample(isolated, "snapshot_apply_duration_seconds_count", &[], at_least(1))
        .await;
    let current_leader = cluster.leader().await;
    cluster.wait_for_sample(current_leader, "follower_lag_entries", &follower, equals(0)).await;
    wait_for_matching_gauges(&cluster, isolated).await;

    // Trigger a snapshot manually.
    cluster.write(0..10).await;
    let current_leader = cluster.leader().await;
    let manual = SnapshotTrigger::Manual;
    cluster.nodes[&current_leader].take_snapshot(manual).await.expect("the node runs");
    let manual_trigger = [("trigger", "manual")];
    cluster
        .wait_for_sample(current_leader, "snapshots_created_total", &manual_trigger, equals(1))
        .await;
    cluster
        .wait_for_sample(
            current_leader,
            "snapshots_created_total",
            &[("trigger", "size")],
            at_least(1),
        )
        .await;
    let samples = cluster.scrape();
    // Each Raft snapshot of the test's state machine is one `u64`, which takes 8 bytes.
    let count = sample_value(&samples, current_leader, "snapshot_size_bytes_count", &[]);
    assert_eq!(
        sample_value(&samples, current_leader, "snapshot_size_bytes_sum", &[]),
        count.map(|count| 8.0 * count)
    );
    wait_for_matching_gauges(&cluster, current_leader).await;

    // A request with an old term, as from a deposed leader, is counted as rejected.
    send_stale_entries(&cluster, current_leader, isolated).await;
    let stale = [("reason", "stale_term")];
    cluster.wait_for_sample(isolated, "append_entries_rejected_total", &stale, at_least(1)).await;

    // The leader crashes and restarts.
    let changes = |samples: &Samples, id| {
        sample_value(samples, id, "leader_changes_total", &[]).expect("the series is exported")
    };
    let followers: Vec<u64> = (1..=3).filter(|id| *id != current_leader).collect();
    let changes_before: Vec<f64> =
        followers.iter().map(|id| changes(&cluster.scrape(), *id)).collect();
    cluster.stop(current_leader).await;
    let samples = cluster.scrape();
    assert_eq!(sample_value(&samples, current_leader, "running", &[]), Some(0.0));
    assert_eq!(sample_value(&samples, current_leader, "current_leader", &[]), Some(-1.0));
    let next_leader = cluster.leader().await;
    cluster
        .wait_for_sample(
            next_leader,
            "node_state",
            &[("node", &next_leader.to_string())],
            is_state(NodeState::Leader),
        )
        .await;
    cluster
        .wait_for_sample(
            next_leader,
            "node_state",
            &[("node", &current_leader.to_string())],
            is_state(NodeState::None),
        )
        .await;
    for (id, before) in followers.iter().zip(changes_before) {
        cluster.wait_for_sample(*id, "leader_changes_total", &[], |now| now > before).await;
    }
    cluster.start(current_leader).await;
    cluster.write(0..10).await;
    cluster.wait_for_sample(current_leader, "running", &[], equals(1)).await;
    let name = current_leader.to_string();
    let next_leader = cluster.leader().await;
    if current_leader != next_leader {
        cluster
            .wait_for_sample(next_leader, "follower_lag_entries", &[("follower", &name)], equals(0))
            .await;
    }
    wait_for_matching_gauges(&cluster, next_leader).await;
    wait_for_matching_gauges(&cluster, current_leader).await;

    remove_recorded(&mut missing, &cluster);
    // The probe is not told the sizes of entries.
    assert_eq!(Vec::from_iter(missing), ["append_entries_sent_bytes_total", "log_bytes"]);
    check_last_response_times(&cluster).await;
    check_restart_with_new_probe(&mut cluster, current_leader).await;
}

/// Checks a node that starts in a new process with an existing log. The node must export its full
/// commit index, but count only the entries that were not in its log at startup.
async fn check_restart_with_new_probe(cluster: &mut Cluster, id: u64) {
    cluster.stop(id).await;
    cluster.write(0..10).await;
    let labels = [("group", "sums/0"), ("replica", "9")];
    // A scope that was not used before, replica 9, stands in for the new process.
    let registry = cluster.registry.scope(labels).expect("labels");
    let existing =
        cluster.durable_states[&id].log.clone().get_log_state().await.expect("a log").last_log_id;
    let existing = existing.expect("entries").index;
    let durable = cluster.durable_states.get_mut(&id).expect("the node has durable state");
    durable.probe = Probe::register(&registry, id).expect("the scope is unused");
    cluster.start(id).await;
    cluster.write(0..10).await;
    let last = cluster.node_metrics(cluster.leader().await).last_log_index.expect("a log");
    cluster.wait_for_sample(9, "commit_index", &[], at_least(last)).await;
    cluster
        .wait_for_sample(9, "entries_committed_total", &[], |count| {
            count >= (last - existing) as f64
        })
        .await;
    let samples = cluster.scrape();
    let [index, count] = ["commit_index", "entries_committed_total"]
        .map(|name| sample_value(&samples, 9, name, &[]).expect("the series is exported"));
    assert_eq!(count, index - existing as f64, "{existing} of {index} entries existed at startup");
}

/// Checks that only the leader exports a nonzero time for each follower's last response.
async fn check_last_response_times(cluster: &Cluster) {
    let name = "follower_last_heartbeat_timestamp_seconds";
    cluster
        .wait_until("only the leader has the followers' response times", || {
            let leader = (1..=3).find(|id| cluster.node_metrics(*id).state.is_leader())?;
            let samples = cluster.scrape();
            let response_time = |id: u64, follower: u64| {
                sample_value(&samples, id, name, &[("follower", &follower.to_string())])
            };
            let mut followers = (1..=3).filter(|id| *id != leader);
            followers
                .all(|id| {
                    response_time(leader, id) > Some(1.0) && response_time(id, leader) == Some(0.0)
                })
                .then_some(())
        })
        .await;
}

/// Removes from `missing` the names of the metrics that have a nonzero sample.
fn remove_recorded(missing: &mut BTreeSet<&str>, cluster: &Cluster) {
    let samples = cluster.scrape();
    let is_nonzero = |name: &str| {
        let is_sample = |sample: &str| sample == name || sample == format!("{name}_count");
        let mut matching = samples
            .iter()
            .filter(|((sample, _), _)| sample.strip_prefix("raft_").is_some_and(is_sample));
        matching.any(|(_, value)| value.parse() != Ok(0.0))
    };
    missing.retain(|name| !is_nonzero(name));
}

/// Sends an append-entries request with term 0, and checks that node `to` rejects it.
async fn send_stale_entries(cluster: &Cluster, from: u64, to: u64) {
    let mut link = cluster.switchboard.of(from).new_client(to, &()).await;
    let vote = Vote::new_committed(0, from);
    let (prev_log_id, leader_commit) = (None, None);
    let request = AppendEntriesRequest { vote, prev_log_id, entries: Vec::new(), leader_commit };
    let response = link.append_entries(request, RPCOption::new(TIMEOUT)).await;
    assert!(matches!(response, Ok(AppendEntriesResponse::HigherVote(_))), "{response:?}");
}
