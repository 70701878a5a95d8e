//! Tests of delivery, faults and the metrics of the in-memory network.

use hotstuff_rs::block_sync::messages::BlockSyncRequest;
use hotstuff_rs::hotstuff::messages::PhaseVote;
use hotstuff_rs::hotstuff::types::Phase;
use hotstuff_rs::pacemaker::messages::TimeoutVote;
use hotstuff_rs::pacemaker::types::TimeoutCertificate;
use hotstuff_rs::types::data_types::{
    BlockHeight, ChainID, SignatureBytes, SignatureSet, ViewNumber,
};
use tachometer::{Engine, ManualClock, Registry, Snapshot};

use super::*;

struct TestNetwork {
    engine: Engine,
    switch: Arc<Switch>,
    endpoints: Vec<Endpoint>,
}

/// Connects all replicas.
fn test_network() -> TestNetwork {
    let registry = Registry::new();
    let clock = ManualClock::at(Duration::ZERO);
    let engine =
        Engine::builder().registry(&registry).manual(&clock).start().expect("the engine starts");
    let probe = |id| Probe::register(&registry, id).expect("the metrics register");
    let probes: Vec<Probe> = (1..=REPLICAS).map(probe).collect();
    let switch = Arc::new(Switch::new(Members::new(), &probes));
    let endpoints = (1..=REPLICAS).map(|id| switch.connect(id)).collect();
    TestNetwork { engine, switch, endpoints }
}

impl TestNetwork {
    fn send(&mut self, from: ReplicaId, to: ReplicaId, message: impl Into<Message>) {
        let key = self.switch.members().key(to);
        self.endpoints[from as usize - 1].send(key, message.into());
    }

    fn receive(&mut self, id: ReplicaId) -> Option<(ReplicaId, Message)> {
        let (key, message) = self.endpoints[id as usize - 1].recv()?;
        Some((self.switch.members().id(&key).expect("a member"), message))
    }

    fn snapshot(&self) -> Arc<Snapshot> {
        self.engine.refresh()
    }
}

fn request() -> BlockSyncRequest {
    BlockSyncRequest { chain_id: ChainID::new(1), start_height: BlockHeight::new(7), limit: 3 }
}

fn signature() -> SignatureBytes {
    SignatureBytes::try_from_slice(&[0; 64]).expect("64 bytes")
}

#[test]
fn sender_and_receiver_count_exact_bytes() {
    let mut network = test_network();
    network.send(1, 2, request());
    network.send(1, 1, request());
    // The message that replica 1 sends to itself is delivered, but has no metrics.
    assert_eq!((network.switch.inbox_len(2), network.switch.delivered()), (1, 2));
    let sent = network.snapshot();
    let count = |snapshot: &Snapshot, name: &str, replica: &str| {
        snapshot.counter_with(name, &[("replica", replica)]).unwrap_or(0)
    };
    let bytes = Message::from(request()).try_to_vec().expect("bytes").len() as u64;
    assert_eq!(count(&sent, "hotstuff_bytes_sent_total", "1"), bytes);
    assert_eq!(count(&sent, "hotstuff_bytes_received_total", "2"), 0);
    let (from, message) = network.receive(2).expect("the value exists");
    assert!(from == 1 && matches!(message, Message::BlockSyncMessage(_)));
    let received = network.snapshot();
    assert_eq!(count(&received, "hotstuff_bytes_received_total", "2"), bytes);
    assert_eq!(network.switch.inbox_len(2), 0);
    assert!(network.receive(2).is_none());
}

