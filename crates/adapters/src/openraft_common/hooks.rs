//! Records the operations of openraft's log and state machine.
//!
//! The wrappers around the application's storage call these hooks, which record into the node's
//! [`ProbeState`].

use super::NodeId;
use super::contents::Commit;
use super::elections::Vote;
use super::state::{ProbeState, state_if_recording};
use crate::consensus::members::Roles;
use crate::consensus::stages::Moment;
use crate::consensus::timeline::Timeline;
use std::sync::Arc;
use tachometer_catalogue::raft::{Direction, Outcome, SnapshotTrigger};
use tachometer_engine::{Operation, Stamp};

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
    pub fn on_state_read(&mut self, purged: Option<u64>, last: Option<u64>) {
        if self.is_state_read {
            return;
        }
        self.is_state_read = true;
        let Some(shared) = &self.shared else { return };
        shared.exclude_existing_entries(last);
        let [start, end] = [purged, last].map(|index| index.map_or(0, |index| index + 1));
        shared.append_history.lock().start_with_entries(start..end, Stamp::now());
        shared.timeline.forget_from(0);
        shared.direct_writes.on_appended(start, false);
        // A former leader can resume leading without an election.
        if shared.elections.is_leader() {
            shared.prepare_to_lead();
        }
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

    /// Called when the commit index advances. Also starts the call that saves it.
    #[inline]
    pub fn on_committed(&self, index: u64) -> Option<LogCall<'_, Id, K>> {
        self.shared.as_ref()?.set_commit_index(index);
        let (shared, now) = (state_if_recording(&self.shared)?, Stamp::now());
        // If the entries carry no proposal time, the leader records the time from append to commit.
        let record = |latency_ns, entries| {
            if !shared.has_proposal_times && shared.elections.is_leader() {
                shared.metrics.commit_latency.record_n(latency_ns, entries);
            }
        };
        if let Some(wait) = shared.timeline.on_committed(index, now, record) {
            shared.members.charge_quorum_wait(index, wait);
        }
        Some(LogCall::start(shared, now))
    }

    /// Starts a call of the log other than an append.
    #[inline]
    pub fn start_call(&self) -> Option<LogCall<'_, Id, K>> {
        Some(LogCall::start(state_if_recording(&self.shared)?, Stamp::now()))
    }

    /// Starts an append. Returns `None` if nothing is being recorded.
    #[inline]
    pub fn start_append(&mut self) -> Option<Append<'_, Id, K>> {
        let shared = self.shared.as_deref()?;
        if shared.is_paused() {
            shared.direct_writes.on_unseen_append();
            return None;
        }
        // Only a leader sends entries, so a node that appends has one.
        shared.elections.end_pre_vote();
        let (is_leader, now) = (shared.elections.is_leader(), Stamp::now());
        if self.times_itself {
            shared.flushes.on_append(shared.timeline.next_append().filter(|_| is_leader));
        }
        Some(Append {
            call: LogCall::start(shared, now),
            started: shared.timeline.moment(now),
            is_leader,
            is_durable_on_return: !self.times_itself,
            first_index: None,
            entry_count: 0,
            bytes: 0,
        })
    }

    pub fn on_truncated(&self, from: u64) {
        if let Some(shared) = &self.shared {
            shared.append_history.lock().truncate(from);
            shared.timeline.forget_from(from);
        }
    }

    pub fn on_purged(&self, upto: u64) {
        if let Some(shared) = &self.shared {
            shared.append_history.lock().purge(upto);
            shared.metrics.log_compactions.inc();
        }
    }
}

/// A call of the log in progress. The node is blocked in its log until this is dropped.
pub(crate) struct LogCall<'a, Id, K>(&'a ProbeState<Id, K>);

impl<'a, Id, K> LogCall<'a, Id, K> {
    #[inline]
    fn start(shared: &'a ProbeState<Id, K>, now: Stamp) -> Self {
        shared.timeline.log_writes.set(1, Some(now));
        // The writes of a deposed leader can still be waiting.
        if shared.timeline.has_led() {
            shared.flushes.stop_waiting();
            shared.timeline.log.start(now);
        }
        LogCall(shared)
    }
}

impl<Id, K> Drop for LogCall<'_, Id, K> {
    #[inline]
    fn drop(&mut self) {
        self.0.timeline.log_writes.set(0, None);
        if !self.0.flushes.is_awaited() {
            self.0.timeline.log.stop(Stamp::now);
        }
    }
}

