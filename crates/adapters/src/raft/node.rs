//! Wraps `RawNode`, and reports each call to the observer that records the metrics.

use super::observer::Observer;
use bytes::Bytes;
use raft::eraftpb::{ConfState, Entry, Message, MessageType};
use raft::{LightReady, RawNode, Ready, Result, SnapshotStatus, Storage};
use raft_proto::ConfChangeI;
use std::fmt;
use std::ops::{Deref, DerefMut};
use std::time::Duration;
use tachometer_catalogue::raft::SnapshotTrigger;
use tachometer_engine::Stamp;

/// A wrapper around `RawNode` that records its metrics. Created by
/// [`Probe::follow`](super::Probe::follow).
///
/// Each method calls the `RawNode` method of the same name, and returns that method's result. The
/// other methods and the `raft` field are available through `Deref`.
pub struct ProbedNode<T: Storage> {
    pub(super) node: RawNode<T>,
    pub(super) observer: Observer,
}

impl<T: Storage> ProbedNode<T> {
    /// Advances the logical clock by one tick, and updates the gauges.
    pub fn tick(&mut self) -> bool {
        let (has_ready, now) = self.observer.run_tracked(Stamp::now(), || self.node.tick());
        self.observer.on_tick(&mut self.node.raft, now);
        has_ready
    }

    /// Starts an election.
    pub fn campaign(&mut self) -> Result<()> {
        let (result, now) = self.observer.run_tracked(Stamp::now(), || self.node.campaign());
        self.observer.record_changes(&mut self.node.raft, now);
        result
    }

    /// Handles a message from a peer.
    pub fn step(&mut self, message: Message) -> Result<()> {
        if message.get_msg_type() == MessageType::MsgPropose {
            let entry_count = message.get_entries().len() as u64;
            return self.track_proposal(entry_count, |node| node.step(message));
        }
        let now = Stamp::now();
        self.observer.on_message_received(&self.node.raft, &message, now);
        let (result, now) = self.observer.run_tracked(now, || self.node.step(message));
        self.observer.record_changes(&mut self.node.raft, now);
        result
    }

    /// Proposes an entry.
    pub fn propose(&mut self, context: Vec<u8>, data: Vec<u8>) -> Result<()> {
        self.track_proposal(1, |node| node.propose(context, data))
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
        self.step(message)
    }

    /// Proposes a change of the membership.
    pub fn propose_conf_change(
        &mut self,
        context: Vec<u8>,
        change: impl ConfChangeI,
    ) -> Result<()> {
        self.track_proposal(1, |node| node.propose_conf_change(context, change))
    }

    /// Runs `propose`, and records whether `raft` accepted the proposal.
    fn track_proposal(
        &mut self,
        entry_count: u64,
        propose: impl FnOnce(&mut RawNode<T>) -> Result<()>,
    ) -> Result<()> {
        let previous_last_index = self.node.raft.raft_log.last_index();
        let now = Stamp::now();
        let (result, _) = self.observer.run_tracked(now, || propose(&mut self.node));
        match result {
            Ok(()) => self.observer.on_proposal_accepted(&self.node.raft, previous_last_index, now),
            Err(_) => self.observer.on_proposal_refused(entry_count),
        }
        result
    }

    /// Applies a committed change of the membership.
    pub fn apply_conf_change(&mut self, change: &impl ConfChangeI) -> Result<ConfState> {
        let (result, _) =
            self.observer.run_tracked(Stamp::now(), || self.node.apply_conf_change(change));
        self.observer.on_change_applied(&mut self.node.raft);
        result
    }

    /// Returns the work that the application has to do.
    pub fn ready(&mut self) -> Ready {
        let (ready, now) = self.observer.run_tracked(Stamp::now(), || self.node.ready());
        self.observer.on_ready(&mut self.node.raft, &ready, now);
        ready
    }

    /// Reports that `ready` is persisted and its committed entries are applied.
    pub fn advance(&mut self, ready: Ready) -> LightReady {
        let now = Stamp::now();
        self.observer.on_advanced(|| now);
        self.observer.on_persisted(ready.number(), now);
        let (light_ready, now) = self.observer.run_tracked(now, || self.node.advance(ready));
        self.observer.on_applied(&self.node.raft, || now);
        self.observer.on_light_ready(&self.node.raft, &light_ready, now);
        light_ready
    }

    /// Reports that `ready` is persisted.
    pub fn advance_append(&mut self, ready: Ready) -> LightReady {
        let now = Stamp::now();
        self.observer.on_advanced(|| now);
        self.observer.on_persisted(ready.number(), now);
        let (light_ready, now) = self.observer.run_tracked(now, || self.node.advance_append(ready));
        self.observer.on_light_ready(&self.node.raft, &light_ready, now);
        light_ready
    }

    /// Reports that the updates in `ready` can be read from the storage, and are being persisted in
    /// the background.
    pub fn advance_append_async(&mut self, ready: Ready) {
        self.observer.on_advanced(Stamp::now);
        self.node.advance_append_async(ready);
    }

    /// Reports that the `Ready`s up to `number` are persisted, after `advance_append_async`.
    pub fn on_persist_ready(&mut self, number: u64) {
        let now = Stamp::now();
        self.observer.on_persisted(number, now);
        let ((), now) = self.observer.run_tracked(now, || self.node.on_persist_ready(number));
        self.observer.record_changes(&mut self.node.raft, now);
    }

    /// Reports that the application has applied all committed entries that it has received.
    pub fn advance_apply(&mut self) {
        self.node.advance_apply();
        self.observer.on_applied(&self.node.raft, Stamp::now);
    }

    /// Reports that the entries up to the index `applied` are applied.
    pub fn advance_apply_to(&mut self, applied: u64) {
        self.node.advance_apply_to(applied);
        self.observer.on_applied(&self.node.raft, Stamp::now);
    }

    /// Reports that the last message to the peer `id` could not be sent.
    pub fn report_unreachable(&mut self, id: u64) {
        self.observer.on_unreachable(id);
        self.node.report_unreachable(id);
    }

    /// Reports the result of sending a Raft snapshot to the peer `id`.
    pub fn report_snapshot(&mut self, id: u64, status: SnapshotStatus) {
        self.observer.on_snapshot_sent(id, status);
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
        let metrics = self.observer.metrics();
        metrics.snapshot_index.set(index as f64);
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
        &mut self.node
    }
}

impl<T: Storage> fmt::Debug for ProbedNode<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ProbedNode").field("id", &self.node.raft.id).finish_non_exhaustive()
    }
}
