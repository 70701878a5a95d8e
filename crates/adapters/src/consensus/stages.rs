//! Divides the duration of a write into stages, and records them.
//!
//! A write passes five moments: it is proposed, appended, committed, applied and answered. Each
//! [`Moment`] also says for how long the log and the state machine had been busy by then, and for how
//! long anything else had held up the loop. The time between two moments can therefore go to whatever
//! delayed the node, even if that was the work for another write.

use super::{STALL_NS, to_ns};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use tachometer_catalogue::raft::{RaftConditionMetrics, RaftOperationMetrics, WriteStage};
use tachometer_engine::adapter::list_if_slow;
use tachometer_engine::{
    Counter, EnumFamily, Error, Group, Histogram, LabelEnum as _, Stages, Stamp,
};

const STAGES: usize = WriteStage::ALL.len();

/// The bits of a word that hold a duration, of up to 18 minutes.
const NANOS: u64 = (1 << 40) - 1;

/// A time, and the readings of the node's other clocks at that time. All are in ticks.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Moment {
    pub at: u64,
    pub log: u64,
    pub machine: u64,
    pub held: u64,
}

impl Moment {
    #[inline(always)]
    pub fn to_words(self) -> [u64; 4] {
        [self.at, self.log, self.machine, self.held]
    }

    #[inline(always)]
    pub fn from_words([at, log, machine, held]: [u64; 4]) -> Moment {
        Moment { at, log, machine, held }
    }

    #[inline(always)]
    fn within(self, earliest: Moment, latest: Moment) -> Moment {
        if self.at <= earliest.at {
            earliest
        } else if self.at >= latest.at {
            latest
        } else {
            self
        }
    }

    /// Returns the time until `later`, and the parts of it in which each clock ran.
    #[inline(always)]
    pub fn until(self, later: Moment) -> [u64; 4] {
        let time = later.at.saturating_sub(self.at);
        // A reading that races with the start of a call can be slightly too low, and even negative.
        let part = |from: u64, to: u64| ((to.wrapping_sub(from) as i64).max(0) as u64).min(time);
        let held = part(self.held, later.held);
        [time, part(self.log, later.log), part(self.machine, later.machine), held]
    }
}

/// The moments of one write. They may be out of order, if they are those of a neighbouring batch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Write {
    pub proposed: Moment,
    pub appended: Moment,
    /// When the entry became durable on this node. Not after `appended` if that is unknown.
    pub durable: Moment,
    pub committed: Moment,
    pub applied: Moment,
    pub ended: Moment,
}

impl Write {
    /// Returns a write that passed all steps at once, at the moment `step`.
    pub fn at_once(proposed: Moment, step: Moment, ended: Moment) -> Write {
        Write { proposed, appended: step, durable: step, committed: step, applied: step, ended }
    }

    /// Returns the ticks spent in each stage.
    ///
    /// The time in which the node was blocked in its log goes to the log, unless the write was
    /// committed and the state machine was busy too. Writing the entry can overlap its replication,
    /// and the overlap also goes to the log. If the entry was applied before it was durable on this
    /// node, the client did not wait for that. A loop that is held up cannot see responses, so that
    /// time goes to the state machine if that was busy, and otherwise counts as waiting.
    #[inline(always)]
    pub fn stages(&self) -> [u64; STAGES] {
        let Write { proposed, appended, durable, committed, applied, ended } = *self;
        let times = [proposed.at, appended.at, durable.at, committed.at, applied.at, ended.at];
        if times.is_sorted() && appended.held == applied.held {
            return self.stages_in_order();
        }
        cold_path();
        self.stages_in_any_order()
    }

