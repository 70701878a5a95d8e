//! Records the operations of the log and the state machine.

use super::contents::Commit;
use super::elections::Vote;
use super::state::{ProbeState, recording};
use super::writes::Writes;
use super::{NodeId, SAMPLE_EVERY};
use crate::consensus::members::Roles;
use std::num::NonZeroU32;
use std::sync::Arc;
use tachometer_catalogue::raft::{Direction, Outcome, SnapshotTrigger};
use tachometer_engine::{Histogram, Operation, Operations, Sampler, Stamp};

/// The hooks that a log wrapper calls. They do nothing if the probe is off. `K` is the
/// application's implementation of `Contents`.
pub(crate) struct LogHooks<Id, K> {
    shared: Option<Arc<ProbeState<Id, K>>>,
    /// Chooses the appends to time. `None` if the probe is off or the log times its own appends.
    pub sampler: Option<Sampler>,
    /// Whether `state_read` has been called.
    is_state_read: bool,
}

impl<Id, K> LogHooks<Id, K> {
    pub fn new(shared: Option<Arc<ProbeState<Id, K>>>) -> Self {
        let sampler = shared.is_some().then(|| Sampler::one_in(SAMPLE_EVERY));
        Self { shared, sampler, is_state_read: false }
    }
}

impl<Id: NodeId, K> LogHooks<Id, K> {
    /// Called at startup with the indices of the last purged entry and the last entry. Reads no
    /// entries, because that would delay startup, and instead assumes that each is `entry_bytes`
    /// long.
    pub fn state_read(&mut self, purged: Option<u64>, last: Option<u64>, entry_bytes: usize) {
        let is_first = !std::mem::replace(&mut self.is_state_read, true);
        let Some(shared) = self.shared.as_ref().filter(|_| is_first) else { return };
        shared.exclude_existing_entries(last.unwrap_or(0));
        let [start, end] = [purged, last].map(|index| index.map_or(0, |index| index + 1));
        shared.marks.lock().open(start..end, entry_bytes as u64, Stamp::now());
    }

    /// Returns `true` until the state of the log has been read, unless the probe is off.
    pub fn is_starting(&self) -> bool {
        self.shared.is_some() && !self.is_state_read
    }

    pub fn vote_saved(&self, vote: Vote<Id>) {
        if let Some(shared) = &self.shared {
            shared.vote_saved(vote);
        }
    }

    pub fn vote_read(&self, vote: Vote<Id>) {
        if let Some(shared) = &self.shared {
            shared.vote_restored(vote);
        }
    }

    /// Called at startup with the commit index that the log has saved.
    pub fn committed_read(&self, index: u64) {
        if let Some(shared) = &self.shared {
            shared.committed(index);
        }
    }

    /// Called when the commit index advances.
    #[inline]
    pub fn committed(&self, index: u64) {
        let Some(shared) = &self.shared else { return };
        shared.committed(index);
        shared.writes.committed(index);
        if !shared.is_stamped && !shared.is_paused() {
            Self::time_commit_from_append(shared, index);
        }
    }

    /// Records the commit latency of entries that have no proposal timestamp.
    fn time_commit_from_append(shared: &ProbeState<Id, K>, index: u64) {
        let mut marks = shared.marks.lock();
        if shared.elections.is_leader() {
            let latency = &shared.metrics.commit_latency;
            marks.committed(index, Stamp::now(), |duration, weight| {
                latency.record_n(duration, weight)
            });
        } else {
            marks.skip(index);
        }
    }

    /// Tracks a write to the log other than an append.
    #[inline]
    pub fn write(&self) -> Option<Operation<'_>> {
        Some(recording(&self.shared)?.log_writes.start())
    }

    /// Starts an append. Returns `None` if nothing is being recorded.
    #[inline]
    pub fn append(&mut self) -> Option<Append<'_, Id, K>> {
        let shared = recording(&self.shared)?;
        Some(Append {
            shared,
            weight_if_timed: self.sampler.as_mut().and_then(Sampler::draw),
            write: shared.log_writes.start(),
            started: Stamp::now(),
            number: shared.writes.next_append(),
            is_durable: self.sampler.is_some(),
            first: None,
            count: 0,
            bytes: 0,
        })
    }

    pub fn truncated(&self, from: u64) {
        if let Some(shared) = &self.shared {
            shared.marks.lock().truncate(from);
        }
    }

    pub fn purged(&self, upto: u64) {
        if let Some(shared) = &self.shared {
            shared.marks.lock().purge(upto);
            shared.metrics.log_compactions.inc();
        }
    }
}

