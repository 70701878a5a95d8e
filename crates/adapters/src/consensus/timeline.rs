//! What a node is doing, and when it appended, committed and applied its recent batches as the leader.
//!
//! The task that calls the log marks appends and commits through a [`LogWriter`], and the task that
//! calls the state machine marks applies. Both can be the same task. Whoever ends a write reads the
//! marks. None of them locks or waits, and none needs an engine.
//!
//! The rings of appends and commits grow with the backlog, at most four times. At the largest size,
//! the marks of the oldest batches, and so of the slowest, are the ones that stay. A further batch takes
//! the times of the one before it, and is counted as a dropped timing. At most half of a ring is
//! pending, so that a mark outlasts the apply until its clients have run. If a client is later still,
//! the rings grow too.
//!
//! The marks are in primitives of the kernel, which return a whole mark or none. The plain atomics are
//! relaxed: they only say where to look or when to grow, and publish nothing.

mod log_writer;
mod marks;

pub(crate) use log_writer::LogWriter;

use super::activity::{BusyClock, Calls, InProgress, Slot};
use super::member::TalliedPeers;
use super::presence::Presence;
use super::sampling::{Kind, Sampling};
use super::stages::{Moment, Timing, Write, WriteRecorder};
use super::{Instant, MS, now};
use marks::{Commit, Marks};
use std::ops::Range;

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;
use tachometer_catalogue::raft::Outcome;
use tachometer_engine::adapter::Ring;
use tachometer_engine::adapter::probe::{Growing, Published, Record};

/// The number of batches that can wait for their commit or their apply, for each size of the rings.
const MAX_PENDING: [u64; 5] = [16, 64, 256, 1_024, 4_096];

/// The number of recent applies that are remembered: at first, and once the other rings have grown or a
/// commit has been applied in parts.
const APPLY_SLOTS: [usize; 2] = [2 * MAX_PENDING[0] as usize, 128];

/// Shorter waits for a quorum are not charged to a follower, which keeps that work off the path of
/// ordinary commits.
pub(super) const MIN_QUORUM_WAIT_NS: u64 = 5 * MS;

/// A write that fails sooner, such as one that a follower refuses, is not listed as slow.
const MIN_LISTED_FAILURE_NS: u64 = MS;

/// The value of a field that holds no number.
const NONE: u64 = u64::MAX;

/// The timeline of one node.  What each entry changes is apart from what it only reads.
#[derive(Debug)]
#[repr(C, align(128))]
pub(crate) struct Timeline {
    pub log_writes: InProgress,

    /// Runs while the node is blocked in its log. It need only run on a leader.
    pub log: BusyClock,

    /// The background flush that began while no other was in progress.
    pub flush: Slot,
    /// The last index and the commit index of an openraft node. Only the log's task writes them.
    pub last_index: Published,
    pub commit_index: Published,
    /// Runs while the state machine has entries to apply. It need only run on a leader.
    pub machine: BusyClock,
    pub applies: InProgress,
    pub sampling: Sampling,
    has_led: AtomicBool,
    /// Set by a client whose marks were overwritten before it ran.
    is_too_small: AtomicBool,
    /// Whether clients end their own writes.
    has_clients: AtomicBool,

    pub presence: Presence,
    /// The turn of the loop that is in progress.
    pub turn: InProgress,
    pub calls: Calls,
    /// Whether another probe has existed in the same scope, and so may have set the gauges.
    pub is_shared: AtomicBool,
    /// The number of the oldest commit that is not fully applied. [`NONE`] until the first apply,
    /// because the state machine may not be observed at all.
    next_to_apply: AtomicU64,
    /// The number of the commit in which the last apply began.
    last_applied_commit: AtomicU64,
    /// The numbers of the first append and commit from which on the indexes only rise.
    first_append: AtomicU64,
    first_commit: AtomicU64,
    /// The range of indexes of each apply, followed by its moment. Only clients read it.
    applied: Growing<Ring<6>, { APPLY_SLOTS.len() }>,
    /// The first size is allocated when the node first leads.
    marks: Growing<Marks, { MAX_PENDING.len() }>,
    pub recorder: WriteRecorder,
    pub peers: TalliedPeers,
}

/// Identifies a marked append, so that it can be reported as durable.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AppendNumber(pub u64);

/// The time for which the commit of `index` waited for followers alone.
pub(crate) struct QuorumWait {
    pub index: u64,
    pub since: Instant,
    pub duration_ns: u64,
}

