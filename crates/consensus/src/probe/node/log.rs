//! A node's log, with its appends, its snapshots and its purges.

use super::state::{Append, Log};
use super::{MAX_QUEUED, Node};
use crate::probe::accounting::Blocker;
use crate::replica::operations::SNAPSHOT_INSTALL;
use crate::series::Kind;
use crate::time::{Instant, MS, STALL_NS};
use crate::timeline::{AppendNumber, LogWriter, Timeline};
use std::ops::Range;
use tachometer_catalogue::raft::{Direction, Outcome};
use tachometer_engine::Stamp;

/// How often a tick moves the times of the recent appends into the append history. Until then they
/// are in ring buffers, which cover only a second.
const KEEP_INTERVAL_NS: u64 = 500 * MS;

impl Node {
    /// Reports the entries in the log, and the last one that is `durable`. Call it at the start,
    /// and after a purge. Appends up to `durable` that are still in progress end without being
    /// timed.
    #[inline]
    pub fn set_log(&mut self, entries: Range<u64>, durable: u64) {
        self.timeline.words.log_end.set(entries.end);
        if entries.start != self.log.first_index || self.log.appended_end == 0 {
            self.move_log_start(&entries);
        }
        self.timeline.words.durable.set(durable);
        self.cut_inherited(entries.end);
        let installs = &mut self.log.installs;
        // If an entry after a snapshot is durable, then so is the snapshot.
        if !installs.is_empty() && entries.start <= durable {
            installs.clear();
        }
        while self.log.appends.front().is_some_and(|append| append.last_index <= durable) {
            self.log.appends.remove_front();
            self.publish_appends();
        }
    }

    #[cold]
    fn move_log_start(&mut self, entries: &Range<u64>) {
        let (replica, purged) = (&self.shared.replica, entries.start.saturating_sub(1));
        if self.log.appended_end == 0 {
            self.log.appended_end = entries.end.max(1);
            self.timeline.words.inherited_end.set(entries.end);
            replica.append_history.lock().start_with_entries(entries.clone(), Stamp::now());
            self.count_commits_after(entries.end.saturating_sub(1));
        } else if entries.start > self.log.first_index.max(1) {
            replica.append_history.lock().purge(purged);
            replica.series().raft.log_compactions.inc();
        }
        self.set_first_index(entries.start);
    }

    fn set_first_index(&mut self, first_index: u64) {
        self.log.first_index = first_index;
        let purged = first_index.saturating_sub(1);
        // A snapshot covers the purged entries, even if the application has not reported it.
        let registration = &self.shared.replica.registration;
        let reported = if registration.is_row() {
            self.timeline.summarize(|summary| summary.snapshot_index)
        } else {
            registration.series.raft.snapshot_index.value() as u64
        };
        self.timeline.binding.set_snapshot_index(reported.max(purged));
        self.with_state(|state| {
            state.running.iter_mut().for_each(|running| running.status.purged_index = purged);
        });
    }

    pub(super) fn keep_append_times(&mut self, now: Instant) {
        let Log { appended_end, kept, .. } = &mut self.log;
        if kept.0 != *appended_end && now.abs_diff(kept.1).ns() >= KEEP_INTERVAL_NS {
            *kept = (*appended_end, now);
            drop(self.shared.replica.append_history.lock());
        }
    }

    /// Reports that the loop begins to write the entries at `indexes` to its log, and that they
    /// have `bytes` in all, or 0 if that is unknown. They replace any entries from their first
    /// index on.
    ///
    /// If one sync writes the entries of many groups, call this on each of their nodes before the
    /// write. After the sync, call [`append_ended`](Self::append_ended) on all of them before you
    /// apply anything.
    #[inline]
    pub fn append_began(&mut self, indexes: Range<u64>, bytes: u64) {
        if let Some(now) = self.push_append(indexes, bytes) {
            self.publish_appends();
            if self.is_leader {
                self.timeline.log.start(now);
            }
            self.block(Blocker::Log, now);
        }
    }

