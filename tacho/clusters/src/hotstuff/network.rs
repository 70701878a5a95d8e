//! An in-memory network, in which each replica has an inbox of serialized messages.
//!
//! The sender encodes each message and the receiver decodes it, so byte counts are exact. A stopped
//! replica has no inbox, and an isolated one can reach only itself.
//!
//! The switch knows every fault, but tells a replica only what a socket would: that a connection
//! was opened or closed, and that a send failed. Replicas find the rest out by pinging each other.
//!
//! There are two workarounds for hotstuff_rs 0.4. First, [`Endpoint::recv`] blocks briefly, because
//! the thread that polls it would otherwise spin. Second, the timeout certificate is removed from
//! timeout votes, because that certificate crashes a replica that rejoins ("non-increasing view").
//! Lagging replicas instead learn the view from the advance-view messages that all replicas send.

mod traffic;

use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Weak};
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
use tachometer::Collector;
use tachometer::catalogue::hotstuff2::Connection::{Inbound, Outbound};
use tachometer::catalogue::hotstuff2::Disconnection::{Closed, Shutdown};
use tachometer::catalogue::hotstuff2::{ConnectionError, Message as MessageKind};

use self::traffic::Traffic;
use super::config::{Members, REPLICAS, ReplicaId, position};
use super::links::{LinkEvent, Links};
use super::priority;
use super::probe::{Probe, elapsed_ns};
use super::witness::Witness;
use crate::clock::Stamp;
use crate::profiler::profile_as_hook;

/// How long [`Endpoint::recv`] waits for a message. This wait can delay a replica's shutdown.
const RECEIVE_TIMEOUT: Duration = Duration::from_millis(10);

/// A payload in flight.
struct Envelope {
    origin: ReplicaId,
    /// The earliest delivery time, if the network is slow.
    delivery_time: Option<Instant>,
    payload: Payload,
}

/// Pings belong to the transport, so they do not count as messages or bytes.
enum Payload {
    Message(MessageKind, Arc<[u8]>),
    /// Carries the time at which it was sent, which only its sender interprets.
    Ping(Stamp),
    /// Returns that time to the sender of the ping.
    Pong(Stamp),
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
    links: Mutex<Links>,
    /// By the position of the peer.
    sent: [Traffic; REPLICAS as usize],
    received: [Traffic; REPLICAS as usize],
    /// Records the replica's metrics.
    probe: Probe,
}

impl Port {
    fn observe(&self, peer: ReplicaId, event: LinkEvent) {
        profile_as_hook(|| self.links.lock().update(peer, event, &self.probe));
    }
}

/// Connects all replicas.
pub struct Switch {
    members: Members,
    ports: Vec<Port>,
    /// The latency of every message, in milliseconds.
    delay_ms: AtomicU64,
    /// Publishes the traffic, if there are metrics.
    collector: Option<Collector>,
}

impl fmt::Debug for Switch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Switch").field("delay_ms", &self.delay_ms).finish_non_exhaustive()
    }
}

impl Switch {
    /// Creates a network with one replica for each of `probes`, numbered from 1.
    pub fn new(members: Members, probes: &[Probe]) -> Arc<Self> {
        let ports = probes.iter().map(|probe| Port { probe: probe.clone(), ..Port::default() });
        Arc::new_cyclic(|switch: &Weak<Self>| {
            let switch = switch.clone();
            let publish = move || switch.upgrade().iter().for_each(|it| it.publish_traffic());
            let collector =
                probes.iter().find_map(Probe::registry).map(|it| it.add_collector(publish));
            Self { members, ports: ports.collect(), delay_ms: AtomicU64::new(0), collector }
        })
    }

    pub fn members(&self) -> &Members {
        &self.members
    }

    fn port(&self, id: ReplicaId) -> &Port {
        &self.ports[id as usize - 1]
    }

