//! Lets an application describe its log entries, whose contents are opaque to openraft.

use super::{Commit, Plain};
use crate::openraft_common::unknown_size;
use openraft::RaftTypeConfig;
use openraft::entry::RaftPayload;
use openraft::error::Unreachable;
use std::any::Any;
use std::io::Cursor;
use tachometer_catalogue::raft::RpcError;

/// Describes an application's entries, snapshots and errors to the [`Probe`](super::Probe). Every
/// method has a default that works for any application.
///
/// The methods are called on the replication path, so they should be cheap.
pub trait Contents<C: RaftTypeConfig>: Send + Sync + 'static {
    /// Whether entries carry the time at which they were proposed (see [`Contents::proposed_at`]).
    ///
    /// If `false`, commit latency is measured from the leader's append.
    const STAMPED: bool = false;

    /// Returns the number of commands in a proposal, which must equal
    /// [`commands`](Self::commands) of its entry. The default is 1.
    fn proposed(&self, _data: &C::D) -> u64 {
        1
    }

    /// Returns the number of commands in an entry. The default is 1, or 0 for a blank entry or a
    /// membership change.
    fn commands(&self, entry: &C::Entry) -> u64 {
        u64::from(!entry.is_blank() && entry.get_membership().is_none())
    }

    /// Returns the size of an entry in bytes. With the default, which returns 0, no bytes are
    /// exported.
    ///
    /// This is called for each appended entry, and for a blank entry when the probe is created.
    /// Entries that are already in the log when the node starts are assumed to have the mean size
    /// of the entries appended since then.
    fn bytes(&self, _entry: &C::Entry) -> u64 {
        unknown_size::<Self>()
    }

    /// Reports when the commands of an entry were proposed, by calling [`Commit::proposed_at`].
    ///
    /// If [`Contents::STAMPED`] is `true`, this is called for each entry that the leader applies.
    fn proposed_at(&self, _entry: &C::Entry, _commit: &Commit<'_>) {}

    /// Returns the size of a snapshot in bytes, if known. The default implementation handles
    /// `Cursor<Vec<u8>>`, which is openraft's default snapshot type.
    fn snapshot_bytes(&self, snapshot: &C::SnapshotData) -> Option<u64> {
        let cursor = (snapshot as &dyn Any).downcast_ref::<Cursor<Vec<u8>>>()?;
        Some(cursor.get_ref().len() as u64)
    }

    /// Returns the reason why a peer was unreachable. The default is a refused connection.
    fn unreachable(&self, _error: &Unreachable) -> RpcError {
        RpcError::ConnectionRefused
    }
}

impl<C: RaftTypeConfig> Contents<C> for Plain {}