    /// Reports that the loop begins to append the entries at `indexes` and to apply those at
    /// `committed`, without showing when it does which. End it with
    /// [`append_ended`](Self::append_ended) and [`apply_ended`](Self::apply_ended).
    ///
    /// Up to 50 ms, the time counts for both. A longer time is blamed on neither.
    pub fn append_and_apply_began(
        &mut self,
        indexes: Range<u64>,
        bytes: u64,
        committed: Range<u64>,
    ) {
        if committed.is_empty() {
            return self.append_began(indexes, bytes);
        }
        let Some(now) = self.push_append(indexes, bytes) else {
            return self.apply_began(committed);
        };
        self.count_batch(&committed);
        self.log.applying_too = committed.end - 1;
        self.timeline.turn.set(1, Some(now));
        self.block(Blocker::LogOrApply, now);
    }

    #[inline(never)]
    pub(super) fn leave_log_or_apply(&mut self) {
        let (since, now) = (self.time.blocked_since(), self.now());
        let duration_ns = (now - since).ns();
        if duration_ns < STALL_NS {
            self.timeline.log.add(now - since);
            self.push_apply(self.log.applying_too, since, now);
        } else {
            self.time.count_block_as_delay(&self.timeline.watchdog);
            self.timeline.sampling.on_trouble();
            self.log.appends.back_mut().into_iter().for_each(|it| it.is_timed = false);
            self.timeline.sampling.note(Kind::Append, duration_ns, 1);
            let series = self.timeline.series();
            let (metrics, group) = (&series.condition, tachometer_engine::group());
            group.add(&metrics.append_or_apply, 1);
            group.add(&metrics.append_or_apply_time, duration_ns);
        }
        self.timeline.turn.set(0, None);
        self.publish_appends();
        self.unblock();
    }

    /// Adds an append to the log and to the queue. Returns its start, or `None` if it is empty.
    #[inline(always)]
    fn push_append(&mut self, indexes: Range<u64>, bytes: u64) -> Option<Instant> {
        if indexes.is_empty() {
            return None;
        }
        if self.time.blocker() != Blocker::None {
            self.resume();
        }
        let (started, last_index) = (self.now(), indexes.end - 1);
        let began = self.entries.unappended_since.take().unwrap_or(started);
        self.extend_log(&indexes, bytes, began);
        let (log, timeline) = (&mut self.log, &*self.timeline);
        let mut mark = None;
        if self.is_leader {
            mark = mark_append(&mut self.entries.log, timeline, indexes, began, started);
        }
        if log.appends.len() < MAX_QUEUED {
            log.appends.push_back(Append {
                id: u64::MAX,
                last_index,
                started,
                is_timed: true,
                mark,
            });
        } else {
            timeline.recorder.dropped_timings.inc();
        }
        Some(started)
    }

    #[inline(always)]
    fn extend_log(&mut self, indexes: &Range<u64>, bytes: u64, at: Instant) {
        if indexes.start != self.log.appended_end {
            self.cut_log(indexes.start);
        }
        self.log.appended_end = indexes.end;
        self.timeline.words.log_end.set(indexes.end);
        let history = &self.shared.replica.append_history;
        history.append(indexes.start, indexes.end - indexes.start, bytes, at.stamp());
    }

    #[inline]
    fn cut_inherited(&self, end: u64) {
        let inherited_end = &self.timeline.words.inherited_end;
        inherited_end.set(inherited_end.get().min(end));
    }

    #[cold]
    fn cut_log(&mut self, end: u64) {
        self.cut_inherited(end);
        self.continue_log_at(end);
        self.count_commits_after(end.saturating_sub(1));
        self.shared.replica.append_history.lock().truncate(end);
    }

