//! Divides the duration of a write into stages, and records them.
//!
//! A write passes five moments: it is proposed, appended, committed, applied and answered. Each
//! [`Moment`] also says for how long the log and the state machine had been busy by then, and for
//! how long anything else had held up the loop. The time between two moments can therefore go to
//! whatever delayed the node, even if that was the work for another write.

use super::sampling::Sampling;
use crate::series::{Kind, STAGES, Series};
use crate::time::{Instant, STALL_NS, Span};
use arc_swap::Guard;
use std::sync::Arc;
use tachometer_catalogue::raft::{Outcome, WriteStage};
use tachometer_engine::adapter::probe::Record;
use tachometer_engine::adapter::{
    CounterOutlet, HistogramOutlet, SlowestTable, list_if_slow, nanoseconds_of,
};
use tachometer_engine::{Group, LabelEnum as _, Stages};
use tachometer_support::sync::Mutex;

/// The number of threads that can report a candidate for the slowest write at once. The write of
/// any further thread counts in `raft_dropped_timings_total`.
const MAX_OFFERS: usize = 7;

/// A point in time, with three running totals at that point: how long the log and the state machine
/// had been busy, and how long anything else had delayed the loop.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Moment {
    pub at: Instant,
    pub log: Span,
    pub machine: Span,
    pub delay: Span,
}

impl Moment {
    #[inline(always)]
    pub fn to_words(self) -> [u64; 4] {
        [self.at.0, self.log.0, self.machine.0, self.delay.0]
    }

    #[inline(always)]
    pub fn from_words([at, log, machine, delay]: [u64; 4]) -> Moment {
        Moment { at: Instant(at), log: Span(log), machine: Span(machine), delay: Span(delay) }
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

    /// Returns the time until `later`, followed by the parts of it in which the log was busy, the
    /// state machine was busy, and the loop was delayed.
    #[inline(always)]
    pub fn until(self, later: Moment) -> [Span; 4] {
        let time = later.at - self.at;
        let part = |from, to: Span| to.increase_since(from).min(time);
        let delay = part(self.delay, later.delay);
        [time, part(self.log, later.log), part(self.machine, later.machine), delay]
    }
}

/// When one write passed each of its steps. The moments may be out of order, because a write whose
/// own batch was not recorded borrows those of a neighbouring batch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Write {
    pub proposed: Moment,
    pub appended: Moment,
    /// When the entry became durable on this node. If that is unknown, this is not later than
    /// `appended`.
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

    /// Returns the time spent in each stage.
    ///
    /// The time in which the node was blocked in its log goes to the log, unless the write was
    /// committed and the state machine was busy too. Writing the entry can overlap its replication,
    /// and the overlap also goes to the log. If the entry was applied before it was durable on this
    /// node, the client did not wait for that. A loop that is held up cannot see responses, so that
    /// time goes to the state machine if that was busy, and otherwise counts as waiting.
    #[inline(always)]
    pub fn stages(&self) -> [Span; STAGES] {
        let Write { proposed, appended, durable, committed, applied, ended } = *self;
        let times = [proposed.at, appended.at, durable.at, committed.at, applied.at, ended.at];
        if times.is_sorted() && appended.delay == applied.delay {
            return self.stages_in_order();
        }
        cold_path();
        self.stages_in_any_order()
    }

