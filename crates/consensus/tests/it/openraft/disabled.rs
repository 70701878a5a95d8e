//! Tests that a `Probe`, which records an openraft node's metrics, records nothing while it is
//! paused or off.

use super::TIMEOUT;
use super::cluster::{Cluster, is_state, sample_value};
use super::network::Switchboard;
use super::store::{Log, Machine, Types};
use openraft::{Config, Raft};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tachometer::Registry;
use tachometer::catalogue::raft::NodeState;
use tachometer::facade::openraft::Probe;
use test_support::text_format::Samples;
use test_support::{manual_engine, render_text};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_paused_probe_records_nothing_and_resumes_cleanly() {
    let cluster = Cluster::with_three_nodes().await;
    let pause = |is_paused| {
        for node in cluster.durable_states.values() {
            node.probe.pause(is_paused);
        }
    };
    let sum = |samples: &Samples, name: &str, labels: &[(&str, &str)]| -> f64 {
        (1..=3).filter_map(|id| sample_value(samples, id, name, labels)).sum()
    };
    let proposals = |samples: &Samples| sum(samples, "proposals_total", &[("result", "ok")]);
    let commits = |samples: &Samples| sum(samples, "commit_latency_seconds_count", &[]);
    cluster.write(0..5).await;
    pause(true);
    assert!(cluster.durable_states.values().all(|node| !node.probe.is_on()));
    let before = cluster.scrape();
    cluster.write(5..15).await;
    // Pause for longer than a peer may be silent before it counts as down.
    tokio::time::sleep(Duration::from_millis(1_500)).await;
    let after = cluster.scrape();
    assert_eq!((proposals(&before), proposals(&after)), (5.0, 5.0));
    assert_eq!(commits(&after), commits(&before));

    pause(false);
    cluster.write(15..20).await;
    assert_eq!(proposals(&cluster.scrape()), 10.0);
    // The 10 commits during the pause are not recorded afterwards. The bound allows for the 5 new
    // writes and one more entry.
    assert!(commits(&cluster.scrape()) <= commits(&before) + 6.0);
    // The pause does not count as time without a response, so no follower is reported as down.
    let leader = cluster.leader().await;
    for _ in 0..20 {
        tokio::time::sleep(Duration::from_millis(20)).await;
        for follower in (1..=3).filter(|id| *id != leader) {
            let name = follower.to_string();
            let exported =
                sample_value(&cluster.scrape(), leader, "node_state", &[("node", &name)]);
            assert!(
                exported.is_some_and(is_state(NodeState::Follower)),
                "{follower}: {exported:?}"
            );
        }
    }
}

/// With a probe that is off, the node works as usual and no series is registered.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_probe_that_is_off_records_nothing() {
    let registry = Registry::new();
    let engine = manual_engine(&registry);
    let probe = Probe::<Types>::off();
    let network = probe.network(Switchboard::default().of(1));
    let log = probe.log(Log::default());
    let machine = probe.state_machine(Machine::default());
    let config = Arc::new(Config::default());
    let raft = Raft::new(1, config, network, log, machine).await.expect("a node");
    let node = probe.follow(raft);
    node.initialize(BTreeMap::from([(1, ())])).await.expect("a new cluster");
    let timeout = Some(TIMEOUT);
    node.wait(timeout)
        .metrics(|status| status.current_leader == Some(1), "the node is elected")
        .await
        .expect("a sole voter elects itself");
    assert_eq!(node.client_write(7).await.expect("the leader accepts the write").data, 7);
    node.shutdown().await.expect("the node shuts down");
    assert!(!probe.is_on() && probe.metrics().is_none());
    assert!(!render_text(&engine).contains("raft_"));
}
