//! The label values and node states of the Raft bundle.

use tachometer_engine::labels;

labels! {
    /// The result of an election.
    #[non_exhaustive]
    pub enum ElectionResult("result") {
        /// The candidate became leader.
        Won = "won",
        /// Another candidate won, or the election timed out.
        Lost = "lost",
    }

    /// How a request ended.
    pub enum Outcome("result") {
        /// The request succeeded.
        Ok = "ok",
        /// The request failed.
        Error = "error",
    }

    /// A stage of a write on the leader. Each stage begins where the previous one ends.
    #[non_exhaustive]
    pub enum WriteStage("stage") {
        /// From the proposal until the node begins to append the entry.
        Waiting = "waiting",
        /// Until the entry is durable in the node's log.
        LogWrite = "log_write",
        /// Until the entry is committed.
        Replication = "replication",
        /// Until the state machine has applied the entry.
        Apply = "apply",
        /// Until the client has the result.
        Response = "response",
    }

    /// What made a node take a snapshot.
    #[non_exhaustive]
    pub enum SnapshotTrigger("trigger") {
        /// The log grew past its limit.
        Size = "size",
        /// An interval passed.
        Time = "time",
        /// The snapshot was requested explicitly.
        Manual = "manual",
    }

    /// The direction of a snapshot transfer.
    pub enum Direction("direction") {
        /// To a follower.
        Send = "send",
        /// From the leader.
        Receive = "receive",
    }

    /// A remote procedure call of Raft.
    pub enum Rpc("rpc") {
        /// Log entries, or a heartbeat.
        AppendEntries = "append_entries",
        /// A vote in an election.
        Vote = "vote",
        /// A snapshot, or a part of one.
        InstallSnapshot = "install_snapshot",
    }

    /// Why a call failed.
    #[non_exhaustive]
    pub enum RpcError("error") {
        /// The call timed out.
        Timeout = "timeout",
        /// The peer refused the connection.
        ConnectionRefused = "connection_refused",
        /// The connection broke.
        Network = "network",
        /// Any other failure, including an error that the peer returned.
        Other = "other",
    }

    /// Why a follower rejected entries.
    #[non_exhaustive]
    pub enum Rejection("reason") {
        /// The sender's term is out of date.
        StaleTerm = "stale_term",
        /// The entry that precedes the first one sent is missing or does not match.
        LogInconsistency = "log_inconsistency",
    }

    /// A membership change.
    #[non_exhaustive]
    pub enum ConfigChange("change") {
        /// A node was added, or a learner was promoted to voter.
        AddNode = "add_node",
        /// A node was removed, or a voter was demoted to learner.
        RemoveNode = "remove_node",
    }
}

/// The role of a node, recorded as the value of `node_state`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeState {
    /// The node is not a member of the group, or is not running.
    None,
    /// The node is the leader.
    Leader,
    /// The node is requesting votes.
    Candidate,
    /// The node follows a leader.
    Follower,
    /// The node follows a leader but does not vote.
    Learner,
}

impl NodeState {
    /// Returns the exported value: 0 for none, 1 for leader, 2 for candidate, 3 for follower and 4
    /// for learner.
    pub fn value(self) -> f64 {
        f64::from(self as u8)
    }
}

/// The names that the dashboard shows for the values of `node_state`.
pub(super) const NODE_STATES: &[(f64, &str)] =
    &[(0.0, "none"), (1.0, "leader"), (2.0, "candidate"), (3.0, "follower"), (4.0, "learner")];
