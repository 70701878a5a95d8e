//! Records the metrics of an `openraft` 0.10 node in
//! [`RaftMetrics`](tachometer_catalogue::raft::RaftMetrics).
//!
//! ```ignore
//! let probe = Probe::<TypeConfig>::register(&registry.scope([("group", "orders/0")])?, node_id)?;
//! let raft = Raft::new(
//!     node_id, config, probe.network(network), probe.log(log), probe.state_machine(machine),
//! ).await?;
//! let raft = probe.follow(raft); // an optional wrapper, which also sees failed writes
//! ```
//!
//! `examples/openraft_0_10` is a complete application. A [`Probe`] holds the metrics of one node,
//! and hooks into the node at these points:
//!
//! | Hook | Records |
//! |---|---|
//! | [`ProbedLog`], which wraps `RaftLogStorage` | Elections, leader changes, appends, purges, the commit index, commit latency and the log size. Elections are counted from saved votes, so the count is exact even when openraft's metrics channel coalesces updates |
//! | [`ProbedStateMachine`], which wraps `RaftStateMachine` | Batch sizes, applied entries, membership changes, and Raft snapshots taken, received and installed |
//! | [`ProbedNetwork`], which wraps `RaftNetworkFactory` | RPCs by peer, with their results, errors and durations; entries and bytes sent; votes granted; Raft snapshots sent |
//! | [`ProbedRaft`], which replaces `Raft` | Proposals, append-entries requests received and rejected, and what triggered each Raft snapshot |
//! | [`Probe::follow`] | Gauges, updated before each metrics snapshot: the values of `Raft::metrics`, and follower lag in entries and seconds |
//!
//! The adapter cannot see an entry's size, how many application commands the entry contains, or
//! when the commands were proposed. Implement [`Contents`] to provide this information. By default,
//! an entry counts as one command, and no bytes are reported. Commit latency is then
//! measured from the leader's append, which excludes the time in openraft's own queue.
//!
//! The leader also counts and times the successful writes that bypass
//! [`ProbedRaft::client_write`]. If the application defines its own membership type, the
//! adapter assumes that a quorum is a majority of the voters, and only the leader reports learners.
//!
//! The series of a member (`node_state{node}` and all series with a `peer` or `follower` label)
//! follow the cluster membership. They are created when the member is first seen and removed when
//! it leaves (see [`FamilyOf::member`](tachometer_engine::FamilyOf::member)). If the member rejoins,
//! its series start from zero.
//!
//! [`RaftOperationMetrics`](tachometer_catalogue::raft::RaftOperationMetrics) tracks the log
//! writes, state machine updates, snapshot builds and installations in progress. Its alert fires
//! if such an operation hangs. If the log makes entries durable after `append` has returned, use an
//! [`AppendTimer`] to track the log's writes.
//!
//! [`ProbedRaft::client_write`] times each successful write by
//! [stage](tachometer_catalogue::raft::WriteStage), and each metrics snapshot includes the slowest
//! writes.
//!
//! # Cost
//!
//! Every append, apply and RPC is recorded, unless the probe has [sampled
//! timing](Probe::sampled_timing). The hooks that a write passes take no lock, and allocate only
//! for a backlog of over 64 batches. Those for elections, membership changes, snapshots,
//! truncations and purges lock and allocate. An append-entries stream allocates when it is opened.
//! A probe that is [`off`](Probe::off) costs one branch per hook.
//!
//! # Types and limits
//!
//! With the type configuration `C` and the state machine `M`, an application stores a `Probe<C>`
//! and a `ProbedRaft<C, M>`. openraft's own handle is a `Raft<C, ProbedStateMachine<C, M, Plain>>`.
//! A type that implements [`Contents`] takes the place of [`Plain`]. The handles for clients are
//! those of [`consensus`](crate::consensus), whose limits apply here too.
//!
//! - The probe notices a stalled executor through a task, which runs from the first vote or append
//!   on, or with 0.10.2 from [`Probe::follow`] on. It wakes every 100 ms on a leader that is busy
//!   or has just stalled, and otherwise every second. Up to that much of a stall counts as a peer's
//!   round trip.
//! - Each request in a stream counts as one RPC. A node that asks for pre-votes is shown as a
//!   candidate without a leader.
//! - The wrapped state machine does not implement `SnapshotReceiverFactory` of `openraft-legacy`.
//! - The core of 0.10.2 sleeps while its node is idle or cut off. For `raft_loop_silence_seconds`,
//!   it counts as running whenever the probe's task runs while the node is not calling its log,
//!   applying entries or creating a network client.
//! - On a multi-threaded runtime, that core can therefore look idle while it is blocked in a
//!   callback such as that of `with_raft_state`, in a log reader, or in its log while the probe is
//!   paused. Its peers still report it, but the diagnosis may name its network.

mod contents;
#[path = "../openraft_common/per_version/follow.rs"]
#[allow(clippy::duplicate_mod, reason = "it is compiled once for each version of openraft")]
mod follow;
mod log;
mod network;
mod node;
#[path = "../openraft_common/per_version/probe.rs"]
#[allow(clippy::duplicate_mod, reason = "it is compiled once for each version of openraft")]
mod probe;
mod state_machine;
mod stream;
mod translate;

pub use crate::openraft_common::{AppendTimer, Appending, Commit, Plain};
pub use contents::Contents;
pub use log::ProbedLog;
pub use network::{ProbedLink, ProbedNetwork};
pub use node::ProbedRaft;
pub use probe::Probe;
pub use state_machine::{ProbedSnapshotBuilder, ProbedStateMachine};

use crate::openraft_common::{LogHooks, MachineHooks};
use openraft_0_10::storage::RaftStateMachine;
use openraft_0_10::{self as api, Raft, RaftTypeConfig};

impl<C: RaftTypeConfig, K: Contents<C>> Probe<C, K> {
    /// Wraps a log to record its appends, votes and purges.
    pub fn log<L>(&self, log: L) -> ProbedLog<C, L, K> {
        ProbedLog { log, hooks: LogHooks::new(self.shared.clone()) }
    }

    /// Wraps a state machine to record applied entries and Raft snapshots.
    pub fn state_machine<M>(&self, machine: M) -> ProbedStateMachine<C, M, K> {
        ProbedStateMachine { machine, hooks: MachineHooks::new(self.shared.clone()) }
    }

    /// Tracks the metrics of `raft` until it stops, and returns a wrapper to use in its place.
    ///
    /// The node's metrics are read just before each of tachometer's snapshots. With openraft's
    /// `single-threaded` feature, only the calling thread can read them. Snapshots taken on that
    /// thread are current, and snapshots taken on other threads contain gauges that a task updates
    /// every 100 ms.
    ///
    /// # Panics
    /// With `single-threaded`, panics if the runtime of `C` cannot spawn a task.
    pub fn follow<M: RaftStateMachine<C>>(
        &self,
        raft: Raft<C, ProbedStateMachine<C, M, K>>,
    ) -> ProbedRaft<C, M, K> {
        if let Some(shared) = &self.shared {
            translate::start_gauge_updates(shared, &raft);
        }
        ProbedRaft { raft, shared: self.shared.clone() }
    }
}
