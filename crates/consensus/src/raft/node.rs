//! Wraps `RawNode`, and reports each call to the observer that records the metrics.

use super::observer::{Observer, log_end};
use crate::consensus::Node;
use bytes::Bytes;
use raft::eraftpb::{ConfState, Entry, Message, MessageType};
use raft::{LightReady, RawNode, Ready, Result, SnapshotStatus, StateRole, Storage};
use raft_proto::ConfChangeI;
use std::fmt;
use std::ops::{Deref, DerefMut};
use std::time::Duration;
use tachometer_catalogue::raft::SnapshotTrigger;

/// Reports `$call` to the probe. This is a macro, because a closure would copy a `Message` or a
/// `Ready`.
macro_rules! call {
    ($probe:expr, $may_read_log:expr, $call:expr) => {{
        let _call = $probe.call($may_read_log);
        $call
    }};
}

/// A wrapper around `RawNode` that records its metrics. Created by
/// [`Probe::follow`](super::Probe::follow).
///
/// Each method calls the `RawNode` method of the same name, and returns that method's result. The
/// other methods and the `raft` field are available through `Deref`.
pub struct ProbedNode<T: Storage> {
    pub(super) node: RawNode<T>,
    pub(super) probe: Node,
    pub(super) observer: Observer,
}

impl<T: Storage> ProbedNode<T> {
    /// Advances the logical clock by one tick.
    pub fn tick(&mut self) -> bool {
        let has_ready = call!(self.probe, false, self.node.tick());
        self.observer.on_tick(&mut self.probe.together(), &self.node.raft);
        has_ready
    }

    /// Reports that the group is idle, and stops ticking until it has work. `RawNode` does not have
    /// this method. Once it has been called, a loop that stops otherwise is stuck, as with
    /// [`Probe::always_ticks`](super::Probe::always_ticks).
    pub fn idle(&mut self) {
        self.probe.idle();
    }

    /// Starts an election.
    pub fn campaign(&mut self) -> Result<()> {
        let result = call!(self.probe, false, self.node.campaign());
        self.observer.report_changes(&mut self.probe, &self.node.raft);
        result
    }

    /// Handles a message from a peer.
    #[inline(always)]
    pub fn step(&mut self, message: Message) -> Result<()> {
        if message.get_msg_type() == MessageType::MsgPropose {
            let entries = message.entries.len() as u64;
            let end = log_end(&self.node.raft);
            let result = call!(self.probe, false, self.node.step(message));
            self.on_forwarded(end, entries, result.is_ok());
            return result;
        }
        let mut probe = self.probe.together();
        let may_read_log = self.observer.on_message(&mut probe, &self.node.raft, &message);
        let result = call!(probe, may_read_log, self.node.step(message));
        self.observer.report_changes(&mut probe, &self.node.raft);
        result
    }

    #[inline(never)]
    fn on_forwarded(&mut self, end: u64, entries: u64, is_accepted: bool) {
        let proposal = (end, entries, Duration::ZERO);
        self.observer.on_proposal(&mut self.probe, &self.node.raft, proposal, is_accepted);
    }

    /// Proposes an entry.
    pub fn propose(&mut self, context: Vec<u8>, data: Vec<u8>) -> Result<()> {
        self.track_proposal(1, Duration::ZERO, |node| node.propose(context, data))
    }

    /// Like [`propose`](Self::propose), for a request that has already `waited` in a queue. That
    /// time counts towards its write latency. `RawNode` does not have this method.
    pub fn propose_after(
        &mut self,
        waited: Duration,
        context: Vec<u8>,
        data: Vec<u8>,
    ) -> Result<()> {
        self.track_proposal(1, waited, |node| node.propose(context, data))
    }

    /// Like [`propose`](Self::propose), but accepts any `Into<Bytes>`, as `RawNode::propose` does
    /// on `raft`'s master branch. The data is not copied if the codec stores entries as `Bytes`.
    #[allow(clippy::useless_conversion, reason = "the type of the fields depends on the codec")]
    pub fn propose_bytes(
        &mut self,
        context: impl Into<Bytes>,
        data: impl Into<Bytes>,
    ) -> Result<()> {
        let (context, data): (Bytes, Bytes) = (context.into(), data.into());
        let entry = Entry { context: context.into(), data: data.into(), ..Entry::default() };
        let mut message = Message { from: self.node.raft.id, ..Message::default() };
        message.set_msg_type(MessageType::MsgPropose);
        message.mut_entries().push(entry);
        self.track_proposal(1, Duration::ZERO, |node| node.step(message))
    }

    /// Proposes a change of the membership.
    pub fn propose_conf_change(
        &mut self,
        context: Vec<u8>,
        change: impl ConfChangeI,
    ) -> Result<()> {
        self.track_proposal(1, Duration::ZERO, |node| node.propose_conf_change(context, change))
    }

    /// Runs `propose`, and records whether `raft` accepted the proposal.
    #[inline(always)]
    fn track_proposal(
        &mut self,
        entries: u64,
        waited: Duration,
        propose: impl FnOnce(&mut RawNode<T>) -> Result<()>,
    ) -> Result<()> {
        let end = log_end(&self.node.raft);
        let result = call!(self.probe, false, propose(&mut self.node));
        let proposal = (end, entries, waited);
        self.observer.on_proposal(&mut self.probe, &self.node.raft, proposal, result.is_ok());
        result
    }

