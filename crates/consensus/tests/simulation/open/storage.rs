//! The log and the state machine of a simulated openraft node. Their operations take simulated
//! time, and their data survives a restart of the node.
//!
//! Each operation is also recorded in `node.truth`, which holds the node's expected metrics.

use super::node_truth::Vote;
use super::runtime::{now, sleep, spawn_on};
use super::{Handle, Version};
use crate::environment::{NodeFault, ms};
use crate::stages::Activity;
use crate::truth::Membership;
use std::collections::BTreeMap;
use std::io;
use std::ops::RangeBounds;
use std::time::Duration;
use tachometer::facade::openraft::AppendTimer;
use tokio::sync::oneshot;

pub const SNAPSHOT_BYTES: usize = 64;

/// How long a log that does not write in the background takes to save the commit index.
const COMMIT_TIME: Duration = Duration::from_micros(300);

/// The state of the state machine: the ID of the last applied entry, and the membership. A snapshot
/// contains nothing else.
pub type State<V> = (Option<<V as Version>::LogId>, <V as Version>::Membership);

pub struct Disk<V: Version> {
    /// The entries by index.
    pub log: BTreeMap<u64, V::Entry>,
    /// Closes when the latest write to the log has ended.
    last_write: Option<oneshot::Receiver<()>>,
    /// The last entry that was purged.
    purged: Option<V::LogId>,
    pub vote: Option<V::Vote>,
    pub state: State<V>,
    /// The members in `state`.
    pub members: Membership,
    pub snapshot: Option<State<V>>,
}

impl<V: Version> Disk<V> {
    pub fn new() -> Self {
        let (log, state, members) = Default::default();
        Disk { log, last_write: None, purged: None, vote: None, state, members, snapshot: None }
    }
}

/// What applying an entry does.
pub enum Effect<V: Version> {
    None,
    Command,
    Membership(V::Membership),
}

impl<V: Version> Handle<V> {
    /// Runs `work` as an operation in progress, which is a part of `activity`. Returns its duration.
    async fn perform(
        &self,
        operation: &'static str,
        activity: Option<Activity>,
        work: impl Future<Output = ()>,
    ) -> Duration {
        let open = (operation, activity, now());
        self.with(|node| node.truth.begin(open));
        work.await;
        self.with(|node| node.truth.end(open));
        now() - open.2
    }

    /// Waits for `time`, and then for as long as the node has `fault`.
    async fn work(&self, time: Duration, fault: NodeFault) {
        sleep(time).await;
        while self.world().environment.has(self.id, fault) {
            sleep(ms(100)).await;
        }
    }

    /// Simulates a write to the log, and returns its duration. Writes end in order.
    async fn write_log(&self, activity: Option<Activity>) -> Duration {
        let (_ends_when_dropped, end) = oneshot::channel();
        let previous = self.with(|node| node.disk.last_write.replace(end));
        let time = self.world().environment.write_time(self.id);
        let work = async {
            self.work(time, NodeFault::HungDisk).await;
            if let Some(previous) = previous {
                let _ = previous.await;
            }
        };
        self.perform("log_write", activity, work).await
    }

    /// Makes the entries up to `last` durable.
    async fn flush(&self, last: u64, activity: Option<Activity>) {
        let took = self.write_log(activity).await;
        self.with(|node| {
            node.truth.tally.time("log_append_duration_seconds", took);
            node.truth.writes.reached(last, |entry| &mut entry.durable, now());
        });
    }

    /// Returns an error if the node has `fault`. The error stops the node.
    fn fail_if(&self, fault: NodeFault) -> io::Result<()> {
        if !self.world().environment.has(self.id, fault) {
            return Ok(());
        }
        self.with(|node| node.truth.failure = Some(fault));
        Err(io::Error::other("a simulated error"))
    }
}

pub struct Log<V: Version> {
    pub handle: Handle<V>,
    /// Times background writes. It is `None` if an append waits until its entries are durable.
    pub timer: Option<AppendTimer>,
}

impl<V: Version> Log<V> {
    pub fn reader(&self) -> Self {
        Log { handle: self.handle.clone(), timer: None }
    }

    pub fn entries(&self, range: impl RangeBounds<u64>) -> Vec<V::Entry> {
        self.handle
            .with(|node| node.disk.log.range(range).map(|(_, entry)| entry.clone()).collect())
    }

    /// Returns the last purged entry and the last entry.
    pub fn bounds(&self) -> [Option<V::LogId>; 2] {
        self.handle.with(|node| {
            let last = node.disk.log.values().next_back().map(V::log_id);
            [node.disk.purged, last.or(node.disk.purged)]
        })
    }

    /// Saves a vote. `stored` is the vote in openraft's type, and `vote` is the same vote in the
    /// simulation's type.
    pub async fn write_vote(&mut self, stored: V::Vote, vote: Vote) {
        self.handle.write_log(Some(Activity::InLog)).await;
        self.handle.with(|node| {
            node.disk.vote = Some(stored);
            node.truth.voted(self.handle.id, vote);
        });
    }

    /// Records that the entries up to `last` are committed. The index is not stored on the disk.
    pub async fn commit(&mut self, last: Option<V::LogId>) {
        self.handle.with(|node| node.truth.committed(last.map_or(0, V::index)));
        if self.timer.is_none() {
            self.handle.perform("log_write", Some(Activity::InLog), sleep(COMMIT_TIME)).await;
        }
    }

