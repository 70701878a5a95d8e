//! When a leader appended, committed and applied its recent batches of entries.
//!
//! The task that calls the log writes the rings of appends and commits, and the task that calls the
//! state machine writes the ring of applies. A client's task reads them when its write ends. None
//! of them locks or waits, and none needs an engine.
//!
//! The rings of appends and commits grow with the backlog, which is the only allocation, and happens
//! at most three times. At the largest size, the marks of the oldest batches, and so of the slowest,
//! are the ones that stay. A further batch takes the times of the one before it, and is counted as a
//! dropped timing. At most half of a ring is pending, so that a mark outlasts the apply until its
//! clients have run.
//!
//! The rings order their own records. All other accesses are relaxed: each field has one writer,
//! and a stale value can only misplace the time of a write.

mod marks;

use super::activity::{BusyClock, InProgress};
use super::stages::{Moment, Write, WriteRecorder, to_ns};
use marks::{Batch, Marks};
use std::ops::Range;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::{Arc, OnceLock};
use tachometer_catalogue::raft::WriteStage;
use tachometer_engine::Stamp;
use tachometer_engine::adapter::Ring;

/// The number of batches that can wait for their commit, and that can wait to be applied, for each
/// size of the rings.
const MAX_PENDING: [u64; 4] = [64, 256, 1_024, 4_096];

/// The number of recent applies that are remembered.
const APPLY_SLOTS: usize = 128;

/// Shorter waits for a quorum are not charged to a follower, which keeps that work off the path of
/// ordinary commits.
pub(super) const MIN_QUORUM_WAIT_NS: u64 = 5_000_000;

/// The value of a field that holds no number or time.
const NONE: u64 = u64::MAX;

/// The timeline of one node.
#[derive(Debug)]
#[repr(C)]
pub(crate) struct Timeline {
    /// Runs while the node is blocked in its log. It need only run on a leader.
    pub log: BusyClock,
    /// Runs while the state machine has entries to apply. It need only run on a leader.
    pub machine: BusyClock,
    /// Has the time for which the node's own loop applied entries, and so did nothing else.
    pub inline_apply: BusyClock,
    pub log_writes: InProgress,
    pub applies: InProgress,
    /// The index after the last entry that this node appended as the leader, and still has.
    appended_end: AtomicU64,
    /// The index after the last of those entries that is committed.
    committed_end: AtomicU64,
    /// The index after the last applied entry, as of the last apply that was marked.
    applied_end: AtomicU64,
    /// The index at which an append would continue the marked ones, or [`NONE`].
    next_index: AtomicU64,
    /// The number of the oldest append that is not fully committed.
    next_to_commit: AtomicU64,
    /// The number of the oldest commit that is not fully applied. [`NONE`] until the first apply,
    /// because the state machine may not be observed at all.
    next_to_apply: AtomicU64,
    /// The numbers of the first append and commit from which on the indexes only rise.
    first_append: AtomicU64,
    first_commit: AtomicU64,
    /// The commit latency of the last entry that had a mark of its own.
    last_latency_ns: AtomicU64,
    /// The position in `sizes` of the rings in use.
    size: AtomicUsize,
    pub recorder: Arc<WriteRecorder>,
    pub readies: InProgress,
    /// The index after the last applied entry, followed by the moment. This and the first of `sizes`
    /// are allocated when the node first leads.
    applied: OnceLock<Ring<4>>,
    /// The smaller rings stay, because a reader may still be using them.
    sizes: [OnceLock<Marks>; MAX_PENDING.len()],
}

/// Identifies a marked append, so that it can be reported as durable.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AppendNumber(pub u64);

/// The time for which a commit waited for followers alone.
pub(crate) struct QuorumWait {
    pub since: Stamp,
    pub duration_ns: u64,
}

impl Timeline {
    pub fn new(recorder: Arc<WriteRecorder>) -> Timeline {
        Timeline {
            log: BusyClock::default(),
            machine: BusyClock::default(),
            inline_apply: BusyClock::default(),
            log_writes: InProgress::default(),
            applies: InProgress::default(),
            appended_end: AtomicU64::new(0),
            committed_end: AtomicU64::new(0),
            applied_end: AtomicU64::new(0),
            next_index: AtomicU64::new(NONE),
            next_to_commit: AtomicU64::new(0),
            next_to_apply: AtomicU64::new(NONE),
            first_append: AtomicU64::new(0),
            first_commit: AtomicU64::new(0),
            last_latency_ns: AtomicU64::new(0),
            size: AtomicUsize::new(0),
            recorder,
            readies: InProgress::default(),
            applied: OnceLock::new(),
            sizes: Default::default(),
        }
    }

