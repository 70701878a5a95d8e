//! Counts and times the requests of clients, on whichever threads they arrive and end.

use super::open::Open;
use super::timeline::Timeline;
use super::{before, now, to_ns};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tachometer_catalogue::raft::{Outcome, RaftConditionMetrics, RaftMetrics};
use tachometer_engine::{Counter, Histogram, LabelEnum, Stamp};

/// What the writes of one node share.
#[derive(Debug)]
pub(crate) struct WriteState {
    /// The low half counts the writes that have not ended, and the high half those that succeeded.
    /// Relaxed: it is a statistic that synchronizes no other data.
    counts: AtomicU64,
    /// The arrival of a write during whose wait no other write has ended, or 0. That write is still
    /// open, because its own end also clears this. Relaxed, like `counts`.
    unanswered_since: AtomicU64,
    timeline: Arc<Timeline>,
    outcomes: [Counter; 2],
}

impl WriteState {
    pub fn new(timeline: &Arc<Timeline>, metrics: &RaftMetrics) -> WriteState {
        timeline.expect_clients();
        let outcomes = [Outcome::Ok, Outcome::Error].map(|it| metrics.proposals.handle(it));
        let (counts, unanswered_since) = Default::default();
        WriteState { counts, unanswered_since, timeline: timeline.clone(), outcomes }
    }

    /// If writes are open, returns a number that changes when one succeeds.
    pub fn open(&self) -> Option<u32> {
        let counts = self.counts.load(Relaxed);
        (counts as u32 > 0).then_some((counts >> 32) as u32)
    }

    /// Returns for how long a write has waited while none ended. A write that the application has
    /// forgotten therefore only counts until the next one ends.
    pub fn unanswered(&self) -> Duration {
        // Read the clock first, so that a write cannot seem older than it became.
        let (now, since) = (now(), self.unanswered_since.load(Relaxed));
        Duration::from_nanos(if since == 0 { 0 } else { to_ns(now.saturating_sub(since)) })
    }

    /// Ends an open write.
    #[inline(always)]
    fn end(&self, outcome: Outcome) {
        let successes = u64::from(matches!(outcome, Outcome::Ok));
        self.counts.fetch_add((successes << 32).wrapping_sub(1), Relaxed);
        self.clear_unanswered();
    }

    /// Leaves the writes that are open now out of [`WriteState::unanswered`].
    #[inline]
    pub fn clear_unanswered(&self) {
        self.unanswered_since.store(0, Relaxed);
    }
}

/// Reports when the writes of clients arrive at a node, and how they end. Created by a probe's method
/// `writes`.
///
/// The write latency then includes any queue in front of the log, and writes that time out in that
/// queue count as errors. Any thread can use this.
#[derive(Clone, Debug)]
pub struct Writes(pub(crate) Option<Arc<WriteState>>);

impl Writes {
    /// Reports that a write has just arrived.
    #[inline]
    pub fn start(&self) -> PendingWrite {
        let arrived = self.0.as_ref().map_or(0, |state| {
            state.counts.fetch_add(1, Relaxed);
            let now = now();
            if state.unanswered_since.load(Relaxed) == 0 {
                state.unanswered_since.store(now, Relaxed);
            }
            now
        });
        PendingWrite { state: self.0.clone(), arrived, commands: None }
    }
}

/// A write that a client waits for. It counts as an error if it is dropped before it has succeeded.
#[derive(Debug)]
#[must_use = "a write that is dropped counts as an error"]
pub struct PendingWrite {
    /// `None` if the probe is off, or the write has ended.
    state: Option<Arc<WriteState>>,
    arrived: u64,
    commands: Option<u64>,
}

impl PendingWrite {
    /// Adds time that the client had already waited when the write was started.
    #[inline]
    pub fn waited(mut self, duration: Duration) -> PendingWrite {
        self.arrived = before(self.arrived, duration);
        self
    }

    /// Sets the number of commands in the write, each of which counts as one write. The default is 1.
    #[inline]
    pub fn commands(mut self, commands: u64) -> PendingWrite {
        self.commands = Some(commands);
        self
    }

    /// Reports that the client has the result of the log entry at `index`.
    #[inline]
    pub fn succeeded(self, index: u64) {
        let arrival = (Stamp::from_bits(self.arrived), self.commands.unwrap_or(1));
        self.succeeded_each(index, [arrival]);
    }

