//! An in-memory network, in which each replica has an inbox of serialized messages.
//!
//! The sender encodes each message and the receiver decodes it, so byte counts are exact. A stopped
//! replica has no inbox, and an isolated one can reach only itself.
//!
//! There are two workarounds for hotstuff_rs 0.4. First, [`Endpoint::recv`] blocks briefly, because
//! the thread that polls it would otherwise spin. Second, the timeout certificate is removed from
//! timeout votes, because that certificate crashes a replica that rejoins ("non-increasing view").
//! Lagging replicas instead learn the view from the advance-view messages that all replicas send.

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
use super::probe::{Connection, ConnectionError, Disconnection, MessageKind, Probe};
use crate::clock::Stamp;

/// How long [`Endpoint::recv`] waits for a message. This wait can delay a replica's shutdown.
const RECEIVE_TIMEOUT: Duration = Duration::from_millis(10);

/// A message in flight.
struct Envelope {
    origin: ReplicaId,
    kind: MessageKind,
    sent_at: Stamp,
    /// The earliest delivery time, if the network is slow.
    delivery_time: Option<Instant>,
    bytes: Arc<[u8]>,
}

/// One replica's inbox and fault flags.
#[derive(Default)]
struct Port {
    /// `None` while the replica is stopped.
    inbox: RwLock<Option<Sender<Envelope>>>,
    /// The number of messages in the inbox.
    inbox_len: AtomicUsize,
    is_isolated: AtomicBool,
    is_muted: AtomicBool,
    is_byzantine: AtomicBool,
    /// Records the replica's metrics.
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
        local.inbox_len.store(0, Ordering::Relaxed);
        *local.inbox.write() = Some(sender);
        for peer in self.running().filter(|peer| *peer != id) {
            self.port(peer).probe.peer_connected(Connection::Inbound);
            local.probe.peer_connected(Connection::Outbound);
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
        // `update_peer_gauges` skips stopped replicas, so reset the gauges of `id` here.
        local.probe.set_peer_counts(0, 0);
    }

