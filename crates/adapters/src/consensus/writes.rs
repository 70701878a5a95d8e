//! Records when a leader's entries are appended, become durable, are committed and are applied.
//! These times divide the latency of each client write into stages.
//!
//! A Raft library works on batches of entries, so the times are kept per batch, and only while a
//! write may still need them.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use tachometer_catalogue::raft::WriteStage;
use tachometer_engine::{Counter, EnumFamily, StageTimer, Stages, Stamp};
use tachometer_support::sync::Mutex;

/// The maximum number of batches that are tracked for one node.
const MAX_BATCHES: usize = 4_096;

/// The capacity to which the list of batches shrinks when it is cleared.
const IDLE_CAPACITY: usize = 16;

/// When a write was proposed, and when each of its stages ended. A stage can occur twice, and one
/// that ends before its predecessor takes no time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WriteTimes {
    proposed_at: Stamp,
    ends: [(WriteStage, Stamp); 6],
}

/// Records the stages of all writes, and separately those of the slowest write between two metrics
/// snapshots. Sums over all writes can hide the cause of the few slow ones.
#[derive(Debug)]
pub(crate) struct WriteRecorder {
    stages: Stages<WriteStage>,
    /// The duration of `slowest`, for reading without the lock. Relaxed: it is only written under
    /// the lock, and a stale value at worst omits one write from a statistic.
    slowest_ns: AtomicU64,
    slowest: Mutex<Option<WriteTimes>>,
}

impl WriteRecorder {
    pub fn new(stages: Stages<WriteStage>) -> WriteRecorder {
        WriteRecorder { stages, slowest_ns: AtomicU64::new(0), slowest: Mutex::default() }
    }

    /// Records the write of the entry at `index`.
    #[inline]
    pub fn record(&self, times: WriteTimes, index: u64) {
        let mut timer = StageTimer::start_at(times.proposed_at);
        for (stage, end) in times.ends {
            timer.end_stage_at(stage, end);
        }
        let duration_ns = self.stages.finish(timer, index).as_nanos() as u64;
        if duration_ns > self.slowest_ns.load(Ordering::Relaxed) {
            let mut slowest = self.slowest.lock();
            if self.slowest_ns.fetch_max(duration_ns, Ordering::Relaxed) < duration_ns {
                *slowest = Some(times);
            }
        }
    }

    /// Adds the stages of the slowest write since the last call to `counters`.
    pub fn publish_slowest(&self, counters: &EnumFamily<Counter, WriteStage>) {
        let mut slowest = self.slowest.lock();
        self.slowest_ns.store(0, Ordering::Relaxed);
        let Some(WriteTimes { proposed_at: mut start, ends }) = slowest.take() else { return };
        for (stage, end) in ends {
            counters.at(stage).add(end.ns_since(start));
            start = start.max(end);
        }
    }
}

/// Consecutive entries that were appended together.
#[derive(Clone, Debug)]
pub(crate) struct Batch {
    indexes: Range<u64>,
    /// The sequence number of the append. Appends become durable in this order.
    number: u64,
    /// The number of entries whose client write has ended.
    ended_writes: u64,
    /// The time of the batch's first proposal, or the time of the append if that is unknown.
    proposed_at: Stamp,
    appended_at: Stamp,
    /// The value of [`Batches::log_ticks`] when the batch was appended.
    log_ticks: u64,
    // When the entries became durable, were committed and were applied. Each is `None` until then.
    durable_at: Option<Stamp>,
    committed_at: Option<Stamp>,
    applied_at: Option<Stamp>,
}

impl Batch {
    /// Returns the stage durations of one write in this batch. The write lasted from `proposed_at`
    /// until `now`, and `log_ticks` is the value that [`Batches::log_ticks`] had at `proposed_at`.
    ///
    /// A node may delay an append until earlier entries are written. That delay counts as the
    /// `LogWrite` stage instead of the `Waiting` stage.
    ///
    /// Writing the log can overlap replication. The overlap normally counts as `LogWrite`. If the
    /// entry was applied before it was durable on this node, the client did not wait for the log,
    /// so the overlap counts as `Replication`.
    pub fn stage_times(&self, proposed_at: Stamp, log_ticks: u64, now: Stamp) -> WriteTimes {
        // `applied_at` may be unset, because a state machine can respond to a client before it has
        // applied the whole batch.
        let applied_at = self.applied_at.unwrap_or(now);
        // The time that the log spent on earlier entries between the proposal and the append.
        let earlier_write_ticks = self.log_ticks.saturating_sub(log_ticks);
        let waiting_ended =
            Stamp::from_bits(self.appended_at.to_bits().saturating_sub(earlier_write_ticks));
        let durable_at = self.durable_at.filter(|durable_at| *durable_at <= applied_at);
        let ends = [
            (WriteStage::Waiting, waiting_ended),
            (WriteStage::LogWrite, self.appended_at),
            (WriteStage::LogWrite, durable_at.unwrap_or(self.appended_at)),
            (WriteStage::Replication, self.committed_at.unwrap_or(applied_at)),
            (WriteStage::Apply, applied_at),
            (WriteStage::Response, now),
        ];
        WriteTimes { proposed_at, ends }
    }
}

