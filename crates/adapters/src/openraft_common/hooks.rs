//! Records the operations of openraft's log and state machine.
//!
//! The wrappers around the application's storage call these hooks, which record into the node's
//! [`ProbeState`].

use super::NodeId;
use super::contents::Commit;
use super::elections::Vote;
use super::state::{ProbeState, state_if_recording};
use super::writes::ClientWrites;
use crate::consensus::members::Roles;
use std::sync::Arc;
use tachometer_catalogue::raft::{Direction, Outcome, SnapshotTrigger};
use tachometer_engine::{Histogram, Operation, Operations, Stamp};

/// The hooks that a log wrapper calls. They do nothing if the probe is off. `K` is the
/// application's implementation of `Contents`.
pub(crate) struct LogHooks<Id, K> {
    shared: Option<Arc<ProbeState<Id, K>>>,
    /// Whether the log times its own appends, because it makes entries durable in the background.
    pub times_itself: bool,
    /// Whether `on_state_read` has been called.
    is_state_read: bool,
}

impl<Id: NodeId, K> LogHooks<Id, K> {
    pub fn new(shared: Option<Arc<ProbeState<Id, K>>>) -> Self {
        Self { shared, times_itself: false, is_state_read: false }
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
            // A log completes its writes in order, so the earlier appends are durable too.
            shared.append_history.lock().mark_durable();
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
        if let Some((since, now)) = shared.client_writes.on_committed(index) {
            shared.members.charge_quorum_wait(index, since, now);
        }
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
        // Only a leader sends entries, so a node that appends has one.
        shared.elections.end_pre_vote();
        Some(Append {
            shared,
            write: shared.log_writes.start(),
            started: Stamp::now(),
            number: shared.client_writes.next_append(shared.elections.is_leader()),
            is_durable_on_return: !self.times_itself,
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
        let durable_at = self.is_durable_on_return.then(Stamp::now);
        if let Some(durable_at) = durable_at {
            shared.metrics.log_append_duration.record(durable_at.ns_since(started));
        }
        let Some(first) = self.first_index else { return };
        shared.append_history.lock().append(first, entry_count, self.bytes, started);
        if let Some(number) = self.number {
            let indexes = first..first + entry_count;
            shared.client_writes.on_appended(number, indexes, started, durable_at);
        }
    }
}

/// Times appends from the request until the entries are durable. Created by
/// `Probe::append_timer`.
#[derive(Debug)]
pub struct AppendTimer {
    /// `None` if the probe is off.
    metrics: Option<AppendMetrics>,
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
        AppendTimer { metrics }
    }

    /// Marks the start of an append, which then counts as in progress.
    #[inline]
    pub fn start(&mut self) -> Appending {
        let Some(AppendMetrics { durations, log_writes, client_writes }) = &self.metrics else {
            return Appending(None);
        };
        Appending(Some(BackgroundAppend {
            durations: durations.clone(),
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
    durations: Histogram,
    /// The tracker of the node's client writes, and the sequence number of this append. `None` if
    /// no client write was in progress when the append started.
    tracked_append: Option<(Arc<ClientWrites>, u64)>,
}

impl Appending {
    /// Marks the entries as durable, and records the duration. Call this when the log's
    /// durability guarantee is met, such as after `fsync`.
    #[inline]
    pub fn durable(self) {
        let Some(BackgroundAppend { write, durations, tracked_append }) = self.0 else {
            return;
        };
        if let Some((writes, number)) = tracked_append {
            writes.on_durable(number);
        }
        durations.record_duration(write.stop());
    }
}

/// The hooks that a state machine wrapper calls. They do nothing if the probe is off.
pub(crate) struct MachineHooks<Id, K> {
    shared: Option<Arc<ProbeState<Id, K>>>,
}

impl<Id: NodeId, K> MachineHooks<Id, K> {
    pub fn new(shared: Option<Arc<ProbeState<Id, K>>>) -> Self {
        Self { shared }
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
        let is_leader = shared.elections.is_leader();
        let committed_at = (is_leader && shared.has_proposal_times).then(Stamp::now);
        Some(Apply {
            shared,
            apply: shared.applies.start(),
            is_leader,
            committed_at,
            commands: 0,
            direct_commands: 0,
            last_index: None,
        })
    }

    /// Starts the installation of a Raft snapshot. Pass the result to `on_install_ended`.
    pub fn start_install(&self) -> Option<Operation<'_>> {
        Some(self.shared.as_ref()?.snapshot_installs.start())
    }

    /// Starts the creation of a Raft snapshot, before its builder is requested.
    pub fn start_build(&self) -> Option<Operation<'static>> {
        Some(self.shared.as_ref()?.snapshot_builds.start().into_owned())
    }

    /// Called with the result of `start_build` once the snapshot is going to be built.
    pub fn snapshot_build(&self, build: Option<Operation<'static>>) -> SnapshotBuild<Id, K> {
        let shared = self.shared.clone();
        let trigger = shared.as_ref().and_then(|shared| shared.next_snapshot_trigger.lock().take());
        SnapshotBuild { shared, build, trigger: trigger.unwrap_or(SnapshotTrigger::Size) }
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
    apply: Operation<'a>,
    /// Only the leader records commits, so that each commit is counted once in the cluster.
    is_leader: bool,
    /// The time of the commit. Set only on a leader whose entries have proposal timestamps.
    committed_at: Option<Stamp>,
    commands: u64,
    /// The commands of the writes that did not pass through the wrapper of `Raft`.
    direct_commands: u64,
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
            let commands = commands(&shared.contents);
            self.commands += commands;
            if shared.client_writes.is_direct_write(index) {
                self.direct_commands += commands;
            }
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
        let Apply { shared, apply, commands, direct_commands, last_index, .. } = self;
        if let Some(last_index) = last_index {
            shared.client_writes.on_applied(last_index, direct_commands, &shared.metrics);
        }
        if commands > 0 {
            shared.metrics.commit_batch.record(commands);
        }
        shared.metrics.apply_duration.record_duration(apply.stop());
    }
}

/// A Raft snapshot that is being built.
pub(crate) struct SnapshotBuild<Id, K> {
    shared: Option<Arc<ProbeState<Id, K>>>,
    /// `None` if the probe is off, or the snapshot is finished.
    build: Option<Operation<'static>>,
    trigger: SnapshotTrigger,
}

impl<Id, K> SnapshotBuild<Id, K> {
    /// Records the finished snapshot. `bytes` returns its size, if that is known.
    pub fn finish(&mut self, bytes: impl FnOnce(&K) -> Option<u64>) {
        let (Some(shared), Some(build)) = (&self.shared, self.build.take()) else { return };
        let bytes = bytes(&shared.contents);
        let group = tachometer_engine::group();
        group.add(shared.metrics.snapshots_created.at(self.trigger), 1);
        group.record(&shared.metrics.snapshot_create_duration, build.stop().as_nanos() as u64);
        if let Some(bytes) = bytes {
            group.record(&shared.metrics.snapshot_size, bytes);
        }
    }
}
