//! Records the operations of openraft's log and state machine.
//!
//! The wrappers around the application's storage call these hooks, which record into the node's
//! [`ProbeState`]. Only a sample of the appends and applies is timed.

use super::calls::SampleWeight;
use super::contents::Commit;
use super::elections::Vote;
use super::state::{ProbeState, state_if_recording};
use super::writes::ClientWrites;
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
    /// Whether `on_state_read` has been called.
    is_state_read: bool,
}

impl<Id: NodeId, K> LogHooks<Id, K> {
    pub fn new(shared: Option<Arc<ProbeState<Id, K>>>) -> Self {
        let sampler = shared.is_some().then(|| Sampler::one_in(SAMPLE_EVERY));
        Self { shared, sampler, is_state_read: false }
    }

    /// Called at startup with the indexes of the last purged entry and the last entry. Later calls
    /// are ignored.
    ///
    /// Each existing entry is assumed to be `entry_bytes` long, because reading the entries would
    /// delay startup.
    pub fn on_state_read(&mut self, purged: Option<u64>, last: Option<u64>, entry_bytes: usize) {
        if self.is_state_read {
            return;
        }
        self.is_state_read = true;
        let Some(shared) = &self.shared else { return };
        shared.exclude_existing_entries(last.unwrap_or(0));
        let [start, end] = [purged, last].map(|index| index.map_or(0, |index| index + 1));
        let mut history = shared.append_history.lock();
        history.start_with_entries(start..end, entry_bytes as u64, Stamp::now());
    }

    /// Returns `true` if the probe is on and `on_state_read` has not been called yet.
    pub fn is_starting(&self) -> bool {
        self.shared.is_some() && !self.is_state_read
    }

    pub fn on_vote_saved(&self, vote: Vote<Id>) {
        if let Some(shared) = &self.shared {
            shared.on_vote_saved(vote);
        }
    }

    pub fn on_vote_read(&self, vote: Vote<Id>) {
        if let Some(shared) = &self.shared {
            shared.on_vote_restored(vote);
        }
    }

    /// Called at startup with the commit index that the log has saved.
    pub fn on_commit_index_read(&self, index: u64) {
        if let Some(shared) = &self.shared {
            shared.set_commit_index(index);
        }
    }

    /// Called when the commit index advances.
    #[inline]
    pub fn on_committed(&self, index: u64) {
        let Some(shared) = &self.shared else { return };
        shared.set_commit_index(index);
        shared.client_writes.on_committed(index);
        if shared.has_proposal_times || shared.is_paused() {
            return;
        }

        // The entries carry no proposal time, so the leader records the time from append to commit.
        let mut history = shared.append_history.lock();
        if shared.elections.is_leader() {
            let latency = &shared.metrics.commit_latency;
            history.sample_commit_latencies(index, Stamp::now(), |duration, weight| {
                latency.record_n(duration, weight)
            });
        } else {
            history.skip_commits(index);
        }
    }

    /// Starts a write to the log other than an append. The write counts as in progress until the
    /// returned guard is dropped.
    #[inline]
    pub fn start_log_write(&self) -> Option<Operation<'_>> {
        Some(state_if_recording(&self.shared)?.log_writes.start())
    }

    /// Starts an append. Returns `None` if nothing is being recorded.
    #[inline]
    pub fn start_append(&mut self) -> Option<Append<'_, Id, K>> {
        let shared = state_if_recording(&self.shared)?;
        Some(Append {
            shared,
            weight: self.sampler.as_mut().and_then(Sampler::draw),
            write: shared.log_writes.start(),
            started: Stamp::now(),
            number: shared.client_writes.next_append(),
            // There is no sampler if the log times its own appends, which it does only if it makes
            // entries durable in the background.
            is_durable_on_return: self.sampler.is_some(),
            first_index: None,
            entry_count: 0,
            bytes: 0,
        })
    }

    pub fn on_truncated(&self, from: u64) {
        if let Some(shared) = &self.shared {
            shared.append_history.lock().truncate(from);
        }
    }

    pub fn on_purged(&self, upto: u64) {
        if let Some(shared) = &self.shared {
            shared.append_history.lock().purge(upto);
            shared.metrics.log_compactions.inc();
        }
    }
}

