//! What a node is doing, and when it appended, committed and applied its recent batches as the
//! leader.
//!
//! The task that calls the log marks appends and commits through a [`LogWriter`], and the task that
//! calls the state machine marks applies. Both can be the same task. Whoever ends a write reads the
//! marks. None of them locks or waits, and none needs an engine.
//!
//! The rings of appends and commits grow with the backlog, at most five times. At the largest size,
//! the marks of the oldest batches stay, because those are the slowest. A further batch takes the
//! times of the one before it, and is counted as a dropped timing. At most half of a ring is
//! pending, so that a mark is still there when the clients of an applied batch read it. If a client
//! comes too late for that, the rings grow too.
//!
//! The marks are in primitives of the kernel, which return a whole mark or none. The plain atomics
//! are relaxed: they only say where to look or when to grow, and publish nothing.

mod log_writer;
mod marks;
pub(crate) mod progress;
mod writes;

pub(crate) use log_writer::LogWriter;

use crate::primitives::activity::{BusyClock, Calls, InProgress, Slot};
use crate::primitives::watchdog::Watchdog;
use crate::recording::binding::{OptionalSeries, SeriesBinding};
use crate::recording::member::TalliedPeers;
use crate::recording::sampling::Sampling;
use crate::recording::stages::{Moment, Timing, Write, WriteRecorder};
use crate::recording::symptoms::Symptoms;
use crate::series::summary::Summary;
use crate::series::{Kind, Series};
use crate::time::Instant;
use arc_swap::Guard;
use marks::{Commit, Marks};
use progress::Words;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;
use tachometer_catalogue::raft::Outcome;
use tachometer_engine::adapter::probe::{Growing, Published, Record, Waiting};
use tachometer_engine::adapter::{Ring, prefetch};

/// The number of batches that can wait for their commit or their apply: at first, and at most. The
/// rings of a replica in `Groups` start one size smaller.
const FIRST_PENDING: u64 = 16;
const MOST_PENDING: u64 = 4_096;
/// The factor by which the ring buffers of appends and commits grow, and the number of sizes that
/// they can have.
const GROWTH: u64 = 4;
const SIZES: usize = 6;

/// The larger size of the ring buffer of applies. It is used once the rings of appends and commits
/// have grown, or a commit has been applied in parts. Before that, all rings have one length.
const APPLY_SLOTS: usize = 128;

/// The value of a field that holds no number.
const NONE: u64 = u64::MAX;

/// The timeline of one node. The fields that each entry changes are kept apart from those that it
/// only reads.
#[derive(Debug)]
#[repr(C, align(128))]
pub(crate) struct Timeline {
    pub log_writes: InProgress,

    /// The total time for which the node was blocked in its log. Only a leader needs to measure it.
    pub log: BusyClock,

    /// The background flush that began while no other was in progress.
    pub flush: Slot,
    /// The last index and the commit index of an openraft node. Only the log's task writes them.
    pub last_index: Published,
    pub commit_index: Published,
    /// The total time for which the state machine had entries to apply. Only a leader needs to
    /// measure it.
    pub machine: BusyClock,
    pub applies: InProgress,
    /// The indexes of a [`Node`](crate::consensus::Node).
    pub(crate) words: Words,
    pub sampling: Sampling,
    has_led: AtomicBool,
    /// Asks the log's task to grow the ring buffers. A client's thread sets it if the records of
    /// its write were overwritten before it read them.
    is_too_small: AtomicBool,
    /// Whether the application reports when its clients' writes end. Their threads then read the
    /// records of appends, commits and applies.
    has_clients: AtomicBool,
    /// The number of pending batches for which the ring buffers have room at first.
    first_pending: u32,

    pub watchdog: Watchdog,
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
    /// The numbers of the first append and the first commit since the last gap in the indexes. From
    /// these on the indexes only rise, so the rings can be searched.
    first_append: AtomicU64,
    first_commit: AtomicU64,
    /// The range of indexes of each apply, followed by its moment. Only clients read it.
    applied: Growing<Ring<6>, 2>,
    /// The rings of appends and commits. They are allocated when the node first leads.
    marks: Growing<Marks, SIZES>,
    pub recorder: WriteRecorder,
    pub binding: SeriesBinding,
    pub peers: TalliedPeers,
    pub open_writes: OpenWrites,
}

/// The writes that the application has reported. Their threads have this cache line to themselves.
#[derive(Debug, Default)]
#[repr(align(64))]
pub(crate) struct OpenWrites(pub Waiting);

/// Identifies an append in the timeline, so that it can be reported as durable.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AppendNumber(pub u64);

impl Timeline {
    /// Creates a timeline that records into `series`. Only a replica in `Groups` has `symptoms`.
    pub(crate) fn new(series: &Arc<Series>, symptoms: Option<Arc<Symptoms>>) -> Timeline {
        let first_pending = if symptoms.is_some() { FIRST_PENDING / GROWTH } else { FIRST_PENDING };
        let timeline = Timeline {
            first_pending: first_pending as u32,
            words: Words::default(),
            open_writes: OpenWrites::default(),
            binding: SeriesBinding::new(series.clone()),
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
            sampling: Sampling::new(symptoms),
            calls: Calls::default(),
            is_shared: AtomicBool::new(false),
            watchdog: Watchdog::default(),
            next_to_apply: AtomicU64::new(NONE),
            last_applied_commit: AtomicU64::new(NONE),
            first_append: AtomicU64::new(0),
            first_commit: AtomicU64::new(0),
            is_too_small: AtomicBool::new(false),
            has_clients: AtomicBool::new(false),
            applied: Growing::default(),
            recorder: WriteRecorder::new(series),
            marks: Growing::default(),
        };
        timeline.connect(|_| ());
        timeline
    }