    #[inline(always)]
    fn stages_in_order(&self) -> [u64; STAGES] {
        let Write { proposed, appended, durable, committed, applied, ended } = *self;
        let [waiting, log_while_waiting, ..] = proposed.until(appended);
        let [writing, ..] = appended.until(durable);
        let [replicating, log_while_replicating, ..] = durable.until(committed);
        let [applying, blocked, machine, _] = committed.until(applied);
        let log_while_applying = blocked.min(applying - machine);
        let [responding, log_while_responding, ..] = applied.until(ended);
        [
            waiting - log_while_waiting,
            writing
                + log_while_waiting
                + log_while_replicating
                + log_while_applying
                + log_while_responding,
            replicating - log_while_replicating,
            applying - log_while_applying,
            responding - log_while_responding,
        ]
    }

    /// This is inline, because a call would make every write store all of its moments.
    #[inline(always)]
    fn stages_in_any_order(self) -> [u64; STAGES] {
        use WriteStage::{Apply, LogWrite, Replication, Waiting};
        let Write { proposed, ended, .. } = self;
        let appended = self.appended.within(proposed, ended);
        let applied = self.applied.within(self.committed.within(appended, ended), ended);
        let is_awaited = self.durable.at <= applied.at;
        let durable = if is_awaited { self.durable.within(appended, ended) } else { appended };
        let committed = self.committed.within(durable, ended);
        let mut stages =
            Write { proposed, appended, durable, committed, applied, ended }.stages_in_order();
        if appended.held == applied.held {
            return stages;
        }
        let spans = [
            (LogWrite, appended, durable),
            (Replication, durable, committed),
            (Apply, committed, applied),
        ];
        for (stage, from, to) in spans {
            let [time, log, machine, held] = from.until(to);
            let held = held.min(time - log);
            let applying = if stage == Replication { held.min(machine) } else { 0 };
            let waiting = held.saturating_sub(machine);
            stages[stage as usize] -= applying + waiting;
            stages[Apply as usize] += applying;
            stages[Waiting as usize] += waiting;
        }
        stages
    }
}

#[cold]
fn cold_path() {}

/// Records the stages of all writes, and separately those of the slowest write between two metrics
/// snapshots. Sums over all writes can hide the cause of the few slow ones.
///
/// All accesses are relaxed, because the fields are statistics that synchronize no other data.
#[derive(Debug)]
#[repr(C)]
pub(crate) struct WriteRecorder {
    /// The duration of the slowest write in the [`NANOS`] bits. The bits above count the writes that
    /// have been the slowest.
    slowest: AtomicU64,
    durations: Histogram,
    counters: [Counter; STAGES],
    list: Stages<WriteStage>,
    /// The start and the end of the last append that took [`STALL_NS`] or longer.
    last_stall: [AtomicU64; 2],
    /// The stages of the slowest write, each with the same high bits as `slowest` had for it. So
    /// `fetch_max` leaves the same write in every word, in whichever order threads arrive.
    slowest_stages: [AtomicU64; STAGES],
    slowest_totals: EnumFamily<Counter, WriteStage>,
    pub dropped_timings: Counter,
}

/// The nanoseconds of a write's stages, from the time `start` on.
#[derive(Clone, Copy)]
pub(crate) struct Timing {
    pub start: u64,
    /// The reading of the log's clock at the proposal.
    log: u64,
    nanos: [u64; STAGES],
}

impl Timing {
    #[inline(always)]
    pub fn of(write: &Write) -> Timing {
        let (stages, Moment { at, log, .. }) = (write.stages(), write.proposed);
        Timing { start: at, log, nanos: std::array::from_fn(|stage| to_ns(stages[stage])) }
    }

    /// Returns the timing of a write about which only its `start` and its `end` are known.
    #[inline(always)]
    pub fn unknown(start: u64, end: u64) -> Timing {
        let mut nanos = [0; STAGES];
        nanos[WriteStage::Waiting as usize] = to_ns(end.saturating_sub(start));
        Timing { start, log: 0, nanos }
    }

