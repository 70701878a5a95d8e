//! Records the operations of openraft's state machine, whose wrapper calls these hooks.

use super::NodeId;
use super::contents::Commit;
use super::end_guard::EndGuard;
use super::state::{ProbeState, state_if_recording};
use super::writes::count_direct;
use crate::replica::members::Roles;
use crate::replica::operations::{SNAPSHOT_BUILD, SNAPSHOT_INSTALL};
use crate::series::Kind;
use crate::time::{Instant, now};
use crate::timeline::{Applied, Timeline};
use std::sync::Arc;
use tachometer_catalogue::raft::{Direction, Outcome, SnapshotTrigger};
use tachometer_engine::Operation;

/// The hooks that a state machine wrapper calls. They do nothing if the probe is off.
pub(crate) struct MachineHooks<Id: NodeId, K> {
    shared: Option<Arc<ProbeState<Id, K>>>,
    /// The last index of the Raft snapshot that the state machine last returned.
    own_snapshot: Option<u64>,
    _end: EndGuard<Id, K>,
}

impl<Id: NodeId, K> MachineHooks<Id, K> {
    pub fn new(shared: Option<Arc<ProbeState<Id, K>>>) -> Self {
        Self { _end: EndGuard::new(shared.clone()), shared, own_snapshot: None }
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
        let (is_leader, started) = (shared.votes.is_leader(), now());
        shared.replica.timeline.applies.set(1, Some(started));
        if shared.replica.timeline.has_led() {
            shared.replica.timeline.machine.start(started);
        }
        Some(Apply {
            shared,
            _in_progress: Applying(&shared.replica.timeline),
            started,
            is_leader,
            own_commands: 0,
            indexes: 0..0,
        })
    }

    /// Starts the installation of a Raft snapshot. Pass the result to `on_install_ended`.
    pub fn start_install(&self) -> Option<Operation<'_>> {
        let shared = self.shared.as_ref()?;
        shared.own_entries.forget();
        Some(shared.replica.operations.tracker(SNAPSHOT_INSTALL).start())
    }

    /// Starts the creation of a Raft snapshot, before its builder is requested.
    pub fn start_build(&self) -> Option<Operation<'static>> {
        Some(self.shared.as_ref()?.replica.operations.tracker(SNAPSHOT_BUILD).start().into_owned())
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
        // Do not count the node's own snapshot as received. A starting node restores its state
        // machine from that, whereas a snapshot from the leader is always newer.
        if Some(last_index) <= self.own_snapshot {
            return shared.set_initial_membership(roles);
        }
        let outcome = if is_ok { Outcome::Ok } else { Outcome::Error };
        let series = shared.replica.series();
        let group = tachometer_engine::group();
        group.add(series.raft.snapshot_transfers.at((Direction::Receive, outcome)), 1);
        if is_ok {
            group.record(&series.raft.snapshot_apply_duration, install.stop().as_nanos() as u64);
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
        self.0.machine.stop(now);
    }
}

/// A batch of entries that is being applied.
pub(crate) struct Apply<'a, Id, K> {
    shared: &'a ProbeState<Id, K>,
    _in_progress: Applying<'a>,
    started: Instant,
    /// Only the leader times commits.
    is_leader: bool,
    /// The commands that this node has appended for clients. Only these count towards the size of
    /// the batch, so that no other node counts them too.
    own_commands: u64,
    indexes: std::ops::Range<u64>,
}

impl<Id: NodeId, K> Apply<'_, Id, K> {
    /// Adds the entry at `index`. `commands` returns the number of commands in the entry, and
    /// `proposed_at` reports when they were proposed. That is called only on the leader.
    #[inline]
    pub fn add_entry(
        &mut self,
        index: u64,
        commands: impl FnOnce(&K) -> u64,
        proposed_at: impl FnOnce(&K, &Commit<'_>),
    ) {
        let shared = self.shared;
        self.indexes = if self.indexes.is_empty() { index } else { self.indexes.start }..index + 1;
        let is_own = shared.own_entries.count_in(index..index + 1) > 0;
        let commands = if is_own { commands(&shared.contents) } else { 0 };
        if commands > 0 {
            if self.own_commands == 0 {
                shared.direct_writes.on_applying();
            }
            self.own_commands += commands;
        }
        if self.is_leader && shared.has_proposal_times {
            let commit = Commit::new(&shared.replica.timeline.sampling, self.started.stamp());
            proposed_at(&shared.contents, &commit);
        }
    }

    /// Called for an entry that contains a membership.
    pub fn add_membership(&self, index: u64, roles: Roles<Id>) {
        self.shared.on_membership_applied(Some(index), roles);
    }

    #[inline]
    pub fn finish(self) {
        let Apply { shared, started, own_commands, .. } = self;
        let (replica, timeline, now) = (&shared.replica, &shared.replica.timeline, now());
        timeline.machine.stop(|| now);
        if !self.indexes.is_empty() {
            let last_index = self.indexes.end - 1;
            // Entries without commands, such as a new leader's first entry, are not writes.
            let direct = shared.direct_writes.on_applied(last_index, own_commands, |direct| {
                count_direct(timeline, &shared.direct_writes, direct)
            });
            // Time the writes that bypassed the wrapper of `Raft`, unless the application reports
            // its writes itself. Keep the order of the conditions: `on_applied` must see every
            // apply, even one without such writes.
            if timeline.has_led()
                && let Some(parts) = timeline.on_applied(self.indexes.clone(), now)
                && direct > 0
                && replica.writes.get().is_none()
            {
                self.time_direct_writes(parts, direct, now);
            }
            shared.own_entries.on_applied(self.indexes.end);
            shared.forget_lost_writes();
        }
        if own_commands > 0 {
            timeline.sampling.record(Kind::Batch, own_commands, 1, now);
        }
        timeline.sampling.record(Kind::Apply, (now - started).ns(), 1, now);
    }

    /// Records the durations of the batch's `commands` that bypassed the wrapper of `Raft`. They
    /// are assumed to be spread evenly over the batch's entries.
    #[inline(never)]
    fn time_direct_writes(&self, parts: Applied<'_>, commands: u64, now: Instant) {
        let Timeline { recorder, sampling, .. } = &*self.shared.replica.timeline;
        let own_entries = &self.shared.own_entries;
        let all = own_entries.count_in(self.indexes.clone()).max(1);
        let (mut recording, mut recorded) = (recorder.record(sampling), 0);
        for (indexes, timing) in parts {
            let so_far = commands * own_entries.count_in(self.indexes.start..indexes.end) / all;
            let count = so_far.saturating_sub(recorded);
            recorded += count;
            if count > 0 && !sampling.skip(Kind::Write, timing.total(), count, now) {
                if !sampling.is_enabled() || timing.must_record(sampling, count, now) {
                    recording.add(&timing, count);
                }
                recorder.list(&timing, indexes.end - 1);
            }
        }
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
        let series = shared.replica.series();
        let group = tachometer_engine::group();
        group.add(series.raft.snapshots_created.at(self.trigger), 1);
        group.record(&series.raft.snapshot_create_duration, build.stop().as_nanos() as u64);
        if let Some(bytes) = bytes {
            group.record(&series.raft.snapshot_size, bytes);
        }
    }
}
