//! An in-memory network, in which each replica has an inbox of serialized messages.
//!
//! The sender encodes each message and the receiver decodes it, so byte counts are exact. A stopped
//! replica has no inbox, and an isolated one can reach only itself.
//!
//! There are two workarounds for hotstuff_rs 0.4. Its poller would spin, so [`Endpoint::recv`]
//! blocks briefly. And the certificate in a timeout vote crashes a replica that rejoins
//! ("non-increasing view"), so it is removed. Lagging replicas instead learn the view from the
//! advance-view messages that all replicas send.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};

use borsh::{BorshDeserialize, BorshSerialize};
use hotstuff_rs::hotstuff::messages::HotStuffMessage;
use hotstuff_rs::networking::messages::{Message, ProgressMessage};
use hotstuff_rs::networking::network::Network;
use hotstuff_rs::pacemaker::messages::PacemakerMessage;
use hotstuff_rs::types::crypto_primitives::VerifyingKey;
use hotstuff_rs::types::data_types::CryptoHash;
use hotstuff_rs::types::update_sets::ValidatorSetUpdates;
use hotstuff_rs::types::validator_set::ValidatorSet;
use parking_lot::{Mutex, RwLock};

use super::config::{Members, REPLICAS, ReplicaId};
use super::priority;
use super::probe::{ConnectionError, Disconnection, MessageKind, Probe};
use crate::clock::Stamp;

/// How long [`Endpoint::recv`] blocks. This also delays a replica's shutdown.
const RECEIVE_TIMEOUT: Duration = Duration::from_millis(10);

/// A message in flight.
struct Envelope {
    origin: ReplicaId,
    kind: MessageKind,
    sent_at: Stamp,
    /// The earliest delivery time, if the network is slow.
    due: Option<Instant>,
    bytes: Arc<[u8]>,
}

/// One replica's inbox and fault flags.
#[derive(Default)]
struct Port {
    /// `None` while the replica is stopped.
    inbox: RwLock<Option<Sender<Envelope>>>,
    waiting: AtomicUsize,
    is_isolated: AtomicBool,
    is_muted: AtomicBool,
    is_byzantine: AtomicBool,
    probe: Probe,
}

/// Connects all replicas.
pub struct Switch {
    members: Members,
    ports: Vec<Port>,
    /// The number of messages delivered to an inbox.
    delivered: AtomicU64,
    /// The latency of every message, in milliseconds.
    delay_ms: AtomicU64,
}

impl fmt::Debug for Switch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Switch").field("delivered", &self.delivered).finish_non_exhaustive()
    }
}

impl Switch {
    /// Creates a network with one replica for each of `probes`, numbered from 1.
    pub fn new(members: Members, probes: &[Probe]) -> Self {
        let ports = probes.iter().map(|probe| Port { probe: probe.clone(), ..Port::default() });
        let (delivered, delay_ms) = (AtomicU64::new(0), AtomicU64::new(0));
        Self { members, ports: ports.collect(), delivered, delay_ms }
    }

    pub fn members(&self) -> &Members {
        &self.members
    }

    fn port(&self, id: ReplicaId) -> &Port {
        &self.ports[id as usize - 1]
    }

    /// Creates an inbox for `id`, and connects it to all running replicas.
    pub fn connect(self: &Arc<Self>, id: ReplicaId) -> Endpoint {
        let (sender, inbox) = channel();
        let local = self.port(id);
        // Relaxed: the count publishes nothing else, and there is no sender yet.
        local.waiting.store(0, Ordering::Relaxed);
        *local.inbox.write() = Some(sender);
        for peer in self.running().filter(|peer| *peer != id) {
            self.port(peer).probe.peer_connected(true);
            local.probe.peer_connected(false);
        }
        self.update_peer_gauges();
        Endpoint { id, switch: self.clone(), inbox: Arc::new(Mutex::new(inbox)) }
    }

    /// Removes the inbox of `id`, and discards its messages.
    pub fn disconnect(&self, id: ReplicaId) {
        let local = self.port(id);
        if local.inbox.write().take().is_none() {
            return;
        }
        for peer in self.running() {
            self.port(peer).probe.peer_disconnected(Disconnection::Closed);
            local.probe.peer_disconnected(Disconnection::Shutdown);
        }
        self.update_peer_gauges();
        local.probe.set_peer_counts(0, 0);
    }

