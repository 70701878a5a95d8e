//! Tests of a running cluster on a network that misbehaves.

use hotstuff_rs::hotstuff::messages::Proposal;
use hotstuff_rs::hotstuff::types::PhaseCertificate;
use hotstuff_rs::types::block::Block;
use hotstuff_rs::types::data_types::{BlockHeight, ChainID, ViewNumber};
use tachometer::Registry;

use super::*;
use crate::hotstuff::cluster::Cluster;
use crate::hotstuff::config::{ClusterConfig, LIGHTEST_REPLICA};
use crate::hotstuff::transaction::block_data;

async fn start(registry: &Registry) -> Cluster {
    let config = ClusterConfig { metrics: Some(registry.clone()) };
    Cluster::start(config).await.expect("the cluster starts")
}

/// Sends replica 1 a second block for the next view that the lightest replica leads. Replica 1
/// collects the votes of that view.
fn equivocate(cluster: &Cluster) {
    let current = cluster.progress(1).expect("the store can be read").view;
    // Of every seven views, the lightest replica leads the fourth.
    let view = ViewNumber::new((current + 4).next_multiple_of(7) + 3);
    let (data, hash) = block_data(&[]);
    let block = Block::new(BlockHeight::new(0), PhaseCertificate::genesis_pc(), hash, data);
    let proposal = Proposal { chain_id: ChainID::new(1), view, block };
    let bytes = Message::from(HotStuffMessage::Proposal(proposal)).try_to_vec().expect("bytes");
    let payload = Payload::Message(MessageKind::Proposal, bytes.into());
    cluster.switch().deliver(LIGHTEST_REPLICA, 1, payload, || {}).expect("replica 1 runs");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn only_the_leader_is_accused_of_its_equivocation() {
    let registry = Registry::new();
    let engine = test_support::manual_engine(&registry);
    let cluster = start(&registry).await;
    let accusations = |labels: &[(&str, &str)]| {
        let snapshot = engine.refresh();
        snapshot.counter_with("hotstuff_byzantine_behaviors_total", labels).expect("a counter")
    };
    // Wait for two, so that the votes on the first pair of blocks have been handled.
    test_support::loopback::wait_until("two accusations", || {
        equivocate(&cluster);
        accusations(&[]) >= 2
    });
    cluster.shutdown().await.expect("the cluster stops");
    let proven = [("replica", "1"), ("validator", "4"), ("kind", "equivocation")];
    assert_eq!(accusations(&[]), accusations(&proven));
    assert_eq!(engine.refresh().counter("hotstuff_safety_violations_total"), Ok(0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn latencies_lie_between_the_network_delay_and_the_time_that_clients_wait() {
    const DELAY: Duration = Duration::from_millis(30);
    const WRITES: u64 = 3;
    let registry = Registry::new();
    let engine = test_support::manual_engine(&registry);
    let cluster = start(&registry).await;
    cluster.switch().set_delay(DELAY);
    let (mut client, started_at) = (cluster.client(), Instant::now());
    for _ in 0..WRITES {
        client.put(0, [1; 16]).await.expect("the transaction commits");
    }
    let waited = started_at.elapsed();
    cluster.shutdown().await.expect("the cluster stops");
    let (snapshot, lifetime) = (engine.refresh(), started_at.elapsed());

    // A commit needs three views, each with the delivery of a proposal and of the votes. Allow for
    // one delivery less, and for clocks whose rates differ by 1 %.
    let shortest = DELAY * 5;
    let end_to_end = snapshot.histogram("hotstuff_end_to_end_duration_seconds").expect("a series");
    let sum = Duration::from_nanos(end_to_end.sum() as u64);
    assert_eq!(end_to_end.count(), WRITES);
    assert!(shortest * WRITES as u32 <= sum && sum <= waited.mul_f64(1.01), "{sum:?}, {waited:?}");
    let name = "hotstuff_transaction_confirmation_duration_seconds";
    let confirmation = snapshot.histogram(name).expect("a series");
    assert_eq!(confirmation.count(), WRITES);
    let [min, max] =
        [confirmation.min(), confirmation.max()].map(|ns| ns.map(Duration::from_nanos));
    assert!(min >= Some(shortest) && max <= Some(lifetime), "{min:?} to {max:?} of {lifetime:?}");

    let slowest = snapshot.slowest().iter().max_by_key(|block| block.duration());
    let slowest = slowest.expect("a slowest block");
    assert_eq!(slowest.metric(), "hotstuff_block_commit_duration_seconds");
    assert!(slowest.duration() >= shortest, "{slowest:?}");
    for stage in ["certify", "lock", "commit"] {
        let total =
            snapshot.counter_with("hotstuff_block_stage_seconds_total", &[("stage", stage)]);
        assert!(total.expect("a counter") >= DELAY.as_nanos() as u64, "{stage}");
    }
}