    /// Like [`succeeded`](Self::succeeded), for commands that arrived one by one and were then batched.
    /// Each item is the time of an arrival before this write was started, and its number of commands.
    /// If the items are only a sample, set the true number with [`commands`](Self::commands).
    pub fn succeeded_each(mut self, index: u64, arrivals: impl IntoIterator<Item = (Stamp, u64)>) {
        let Some(state) = self.state.take() else { return };
        state.end(Outcome::Ok);
        let recorder = &state.timeline.recorder;
        let timing = state.timeline.time_write(index, None, self.arrived, now());
        let (mut recording, mut earliest) = (recorder.record(), self.arrived);
        let mut timed: u64 = 0;
        for (arrived, commands) in arrivals {
            timed = timed.saturating_add(commands);
            earliest = earliest.min(arrived.to_bits());
            recording.add(&recorder.since(arrived.to_bits(), timing), commands);
        }
        state.outcomes[0].add(self.commands.unwrap_or(timed));
        drop(recording);
        recorder.list(&recorder.since(earliest, timing), index);
    }
}

impl Drop for PendingWrite {
    #[inline]
    fn drop(&mut self) {
        if let Some(state) = &self.state {
            state.end(Outcome::Error);
            state.outcomes[1].add(self.commands.unwrap_or(1));
            state.timeline.list_failure(None, self.arrived, now());
        }
    }
}

/// The series of one node's reads.
#[derive(Clone, Debug)]
struct ReadSeries {
    /// The count and the durations for each [`Outcome`].
    outcomes: [(Counter, Histogram); 2],
    /// The time waited for the quorum, and for the apply.
    stages: [Counter; 2],
}

/// What the reads of one node share.
#[derive(Debug)]
pub(crate) struct ReadState(Open<ReadSeries>);

impl ReadState {
    pub fn new(metrics: &RaftConditionMetrics) -> ReadState {
        let outcome = |at: usize| [<Outcome as LabelEnum>::VALUES[at]];
        let series =
            |at| (metrics.reads.member(outcome(at)), metrics.read_duration.member(outcome(at)));
        let stages = ["quorum", "apply"].map(|stage| metrics.read_stages.member([stage]));
        let series = ReadSeries { outcomes: std::array::from_fn(series), stages };
        ReadState(Open::new(series))
    }

    /// See [`Open::count_overdue`].
    pub fn count_overdue(&self) -> usize {
        self.0.count_overdue()
    }
}

/// Reports the linearizable reads of a node. Created by a probe's method `reads`. Any thread can use
/// this.
#[derive(Clone, Debug)]
pub struct Reads(pub(crate) Option<Arc<ReadState>>);

impl Reads {
    pub(crate) fn off() -> &'static Reads {
        static OFF: Reads = Reads(None);
        &OFF
    }

    /// Reports that a read has just arrived.
    #[inline]
    pub fn start(&self) -> PendingRead {
        let arrived = if self.0.is_some() { now() } else { 0 };
        let series = self.0.as_ref().map(|state| state.0.start());
        PendingRead { series, arrived, confirmed: None, outcome: Outcome::Error }
    }
}

/// A read that a client waits for. It counts as an error if it is dropped before it has succeeded.
#[derive(Debug)]
#[must_use = "a read that is dropped counts as an error"]
pub struct PendingRead {
    /// `None` if the probe is off.
    series: Option<Arc<ReadSeries>>,
    arrived: u64,
    confirmed: Option<u64>,
    outcome: Outcome,
}

impl PendingRead {
    /// Adds time that the client had already waited when the read was started.
    #[inline]
    pub fn waited(mut self, duration: Duration) -> PendingRead {
        self.arrived = before(self.arrived, duration);
        self
    }

    /// Reports that a quorum has confirmed the leader. From now on, the read waits for the state
    /// machine. Without this call, the read is not divided into stages.
    #[inline]
    pub fn confirmed(&mut self) {
        self.confirmed = self.series.as_ref().map(|_| now());
    }

    /// Reports that the read may be served.
    #[inline]
    pub fn succeeded(mut self) {
        self.outcome = Outcome::Ok;
    }
}

impl Drop for PendingRead {
    #[inline]
    fn drop(&mut self) {
        let Some(series) = &self.series else { return };
        let total_ns = to_ns(now().saturating_sub(self.arrived));
        let ((count, durations), group) =
            (&series.outcomes[self.outcome as usize], tachometer_engine::group());
        group.add(count, 1);
        group.record(durations, total_ns);
        if let (Outcome::Ok, Some(confirmed)) = (self.outcome, self.confirmed) {
            let quorum_ns = to_ns(confirmed.saturating_sub(self.arrived)).min(total_ns);
            group.add(&series.stages[0], quorum_ns);
            group.add(&series.stages[1], total_ns - quorum_ns);
        }
    }
}
