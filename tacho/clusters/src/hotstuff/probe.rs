//! The instrumentation hooks: one method for each event that the `hotstuff2` bundles record.
//!
//! Only this module maps events to metrics. A disabled probe costs one branch, and returns
//! [`Stamp::NONE`] without reading the clock. An enabled probe can be paused, so that one cluster
//! can be measured with and without metrics. A paused hook costs a load and two branches.
//!
//! Most hooks call `enter_hook`, so that the [profiler](crate::profiler) attributes their time to
//! instrumentation. For the other hooks, the caller does so instead, which also covers the time
//! that it takes to prepare the arguments.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

pub use tachometer::catalogue::hotstuff2::{
    ByzantineBehavior, CacheResult, Connection, ConnectionError, Disconnection, KeyType,
    Message as MessageKind, Outcome, SafetyViolation, StorageOperation, Validity, ViewChange,
    VotePhase,
};
use tachometer::{Registry, Sampler, group};

use super::config::ReplicaId;
use super::handles::Handles;
use super::store::{ONE_READ_IN, ONE_WRITE_IN, Size};
use super::transaction::Transaction;
use crate::clock::Stamp;
use crate::profiler::enter_hook;

/// One replica's hooks. Clones share their state, and the default records nothing.
#[derive(Clone, Debug, Default)]
pub struct Probe {
    handles: Option<Arc<Handles>>,
}

/// The periodically sampled state of a replica.
#[derive(Clone, Copy, Debug, Default)]
pub struct Observation {
    pub size: Size,
    pub cache_bytes: usize,
    /// The number of messages in the replica's inbox.
    pub waiting: usize,
}

/// A committed block.
#[derive(Clone, Copy, Debug)]
pub struct Commit<'a> {
    pub height: u64,
    pub transactions: &'a [Transaction],
    /// The time since the block's insertion, or `None` if the block is no longer cached, as after a
    /// restart.
    pub since_inserted: Option<Duration>,
    /// The time since this replica proposed the block, or `None` if another replica did.
    pub since_proposed: Option<Duration>,
}

/// Returns the nanoseconds since `started`, or `None` if the operation is not timed.
#[inline]
fn elapsed_ns(started: Stamp) -> Option<u64> {
    (started != Stamp::NONE).then(|| Stamp::now().ns_since(started))
}

