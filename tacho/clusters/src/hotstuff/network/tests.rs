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
use crate::hotstuff::links::MAX_UNANSWERED_PINGS;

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
    let switch = Switch::new(Members::new(), &probes);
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

    /// Lets `id` handle everything in its inbox.
    fn drain(&mut self, id: ReplicaId) {
        while self.switch.inbox_len(id) > 0 {
            self.receive(id);
        }
    }

    /// Makes replica 1 ping its peers `rounds` times. Only the peers in `responsive` read their
    /// inbox.
    fn ping(&mut self, rounds: u32, responsive: &[ReplicaId]) {
        for _ in 0..rounds {
            self.switch.ping_peers(1);
            responsive.iter().chain(&[1]).for_each(|id| self.drain(*id));
        }
    }

    /// Returns the connected peers, partitioned peers and partitions that replica 1 reports.
    fn peers(&self) -> (f64, f64, u64) {
        let (snapshot, labels) = (self.snapshot(), [("replica", "1")]);
        let gauge = |name| snapshot.gauge_with(name, &labels).expect(name);
        let partitions = snapshot.counter_with("hotstuff_network_partitions_total", &labels);
        let partitions = partitions.expect("a counter");
        (gauge("hotstuff_active_peers"), gauge("hotstuff_partition_affected_peers"), partitions)
    }

    /// Returns the number and the sum in nanoseconds of the round trips from replica 1 to 2.
    fn round_trips(&self) -> (u64, u128) {
        let (snapshot, labels) = (self.snapshot(), [("peer", "2"), ("replica", "1")]);
        let latency = snapshot.histogram_with("hotstuff_peer_latency_seconds", &labels);
        latency.map(|latency| (latency.count(), latency.sum())).expect("a histogram")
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
    assert_eq!((network.switch.inbox_len(2), network.switch.inbox_len(1)), (1, 1));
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
    network.switch.set_isolated(3, false);
    network.send(1, 3, request());
    assert!(network.receive(3).is_some());
}

#[test]
fn a_partition_is_found_from_unanswered_pings() {
    let mut network = test_network();
    network.switch.disconnect(2);
    network.switch.set_isolated(3, true);
    // Replica 1 saw replica 2 close its connection, but cannot know about replica 3 yet.
    assert_eq!(network.peers(), (2.0, 0.0, 0));
    network.ping(MAX_UNANSWERED_PINGS - 1, &[3, 4]);
    assert_eq!(network.peers(), (2.0, 0.0, 0));
    network.ping(1, &[3, 4]);
    assert_eq!(network.peers(), (1.0, 1.0, 1));
    // It cannot see what happens behind the partition.
    network.switch.disconnect(3);
    assert_eq!(network.peers(), (1.0, 1.0, 1));
    network.switch.set_isolated(3, false);
    network.ping(1, &[4]);
    assert_eq!(network.peers(), (1.0, 0.0, 1));

    // A peer that accepts pings and does not answer is cut off too, although no fault is set.
    network.ping(MAX_UNANSWERED_PINGS, &[]);
    assert_eq!(network.peers(), (0.0, 1.0, 2));
    network.ping(1, &[4]);
    assert_eq!(network.peers(), (1.0, 0.0, 2));

    // An answer that arrives after replica 1 has stopped does not reconnect it.
    network.switch.ping_peers(1);
    network.drain(4);
    network.switch.disconnect(1);
    network.drain(1);
    assert_eq!(network.peers(), (0.0, 0.0, 2));
}

#[test]
fn peer_latency_is_the_round_trip_unless_either_end_of_it_is_in_a_pause() {
    test_support::run_isolated(|| {
        let clock = ManualClock::at(Duration::ZERO);
        clock.drive_timers(|| {
            let mut network = test_network();
            let probe = network.switch.port(1).probe.clone();
            let mut round_trip = |is_paused_at_start, is_paused_at_end| {
                probe.set_paused(is_paused_at_start);
                network.switch.ping_peers(1);
                clock.advance(Duration::from_millis(3));
                network.drain(2);
                clock.advance(Duration::from_millis(4));
                probe.set_paused(is_paused_at_end);
                network.drain(1);
                network.round_trips()
            };
            assert_eq!(round_trip(false, false), (1, 7_000_000));
            assert_eq!(round_trip(true, false), (1, 7_000_000));
            assert_eq!(round_trip(false, true), (1, 7_000_000));
            assert_eq!(round_trip(false, false), (2, 14_000_000));
        });
    });
}

#[test]
fn a_muted_replica_still_receives() {
    let mut network = test_network();
    network.switch.set_muted(3, true);
    network.send(3, 1, request());
    network.send(1, 3, request());
    assert!(network.receive(1).is_none());
    assert!(network.receive(3).is_some());
    let vote = Payload::Message(MessageKind::Vote, Arc::default());
    assert!(!network.switch.can_deliver(1, 3, &vote));
    assert!(network.switch.can_deliver(3, 3, &vote));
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
    network.ping(1, &[2]);
    // The delay applies in both directions. The clocks may differ by a little.
    let (count, sum_ns) = network.round_trips();
    assert!(count == 1 && sum_ns >= 79_000_000, "{count} round trips took {sum_ns} ns");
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
