//! What is recorded around the operations of the log and the state machine, in either of openraft's storage interfaces.

use super::SAMPLE_EVERY;
use super::contents::{Commit, Contents};
use super::shared::{ProbeState, recording};
use crate::consensus::locked;
use crate::consensus::marks::Marks;
use openraft::entry::RaftPayload;
use openraft::storage::LogState;
use openraft::{
    LogId, RaftLogId, RaftSnapshotBuilder, RaftTypeConfig, Snapshot, SnapshotMeta, StorageError,
    StoredMembership, Vote,
};
use std::num::NonZeroU32;
use std::sync::Arc;
use tachometer_catalogue::raft::{Direction, Outcome, SnapshotTrigger};
use tachometer_engine::{Histogram, Sampler, Stamp};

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
        *locked(&shared.marks) = Marks::of_log(purged..end, bytes, Stamp::now());
    }

    pub fn vote_saved(&self, vote: &Vote<C::NodeId>) {
        self.shared.iter().for_each(|shared| shared.vote_saved(vote));
    }

    pub fn vote_read(&self, vote: &Vote<C::NodeId>) {
        self.shared.iter().for_each(|shared| shared.vote_restored(vote));
    }

    pub fn committed(&self, id: Option<&LogId<C::NodeId>>) {
        self.shared.iter().for_each(|shared| shared.committed(id.map_or(0, |id| id.index)));
    }

    /// Returns `None` if nothing is being recorded.
    #[inline]
    pub fn append(&mut self) -> Option<Append<'_, C, K>> {
        let shared = recording(&self.shared)?;
        let timed = self.sampler.as_mut().and_then(Sampler::draw);
        Some(Append { shared, timed, started: Stamp::now(), first: None, count: 0, bytes: 0 })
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
        let Append { shared, timed, started, first, count, bytes } = self;
        if let Some(weight) = timed {
            shared.metrics.log_append_duration.record_n(started.elapsed_ns(), weight.get().into());
        }
        locked(&shared.marks).append(first.unwrap_or(0), count, bytes, started);
    }
}

/// Times appends from the request until the entries are durable. Created by
/// [`Probe::append_timer`](super::Probe::append_timer).
#[derive(Debug)]
pub struct AppendTimer {
    pub(super) histogram: Option<Histogram>,
    pub(super) sampler: Sampler,
}

impl AppendTimer {
    /// Marks the start of an append. One in [`SAMPLE_EVERY`] appends is timed.
    #[inline]
    pub fn start(&mut self) -> Appending {
        let Some(histogram) = &self.histogram else { return Appending(None) };
        let weight = self.sampler.draw();
        Appending(weight.map(|weight| (histogram.clone(), Stamp::now(), weight)))
    }
}

/// An append in progress. Dropping it records nothing.
#[derive(Debug)]
pub struct Appending(Option<(Histogram, Stamp, NonZeroU32)>);

impl Appending {
    /// Marks the entries as durable, to the extent that the log guarantees, and records the
    /// duration if this append was sampled.
    #[inline]
    pub fn durable(self) {
        if let Some((histogram, started, weight)) = self.0 {
            histogram.record_n(started.elapsed_ns(), weight.get().into());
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
        let timed = self.sampler.draw().map(|weight| (weight, Stamp::now()));
        // Only the leader records commits, so that each is counted once.
        let at = shared.elections.is_leader().then(Stamp::now);
        Some(Apply { shared, timed, at, commands: 0, last: 0 })
    }

    /// Wraps the builder that `get` returns.
    pub async fn builder<B>(&self, get: impl Future<Output = B>) -> ProbedSnapshotBuilder<C, B, K> {
        let (shared, started) = (self.shared.clone(), Stamp::now());
        let trigger = shared.as_ref().map_or(SnapshotTrigger::Size, |shared| shared.take_trigger());
        ProbedSnapshotBuilder { builder: get.await, shared, started, trigger }
    }

    /// Records the installation of a snapshot that began at `started`.
    pub fn installed(&self, meta: &SnapshotMeta<C::NodeId, C::Node>, started: Stamp, is_ok: bool) {
        let Some(shared) = &self.shared else { return };
        let outcome = if is_ok { Outcome::Ok } else { Outcome::Error };
        let group = tachometer_engine::group();
        group.add(shared.metrics.snapshot_transfers.at((Direction::Receive, outcome)), 1);
        if is_ok {
            group.record(&shared.metrics.snapshot_apply_duration, started.elapsed_ns());
            drop(group);
            shared.membership_applied(meta.last_membership.membership());
            locked(&shared.marks).skip(meta.last_log_id.as_ref().map_or(0, |id| id.index));
        }
    }
}

/// A batch of entries that is being applied.
pub(super) struct Apply<'a, C: RaftTypeConfig, K> {
    shared: &'a ProbeState<C, K>,
    timed: Option<(NonZeroU32, Stamp)>,
    /// The time of the commit, on the leader.
    at: Option<Stamp>,
    commands: u64,
    last: u64,
}

impl<C: RaftTypeConfig, K: Contents<C>> Apply<'_, C, K> {
    #[inline]
    pub fn entry(&mut self, entry: &C::Entry) {
        let shared = self.shared;
        self.last = entry.get_log_id().index;
        if let Some(at) = self.at {
            self.commands += shared.contents.commands(entry);
            if K::STAMPED {
                let commit = Commit::new(&shared.metrics.commit_latency, at);
                shared.contents.proposed_at(entry, &commit);
            }
        }
        if let Some(membership) = entry.get_membership() {
            shared.membership_applied(membership);
        }
    }

    #[inline]
    pub fn done(self) {
        let Apply { shared, timed, at, commands, last } = self;
        if !K::STAMPED && last > 0 {
            // What lies between append and commit stands for entries that do not say when they were proposed.
            let mut marks = locked(&shared.marks);
            match at {
                Some(at) => marks.committed(last, at, |took, weight| {
                    shared.metrics.commit_latency.record_n(took, weight);
                }),
                None => marks.skip(last),
            }
        }
        if commands > 0 {
            shared.metrics.commit_batch.record(commands);
        }
        if let Some((weight, started)) = timed {
            shared.metrics.apply_duration.record_n(started.elapsed_ns(), weight.get().into());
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
