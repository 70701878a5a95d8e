//! The hooks for the latencies of blocks and transactions.

use std::time::SystemTime;

use tachometer::{StageTimer, group};

use super::{Probe, elapsed_ns, to_ns};
use crate::clock::Stamp;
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
    /// When each of the timed transactions that this commit confirms to its client arrived.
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
    /// This replica committed a block.
    pub fn block_committed(&self, commit: &Commit<'_>) {
        let _section = enter_hook();
        let Some(handles) = self.active_handles() else { return };
        let consensus = &handles.metrics.consensus;
        let performance = &handles.metrics.performance;
        self.report(|validator| validator.committed(commit.height));
        // `None` if the system clock was set back.
        let ns_since = |then| commit.committed_at.duration_since(then).ok().map(to_ns);
        let group = group();
        group.record(&consensus.block_transactions, commit.transactions as u64);
        group.add(&performance.transactions_committed, commit.transactions as u64);
        if let Some(duration_ns) = commit.proposed_at.and_then(ns_since) {
            group.record(&performance.block_finalization_duration, duration_ns);
        }
        // Clients also wait for hotstuff_rs to deliver the event, which takes long on a busy machine.
        if !commit.arrivals.is_empty() {
            let now = SystemTime::now();
            for waited in commit.arrivals.iter().filter_map(|at| now.duration_since(*at).ok()) {
                group.record(&performance.transaction_confirmation_duration, to_ns(waited));
            }
        }
        drop(group);
        if let Some(progress) = commit.progress
            && progress.inserted_at <= commit.committed_at
        {
            handles.block_stages.finish(progress.timer(commit.committed_at), commit.height);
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
