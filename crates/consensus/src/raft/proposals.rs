//! Determines the outcome of the proposals that this node appended as the leader.

use crate::primitives::queue::Queue;
use crate::timeline::Timeline;
use std::ops::Range;
use tachometer_catalogue::raft::Outcome;

/// The proposals without an outcome, oldest first.
#[derive(Default)]
pub(super) struct Proposals(Queue<Batch>);

/// Consecutive entries that were proposed in one term, during one tick of the node's logical clock.
struct Batch {
    indexes: Range<u64>,
    term: u64,
    tick: u64,
}

impl Proposals {
    #[inline(always)]
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    #[inline(always)]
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

    /// Counts the outcomes of the proposals up to the commit index. `term` is the node's current
    /// term, and `term_of` returns that of the entry at an index, or `None` if that entry is not in
    /// the log.
    #[inline(always)]
    pub(super) fn count_outcomes(
        &mut self,
        timeline: &Timeline,
        (commit, term): (u64, u64),
        term_of: impl Fn(u64) -> Option<u64>,
    ) {
        while let Some(Batch { indexes, term: proposed_in, .. }) = self.0.front_mut() {
            // Only a leader of a later term can replace an entry.
            if *proposed_in != term {
                return self.check_outcomes(timeline, commit, &term_of);
            }
            let end = indexes.end.min(commit + 1).max(indexes.start);
            timeline.recorder.count(Outcome::Ok, end - indexes.start);
            indexes.start = end;
            if !indexes.is_empty() {
                return;
            }
            self.0.remove_front();
        }
    }

    #[cold]
    fn check_outcomes(
        &mut self,
        timeline: &Timeline,
        commit: u64,
        term_of: &dyn Fn(u64) -> Option<u64>,
    ) {
        self.0.retain_mut(|Batch { indexes, term, .. }| {
            let committed = indexes.start..indexes.end.min(commit + 1).max(indexes.start);
            // A proposal succeeded if the committed entry at its index still has the proposal's
            // term. Otherwise, another leader has replaced that entry and all later entries. So
            // find the last entry that was kept, and count the entries after it as errors.
            let last_kept = committed.clone().rev().find(|index| term_of(*index) == Some(*term));
            let kept_end = last_kept.map_or(committed.start, |index| index + 1);
            timeline.recorder.count(Outcome::Ok, kept_end - committed.start);
            timeline.count_failed_writes(committed.end - kept_end);
            indexes.start = committed.end;
            !indexes.is_empty()
        });
    }

    /// Counts the proposals that were made before `tick` as errors.
    #[inline]
    pub(super) fn expire(&mut self, timeline: &Timeline, tick: u64) {
        while let Some(Batch { indexes, .. }) = self.0.front().filter(|batch| batch.tick < tick) {
            timeline.count_failed_writes(indexes.end - indexes.start);
            self.0.remove_front();
        }
    }
}