    /// See [`SeriesBinding::series`].
    pub fn series(&self) -> Guard<Arc<Series>> {
        self.binding.series()
    }

    /// See [`SeriesBinding::summarize`].
    pub fn summarize<T>(&self, change: impl FnOnce(&mut Summary) -> T) -> T {
        self.binding.summarize(change)
    }

    /// See [`SeriesBinding::connect`].
    pub fn connect(&self, change: impl FnOnce(&mut OptionalSeries)) {
        self.binding.connect(&self.sampling, &self.recorder, change);
    }

    /// See [`SeriesBinding::hand_over`].
    pub fn hand_over(&self, series: &Arc<Series>) {
        self.binding.hand_over(series, &self.sampling, &self.recorder);
    }

    /// For a replica in `Groups`, makes the next scan of the groups run its collectors.
    pub fn on_changed(&self) {
        self.sampling.note_change();
    }

    /// Counts the stages of the slowest write since the last call.
    pub fn publish_slowest(&self) {
        self.recorder.publish_slowest(|| self.series());
    }

    /// Counts the `commands` of writes that have failed.
    #[cold]
    pub fn count_failed_writes(&self, commands: u64) {
        self.recorder.count(Outcome::Error, commands);
        self.sampling.note_failure(Kind::Write, commands);
    }

    /// Returns a digest of the work of a [`Node`](crate::consensus::Node) and of its writes, which
    /// changes when they advance. Returns `None` while any work is in progress.
    #[inline]
    pub fn progress(&self) -> Option<u64> {
        let (open, succeeded) = self.open_writes.0.counts();
        let is_busy = open > 0
            || self.log_writes.is_any()
            || self.applies.is_any()
            || self.turn.is_any()
            || self.calls.is_any();
        (!is_busy).then(|| self.words.digest().wrapping_add(succeeded.into()))
    }

    /// Prefetches what [`Timeline::progress`] reads, and the watchdog.
    #[inline]
    pub fn prefetch_progress(&self) {
        prefetch::value(&self.log_writes);
        prefetch::value(&self.applies);
        prefetch::value(&self.words);
        prefetch::value(&self.watchdog);
        prefetch::value(&self.calls);
        prefetch::value(&self.open_writes);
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
            self.marks.grow(|_| Marks::new(self.first_pending.into()));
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
        Moment { at: now, log, machine, delay: self.watchdog.delay(now) }
    }

    /// Returns the slot that records when an append became durable, or `None` if a later append has
    /// taken that slot over.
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

    /// Called when an append is durable. Any thread may call this, also before the append is
    /// marked.
    #[inline]
    pub fn on_durable(&self, number: AppendNumber, now: Instant) {
        if let Some(record) = self.durable(number) {
            record.write(self.moment(now).to_words());
        }
    }

    /// Called when the entries at `indexes` are applied. Returns the timings of those whose commit
    /// the timeline has recorded, and that were not fully applied before, or `None` if there are
    /// none.
    #[inline(always)]
    pub fn on_applied(&self, indexes: Range<u64>, now: Instant) -> Option<Applied<'_>> {
        let marks = self.marks.get()?;
        let Range { start, end } = marks.commits.numbers();
        let next = Some(self.next_to_apply.load(Relaxed)).filter(|next| *next != NONE);
        // Skip the commits that the ring has lost, and those from before the last gap. Their writes
        // are no longer timed.
        let next = next.unwrap_or(0).max(start).max(self.first_commit.load(Relaxed));
        if next == end {
            return None;
        }
        let (end, moment) = (indexes.end, self.moment(now));
        if self.has_clients() {
            let [at, log, machine, delay] = moment.to_words();
            if let Some(applies) = self.applies_with_capacity(marks, next) {
                applies.push([indexes.start, end, at, log, machine, delay]);
            }
        }
        let (appended, durable) = (Moment::default(), Moment::default());
        Some(Applied { timeline: self, marks, next, end, moment, append: NONE, appended, durable })
    }

    /// Returns the ring buffer in which to record an apply that begins in the commit with the
    /// number `commit`. It grows the ring if that commit is applied in parts, or if the rings of
    /// appends and commits have grown.
    #[inline(always)]
    fn applies_with_capacity(&self, marks: &Marks, commit: u64) -> Option<&Ring<6>> {
        let Some(applies) = self.applied.get() else { return self.grow_applies() };
        let is_continued = self.last_applied_commit.load(Relaxed) == commit;
        self.last_applied_commit.store(commit, Relaxed);
        if is_continued || marks.max_pending > u64::from(self.first_pending) {
            self.grow_applies()
        } else {
            Some(applies)
        }
    }

    #[cold]
    fn grow_applies(&self) -> Option<&Ring<6>> {
        let old = self.applied.get();
        let grown = |_| match old {
            None => Ring::new(2 * self.first_pending as usize),
            Some(ring) => ring.grown(APPLY_SLOTS),
        };
        self.applied.grow(grown).or(old)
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
    /// The append that was read last, and its moments. Its entries are often committed one by one.
    append: u64,
    appended: Moment,
    durable: Moment,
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
        if append != self.append {
            let Some(write) = self.marks.write(append, moment) else {
                return Some((indexes, Timing::unknown(moment.at, self.moment.at)));
            };
            self.append = append;
            self.appended = write.appended;
            self.durable = write.durable;
        }
        let write = Write {
            proposed: self.appended,
            appended: self.appended,
            durable: self.durable,
            committed: moment,
            applied: self.moment,
            ended: self.moment,
        };
        Some((indexes, Timing::of(&write)))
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