    /// Creates an inbox for `id`, and connects it to the peers that it can reach.
    pub fn connect(self: &Arc<Self>, id: ReplicaId) -> Endpoint {
        let (sender, inbox) = channel();
        let local = self.port(id);
        // Relaxed: the count publishes nothing else, and there is no sender yet.
        local.inbox_len.store(0, Ordering::Relaxed);
        *local.inbox.write() = Some(sender);
        for peer in self.reachable_peers(id) {
            self.port(peer).probe.record(|it| it.network.peer_connections.at(Inbound).inc());
            self.port(peer).observe(id, LinkEvent::Heard);
            local.probe.record(|it| it.network.peer_connections.at(Outbound).inc());
            local.observe(peer, LinkEvent::Heard);
        }
        let (inbox, witness) = (Arc::new(Mutex::new(inbox)), Arc::default());
        Endpoint { id, switch: self.clone(), inbox, witness }
    }

    /// Removes the inbox of `id`, and discards its messages.
    pub fn disconnect(&self, id: ReplicaId) {
        let local = self.port(id);
        if local.inbox.write().take().is_none() {
            return;
        }
        for peer in self.reachable_peers(id) {
            self.port(peer).probe.record(|it| it.network.peer_disconnections.at(Closed).inc());
            self.port(peer).observe(id, LinkEvent::Closed);
            local.probe.record(|it| it.network.peer_disconnections.at(Shutdown).inc());
        }
        for peer in 1..=REPLICAS {
            local.observe(peer, LinkEvent::Closed);
        }
    }

    fn reachable_peers(&self, id: ReplicaId) -> impl Iterator<Item = ReplicaId> + '_ {
        self.running().filter(move |peer| *peer != id && self.can_reach(id, *peer))
    }

    /// Sends a ping from `id` to each of its peers, if it is running and recording.
    pub fn ping_peers(&self, id: ReplicaId) {
        let local = self.port(id);
        if !local.probe.is_recording() || local.inbox.read().is_none() {
            return;
        }
        for peer in (1..=REPLICAS).filter(|peer| *peer != id) {
            // Count the ping first, because its answer resets the count.
            local.observe(peer, LinkEvent::Pinged);
            let result = self.deliver(id, peer, Payload::Ping(local.probe.stamp()), || {});
            if matches!(result, Err(ConnectionError::ConnectionRefused)) {
                local.observe(peer, LinkEvent::Closed);
            }
        }
    }

    /// The replicas that have an inbox.
    pub fn running(&self) -> impl Iterator<Item = ReplicaId> + '_ {
        (1..=REPLICAS).filter(|id| self.port(*id).inbox.read().is_some())
    }

    /// Disconnects `id` from its peers, or reconnects it.
    pub fn set_isolated(&self, id: ReplicaId, is_isolated: bool) {
        // Relaxed, here and in readers: message loss need not be ordered with other events.
        self.port(id).is_isolated.store(is_isolated, Ordering::Relaxed);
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

    /// Returns whether `payload` is delivered between two running replicas.
    fn can_deliver(&self, from: ReplicaId, to: ReplicaId, payload: &Payload) -> bool {
        let is_muted = |id| self.port(id).is_muted.load(Ordering::Relaxed);
        let is_vote =
            matches!(payload, Payload::Message(MessageKind::Vote | MessageKind::NewView, _));
        let is_dropped = is_muted(from) || (is_vote && is_muted(to));
        from == to || (self.can_reach(from, to) && !is_dropped)
    }

    /// Returns the number of messages in the inbox of `id`.
    pub fn inbox_len(&self, id: ReplicaId) -> usize {
        // Relaxed: a statistic.
        self.port(id).inbox_len.load(Ordering::Relaxed)
    }

    /// If `to` is reachable, calls `on_send` and then puts `payload` into the inbox of `to`.
    fn deliver(
        &self,
        origin: ReplicaId,
        to: ReplicaId,
        payload: Payload,
        on_send: impl FnOnce(),
    ) -> Result<(), ConnectionError> {
        if !self.can_deliver(origin, to, &payload) {
            return Err(ConnectionError::Network);
        }
        let delivery_time = if origin == to { None } else { self.delivery_time() };
        let port = self.port(to);
        let inbox = port.inbox.read();
        let inbox = inbox.as_ref().ok_or(ConnectionError::ConnectionRefused)?;
        // Count the message as sent before the receiver can count it as received.
        on_send();
        // Relaxed: `inbox_len` is only a statistic.
        port.inbox_len.fetch_add(1, Ordering::Relaxed);
        if inbox.send(Envelope { origin, delivery_time, payload }).is_err() {
            port.inbox_len.fetch_sub(1, Ordering::Relaxed);
            return Err(ConnectionError::ConnectionRefused);
        }
        Ok(())
    }
}

