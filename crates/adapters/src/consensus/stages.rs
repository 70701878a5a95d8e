//! Divides the duration of a write into stages, and records them.
//!
//! A write passes five moments: it is proposed, appended, committed, applied and answered. Each
//! [`Moment`] also says for how long the log and the state machine had been busy by then. The time
//! between two moments can therefore go to whatever held the node up, even if that was the work for
//! another write.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use tachometer_catalogue::raft::{RaftConditionMetrics, WriteStage};
use tachometer_engine::adapter::list_if_slow;
use tachometer_engine::{Counter, EnumFamily, LabelEnum as _, StageTimer, Stages, Stamp};

const STAGES: usize = WriteStage::ALL.len();

/// The bits of a word that hold a duration, of up to 18 minutes.
const NANOS: u64 = (1 << 40) - 1;

/// A write that fails sooner, such as one that a follower refuses, is not listed as slow.
const MIN_LISTED_FAILURE_NS: u64 = 1_000_000;

/// A time, and the readings of the node's [busy clocks](super::activity::BusyClock) at that time.
/// All are in ticks.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Moment {
    pub at: u64,
    pub log: u64,
    pub machine: u64,
    pub inline_apply: u64,
}

impl Moment {
    pub fn to_words(self) -> [u64; 4] {
        [self.at, self.log, self.machine, self.inline_apply]
    }

    pub fn from_words([at, log, machine, inline_apply]: [u64; 4]) -> Moment {
        Moment { at, log, machine, inline_apply }
    }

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
    pub fn until(self, later: Moment) -> [u64; 4] {
        let time = later.at.saturating_sub(self.at);
        // A reading that races with the start of a call can be slightly too low, and even negative.
        let part = |from: u64, to: u64| (to.wrapping_sub(from) as i64).clamp(0, time as i64) as u64;
        let inline_apply = part(self.inline_apply, later.inline_apply);
        [time, part(self.log, later.log), part(self.machine, later.machine), inline_apply]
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
    /// Returns the ticks spent in each stage.
    ///
    /// The time in which the node was blocked in its log goes to the log, unless the write was
    /// committed and the state machine was busy too. Writing the entry can overlap its replication,
    /// and the overlap also goes to the log. If the entry was applied before it was durable on this
    /// node, the client did not wait for that. A node that applies in its own loop cannot see
    /// responses meanwhile, so that time is not replication.
    pub fn stages(&self) -> [u64; STAGES] {
        let Write { proposed, ended, .. } = *self;
        let appended = self.appended.within(proposed, ended);
        let committed = self.committed.within(appended, ended);
        let applied = self.applied.within(committed, ended);
        let is_awaited = self.durable.at <= applied.at;
        let durable = if is_awaited { self.durable.within(appended, ended) } else { appended };
        let committed = committed.within(durable, ended);

        let [waiting, log_while_waiting, ..] = proposed.until(appended);
        let own_write = durable.at - appended.at;
        let [replicating, log_while_replicating, _, inline_apply] = durable.until(committed);
        let inline_apply = inline_apply.min(replicating - log_while_replicating);
        let [applying, blocked, machine, _] = committed.until(applied);
        let log_while_applying = blocked.min(applying - machine);
        let [responding, log_while_responding, ..] = applied.until(ended);
        [
            waiting - log_while_waiting,
            own_write
                + log_while_waiting
                + log_while_replicating
                + log_while_applying
                + log_while_responding,
            replicating - log_while_replicating - inline_apply,
            applying - log_while_applying + inline_apply,
            responding - log_while_responding,
        ]
    }

    /// Like [`Write::stages`], but a pause of this process is not the followers' fault. The part of
    /// the replication in which the process did not run counts as waiting.
    pub fn stages_without_pauses(&self) -> [u64; STAGES] {
        let mut stages = self.stages();
        let replication = stages[WriteStage::Replication as usize];
        let replication_ns = to_ns(replication);
        if super::may_include_pause(replication_ns) {
            let paused_since = |at: u64| super::paused_ns(to_ns(self.ended.at.saturating_sub(at)));
            let paused_ns = paused_since(self.appended.at.max(self.proposed.at))
                .saturating_sub(paused_since(self.committed.at));
            let share = (paused_ns as f64 / replication_ns as f64).min(1.0);
            let paused = replication.min((replication as f64 * share) as u64);
            stages[WriteStage::Replication as usize] -= paused;
            stages[WriteStage::Waiting as usize] += paused;
        }
        stages
    }
}

#[inline]
pub(super) fn to_ns(ticks: u64) -> u64 {
    Stamp::from_bits(ticks).ns_since(Stamp::from_bits(0))
}

/// Records the stages of all writes, and separately those of the slowest write between two metrics
/// snapshots. Sums over all writes can hide the cause of the few slow ones.
///
/// All accesses are relaxed, because the fields are statistics that synchronize no other data.
#[derive(Debug)]
pub(crate) struct WriteRecorder {
    stages: Stages<WriteStage>,
    /// The duration of the slowest write in the [`NANOS`] bits. The bits above count the writes that
    /// have been the slowest.
    slowest: AtomicU64,
    /// The stages of the slowest write, each with the same high bits as `slowest` had for it. So
    /// `fetch_max` leaves the same write in every word, in whichever order threads arrive.
    slowest_stages: [AtomicU64; STAGES],
    slowest_counters: EnumFamily<Counter, WriteStage>,
    pub dropped_timings: Counter,
}

impl WriteRecorder {
    pub fn new(stages: Stages<WriteStage>, metrics: &RaftConditionMetrics) -> WriteRecorder {
        WriteRecorder {
            stages,
            slowest: AtomicU64::new(0),
            slowest_stages: Default::default(),
            slowest_counters: metrics.slowest_write_stages.clone(),
            dropped_timings: metrics.dropped_timings.clone(),
        }
    }

