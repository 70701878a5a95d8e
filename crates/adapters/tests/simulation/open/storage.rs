//! The log and the state machine of a simulated openraft node. Their operations take simulated
//! time, and their data survives a restart of the node.
//!
//! Each operation is also recorded in `node.truth`, which holds the node's expected metrics.

use super::node_truth::Vote;
use super::runtime::{now, sleep, spawn_on};
use super::{Handle, Version};
use crate::environment::{NodeFault, ms};
use crate::truth::Membership;
use std::collections::BTreeMap;
use std::ops::RangeBounds;
use std::time::Duration;
use tachometer::facade::openraft::AppendTimer;

pub const SNAPSHOT_BYTES: usize = 64;

/// The state of the state machine: the ID of the last applied entry, and the membership. A snapshot
/// contains nothing else.
pub type State<V> = (Option<<V as Version>::LogId>, <V as Version>::Membership);

pub struct Disk<V: Version> {
    /// The entries by index, each with the time at which its append began.
    pub log: BTreeMap<u64, (V::Entry, Duration)>,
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
        Disk { log, purged: None, vote: None, state, members, snapshot: None }
    }
}

/// What applying an entry does.
pub enum Effect<V: Version> {
    None,
    Command,
    Membership(V::Membership),
}

impl<V: Version> Handle<V> {
    /// Simulates `operation`, which hangs while the node has `fault`. Returns its duration in
    /// seconds.
    async fn perform(&self, operation: &'static str, fault: NodeFault) -> f64 {
        let started_at = now();
        self.with(|node| node.truth.operations.push((operation, started_at)));
        let time = match &mut self.world().environment {
            environment if fault == NodeFault::HungApply => environment.apply_time(),
            environment => environment.write_time(self.id),
        };
        sleep(time).await;
        while self.world().environment.has(self.id, fault) {
            sleep(ms(100)).await;
        }
        self.with(|node| {
            let operations = &mut node.truth.operations;
            operations.remove(
                operations.iter().position(|open| *open == (operation, started_at)).unwrap(),
            );
        });
        (now() - started_at).as_secs_f64()
    }

    async fn write_log(&self) {
        let seconds = self.perform("log_write", NodeFault::HungDisk).await;
        self.with(|node| node.truth.tally.observe("log_append_duration_seconds", seconds));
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
            .with(|node| node.disk.log.range(range).map(|(_, (entry, _))| entry.clone()).collect())
    }

    /// Returns the last purged entry and the last entry.
    pub fn bounds(&self) -> [Option<V::LogId>; 2] {
        self.handle.with(|node| {
            let last = node.disk.log.values().next_back().map(|(entry, _)| V::log_id(entry));
            [node.disk.purged, last.or(node.disk.purged)]
        })
    }

    /// Saves a vote. `stored` is the vote in openraft's type, and `vote` is the same vote in the
    /// simulation's type.
    pub async fn write_vote(&mut self, stored: V::Vote, vote: Vote) {
        self.handle.perform("log_write", NodeFault::HungDisk).await;
        self.handle.with(|node| {
            node.disk.vote = Some(stored);
            node.truth.voted(self.handle.id, vote);
        });
    }

    /// Records that the entries up to `last` are committed. The index is not stored on the disk.
    pub fn commit(&self, last: Option<V::LogId>) {
        self.handle.with(|node| node.truth.committed(last.map_or(0, V::index), &node.disk));
    }

    /// Appends `entries`, and calls `on_durable` once they are durable. If there is a `timer`, the
    /// write finishes in the background.
    pub async fn write(
        &mut self,
        entries: Vec<V::Entry>,
        on_durable: impl FnOnce() + Send + 'static,
    ) {
        let (handle, started_at) = (self.handle.clone(), now());
        match self.timer.as_mut().map(AppendTimer::start) {
            Some(appending) => drop(spawn_on(handle.id, async move {
                handle.write_log().await;
                appending.durable();
                on_durable();
            })),
            None => {
                handle.write_log().await;
                on_durable();
            }
        }
        let entries =
            entries.into_iter().map(|entry| (V::index(V::log_id(&entry)), (entry, started_at)));
        self.handle.with(|node| node.disk.log.extend(entries));
    }

    pub fn remove_from(&self, index: u64) {
        self.handle.with(|node| node.disk.log.split_off(&index));
    }

    pub fn remove_upto(&self, last: V::LogId) {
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
    ) -> usize {
        let leads = self.0.with(|node| node.truth.leads());
        let seconds = self.0.perform("apply", NodeFault::HungApply).await;
        let batch = batch.await;
        let mut commands = 0;
        let entries = batch.len();
        for (id, effect) in batch {
            self.0.with(|node| node.disk.state.0 = Some(id));
            match effect {
                Effect::None => {}
                Effect::Command => commands += 1,
                Effect::Membership(membership) => self.apply_membership(membership),
            }
        }
        self.0.with(|node| {
            node.truth.tally.observe("apply_duration_seconds", seconds);
            if leads && commands > 0 {
                node.truth.tally.observe("commit_batch_entries", commands.into());
            }
        });
        entries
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
        let seconds = self.0.perform("snapshot_install", NodeFault::HungDisk).await;
        self.apply_membership(state.1.clone());
        self.0.with(|node| {
            (node.disk.state.0, node.disk.snapshot) = (state.0, Some(state));
            node.truth.tally.observe("snapshot_apply_duration_seconds", seconds);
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
        sleep(ms(7)).await;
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
            node.truth.tally.observe("snapshot_size_bytes", SNAPSHOT_BYTES as f64);
            node.truth.tally.observe("snapshot_create_duration_seconds", 0.007);
        });
        self.state.clone()
    }
}
