//! What one replica knows about its connections, from its own pings and connection events.
//!
//! A peer that closes or refuses a connection has stopped. A peer that neither answers nor refuses
//! is cut off. Silence is measured in unanswered pings instead of time, so a replica that was
//! itself paused does not report a partition.

use std::time::Duration;

use super::config::{REPLICAS, ReplicaId};
use super::probe::Probe;

/// The interval at which a replica pings each peer.
pub const PING_INTERVAL: Duration = Duration::from_millis(250);

/// A peer is cut off once this many consecutive pings are unanswered. They take longer than a round
/// trip on the slow network.
pub const MAX_UNANSWERED_PINGS: u32 = 12;

/// An observation about one peer.
#[derive(Clone, Copy, Debug)]
pub enum LinkEvent {
    /// A connection was opened, or a ping was answered.
    Heard,
    /// The peer closed or refused the connection.
    Closed,
    /// A ping was sent.
    Pinged,
}

#[derive(Clone, Copy, Debug, Default)]
struct Link {
    is_open: bool,
    unanswered_pings: u32,
}

impl Link {
    fn is_cut_off(&self) -> bool {
        self.unanswered_pings >= MAX_UNANSWERED_PINGS
    }
}

/// One replica's link to each peer, indexed by the peer's ID minus 1.
#[derive(Debug, Default)]
pub struct Links([Link; REPLICAS as usize]);

impl Links {
    /// Applies `event`, and updates the metrics of connected and partitioned peers.
    pub fn update(&mut self, peer: ReplicaId, event: LinkEvent, probe: &Probe) {
        let was_partitioned = self.0.iter().any(Link::is_cut_off);
        let link = &mut self.0[peer as usize - 1];
        match event {
            LinkEvent::Heard => *link = Link { is_open: true, unanswered_pings: 0 },
            LinkEvent::Closed => *link = Link::default(),
            LinkEvent::Pinged => link.unanswered_pings = link.unanswered_pings.saturating_add(1),
        }
        let connected = self.0.iter().filter(|link| link.is_open && !link.is_cut_off()).count();
        let partitioned = self.0.iter().filter(|link| link.is_cut_off()).count();
        probe.record(|it| {
            it.network.network_partitions.add(u8::from(partitioned > 0 && !was_partitioned));
            it.network.active_peers.set(connected as f64);
            it.network.partition_affected_peers.set(partitioned as f64);
        });
    }
}