    /// The replicas that have an inbox.
    pub fn running(&self) -> impl Iterator<Item = ReplicaId> + '_ {
        (1..=REPLICAS).filter(|id| self.port(*id).inbox.read().is_some())
    }

    /// Disconnects `id` from its peers, or reconnects it.
    pub fn set_isolated(&self, id: ReplicaId, is_isolated: bool) {
        // Relaxed, here and in readers: message loss need not be ordered with other events.
        let was_isolated = self.port(id).is_isolated.swap(is_isolated, Ordering::Relaxed);
        if was_isolated != is_isolated {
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
    /// A muted replica still receives blocks, to avoid a stall in hotstuff_rs 0.4. As a leader, the
    /// replica may have committed one more block than its peers. If it then missed later blocks,
    /// hotstuff_rs would never fetch them, and the cluster would not commit again.
    pub fn set_muted(&self, id: ReplicaId, is_muted: bool) {
        // Relaxed: see `set_isolated`.
        self.port(id).is_muted.store(is_muted, Ordering::Relaxed);
    }

    /// Sets whether `id` votes for unproposed blocks and fills its own blocks with duplicates.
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
    fn delivery_time(&self) -> Option<Instant> {
        // Relaxed: see `set_isolated`.
        let delay_ms = self.delay_ms.load(Ordering::Relaxed);
        (delay_ms > 0).then(|| Instant::now() + Duration::from_millis(delay_ms))
    }

    /// Returns whether two running replicas can reach each other.
    fn can_reach(&self, a: ReplicaId, b: ReplicaId) -> bool {
        let is_isolated = |id| self.port(id).is_isolated.load(Ordering::Relaxed);
        a == b || !(is_isolated(a) || is_isolated(b))
    }

    /// Returns whether a message of this kind is delivered between two running replicas.
    fn can_deliver(&self, from: ReplicaId, to: ReplicaId, kind: MessageKind) -> bool {
        let is_muted = |id| self.port(id).is_muted.load(Ordering::Relaxed);
        let is_vote = matches!(kind, MessageKind::Vote | MessageKind::NewView);
        let is_dropped = is_muted(from) || (is_vote && is_muted(to));
        from == to || (self.can_reach(from, to) && !is_dropped)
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
    pub fn inbox_len(&self, id: ReplicaId) -> usize {
        // Relaxed: a statistic.
        self.port(id).inbox_len.load(Ordering::Relaxed)
    }

    /// Returns the number of messages delivered to all replicas.
    pub fn delivered(&self) -> u64 {
        // Relaxed: a statistic.
        self.delivered.load(Ordering::Relaxed)
    }

    /// If `to` is reachable, calls `on_send` and then puts `envelope` into the inbox of `to`.
    fn deliver(
        &self,
        to: ReplicaId,
        envelope: Envelope,
        on_send: impl FnOnce(),
    ) -> Result<(), ConnectionError> {
        if !self.can_deliver(envelope.origin, to, envelope.kind) {
            return Err(ConnectionError::Network);
        }
        let port = self.port(to);
        let inbox = port.inbox.read();
        let inbox = inbox.as_ref().ok_or(ConnectionError::ConnectionRefused)?;
        // Count the message as sent before the receiver can count it as received.
        on_send();
        // Relaxed: `inbox_len` and `delivered` are only statistics.
        port.inbox_len.fetch_add(1, Ordering::Relaxed);
        if inbox.send(envelope).is_err() {
            port.inbox_len.fetch_sub(1, Ordering::Relaxed);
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
            // Remove the timeout certificate; see the module documentation.
            vote.highest_tc = None;
        }
        if self.switch.is_byzantine(self.id)
            && let Message::ProgressMessage(ProgressMessage::HotStuffMessage(
                HotStuffMessage::PhaseVote(vote),
            )) = &mut message
        {
            // Invert the hash, so that the vote is for a block that was never proposed.
            vote.block = CryptoHash::new(vote.block.bytes().map(|byte| !byte));
        }
        // Serializing to memory cannot fail.
        (kind, message.try_to_vec().unwrap_or_default().into())
    }

    fn transmit(&self, to: ReplicaId, kind: MessageKind, bytes: &Arc<[u8]>) {
        let probe = self.probe();
        // A message to the replica itself bypasses the network, and has no metrics.
        let is_loopback = to == self.id;
        let sent_at = if is_loopback { Stamp::NONE } else { probe.stamp() };
        let delivery_time = if is_loopback { None } else { self.switch.delivery_time() };
        let envelope =
            Envelope { origin: self.id, kind, sent_at, delivery_time, bytes: bytes.clone() };
        let on_send = || {
            if !is_loopback {
                probe.message_sent(to, kind, bytes.len());
            }
        };
        if let Err(error) = self.switch.deliver(to, envelope, on_send) {
            probe.message_lost(to, kind, error);
        }
    }
}

impl Network for Endpoint {
    // The validator set never changes, and the switch knows it from the start.
    fn init_validator_set(&mut self, _: ValidatorSet) {}

    fn update_validator_set(&mut self, _: ValidatorSetUpdates) {}

    fn broadcast(&mut self, message: Message) {
        if matches!(
            &message,
            Message::ProgressMessage(ProgressMessage::BlockSyncAdvertiseMessage(_))
        ) {
            // Only the block sync server sends this message, so this is the server's thread. Lower
            // its priority, because it busy-polls.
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
        let Envelope { origin, kind, sent_at, delivery_time, bytes } =
            self.inbox.lock().recv_timeout(RECEIVE_TIMEOUT).ok()?;
        if let Some(delivery_time) = delivery_time {
            // All messages have the same latency, so sleeping does not delay later ones.
            std::thread::sleep(delivery_time.saturating_duration_since(Instant::now()));
        }
        // Relaxed: see `Switch::deliver`.
        self.switch.port(self.id).inbox_len.fetch_sub(1, Ordering::Relaxed);
        if origin != self.id {
            let taken_at = self.probe().stamp();
            self.probe().message_received(origin, kind, bytes.len());
            self.switch.port(origin).probe.message_arrived(self.id, taken_at, sent_at);
        }
        Some((self.switch.members.key(origin), Message::try_from_slice(&bytes).ok()?))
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
mod tests;