/// An append in progress.
pub(crate) struct Append<'a, Id, K> {
    call: LogCall<'a, Id, K>,
    started: Moment,
    is_leader: bool,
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
        self.bytes += self.call.0.size(bytes);
    }

    #[inline]
    pub fn finish(self) {
        let Append { call: LogCall(shared), started, entry_count, is_leader, .. } = self;
        let (timeline, started_at) = (&shared.timeline, Stamp::from_bits(started.at));
        let durable_at = self.is_durable_on_return.then(Stamp::now);
        if let Some(durable_at) = durable_at {
            timeline.log.stop(|| durable_at);
            shared.metrics.log_append_duration.record(durable_at.ns_since(started_at));
        }
        let Some(first) = self.first_index else { return };
        shared.append_history.append(first, entry_count, self.bytes, started_at);
        shared.direct_writes.on_appended(first, is_leader);
        if !is_leader {
            return timeline.on_following();
        }
        // Each `ClientWrite` knows when it was proposed, and a direct write begins with its append.
        let number = timeline.on_appended(first..first + entry_count, Some(started), started);
        if let Some((number, durable_at)) = number.zip(durable_at) {
            timeline.on_durable(number, durable_at);
        }
    }
}

/// The hooks that a state machine wrapper calls. They do nothing if the probe is off.
pub(crate) struct MachineHooks<Id, K> {
    shared: Option<Arc<ProbeState<Id, K>>>,
    /// The last index of the Raft snapshot that the state machine last returned.
    own_snapshot: Option<u64>,
}

impl<Id: NodeId, K> MachineHooks<Id, K> {
    pub fn new(shared: Option<Arc<ProbeState<Id, K>>>) -> Self {
        Self { shared, own_snapshot: None }
    }

    /// Called at startup with the membership of the state machine.
    pub fn on_state_read(&self, roles: Roles<Id>) {
        if let Some(shared) = &self.shared {
            shared.set_initial_membership(roles);
        }
    }

    /// Called when the state machine has returned its Raft snapshot, which ends at `last_index`.
    pub fn on_snapshot_read(&mut self, last_index: Option<u64>) {
        self.own_snapshot = last_index;
    }

    /// Starts applying a batch. Returns `None` if nothing is being recorded.
    #[inline]
    pub fn start_apply(&mut self) -> Option<Apply<'_, Id, K>> {
        let shared = state_if_recording(&self.shared)?;
        let (is_leader, started) = (shared.elections.is_leader(), Stamp::now());
        shared.timeline.applies.set(1, Some(started));
        shared.timeline.machine.start(started);
        Some(Apply {
            shared,
            _in_progress: Applying(&shared.timeline),
            started,
            is_leader,
            commands: 0,
            own_commands: 0,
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
        // A node that starts restores its state machine from its own snapshot. One from the leader
        // is always newer.
        if Some(last_index) <= self.own_snapshot {
            return shared.set_initial_membership(roles);
        }
        let outcome = if is_ok { Outcome::Ok } else { Outcome::Error };
        let group = tachometer_engine::group();
        group.add(shared.metrics.snapshot_transfers.at((Direction::Receive, outcome)), 1);
        if is_ok {
            group.record(&shared.metrics.snapshot_apply_duration, install.stop().as_nanos() as u64);
            drop(group);
            shared.on_membership_applied(membership_index, roles);
        }
    }
}

/// Marks the state machine as idle when it is dropped.
struct Applying<'a>(&'a Timeline);

impl Drop for Applying<'_> {
    #[inline]
    fn drop(&mut self) {
        self.0.applies.set(0, None);
        self.0.machine.stop(Stamp::now);
    }
}

/// A batch of entries that is being applied.
pub(crate) struct Apply<'a, Id, K> {
    shared: &'a ProbeState<Id, K>,
    _in_progress: Applying<'a>,
    started: Stamp,
    /// Only the leader records commits, so that each commit is counted once in the cluster.
    is_leader: bool,
    commands: u64,
    /// The commands that this node has appended for clients.
    own_commands: u64,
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
            if commands > 0 && shared.direct_writes.contains(index) {
                if self.own_commands == 0 {
                    shared.direct_writes.on_applying();
                }
                self.own_commands += commands;
            }
            if shared.has_proposal_times {
                let commit = Commit::new(&shared.metrics.commit_latency, self.started);
                proposed_at(&shared.contents, &commit);
            }
        }
    }

    /// Called for an entry that contains a membership.
    pub fn add_membership(&self, index: u64, roles: Roles<Id>) {
        self.shared.on_membership_applied(Some(index), roles);
    }

    #[inline]
    pub fn finish(self) {
        let Apply { shared, started, commands, own_commands, last_index, .. } = self;
        let now = Stamp::now();
        shared.timeline.machine.stop(|| now);
        if let Some(last_index) = last_index {
            // Entries without commands, such as a new leader's first entry, are not writes.
            let ends_writes = own_commands > 0 && shared.direct_writes.times_batches();
            shared.timeline.on_applied(last_index, now, ends_writes);
            shared.direct_writes.on_applied(last_index, own_commands, &shared.metrics);
        }
        if commands > 0 {
            shared.metrics.commit_batch.record(commands);
        }
        shared.metrics.apply_duration.record(now.ns_since(started));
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
