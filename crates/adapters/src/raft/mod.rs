//! Records the metrics of a node of tikv's `raft` 0.7 in [`RaftMetrics`].
//!
//! Wrap the `RawNode` with [`Probe::follow`]. The wrapper has the same methods, so the
//! application's `Ready` loop needs no changes:
//!
//! ```
//! use raft::{Config, RawNode, storage::MemStorage};
//! use tachometer::{Registry, facade::raft::Probe};
//! # let logger = slog::Logger::root(slog::Discard, slog::o!());
//! # let registry = Registry::new();
//! let storage = MemStorage::new_with_conf_state(([1], []));
//! let probe = Probe::register(&registry.scope([("group", "orders/0")])?)?;
//! let mut node = probe.follow(RawNode::new(&Config::new(1), storage, &logger)?);
//! node.campaign()?;
//! let ready = node.ready();
//! # let _ = ready;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! `examples/raft` runs three nodes. Each method records the following:
//!
//! | Method of [`ProbedNode`] | Records |
//! |---|---|
//! | `tick` | All gauges, and requests and proposals that have timed out |
//! | `step`, `campaign` | Elections, leader changes, responses with their round-trip times, and requests received and rejected |
//! | `propose`, [`propose_bytes`](ProbedNode::propose_bytes), `propose_conf_change` | Proposals |
//! | `ready` | Requests and bytes sent, the size of the log, commits with their latency, Raft snapshots received, and the last, committed and applied indexes |
//! | `advance`, `advance_*`, `on_persist_ready` | The time until entries are persisted, and the time until they are applied |
//! | `apply_conf_change` | Membership changes |
//! | `report_unreachable`, `report_snapshot` | Failed requests, and Raft snapshots sent |
//! | [`snapshot_created`](ProbedNode::snapshot_created), which `RawNode` does not have | Raft snapshots taken |
//!
//! A call bypasses the wrapper if it uses the `raft` field, as in `node.raft.step(message)`, or a
//! `&mut RawNode`. Such a call is not recorded, but the gauges still show its effects.
//!
//! # Outcomes
//!
//! `raft` sends one-way messages and does not report the outcome of a proposal, so the adapter
//! infers the outcomes of requests and proposals:
//!
//! - A request succeeds when its response is passed to `step`. It fails when the application
//!   reports the peer as unreachable, or when an election timeout passes without a response.
//! - A proposal is counted by the leader that appends it, including one that a follower forwarded.
//!   It succeeds when it is committed. It fails if another entry replaces it, if it is not
//!   committed within the [proposal timeout](Probe::proposal_timeout), or if the node is dropped. A
//!   proposal that `raft` refuses fails on the node that refused it.
//!
//! The log append and apply durations run from `ready` until the application reports the work as
//! done. If the loop reports the append and the apply with one call of `advance`, each duration
//! includes the time of both steps.
//!
//! The leader also times the proposals of each `Ready` by
//! [stage](tachometer_catalogue::raft::WriteStage), from the first
//! proposal until the entries are applied. The adapter cannot see the response to a client.
//!
//! # Stalls and idle groups
//!
//! An append or an apply counts as in progress until the application reports it as done.
//! [`RaftOperationMetrics`](tachometer_catalogue::raft::RaftOperationMetrics) tracks these
//! operations, and its alert fires if the loop hangs. Call `advance_apply` or `advance_apply_to`
//! after applying the entries of a `LightReady`. Otherwise, those entries count as a stalled apply.
//! If a method of the wrapper hangs, for example while `raft` reads the storage, the call counts as
//! a stalled `ready` operation.
//!
//! A group may stop ticking while it is idle. Time without ticks does not count as waiting for a
//! follower's response, so an idle group fires no alert. A leader whose loop has stopped makes the
//! same calls as an idle one, namely none. After 3 s without a tick, `raft_serving` is therefore
//! NaN, and the leader no longer suppresses the alerts of followers that have lost their quorum.
//!
//! # Cost
//!
//! The methods that a write passes take no lock. They allocate only while the backlog of requests or
//! `Ready`s is longer than ever before. `tick`, elections and membership changes lock and allocate.