impl Timeline {
    pub fn new(recorder: WriteRecorder) -> Timeline {
        Timeline {
            log_writes: InProgress::default(),
            applies: InProgress::default(),
            turn: InProgress::default(),
            log: BusyClock::default(),
            machine: BusyClock::default(),
            flush: Slot::default(),
            last_index: Published::default(),
            commit_index: Published::default(),
            peers: TalliedPeers::default(),
            has_led: AtomicBool::new(false),
            sampling: Sampling::default(),
            calls: Calls::default(),
            is_shared: AtomicBool::new(false),
            presence: Presence::default(),
            next_to_apply: AtomicU64::new(NONE),
            last_applied_commit: AtomicU64::new(NONE),
            first_append: AtomicU64::new(0),
            first_commit: AtomicU64::new(0),
            is_too_small: AtomicBool::new(false),
            has_clients: AtomicBool::new(false),
            applied: Growing::default(),
            recorder,
            marks: Growing::default(),
        }
    }

    /// Returns 1 if the loop is in a turn or a call, and for how long it has been.
    pub fn read_turn(&self) -> (usize, Duration) {
        match (self.turn.read(), self.calls.read()) {
            ((0, _), Some(age)) => (1, age),
            (turn, _) => turn,
        }
    }

    #[inline]
    pub fn is_alone(&self) -> bool {
        !self.is_shared.load(Relaxed)
    }

    /// Called before a client first ends its own write.
    pub fn expect_clients(&self) {
        self.has_clients.store(true, Relaxed);
    }

    #[inline]
    pub fn has_clients(&self) -> bool {
        self.has_clients.load(Relaxed)
    }

    /// Called when the node becomes the leader.
    pub fn prepare_to_lead(&self) {
        if !self.has_led() {
            self.marks.grow(|size| Marks::new(MAX_PENDING[size]));
            self.has_led.store(true, Relaxed);
        }
    }

    /// Returns `true` if this node has ever been the leader.
    #[inline]
    pub fn has_led(&self) -> bool {
        self.has_led.load(Relaxed)
    }

    #[inline(always)]
    pub fn moment(&self, now: Instant) -> Moment {
        let (log, machine) = (self.log.read(now), self.machine.read(now));
        Moment { at: now, log, machine, delay: self.presence.delay(now) }
    }

    /// Returns the slot in which an append becomes durable, unless a later append has that slot.
    #[inline(always)]
    fn durable(&self, AppendNumber(number): AppendNumber) -> Option<&Record<4>> {
        let marks = self.marks.get()?;
        (marks.appends.next_number() < number + 2 * marks.max_pending)
            .then(|| marks.durable.get(number))?
    }

    /// Called when the log begins to write an append in the background.
    #[inline]
    pub fn on_flush_started(&self, number: AppendNumber) {
        if let Some(record) = self.durable(number) {
            record.set_pending();
        }
    }

    /// Called when an append is durable. Any thread may call this, also before the append is marked.
    #[inline]
    pub fn on_durable(&self, number: AppendNumber, now: Instant) {
        if let Some(record) = self.durable(number) {
            record.write(self.moment(now).to_words());
        }
    }

