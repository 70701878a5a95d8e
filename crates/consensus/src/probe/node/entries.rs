//! The entries that a node proposes, commits and applies.

use super::state::Proposal;
use super::{MAX_QUEUED, Node};
use crate::probe::accounting::Blocker;
use crate::recording::link::charge_quorum_wait;
use crate::recording::stages::Timing;
use crate::series::Kind;
use crate::time::Instant;
use crate::timeline::progress::UNKNOWN;
use std::ops::Range;
use std::time::Duration;

/// Proposals that are this close together are timed as one.
const PROPOSAL_RESOLUTION_NS: u64 = 10_000;

impl Node {
    /// On the probe's first start, leaves the entries up to `index` out of the count of commits.
    #[cold]
    pub(super) fn count_commits_after(&self, index: u64) {
        self.with_state(|state| _ = state.counted_commit.get_or_insert(index));
    }

    /// Reports that the leader has accepted a proposal for each of `indexes`, whose requests had
    /// already `waited`. Each is timed as a write until it is applied, but not counted. To count
    /// writes, and to see those that fail, use [`Probe::writes`](crate::consensus::Probe::writes).
    #[inline(always)]
    pub fn proposed(&mut self, indexes: Range<u64>, waited: Duration) {
        let at = self.now();
        self.on_event();
        if indexes.end > self.log.appended_end {
            // Extend the log's end at once. If the loop stops now, no append will show that a write
            // is waiting.
            self.timeline.words.log_end.set(indexes.end);
            self.entries.unappended_since.get_or_insert(at);
        }
        if self.timeline.has_clients() || indexes.is_empty() {
            return;
        }
        let (arrived, proposals) = (at.before(waited), &mut self.entries.proposals);
        let is_full = proposals.len() == MAX_QUEUED;
        let is_close = |last: &Proposal| {
            last.indexes.end == indexes.start
                && arrived.abs_diff(last.arrived).ns() < PROPOSAL_RESOLUTION_NS
        };
        match proposals.back_mut() {
            Some(last) if is_close(last) => last.indexes.end = indexes.end,
            Some(last) if is_full => {
                last.indexes.end = indexes.end;
                self.timeline.recorder.dropped_timings.inc();
            }
            _ => proposals.push_back(Proposal {
                indexes,
                arrived,
                at,
                log: self.timeline.log.read(at),
            }),
        }
    }

    /// Reports the commit index. This is cheap if it has not risen.
    #[inline(always)]
    pub fn committed(&mut self, index: u64) {
        if index >= self.entries.committed_end && index != UNKNOWN {
            if std::mem::replace(&mut self.entries.committed_end, index + 1) == 0 {
                self.count_commits_after(index);
            }
            self.timeline.words.committed.set(index);
            if self.entries.log.awaits(index) {
                self.time_commit(index);
            }
        }
    }

    #[inline(never)]
    fn time_commit(&mut self, index: u64) {
        let now = self.now();
        let record = |latency_ns, entries| {
            self.timeline.sampling.record(Kind::Commit, latency_ns, entries, now)
        };
        if let Some(wait) = self.entries.log.on_committed(&self.timeline, index, now, record) {
            charge_quorum_wait(self.peers.iter().map(|peer| &*peer.link), wait);
        }
    }

    /// Reports that the loop begins to apply the entries at `indexes`, or passes them to another
    /// thread that does.
    #[inline]
    pub fn apply_began(&mut self, indexes: Range<u64>) {
        if indexes.is_empty() {
            return;
        }
        if matches!(self.time.blocker(), Blocker::Log | Blocker::LogOrApply) {
            self.resume();
        }
        let now = self.now();
        self.count_batch(&indexes);
        self.push_apply(indexes.end - 1, now, now);
        if self.time.blocker() == Blocker::None {
            self.block(Blocker::Apply, now);
        }
    }

    /// Notes that the node appends the entries from `index` on in its present role.
    #[cold]
    pub(super) fn continue_log_at(&self, index: u64) {
        self.entries.own.on_applied(self.entries.applied.wrapping_add(1));
        self.entries.own.on_appended(index, self.is_leader);
    }

    /// Records the size of a committed batch. Only the entries that this node appended as the
    /// leader count, so that no other node counts them too.
    #[inline(always)]
    pub(super) fn count_batch(&self, indexes: &Range<u64>) {
        let size = self.entries.own.count_in(indexes.clone());
        if size > 0 {
            self.timeline.sampling.record(Kind::Batch, size, 1, self.time.now());
        }
    }

