//! The hooks for blocks, views (rounds of the protocol), votes and client confirmations.
//!
//! The documentation of each hook describes the event that it records.

use std::time::Duration;

use tachometer::group;

use super::{ByzantineBehavior, Probe, SafetyViolation, ViewChange, VotePhase, elapsed_ns, to_ns};
use crate::clock::Stamp;
use crate::hotstuff::config::ReplicaId;
use crate::hotstuff::transaction::Transaction;
use crate::profiler::enter_hook;

/// A committed block.
#[derive(Clone, Copy, Debug)]
pub struct Commit<'a> {
    pub height: u64,
    pub transactions: &'a [Transaction],
    /// The time since the block was inserted into the block tree, or `None` if that time is no
    /// longer known, as after a restart.
    pub since_inserted: Option<Duration>,
    /// The time since this replica proposed the block, or `None` if another replica did.
    pub since_proposed: Option<Duration>,
}

impl Probe {
    /// This replica proposed a block. `duration` is the time since it entered the view.
    pub fn block_proposed(&self, duration: Option<Duration>) {
        let _section = enter_hook();
        let Some(handles) = self.active_handles() else { return };
        let group = group();
        group.add(&handles.metrics.consensus.blocks_proposed, 1);
        if let Some(duration) = duration {
            group.record(&handles.metrics.consensus.block_proposal_duration, to_ns(duration));
        }
    }

    /// This replica committed a block.
    pub fn block_committed(&self, commit: &Commit<'_>) {
        let _section = enter_hook();
        let Some(handles) = self.active_handles() else { return };
        let consensus = &handles.metrics.consensus;
        let performance = &handles.metrics.performance;
        consensus.committed_height.set(commit.height as f64);
        let now = Stamp::now();
        let group = group();
        group.add(&consensus.blocks_committed, 1);
        group.record(&consensus.block_transactions, commit.transactions.len() as u64);
        group.add(&performance.transactions_committed, commit.transactions.len() as u64);
        if let Some(duration) = commit.since_inserted {
            group.record(&consensus.block_commit_duration, to_ns(duration));
        }
        if let Some(duration) = commit.since_proposed {
            group.record(&performance.block_finalization_duration, to_ns(duration));
        }
        for transaction in commit.transactions {
            if transaction.submitted_at != Stamp::NONE {
                let duration_ns = now.ns_since(transaction.submitted_at);
                group.record(&performance.transaction_confirmation_duration, duration_ns);
            }
        }
    }

    /// This replica saw a certificate (a quorum of votes) from a later view than any before.
    pub fn higher_certificate_seen(&self) {
        let _section = enter_hook();
        if let Some(handles) = self.active_handles() {
            handles.metrics.consensus.quorum_certificates.inc();
        }
    }

    pub fn view_entered(&self, view: u64) {
        let _section = enter_hook();
        if let Some(handles) = self.active_handles() {
            handles.metrics.consensus.current_view.set(view as f64);
        }
    }

    /// A view ended without a quorum of votes for its block.
    pub fn view_changed(&self, reason: ViewChange) {
        let _section = enter_hook();
        if let Some(handles) = self.active_handles() {
            handles.metrics.consensus.view_changes.at(reason).inc();
        }
    }

    /// A proposal arrived after one or more failed views. `duration` is the time since the first of
    /// those views failed.
    pub fn view_change_finished(&self, duration: Duration) {
        let _section = enter_hook();
        if let Some(handles) = self.active_handles() {
            handles.metrics.consensus.view_change_duration.record(to_ns(duration));
        }
    }

    /// A view timed out.
    pub fn view_timed_out(&self) {
        let _section = enter_hook();
        if let Some(handles) = self.active_handles() {
            handles.metrics.consensus.liveness_timeouts.inc();
        }
    }

    pub fn vote_sent(&self, phase: VotePhase) {
        let _section = enter_hook();
        if let Some(handles) = self.active_handles() {
            handles.metrics.consensus.votes_sent.at(phase).inc();
        }
    }

    pub fn vote_received(&self, validator: ReplicaId, phase: VotePhase) {
        let _section = enter_hook();
        if let Some(member) = self.active_handles().and_then(|handles| handles.member(validator)) {
            member.validator.votes(phase).inc();
        }
    }

    /// A vote was checked and counted.
    pub fn vote_processed(&self, duration: Duration) {
        let _section = enter_hook();
        if let Some(handles) = self.active_handles() {
            handles.metrics.consensus.vote_processing_duration.record(to_ns(duration));
        }
    }

    /// Another replica committed a different block at the same height.
    pub fn safety_violated(&self, kind: SafetyViolation) {
        let _section = enter_hook();
        if let Some(handles) = self.active_handles() {
            handles.metrics.consensus.safety_violations.at(kind).inc();
        }
    }

    /// `validator` violated the protocol.
    pub fn misbehaved(&self, validator: ReplicaId, kind: ByzantineBehavior) {
        let _section = enter_hook();
        if let Some(member) = self.active_handles().and_then(|handles| handles.member(validator)) {
            member.validator.misbehaved(kind).inc();
        }
    }

    /// A client of this replica received its confirmation.
    pub fn transaction_confirmed(&self, submitted_at: Stamp) {
        let _section = enter_hook();
        if let Some(handles) = self.active_handles()
            && let Some(duration_ns) = elapsed_ns(submitted_at)
        {
            handles.metrics.performance.end_to_end_duration.record(duration_ns);
        }
    }
}
