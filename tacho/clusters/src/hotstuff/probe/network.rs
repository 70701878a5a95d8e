//! The hooks for connections and messages.
//!
//! The documentation of each hook describes the event that it records.

use tachometer::group;

use super::{Connection, ConnectionError, Disconnection, MessageKind, Probe, elapsed_ns};
use crate::clock::Stamp;
use crate::hotstuff::config::ReplicaId;
use crate::profiler::enter_hook;

impl Probe {
    /// A connection was opened, either by the peer or by this replica.
    pub fn peer_connected(&self, direction: Connection) {
        let _section = enter_hook();
        if let Some(handles) = self.active_handles() {
            handles.metrics.network.peer_connections.at(direction).inc();
        }
    }

    pub fn peer_disconnected(&self, reason: Disconnection) {
        let _section = enter_hook();
        if let Some(handles) = self.active_handles() {
            handles.metrics.network.peer_disconnections.at(reason).inc();
        }
    }

    /// Sets the number of connected peers, and the number that neither answer nor refuse.
    pub fn set_peer_counts(&self, reachable: usize, partitioned: usize) {
        let _section = enter_hook();
        if let Some(handles) = self.active_handles() {
            handles.metrics.network.active_peers.set(reachable as f64);
            handles.metrics.network.partition_affected_peers.set(partitioned as f64);
        }
    }

    /// This replica was cut off from a peer, after it could reach every running peer.
    pub fn network_partitioned(&self) {
        let _section = enter_hook();
        if let Some(handles) = self.active_handles() {
            handles.metrics.network.network_partitions.inc();
        }
    }

    /// A message is about to be delivered to `to`.
    pub fn message_sent(&self, to: ReplicaId, kind: MessageKind, bytes: usize) {
        let _section = enter_hook();
        if let Some(peer) = self.active_handles().and_then(|handles| handles.peer(to)) {
            let group = group();
            group.add(peer.sent(kind), 1);
            group.add(&peer.bytes_sent, bytes as u64);
        }
    }

    /// A message could not be delivered to `to`. It counts as both sent and lost.
    pub fn message_lost(&self, to: ReplicaId, kind: MessageKind, error: ConnectionError) {
        let _section = enter_hook();
        let Some(handles) = self.active_handles() else { return };
        let group = group();
        if let Some(peer) = handles.peer(to) {
            group.add(peer.sent(kind), 1);
        }
        group.add(&handles.metrics.network.messages_lost, 1);
        group.add(handles.metrics.network.connection_failures.at(error), 1);
    }

    /// A message from `from` was taken out of the inbox.
    pub fn message_received(&self, from: ReplicaId, kind: MessageKind, bytes: usize) {
        let _section = enter_hook();
        if let Some(peer) = self.active_handles().and_then(|handles| handles.peer(from)) {
            let group = group();
            group.add(peer.received(kind), 1);
            group.add(&peer.bytes_received, bytes as u64);
        }
    }

    /// `peer` answered the ping that this replica sent at `sent_at`.
    pub fn ping_answered(&self, peer: ReplicaId, sent_at: Stamp) {
        let _section = enter_hook();
        if let Some(peer) = self.active_handles().and_then(|handles| handles.peer(peer))
            && let Some(duration_ns) = elapsed_ns(sent_at)
        {
            peer.latency.record(duration_ns);
        }
    }
}
