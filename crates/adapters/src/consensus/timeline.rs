//! When a leader appended, committed and applied its recent batches of entries.
//!
//! The task that calls the log writes the rings of appends and commits, and the task that calls the
//! state machine writes the ring of applies. A client's task reads them when its write ends. None
//! of them locks, waits or allocates, and none needs an engine.
//!
//! At most [`MAX_PENDING`] batches are marked while they wait for their commit, and as many while
//! they wait to be applied. The marks of the oldest, and so of the slowest, are the ones that stay.
//! A further batch takes the times of the one before it, and is counted as a dropped timing. The
//! rings are twice that large, so that a mark outlasts the apply until its clients have run.
//!
//! The rings order their own records. All other accesses are relaxed: each field has one writer,
//! and a stale value can only misplace the time of a write.

use super::activity::{BusyClock, InProgress};
use super::stages::{Moment, Write, WriteRecorder, to_ns};
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use tachometer_catalogue::raft::WriteStage;
use tachometer_engine::Stamp;
use tachometer_engine::adapter::Ring;

const MAX_PENDING: u64 = 64;
const SLOTS: usize = 2 * MAX_PENDING as usize;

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
    pub log_writes: InProgress,
    pub applies: InProgress,
    /// The index after the last entry that this node appended as the leader, or 0 if it has since
    /// appended as a follower.
    appended_end: AtomicU64,
    /// The index after the last of those entries that is committed.
    committed_end: AtomicU64,
    /// The index after the last applied entry, as of the last apply that was marked.
    applied_end: AtomicU64,
    /// Allocated when the node first leads.
    marks: OnceLock<Box<Marks>>,
    pub readies: InProgress,
    pub recorder: Arc<WriteRecorder>,
}

#[derive(Debug)]
#[repr(C)]
struct Marks {
    /// The number of the oldest append that is not fully committed.
    next_to_commit: AtomicU64,
    /// The number of the oldest commit that is not fully applied. [`NONE`] until the first apply,
    /// because the state machine may not be observed at all.
    next_to_apply: AtomicU64,
    /// The commit latency of the last entry that had a mark of its own.
    last_latency_ns: AtomicU64,
    appends: Ring<7, SLOTS>,
    /// When each append became durable, in the same slots. An earlier time is that of an older one.
    durable_at: [AtomicU64; SLOTS],
    /// The committed part of an append, followed by the moment of the commit.
    commits: Ring<10, SLOTS>,
    /// The index after the last applied entry, followed by the moment.
    applies: Ring<4, SLOTS>,
}

/// Consecutive entries that were appended together.
#[derive(Clone, Debug)]
struct Batch {
    indexes: Range<u64>,
    /// The number of the append.
    number: u64,
    /// The time is [`NONE`] if no client waits for the entries.
    proposed: Moment,
    appended: Moment,
}

impl Batch {
    #[inline]
    fn to_words(&self) -> [u64; 7] {
        let Batch { indexes, number, proposed, appended } = self;
        [indexes.start, indexes.end, *number, proposed.at, proposed.log, appended.at, appended.log]
    }

    #[inline]
    fn from_words([first, end, number, proposed_at, proposed_log, at, log]: [u64; 7]) -> Batch {
        let proposed = Moment { at: proposed_at, log: proposed_log, machine: 0 };
        Batch { indexes: first..end, number, proposed, appended: Moment { at, log, machine: 0 } }
    }

    #[inline]
    fn to_commit(&self, Moment { at, log, machine }: Moment) -> [u64; 10] {
        let [a, b, c, d, e, f, g] = self.to_words();
        [a, b, c, d, e, f, g, at, log, machine]
    }