    /// The replicas that have an inbox.
    pub fn running(&self) -> impl Iterator<Item = ReplicaId> + '_ {
        (1..=REPLICAS).filter(|id| self.port(*id).inbox.read().is_some())
    }

    /// Disconnects `id` from its peers, or reconnects it.
    pub fn set_isolated(&self, id: ReplicaId, is_isolated: bool) {
        // Relaxed, here and in readers: message loss need not be ordered with other events.
        let was = self.port(id).is_isolated.swap(is_isolated, Ordering::Relaxed);
        if was != is_isolated {
            if is_isolated {
                for peer in self.running() {
                    self.port(peer).probe.network_partitioned();
                }
            }
            self.update_peer_gauges();
        }
    }

    /// Starts or stops dropping the messages from `id` and the votes sent to it.
    ///
    /// The replica still receives blocks. Otherwise it could miss some while being one commit ahead
    /// of its peers, as a leader can be. hotstuff_rs 0.4 would then never sync it, and the cluster
    /// would not commit again.
    pub fn set_muted(&self, id: ReplicaId, is_muted: bool) {
        // Relaxed: see `set_isolated`.
        self.port(id).is_muted.store(is_muted, Ordering::Relaxed);
    }

    /// Sets whether `id` votes for unproposed blocks and fills its own with duplicates.
    pub fn set_byzantine(&self, id: ReplicaId, is_byzantine: bool) {
        // Relaxed: see `set_isolated`.
        self.port(id).is_byzantine.store(is_byzantine, Ordering::Relaxed);
    }

    pub fn is_byzantine(&self, id: ReplicaId) -> bool {
        // Relaxed: see `set_isolated`.
        self.port(id).is_byzantine.load(Ordering::Relaxed)
    }

    /// Sets the latency between replicas, truncated to milliseconds.
    pub fn set_delay(&self, delay: Duration) {
        let delay_ms = u64::try_from(delay.as_millis()).unwrap_or(u64::MAX);
        // Relaxed: see `set_isolated`.
        self.delay_ms.store(delay_ms, Ordering::Relaxed);
    }

    /// Returns the delivery time of a message that is sent now, if there is a delay.
    fn due(&self) -> Option<Instant> {
        // Relaxed: see `set_isolated`.
        let delay_ms = self.delay_ms.load(Ordering::Relaxed);
        (delay_ms > 0).then(|| Instant::now() + Duration::from_millis(delay_ms))
    }

    /// Returns whether two running replicas can reach each other.
    fn can_reach(&self, a: ReplicaId, b: ReplicaId) -> bool {
        let isolated = |id| self.port(id).is_isolated.load(Ordering::Relaxed);
        a == b || !(isolated(a) || isolated(b))
    }

    /// Returns whether a message of this kind is delivered between two running replicas.
    fn can_deliver(&self, from: ReplicaId, to: ReplicaId, kind: MessageKind) -> bool {
        let is_muted = |id| self.port(id).is_muted.load(Ordering::Relaxed);
        let is_vote = matches!(kind, MessageKind::Vote | MessageKind::NewView);
        from == to || self.can_reach(from, to) && !is_muted(from) && !(is_vote && is_muted(to))
    }

    /// Updates each running replica's gauges of reachable and partitioned peers.
    fn update_peer_gauges(&self) {
        let running: Vec<ReplicaId> = self.running().collect();
        for id in &running {
            let peers = running.iter().filter(|peer| *peer != id);
            let (reachable, partitioned): (Vec<ReplicaId>, Vec<ReplicaId>) =
                peers.partition(|peer| self.can_reach(*id, **peer));
            self.port(*id).probe.set_peer_counts(reachable.len(), partitioned.len());
        }
    }

    /// Returns the number of messages in the inbox of `id`.
    pub fn waiting(&self, id: ReplicaId) -> usize {
        // Relaxed: a statistic.
        self.port(id).waiting.load(Ordering::Relaxed)
    }

    /// Returns the number of messages delivered to all replicas.
    pub fn delivered(&self) -> u64 {
        // Relaxed: a statistic.
        self.delivered.load(Ordering::Relaxed)
    }

    /// Puts `envelope` into the inbox of `to`, and calls `sent` just before.
    fn deliver(
        &self,
        to: ReplicaId,
        envelope: Envelope,
        sent: impl FnOnce(),
    ) -> Result<(), ConnectionError> {
        if !self.can_deliver(envelope.origin, to, envelope.kind) {
            return Err(ConnectionError::Network);
        }
        let port = self.port(to);
        let inbox = port.inbox.read();
        let inbox = inbox.as_ref().ok_or(ConnectionError::ConnectionRefused)?;
        // Count the message as sent before the receiver can count it as received.
        sent();
        // Relaxed: statistics.
        port.waiting.fetch_add(1, Ordering::Relaxed);
        if inbox.send(envelope).is_err() {
            port.waiting.fetch_sub(1, Ordering::Relaxed);
            return Err(ConnectionError::ConnectionRefused);
        }
        self.delivered.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }
}

