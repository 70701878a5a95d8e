//! Determines the outcome of the proposals that this node appended as the leader.

use std::collections::VecDeque;
use std::ops::Range;
use tachometer_catalogue::raft::{Outcome, RaftMetrics};

/// The proposals without an outcome, oldest first.
pub(super) struct Proposals(VecDeque<Batch>);

impl Default for Proposals {
    fn default() -> Self {
        Proposals(VecDeque::with_capacity(4))
    }
}

/// Consecutive entries that were proposed in one term, during one tick of the node's logical clock.
struct Batch {
    indexes: Range<u64>,
    term: u64,
    tick: u64,
}

impl Proposals {
    pub(super) fn add(&mut self, indexes: Range<u64>, term: u64, tick: u64) {
        match self.0.back_mut() {
            Some(last)
                if (last.indexes.end, last.term, last.tick) == (indexes.start, term, tick) =>
            {
                last.indexes.end = indexes.end;
            }
            _ => self.0.push_back(Batch { indexes, term, tick }),
        }
    }

    /// Counts the outcomes of the proposals up to the commit index. `term_of` returns the term of
    /// the entry at an index, or `None` if that entry is not in the log.
    pub(super) fn count_outcomes(
        &mut self,
        metrics: &RaftMetrics,
        commit: u64,
        term_of: impl Fn(u64) -> Option<u64>,
    ) {
        self.0.retain_mut(|Batch { indexes, term, .. }| {
            let committed = indexes.start..indexes.end.min(commit + 1).max(indexes.start);
            // A proposal succeeded if the committed entry at its index still has the proposal's
            // term. Otherwise, another leader has replaced that entry and all later entries. So
            // find the last entry that was kept, and count the entries after it as errors.
            let last_kept = committed.clone().rev().find(|index| term_of(*index) == Some(*term));
            let kept_end = last_kept.map_or(committed.start, |index| index + 1);
            metrics.proposals.at(Outcome::Ok).add(kept_end - committed.start);
            metrics.proposals.at(Outcome::Error).add(committed.end - kept_end);
            indexes.start = committed.end;
            !indexes.is_empty()
        });
    }

    /// Counts the proposals that were made before `tick` as errors.
    pub(super) fn expire(&mut self, metrics: &RaftMetrics, tick: u64) {
        let expired = self.0.partition_point(|batch| batch.tick < tick);
        let entries = self.0.drain(..expired).map(|batch| batch.indexes.end - batch.indexes.start);
        metrics.proposals.at(Outcome::Error).add(entries.sum());
    }
}
