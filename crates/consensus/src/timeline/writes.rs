//! Finds the stages of a client's write from the timeline's records of appends, commits and
//! applies. This runs on whichever thread the write ends.

use super::marks::Commit;
use super::{MOST_PENDING, NONE, Timeline};
use crate::recording::stages::{Moment, Timing, Write};
use crate::series::Kind;
use crate::time::{Instant, MS, now};
use std::sync::atomic::Ordering::Relaxed;
use tachometer_catalogue::raft::Outcome;

/// A write that fails sooner, such as one that a follower refuses, is not listed as slow.
const MIN_LISTED_FAILURE_NS: u64 = MS;

impl Timeline {
    /// Counts, times and lists a client's write, which has succeeded with the entry at `index`.
    /// Each of its `parts` has an arrival and a number of commands. If they are only a sample,
    /// `commands` is the total.
    #[inline(always)]
    pub fn on_write_succeeded(
        &self,
        index: u64,
        proposed: Option<Moment>,
        arrived: Instant,
        parts: impl IntoIterator<Item = (Instant, u64)>,
        commands: Option<u64>,
    ) {
        if self.sampling.is_enabled() {
            return self.on_sampled_write(index, proposed, arrived, parts, commands);
        }
        let (recorder, timing) = (&self.recorder, self.time_write(index, proposed, arrived, now()));
        let (mut recording, mut earliest, mut timed) =
            (recorder.record(&self.sampling), arrived, 0_u64);
        for (arrived, commands) in parts {
            timed = timed.saturating_add(commands);
            earliest = earliest.min(arrived);
            recording.add(&recorder.since(arrived, timing), commands);
        }
        recording.count(commands.unwrap_or(timed));
        drop(recording);
        recorder.list(&recorder.since(earliest, timing), index);
    }

    /// The version of [`Timeline::on_write_succeeded`] for sampled timing. It looks up the write's
    /// stages only if sampling does not skip all of its `parts`.
    #[inline(never)]
    fn on_sampled_write(
        &self,
        index: u64,
        proposed: Option<Moment>,
        arrived: Instant,
        parts: impl IntoIterator<Item = (Instant, u64)>,
        commands: Option<u64>,
    ) {
        let (recorder, now, mut earliest, mut timing) = (&self.recorder, now(), arrived, None);
        // Count the writes before timing them, so that the histogram is never ahead of the counter.
        if let Some(commands) = commands {
            recorder.count(Outcome::Ok, commands);
        }
        for (at, count) in parts {
            if commands.is_none() {
                recorder.count(Outcome::Ok, count);
            }
            if !self.sampling.skip(Kind::Write, (now - at).ns(), count, now) {
                earliest = earliest.min(at);
                let timing =
                    timing.get_or_insert_with(|| self.time_any(index, proposed, arrived, now));
                self.record_sampled_part(at, timing, count, now);
            }
        }
        if let Some(timing) = timing {
            recorder.list(&recorder.since(earliest, timing), index);
        }
    }

    #[cold]
    fn record_sampled_part(&self, arrived: Instant, timing: &Timing, commands: u64, now: Instant) {
        let timing = self.recorder.since(arrived, *timing);
        if timing.must_record(&self.sampling, commands, now) {
            self.recorder.record(&self.sampling).add(&timing, commands);
        }
    }

    /// Counts and lists a client's write that has failed or was cancelled.
    #[cold]
    pub fn on_write_failed(&self, proposed: Option<Moment>, arrived: Instant, commands: u64) {
        self.count_failed_writes(commands);
        self.sampling.on_trouble();
        self.list_failure(proposed, arrived, now());
    }

    /// Returns the timing of the successful write at `index` that ends `now`. It begins when the
    /// write was `proposed`, or else at its append, but not before its request `arrived`.
    #[inline]
    pub(super) fn time_write(
        &self,
        index: u64,
        proposed: Option<Moment>,
        arrived: Instant,
        now: Instant,
    ) -> Timing {
        let timing = self.time_latest(index, now).and_then(|timing| match proposed {
            Some(Moment { at, log, .. }) => timing.proposed(at, log),
            None => Some(timing).filter(|timing| timing.start >= arrived),
        });
        timing.unwrap_or_else(|| self.time_any(index, proposed, arrived, now))
    }

    /// Returns the timing of the write at `index` from its append on. This is the fast path, for a
    /// write that is in both the latest commit and the latest apply.
    #[inline(always)]
    fn time_latest(&self, index: u64, now: Instant) -> Option<Timing> {
        let (marks, applies) = (self.marks.get()?, self.applied.get()?);
        let commit = marks.commits.get(marks.commits.next_number().wrapping_sub(1));
        let commit = commit.map(Commit::from_words).filter(|it| it.indexes.contains(&index))?;
        let [first, end, applied @ ..] = applies.get(applies.next_number().wrapping_sub(1))?;
        let write =
            marks.write(commit.append, commit.moment).filter(|_| (first..end).contains(&index))?;
        let (applied, log) = (Moment::from_words(applied), self.log.read(now));
        Some(Timing::of(&Write { applied, ended: Moment { at: now, log, ..applied }, ..write }))
    }