    #[inline]
    fn from_commit([batch @ .., at, log, machine]: [u64; 10]) -> (Batch, Moment) {
        (Batch::from_words(batch), Moment { at, log, machine })
    }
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
        let (log, machine, log_writes, applies, readies, marks) = Default::default();
        let [appended_end, committed_end, applied_end] = Default::default();
        Timeline {
            log,
            machine,
            log_writes,
            applies,
            appended_end,
            committed_end,
            applied_end,
            marks,
            readies,
            recorder,
        }
    }

    /// Called when the node becomes the leader.
    pub fn prepare_to_lead(&self) {
        self.marks.get_or_init(|| {
            let (next_to_commit, last_latency_ns, appends, commits, applies) = Default::default();
            Box::new(Marks {
                next_to_commit,
                next_to_apply: AtomicU64::new(NONE),
                last_latency_ns,
                appends,
                durable_at: std::array::from_fn(|_| AtomicU64::new(0)),
                commits,
                applies,
            })
        });
    }

    #[inline]
    pub fn moment(&self, now: Stamp) -> Moment {
        Moment { at: now.to_bits(), log: self.log.read(now), machine: self.machine.read(now) }
    }

    /// Returns `true` if entries that this node appended as the leader are not applied yet.
    #[inline]
    pub fn has_pending_entries(&self) -> bool {
        self.applied_end.load(Relaxed) < self.appended_end.load(Relaxed)
    }

    /// Returns the number that the next append will have, if it will be marked.
    #[inline]
    pub fn next_append(&self) -> Option<AppendNumber> {
        let marks = self.marks.get()?;
        let number = marks.appends.next_number();
        (number < marks.next_to_commit.load(Relaxed) + MAX_PENDING).then_some(AppendNumber(number))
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
        let marks = self.marks.get()?;
        if indexes.start != self.appended_end.load(Relaxed) {
            // The earlier marks are from another term, or from before a pause in recording.
            marks.next_to_commit.store(marks.appends.next_number(), Relaxed);
            self.committed_end.store(indexes.start, Relaxed);
        }
        self.appended_end.store(indexes.end, Relaxed);
        let Some(AppendNumber(number)) = self.next_append() else {
            self.recorder.dropped_timings.inc();
            return None;
        };
        let proposed = proposed.unwrap_or(Moment { at: NONE, ..appended });
        marks.appends.push(Batch { indexes, number, proposed, appended }.to_words());
        Some(AppendNumber(number))
    }

    /// Stops timing the entries of this node's leadership, because another leader may replace them.
    #[inline]
    pub fn on_following(&self) {
        self.appended_end.store(0, Relaxed);
    }

    /// Called when an append is durable. Any thread may call this, also before `on_appended`.
    #[inline]
    pub fn on_durable(&self, AppendNumber(number): AppendNumber, now: Stamp) {
        if let Some(marks) = self.marks.get()
            && number >= marks.appends.numbers().start
        {
            marks.durable_at[number as usize % SLOTS].store(now.to_bits(), Relaxed);
        }
    }

    /// Called when the entries up to `index` are committed. Calls `record` with each commit latency
    /// in nanoseconds, and the number of entries that had it. Returns the wait of the last entry.
    #[inline]
    pub fn on_committed(
        &self,
        index: u64,
        now: Stamp,
        record: impl Fn(u64, u64),
    ) -> Option<QuorumWait> {
        let end = self.appended_end.load(Relaxed).min(index.saturating_add(1));
        let mut first = self.committed_end.load(Relaxed);
        let marks = self.marks.get().filter(|_| first < end)?;
        let committed = self.moment(now);
        let mut last = None;
        while first < end {
            // Entries without a mark belong to the mark before them.
            let number = marks.next_to_commit.load(Relaxed);
            let next = marks.appends.get(number).map(Batch::from_words);
            let next_first = next.as_ref().map_or(end, |batch| batch.indexes.start);
            let (batch, part_end) = match next.filter(|_| next_first <= first) {
                Some(batch) => {
                    let began_at = batch.proposed.at.min(batch.appended.at);
                    let latency_ns = now.ns_since(Stamp::from_bits(began_at));
                    marks.last_latency_ns.store(latency_ns, Relaxed);
                    let part_end = batch.indexes.end.min(end);
                    if part_end == batch.indexes.end {
                        marks.next_to_commit.store(number + 1, Relaxed);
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
            record(marks.last_latency_ns.load(Relaxed), part_end - first);
            let part = Batch { indexes: first..part_end, ..batch };
            let limit = marks.next_to_apply.load(Relaxed).saturating_add(MAX_PENDING);
            if marks.commits.next_number() < limit {
                marks.commits.push(part.to_commit(committed));
            } else {
                self.recorder.dropped_timings.inc();
            }
            (first, last) = (part_end, Some(part));
        }
        self.committed_end.store(end, Relaxed);

        let last = last?;
        let write = marks.write(&last, last.appended, committed, committed, committed);
        let since = Stamp::from_bits(write.durable_at.max(last.appended.at));
        let duration_ns = to_ns(write.stages_without_pauses()[WriteStage::Replication as usize]);
        Some(QuorumWait { since, duration_ns })
    }

    /// Called when the entries up to `index` are applied. If `ends_writes` is set, each applied
    /// batch is recorded as one write, for adapters that cannot tell when a client's write ends.
    #[inline]
    pub fn on_applied(&self, index: u64, now: Stamp, ends_writes: bool) {
        let Some(marks) = self.marks.get().filter(|_| self.has_pending_entries()) else { return };
        let (end, applied) = (index.saturating_add(1), self.moment(now));
        self.applied_end.store(end, Relaxed);
        marks.applies.push([end, applied.at, applied.log, applied.machine]);
        let next = Some(marks.next_to_apply.load(Relaxed)).filter(|next| *next != NONE);
        let mut next = next.unwrap_or(0).max(marks.commits.numbers().start);
        while let Some((batch, committed)) = marks.commits.get(next).map(Batch::from_commit)
            && batch.indexes.end <= end
        {
            if ends_writes && batch.proposed.at != NONE {
                let write = marks.write(&batch, batch.proposed, committed, applied, applied);
                self.recorder.record(&write, batch.indexes.end - 1);
            }
            next += 1;
        }
        marks.next_to_apply.store(next, Relaxed);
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
            durable_at: 0,
            committed: ended,
            applied: ended,
            ended,
        });
        match index {
            Some(index) => self.recorder.record(&write, index),
            None => self.recorder.list_failure(&write),
        }
    }

    /// Returns `None` if the write was not appended. A write without an index is taken to be in the
    /// first append that began after its proposal.
    fn find_write(&self, proposed: Moment, index: Option<u64>, ended: Moment) -> Option<Write> {
        let marks = self.marks.get()?;
        let appends = || marks.appends.newest().map(Batch::from_words);
        let index = index.or_else(|| {
            let later = appends().take_while(|batch| batch.appended.at >= proposed.at);
            Some(later.last()?.indexes.start)
        })?;
        if index >= self.committed_end.load(Relaxed) {
            let batch = appends().find(|batch| batch.indexes.start <= index)?;
            return Some(marks.write(&batch, proposed, ended, ended, ended));
        }
        let mut commits = marks.commits.newest().map(Batch::from_commit);
        let Some((batch, committed)) = commits.find(|(batch, _)| batch.indexes.start <= index)
        else {
            // So many batches have followed the apply that the client must have been late.
            self.recorder.dropped_timings.inc();
            let [appended, committed, applied] = [proposed; 3];
            return Some(Write { proposed, appended, durable_at: 0, committed, applied, ended });
        };
        // A state machine can respond to a client before it has applied the whole batch.
        let applies = marks.applies.newest().take_while(|[end, ..]| index < *end);
        let applied = applies.last().map(|[_, at, log, machine]| Moment { at, log, machine });
        Some(marks.write(&batch, proposed, committed, applied.unwrap_or(ended), ended))
    }
}

impl Marks {
    #[inline]
    fn write(
        &self,
        batch: &Batch,
        proposed: Moment,
        committed: Moment,
        applied: Moment,
        ended: Moment,
    ) -> Write {
        let durable_at = self.durable_at[batch.number as usize % SLOTS].load(Relaxed);
        // Once the slot is reused, its time is that of a later append.
        let is_current = batch.number >= self.appends.numbers().start;
        let durable_at = if is_current { durable_at } else { 0 };
        Write { proposed, appended: batch.appended, durable_at, committed, applied, ended }
    }
}

#[cfg(test)]
mod tests;