mod node;
mod observer;
mod proposals;
mod requests;

pub use node::ProbedNode;

use crate::consensus::append_history::SharedHistory;
use crate::consensus::condition::Condition;
use crate::consensus::members::Members;
use crate::consensus::operations::{APPLY, LOG_WRITE, NodeOperations, READY, SNAPSHOT_INSTALL};
use observer::{Observer, RetainedState};
use raft::{RawNode, Storage};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use tachometer_catalogue::raft::RaftMetrics;
use tachometer_engine::Unregister as _;
use tachometer_engine::adapter::add_weak_collector;
use tachometer_engine::{Collector, Error, Operations, Registry};
use tachometer_support::sync::Mutex;

/// The metrics of one node. See the [module documentation](self).
///
/// A probe can be reused after its node restarts. Clones refer to the same probe.
#[derive(Clone)]
#[must_use = "the probe records nothing until it follows a node"]
pub struct Probe {
    metrics: RaftMetrics,
    /// The proposal timeout in Raft ticks, or `None` for the default.
    proposal_timeout: Option<u64>,
    shared: Arc<Shared>,
    /// The callback that runs [`Shared::publish`] before each metrics snapshot.
    collector: Collector,
}

/// The state of a probe that outlives a restart of its node.
struct Shared {
    retained: Mutex<RetainedState>,
    /// The index of the last entry that was counted as committed. Relaxed: it guards no other data.
    last_counted_commit: AtomicU64,
    append_history: SharedHistory,
    members: Members<u64>,
    condition: Condition,
    operations: NodeOperations<4>,
    snapshot_installs: Operations,
}

impl Shared {
    /// Sets the series that depend on time, which passes even if the node does not tick.
    fn publish(&self) {
        self.members.publish_last_responses();
        self.condition.publish(&self.members, self.operations.longest_delay());
    }
}

tachometer_engine::debug! { Probe { proposal_timeout } }

impl Probe {
    /// Creates a probe and registers its series in `registry`.
    ///
    /// If the process has several nodes, give each a [scope](Registry::scope), such as one with its
    /// group as a constant label.
    ///
    /// # Errors
    /// See [`RaftMetrics::register`].
    pub fn register(registry: &Registry) -> Result<Probe, Error> {
        let metrics = RaftMetrics::register(registry)?;
        metrics.current_leader.set(crate::consensus::NO_LEADER);
        let (operations, [.., snapshot_installs]) =
            NodeOperations::register(registry, [READY, LOG_WRITE, APPLY, SNAPSHOT_INSTALL])?;
        let shared = Arc::new(Shared {
            condition: Condition::register(registry, operations.write_stages()?)?,
            last_counted_commit: AtomicU64::new(0),
            append_history: SharedHistory::default(),
            retained: Mutex::default(),
            members: Members::default(),
            operations,
            snapshot_installs,
        });
        let collector = add_weak_collector(registry, &shared, Shared::publish);
        Ok(Probe { metrics, proposal_timeout: None, shared, collector })
    }

    tachometer_engine::setters! {
        /// Sets the number of ticks after which an uncommitted proposal counts as an error, even if
        /// it is committed later. Set it to the timeout of your clients. The default is five
        /// election timeouts.
        proposal_timeout(ticks: u64) => proposal_timeout;
    }

    /// Returns the metric handles, so that the application can record events that the adapter
    /// cannot see.
    pub fn metrics(&self) -> &RaftMetrics {
        &self.metrics
    }

    /// Unregisters the probe's series, for example when its group moves to another node. The series
    /// end as described for [`Registry::unregister`]. Register a new probe if the group returns.
    pub fn unregister(&self) {
        self.collector.unregister();
        self.shared.publish();
        self.shared.condition.unregister();
        self.shared.operations.unregister();
        self.metrics.unregister();
    }

    /// Returns a wrapper to use in place of `node`. The node counts as running until the wrapper is
    /// dropped, or the probe follows another node.
    pub fn follow<T: Storage>(&self, mut node: RawNode<T>) -> ProbedNode<T> {
        let observer = Observer::new(self.clone(), &mut node.raft);
        ProbedNode { node, observer }
    }
}
