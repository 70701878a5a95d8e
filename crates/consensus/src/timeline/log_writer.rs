//! Records when a leader appended and committed each batch. These records in its timeline are
//! called *marks*, and the stages of each write are computed from them.

use super::marks::{Commit, Marks};
use super::{AppendNumber, GROWTH, MOST_PENDING, NONE, Timeline};
use crate::primitives::queue::Queue;
use crate::recording::link::{MIN_QUORUM_WAIT_NS, QuorumWait};
use crate::recording::stages::{Moment, Write};
use crate::time::Instant;
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;

/// The state of the one task that writes to a node's log.
#[derive(Debug, Default)]
pub(crate) struct LogWriter {
    /// The appends of this node as the leader that are not fully committed.
    uncommitted: Queue<Batch>,
    /// The index after the last append that was recorded in the timeline. An append that starts
    /// elsewhere follows a gap.
    next_index: Option<u64>,
    /// The number of a slow append that is durable, and the moment at which it became so. It is
    /// cached because its entries may be committed one by one.
    durable: Option<(u64, Moment)>,
}

#[derive(Debug)]
struct Batch {
    indexes: Range<u64>,
    number: u64,
    /// The time from which the commit latency is measured.
    began: Instant,
}

impl LogWriter {
    /// Returns `true` if the log's latest append was recorded in the timeline, as a leader's are.
    pub fn is_marking(&self) -> bool {
        self.next_index.is_some()
    }

    /// Returns the ring buffers of appends and commits, if they have room for one more record
    /// besides the unapplied commits and the uncommitted `appends`. It grows them if needed, and
    /// returns `None` if the largest size is full.
    #[inline(always)]
    fn marks_with_capacity(timeline: &Timeline, appends: usize) -> Option<&Marks> {
        let marks = timeline.marks.get()?;
        let oldest = timeline.next_to_apply.load(Relaxed).max(timeline.first_commit.load(Relaxed));
        let pending = marks.commits.next_number().saturating_sub(oldest) + appends as u64;
        if pending < marks.max_pending { Some(marks) } else { Self::grow(timeline, marks) }
    }

    #[cold]
    fn grow<'a>(timeline: &'a Timeline, marks: &Marks) -> Option<&'a Marks> {
        if marks.max_pending == MOST_PENDING {
            return None;
        }
        timeline.marks.grow(|_| marks.grown(GROWTH * marks.max_pending))
    }

    /// Returns the number under which the timeline will record the next append, or `None` if it has
    /// no room for it.
    #[inline]
    pub fn next_append(&self, timeline: &Timeline) -> Option<AppendNumber> {
        let marks = Self::marks_with_capacity(timeline, self.uncommitted.len())?;
        Some(AppendNumber(marks.appends.next_number()))
    }

    /// Called when a leader has passed the entries at `indexes` to its log.
    #[inline(always)]
    pub fn on_appended(
        &mut self,
        timeline: &Timeline,
        indexes: Range<u64>,
        began: Instant,
        moment: Moment,
    ) -> Option<AppendNumber> {
        let is_gap = self.next_index.replace(indexes.end) != Some(indexes.start);
        if is_gap || timeline.is_too_small.load(Relaxed) {
            self.adjust(timeline, is_gap);
        }
        let Some(marks) = Self::marks_with_capacity(timeline, self.uncommitted.len()) else {
            timeline.recorder.dropped_timings.inc();
            match self.uncommitted.back_mut() {
                Some(last) => last.indexes.end = indexes.end,
                None => self.uncommitted.push_back(Batch { indexes, number: NONE, began }),
            }
            return None;
        };
        let number = marks.appends.next_number();
        let [at, log, machine, delay] = moment.to_words();
        marks.appends.push([indexes.start, at, log, machine, delay]);
        self.uncommitted.push_back(Batch { indexes, number, began });
        Some(AppendNumber(number))
    }

    #[cold]
    fn adjust(&mut self, timeline: &Timeline, is_gap: bool) {
        let Some(marks) = timeline.marks.get() else { return };
        if is_gap {
            // Start afresh after a gap in the indexes. The appends and commits recorded so far are
            // from another term, or from before a pause in recording.
            self.uncommitted = Queue::default();
            timeline.first_append.store(marks.appends.next_number(), Relaxed);
            timeline.first_commit.store(marks.commits.next_number(), Relaxed);
        }
        if timeline.is_too_small.swap(false, Relaxed) {
            Self::grow(timeline, marks);
        }
    }

    /// Called when the node appends entries that the timeline does not record, as a follower does.
    #[inline]
    pub fn on_following(&mut self) {
        self.next_index = None;
    }

    /// Stops timing the entries from `index` on.
    pub fn forget_from(&mut self, index: u64) {
        self.on_following();
        self.uncommitted.retain_mut(|Batch { indexes, .. }| {
            indexes.end = indexes.end.min(index);
            indexes.start < indexes.end
        });
    }

    /// Returns `true` if committing `index` would commit entries whose append this leader is
    /// timing.
    #[inline(always)]
    pub fn awaits(&self, index: u64) -> bool {
        self.uncommitted.front().is_some_and(|batch| batch.indexes.start <= index)
    }

    /// Returns the moment from which `append` has waited for nothing but its replication.
    #[inline(always)]
    fn replicated_from(&mut self, timeline: &Timeline, append: u64) -> Option<Moment> {
        if let Some((number, durable)) = self.durable
            && number == append
        {
            return Some(durable);
        }
        let Write { appended, durable, .. } =
            timeline.marks.get()?.write(append, Moment::default())?;
        self.durable =
            (appended.at..Instant::NEVER).contains(&durable.at).then_some((append, durable));
        Some(self.durable.map_or(appended, |_| durable))
    }

    /// Called when the entries up to `index` are committed. Calls `record` with each commit latency
    /// in nanoseconds, and the number of entries that had it. Returns the wait of the last entry,
    /// unless that is shorter than [`MIN_QUORUM_WAIT_NS`].
    #[inline(always)]
    pub fn on_committed(
        &mut self,
        timeline: &Timeline,
        index: u64,
        now: Instant,
        record: impl Fn(u64, u64),
    ) -> Option<QuorumWait> {
        let (moment, mut last) = (timeline.moment(now), None);
        while let Some(batch) = self.uncommitted.front_mut()
            && batch.indexes.start <= index
        {
            let indexes = batch.indexes.start..(batch.indexes.end - 1).min(index) + 1;
            let (append, latency_ns) = (batch.number, (now - batch.began).ns());
            record(latency_ns, indexes.end - indexes.start);
            batch.indexes.start = indexes.end;
            if batch.indexes.is_empty() {
                self.uncommitted.remove_front();
            }
            last = (latency_ns >= MIN_QUORUM_WAIT_NS).then_some(append);
            match Self::marks_with_capacity(timeline, 0) {
                _ if append == NONE => {}
                Some(marks) => marks.commits.push(Commit { indexes, append, moment }.to_words()),
                None => timeline.recorder.dropped_timings.inc(),
            }
        }
        let since = self.replicated_from(timeline, last?)?;
        let [time, log, _, delay] = since.until(moment);
        let duration_ns = (time - log).saturating_sub(delay).ns();
        (duration_ns >= MIN_QUORUM_WAIT_NS).then_some(QuorumWait {
            index,
            since: since.at,
            duration_ns,
        })
    }
}