/// An append in progress.
pub(crate) struct Append<'a, Id, K> {
    shared: &'a ProbeState<Id, K>,
    /// The sampling weight of the duration, or `None` if it is not recorded.
    weight_if_timed: Option<NonZeroU32>,
    write: Operation<'a>,
    started: Stamp,
    /// The append's sequence number, if it may contain a client's write.
    number: Option<u64>,
    /// Whether the entries are durable when the log's `append` returns.
    is_durable: bool,
    /// The index of the first entry.
    first: Option<u64>,
    count: u64,
    bytes: u64,
}

impl<Id: NodeId, K> Append<'_, Id, K> {
    /// Adds the entry at `index`. `bytes` returns its size.
    #[inline]
    pub fn entry(&mut self, index: u64, bytes: impl FnOnce(&K) -> u64) {
        self.first.get_or_insert(index);
        self.count += 1;
        self.bytes += bytes(&self.shared.contents);
    }

    #[inline]
    pub fn done(self) {
        let Append { shared, started, count, .. } = self;
        drop(self.write);
        if let Some(weight) = self.weight_if_timed {
            shared.metrics.log_append_duration.record_n(started.elapsed_ns(), weight.get().into());
        }
        let Some(first) = self.first else { return };
        shared.marks.lock().append(first, count, self.bytes, started);
        if let Some(number) = self.number {
            shared.writes.appended(number, first..first + count, started, self.is_durable);
        }
    }
}

/// Times appends from the request until the entries are durable. Created by
/// `Probe::append_timer`.
#[derive(Debug)]
pub struct AppendTimer {
    /// `None` if the probe is off.
    metrics: Option<AppendMetrics>,
    sampler: Sampler,
}

#[derive(Debug)]
struct AppendMetrics {
    durations: Histogram,
    log_writes: Operations,
    client_writes: Arc<Writes>,
}

impl AppendTimer {
    pub(crate) fn new<Id, K>(state: Option<&ProbeState<Id, K>>) -> AppendTimer {
        let metrics = state.map(|state| AppendMetrics {
            durations: state.metrics.log_append_duration.clone(),
            log_writes: state.log_writes.clone(),
            client_writes: state.writes.clone(),
        });
        AppendTimer { metrics, sampler: Sampler::one_in(SAMPLE_EVERY) }
    }

    /// Marks the start of an append, which then counts as in progress. One in [`SAMPLE_EVERY`]
    /// appends is timed.
    #[inline]
    pub fn start(&mut self) -> Appending {
        let Some(AppendMetrics { durations, log_writes, client_writes }) = &self.metrics else {
            return Appending(None);
        };
        Appending(Some(BackgroundAppend {
            weight_if_timed: self.sampler.draw().map(|weight| (durations.clone(), weight)),
            tracked_append: client_writes.current_append().map(|n| (client_writes.clone(), n)),
            write: log_writes.start().into_owned(),
        }))
    }
}

/// An append in progress. Dropping it ends the append without recording its duration.
#[derive(Debug)]
pub struct Appending(Option<BackgroundAppend>);

#[derive(Debug)]
struct BackgroundAppend {
    write: Operation<'static>,
    /// The histogram of append durations and the sampling weight, if this append is timed.
    weight_if_timed: Option<(Histogram, NonZeroU32)>,
    /// The node's client writes and the sequence number of this append, if it may contain one of
    /// them.
    tracked_append: Option<(Arc<Writes>, u64)>,
}

impl Appending {
    /// Marks the entries as durable, and records the duration if this append was sampled. Call it
    /// once the entries are as durable as the log guarantees to make them.
    #[inline]
    pub fn durable(self) {
        let Some(BackgroundAppend { write, weight_if_timed, tracked_append }) = self.0 else {
            return;
        };
        if let Some((writes, number)) = tracked_append {
            writes.durable(number);
        }
        if let Some((histogram, weight)) = weight_if_timed {
            histogram.record_n(write.stop().as_nanos() as u64, weight.get().into());
        }
    }
}

/// The hooks that a state machine wrapper calls. They do nothing if the probe is off.
pub(crate) struct MachineHooks<Id, K> {
    shared: Option<Arc<ProbeState<Id, K>>>,
    sampler: Sampler,
}

impl<Id, K> MachineHooks<Id, K> {
    pub fn new(shared: Option<Arc<ProbeState<Id, K>>>) -> Self {
        Self { shared, sampler: Sampler::one_in(SAMPLE_EVERY) }
    }
}

