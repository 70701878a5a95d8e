//! Tracks which nodes are reachable, and which is the leader.
//!
//! All calls from peers and clients go through the router, so disconnecting a node simulates a
//! crash. An isolated node is unreachable for its peers, but not for clients.

use std::fmt;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use openraft::error::Unreachable;
use parking_lot::RwLock;

use super::probe::NodeProbe;
use super::proposals::ProposalSender;
use super::stalls::NextStall;
use super::types::{NodeId, Raft};

/// The error for a running peer that is unreachable.
#[derive(Debug)]
pub struct Isolated;

impl fmt::Display for Isolated {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the sender or the receiver is isolated")
    }
}

impl std::error::Error for Isolated {}

/// The handles of a running node.
#[derive(Clone)]
pub struct Endpoint {
    pub node: NodeId,
    pub raft: Raft,
    pub proposals: ProposalSender,
    pub probe: NodeProbe,
    /// Injects a fault, by delaying the node's next write to its log or state machine.
    pub next_stall: NextStall,
}

impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Endpoint").field("node", &self.node).finish_non_exhaustive()
    }
}

/// One node's connection to the router. `endpoint` is `None` while the node is stopped.
#[derive(Default)]
struct Port {
    endpoint: RwLock<Option<Arc<Endpoint>>>,
    is_isolated: AtomicBool,
}

/// Routes calls to the nodes.
pub struct Router {
    /// The ports, indexed by node ID. IDs start at 1, so the first port is unused.
    ports: Box<[Port]>,
    /// The term and ID of the latest leader that any node has seen, encoded by [`pack`]. Zero
    /// until the first leader is elected.
    leader: AtomicU64,
    /// See [`Router::delay_proposals`].
    proposal_delay_ms: AtomicU64,
    /// See [`Router::with_follower_delay`].
    follower_delay: Option<Duration>,
    /// See [`Router::with_first_group`].
    first_group: Option<Arc<Router>>,
}

impl fmt::Debug for Router {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Router").field("leader", &self.leader()).finish_non_exhaustive()
    }
}

impl Router {
    /// Creates a router for nodes 1 to `nodes`, all disconnected.
    pub fn new(nodes: u64) -> Self {
        let ports = (0..=nodes).map(|_| Port::default()).collect();
        Self {
            ports,
            leader: AtomicU64::new(0),
            proposal_delay_ms: AtomicU64::new(0),
            follower_delay: None,
            first_group: None,
        }
    }

    /// Delays each append request from a leader to the node with the next ID, wrapping around.
    pub fn with_follower_delay(self, follower_delay: Option<Duration>) -> Self {
        Self { follower_delay, ..self }
    }

    /// Chooses the slow follower by the leader of `first_group`, so that all groups delay the same
    /// node.
    pub(super) fn with_first_group(self, first_group: Option<Arc<Router>>) -> Self {
        Self { first_group, ..self }
    }

    /// Returns the delay of an append request from `leader` to `follower`, if there is one.
    pub fn append_delay(&self, leader: NodeId, follower: NodeId) -> Option<Duration> {
        let delay = self.follower_delay?;
        let leader = match &self.first_group {
            Some(first_group) => first_group.leader()?.1,
            None => leader,
        };
        let nodes = self.ports.len() as NodeId - 1;
        (follower == leader % nodes + 1).then_some(delay)
    }

    pub fn connect(&self, endpoint: Endpoint) {
        if let Some(port) = self.port(endpoint.node) {
            *port.endpoint.write() = Some(Arc::new(endpoint));
        }
    }

    pub fn disconnect(&self, node: NodeId) {
        if let Some(port) = self.port(node) {
            *port.endpoint.write() = None;
        }
    }

    /// Disconnects `node` from its peers, or reconnects it.
    pub fn set_isolated(&self, node: NodeId, is_isolated: bool) {
        if let Some(port) = self.port(node) {
            // Relaxed: the flag publishes nothing else.
            port.is_isolated.store(is_isolated, Ordering::Relaxed);
        }
    }

    /// Makes every node hold each batch of proposals for `delay` before appending the batch.
    pub fn delay_proposals(&self, delay: Duration) {
        let millis = u64::try_from(delay.as_millis()).unwrap_or(u64::MAX);
        // Relaxed: see `set_isolated`.
        self.proposal_delay_ms.store(millis, Ordering::Relaxed);
    }

    /// Returns the delay set by [`Router::delay_proposals`], if there is one.
    pub fn proposal_delay(&self) -> Option<Duration> {
        // Relaxed: see `set_isolated`.
        let millis = self.proposal_delay_ms.load(Ordering::Relaxed);
        (millis > 0).then(|| Duration::from_millis(millis))
    }

    /// Returns the endpoint of `to` for a call from its peer `from`.
    pub fn peer_endpoint(&self, from: NodeId, to: NodeId) -> Result<Arc<Endpoint>, Unreachable> {
        // Relaxed: see `set_isolated`.
        let is_isolated = |port: &Port| port.is_isolated.load(Ordering::Relaxed);
        if [from, to].into_iter().filter_map(|node| self.port(node)).any(is_isolated) {
            return Err(Unreachable::new(&Isolated));
        }
        self.endpoint(to)
            .ok_or_else(|| Unreachable::new(&io::Error::from(io::ErrorKind::ConnectionRefused)))
    }

    /// Returns the endpoint of `node` for a client, or `None` if it is stopped.
    pub fn endpoint(&self, node: NodeId) -> Option<Arc<Endpoint>> {
        self.port(node)?.endpoint.read().clone()
    }

    /// Records a leader, unless a later one is already known.
    pub fn leader_elected(&self, term: u64, leader: NodeId) {
        // Relaxed: this is a hint. A client that uses a stale leader is rejected and retries.
        self.leader.fetch_max(pack(term, leader), Ordering::Relaxed);
    }

    /// Returns the term and ID of the latest leader, if any. That node may be stopped.
    pub fn leader(&self) -> Option<(u64, NodeId)> {
        // Relaxed: see `leader_elected`.
        let packed = self.leader.load(Ordering::Relaxed);
        (packed != 0).then_some((packed >> NODE_BITS, packed & ((1 << NODE_BITS) - 1)))
    }

    /// Returns the leader's endpoint, if it is running.
    pub fn leader_endpoint(&self) -> Option<Arc<Endpoint>> {
        self.endpoint(self.leader()?.1)
    }

    fn port(&self, node: NodeId) -> Option<&Port> {
        self.ports.get(usize::try_from(node).ok()?)
    }
}

/// The number of low bits that hold the node ID in a packed leader.
const NODE_BITS: u32 = 8;

/// Packs a term and a node ID into one number that sorts as in openraft: by term, and then by node.
fn pack(term: u64, leader: NodeId) -> u64 {
    term << NODE_BITS | leader
}
