//! The hooks for blocks, views (rounds of the protocol), votes and client confirmations.
//!
//! The documentation of each hook describes the event that it records.

use std::time::{Duration, SystemTime};

use tachometer::{StageTimer, group};

use super::{ByzantineBehavior, Probe, SafetyViolation, ViewChange, VotePhase, elapsed_ns, to_ns};
use crate::clock::Stamp;
use crate::hotstuff::config::ReplicaId;
use crate::hotstuff::handles::BlockStage;
use crate::profiler::enter_hook;

/// A committed block. The times are those of this replica's own events.
#[derive(Clone, Copy, Debug)]
pub struct Commit<'a> {
    pub height: u64,
    pub transactions: usize,
    pub committed_at: SystemTime,
    /// `None` if these times are no longer known, as after a restart.
    pub progress: Option<BlockProgress>,
    /// `None` if another replica proposed the block.
    pub proposed_at: Option<SystemTime>,
    /// When each of the block's timed transactions arrived in this replica's mempool.
    pub arrivals: &'a [SystemTime],
}

/// When a block entered the block tree, and when it passed the stages before its commit.
#[derive(Clone, Copy, Debug)]
pub struct BlockProgress {
    pub inserted_at: SystemTime,
    pub certified_at: Option<SystemTime>,
    pub locked_at: Option<SystemTime>,
}

impl BlockProgress {
    /// Replays the stages on a timer. A stage whose end was not seen counts towards the next one.
    fn timer(&self, committed_at: SystemTime) -> StageTimer<BlockStage> {
        // hotstuff_rs reports system times, but a timer takes stamps, which count clock ticks.
        let stamp = tachometer::Stamp::from_bits;
        let ns_per_2_32_ticks = u128::from(stamp(1 << 32).ns_since(stamp(0)).max(1));
        let ticks_until = |time: SystemTime| {
            let ns = time.duration_since(self.inserted_at).unwrap_or_default().as_nanos();
            u64::try_from((ns << 32) / ns_per_2_32_ticks).unwrap_or(u64::MAX)
        };
        let start = Stamp::now().to_bits().saturating_sub(ticks_until(SystemTime::now()));
        let mut timer = StageTimer::start_at(stamp(start));
        let ends = [
            (BlockStage::Certify, self.certified_at),
            (BlockStage::Lock, self.locked_at),
            (BlockStage::Commit, Some(committed_at)),
        ];
        for (stage, end) in ends {
            if let Some(end) = end {
                timer.end_stage_at(stage, stamp(start.saturating_add(ticks_until(end))));
            }
        }
        timer
    }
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
        // `None` if the system clock was set back.
        let ns_since = |then| commit.committed_at.duration_since(then).ok().map(to_ns);
        let group = group();
        group.add(&consensus.blocks_committed, 1);
        group.record(&consensus.block_transactions, commit.transactions as u64);
        group.add(&performance.transactions_committed, commit.transactions as u64);
        if let Some(duration_ns) = commit.proposed_at.and_then(ns_since) {
            group.record(&performance.block_finalization_duration, duration_ns);
        }
        for duration_ns in commit.arrivals.iter().copied().filter_map(ns_since) {
            group.record(&performance.transaction_confirmation_duration, duration_ns);
        }
        drop(group);
        if let Some(progress) = commit.progress
            && progress.inserted_at <= commit.committed_at
        {
            handles.block_stages.finish(progress.timer(commit.committed_at), commit.height);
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

    /// This replica saw proof that safety was violated.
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