fn ns(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

impl Probe {
    /// Creates a probe that records into `registry`.
    pub fn register(registry: &Registry, replica: ReplicaId) -> Result<Self, tachometer::Error> {
        Ok(Self { handles: Some(Arc::new(Handles::register(registry, replica)?)) })
    }

    /// Pauses or resumes recording. An operation that starts during a pause is not timed, and is
    /// not counted if its count is recorded together with its duration.
    pub fn pause(&self, is_paused: bool) {
        if let Some(handles) = &self.handles {
            // Relaxed, here and in `recording`: threads need not see the change at the same time.
            handles.is_paused.store(is_paused, Ordering::Relaxed);
        }
    }

    /// Returns whether the probe is enabled, even if it is paused.
    pub fn is_registered(&self) -> bool {
        self.handles.is_some()
    }

    /// Returns the handles, unless the probe is disabled or paused.
    #[inline]
    fn recording(&self) -> Option<&Handles> {
        // Relaxed: see `pause`.
        self.handles.as_deref().filter(|handles| !handles.is_paused.load(Ordering::Relaxed))
    }

    /// Returns whether the probe is enabled and not paused.
    #[inline]
    pub fn is_recording(&self) -> bool {
        self.recording().is_some()
    }

    /// Returns the current time, or [`Stamp::NONE`] if the probe is not recording.
    #[inline]
    pub fn stamp(&self) -> Stamp {
        let _section = enter_hook();
        if self.is_recording() { Stamp::now() } else { Stamp::NONE }
    }

    /// Like [`Probe::stamp`], but only for the events that `sampler` selects.
    #[inline]
    pub fn stamp_sampled(&self, sampler: &mut Sampler) -> Stamp {
        if self.is_recording() && sampler.draw().is_some() { Stamp::now() } else { Stamp::NONE }
    }

    /// Sets the gauges that are sampled periodically.
    pub fn set_sampled_gauges(&self, observation: &Observation) {
        let Some(handles) = self.recording() else { return };
        let metrics = &handles.metrics;
        metrics.storage.storage_size.set(observation.size.bytes as f64);
        metrics.storage.cache_size.set(observation.cache_bytes as f64);
        metrics.state.state_size.set(observation.size.state_bytes as f64);
        metrics.state.accounts.set(observation.size.accounts as f64);
        metrics.network.message_queue_length.set(observation.waiting as f64);
    }

    /// Sets the storage capacity.
    pub fn set_capacity(&self, bytes: u64) {
        if let Some(handles) = &self.handles {
            handles.metrics.storage.storage_capacity.set(bytes as f64);
        }
    }

    // ---- consensus ----

    /// This replica proposed a block. `took` is the time since it entered the view.
    pub fn block_proposed(&self, took: Option<Duration>) {
        let _section = enter_hook();
        let Some(handles) = self.recording() else { return };
        let group = group();
        group.add(&handles.metrics.consensus.blocks_proposed, 1);
        if let Some(took) = took {
            group.record(&handles.metrics.consensus.block_proposal_duration, ns(took));
        }
    }

    /// This replica committed a block.
    pub fn block_committed(&self, commit: &Commit<'_>) {
        let _section = enter_hook();
        let Some(handles) = self.recording() else { return };
        let (consensus, performance) = (&handles.metrics.consensus, &handles.metrics.performance);
        consensus.committed_height.set(commit.height as f64);
        let now = Stamp::now();
        let group = group();
        group.add(&consensus.blocks_committed, 1);
        group.record(&consensus.block_transactions, commit.transactions.len() as u64);
        group.add(&performance.transactions_committed, commit.transactions.len() as u64);
        if let Some(since) = commit.since_inserted {
            group.record(&consensus.block_commit_duration, ns(since));
        }
        if let Some(since) = commit.since_proposed {
            group.record(&performance.block_finalization_duration, ns(since));
        }
        for transaction in commit.transactions {
            if transaction.submitted_at != Stamp::NONE {
                let took = now.ns_since(transaction.submitted_at);
                group.record(&performance.transaction_confirmation_duration, took);
            }
        }
    }

    /// This replica saw a certificate with a higher view than any before.
    pub fn certified(&self) {
        let _section = enter_hook();
        if let Some(handles) = self.recording() {
            handles.metrics.consensus.quorum_certificates.inc();
        }
    }

    pub fn view_entered(&self, view: u64) {
        let _section = enter_hook();
        if let Some(handles) = self.recording() {
            handles.metrics.consensus.current_view.set(view as f64);
        }
    }

    /// A view ended without its phase certificate.
    pub fn view_changed(&self, reason: ViewChange) {
        let _section = enter_hook();
        if let Some(handles) = self.recording() {
            handles.metrics.consensus.view_changes.at(reason).inc();
        }
    }

    /// A proposal arrived, the first since one or more views failed.
    pub fn view_change_finished(&self, took: Duration) {
        let _section = enter_hook();
        if let Some(handles) = self.recording() {
            handles.metrics.consensus.view_change_duration.record(ns(took));
        }
    }

    /// A view timed out.
    pub fn view_timed_out(&self) {
        let _section = enter_hook();
        if let Some(handles) = self.recording() {
            handles.metrics.consensus.liveness_timeouts.inc();
        }
    }

    pub fn vote_sent(&self, phase: VotePhase) {
        let _section = enter_hook();
        if let Some(handles) = self.recording() {
            handles.metrics.consensus.votes_sent.at(phase).inc();
        }
    }

    pub fn vote_received(&self, validator: ReplicaId, phase: VotePhase) {
        let _section = enter_hook();
        if let Some(member) = self.recording().and_then(|handles| handles.member(validator)) {
            member.validator.votes(phase).inc();
        }
    }

    /// A vote was checked and counted.
    pub fn vote_processed(&self, took: Duration) {
        let _section = enter_hook();
        if let Some(handles) = self.recording() {
            handles.metrics.consensus.vote_processing_duration.record(ns(took));
        }
    }

    /// Another replica committed a different block.
    pub fn safety_violated(&self, kind: SafetyViolation) {
        let _section = enter_hook();
        if let Some(handles) = self.recording() {
            handles.metrics.consensus.safety_violations.at(kind).inc();
        }
    }

    /// `validator` violated the protocol.
    pub fn misbehaved(&self, validator: ReplicaId, kind: ByzantineBehavior) {
        let _section = enter_hook();
        if let Some(member) = self.recording().and_then(|handles| handles.member(validator)) {
            member.validator.misbehaved(kind).inc();
        }
    }

    // ---- clients ----

    /// A client of this replica received its confirmation.
    pub fn transaction_confirmed(&self, submitted_at: Stamp) {
        let _section = enter_hook();
        if let Some(handles) = self.recording()
            && let Some(took) = elapsed_ns(submitted_at)
        {
            handles.metrics.performance.end_to_end_duration.record(took);
        }
    }

    // ---- network ----

    /// A connection was opened, either by the peer or by this replica.
    pub fn peer_connected(&self, by_peer: bool) {
        let _section = enter_hook();
        if let Some(handles) = self.recording() {
            let direction = if by_peer { Connection::Inbound } else { Connection::Outbound };
            handles.metrics.network.peer_connections.at(direction).inc();
        }
    }

    pub fn peer_disconnected(&self, reason: Disconnection) {
        let _section = enter_hook();
        if let Some(handles) = self.recording() {
            handles.metrics.network.peer_disconnections.at(reason).inc();
        }
    }

    /// Sets the number of reachable peers, and the number of peers that are running but cut off by
    /// a partition.
    pub fn set_peer_counts(&self, reachable: usize, partitioned: usize) {
        let _section = enter_hook();
        if let Some(handles) = self.recording() {
            handles.metrics.network.active_peers.set(reachable as f64);
            handles.metrics.network.partition_affected_peers.set(partitioned as f64);
        }
    }

    /// The network was partitioned.
    pub fn network_partitioned(&self) {
        let _section = enter_hook();
        if let Some(handles) = self.recording() {
            handles.metrics.network.network_partitions.inc();
        }
    }

    /// A message is about to be delivered to `to`.
    pub fn message_sent(&self, to: ReplicaId, kind: MessageKind, bytes: usize) {
        let _section = enter_hook();
        if let Some(member) = self.recording().and_then(|handles| handles.member(to))
            && let Some(peer) = &member.peer
        {
            let group = group();
            group.add(peer.sent(kind), 1);
            group.add(&peer.bytes_sent, bytes as u64);
        }
    }

    /// A message could not be delivered to `to`.
    pub fn message_lost(&self, to: ReplicaId, kind: MessageKind, error: ConnectionError) {
        let _section = enter_hook();
        let Some(handles) = self.recording() else { return };
        let group = group();
        if let Some(member) = handles.member(to)
            && let Some(peer) = &member.peer
        {
            group.add(peer.sent(kind), 1);
        }
        group.add(&handles.metrics.network.messages_lost, 1);
        group.add(handles.metrics.network.connection_failures.at(error), 1);
    }

    /// A message from `from` was taken out of the inbox.
    pub fn message_received(&self, from: ReplicaId, kind: MessageKind, bytes: usize) {
        let _section = enter_hook();
        if let Some(member) = self.recording().and_then(|handles| handles.member(from))
            && let Some(peer) = &member.peer
        {
            let group = group();
            group.add(peer.received(kind), 1);
            group.add(&peer.bytes_received, bytes as u64);
        }
    }

    /// Records the latency of a message that this replica sent at `sent_at` and that `peer` took
    /// from its inbox at `taken_at`. The receiver calls this hook on the sender's probe, so no
    /// acknowledgement message is needed.
    pub fn message_arrived(&self, peer: ReplicaId, taken_at: Stamp, sent_at: Stamp) {
        let _section = enter_hook();
        if sent_at != Stamp::NONE
            && let Some(member) = self.recording().and_then(|handles| handles.member(peer))
            && let Some(peer) = &member.peer
        {
            peer.latency.record(taken_at.ns_since(sent_at));
        }
    }

    /// A message was handled.
    pub fn message_processed(&self, kind: MessageKind, took: Duration) {
        let _section = enter_hook();
        if let Some(handles) = self.recording() {
            handles.metrics.network.message_processing_duration.at(kind).record(ns(took));
        }
    }

    // ---- storage ----

    /// Counts a read that is about to start. Returns the current time if `sampler` selects the read
    /// for timing, and otherwise [`Stamp::NONE`].
    #[inline]
    pub fn read_started(&self, sampler: &mut Sampler) -> Stamp {
        let Some(handles) = self.recording() else { return Stamp::NONE };
        handles.metrics.storage.storage_operations.at((StorageOperation::Read, Outcome::Ok)).inc();
        if sampler.draw().is_some() { Stamp::now() } else { Stamp::NONE }
    }

    /// A timed read finished. It represents [`ONE_READ_IN`] reads.
    #[cold]
    pub fn timed_read_finished(&self, key: KeyType, started: Stamp) {
        if let Some(took) = elapsed_ns(started)
            && let Some(handles) = self.recording()
        {
            let histogram = handles.metrics.storage.storage_read_duration.at(key);
            histogram.record_n(took, ONE_READ_IN.get().into());
        }
    }

    /// A timed write of a key finished. It represents [`ONE_WRITE_IN`] writes. This records only
    /// the duration, because `batch_written` counts the writes.
    #[cold]
    pub fn timed_write_finished(&self, key: KeyType, started: Stamp) {
        let _section = enter_hook();
        if let Some(took) = elapsed_ns(started)
            && let Some(handles) = self.recording()
        {
            let histogram = handles.metrics.storage.storage_write_duration.at(key);
            histogram.record_n(took, ONE_WRITE_IN.get().into());
        }
    }

    /// A batch with `operations` changes was written. `set` and `deleted` are the numbers of keys
    /// that it set and deleted. `deleted` includes the keys of pruned blocks.
    pub fn batch_written(&self, operations: u64, set: u64, deleted: u64, started: Stamp) {
        let _section = enter_hook();
        let Some(handles) = self.recording() else { return };
        let Some(took) = elapsed_ns(started) else { return };
        let storage = &handles.metrics.storage;
        let group = group();
        group.add(storage.storage_operations.at((StorageOperation::Write, Outcome::Ok)), set);
        group.add(storage.storage_operations.at((StorageOperation::Delete, Outcome::Ok)), deleted);
        group.record(&storage.storage_batch_duration, took);
        group.record(&storage.storage_batch_operations, operations);
    }

    /// A block was looked up in the cache of recent blocks.
    pub fn cache_lookup(&self, result: CacheResult) {
        let _section = enter_hook();
        if let Some(handles) = self.recording() {
            handles.metrics.storage.cache_requests.at(result).inc();
        }
    }

    // ---- state ----

    /// A block's transactions were executed.
    pub fn block_applied(&self, started: Stamp) {
        let _section = enter_hook();
        if let Some(handles) = self.recording()
            && let Some(took) = elapsed_ns(started)
        {
            let group = group();
            group.add(&handles.metrics.state.state_transitions, 1);
            group.record(&handles.metrics.state.state_transition_duration, took);
        }
    }

    /// A transaction was validated. One in [`super::app::ONE_CHECK_IN`] is timed.
    pub fn transaction_checked(&self, validity: Validity, started: Stamp) {
        let _section = enter_hook();
        let Some(handles) = self.recording() else { return };
        let state = &handles.metrics.state;
        state.transaction_validations.at(validity).inc();
        if let Some(took) = elapsed_ns(started) {
            let weight = super::app::ONE_CHECK_IN.get().into();
            state.transaction_validation_duration.record_n(took, weight);
        }
    }

    /// A client queried an account.
    pub fn state_queried(&self, started: Stamp) {
        let _section = enter_hook();
        if let Some(handles) = self.recording()
            && let Some(took) = elapsed_ns(started)
        {
            let group = group();
            group.add(&handles.metrics.state.state_queries, 1);
            group.record(&handles.metrics.state.state_query_duration, took);
        }
    }

    /// A snapshot of the store was taken.
    pub fn snapshot_taken(&self, started: Stamp) {
        let _section = enter_hook();
        if let Some(handles) = self.recording()
            && let Some(took) = elapsed_ns(started)
        {
            let group = group();
            group.add(&handles.metrics.state.state_snapshots, 1);
            group.record(&handles.metrics.state.state_snapshot_duration, took);
        }
    }
}

#[cfg(test)]
mod tests {
    use tachometer::{Engine, ManualClock};

    use super::*;

    #[test]
    fn a_paused_probe_records_nothing_and_reads_no_clock() {
        let registry = Registry::new();
        let clock = ManualClock::at(Duration::ZERO);
        let engine = Engine::builder()
            .registry(&registry)
            .manual(&clock)
            .start()
            .expect("the engine starts");
        let probe = Probe::register(&registry, 1).expect("the metrics register");
        let snapshot = || {
            let snapshot = engine.refresh();
            let batches = snapshot.histogram("hotstuff_storage_batch_duration_seconds");
            let certificates = snapshot.counter("hotstuff_quorum_certificates_total");
            (certificates.unwrap_or(0), batches.map_or(0, |batches| batches.count()))
        };
        // Clones share their state.
        let record = |started| {
            probe.clone().certified();
            probe.clone().batch_written(1, 1, 0, started);
        };
        record(probe.stamp());
        assert_eq!(snapshot(), (1, 1));
        probe.pause(true);
        let paused_stamp = probe.stamp();
        assert_eq!(paused_stamp, Stamp::NONE);
        record(paused_stamp);
        assert!(!probe.is_recording());
        assert_eq!(snapshot(), (1, 1));
        probe.pause(false);
        // The batch started during the pause, so its duration is unknown.
        record(paused_stamp);
        assert_eq!(snapshot(), (2, 1));
        record(probe.stamp());
        assert_eq!(snapshot(), (3, 2));
    }
}