/// An append in progress.
pub(crate) struct Append<'a, Id, K> {
    shared: &'a ProbeState<Id, K>,
    weight: SampleWeight,
    /// Counts the append as in progress until it is dropped.
    write: Operation<'a>,
    started: Stamp,
    /// The sequence number by which `ClientWrites` tracks this append. `None` if no client write
    /// was in progress, so there is nothing to track.
    number: Option<u64>,
    /// Whether the entries are durable when the log's `append` returns.
    is_durable_on_return: bool,
    first_index: Option<u64>,
    entry_count: u64,
    bytes: u64,
}

impl<Id: NodeId, K> Append<'_, Id, K> {
    /// Adds the entry at `index`. `bytes` returns its size.
    #[inline]
    pub fn add_entry(&mut self, index: u64, bytes: impl FnOnce(&K) -> u64) {
        self.first_index.get_or_insert(index);
        self.entry_count += 1;
        self.bytes += bytes(&self.shared.contents);
    }

    #[inline]
    pub fn finish(self) {
        let Append { shared, started, entry_count, .. } = self;
        drop(self.write);
        if let Some(weight) = self.weight {
            shared.metrics.log_append_duration.record_n(started.elapsed_ns(), weight.get().into());
        }
        let Some(first) = self.first_index else { return };
        shared.append_history.lock().append(first, entry_count, self.bytes, started);
        if let Some(number) = self.number {
            let indexes = first..first + entry_count;
            shared.client_writes.on_appended(number, indexes, started, self.is_durable_on_return);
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
    client_writes: Arc<ClientWrites>,
}

impl AppendTimer {
    pub(crate) fn new<Id, K>(state: Option<&ProbeState<Id, K>>) -> AppendTimer {
        let metrics = state.map(|state| AppendMetrics {
            durations: state.metrics.log_append_duration.clone(),
            log_writes: state.log_writes.clone(),
            client_writes: state.client_writes.clone(),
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
            histogram_if_timed: self.sampler.draw().map(|weight| (durations.clone(), weight)),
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
    histogram_if_timed: Option<(Histogram, NonZeroU32)>,
    /// The tracker of the node's client writes, and the sequence number of this append. `None` if
    /// no client write was in progress when the append started.
    tracked_append: Option<(Arc<ClientWrites>, u64)>,
}

impl Appending {
    /// Marks the entries as durable, and records the duration if this append was sampled. Call this
    /// when the log's durability guarantee is met, such as after `fsync`.
    #[inline]
    pub fn durable(self) {
        let Some(BackgroundAppend { write, histogram_if_timed, tracked_append }) = self.0 else {
            return;
        };
        if let Some((writes, number)) = tracked_append {
            writes.on_durable(number);
        }
        if let Some((histogram, weight)) = histogram_if_timed {
            histogram.record_n(write.stop().as_nanos() as u64, weight.get().into());
        }
    }
}

/// The hooks that a state machine wrapper calls. They do nothing if the probe is off.
pub(crate) struct MachineHooks<Id, K> {
    shared: Option<Arc<ProbeState<Id, K>>>,
    sampler: Sampler,
}

impl<Id: NodeId, K> MachineHooks<Id, K> {
    pub fn new(shared: Option<Arc<ProbeState<Id, K>>>) -> Self {
        Self { shared, sampler: Sampler::one_in(SAMPLE_EVERY) }
    }

    /// Called at startup with the last applied index and the membership of the state machine.
    pub fn on_state_read(&self, applied: u64, roles: Roles<Id>) {
        if let Some(shared) = &self.shared {
            shared.set_initial_membership(roles);
            shared.append_history.lock().skip_commits(applied);
        }
    }

    /// Starts applying a batch. Returns `None` if nothing is being recorded.
    #[inline]
    pub fn start_apply(&mut self) -> Option<Apply<'_, Id, K>> {
        let shared = state_if_recording(&self.shared)?;
        let weight = self.sampler.draw();
        let is_leader = shared.elections.is_leader();
        let committed_at = (is_leader && shared.has_proposal_times).then(Stamp::now);
        Some(Apply {
            shared,
            weight,
            apply: shared.applies.start(),
            is_leader,
            committed_at,
            commands: 0,
            last_index: None,
        })
    }

    /// Starts the installation of a Raft snapshot. Pass the result to `on_install_ended`.
    pub fn start_install(&self) -> Option<Operation<'_>> {
        Some(self.shared.as_ref()?.snapshot_installs.start())
    }

    /// Starts timing the creation of a Raft snapshot whose builder was requested at `started`.
    pub fn start_snapshot_build(&self, started: Stamp) -> SnapshotBuild<Id, K> {
        let shared = self.shared.clone();
        let trigger = shared.as_ref().and_then(|shared| shared.next_snapshot_trigger.lock().take());
        SnapshotBuild { shared, started, trigger: trigger.unwrap_or(SnapshotTrigger::Size) }
    }

    /// Records the installation of a Raft snapshot that ends at `last_index`. The snapshot's
    /// membership has the given `roles`, and comes from the log entry at `membership_index`.
    pub fn on_install_ended(
        &self,
        install: Option<Operation<'_>>,
        last_index: u64,
        membership_index: Option<u64>,
        roles: Roles<Id>,
        is_ok: bool,
    ) {
        let (Some(shared), Some(install)) = (&self.shared, install) else { return };
        let outcome = if is_ok { Outcome::Ok } else { Outcome::Error };
        let group = tachometer_engine::group();
        group.add(shared.metrics.snapshot_transfers.at((Direction::Receive, outcome)), 1);
        if is_ok {
            group.record(&shared.metrics.snapshot_apply_duration, install.stop().as_nanos() as u64);
            drop(group);
            shared.on_membership_applied(membership_index, roles);
            shared.append_history.lock().skip_commits(last_index);
        }
    }
}

/// A batch of entries that is being applied.
pub(crate) struct Apply<'a, Id, K> {
    shared: &'a ProbeState<Id, K>,
    weight: SampleWeight,
    apply: Operation<'a>,
    /// Only the leader records commits, so that each commit is counted once in the cluster.
    is_leader: bool,
    /// The time of the commit. Set only on a leader whose entries have proposal timestamps.
    committed_at: Option<Stamp>,
    commands: u64,
    last_index: Option<u64>,
}

impl<Id: NodeId, K> Apply<'_, Id, K> {
    /// Adds the entry at `index`. `commands` returns the number of commands in the entry, and
    /// `proposed_at` reports when they were proposed. Both are called only on the leader.
    #[inline]
    pub fn add_entry(
        &mut self,
        index: u64,
        commands: impl FnOnce(&K) -> u64,
        proposed_at: impl FnOnce(&K, &Commit<'_>),
    ) {
        let shared = self.shared;
        self.last_index = Some(index);
        if self.is_leader {
            self.commands += commands(&shared.contents);
        }
        if let Some(at) = self.committed_at {
            proposed_at(&shared.contents, &Commit::new(&shared.metrics.commit_latency, at));
        }
    }

    /// Called for an entry that contains a membership.
    pub fn add_membership(&self, index: u64, roles: Roles<Id>) {
        self.shared.on_membership_applied(Some(index), roles);
    }

    #[inline]
    pub fn finish(self) {
        let Apply { shared, weight, apply, commands, last_index, .. } = self;
        if let Some(last_index) = last_index {
            shared.client_writes.on_applied(last_index);
        }
        if commands > 0 {
            shared.metrics.commit_batch.record(commands);
        }
        if let Some(weight) = weight {
            let duration = apply.stop().as_nanos() as u64;
            shared.metrics.apply_duration.record_n(duration, weight.get().into());
        }
    }
}

/// A Raft snapshot that is being built.
pub(crate) struct SnapshotBuild<Id, K> {
    shared: Option<Arc<ProbeState<Id, K>>>,
    started: Stamp,
    trigger: SnapshotTrigger,
}

impl<Id, K> SnapshotBuild<Id, K> {
    /// Records the finished snapshot. `bytes` returns its size, if that is known.
    pub fn finish(&self, bytes: impl FnOnce(&K) -> Option<u64>) {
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