    /// Extends the timing back to a proposal `at` an earlier time, with that reading of the `log`'s clock.
    /// Returns `None` if the proposal is later.
    #[inline(always)]
    pub fn proposed(mut self, at: u64, log: u64) -> Option<Timing> {
        let time = self.start.checked_sub(at)?;
        let in_log = ((self.log.wrapping_sub(log) as i64).max(0) as u64).min(time);
        self.nanos[WriteStage::Waiting as usize] += to_ns(time - in_log);
        if in_log > 0 {
            self.nanos[WriteStage::LogWrite as usize] += to_ns(in_log);
        }
        Some(Timing { start: at, log, ..self })
    }

    #[inline(always)]
    pub fn total(&self) -> u64 {
        self.nanos.iter().fold(0, |sum, nanos| sum.wrapping_add(*nanos))
    }
}

impl WriteRecorder {
    pub fn new(
        operations: &RaftOperationMetrics,
        condition: &RaftConditionMetrics,
    ) -> Result<WriteRecorder, Error> {
        let RaftOperationMetrics { write_duration, write_stages, .. } = operations;
        Ok(WriteRecorder {
            slowest: AtomicU64::new(0),
            durations: write_duration.clone(),
            counters: std::array::from_fn(|stage| write_stages.handle(WriteStage::ALL[stage])),
            list: Stages::new(write_duration, write_stages)?,
            last_stall: Default::default(),
            slowest_stages: Default::default(),
            slowest_totals: condition.slowest_write_stages.clone(),
            dropped_timings: condition.dropped_timings.clone(),
        })
    }

    /// Called when an append has become durable. Returns its duration in nanoseconds.
    #[inline]
    pub fn on_durable(&self, started: u64, now: u64) -> u64 {
        let duration_ns = to_ns(now.saturating_sub(started));
        if duration_ns >= STALL_NS {
            self.last_stall[0].store(started, Relaxed);
            self.last_stall[1].store(now, Relaxed);
        }
        duration_ns
    }

    /// Extends `timing` back to the time at which its request `arrived`. A queue also grows under a
    /// healthy log that is merely busy, so only a stall of the log is charged to the log.
    #[inline(always)]
    pub fn since(&self, arrived: u64, mut timing: Timing) -> Timing {
        if arrived < timing.start {
            let [from, to] = self.last_stall.each_ref().map(|word| word.load(Relaxed));
            let stalled = to.min(timing.start).saturating_sub(from.max(arrived));
            timing.nanos[WriteStage::Waiting as usize] += to_ns(timing.start - arrived - stalled);
            timing.nanos[WriteStage::LogWrite as usize] += to_ns(stalled);
            timing.start = arrived;
        }
        timing
    }

    /// Starts to record successful writes, which appear together in a metrics snapshot.
    #[inline(always)]
    pub fn record(&self) -> Recording<'_> {
        Recording { recorder: self, group: tachometer_engine::group(), sums: [0; STAGES] }
    }

    /// Offers a write to the lists of slow writes. The `index` of a write that failed is 0.
    #[inline(always)]
    pub fn list(&self, timing: &Timing, index: u64) {
        let total = timing.total();
        list_if_slow(&self.list, index, Stamp::from_bits(timing.start), total, || timing.nanos);
        if total.min(NANOS) > self.slowest.load(Relaxed) & NANOS {
            self.offer_slowest(total.min(NANOS), std::array::from_fn(|stage| timing.nanos[stage]));
        }
    }

    #[cold]
    fn offer_slowest(&self, duration_ns: u64, stages: [u64; STAGES]) {
        let next_count = |word: u64| (word | NANOS).wrapping_add(1);
        let replace = |word| (duration_ns > word & NANOS).then(|| next_count(word) | duration_ns);
        if let Ok(before) = self.slowest.fetch_update(Relaxed, Relaxed, replace) {
            for (word, nanos) in self.slowest_stages.iter().zip(stages) {
                word.fetch_max(next_count(before) | nanos.min(NANOS), Relaxed);
            }
        }
    }

    /// Counts the stages of the slowest write since the last call. The stages of a write that ends
    /// during this call can be divided between it and the next.
    pub fn publish_slowest(&self) {
        self.slowest.fetch_and(!NANOS, Relaxed);
        for (stage, word) in WriteStage::ALL.iter().zip(&self.slowest_stages) {
            self.slowest_totals.at(*stage).add(word.swap(0, Relaxed) & NANOS);
        }
    }
}