    /// Called when the entries at `indexes` are applied. Returns the marked ones that were not fully
    /// applied before, or `None` if there are none.
    #[inline(always)]
    pub fn on_applied(&self, indexes: Range<u64>, now: Instant) -> Option<Applied<'_>> {
        let marks = self.marks.get()?;
        let Range { start, end } = marks.commits.numbers();
        let next = Some(self.next_to_apply.load(Relaxed)).filter(|next| *next != NONE);
        // The clients of earlier commits were given up on.
        let next = next.unwrap_or(0).max(start).max(self.first_commit.load(Relaxed));
        if next == end {
            return None;
        }
        let (end, moment) = (indexes.end, self.moment(now));
        if self.has_clients() {
            let [at, log, machine, delay] = moment.to_words();
            if let Some(applies) = self.applies_with_room(marks, next) {
                applies.push([indexes.start, end, at, log, machine, delay]);
            }
        }
        Some(Applied { timeline: self, marks, next, end, moment })
    }

    /// Returns the ring for an apply that begins in the commit with the number `commit`.
    #[inline(always)]
    fn applies_with_room(&self, marks: &Marks, commit: u64) -> Option<&Ring<6>> {
        let Some(applies) = self.applied.get() else { return self.grow_applies() };
        let is_continued = self.last_applied_commit.load(Relaxed) == commit;
        self.last_applied_commit.store(commit, Relaxed);
        if is_continued || marks.max_pending > MAX_PENDING[0] {
            self.grow_applies()
        } else {
            Some(applies)
        }
    }

    #[cold]
    fn grow_applies(&self) -> Option<&Ring<6>> {
        let old = self.applied.get();
        let grown = |slots| old.map_or_else(|| Ring::new(slots), |ring| ring.grown(slots));
        self.applied.grow(|size| grown(APPLY_SLOTS[size])).or(old)
    }

    /// Counts, times and lists a client's write, which has succeeded with the entry at `index`. Each of its
    /// `parts` has an arrival and a number of commands. If they are only a sample, `commands` is the total.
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
        let (mut recording, mut earliest, mut timed) = (recorder.record(), arrived, 0_u64);
        for (arrived, commands) in parts {
            timed = timed.saturating_add(commands);
            earliest = earliest.min(arrived);
            recording.add(&recorder.since(arrived, timing), commands);
        }
        recording.count(commands.unwrap_or(timed));
        drop(recording);
        recorder.list(&recorder.since(earliest, timing), index);
    }

    /// Like [`Timeline::on_write_succeeded`], but looks for the stages only if a part is not skipped.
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
        // Count first, so that the histogram is never ahead.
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
            self.recorder.record().add(&timing, commands);
        }
    }

    /// Counts and lists a client's write that has failed or was cancelled.
    #[cold]
    pub fn on_write_failed(&self, proposed: Option<Moment>, arrived: Instant, commands: u64) {
        self.recorder.count(Outcome::Error, commands);
        self.sampling.on_trouble();
        self.list_failure(proposed, arrived, now());
    }

    /// Returns the timing of the successful write at `index` that ends `now`. It begins when the write
    /// was `proposed`, or else at its append, but not before its request `arrived`.
    #[inline]
    fn time_write(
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

    /// Returns the timing of the write at `index` from its append on, if it is in the latest commit and
    /// that has been applied at once.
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
        // Nothing is known about an entry that another leader appended.
        let start = proposed.unwrap_or(Moment { at: arrived, ..ended });
        Timing::of(&match self.find_write(index, ended).filter(|write| write.applied.at >= arrived)
        {
            Some(write) if proposed.is_none() && write.appended.at >= arrived => write,
            Some(write) => Write { proposed: start, ..write },
            None => Write::at_once(start, ended, ended),
        })
    }

    /// Lists a write that has failed or was cancelled, with the stage that it had reached. It is taken
    /// to be in the first append after its arrival, unless that was applied without it.
    #[cold]
    fn list_failure(&self, proposed: Option<Moment>, arrived: Instant, now: Instant) {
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

    /// Returns the write at `index`, as if it was proposed at its append, if its commit is marked.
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
        // An entry beyond the commit has no mark if the rings were full, and otherwise is not committed.
        if index >= end && marks.max_pending < MAX_PENDING[MAX_PENDING.len() - 1] {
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
        if held.start == 0 || count as u64 + 1 < held.end - held.start {
            return Some(applied);
        }
        // The apply may be older than all that are remembered. It took at most the state machine's time.
        self.recorder.dropped_timings.inc();
        let [_, _, busy, _] = committed.until(applied);
        Some(Moment { at: committed.at + busy, machine: applied.machine, ..committed })
    }
}

/// Iterates over entries that were just applied. Each item has the indexes of entries that were
/// committed together, and their timing from their append on.
pub(crate) struct Applied<'a> {
    timeline: &'a Timeline,
    marks: &'a Marks,
    /// The number of the next commit.
    next: u64,
    /// The index after the last applied entry, or 0 once that is reached.
    end: u64,
    moment: Moment,
}

impl Iterator for Applied<'_> {
    type Item = (Range<u64>, Timing);

    #[inline(always)]
    fn next(&mut self) -> Option<Self::Item> {
        if self.end == 0 {
            return None;
        }
        let Commit { mut indexes, append, moment } =
            Commit::from_words(self.marks.commits.get(self.next)?);
        if indexes.start >= self.end {
            return None;
        }
        self.next += u64::from(indexes.end <= self.end);
        if indexes.end >= self.end {
            indexes.end = std::mem::take(&mut self.end);
        }
        let Some(write) = self.marks.write(append, moment) else {
            return Some((indexes, Timing::unknown(moment.at, self.moment.at)));
        };
        Some((indexes, Timing::of(&Write { applied: self.moment, ended: self.moment, ..write })))
    }
}

impl Drop for Applied<'_> {
    #[inline(always)]
    fn drop(&mut self) {
        while self.end > 0
            && let Some([_, end, ..]) = self.marks.commits.get(self.next)
            && end <= self.end
        {
            self.next += 1;
        }
        self.timeline.next_to_apply.store(self.next, Relaxed);
    }
}

#[cfg(test)]
mod tests;