/// One replica's end of the network. Clones share the inbox.
#[derive(Clone)]
pub struct Endpoint {
    id: ReplicaId,
    switch: Arc<Switch>,
    inbox: Arc<Mutex<Receiver<Envelope>>>,
}

impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Endpoint").field("id", &self.id).finish_non_exhaustive()
    }
}

impl Endpoint {
    fn probe(&self) -> &Probe {
        &self.switch.port(self.id).probe
    }

    /// Applies the workarounds and faults to a message, and serializes it.
    fn encode(&self, mut message: Message) -> (MessageKind, Arc<[u8]>) {
        let kind = kind_of(&message);
        if let Message::ProgressMessage(ProgressMessage::PacemakerMessage(
            PacemakerMessage::TimeoutVote(vote),
        )) = &mut message
        {
            vote.highest_tc = None;
        }
        if self.switch.is_byzantine(self.id)
            && let Message::ProgressMessage(ProgressMessage::HotStuffMessage(
                HotStuffMessage::PhaseVote(vote),
            )) = &mut message
        {
            vote.block = CryptoHash::new(vote.block.bytes().map(|byte| !byte));
        }
        // Serializing to memory cannot fail.
        (kind, message.try_to_vec().unwrap_or_default().into())
    }

    fn transmit(&self, to: ReplicaId, kind: MessageKind, bytes: &Arc<[u8]>) {
        let probe = self.probe();
        let sent_at = probe.stamp();
        // A message to the replica itself bypasses the network.
        let is_loopback = to == self.id;
        let due = if is_loopback { None } else { self.switch.due() };
        let envelope = Envelope { origin: self.id, kind, sent_at, due, bytes: bytes.clone() };
        let sent = || {
            if !is_loopback {
                probe.message_sent(to, kind, bytes.len());
            }
        };
        if let Err(error) = self.switch.deliver(to, envelope, sent) {
            probe.message_lost(to, kind, error);
        }
    }
}

impl Network for Endpoint {
    fn init_validator_set(&mut self, validators: ValidatorSet) {
        let ids = validators.validators().filter_map(|key| self.switch.members.id(key));
        self.probe().members_initialized(ids);
    }

    fn update_validator_set(&mut self, updates: ValidatorSetUpdates) {
        let id = |key| self.switch.members.id(key);
        for member in updates.inserts().filter_map(|(key, _)| id(key)) {
            self.probe().member_added(member);
        }
        for member in updates.deletes().filter_map(id) {
            self.probe().member_removed(member);
        }
    }

    fn broadcast(&mut self, message: Message) {
        if matches!(
            &message,
            Message::ProgressMessage(ProgressMessage::BlockSyncAdvertiseMessage(_))
        ) {
            // Only the block sync server sends this message, and its thread busy-polls.
            priority::lower_priority();
        }
        let (kind, bytes) = self.encode(message);
        for to in 1..=REPLICAS {
            self.transmit(to, kind, &bytes);
        }
    }

    fn send(&mut self, peer: VerifyingKey, message: Message) {
        let Some(to) = self.switch.members.id(&peer) else { return };
        let (kind, bytes) = self.encode(message);
        self.transmit(to, kind, &bytes);
    }

    fn recv(&mut self) -> Option<(VerifyingKey, Message)> {
        let Envelope { origin, kind, sent_at, due, bytes } =
            self.inbox.lock().recv_timeout(RECEIVE_TIMEOUT).ok()?;
        if let Some(due) = due {
            // All messages have the same latency, so sleeping does not delay later ones.
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
        }
        // Relaxed: see `Switch::deliver`.
        self.switch.port(self.id).waiting.fetch_sub(1, Ordering::Relaxed);
        let probe = self.probe();
        let taken_at = probe.stamp();
        let message = Message::try_from_slice(&bytes);
        if origin != self.id {
            probe.message_received(origin, kind, bytes.len());
            self.switch.port(origin).probe.message_arrived(self.id, taken_at, sent_at);
        }
        Some((self.switch.members.key(origin), message.ok()?))
    }
}

