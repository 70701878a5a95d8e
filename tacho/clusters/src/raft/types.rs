//! openraft's type parameters, and the contents of a log entry.
//!
//! openraft 0.9 waits for each append to be durable before it accepts the next proposal. Each entry
//! therefore holds a [`Batch`] of commands, so that one sync makes many commands durable. The log,
//! replication and the state machine share one allocation per batch.

use std::io::Cursor;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use tachometer::facade::openraft::ProbedRaft;

use super::probe::Commands;
use crate::clock::Stamp;

openraft::declare_raft_types!(
    /// Each entry holds one batch. Applying a batch returns the revision of its first command:
    /// the number of commands applied up to and including that command.
    pub Types: D = Batch, R = u64, NodeId = u64, Node = ()
);

pub type NodeId = u64;
pub type Raft = ProbedRaft<Types, Commands>;
pub type Entry = openraft::Entry<Types>;
pub type LogId = openraft::LogId<NodeId>;
pub type Vote = openraft::Vote<NodeId>;
pub type Membership = openraft::StoredMembership<NodeId, ()>;
pub type SnapshotMeta = openraft::SnapshotMeta<NodeId, ()>;
pub type Snapshot = openraft::Snapshot<Types>;
pub type StorageError = openraft::StorageError<NodeId>;
pub type RaftMetrics = openraft::RaftMetrics<NodeId, ()>;

/// The bytes stored under one key.
pub type Value = [u8; 16];

/// Stores `value` under `key`. This is idempotent, so clients may retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    /// When the client proposed the command, or [`Stamp::NONE`] if it is not timed.
    pub proposed_at: Stamp,
    pub key: u64,
    #[serde(with = "serde_bytes")]
    pub value: Value,
}

/// The commands of one log entry, in the order in which they are applied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch(Arc<[Command]>);

impl Batch {
    pub fn commands(&self) -> &[Command] {
        &self.0
    }

    pub(super) fn commands_mut(&mut self) -> &mut [Command] {
        Arc::make_mut(&mut self.0)
    }
}

impl FromIterator<Command> for Batch {
    fn from_iter<I: IntoIterator<Item = Command>>(commands: I) -> Self {
        Self(commands.into_iter().collect())
    }
}

/// Returns the commands in `entry`. Blank and membership entries have none.
pub fn commands_of(entry: &Entry) -> &[Command] {
    match &entry.payload {
        openraft::EntryPayload::Normal(batch) => batch.commands(),
        openraft::EntryPayload::Blank | openraft::EntryPayload::Membership(_) => &[],
    }
}

/// Returns the unencoded size of the entry's ID and commands.
pub fn payload_bytes(entry: &Entry) -> u64 {
    (size_of::<LogId>() + size_of_val(commands_of(entry))) as u64
}
