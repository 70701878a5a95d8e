//! A log and a state machine that take time, and outlive a restart.

use super::record::members_of;
use super::runtime::{now, sleep, spawn_on};
use super::{Place, Types};
use crate::environment::{Id, Trouble, ms};
use openraft::storage::{LogFlushed, LogState, RaftLogStorage, RaftStateMachine};
use openraft::{
    Entry, EntryPayload, LogId, OptionalSend, RaftLogReader, RaftSnapshotBuilder, Snapshot,
    SnapshotMeta, StorageError, StoredMembership, Vote,
};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io::Cursor;
use std::ops::RangeBounds;
use std::time::Duration;
use tachometer::facade::openraft::AppendTimer;

type Result<T> = std::result::Result<T, StorageError<Id>>;

const SNAPSHOT_BYTES: usize = 64;

#[derive(Default)]
pub struct Disk {
    /// The entries, and when the append of each began.
    pub log: BTreeMap<u64, (Entry<Types>, Duration)>,
    purged: Option<LogId<Id>>,
    vote: Option<Vote<Id>>,
    applied: Option<LogId<Id>>,
    pub membership: StoredMembership<Id, ()>,
    snapshot: Option<SnapshotMeta<Id, ()>>,
}

fn snapshot_of(meta: SnapshotMeta<Id, ()>) -> Snapshot<Types> {
    Snapshot { meta, snapshot: Box::new(Cursor::new(vec![0; SNAPSHOT_BYTES])) }
}

impl Place {
    /// Lets `operation` take its time, and longer while the node has `trouble`. Returns how many seconds it took.
    async fn perform(&self, operation: &'static str, trouble: Trouble) -> f64 {
        let began = now();
        self.with(|node| node.record.operations.insert(operation, began));
        let time = match &mut self.world().environment {
            environment if trouble == Trouble::HungApply => environment.apply_time(),
            environment => environment.write_time(self.id),
        };
        sleep(time).await;
        while self.world().environment.has(self.id, trouble) {
            sleep(ms(100)).await;
        }
        self.with(|node| node.record.operations.remove(operation));
        (now() - began).as_secs_f64()
    }

    async fn write_log(&self) {
        let took = self.perform("log_write", Trouble::HungDisk).await;
        self.with(|node| node.record.tally.observe("log_append_duration_seconds", took));
    }
}

pub struct Log {
    pub(super) place: Place,
    /// Present if `append` returns before the entries are durable.
    pub timer: Option<AppendTimer>,
}

impl RaftLogReader<Types> for Log {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> Result<Vec<Entry<Types>>> {
        Ok(self
            .place
            .with(|node| node.disk.log.range(range).map(|(_, (entry, _))| entry.clone()).collect()))
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Log;

    async fn get_log_state(&mut self) -> Result<LogState<Types>> {
        Ok(self.place.with(|node| {
            let last = node.disk.log.values().next_back().map(|(entry, _)| entry.log_id);
            LogState {
                last_purged_log_id: node.disk.purged,
                last_log_id: last.or(node.disk.purged),
            }
        }))
    }

    async fn get_log_reader(&mut self) -> Log {
        Log { place: self.place.clone(), timer: None }
    }

    async fn save_vote(&mut self, vote: &Vote<Id>) -> Result<()> {
        self.place.perform("log_write", Trouble::HungDisk).await;
        self.place.with(|node| {
            node.disk.vote = Some(*vote);
            node.record.voted(self.place.id, vote);
        });
        Ok(())
    }

    async fn read_vote(&mut self) -> Result<Option<Vote<Id>>> {
        Ok(self.place.with(|node| node.disk.vote))
    }

    async fn save_committed(&mut self, committed: Option<LogId<Id>>) -> Result<()> {
        self.place
            .with(|node| node.record.committed(committed.map_or(0, |id| id.index), &node.disk));
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, callback: LogFlushed<Types>) -> Result<()>
    where
        I: IntoIterator<Item = Entry<Types>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let (place, began) = (self.place.clone(), now());
        let entries: Vec<_> =
            entries.into_iter().map(|entry| (entry.log_id.index, (entry, began))).collect();
        match self.timer.as_mut().map(AppendTimer::start) {
            Some(appending) => drop(spawn_on(place.id, async move {
                place.write_log().await;
                appending.durable();
                callback.log_io_completed(Ok(()));
            })),
            None => {
                place.write_log().await;
                callback.log_io_completed(Ok(()));
            }
        }
        self.place.with(|node| node.disk.log.extend(entries));
        Ok(())
    }