    #[inline(never)]
    fn time_any(
        &self,
        index: u64,
        proposed: Option<Moment>,
        arrived: Instant,
        now: Instant,
    ) -> Timing {
        let ended = self.moment(now);
        // Without a recorded proposal, start at the request's arrival. The timeline may have no
        // record of the entry, for example if another leader appended it.
        let start = proposed.unwrap_or(Moment { at: arrived, ..ended });
        Timing::of(&match self.find_write(index, ended).filter(|write| write.applied.at >= arrived)
        {
            Some(write) if proposed.is_none() && write.appended.at >= arrived => write,
            Some(write) => Write { proposed: start, ..write },
            None => Write::at_once(start, ended, ended),
        })
    }

    /// Lists a write that has failed or was cancelled, with the stage that it had reached. Its
    /// entry is assumed to be in the first append after its arrival, unless that append was already
    /// applied.
    #[cold]
    pub(super) fn list_failure(&self, proposed: Option<Moment>, arrived: Instant, now: Instant) {
        if (now - arrived).ns() < MIN_LISTED_FAILURE_NS {
            return;
        }
        let ended = self.moment(now);
        let write = self.marks.get().and_then(|marks| {
            let first = self.first_append.load(Relaxed);
            let append = marks.appends.partition_point(first, |[_, at, ..]| Instant(at) < arrived);
            let [index, ..] = marks.appends.get(append)?;
            let write = self.find_write(index, ended).or_else(|| marks.write(append, ended))?;
            // The write has waited for a flush that is still in progress.
            let durable = if write.durable.at == Instant::NEVER { ended } else { write.durable };
            let is_applied = self.find_apply(index, write.committed).is_some();
            (!is_applied).then_some(Write { durable, ..write })
        });
        let write = write.unwrap_or(Write::at_once(ended, ended, ended));
        let timing = Timing::of(&Write { proposed: proposed.unwrap_or(write.appended), ..write });
        self.recorder.list(&self.recorder.since(arrived, timing), 0);
    }

    /// Returns the moments of the write at `index`, as if it was proposed at its append. Returns
    /// `None` if the timeline has no record of its commit.
    #[inline(always)]
    fn find_write(&self, index: u64, ended: Moment) -> Option<Write> {
        let (marks, first) = (self.marks.get()?, self.first_commit.load(Relaxed));
        let after = marks.commits.partition_point(first, |[first, ..]| first <= index);
        if after <= first {
            return None;
        }
        let commit = marks.commits.get(after - 1).map(Commit::from_words);
        let found = commit.and_then(|commit| {
            Some((commit.indexes.end, marks.write(commit.append, commit.moment)?))
        });
        let Some((end, write)) = found else {
            self.recorder.dropped_timings.inc();
            self.is_too_small.store(true, Relaxed);
            return None;
        };
        // No recorded commit contains the entry. If the ring buffers have reached their largest
        // size, its record was dropped, and the times of the commit before it stand in. Otherwise
        // the entry is not committed.
        if index >= end && marks.max_pending < MOST_PENDING {
            return None;
        }
        let applied = match self.find_apply(index, write.committed) {
            Some(applied) => applied,
            // A state machine can respond to a client before it has applied the whole batch.
            None if write.committed.machine != ended.machine => ended,
            None if self.next_to_apply.load(Relaxed) != NONE => ended,
            None => write.committed,
        };
        Some(Write { applied, ended, ..write })
    }

    #[inline(always)]
    fn find_apply(&self, index: u64, committed: Moment) -> Option<Moment> {
        let is_later = |[_, end, at, ..]: &[u64; 6]| index < *end && committed.at <= Instant(*at);
        let applies = self.applied.get()?;
        let (count, [_, _, applied @ ..]) =
            applies.newest().take_while(is_later).enumerate().last()?;
        let (applied, held) = (Moment::from_words(applied), applies.numbers());
        // The apply that was found is the entry's first if the ring has lost no record, or still
        // has an earlier one.
        let is_exact = held.start == 0 || count as u64 + 1 < held.end - held.start;
        if is_exact {
            return Some(applied);
        }
        // The entry's apply may have left the ring. Estimate it from the time for which the state
        // machine was busy since the commit, which is an upper bound.
        self.recorder.dropped_timings.inc();
        let [_, _, busy, _] = committed.until(applied);
        Some(Moment { at: committed.at + busy, machine: applied.machine, ..committed })
    }
}
