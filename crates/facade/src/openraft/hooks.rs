//! What is recorded around the operations of the log and the state machine, in either of openraft's storage interfaces.

use super::SAMPLE_EVERY;
use super::contents::{Commit, Contents};
use super::shared::{ProbeState, recording};
use crate::consensus::locked;
use openraft::entry::RaftPayload;
use openraft::storage::LogState;
use openraft::{
    LogId, RaftLogId, RaftSnapshotBuilder, RaftTypeConfig, Snapshot, SnapshotMeta, StorageError,
    StoredMembership, Vote,
};
use std::num::NonZeroU32;
use std::sync::Arc;
use tachometer_catalogue::raft::{Direction, Outcome, SnapshotTrigger};
use tachometer_engine::{Histogram, Operation, Operations, Sampler, Stamp};

/// The last applied entry and the membership of a state machine.
pub(super) type Applied<C> = (
    Option<LogId<<C as RaftTypeConfig>::NodeId>>,
    StoredMembership<<C as RaftTypeConfig>::NodeId, <C as RaftTypeConfig>::Node>,
);

pub(super) struct LogHooks<C: RaftTypeConfig, K> {
    shared: Option<Arc<ProbeState<C, K>>>,
    pub sampler: Option<Sampler>,
    is_restored: bool,
}

impl<C: RaftTypeConfig, K> LogHooks<C, K> {
    pub fn new(shared: Option<Arc<ProbeState<C, K>>>) -> Self {
        let sampler = shared.is_some().then(|| Sampler::one_in(SAMPLE_EVERY));
        Self { shared, sampler, is_restored: false }
    }
}

impl<C: RaftTypeConfig, K: Contents<C>> LogHooks<C, K> {
    /// Begins with the log as it is. Nothing of it is read: it may be large, and the node starts only then.
    pub fn state_read(&mut self, state: &LogState<C>) {
        let is_first = !std::mem::replace(&mut self.is_restored, true);
        let Some(shared) = self.shared.as_ref().filter(|_| is_first) else { return };
        let purged = state.last_purged_log_id.as_ref().map_or(0, |id| id.index + 1);
        let end = state.last_log_id.as_ref().map_or(0, |id| id.index + 1);
        shared.found(end.saturating_sub(1));
        let bytes = size_of::<C::Entry>() as u64;
        locked(&shared.marks).open(purged..end, bytes, Stamp::now());
    }

    pub fn vote_saved(&self, vote: &Vote<C::NodeId>) {
        self.shared.iter().for_each(|shared| shared.vote_saved(vote));
    }

    pub fn vote_read(&self, vote: &Vote<C::NodeId>) {
        self.shared.iter().for_each(|shared| shared.vote_restored(vote));
    }

    pub fn committed_read(&self, id: &LogId<C::NodeId>) {
        self.shared.iter().for_each(|shared| shared.committed(id.index));
    }

    /// Called when the commit index advances.
    pub fn committed(&self, id: Option<&LogId<C::NodeId>>) {
        let (Some(shared), index) = (&self.shared, id.map_or(0, |id| id.index)) else { return };
        shared.committed(index);
        if K::STAMPED || shared.is_paused() {
            return;
        }
        // The time since the append stands in for entries that do not say when they were proposed.
        let mut marks = locked(&shared.marks);
        if shared.elections.is_leader() {
            let latency = &shared.metrics.commit_latency;
            marks.committed(index, Stamp::now(), |took, weight| latency.record_n(took, weight));
        } else {
            marks.skip(index);
        }
    }

    /// Tracks a write to the log other than an append.
    #[inline]
    pub fn write(&self) -> Option<Operation<'_>> {
        Some(recording(&self.shared)?.log_writes.start())
    }

    /// Returns `None` if nothing is being recorded.
    #[inline]
    pub fn append(&mut self) -> Option<Append<'_, C, K>> {
        let shared = recording(&self.shared)?;
        let timed = self.sampler.as_mut().and_then(Sampler::draw);
        let (write, started) = (shared.log_writes.start(), Stamp::now());
        Some(Append { shared, timed, write, started, first: None, count: 0, bytes: 0 })
    }

    pub fn truncated(&self, from: u64) {
        self.shared.iter().for_each(|shared| locked(&shared.marks).truncate(from));
    }

    pub fn purged(&self, upto: u64) {
        if let Some(shared) = &self.shared {
            locked(&shared.marks).purge(upto);
            shared.metrics.log_compactions.inc();
        }
    }
}