    /// Appends `entries`, and calls `on_durable` once they are durable. If there is a `timer`, the
    /// write finishes in the background.
    pub async fn write(
        &mut self,
        entries: Vec<V::Entry>,
        on_durable: impl FnOnce() + Send + 'static,
    ) -> io::Result<()> {
        let handle = self.handle.clone();
        handle.fail_if(NodeFault::BrokenDisk)?;
        let index = |entry: &V::Entry| V::index(V::log_id(entry));
        let (first, last) = (index(&entries[0]), index(&entries[entries.len() - 1]));
        handle.with(|node| node.truth.writes.appended(first..last + 1, node.truth.leads(), now()));
        match self.timer.as_mut().map(AppendTimer::start) {
            Some(appending) => drop(spawn_on(handle.id, async move {
                handle.flush(last, (!V::WORKS_DURING_FLUSH).then_some(Activity::AwaitingLog)).await;
                appending.durable();
                on_durable();
            })),
            None => {
                handle.flush(last, Some(Activity::InLog)).await;
                on_durable();
            }
        }
        let entries = entries.into_iter().map(|entry| (index(&entry), entry));
        self.handle.with(|node| node.disk.log.extend(entries));
        Ok(())
    }

    pub fn remove_from(&self, index: u64) {
        self.handle.with(|node| node.disk.log.split_off(&index));
    }

    pub async fn remove_upto(&mut self, last: V::LogId) {
        self.handle.write_log(Some(Activity::InLog)).await;
        self.handle.with(|node| {
            node.disk.log = node.disk.log.split_off(&(V::index(last) + 1));
            node.disk.purged = Some(last);
            node.truth.tally.add("log_compactions_total", "", 1);
        });
    }
}

/// The state machine of a node.
pub struct Machine<V: Version>(pub Handle<V>);

impl<V: Version> Machine<V> {
    fn apply_membership(&self, membership: V::Membership) {
        self.0.with(|node| {
            let members = V::members(&membership);
            node.truth.tally.count_membership_changes(&node.disk.members, &members);
            (node.disk.state.1, node.disk.members) = (membership, members);
        });
    }

    /// Waits for the simulated apply time, and then applies the entries from `batch`. Returns the
    /// number of entries.
    pub async fn apply_batch(
        &self,
        batch: impl Future<Output = Vec<(V::LogId, Effect<V>)>>,
    ) -> io::Result<usize> {
        self.0.fail_if(NodeFault::BrokenApply)?;
        let time = self.0.world().environment.apply_time(self.0.id);
        let work = self.0.work(time, NodeFault::HungApply);
        let took = self.0.perform("apply", Some(Activity::Applying), work).await;
        let batch = batch.await;
        let mut commands = 0;
        let entries = batch.len();
        for (id, effect) in batch {
            self.0.with(|node| node.disk.state.0 = Some(id));
            match effect {
                Effect::None => {}
                Effect::Command => {
                    let is_own = self.0.with(|node| node.truth.writes.own.contains(&V::index(id)));
                    commands += u64::from(is_own);
                }
                Effect::Membership(membership) => self.apply_membership(membership),
            }
        }
        self.0.with(|node| {
            node.truth.tally.time("apply_duration_seconds", took);
            let last = node.disk.state.0.map_or(0, V::index);
            node.truth.writes.reached(last, |entry| &mut entry.applied, now());
            if commands > 0 {
                node.truth.tally.observe("commit_batch_entries", commands);
            }
        });
        Ok(entries)
    }

    /// Returns a builder for a snapshot of the current state.
    pub fn builder(&self) -> Builder<V> {
        self.0.with(|node| {
            let is_requested = std::mem::take(&mut node.truth.is_snapshot_requested);
            let trigger = if is_requested { "manual" } else { "size" };
            Builder { handle: self.0.clone(), state: node.disk.state.clone(), trigger }
        })
    }

    /// Installs a snapshot that was received from the leader.
    pub async fn install(&self, state: State<V>) {
        self.0.with(|node| node.truth.writes.own.clear());
        let time = self.0.world().environment.write_time(self.0.id);
        let work = self.0.work(time, NodeFault::HungDisk);
        let took = self.0.perform("snapshot_install", None, work).await;
        self.apply_membership(state.1.clone());
        self.0.with(|node| {
            (node.disk.state.0, node.disk.snapshot) = (state.0, Some(state));
            node.truth.tally.time("snapshot_apply_duration_seconds", took);
            node.truth.tally.add("snapshot_transfers_total", "receive,ok", 1);
        });
    }
}

/// Builds a snapshot of `state`.
pub struct Builder<V: Version> {
    handle: Handle<V>,
    state: State<V>,
    /// The expected `trigger` label: `manual` or `size`.
    trigger: &'static str,
}

impl<V: Version> Builder<V> {
    /// Builds the snapshot in 7 ms of simulated time, and stores it if it is the node's newest.
    pub async fn build(&mut self) -> State<V> {
        let took = self.handle.perform("snapshot_build", None, sleep(ms(7))).await;
        let last = |state: &State<V>| state.0.map(V::index);
        self.handle.with(|node| {
            if node
                .disk
                .snapshot
                .as_ref()
                .is_none_or(|stored_snapshot| last(stored_snapshot) < last(&self.state))
            {
                node.disk.snapshot = Some(self.state.clone());
            }
            node.truth.tally.add("snapshots_created_total", self.trigger, 1);
            node.truth.tally.observe("snapshot_size_bytes", SNAPSHOT_BYTES as u64);
            node.truth.tally.time("snapshot_create_duration_seconds", took);
        });
        self.state.clone()
    }
}
