//! The application's openraft types, log and state machine, all in memory. The log times its own
//! appends.

use futures_util::{Stream, TryStreamExt as _};
use openraft::storage::{EntryResponder, IOFlushed, LogState, RaftLogStorage, RaftStateMachine};
use openraft::type_config::alias::{
    EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf,
};
use openraft::{
    EntryPayload, OptionalSend, RaftLogReader, RaftSnapshotBuilder, Snapshot, SnapshotMeta,
    StoredMembership,
};
use openraft_0_10 as openraft;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io;
use std::ops::RangeBounds;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tachometer::facade::openraft_0_10::AppendTimer;

openraft::declare_raft_types!(
    /// A client proposes a number, and the response is the sum of all numbers.
    pub Types: D = u64, R = u64, NodeId = u64, Node = ()
);

type Meta = SnapshotMetaOf<Types>;
type Membership = StoredMembershipOf<Types>;

/// The Raft log. Clones share their contents.
#[derive(Clone, Debug)]
pub struct Log(Arc<Mutex<Entries>>, Arc<Mutex<AppendTimer>>);

impl Log {
    pub fn new(timer: AppendTimer) -> Log {
        Log(Arc::default(), Arc::new(Mutex::new(timer)))
    }
}

#[derive(Debug, Default)]
struct Entries {
    /// The entries, by log index.
    list: BTreeMap<u64, EntryOf<Types>>,
    /// The ID of the last entry that was purged.
    purged: Option<LogIdOf<Types>>,
    vote: Option<VoteOf<Types>>,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl RaftLogReader<Types> for Log {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<EntryOf<Types>>> {
        Ok(locked(&self.0).list.range(range).map(|(_, entry)| entry.clone()).collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        Ok(locked(&self.0).vote)
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Log;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let entries = locked(&self.0);
        let last = entries.list.values().next_back().map(|entry| entry.log_id);
        Ok(LogState { last_purged_log_id: entries.purged, last_log_id: last.or(entries.purged) })
    }

    async fn get_log_reader(&mut self) -> Log {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        locked(&self.0).vote = Some(*vote);
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = EntryOf<Types>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let appending = locked(&self.1).start();
        locked(&self.0).list.extend(entries.into_iter().map(|entry| (entry.log_id.index, entry)));
        tokio::spawn(async move {
            appending.durable();
            callback.io_completed(Ok(()));
        });
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> io::Result<()> {
        locked(&self.0).list.split_off(&last.map_or(0, |id| id.index + 1));
        Ok(())
    }

    async fn purge(&mut self, upto: LogIdOf<Types>) -> io::Result<()> {
        let mut entries = locked(&self.0);
        entries.list = entries.list.split_off(&(upto.index + 1));
        entries.purged = Some(upto);
        Ok(())
    }
}

/// The state machine, which holds a sum. Clones share the sum.
#[derive(Clone, Debug, Default)]
pub struct Machine(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    sum: u64,
    /// The ID of the last entry that was applied.
    applied: Option<LogIdOf<Types>>,
    membership: Membership,
    /// The latest snapshot. Its data is the sum, in little-endian bytes.
    snapshot: Option<(Meta, Vec<u8>)>,
}

impl State {
    fn latest_snapshot(&self) -> Option<SnapshotOf<Types, Vec<u8>>> {
        let (meta, bytes) = self.snapshot.clone()?;
        Some(Snapshot { meta, snapshot: bytes })
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotData = Vec<u8>;
    type SnapshotBuilder = Machine;

    async fn applied_state(&mut self) -> io::Result<(Option<LogIdOf<Types>>, Membership)> {
        let state = locked(&self.0);
        Ok((state.applied, state.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            let mut state = locked(&self.0);
            state.applied = Some(entry.log_id);
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(number) => state.sum = state.sum.wrapping_add(number),
                EntryPayload::Membership(membership) => {
                    state.membership = StoredMembership::new(Some(entry.log_id), membership);
                }
            }
            if let Some(responder) = responder {
                responder.send(state.sum);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Machine {
        self.clone()
    }

    async fn install_snapshot(&mut self, meta: &Meta, bytes: Vec<u8>) -> io::Result<()> {
        let sum = u64::from_le_bytes(bytes.as_slice().try_into().map_err(io::Error::other)?);
        let applied = meta.last_log_id;
        let membership = meta.last_membership.clone();
        *locked(&self.0) =
            State { sum, applied, membership, snapshot: Some((meta.clone(), bytes)) };
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Types, Vec<u8>>>> {
        Ok(locked(&self.0).latest_snapshot())
    }
}

impl RaftSnapshotBuilder<Types> for Machine {
    type SnapshotData = Vec<u8>;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, Vec<u8>>> {
        let mut state = locked(&self.0);
        let meta =
            SnapshotMeta { last_log_id: state.applied, last_membership: state.membership.clone() };
        let bytes = state.sum.to_le_bytes().to_vec();
        state.snapshot = Some((meta.clone(), bytes.clone()));
        Ok(Snapshot { meta, snapshot: bytes })
    }
}