    async fn truncate(&mut self, from: LogId<Id>) -> Result<()> {
        self.place.with(|node| node.disk.log.split_off(&from.index));
        Ok(())
    }

    async fn purge(&mut self, upto: LogId<Id>) -> Result<()> {
        self.place.with(|node| {
            (node.disk.log, node.disk.purged) =
                (node.disk.log.split_off(&(upto.index + 1)), Some(upto));
            node.record.tally.add("log_compactions_total", "", 1);
        });
        Ok(())
    }
}

pub struct Machine(pub(super) Place);

impl Machine {
    fn adopt(&self, membership: StoredMembership<Id, ()>) {
        self.0.with(|node| {
            let [before, after] =
                [&node.disk.membership, &membership].map(|it| members_of(it.membership()));
            node.record.tally.reconfigured(&before, &after);
            node.disk.membership = membership;
        });
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Result<(Option<LogId<Id>>, StoredMembership<Id, ()>)> {
        Ok(self.0.with(|node| (node.disk.applied, node.disk.membership.clone())))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<()>>
    where
        I: IntoIterator<Item = Entry<Types>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let leads = self.0.with(|node| node.record.leads());
        let took = self.0.perform("apply", Trouble::HungApply).await;
        let (mut responses, mut commands) = (Vec::new(), 0);
        for entry in entries {
            self.0.with(|node| node.disk.applied = Some(entry.log_id));
            responses.push(());
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(()) => commands += 1,
                EntryPayload::Membership(members) => {
                    self.adopt(StoredMembership::new(Some(entry.log_id), members))
                }
            }
        }
        self.0.with(|node| {
            node.record.tally.observe("apply_duration_seconds", took);
            if leads && commands > 0 {
                node.record.tally.observe("commit_batch_entries", commands.into());
            }
        });
        Ok(responses)
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        self.0.with(|node| {
            let (last_log_id, last_membership) = (node.disk.applied, node.disk.membership.clone());
            let meta = SnapshotMeta {
                last_log_id,
                last_membership,
                snapshot_id: format!("{last_log_id:?}"),
            };
            let trigger = if std::mem::take(&mut node.record.is_snapshot_requested) {
                "manual"
            } else {
                "size"
            };
            Builder { place: self.0.clone(), meta, trigger }
        })
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<Cursor<Vec<u8>>>> {
        Ok(Box::default())
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta<Id, ()>,
        _: Box<Cursor<Vec<u8>>>,
    ) -> Result<()> {
        let took = self.0.perform("snapshot_install", Trouble::HungDisk).await;
        self.adopt(meta.last_membership.clone());
        self.0.with(|node| {
            (node.disk.applied, node.disk.snapshot) = (meta.last_log_id, Some(meta.clone()));
            node.record.tally.observe("snapshot_apply_duration_seconds", took);
            node.record.tally.add("snapshot_transfers_total", "receive,ok", 1);
        });
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<Types>>> {
        Ok(self.0.with(|node| node.disk.snapshot.clone()).map(snapshot_of))
    }
}

pub struct Builder {
    place: Place,
    meta: SnapshotMeta<Id, ()>,
    trigger: &'static str,
}

impl RaftSnapshotBuilder<Types> for Builder {
    async fn build_snapshot(&mut self) -> Result<Snapshot<Types>> {
        sleep(ms(7)).await;
        self.place.with(|node| {
            if node
                .disk
                .snapshot
                .as_ref()
                .is_none_or(|known| known.last_log_id < self.meta.last_log_id)
            {
                node.disk.snapshot = Some(self.meta.clone());
            }
            node.record.tally.add("snapshots_created_total", self.trigger, 1);
            node.record.tally.observe("snapshot_size_bytes", SNAPSHOT_BYTES as f64);
            node.record.tally.observe("snapshot_create_duration_seconds", 0.007);
        });
        Ok(snapshot_of(self.meta.clone()))
    }
}