    /// Called when the node becomes the leader. Returns `true` if its log ends with marked entries.
    pub fn prepare_to_lead(&self) -> bool {
        self.applied.get_or_init(|| Ring::new(APPLY_SLOTS));
        self.sizes[0].get_or_init(|| Marks::new(MAX_PENDING[0]));
        self.next_index.load(Relaxed) != NONE
    }

    #[inline]
    fn marks(&self) -> Option<&Marks> {
        // Acquire: growing publishes the larger rings.
        self.sizes[self.size.load(Acquire)].get()
    }

    /// Returns rings in which another record can join the `pending` ones, unless the largest are full.
    #[inline]
    fn marks_with_room(&self, pending: impl FnOnce(&Marks) -> u64) -> Option<&Marks> {
        let marks = self.marks()?;
        if pending(marks) < marks.max_pending { Some(marks) } else { self.grow(marks) }
    }

    #[cold]
    fn grow(&self, marks: &Marks) -> Option<&Marks> {
        let size = self.size.load(Relaxed) + 1;
        let grown = self.sizes.get(size)?.get_or_init(|| marks.grown(MAX_PENDING[size]));
        self.size.store(size, Release);
        Some(grown)
    }

    #[inline]
    fn marks_for_append(&self) -> Option<&Marks> {
        let next = self.next_to_commit.load(Relaxed);
        self.marks_with_room(|marks| marks.appends.next_number().saturating_sub(next))
    }

    #[inline]
    pub fn moment(&self, now: Stamp) -> Moment {
        let [log, machine, inline_apply] =
            [&self.log, &self.machine, &self.inline_apply].map(|clock| clock.read(now));
        Moment { at: now.to_bits(), log, machine, inline_apply }
    }

    /// Returns `true` if this node has ever been the leader.
    #[inline]
    pub fn has_led(&self) -> bool {
        self.sizes[0].get().is_some()
    }

    /// Returns `true` if entries that this node appended as the leader are not applied yet.
    #[inline]
    fn has_pending_entries(&self) -> bool {
        self.applied_end.load(Relaxed) < self.appended_end.load(Relaxed)
    }

    /// Returns the number that the next append will have, if it will be marked.
    #[inline]
    pub fn next_append(&self) -> Option<AppendNumber> {
        Some(AppendNumber(self.marks_for_append()?.appends.next_number()))
    }

    /// Called when a leader has passed the entries at `indexes` to its log. `proposed` is the moment
    /// of their first proposal, if a client waits for them.
    #[inline]
    pub fn on_appended(
        &self,
        indexes: Range<u64>,
        proposed: Option<Moment>,
        appended: Moment,
    ) -> Option<AppendNumber> {
        let marks = self.marks()?;
        if indexes.start != self.next_index.load(Relaxed) {
            // The earlier marks are from another term, or from before a pause in recording.
            self.next_to_commit.store(marks.appends.next_number(), Relaxed);
            self.first_append.store(marks.appends.next_number(), Relaxed);
            self.first_commit.store(marks.commits.next_number(), Relaxed);
            self.committed_end.store(indexes.start, Relaxed);
            self.applied_end.fetch_min(indexes.start, Relaxed);
        }
        self.appended_end.store(indexes.end, Relaxed);
        self.next_index.store(indexes.end, Relaxed);
        let Some(Marks { appends, .. }) = self.marks_for_append() else {
            self.recorder.dropped_timings.inc();
            return None;
        };
        let proposed = proposed.unwrap_or(Moment { at: NONE, ..appended });
        let number = appends.next_number();
        appends.push(Batch { indexes, number, proposed, appended }.to_words());
        Some(AppendNumber(number))
    }

    /// Called when the log goes on with entries that are not marked.
    #[inline]
    pub fn on_following(&self) {
        self.next_index.store(NONE, Relaxed);
    }