/// The batches of one node, in the order of the log.
#[derive(Debug, Default)]
pub(crate) struct Batches {
    list: VecDeque<Batch>,
    /// The sequence number of the latest durable append, and when it became durable. The log can
    /// report durability before [`Batches::append`] adds the batch, so the report is kept here.
    last_durable: Option<(u64, Stamp)>,
    /// The total time of finished log writes, in clock ticks.
    log_ticks: u64,
    /// When the latest finished log write ended, in clock ticks.
    last_write_end_ticks: u64,
}

impl Batches {
    /// Adds a batch for the append with the sequence number `number`, which began at `appended_at`.
    /// The new entries replace any tracked entries from `indexes.start` on.
    pub fn append(
        &mut self,
        number: u64,
        indexes: Range<u64>,
        proposed_at: Stamp,
        appended_at: Stamp,
    ) {
        while self.list.back().is_some_and(|last| last.indexes.start >= indexes.start) {
            self.list.pop_back();
        }
        // At the limit, drop the oldest batch if it has been applied.
        let is_full = self.list.len() >= MAX_BATCHES && self.pop_applied().is_none();
        if let Some(last) = self.list.back_mut() {
            if is_full {
                // Merge into the newest batch. The oldest batches hold the slowest writes, so their
                // times must stay exact.
                last.number = number;
                last.indexes.end = indexes.end;
                last.durable_at = None;
                last.committed_at = None;
                return;
            }
            last.indexes.end = last.indexes.end.min(indexes.start);
        }
        let durable_at =
            self.last_durable.filter(|(last, _)| *last >= number).map(|(_, time)| time);
        self.list.push_back(Batch {
            indexes,
            number,
            ended_writes: 0,
            proposed_at,
            appended_at,
            log_ticks: self.log_ticks,
            durable_at,
            committed_at: None,
            applied_at: None,
        });
        if let Some(durable_at) = durable_at {
            self.add_log_time(appended_at, durable_at);
        }
    }

    /// Returns the total time of finished log writes, in clock ticks. Time during which several
    /// writes overlap counts once.
    pub fn log_ticks(&self) -> u64 {
        self.log_ticks
    }

    /// Adds a finished log write to `log_ticks`, except for the part that overlaps earlier writes.
    fn add_log_time(&mut self, from: Stamp, to: Stamp) {
        self.log_ticks +=
            to.to_bits().saturating_sub(from.to_bits().max(self.last_write_end_ticks));
        self.last_write_end_ticks = self.last_write_end_ticks.max(to.to_bits());
    }

    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    /// Called when the appends up to `number` are durable.
    pub fn on_durable(&mut self, number: u64, now: Stamp) {
        self.last_durable = Some((number, now));
        let end = self.list.partition_point(|batch| batch.number <= number);
        let newly_durable =
            self.list.range(..end).rev().take_while(|batch| batch.durable_at.is_none());
        if let Some(from) = newly_durable.last().map(|oldest| oldest.appended_at) {
            self.add_log_time(from, now);
        }
        self.set_time(end, |batch| &mut batch.durable_at, now);
    }

    /// Called when the entries up to and including `index` are committed. Returns since when the
    /// last of these entries had waited only for followers, if it is tracked.
    pub fn on_committed(&mut self, index: u64, now: Stamp) -> Option<Stamp> {
        let mut end = self.list.partition_point(|batch| batch.indexes.end <= index + 1);
        // Split a batch that is only partly committed, so that each part has its own time.
        if self.list.len() < MAX_BATCHES
            && let Some(batch) = self.list.get_mut(end)
            && batch.indexes.start <= index
        {
            let rest = Batch { indexes: index + 1..batch.indexes.end, ..batch.clone() };
            batch.indexes.end = index + 1;
            end += 1;
            self.list.insert(end, rest);
        }
        let last = self.list.range(..end).next_back().filter(|batch| batch.committed_at.is_none());
        let waiting_since = last.map(|batch| batch.durable_at.unwrap_or(batch.appended_at));
        self.set_time(end, |batch| &mut batch.committed_at, now);
        waiting_since
    }

    /// Called when the entries up to and including `index` are applied.
    pub fn on_applied(&mut self, index: u64, now: Stamp) {
        let end = self.list.partition_point(|batch| batch.indexes.end <= index + 1);
        self.set_time(end, |batch| &mut batch.applied_at, now);
    }

    /// Sets `field` to `now` in the first `end` batches. Works backwards, and stops at the first
    /// batch in which the field is already set.
    #[inline]
    fn set_time(
        &mut self,
        end: usize,
        field: impl Fn(&mut Batch) -> &mut Option<Stamp>,
        now: Stamp,
    ) {
        for time in self.list.range_mut(..end).rev().map(field).take_while(|time| time.is_none()) {
            *time = Some(now);
        }
    }