/// One replica's end of the network. Clones share the inbox.
#[derive(Clone)]
pub struct Endpoint {
    id: ReplicaId,
    switch: Arc<Switch>,
    inbox: Arc<Mutex<Receiver<Envelope>>>,
    /// Only the thread that receives takes this lock.
    witness: Arc<Mutex<Witness>>,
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
            // Invert the hash, so that the vote is for a block that was never proposed. Its
            // signature then no longer matches.
            vote.block = CryptoHash::new(vote.block.bytes().map(|byte| !byte));
        }
        // Serializing to memory cannot fail.
        (kind, message.try_to_vec().unwrap_or_default().into())
    }

    fn transmit(&self, to: ReplicaId, kind: MessageKind, bytes: &Arc<[u8]>) {
        let probe = self.probe();
        let count = |len: usize| {
            probe.record(|_| self.switch.port(self.id).sent[position(to)].count(kind, len));
        };
        let payload = Payload::Message(kind, bytes.clone());
        if let Err(error) = self.switch.deliver(self.id, to, payload, || count(bytes.len())) {
            count(0);
            probe.record(|it| it.network.messages_lost.inc());
            probe.record(|it| it.network.connection_failures.at(error).inc());
        }
    }

    /// Decodes a message from `origin`, and records what it shows.
    fn decode(&self, origin: ReplicaId, kind: MessageKind, bytes: &[u8]) -> Option<Message> {
        let (members, probe) = (&self.switch.members, self.probe());
        probe.record(|_| {
            self.switch.port(self.id).received[position(origin)].count(kind, bytes.len())
        });
        let message = Message::try_from_slice(bytes).ok()?;
        if probe.is_recording() {
            profile_as_hook(|| self.witness.lock().examine(origin, &message, members, probe));
            // The events of hotstuff_rs leave out the votes that arrive after the quorum.
            match &message {
                Message::ProgressMessage(ProgressMessage::HotStuffMessage(
                    HotStuffMessage::PhaseVote(vote),
                )) if origin != self.id => {
                    probe.report(|it| it.voted(vote.view.int(), position(origin)));
                }
                Message::ProgressMessage(ProgressMessage::PacemakerMessage(
                    PacemakerMessage::TimeoutVote(vote),
                )) => {
                    probe.report(|it| it.voted_to_skip(vote.view.int(), position(origin)));
                }
                _ => {}
            }
        }
        Some(message)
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
        let Envelope { origin, delivery_time, payload } =
            self.inbox.lock().recv_timeout(RECEIVE_TIMEOUT).ok()?;
        if let Some(delivery_time) = delivery_time {
            // All messages have the same latency, so sleeping does not delay later ones.
            std::thread::sleep(delivery_time.saturating_duration_since(Instant::now()));
        }
        // Relaxed: see `Switch::deliver`.
        self.switch.port(self.id).inbox_len.fetch_sub(1, Ordering::Relaxed);
        match payload {
            Payload::Message(kind, bytes) => {
                return Some((self.switch.members.key(origin), self.decode(origin, kind, &bytes)?));
            }
            Payload::Ping(sent_at) => {
                // If the answer is lost, the peer counts its ping as unanswered.
                let pong = Payload::Pong(sent_at);
                let _ = profile_as_hook(|| self.switch.deliver(self.id, origin, pong, || {}));
            }
            Payload::Pong(sent_at) => {
                self.probe().record_peer(origin, |peer| {
                    elapsed_ns(sent_at).into_iter().for_each(|ns| peer.latency.record(ns))
                });
                // A stopped replica still empties its old inbox. The guard delays `disconnect`.
                let port = self.switch.port(self.id);
                if let Some(_inbox) = &*port.inbox.read() {
                    port.observe(origin, LinkEvent::Heard);
                }
            }
        }
        None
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
mod cluster_tests;
#[cfg(test)]
mod tests;