    /// Stops timing the entries from `index` on.
    pub fn forget_from(&self, index: u64) {
        self.on_following();
        self.appended_end.fetch_min(index, Relaxed);
    }

    /// Called when the log begins to write an append in the background.
    #[inline]
    pub fn on_flush_started(&self, AppendNumber(number): AppendNumber) {
        // With this time, no reader uses the other words.
        if let Some([at, ..]) = self.marks().and_then(|marks| marks.durable(number)) {
            at.store(NONE, Relaxed);
        }
    }

    /// Called when an append is durable. Any thread may call this, also before `on_appended`.
    #[inline]
    pub fn on_durable(&self, AppendNumber(number): AppendNumber, now: Stamp) {
        if let Some(words) = self.marks().and_then(|marks| marks.durable(number)) {
            for (word, value) in words.iter().zip(self.moment(now).to_words()).rev() {
                word.store(value, Relaxed);
            }
        }
    }

    /// Called when the entries up to `index` are committed. Calls `record` with each commit latency
    /// in nanoseconds, and the number of entries that had it. Returns the wait of the last entry,
    /// unless that is shorter than [`MIN_QUORUM_WAIT_NS`].
    #[inline]
    pub fn on_committed(
        &self,
        index: u64,
        now: Stamp,
        record: impl Fn(u64, u64),
    ) -> Option<QuorumWait> {
        let end = self.appended_end.load(Relaxed).min(index.saturating_add(1));
        let mut first = self.committed_end.load(Relaxed);
        if first >= end {
            return None;
        }
        // If the rings grow in the loop, these still have all appends.
        let marks = self.marks()?;
        let committed = self.moment(now);
        let mut last = None;
        while first < end {
            // Entries without a mark belong to the mark before them.
            let number = self.next_to_commit.load(Relaxed);
            let next = marks.appends.get(number).map(Batch::from_words);
            let next_first = next.as_ref().map_or(end, |batch| batch.indexes.start);
            let (batch, part_end) = match next.filter(|_| next_first <= first) {
                Some(batch) => {
                    let began_at = batch.proposed.at.min(batch.appended.at);
                    let latency_ns = now.ns_since(Stamp::from_bits(began_at));
                    self.last_latency_ns.store(latency_ns, Relaxed);
                    let part_end = batch.indexes.end.min(end);
                    if part_end == batch.indexes.end {
                        self.next_to_commit.store(number + 1, Relaxed);
                    }
                    (batch, part_end.max(first))
                }
                None => {
                    let Some(words) = marks.appends.get(number.wrapping_sub(1)) else { break };
                    let batch = Batch::from_words(words);
                    let proposed = Moment { at: NONE, ..batch.proposed };
                    (Batch { proposed, ..batch }, next_first.min(end))
                }
            };
            record(self.last_latency_ns.load(Relaxed), part_end - first);
            let part = Batch { indexes: first..part_end, ..batch };
            let applied = self.next_to_apply.load(Relaxed);
            match self.marks_with_room(|marks| marks.commits.next_number().saturating_sub(applied))
            {
                Some(marks) => marks.commits.push(part.to_commit(committed)),
                None => self.recorder.dropped_timings.inc(),
            }
            (first, last) = (part_end, Some(part));
        }
        self.committed_end.store(end, Relaxed);

        let is_late =
            |last: &Batch| now.ns_since(Stamp::from_bits(last.appended.at)) >= MIN_QUORUM_WAIT_NS;
        let last = last.filter(is_late)?;
        let write = marks.write(&last, last.appended, committed, committed, committed);
        let durable_at = if write.durable.at == NONE { 0 } else { write.durable.at };
        let since = Stamp::from_bits(durable_at.max(last.appended.at));
        let duration_ns = to_ns(write.stages_without_pauses()[WriteStage::Replication as usize]);
        (duration_ns >= MIN_QUORUM_WAIT_NS).then_some(QuorumWait { since, duration_ns })
    }