#[test]
fn messages_to_unreachable_replicas_are_lost() {
    let mut network = test_network();
    network.switch.set_isolated(3, true);
    network.send(1, 3, request());
    network.send(3, 3, request());
    network.switch.disconnect(2);
    network.send(1, 2, request());
    let snapshot = network.snapshot();
    let count = |name: &str, label| snapshot.counter_with(name, &[label]).expect(name);
    let failed = "hotstuff_connection_failures_total";
    assert_eq!(count("hotstuff_messages_lost_total", ("replica", "1")), 2);
    assert_eq!(count(failed, ("error", "network")), 1);
    assert_eq!(count(failed, ("error", "connection_refused")), 1);
    assert_eq!(count("hotstuff_messages_lost_total", ("replica", "3")), 0);
    let gauge = |name: &str, id: &str| snapshot.gauge_with(name, &[("replica", id)]).expect(name);
    // Of the peers of replica 1, replica 2 is stopped, 3 is isolated, and only 4 is reachable.
    assert_eq!(gauge("hotstuff_active_peers", "1"), 1.0);
    assert_eq!(gauge("hotstuff_partition_affected_peers", "1"), 1.0);
    assert_eq!(gauge("hotstuff_active_peers", "3"), 0.0);
    network.switch.set_isolated(3, false);
    network.send(1, 3, request());
    assert!(network.receive(3).is_some());
}

#[test]
fn a_muted_replica_still_receives() {
    let mut network = test_network();
    network.switch.set_muted(3, true);
    network.send(3, 1, request());
    network.send(1, 3, request());
    assert!(network.receive(1).is_none());
    assert!(network.receive(3).is_some());
    assert!(!network.switch.can_deliver(1, 3, MessageKind::Vote));
    assert!(network.switch.can_deliver(3, 3, MessageKind::Vote));
    network.switch.set_muted(3, false);
    network.send(3, 1, request());
    assert!(network.receive(1).is_some());
}

#[test]
fn a_slow_network_delays_messages_without_loss() {
    let mut network = test_network();
    let delay = Duration::from_millis(40);
    network.switch.set_delay(delay);
    let start = Instant::now();
    network.send(1, 1, request());
    network.send(1, 2, request());
    network.send(3, 2, request());
    assert!(network.receive(1).is_some(), "a message to itself is not delayed");
    let senders: Vec<_> = (0..2).filter_map(|_| Some(network.receive(2)?.0)).collect();
    assert!(senders == [1, 3] && start.elapsed() >= delay, "{senders:?}");
    let snapshot = network.snapshot();
    let latency = snapshot
        .histogram_with("hotstuff_peer_latency_seconds", &[("peer", "2"), ("replica", "1")]);
    // The histogram's values are in nanoseconds.
    assert!(latency.expect("a latency histogram").min() >= Some(40_000_000));
    network.switch.set_delay(Duration::ZERO);
    assert!(network.switch.delivery_time().is_none());
}

#[test]
fn only_byzantine_votes_and_timeout_votes_are_altered() {
    let mut network = test_network();
    let block = CryptoHash::new([9; 32]);
    let (chain_id, view) = (ChainID::new(1), ViewNumber::new(5));
    let vote = PhaseVote { chain_id, view, block, phase: Phase::Generic, signature: signature() };
    let delivered_block = |network: &mut TestNetwork| {
        network.send(4, 1, HotStuffMessage::PhaseVote(vote.clone()));
        match network.receive(1) {
            Some((
                4,
                Message::ProgressMessage(ProgressMessage::HotStuffMessage(
                    HotStuffMessage::PhaseVote(vote),
                )),
            )) => vote.block,
            _ => panic!("expected a vote"),
        }
    };
    assert!(delivered_block(&mut network) == block);
    network.switch.set_byzantine(4, true);
    assert!(delivered_block(&mut network) != block);
    network.switch.set_byzantine(4, false);
    assert!(delivered_block(&mut network) == block);

    let certificate = TimeoutCertificate { chain_id, view, signatures: SignatureSet::genesis() };
    let signature = signature();
    let vote = TimeoutVote { chain_id, view, signature, highest_tc: Some(certificate) };
    network.send(1, 2, PacemakerMessage::TimeoutVote(vote));
    let Some((
        1,
        Message::ProgressMessage(ProgressMessage::PacemakerMessage(PacemakerMessage::TimeoutVote(
            vote,
        ))),
    )) = network.receive(2)
    else {
        panic!("expected a vote")
    };
    assert!(vote.highest_tc.is_none() && vote.view == view);
}