    #[inline(always)]
    pub(super) fn push_apply(&mut self, last_index: u64, started: Instant, now: Instant) {
        // If the apply ends at the index that is already recorded, such as 0, lower that.
        // `apply_ended` would otherwise ignore the end as a repeated report.
        if last_index == self.entries.applied {
            self.entries.applied = last_index.wrapping_sub(1);
        }
        if self.entries.applies.len() < MAX_QUEUED {
            self.entries.applies.push_back((last_index, started));
            self.publish_applies(now);
        } else {
            self.timeline.recorder.dropped_timings.inc();
        }
    }

    #[inline(always)]
    fn publish_applies(&self, now: Instant) {
        let oldest = self.entries.applies.front().map(|(_, started)| *started);
        self.timeline.applies.set(self.entries.applies.len(), oldest);
        match oldest {
            Some(_) if self.is_leader => self.timeline.machine.start(now),
            Some(_) => {}
            None => self.timeline.machine.stop(|| now),
        }
    }

    /// Reports that the entries up to `index` are applied. This is cheap if that is not new.
    #[inline(always)]
    pub fn apply_ended(&mut self, index: u64) {
        if index != self.entries.applied {
            self.end_applies(index, true);
        }
    }

    /// Reports the last applied index without timing anything, as at the start. Applies and writes
    /// up to it that are still in progress end.
    #[inline(always)]
    pub fn set_applied(&mut self, index: u64) {
        if index != self.entries.applied {
            self.end_applies(index, false);
        }
    }

    #[inline(never)]
    fn end_applies(&mut self, index: u64, is_timed: bool) {
        if self.time.blocker() == Blocker::LogOrApply {
            self.leave_log_or_apply();
        }
        let now = self.now();
        let first = std::mem::replace(&mut self.entries.applied, index).saturating_add(1);
        self.timeline.words.applied.set(index);
        while let Some(&(last_index, started)) = self.entries.applies.front()
            && last_index <= index
        {
            self.entries.applies.remove_front();
            if is_timed {
                self.timeline.sampling.record(Kind::Apply, (now - started).ns(), 1, now);
            }
        }
        self.publish_applies(now);
        if self.time.blocker() == Blocker::Apply {
            self.time.count_block_as_delay(&self.timeline.watchdog);
            if self.entries.applies.is_empty() {
                self.unblock()
            } else {
                self.block(Blocker::Apply, now)
            }
        }
        if self.timeline.has_led() {
            let indexes = first..index.saturating_add(1);
            if is_timed && self.timeline.sampling.is_enabled() {
                self.end_writes::<true>(indexes, now, true);
            } else {
                self.end_writes::<false>(indexes, now, is_timed);
            }
        }
    }

    /// Ends the proposals up to the end of `indexes`, which have just been applied.
    #[inline(never)]
    fn end_writes<const IS_SAMPLED: bool>(
        &mut self,
        indexes: Range<u64>,
        now: Instant,
        is_timed: bool,
    ) {
        let (timeline, proposals, applied_end) =
            (&*self.timeline, &mut self.entries.proposals, indexes.end);
        let mut parts = timeline.on_applied(indexes, now);
        if proposals.front().is_none_or(|proposal| proposal.indexes.start >= applied_end) {
            return;
        }
        let (recorder, mut part_end, mut part) = (&timeline.recorder, 0, Timing::default());
        let mut recording = recorder.record(&timeline.sampling);
        while let Some(Proposal { indexes, arrived, at, log }) = proposals.front_mut()
            && indexes.start < applied_end
        {
            let applied = indexes.end.min(applied_end) - indexes.start;
            if IS_SAMPLED
                && timeline.sampling.skip(Kind::Write, (now - *arrived).ns(), applied, now)
            {
                indexes.start += applied;
                if indexes.is_empty() {
                    proposals.pop_front();
                }
                continue;
            }
            while part_end <= indexes.start {
                let next = parts.as_mut().and_then(Iterator::next);
                (part_end, part) =
                    next.map_or((applied_end, Timing::default()), |(it, part)| (it.end, part));
            }
            let end = indexes.end.min(part_end);
            if is_timed {
                // If too many batches were pending, the timeline has not recorded this entry's
                // append and commit, and its stages are unknown.
                let timing = part.proposed(*at, *log).unwrap_or_else(|| Timing::unknown(*at, now));
                let timing = recorder.since(*arrived, timing);
                if !IS_SAMPLED || timing.must_record(&timeline.sampling, end - indexes.start, now) {
                    recording.add(&timing, end - indexes.start);
                }
                recorder.list(&timing, end - 1);
            }
            indexes.start = end;
            if indexes.is_empty() {
                proposals.pop_front();
            }
        }
    }
}
