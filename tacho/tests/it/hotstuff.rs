//! Checks the metrics of a real HotStuff cluster through each of its faults.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use crate::common::command::{has_in_order, last_round, output, output_until, tacho};
use crate::common::scrape::{Sample, ScrapeResponse, get};
use crate::common::start_served_monitor;
use tacho::hotstuff::cluster::Cluster;
use tacho::hotstuff::config::{ClusterConfig, LIGHTEST_REPLICA, REPLICAS};
use tacho::hotstuff::fault::Fault;
use tacho::load::Load;
use tacho::system::System;
use tachometer::catalogue::hotstuff2::{
    ConsensusMetrics, NetworkMetrics, PerformanceMetrics, StateMetrics, StorageMetrics,
};

/// The timeout for waiting on a condition, long enough for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Metrics that this test does not require to have data. An honest in-memory cluster never sets
/// most of them (see `tacho::hotstuff`). The rest are usually 0 when scraped, and are covered by
/// the network's tests.
const NOT_EXERCISED: [&str; 5] = [
    "bandwidth_limit_bytes",
    "contracts",
    "message_queue_length",
    "safety_violations_total",
    "storage_errors_total",
];

/// Metrics for which the cluster has no hook.
const NOT_RECORDED: [&str; 14] = [
    "cache_requests_total",
    "message_processing_duration_seconds",
    "state_queries_total",
    "state_query_duration_seconds",
    "state_snapshot_duration_seconds",
    "state_snapshots_total",
    "state_transition_duration_seconds",
    "state_transitions_total",
    "storage_batch_duration_seconds",
    "storage_batch_operations",
    "storage_operations_total",
    "storage_read_duration_seconds",
    "storage_write_duration_seconds",
    "vote_processing_duration_seconds",
];

/// Metrics that are computed by recording rules.
const DERIVED: [&str; 7] = [
    "transaction_throughput",
    "block_throughput",
    "consensus_throughput",
    "consensus_efficiency",
    "network_efficiency",
    "message_delivery_ratio",
    "storage_utilization_ratio",
];