fn kind_of(message: &Message) -> MessageKind {
    match message {
        Message::BlockSyncMessage(_) => MessageKind::Sync,
        Message::ProgressMessage(message) => match message {
            ProgressMessage::BlockSyncAdvertiseMessage(_) => MessageKind::Sync,
            ProgressMessage::PacemakerMessage(PacemakerMessage::TimeoutVote(_)) => {
                MessageKind::Timeout
            }
            ProgressMessage::PacemakerMessage(PacemakerMessage::AdvanceView(_)) => {
                MessageKind::AdvanceView
            }
            ProgressMessage::HotStuffMessage(message) => match message {
                HotStuffMessage::Proposal(_) => MessageKind::Proposal,
                HotStuffMessage::Nudge(_) => MessageKind::Nudge,
                HotStuffMessage::PhaseVote(_) => MessageKind::Vote,
                HotStuffMessage::NewView(_) => MessageKind::NewView,
            },
        },
    }
}

#[cfg(test)]
mod tests {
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

    /// Connects all replicas, and initializes their validator sets.
    fn test_network() -> TestNetwork {
        let registry = Registry::new();
        let clock = ManualClock::at(Duration::ZERO);
        let engine = Engine::builder()
            .registry(&registry)
            .manual(&clock)
            .start()
            .expect("the engine starts");
        let probe = |id| Probe::register(&registry, id).expect("the metrics register");
        let probes: Vec<Probe> = (1..=REPLICAS).map(probe).collect();
        let switch = Arc::new(Switch::new(Members::new(), &probes));
        let (_, validators) = switch.members().genesis();
        let mut endpoints: Vec<Endpoint> = (1..=REPLICAS).map(|id| switch.connect(id)).collect();
        for endpoint in &mut endpoints {
            endpoint.init_validator_set(validators.committed_validator_set().clone());
        }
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
        assert_eq!((network.switch.waiting(2), network.switch.delivered()), (1, 2));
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
        assert_eq!(network.switch.waiting(2), 0);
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
        let gauge =
            |name: &str, id: &str| snapshot.gauge_with(name, &[("replica", id)]).expect(name);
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
        let from: Vec<_> = (0..2).filter_map(|_| Some(network.receive(2)?.0)).collect();
        assert!(from == [1, 3] && start.elapsed() >= delay, "{from:?}");
        let snapshot = network.snapshot();
        let latency = snapshot
            .histogram_with("hotstuff_peer_latency_seconds", &[("peer", "2"), ("replica", "1")]);
        assert!(latency.expect("a latency histogram").min() >= Some(40_000_000));
        network.switch.set_delay(Duration::ZERO);
        assert!(network.switch.due().is_none());
    }

    #[test]
    fn only_byzantine_votes_and_timeout_votes_are_altered() {
        let mut network = test_network();
        let block = CryptoHash::new([9; 32]);
        let (chain_id, view) = (ChainID::new(1), ViewNumber::new(5));
        let vote =
            PhaseVote { chain_id, view, block, phase: Phase::Generic, signature: signature() };
        let sent_as = |network: &mut TestNetwork| {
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
        assert!(sent_as(&mut network) == block);
        network.switch.set_byzantine(4, true);
        assert!(sent_as(&mut network) != block);
        network.switch.set_byzantine(4, false);
        assert!(sent_as(&mut network) == block);

        let certificate =
            TimeoutCertificate { chain_id, view, signatures: SignatureSet::genesis() };
        let signature = signature();
        let vote = TimeoutVote { chain_id, view, signature, highest_tc: Some(certificate) };
        network.send(1, 2, PacemakerMessage::TimeoutVote(vote));
        let Some((
            1,
            Message::ProgressMessage(ProgressMessage::PacemakerMessage(
                PacemakerMessage::TimeoutVote(vote),
            )),
        )) = network.receive(2)
        else {
            panic!("expected a vote")
        };
        assert!(vote.highest_tc.is_none() && vote.view == view);
    }
}