impl<Id: NodeId, K> MachineHooks<Id, K> {
    /// Called at startup with the last applied index and the membership of the state machine.
    pub fn state_read(&self, applied: u64, roles: Roles<Id>) {
        if let Some(shared) = &self.shared {
            shared.set_initial_membership(roles);
            shared.marks.lock().skip(applied);
        }
    }

    /// Starts applying a batch. Returns `None` if nothing is being recorded.
    #[inline]
    pub fn apply(&mut self) -> Option<Apply<'_, Id, K>> {
        let shared = recording(&self.shared)?;
        let (weight_if_timed, is_leader) = (self.sampler.draw(), shared.elections.is_leader());
        let committed_at = (is_leader && shared.is_stamped).then(Stamp::now);
        Some(Apply {
            shared,
            weight_if_timed,
            apply: shared.applies.start(),
            is_leader,
            committed_at,
            commands: 0,
            last: None,
        })
    }

    /// Tracks the installation of a snapshot.
    pub fn install(&self) -> Option<Operation<'_>> {
        Some(self.shared.as_ref()?.snapshot_installs.start())
    }

    /// Tracks a snapshot whose builder was requested at `started`.
    pub fn build(&self, started: Stamp) -> SnapshotBuild<Id, K> {
        let shared = self.shared.clone();
        let trigger = shared.as_ref().map_or(SnapshotTrigger::Size, |shared| shared.take_trigger());
        SnapshotBuild { shared, started, trigger }
    }

    /// Records the installation of a snapshot that ends at entry `last`. `membership` is the log
    /// index and the roles of the snapshot's membership.
    pub fn installed(
        &self,
        last: u64,
        membership: (Option<u64>, Roles<Id>),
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
            shared.membership_applied(membership.0, membership.1);
            shared.marks.lock().skip(last);
        }
    }
}

/// A batch of entries that is being applied.
pub(crate) struct Apply<'a, Id, K> {
    shared: &'a ProbeState<Id, K>,
    /// The sampling weight of the duration, or `None` if it is not recorded.
    weight_if_timed: Option<NonZeroU32>,
    apply: Operation<'a>,
    /// Only the leader records commits, so that each is counted once.
    is_leader: bool,
    /// The time of the commit. Set only on a leader whose entries have proposal timestamps.
    committed_at: Option<Stamp>,
    commands: u64,
    /// The index of the last entry.
    last: Option<u64>,
}

impl<Id: NodeId, K> Apply<'_, Id, K> {
    #[inline]
    pub fn entry(
        &mut self,
        index: u64,
        commands: impl FnOnce(&K) -> u64,
        proposed_at: impl FnOnce(&K, &Commit<'_>),
    ) {
        let shared = self.shared;
        self.last = Some(index);
        if self.is_leader {
            self.commands += commands(&shared.contents);
        }
        if let Some(at) = self.committed_at {
            proposed_at(&shared.contents, &Commit::new(&shared.metrics.commit_latency, at));
        }
    }

    /// Called for an entry that contains a membership.
    pub fn membership(&self, index: u64, roles: Roles<Id>) {
        self.shared.membership_applied(Some(index), roles);
    }

    #[inline]
    pub fn done(self) {
        let Apply { shared, weight_if_timed, apply, commands, last, .. } = self;
        if let Some(last) = last {
            shared.writes.applied(last);
        }
        if commands > 0 {
            shared.metrics.commit_batch.record(commands);
        }
        if let Some(weight) = weight_if_timed {
            let duration = apply.stop().as_nanos() as u64;
            shared.metrics.apply_duration.record_n(duration, weight.get().into());
        }
    }
}

/// A snapshot that is being built.
pub(crate) struct SnapshotBuild<Id, K> {
    shared: Option<Arc<ProbeState<Id, K>>>,
    started: Stamp,
    trigger: SnapshotTrigger,
}

impl<Id, K> SnapshotBuild<Id, K> {
    /// Records the finished snapshot. `bytes` returns its size, if that is known.
    pub fn done(&self, bytes: impl FnOnce(&K) -> Option<u64>) {
        let Some(shared) = &self.shared else { return };
        let bytes = bytes(&shared.contents);
        let group = tachometer_engine::group();
        group.add(shared.metrics.snapshots_created.at(self.trigger), 1);
        group.record(&shared.metrics.snapshot_create_duration, self.started.elapsed_ns());
        if let Some(bytes) = bytes {
            group.record(&shared.metrics.snapshot_size, bytes);
        }
    }
}