/// An append in progress.
pub(super) struct Append<'a, C: RaftTypeConfig, K> {
    shared: &'a ProbeState<C, K>,
    timed: Option<NonZeroU32>,
    write: Operation<'a>,
    started: Stamp,
    first: Option<u64>,
    count: u64,
    bytes: u64,
}

impl<C: RaftTypeConfig, K: Contents<C>> Append<'_, C, K> {
    #[inline]
    pub fn entry(&mut self, entry: &C::Entry) {
        self.first.get_or_insert(entry.get_log_id().index);
        self.count += 1;
        self.bytes += self.shared.contents.bytes(entry);
    }

    #[inline]
    pub fn done(self) {
        let Append { shared, timed, write, started, first, count, bytes } = self;
        drop(write);
        if let Some(weight) = timed {
            shared.metrics.log_append_duration.record_n(started.elapsed_ns(), weight.get().into());
        }
        if let Some(first) = first {
            locked(&shared.marks).append(first, count, bytes, started);
        }
    }
}

/// Times appends from the request until the entries are durable. Created by
/// [`Probe::append_timer`](super::Probe::append_timer).
#[derive(Debug)]
pub struct AppendTimer {
    pub(super) metrics: Option<(Histogram, Operations)>,
    pub(super) sampler: Sampler,
}

impl AppendTimer {
    /// Marks the start of an append, which is then shown as in progress. One in [`SAMPLE_EVERY`] appends is timed.
    #[inline]
    pub fn start(&mut self) -> Appending {
        Appending(self.metrics.as_ref().map(|(histogram, writes)| {
            let timed = self.sampler.draw().map(|weight| (histogram.clone(), weight));
            (writes.start().into_owned(), timed)
        }))
    }
}

/// An append in progress. Dropping it ends the append without recording its duration.
#[derive(Debug)]
pub struct Appending(Option<(Operation<'static>, Option<(Histogram, NonZeroU32)>)>);

impl Appending {
    /// Marks the entries as durable, to the extent that the log guarantees, and records the
    /// duration if this append was sampled.
    #[inline]
    pub fn durable(self) {
        if let Some((write, Some((histogram, weight)))) = self.0 {
            histogram.record_n(write.stop().as_nanos() as u64, weight.get().into());
        }
    }
}

pub(super) struct MachineHooks<C: RaftTypeConfig, K> {
    shared: Option<Arc<ProbeState<C, K>>>,
    sampler: Sampler,
}

impl<C: RaftTypeConfig, K> MachineHooks<C, K> {
    pub fn new(shared: Option<Arc<ProbeState<C, K>>>) -> Self {
        Self { shared, sampler: Sampler::one_in(SAMPLE_EVERY) }
    }
}

impl<C: RaftTypeConfig, K: Contents<C>> MachineHooks<C, K> {
    pub fn state_read(&self, (applied, membership): &Applied<C>) {
        if let Some(shared) = &self.shared {
            shared.membership_found(membership.membership());
            locked(&shared.marks).skip(applied.as_ref().map_or(0, |id| id.index));
        }
    }

    /// Returns `None` if nothing is being recorded.
    #[inline]
    pub fn apply(&mut self) -> Option<Apply<'_, C, K>> {
        let shared = recording(&self.shared)?;
        let (timed, leads) = (self.sampler.draw(), shared.elections.is_leader());
        let at = (leads && K::STAMPED).then(Stamp::now);
        Some(Apply { shared, timed, apply: shared.applies.start(), leads, at, commands: 0 })
    }

    /// Tracks the installation of a snapshot.
    pub fn install(&self) -> Option<Operation<'_>> {
        Some(self.shared.as_ref()?.snapshot_installs.start())
    }

    /// Wraps the builder that `get` returns.
    pub async fn builder<B>(&self, get: impl Future<Output = B>) -> ProbedSnapshotBuilder<C, B, K> {
        let (shared, started) = (self.shared.clone(), Stamp::now());
        let trigger = shared.as_ref().map_or(SnapshotTrigger::Size, |shared| shared.take_trigger());
        ProbedSnapshotBuilder { builder: get.await, shared, started, trigger }
    }

    /// Records the installation of a snapshot.
    pub fn installed(
        &self,
        meta: &SnapshotMeta<C::NodeId, C::Node>,
        install: Option<Operation<'_>>,
        is_ok: bool,
    ) {
        let (Some(shared), Some(install)) = (&self.shared, install) else { return };
        let outcome = if is_ok { Outcome::Ok } else { Outcome::Error };
        let group = tachometer_engine::group();
        group.add(shared.metrics.snapshot_transfers.at((Direction::Receive, outcome)), 1);
        if is_ok {
            group.record(&shared.metrics.snapshot_apply_duration, install.stop().as_nanos() as u64);
            drop(group);
            let index = meta.last_membership.log_id().as_ref().map(|id| id.index);
            shared.membership_applied(index, meta.last_membership.membership());
            locked(&shared.marks).skip(meta.last_log_id.as_ref().map_or(0, |id| id.index));
        }
    }
}