    /// Requests the index for a linearizable read, which is timed until that index is applied.
    pub fn read_index(&mut self, context: Vec<u8>) {
        self.observer.on_read_requested(&context);
        call!(self.probe, false, self.node.read_index(context));
    }

    /// Applies a committed change of the membership.
    pub fn apply_conf_change(&mut self, change: &impl ConfChangeI) -> Result<ConfState> {
        let result = call!(self.probe, false, self.node.apply_conf_change(change));
        self.observer.on_change_applied(&mut self.probe, &self.node.raft);
        result
    }

    /// Returns the work that the application has to do.
    #[inline(always)]
    pub fn ready(&mut self) -> Ready {
        let (mut probe, raft) = (self.probe.together(), &self.node.raft);
        let may_read_log =
            raft.state == StateRole::Leader && self.observer.has_entries_to_read(raft);
        let ready = call!(probe, may_read_log, self.node.ready());
        self.observer.on_ready(&mut probe, &self.node.raft, &ready);
        ready
    }

    /// Marks that the loop now writes the entries and the state of its `Ready` to the log, until it
    /// calls [`applying`](Self::applying) or an `advance` method. `RawNode` has neither of the two.
    /// They take effect once both have been called.
    pub fn appending(&mut self) {
        self.observer.work.mark_append(&mut self.probe.together());
    }

    /// Marks that the loop now applies the committed entries that it has received, until it calls
    /// [`appending`](Self::appending) or an `advance` method.
    pub fn applying(&mut self) {
        self.observer.work.mark_apply(&mut self.probe.together());
    }

    /// Reports that `ready` is persisted and its committed entries are applied.
    #[inline(always)]
    pub fn advance(&mut self, ready: Ready) -> LightReady {
        let mut probe = self.probe.together();
        let may_read_log = self.observer.on_advance(&mut probe, &self.node.raft, false);
        let light_ready = call!(probe, may_read_log, self.node.advance(ready));
        self.observer.on_light_ready(&mut probe, &self.node.raft, &light_ready);
        light_ready
    }

    /// Reports that `ready` is persisted.
    #[inline(always)]
    pub fn advance_append(&mut self, ready: Ready) -> LightReady {
        let mut probe = self.probe.together();
        let may_read_log = self.observer.on_advance(&mut probe, &self.node.raft, true);
        let light_ready = call!(probe, may_read_log, self.node.advance_append(ready));
        self.observer.on_light_ready(&mut probe, &self.node.raft, &light_ready);
        light_ready
    }

    /// Reports that the updates in `ready` can be read from the storage, and are being persisted in
    /// the background.
    pub fn advance_append_async(&mut self, ready: Ready) {
        self.observer.work.on_advance(&mut self.probe.together(), true, Some(ready.number()));
        self.node.advance_append_async(ready);
    }

    /// Reports that the `Ready`s up to `number` are persisted, after `advance_append_async`.
    pub fn on_persist_ready(&mut self, number: u64) {
        let mut probe = self.probe.together();
        probe.appends_ended(number);
        call!(probe, false, self.node.on_persist_ready(number));
        self.observer.report_changes(&mut probe, &self.node.raft);
    }

    /// Reports that the application has applied all committed entries that it has received.
    #[inline]
    pub fn advance_apply(&mut self) {
        self.node.advance_apply();
        self.observer.on_applied(&mut self.probe, self.node.raft.raft_log.applied, false);
    }

    /// Reports that the entries up to the index `applied` are applied.
    #[inline]
    pub fn advance_apply_to(&mut self, applied: u64) {
        self.node.advance_apply_to(applied);
        self.observer.on_applied(&mut self.probe, self.node.raft.raft_log.applied, true);
    }

    /// Reports that the last message to the peer `id` could not be sent.
    pub fn report_unreachable(&mut self, id: u64) {
        self.observer.on_unreachable(&mut self.probe, id);
        self.node.report_unreachable(id);
    }

    /// Reports the result of sending a Raft snapshot to the peer `id`.
    pub fn report_snapshot(&mut self, id: u64, status: SnapshotStatus) {
        self.observer.on_snapshot_sent(&mut self.probe, id, status);
        self.node.report_snapshot(id, status);
    }

    /// Records that the application has taken a Raft snapshot of the entries up to `index`. The
    /// application must report this itself, because `raft` is not involved in taking snapshots.
    pub fn snapshot_created(
        &mut self,
        trigger: SnapshotTrigger,
        index: u64,
        bytes: u64,
        duration: Duration,
    ) {
        let timeline = self.observer.timeline();
        timeline.binding.set_snapshot_index(index);
        let metrics = &timeline.series().raft;
        metrics.snapshots_created.at(trigger).inc();
        metrics.snapshot_size.record(bytes);
        metrics.snapshot_create_duration.record_duration(duration);
    }

    /// Returns the wrapped node, which then counts as stopped.
    pub fn into_inner(self) -> RawNode<T> {
        self.node
    }
}

impl<T: Storage> Deref for ProbedNode<T> {
    type Target = RawNode<T>;

    fn deref(&self) -> &RawNode<T> {
        &self.node
    }
}

impl<T: Storage> DerefMut for ProbedNode<T> {
    fn deref_mut(&mut self) -> &mut RawNode<T> {
        self.observer.on_borrowed(&mut self.probe, &self.node.raft);
        &mut self.node
    }
}

impl<T: Storage> fmt::Debug for ProbedNode<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ProbedNode").field("id", &self.node.raft.id).finish_non_exhaustive()
    }
}