    /// Reports that the loop begins to install a snapshot, which replaces the log and is followed
    /// by the entries at `indexes`. Those may be none, but `indexes` starts after the snapshot's
    /// last index. It ends like an append, and may take much longer before it counts as stalled.
    #[cold]
    pub fn install_began(&mut self, indexes: Range<u64>, bytes: u64) {
        self.resume();
        let (now, shared) = (self.now(), self.shared.clone());
        let empty = indexes.start..indexes.start;
        shared.replica.append_history.lock().start_with_entries(empty, now.stamp());
        self.log.appended_end = indexes.start;
        self.continue_log_at(indexes.start);
        self.timeline.words.log_end.set(indexes.start);
        self.set_first_index(indexes.start);
        if !indexes.is_empty() {
            self.extend_log(&indexes, bytes, now);
        }
        let install = shared.replica.operations.tracker(SNAPSHOT_INSTALL).start().into_owned();
        if self.log.installs.len() < MAX_QUEUED {
            self.log.installs.push_back((u64::MAX, indexes.end.saturating_sub(1), install));
        }
        self.timeline.on_changed();
        self.block(Blocker::Log, now);
    }

    /// Reports that the loop goes on, while the append that it has begun continues in the
    /// background. End it with [`appends_ended`](Self::appends_ended) and this `id`, which must
    /// rise.
    #[inline]
    pub fn append_continues(&mut self, id: u64) {
        if matches!(self.time.blocker(), Blocker::Log | Blocker::LogOrApply) {
            self.resume();
        }
        if let Some(append) = self.log.appends.back_mut().filter(|it| it.id == u64::MAX) {
            append.id = id;
            append.mark.into_iter().for_each(|mark| self.timeline.on_flush_started(mark));
        }
        if let Some(install) = self.log.installs.back_mut().filter(|it| it.0 == u64::MAX) {
            install.0 = id;
        }
    }

    /// Reports that all entries so far are durable.
    #[inline(always)]
    pub fn append_ended(&mut self) {
        self.appends_ended(u64::MAX);
    }

    /// Reports that the background appends up to the one with this `id` are durable.
    #[inline(always)]
    pub fn appends_ended(&mut self, id: u64) {
        if !self.log.appends.is_empty()
            || self.time.blocker() == Blocker::Log
            || !self.log.installs.is_empty()
        {
            self.end_appends(id);
        }
    }

    #[inline(never)]
    fn end_appends(&mut self, id: u64) {
        let now = self.now();
        match self.time.blocker() {
            Blocker::Log if id == u64::MAX => self.leave_log(),
            Blocker::LogOrApply if id == u64::MAX => self.leave_log_or_apply(),
            _ => {}
        }
        let timeline = &*self.timeline;
        while let Some(&Append { id: own, last_index, started, is_timed, mark }) =
            self.log.appends.front()
            && own <= id
        {
            self.log.appends.remove_front();
            timeline.words.durable.set(last_index);
            if is_timed {
                let duration_ns = timeline.recorder.on_durable(started, now);
                timeline.sampling.record(Kind::Append, duration_ns, 1, now);
            }
            if let Some(mark) = mark {
                timeline.on_durable(mark, now);
            }
        }
        self.publish_appends();
        if !self.log.installs.is_empty() {
            self.end_installs(id);
        }
    }

    #[cold]
    fn end_installs(&mut self, id: u64) {
        let series = self.timeline.series();
        let (installs, metrics) = (&mut self.log.installs, &series.raft);
        let done = installs.iter().take_while(|(own, ..)| *own <= id).count();
        for (_, last_index, install) in installs.drain(..done) {
            self.timeline.words.durable.set(last_index);
            metrics.snapshot_transfers.at((Direction::Receive, Outcome::Ok)).inc();
            metrics.snapshot_apply_duration.record_duration(install.stop());
        }
    }

    #[inline(always)]
    fn publish_appends(&self) {
        let appends = &self.log.appends;
        self.timeline.log_writes.set(appends.len(), appends.front().map(|append| append.started));
    }
}

/// Records an append in the leader's timeline, from which the stages of writes are computed. This
/// is not inlined, so that a follower's append does not pay for the registers that it needs.
#[inline(never)]
fn mark_append(
    log: &mut LogWriter,
    timeline: &Timeline,
    indexes: Range<u64>,
    began: Instant,
    now: Instant,
) -> Option<AppendNumber> {
    log.on_appended(timeline, indexes, began, timeline.moment(now))
}