/// A batch of entries that is being applied.
pub(super) struct Apply<'a, C: RaftTypeConfig, K> {
    shared: &'a ProbeState<C, K>,
    timed: Option<NonZeroU32>,
    apply: Operation<'a>,
    /// Only the leader records commits, so that each is counted once.
    leads: bool,
    /// The time of the commit, on a leader whose entries say when they were proposed.
    at: Option<Stamp>,
    commands: u64,
}

impl<C: RaftTypeConfig, K: Contents<C>> Apply<'_, C, K> {
    #[inline]
    pub fn entry(&mut self, entry: &C::Entry) {
        let shared = self.shared;
        if self.leads {
            self.commands += shared.contents.commands(entry);
        }
        if let Some(at) = self.at {
            shared.contents.proposed_at(entry, &Commit::new(&shared.metrics.commit_latency, at));
        }
        if let Some(membership) = entry.get_membership() {
            shared.membership_applied(Some(entry.get_log_id().index), membership);
        }
    }

    #[inline]
    pub fn done(self) {
        let Apply { shared, timed, apply, commands, .. } = self;
        if commands > 0 {
            shared.metrics.commit_batch.record(commands);
        }
        if let Some(weight) = timed {
            shared
                .metrics
                .apply_duration
                .record_n(apply.stop().as_nanos() as u64, weight.get().into());
        }
    }
}

/// A snapshot builder that is timed from the moment it was requested from the state machine.
pub struct ProbedSnapshotBuilder<C: RaftTypeConfig, B, K> {
    builder: B,
    shared: Option<Arc<ProbeState<C, K>>>,
    started: Stamp,
    trigger: SnapshotTrigger,
}

debug_as! { ProbedSnapshotBuilder, builder }

impl<C, B, K> RaftSnapshotBuilder<C> for ProbedSnapshotBuilder<C, B, K>
where
    C: RaftTypeConfig,
    B: RaftSnapshotBuilder<C>,
    K: Contents<C>,
{
    async fn build_snapshot(&mut self) -> Result<Snapshot<C>, StorageError<C::NodeId>> {
        let snapshot = self.builder.build_snapshot().await?;
        if let Some(shared) = &self.shared {
            let bytes = shared.contents.snapshot_bytes(&snapshot.snapshot);
            let group = tachometer_engine::group();
            group.add(shared.metrics.snapshots_created.at(self.trigger), 1);
            group.record(&shared.metrics.snapshot_create_duration, self.started.elapsed_ns());
            if let Some(bytes) = bytes {
                group.record(&shared.metrics.snapshot_size, bytes);
            }
        }
        Ok(snapshot)
    }
}