    /// Called when the client write of the entry at `index` ends. Returns the entry's batch.
    /// Removes the batch once this has been called for each of its entries.
    pub fn end_write(&mut self, index: u64) -> Option<Batch> {
        let position = self.list.partition_point(|batch| batch.indexes.end <= index);
        let batch = self.list.get_mut(position).filter(|batch| batch.indexes.contains(&index))?;
        batch.ended_writes += 1;
        if batch.ended_writes < batch.indexes.end - batch.indexes.start {
            return Some(batch.clone());
        }
        self.list.remove(position)
    }

    /// Like [`Batches::on_applied`], for adapters that cannot tell when a client write ends.
    /// Removes each applied batch and calls `finish` with its stages and last index.
    pub fn drain_applied(&mut self, index: u64, finish: impl Fn(WriteTimes, u64)) {
        if self.list.front().is_some_and(|first| first.indexes.end <= index + 1) {
            let now = Stamp::now();
            self.on_applied(index, now);
            while let Some(batch) = self.pop_applied() {
                let stages = batch.stage_times(batch.proposed_at, batch.log_ticks, now);
                finish(stages, batch.indexes.end - 1);
            }
        }
    }

    /// Removes and returns the oldest batch if it is applied.
    fn pop_applied(&mut self) -> Option<Batch> {
        self.list.front()?.applied_at?;
        self.list.pop_front()
    }

    pub fn clear(&mut self) {
        self.list.clear();
        self.list.shrink_to(IDLE_CAPACITY);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ticks: u64) -> Stamp {
        Stamp::from_bits(ticks)
    }

    /// Returns when the batch was appended, durable, committed and applied, in ticks.
    fn times(batch: Option<Batch>) -> [Option<u64>; 4] {
        let Batch { appended_at, durable_at, committed_at, applied_at, .. } = batch.unwrap();
        [Some(appended_at), durable_at, committed_at, applied_at]
            .map(|time| time.map(Stamp::to_bits))
    }

    #[test]
    fn each_entry_has_the_times_of_its_own_commit() {
        let mut batches = Batches::default();
        batches.on_durable(1, at(2));
        batches.append(1, 10..13, at(0), at(1));
        batches.append(2, 13..14, at(0), at(3));
        batches.on_committed(10, at(4));
        batches.on_applied(10, at(5));
        batches.on_durable(2, at(6));
        batches.on_committed(13, at(7));
        batches.on_applied(12, at(8));
        assert_eq!(times(batches.end_write(13)), [Some(3), Some(6), Some(7), None]);
        assert_eq!(times(batches.end_write(12)), [1, 2, 7, 8].map(Some));
        assert_eq!(times(batches.end_write(10)), [1, 2, 4, 5].map(Some));
        assert_eq!(times(batches.end_write(11)), [1, 2, 7, 8].map(Some));
        assert!(batches.is_empty() && batches.end_write(11).is_none());
    }

    #[test]
    fn overlapping_log_writes_count_once() {
        let mut batches = Batches::default();
        batches.append(1, 1..2, at(0), at(10));
        batches.append(2, 2..3, at(0), at(15));
        batches.on_durable(1, at(20));
        batches.on_durable(2, at(30));
        batches.on_durable(3, at(45));
        batches.append(3, 3..4, at(0), at(40));
        // Writes 1 and 2 cover ticks 10 to 30, and write 3 adds ticks 40 to 45.
        assert_eq!((batches.end_write(3).unwrap().log_ticks, batches.log_ticks()), (20, 25));
    }

    #[test]
    fn replaced_entries_get_new_times() {
        let mut batches = Batches::default();
        batches.append(1, 1..4, at(0), at(1));
        batches.append(2, 4..5, at(0), at(2));
        batches.append(3, 2..3, at(0), at(3));
        assert_eq!([1, 2].map(|index| times(batches.end_write(index))[0]), [Some(1), Some(3)]);
        assert!(batches.is_empty());
    }

    #[test]
    fn at_the_limit_the_oldest_batch_is_kept_until_it_is_applied() {
        let (mut batches, last) = (Batches::default(), 2 * MAX_BATCHES as u64);
        for index in 1..=last {
            batches.append(index, index..index + 1, at(index), at(index));
        }
        batches.on_committed(last - 1, at(last));
        assert_eq!(batches.list.len(), MAX_BATCHES);
        // All appends beyond the limit were merged into the batch appended at tick `MAX_BATCHES`.
        assert_eq!(times(batches.end_write(last))[0], Some(MAX_BATCHES as u64));
        batches.on_applied(2, at(last));
        batches.append(last + 1, last + 1..last + 2, at(last), at(last));
        assert!(batches.end_write(1).is_none() && batches.end_write(2).is_some());
    }
}