    /// Records the successful write of the entry at `index`.
    pub fn record(&self, write: &Write, index: u64) {
        self.stages.finish(self.timer(write), index);
    }

    /// Returns `true` if a write that fails after `ticks` should be passed to `list_failure`.
    #[inline]
    pub fn lists_failure(ticks: u64) -> bool {
        to_ns(ticks) >= MIN_LISTED_FAILURE_NS
    }

    /// Offers a write that failed or was cancelled to the lists of slow writes, with the ID 0.
    pub fn list_failure(&self, write: &Write) {
        list_if_slow(&self.stages, self.timer(write), 0);
    }

    #[inline]
    fn timer(&self, write: &Write) -> StageTimer<WriteStage> {
        let stages = write.stages_without_pauses();
        let mut end = write.proposed.at;
        let mut timer = StageTimer::start_at(Stamp::from_bits(end));
        for (stage, ticks) in WriteStage::ALL.iter().zip(stages) {
            end += ticks;
            timer.end_stage_at(*stage, Stamp::from_bits(end));
        }
        let duration_ns = to_ns(end - write.proposed.at).min(NANOS);
        if duration_ns > self.slowest.load(Relaxed) & NANOS {
            self.offer_slowest(duration_ns, stages);
        }
        timer
    }

    #[cold]
    fn offer_slowest(&self, duration_ns: u64, stages: [u64; STAGES]) {
        let next_count = |word: u64| (word | NANOS).wrapping_add(1);
        let replace = |word| (duration_ns > word & NANOS).then(|| next_count(word) | duration_ns);
        if let Ok(before) = self.slowest.fetch_update(Relaxed, Relaxed, replace) {
            for (word, ticks) in self.slowest_stages.iter().zip(stages) {
                word.fetch_max(next_count(before) | to_ns(ticks).min(NANOS), Relaxed);
            }
        }
    }

    /// Counts the stages of the slowest write since the last call. The stages of a write that ends
    /// during this call can be divided between it and the next.
    pub fn publish_slowest(&self) {
        self.slowest.fetch_and(!NANOS, Relaxed);
        for (stage, word) in WriteStage::ALL.iter().zip(&self.slowest_stages) {
            self.slowest_counters.at(*stage).add(word.swap(0, Relaxed) & NANOS);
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
            let [proposed, appended, durable, committed, applied, ended] = [(); 6].map(|()| {
                Moment { at: next(), log: next(), machine: next(), inline_apply: next() }
            });
            let ended = Moment { at: ended.at + proposed.at, ..ended };
            let write = Write { proposed, appended, durable, committed, applied, ended };
            assert_eq!(write.stages().iter().sum::<u64>(), ended.at - proposed.at, "{write:?}");
        }
    }
}