async fn until(what: &str, mut condition: impl FnMut() -> bool) {
    let started_at = Instant::now();
    while !condition() {
        assert!(started_at.elapsed() < TIMEOUT, "timed out waiting until {what}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

fn height(cluster: &Cluster, replica: u64) -> u64 {
    let progress = cluster.progress(replica).expect("the store can be read");
    progress.committed_height.expect("a block was committed")
}

fn from_replica(replica: u64) -> impl Fn(&Sample) -> bool {
    move |sample| sample.has("replica", &replica.to_string())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn all_reachable_metrics_are_filled_and_consistent() {
    let (monitor, address) = start_served_monitor(Cluster::DESCRIPTOR.built_in_rules);
    let config = ClusterConfig { metrics: Some(monitor.registry().clone()) };
    let cluster = Cluster::start(config).await.expect("the cluster starts");
    let load = Load::start(&cluster, 8);
    let names = [
        ConsensusMetrics::NAMES,
        PerformanceMetrics::NAMES,
        NetworkMetrics::NAMES,
        StorageMetrics::NAMES,
        StateMetrics::NAMES,
    ];
    let mut missing: BTreeSet<&str> = names.concat().into_iter().collect();
    for name in NOT_EXERCISED.iter().chain(&NOT_RECORDED) {
        assert!(missing.remove(name), "{name} is not in the catalogue");
    }
    let mut scrape = || {
        let scraped = ScrapeResponse::fetch(address);
        missing.retain(|name| !scraped.has_data(&format!("hotstuff_{name}")));
        assert_consistent(&scraped);
        scraped
    };
    // All faults target the replica with the least voting power, so the rest keep committing.
    let is_lightest = from_replica(LIGHTEST_REPLICA);
    until("transactions are final", || {
        scrape().sum("hotstuff_transactions_committed_total") > 100.0
    })
    .await;

    cluster.switch().set_byzantine(LIGHTEST_REPLICA, true);
    until("the altered vote is detected", || {
        let is_invalid_vote = |sample: &Sample| {
            sample.has("validator", &LIGHTEST_REPLICA.to_string())
                && sample.has("kind", "invalid_signature")
        };
        scrape().sum_where("hotstuff_byzantine_behaviors_total", is_invalid_vote) > 0.0
    })
    .await;
    cluster.switch().set_byzantine(LIGHTEST_REPLICA, false);

    cluster.switch().set_isolated(LIGHTEST_REPLICA, true);
    until("the partition is seen", || {
        let scraped = scrape();
        // The isolated replica has lost three peers, and each of those peers has lost one.
        let affected_peers = "hotstuff_partition_affected_peers";
        scraped.sum_where(affected_peers, &is_lightest) == 3.0 && scraped.sum(affected_peers) == 6.0
    })
    .await;
    cluster.switch().set_isolated(LIGHTEST_REPLICA, false);

    cluster.stop(LIGHTEST_REPLICA).await.expect("the replica stops");
    let height_at_stop = height(&cluster, LIGHTEST_REPLICA);
    let timed_out_views = |scraped: &ScrapeResponse| {
        scraped.sum_where("hotstuff_view_changes_total", |sample| sample.has("reason", "timeout"))
    };
    let timeouts = timed_out_views(&scrape());
    until("views fail without the replica", || timed_out_views(&scrape()) >= timeouts + 3.0).await;
    until("the other replicas keep committing", || height(&cluster, 1) > height_at_stop + 5).await;
    let scraped = scrape();
    // Each of the three running replicas has two active peers. A stopped peer is no partition.
    assert_eq!(scraped.sum_where("hotstuff_active_peers", |sample| !is_lightest(sample)), 6.0);
    assert_eq!(scraped.sum_where("hotstuff_active_peers", &is_lightest), 0.0);
    assert_eq!(scraped.sum("hotstuff_partition_affected_peers"), 0.0);
    cluster.restart(LIGHTEST_REPLICA).await.expect("the replica starts");
    let target_height = height(&cluster, 1);
    until("the replica has caught up", || height(&cluster, LIGHTEST_REPLICA) > target_height).await;
    until("the metrics show that the replica has caught up", || {
        scrape().sum_where("hotstuff_committed_height", &is_lightest) > target_height as f64
    })
    .await;
    cluster.check().await.expect("all replicas run");
    // Replicas report their proposals asynchronously, so wait for them.
    until("all committed blocks are counted as proposed", || {
        scrape().sum("hotstuff_blocks_proposed_total") > target_height as f64
    })
    .await;

    load.stop().await;
    until("all derived metrics exist", || has_all_derived_metrics(address)).await;
    let scraped = scrape();
    assert!(missing.is_empty(), "never filled: {missing:?}");
    // The manual says that only queries have the results of recording rules.
    assert!(DERIVED.iter().all(|name| !scraped.has_data(&format!("hotstuff_{name}"))));
    scraped.assert_histograms_are_consistent();
    assert!(scraped.samples("hotstuff_current_view").count() == REPLICAS as usize);
    for block in 0..=height(&cluster, LIGHTEST_REPLICA).min(target_height) {
        let hashes: BTreeSet<_> = (1..=REPLICAS)
            .map(|id| cluster.replica(id).expect("the replica exists").block_at(block))
            .collect();
        assert!(hashes.len() == 1 && !hashes.contains(&None), "block {block}");
    }
    cluster.shutdown().await.expect("the cluster stops");
    assert_eq!(ScrapeResponse::fetch(address).sum("hotstuff_active_peers"), 0.0);
}

/// Returns whether every derived metric has a value.
fn has_all_derived_metrics(address: SocketAddr) -> bool {
    DERIVED.iter().all(|name| {
        let path = format!("/api/v1/query?query=hotstuff_{name}");
        let (_, response) = get(address, &path).expect("the listener is running");
        assert!(response.contains("\"status\":\"success\""), "{response}");
        response.contains("\"replica\":\"1\"")
    })
}

/// Checks causality: an effect never appears in a scrape without its cause.
fn assert_consistent(scraped: &ScrapeResponse) {
    let sum = |name: &str| scraped.sum(&format!("hotstuff_{name}"));
    let sum_with = |name: &str, key: &str, value: &str| {
        scraped.sum_where(&format!("hotstuff_{name}"), |sample| sample.has(key, value))
    };
    for kind in ["proposal", "vote", "new_view", "advance_view", "timeout", "sync"] {
        let (sent, received) = (
            sum_with("messages_sent_total", "kind", kind),
            sum_with("messages_received_total", "kind", kind),
        );
        assert!(received <= sent, "{received} of {sent} messages of kind {kind} received");
    }
    assert!(sum("bytes_received_total") <= sum("bytes_sent_total"));
    assert!(sum("view_change_duration_seconds_count") <= sum("view_changes_total"));
    let transactions = sum("transactions_committed_total");
    assert_eq!(transactions, sum("block_transactions_sum"));
    assert!(sum("blocks_committed_total") >= sum("block_transactions_count"));
    for id in 1..=REPLICAS {
        let id = id.to_string();
        // Heights start at 0, so a replica at `height` has committed at most `height + 1` blocks.
        let height = sum_with("committed_height", "replica", &id);
        let committed = sum_with("blocks_committed_total", "replica", &id);
        assert!(committed <= height + 1.0, "replica {id}: {committed} blocks to height {height}");
        // A replica that catches up receives only the latest certificate, so it counts fewer
        // certificates than blocks. Together, the replicas have at least one per block.
        assert!(sum("quorum_certificates_total") >= committed);
    }
    assert_eq!(sum("safety_violations_total"), 0.0);
    let of_the_liar =
        sum_with("byzantine_behaviors_total", "validator", &LIGHTEST_REPLICA.to_string());
    assert_eq!(sum("byzantine_behaviors_total"), of_the_liar, "an honest validator is accused");
}

#[test]
#[ignore = "slow"]
fn stopping_a_replica_fires_and_resolves_alerts() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("rules.yml");
    let rules = "groups: [{name: test, rules: [\
                 {alert: PeerGone, expr: hotstuff_active_peers < 3, labels: {severity: page}}, \
                 {alert: ViewsFail, expr: 'sum(increase(hotstuff_view_changes_total{reason=\"timeout\"}[1m])) > 0 \
                 and count(hotstuff_active_peers < 3) > 0'}]}]";
    std::fs::write(&file, rules).expect("the file is written");
    let line = "hotstuff --clients 8 --for 90s --stop-replica 3s --listen off --json --rules";
    let (output, out, err) = output_until(tacho(line).arg(&file), |err| {
        let sequence = ["was stopped", "firing: PeerGone{", "was restarted", "resolved: PeerGone{"];
        has_in_order(err, &sequence) && has_in_order(err, &["was stopped", "firing: ViewsFail"])
    });
    assert!(output.status.success(), "{err}");
    let summary: serde_json::Value = serde_json::from_str(&out).expect("JSON");
    assert_eq!(
        (&summary["setup"], &summary["log"]),
        (&"4 replicas".into(), &serde_json::Value::Null)
    );
    let events = summary["events"].as_array().expect("events");
    // Returns the index of the first matching event at or after `from`. Panics if there is none.
    let find_event = |from: usize, predicate: &dyn Fn(&serde_json::Value) -> bool| {
        let found = events.iter().skip(from).position(predicate);
        from + found.unwrap_or_else(|| panic!("{out}\n{err}"))
    };
    let alert = |event: &serde_json::Value, name: &str, state: &str| {
        event["event"] == "alert" && event["name"] == name && event["state"] == state
    };
    let stopped = find_event(0, &|event| event["event"] == "replica_stopped");
    let peer_gone = find_event(stopped, &|event| alert(event, "PeerGone", "firing"));
    find_event(stopped, &|event| alert(event, "ViewsFail", "firing"));
    let restarted = find_event(peer_gone, &|event| event["event"] == "replica_restarted");
    find_event(restarted, &|event| alert(event, "PeerGone", "resolved"));
    let rows = summary["distributions"].as_array().expect("rows");
    let row = |name: &str| rows.iter().find(|row| row["name"] == name).expect(name);
    let acknowledged = summary["acknowledged"].as_u64().expect("a number");
    let responses = row("client, end to end")["count"].as_u64().expect("a number");
    assert!(acknowledged <= responses, "{acknowledged} acknowledged, {responses} responses");
    assert!(
        err.contains("transactions/s  view ") && err.contains("alert firing: PeerGone{"),
        "{err}"
    );
}

#[test]
#[ignore = "slow"]
fn a_comparison_reports_throughput_and_cpu_relative_to_paused_metrics() {
    let line = "hotstuff --compare --rounds 1 --clients 8 --for 1s --json";
    let (output, out, err) = output(tacho(line));
    assert!(output.status.success(), "{err}");
    let comparison: serde_json::Value = serde_json::from_str(&out).expect("JSON");
    for name in ["throughput", "processor"] {
        let estimate = &comparison[name];
        assert!(estimate["ratio"].as_f64().is_some_and(|ratio| ratio > 0.0), "{out}");
        // One round is too few for a confidence interval.
        assert!(estimate["interval"].is_null(), "{out}");
    }
    // A round has two trials with metrics, and two with paused metrics.
    assert_eq!(last_round(&err).matches(" metrics: ").count(), 4, "{err}");
}

/// The terminal has only the diagnoses of alerts that fire.
#[test]
#[ignore = "slow"]
fn each_fault_flag_prints_its_sentence_with_its_default_duration() {
    let faults = [
        ("--crowd-storage", "Validator 4 is running out of storage: 95 % is in use"),
        ("--byzantine-replica", "Validator 4 has violated the protocol: invalid signature."),
        ("--stop-replica", "Validator 4 is down"),
        ("--isolate-replica", "Validator 4 is cut off from the other validators"),
        ("--halt-commits", "The chain has been halted"),
        ("--slow-network", "The network is slow"),
    ];
    for (flag, sentence) in faults {
        let line = format!("hotstuff {flag} --clients 1 --for 5m --listen off");
        let (output, _, err) = output_until(&mut tacho(&line), |err| err.contains(sentence));
        assert!(output.status.success(), "{err}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_halt_shows_in_the_alerts_in_top_and_in_diagnose() {
    let (monitor, address) = start_served_monitor(Cluster::DESCRIPTOR.built_in_rules);
    let config = ClusterConfig { metrics: Some(monitor.registry().clone()) };
    let cluster = Cluster::start(config).await.expect("the cluster starts");
    until("all replicas report commits", || {
        ScrapeResponse::fetch(address).sum("hotstuff_blocks_committed_total") > 40.0
    })
    .await;
    Fault::HaltCommits.set(&cluster, true).await.expect("the cluster runs");
    let sentence = "s: validator 1, with 29 % of the power, misses its proposals";
    until(sentence, || get(address, "/api/v1/alerts").is_ok_and(|it| it.1.contains(sentence)))
        .await;
    for (command, parts) in [
        ("top --once", &["Validators", "│1 ", "blocks commits"][..]),
        ("diagnose", &["The chain has been halted"]),
    ] {
        let line = format!("{command} http://{address}");
        until(command, || has_in_order(&output(tacho(&line)).1, parts)).await;
    }
    cluster.shutdown().await.expect("the cluster stops");
}