/// Successful writes that are being recorded. Their stages are counted when this is dropped.
pub(crate) struct Recording<'a> {
    recorder: &'a WriteRecorder,
    group: Group,
    sums: [u64; STAGES],
}

impl Recording<'_> {
    /// Records `commands` that all had the same `timing`.
    #[inline(always)]
    pub fn add(&mut self, timing: &Timing, commands: u64) {
        self.group.record_n(&self.recorder.durations, timing.total(), commands);
        for (sum, nanos) in self.sums.iter_mut().zip(timing.nanos) {
            *sum = sum.wrapping_add(nanos.wrapping_mul(commands));
        }
    }
}

impl Drop for Recording<'_> {
    #[inline(always)]
    fn drop(&mut self) {
        for (counter, sum) in self.recorder.counters.iter().zip(self.sums) {
            if sum > 0 {
                self.group.add(counter, sum);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::ops::Range;

    /// Returns the stages of a write that passes its five moments at `times`, on a node whose log
    /// and state machine are each busy once.
    fn stages(times: [u64; 5], durable_at: u64, log: Range<u64>, machine: Range<u64>) -> [u64; 5] {
        let busy = |range: &Range<u64>, at: u64| at.clamp(range.start, range.end) - range.start;
        let moment = |at| Moment::from_words([at, busy(&log, at), busy(&machine, at), 0]);
        let [proposed, appended, committed, applied, ended] = times.map(moment);
        Write { proposed, appended, durable: moment(durable_at), committed, applied, ended }
            .stages()
    }

    #[test]
    fn time_in_the_log_goes_to_the_log_wherever_the_write_is() {
        let times = [100, 200, 300, 400, 500];
        assert_eq!(stages(times, 0, 50..190, 0..0), [10, 90, 100, 100, 100]);
        assert_eq!(stages(times, 0, 210..290, 0..0), [100, 80, 20, 100, 100]);
        assert_eq!(stages(times, 0, 250..450, 0..0), [100, 200, 50, 0, 50]);
        // A committed write waits for a busy state machine, whatever the log does.
        assert_eq!(stages(times, 0, 300..400, 250..390), [100, 10, 100, 90, 100]);
    }

    #[test]
    fn a_background_flush_counts_only_if_the_client_waited_for_it() {
        let times = [100, 200, 300, 400, 500];
        assert_eq!(stages(times, 260, 0..0, 0..0), [100, 60, 40, 100, 100]);
        assert_eq!(stages(times, 370, 0..0, 0..0), [100, 170, 0, 30, 100]);
        // Another call of the log counts on top of the flush, but only once where they overlap.
        assert_eq!(stages(times, 260, 250..280, 0..0), [100, 80, 20, 100, 100]);
        assert_eq!(stages(times, 340, 330..360, 0..0), [100, 160, 0, 40, 100]);
        assert_eq!(stages(times, 401, 0..0, 0..0), [100, 0, 100, 100, 100]);
    }

    #[test]
    fn the_stages_add_up_whatever_the_moments_are() {
        let mut random = test_support::random::Random::new(1);
        for _ in 0..10_000 {
            let mut next = || random.magnitude(8);
            let [proposed, appended, durable, committed, applied, ended] =
                [(); 6].map(|()| Moment { at: next(), log: next(), machine: next(), held: next() });
            let ended = Moment { at: ended.at + proposed.at, ..ended };
            let write = Write { proposed, appended, durable, committed, applied, ended };
            assert_eq!(write.stages().iter().sum::<u64>(), ended.at - proposed.at, "{write:?}");
        }
    }
}
