//! Lets an application describe its log entries, whose contents are opaque to openraft.

use super::{Commit, Plain};
use crate::openraft_common::unknown_size;
use openraft_0_10::entry::RaftEntry;
use openraft_0_10::errors::Unreachable;
use openraft_0_10::type_config::alias::{CommittedLeaderIdOf, EntryPayloadOf};
use openraft_0_10::{Entry, EntryPayload, RaftTypeConfig};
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

    /// Returns the number of commands in an entry. The default is 1, or 0 for a membership change
    /// and for a blank entry of openraft's own `Entry` type.
    fn commands(&self, entry: &C::Entry) -> u64 {
        let openraft_entry =
            (entry as &dyn Any).downcast_ref::<Entry<CommittedLeaderIdOf<C>, EntryPayloadOf<C>>>();
        u64::from(match openraft_entry {
            Some(entry) => matches!(entry.payload, EntryPayload::Normal(_)),
            None => entry.get_membership().is_none(),
        })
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

    /// Returns the size in bytes of a state machine's `SnapshotData`, if known. The default
    /// implementation handles `Vec<u8>` and `Cursor<Vec<u8>>`.
    fn snapshot_bytes(&self, snapshot: &dyn Any) -> Option<u64> {
        let vec_in_cursor = || snapshot.downcast_ref().map(Cursor::<Vec<u8>>::get_ref);
        Some(snapshot.downcast_ref::<Vec<u8>>().or_else(vec_in_cursor)?.len() as u64)
    }

    /// Returns the reason why a peer was unreachable. The default is a refused connection.
    fn unreachable(&self, _error: &Unreachable<C>) -> RpcError {
        RpcError::ConnectionRefused
    }
}

impl<C: RaftTypeConfig> Contents<C> for Plain {}
