//! The labels of the HotStuff-2 bundles that have a fixed set of values.
//!
//! In HotStuff-2, a view is one leader's turn, and a certificate is a quorum of votes. A
//! replica locks a certificate, after which it must not vote for a conflicting block.

use tachometer_engine::labels;

labels! {
    /// The reason for a view change.
    #[non_exhaustive]
    pub enum ViewChange("reason") {
        /// The view timed out before a block was certified.
        Timeout = "timeout",
        /// Another leader took over before the view timed out.
        NewLeader = "new_leader",
        /// The leader misbehaved.
        Byzantine = "byzantine",
        /// Other replicas were already in a later view.
        Sync = "sync",
    }

    /// The phase that a vote belongs to.
    #[non_exhaustive]
    pub enum VotePhase("phase") {
        /// A vote in the pipelined protocol, where one vote counts for all phases.
        Generic = "generic",
        /// A vote to certify a block.
        Prepare = "prepare",
        /// A vote to lock a certificate.
        Precommit = "precommit",
        /// A vote to commit a block.
        Commit = "commit",
        /// A vote to decide a change of the validator set.
        Decide = "decide",
    }

    /// How safety was violated.
    #[non_exhaustive]
    pub enum SafetyViolation("kind") {
        /// Two blocks were committed at one height, or a committed block does not extend the last.
        ConflictingCommit = "conflicting_commit",
        /// Two blocks have a certificate at one height and view.
        ConflictingCertificate = "conflicting_certificate",
        /// A vote was cast for a block that conflicts with the lock.
        LockViolation = "lock_violation",
        /// The state after a block differs from that of other replicas.
        StateMismatch = "state_mismatch",
    }

    /// How a validator misbehaved.
    #[non_exhaustive]
    pub enum ByzantineBehavior("kind") {
        /// The validator proposed, or voted for, two blocks in one view.
        Equivocation = "equivocation",
        /// The validator sent an invalid signature.
        InvalidSignature = "invalid_signature",
        /// The validator proposed an invalid block.
        InvalidProposal = "invalid_proposal",
        /// The validator voted out of turn, or for an invalid block. A vote for another block than
        /// the one that this replica received is no proof: the leader may have proposed both.
        InvalidVote = "invalid_vote",
        /// The validator sent an invalid certificate.
        InvalidCertificate = "invalid_certificate",
        /// The validator sent a malformed message.
        MalformedMessage = "malformed_message",
    }

    /// The kind of a message.
    #[non_exhaustive]
    pub enum Message("kind") {
        /// A block.
        Proposal = "proposal",
        /// A request to vote on a later phase.
        Nudge = "nudge",
        /// A vote.
        Vote = "vote",
        /// The sender's highest certificate, sent to the next leader.
        NewView = "new_view",
        /// A vote to leave a view.
        Timeout = "timeout",
        /// The proof that a view is over.
        AdvanceView = "advance_view",
        /// A request for missing blocks, or the response to one.
        Sync = "sync",
        /// Transactions forwarded to a leader.
        Transaction = "transaction",
        /// Anything else.
        Other = "other",
    }

    /// The side that opened a connection.
    pub enum Connection("kind") {
        /// The peer.
        Inbound = "inbound",
        /// This node.
        Outbound = "outbound",
    }

    /// Why a peer is no longer connected.
    #[non_exhaustive]
    pub enum Disconnection("reason") {
        /// Either side closed the connection.
        Closed = "closed",
        /// The peer was silent for too long.
        Timeout = "timeout",
        /// The connection broke.
        Network = "network",
        /// The peer violated the protocol.
        Protocol = "protocol",
        /// The node is shutting down.
        Shutdown = "shutdown",
    }

    /// Why a connection to a peer failed.
    #[non_exhaustive]
    pub enum ConnectionError("error") {
        /// The attempt timed out.
        Timeout = "timeout",
        /// The peer refused the connection.
        ConnectionRefused = "connection_refused",
        /// The peer is unreachable.
        Network = "network",
        /// The peer failed to prove its identity.
        Handshake = "handshake",
        /// Anything else.
        Other = "other",
    }

    /// The kind of a storage operation.
    #[non_exhaustive]
    pub enum StorageOperation("op") {
        /// Look up a key.
        Read = "read",
        /// Set a key.
        Write = "write",
        /// Remove a key.
        Delete = "delete",
    }

    /// How an operation ended.
    pub enum Outcome("result") {
        /// The operation succeeded.
        Ok = "ok",
        /// The operation failed.
        Error = "error",
    }

    /// The kind of data stored under a key.
    #[non_exhaustive]
    pub enum KeyType("key_type") {
        /// A block, or a part of it.
        Block = "block",
        /// A quorum or timeout certificate.
        Certificate = "certificate",
        /// The view, the lock and the last vote of this replica.
        Protocol = "protocol",
        /// The set of validators.
        Validators = "validators",
        /// The application's state.
        State = "state",
        /// Anything else.
        Other = "other",
    }

    /// The result of a cache lookup.
    pub enum CacheResult("result") {
        /// The entry was in the cache.
        Hit = "hit",
        /// The entry was not in the cache.
        Miss = "miss",
    }

    /// The result of validating a transaction.
    pub enum Validity("result") {
        /// The transaction is valid.
        Valid = "valid",
        /// The transaction is invalid.
        Invalid = "invalid",
    }
}