    #[inline(always)]
    fn stages_in_order(&self) -> [Span; STAGES] {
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

    /// The slow path of [`Write::stages`]. It is inlined, because a call would make every write
    /// store all of its moments.
    #[inline(always)]
    fn stages_in_any_order(self) -> [Span; STAGES] {
        use WriteStage::{Apply, LogWrite, Replication, Waiting};
        let Write { proposed, ended, .. } = self;
        let appended = self.appended.within(proposed, ended);
        let applied = self.applied.within(self.committed.within(appended, ended), ended);
        let is_awaited = self.durable.at <= applied.at;
        let durable = if is_awaited { self.durable.within(appended, ended) } else { appended };
        let committed = self.committed.within(durable, ended);
        let mut stages =
            Write { proposed, appended, durable, committed, applied, ended }.stages_in_order();
        if appended.delay == applied.delay {
            return stages;
        }
        let spans = [
            (LogWrite, appended, durable),
            (Replication, durable, committed),
            (Apply, committed, applied),
        ];
        for (stage, from, to) in spans {
            let [time, log, machine, delay] = from.until(to);
            let delay = delay.min(time - log);
            let applying = if stage == Replication { delay.min(machine) } else { Span::ZERO };
            let waiting = delay.saturating_sub(machine);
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
#[derive(Debug)]
#[repr(C)]
pub(crate) struct WriteRecorder {
    outcomes: [CounterOutlet; 2],
    durations: HistogramOutlet,
    counters: [CounterOutlet; STAGES],
    list: Stages<WriteStage>,
    /// The end and the start of the last append that took [`STALL_NS`] or longer.
    last_stall: Record<2>,
    slowest: SlowestTable<STAGES>,
    /// Locked while `slowest` is taken.
    taking: Mutex<()>,
    pub dropped_timings: CounterOutlet,
}

/// The nanoseconds of a write's stages, from the time `start` on.
#[derive(Clone, Copy, Default)]
pub(crate) struct Timing {
    pub start: Instant,
    /// The total time for which the log had been busy when the write was proposed.
    log: Span,
    nanos: [u64; STAGES],
}

impl Timing {
    #[inline(always)]
    pub fn of(write: &Write) -> Timing {
        let (stages, Moment { at, log, .. }) = (write.stages(), write.proposed);
        Timing { start: at, log, nanos: std::array::from_fn(|stage| stages[stage].ns()) }
    }

    /// Returns the timing of a write about which only its `start` and its `end` are known.
    #[inline(always)]
    pub fn unknown(start: Instant, end: Instant) -> Timing {
        let mut nanos = [0; STAGES];
        nanos[WriteStage::Waiting as usize] = (end - start).ns();
        Timing { start, log: Span::ZERO, nanos }
    }

    /// Extends the timing back to a proposal at the earlier time `at`, by which the log had been
    /// busy for `log` in all. Returns `None` if the proposal is later than the timing's start.
    #[inline(always)]
    pub fn proposed(mut self, at: Instant, log: Span) -> Option<Timing> {
        let time = (at <= self.start).then(|| self.start - at)?;
        let in_log = self.log.increase_since(log).min(time);
        self.nanos[WriteStage::Waiting as usize] += (time - in_log).ns();
        if in_log > Span::ZERO {
            self.nanos[WriteStage::LogWrite as usize] += in_log.ns();
        }
        Some(Timing { start: at, log, ..self })
    }

    /// See [`Sampling::must_record`].
    #[inline(always)]
    pub fn must_record(self, sampling: &Sampling, commands: u64, now: Instant) -> bool {
        sampling.must_record(Kind::Write, self.total(), &self.nanos, commands, now)
    }

    #[inline(always)]
    pub fn total(&self) -> u64 {
        self.nanos.iter().fold(0, |sum, nanos| sum.wrapping_add(*nanos))
    }
}

impl WriteRecorder {
    /// The recorder must be [connected](WriteRecorder::connect) before its first use.
    pub fn new(series: &Series) -> WriteRecorder {
        WriteRecorder {
            outcomes: Default::default(),
            durations: HistogramOutlet::default(),
            counters: Default::default(),
            list: series.writes.clone(),
            last_stall: Default::default(),
            slowest: SlowestTable::new(1, 1 + MAX_OFFERS),
            taking: Mutex::default(),
            dropped_timings: CounterOutlet::default(),
        }
    }

    pub fn connect(&self, series: &Series, sampling: &Sampling) {
        let Series { raft, operations, condition, .. } = series;
        for outcome in [Outcome::Ok, Outcome::Error] {
            self.outcomes[outcome as usize].connect(raft.proposals.at(outcome));
        }
        let stages: [_; STAGES] =
            std::array::from_fn(|stage| operations.write_stages.handle(WriteStage::ALL[stage]));
        for (outlet, counter) in self.counters.iter().zip(&stages) {
            outlet.connect(counter);
        }
        let durations = nanoseconds_of(&operations.write_duration);
        self.durations.connect(durations);
        self.dropped_timings.connect(&condition.dropped_timings);
        sampling.connect(Kind::Write, durations, &stages);
    }

    /// Called when an append has become durable. Returns its duration in nanoseconds.
    #[inline]
    pub fn on_durable(&self, started: Instant, now: Instant) -> u64 {
        let duration_ns = (now - started).ns();
        if duration_ns >= STALL_NS {
            self.on_stall(started, now);
        }
        duration_ns
    }

    #[cold]
    fn on_stall(&self, started: Instant, now: Instant) {
        self.last_stall.try_write([now.0, started.0]);
    }

    /// Counts the `commands` of writes that have ended.
    #[inline(always)]
    pub fn count(&self, outcome: Outcome, commands: u64) {
        self.outcomes[outcome as usize].add(commands);
    }

    /// Extends `timing` back to the time at which its request `arrived`. That time counts as
    /// waiting, except where it overlaps a stall of the log. A log that is merely busy is not
    /// charged, because a queue also grows under a healthy one.
    #[inline(always)]
    pub fn since(&self, arrived: Instant, mut timing: Timing) -> Timing {
        if arrived < timing.start {
            let [to, from] = self.last_stall.read().unwrap_or_default().map(Instant);
            let stalled = to.min(timing.start) - from.max(arrived);
            timing.nanos[WriteStage::Waiting as usize] += (timing.start - arrived - stalled).ns();
            timing.nanos[WriteStage::LogWrite as usize] += stalled.ns();
            timing.start = arrived;
        }
        timing
    }

    /// Starts to record successful writes, which appear together in a metrics snapshot.
    #[inline(always)]
    pub fn record<'a>(&'a self, sampling: &'a Sampling) -> Recording<'a> {
        Recording { recorder: self, sampling, group: tachometer_engine::group(), sums: [0; STAGES] }
    }

    /// Offers a write to the lists of slow writes. The `index` of a write that failed is 0.
    #[inline(always)]
    pub fn list(&self, timing: &Timing, index: u64) {
        let total = timing.total();
        list_if_slow(&self.list, &self.durations, index, timing.start.stamp(), total, || {
            timing.nanos
        });
        self.slowest.offer(total, || std::array::from_fn(|stage| timing.nanos[stage]));
    }

    /// Returns `true` if [`WriteRecorder::publish_slowest`] has a write to count.
    pub fn has_slowest(&self) -> bool {
        !self.slowest.admits(1)
    }

    /// Counts the stages of the slowest write since the last call.
    pub fn publish_slowest(&self, series: impl Fn() -> Guard<Arc<Series>>) {
        let _taking = self.taking.lock();
        let missed = self.slowest.take(|stages| {
            let series = series();
            for (stage, nanos) in WriteStage::ALL.iter().zip(stages) {
                series.condition.slowest_write_stages.at(*stage).add(nanos);
            }
        });
        if missed > 0 {
            self.dropped_timings.add(missed);
        }
    }
}

/// Successful writes that are being recorded. Their stages are counted when this is dropped.
pub(crate) struct Recording<'a> {
    recorder: &'a WriteRecorder,
    sampling: &'a Sampling,
    group: Group,
    sums: [u64; STAGES],
}

impl Recording<'_> {
    /// Counts `commands` as successful.
    #[inline(always)]
    pub fn count(&self, commands: u64) {
        self.recorder.outcomes[Outcome::Ok as usize].add_in(&self.group, commands);
    }

    /// Records `commands` that all had the same `timing`.
    #[inline(always)]
    pub fn add(&mut self, timing: &Timing, commands: u64) {
        self.recorder.durations.record_in(&self.group, timing.total(), commands);
        // For a replica in `Groups`, count the writes as late if they are. With sampled timing,
        // `must_record` has already done that.
        if !self.sampling.is_plain(timing.total()) && !self.sampling.is_enabled() {
            self.sampling.note(Kind::Write, timing.total(), commands);
        }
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
                counter.add_in(&self.group, sum);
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
            .map(|span| span.0)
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
                [(); 6].map(|()| Moment::from_words([next(), next(), next(), next()]));
            let ended = Moment { at: proposed.at + Span(ended.at.0), ..ended };
            let write = Write { proposed, appended, durable, committed, applied, ended };
            assert_eq!(
                write.stages().into_iter().fold(Span::ZERO, |sum, stage| sum + stage),
                ended.at - proposed.at,
                "{write:?}"
            );
        }
    }
}