    /// Called when the entries up to `index` are applied. If `ends_writes` is set, each applied
    /// batch is recorded as one write, for adapters that cannot tell when a client's write ends.
    #[inline]
    pub fn on_applied(&self, index: u64, now: Stamp, ends_writes: bool) {
        if !self.has_pending_entries() {
            return;
        }
        let (Some(marks), Some(applies)) = (self.marks(), self.applied.get()) else { return };
        let (end, applied) = (index.saturating_add(1), self.moment(now));
        self.applied_end.store(end, Relaxed);
        applies.push([end, applied.at, applied.log, applied.machine]);
        let next = Some(self.next_to_apply.load(Relaxed)).filter(|next| *next != NONE);
        let mut next = next.unwrap_or(0).max(marks.commits.numbers().start);
        // The clients of earlier commits were given up on.
        next = next.max(self.first_commit.load(Relaxed));
        while let Some((batch, committed)) = marks.commits.get(next).map(Batch::from_commit)
            && batch.indexes.end <= end
        {
            if ends_writes && batch.proposed.at != NONE {
                let write = marks.write(&batch, batch.proposed, committed, applied, applied);
                self.recorder.record(&write, batch.indexes.end - 1);
            }
            next += 1;
        }
        self.next_to_apply.store(next, Relaxed);
    }

    /// Records a client's write that has just ended. `index` is its log index if it succeeded.
    #[inline]
    pub fn on_write_ended(&self, proposed: Moment, index: Option<u64>, now: Stamp) {
        if index.is_none()
            && !WriteRecorder::lists_failure(now.to_bits().saturating_sub(proposed.at))
        {
            return;
        }
        let ended = self.moment(now);
        let write = self.find_write(proposed, index, ended).unwrap_or(Write {
            proposed,
            appended: ended,
            durable: proposed,
            committed: ended,
            applied: ended,
            ended,
        });
        match index {
            Some(index) => self.recorder.record(&write, index),
            // The write has waited for a flush that is still in progress.
            None if write.durable.at == NONE => {
                self.recorder.list_failure(&Write { durable: ended, ..write });
            }
            None => self.recorder.list_failure(&write),
        }
    }

    /// Returns `None` if the write was not appended. A write without an index is taken to be in the
    /// first append that began after its proposal.
    fn find_write(&self, proposed: Moment, index: Option<u64>, ended: Moment) -> Option<Write> {
        let marks = self.marks()?;
        let first_append = self.first_append.load(Relaxed);
        let append = |number| marks.appends.get(number).map(Batch::from_words);
        let index = index.or_else(|| {
            let is_earlier = |words| Batch::from_words(words).appended.at < proposed.at;
            Some(append(marks.appends.partition_point(first_append, is_earlier))?.indexes.start)
        })?;
        if index >= self.committed_end.load(Relaxed) {
            let after = marks.appends.partition_point(first_append, |[first, ..]| first <= index);
            let batch = append(after.checked_sub(1)?)?;
            return Some(marks.write(&batch, proposed, ended, ended, ended));
        }
        let first_commit = self.first_commit.load(Relaxed);
        let after = marks.commits.partition_point(first_commit, |[first, ..]| first <= index);
        let commit = marks.commits.get(after.wrapping_sub(1)).map(Batch::from_commit);
        let Some((batch, committed)) = commit.filter(|(batch, _)| batch.indexes.start <= index)
        else {
            // So many batches have followed the apply that the client must have been late.
            self.recorder.dropped_timings.inc();
            let [appended, committed, applied] = [proposed; 3];
            return Some(Write {
                proposed,
                appended,
                durable: proposed,
                committed,
                applied,
                ended,
            });
        };
        // A state machine can respond to a client before it has applied the whole batch.
        let applied = self.find_apply(index, committed).unwrap_or(ended);
        Some(marks.write(&batch, proposed, committed, applied, ended))
    }

    fn find_apply(&self, index: u64, committed: Moment) -> Option<Moment> {
        let applies = self.applied.get()?;
        let (count, [_, at, log, machine]) =
            applies.newest().take_while(|[end, ..]| index < *end).enumerate().last()?;
        let applied = Moment { at, log, machine, ..committed };
        if count + 2 < APPLY_SLOTS {
            return Some(applied);
        }
        // The apply may be older than all that are remembered. It took at most the state machine's time.
        self.recorder.dropped_timings.inc();
        let [_, _, busy, _] = committed.until(applied);
        Some(Moment { at: committed.at + busy, machine, ..committed })
    }
}

#[cfg(test)]
mod tests;
