//! Counts and times the requests of clients, on whichever threads they arrive and end.

use crate::series::Kind;
use crate::series::summary::Clients;
use crate::time::{Instant, STALL_LIMIT, now};
use crate::timeline::Timeline;
use std::sync::Arc;
use std::time::Duration;
use tachometer_adapters::probes::Open;
use tachometer_catalogue::raft::Outcome;
use tachometer_engine::Stamp;
use tachometer_engine::adapter::probe::Waiting;
use tachometer_engine::adapter::refs::{Owner, Ref};

/// What the writes of one node share.
#[derive(Debug)]
pub(crate) struct WriteState {
    timeline: Arc<Timeline>,
}

impl WriteState {
    pub fn new(timeline: &Arc<Timeline>) -> WriteState {
        timeline.expect_clients();
        WriteState { timeline: timeline.clone() }
    }

    #[inline]
    fn waiting(&self) -> &Waiting {
        &self.timeline.open_writes.0
    }

    /// If writes are open, returns a number that changes when one succeeds.
    pub fn open(&self) -> Option<u32> {
        let (open, successes) = self.waiting().counts();
        (open > 0).then_some(successes)
    }

    /// Returns for how long a write has waited while none ended. A write that the application has
    /// forgotten therefore only counts until the next one ends.
    pub fn unanswered(&self) -> Duration {
        if self.waiting().since().is_none() {
            return Duration::ZERO;
        }
        // Read the clock first, so that a write cannot seem older than it became.
        let now = now();
        self.waiting().since().map_or(Duration::ZERO, |since| (now - Instant(since)).duration())
    }

    /// Leaves the writes that are open now out of [`WriteState::unanswered`].
    #[inline]
    pub fn clear_unanswered(&self) {
        self.waiting().forget_arrivals();
    }
}

/// Reports when the writes of clients arrive at a node, and how they end. Created by a probe's
/// method `writes`.
///
/// The write latency then includes any queue in front of the log, and writes that time out in that
/// queue count as errors. Any thread can use this.
#[derive(Clone, Debug)]
pub struct Writes(pub(crate) Option<Arc<Owner<WriteState>>>);

impl Writes {
    /// Reports that a write has just arrived.
    #[inline]
    pub fn start(&self) -> PendingWrite {
        let arrived = self.0.as_ref().map_or(Instant::ZERO, |state| {
            let now = now();
            state.waiting().begin(now.0);
            now
        });
        let state = self.0.as_ref().map(|state| state.take_ref());
        PendingWrite { state, arrived, commands: None }
    }

    /// Returns `true` while [sampled timing](crate::consensus::Probe::sampled_timing) estimates the
    /// durations of ordinary writes. An application that reads the clock for each command of a
    /// batch can then sample too.
    #[inline]
    #[doc(hidden)]
    pub fn is_sampling(&self) -> bool {
        self.0.as_ref().is_some_and(|state| state.timeline.sampling.is_active(Kind::Write))
    }
}

/// A write that a client waits for. It counts as an error if it is dropped before it has succeeded.
#[derive(Debug)]
#[must_use = "a write that is dropped counts as an error"]
pub struct PendingWrite {
    /// `None` if the probe is off, or the write has ended.
    state: Option<Ref<WriteState>>,
    arrived: Instant,
    commands: Option<u64>,
}

impl PendingWrite {
    /// Adds time that the client had already waited when the write was started.
    #[inline]
    pub fn waited(mut self, duration: Duration) -> PendingWrite {
        self.arrived = self.arrived.before(duration);
        self
    }

    /// Sets the number of commands in the write, each of which counts as one write. The default
    /// is 1.
    #[inline]
    pub fn commands(mut self, commands: u64) -> PendingWrite {
        self.commands = Some(commands);
        self
    }

    /// Reports that the client has the result of the log entry at `index`.
    #[inline]
    pub fn succeeded(self, index: u64) {
        let arrival = (self.arrived.stamp(), self.commands.unwrap_or(1));
        self.succeeded_each(index, [arrival]);
    }

    /// Like [`succeeded`](Self::succeeded), for commands that arrived one by one and were then
    /// batched. Each item is the time of an arrival before this write was started, and its number
    /// of commands. If the items are only a sample, set the true number with
    /// [`commands`](Self::commands).
    pub fn succeeded_each(mut self, index: u64, arrivals: impl IntoIterator<Item = (Stamp, u64)>) {
        let Some(state) = self.state.take() else { return };
        state.waiting().end(true);
        let parts = arrivals.into_iter().map(|(at, commands)| (Instant::of(at), commands));
        state.timeline.on_write_succeeded(index, None, self.arrived, parts, self.commands);
    }
}

impl Drop for PendingWrite {
    #[inline]
    fn drop(&mut self) {
        if let Some(state) = &self.state {
            state.waiting().end(false);
            state.timeline.on_write_failed(None, self.arrived, self.commands.unwrap_or(1));
        }
    }
}

/// What an open read holds to find its node.
#[derive(Clone, Debug)]
struct Reader {
    timeline: Arc<Timeline>,
}

/// What the reads of one node share.
#[derive(Debug)]
pub(crate) struct ReadState(Open<Reader>);

impl ReadState {
    pub fn new(timeline: &Arc<Timeline>) -> ReadState {
        timeline.connect(|parts| parts.has_reads = true);
        ReadState(Open::new(Reader { timeline: timeline.clone() }))
    }

    /// See [`Open::overdue`].
    pub(crate) fn count_overdue(&self) -> Clients {
        Clients { overdue: self.0.overdue(STALL_LIMIT).count, are_waiting: self.0.had_any() }
    }
}

/// Reports the linearizable reads of a node. Created by a probe's method `reads`. Any thread can
/// use this.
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
        let arrived = if self.0.is_some() { now() } else { Instant::ZERO };
        let reader = self.0.as_ref().map(|state| state.0.start());
        if let Some(reader) = &reader {
            reader.timeline.sampling.note_arrival(Kind::Read);
        }
        PendingRead { reader, arrived, confirmed: None, outcome: Outcome::Error }
    }
}

/// A read that a client waits for. It counts as an error if it is dropped before it has succeeded.
#[derive(Debug)]
#[must_use = "a read that is dropped counts as an error"]
pub struct PendingRead {
    /// `None` if the probe is off.
    reader: Option<Ref<Reader>>,
    arrived: Instant,
    confirmed: Option<Instant>,
    outcome: Outcome,
}

impl PendingRead {
    /// Adds time that the client had already waited when the read was started.
    #[inline]
    pub fn waited(mut self, duration: Duration) -> PendingRead {
        self.arrived = self.arrived.before(duration);
        self
    }

    /// Reports that a quorum has confirmed the leader. From now on, the read waits for the state
    /// machine. Without this call, the read is not divided into stages.
    #[inline]
    pub fn confirmed(&mut self) {
        self.confirmed = self.reader.as_ref().map(|_| now());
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
        let Some(reader) = &self.reader else { return };
        let Timeline { sampling, binding, .. } = &*reader.timeline;
        let is_ok = self.outcome == Outcome::Ok;
        let now = now();
        let total_ns = (now - self.arrived).ns();
        let group = tachometer_engine::group();
        binding.read_counts[self.outcome as usize].add_in(&group, 1);
        if is_ok && sampling.skip(Kind::Read, total_ns, 1, now) {
            return;
        }
        if !is_ok {
            binding.failed_reads.record_in(&group, total_ns, 1);
            sampling.note_failure(Kind::Read, 1);
            return sampling.on_trouble();
        }
        let quorum_ns = self.confirmed.map(|at| (at - self.arrived).ns().min(total_ns));
        let stages = quorum_ns.map_or([0; 2], |quorum_ns| [quorum_ns, total_ns - quorum_ns]);
        if sampling.is_plain(total_ns)
            || sampling.must_record(Kind::Read, total_ns, &stages, 1, now)
        {
            sampling.histogram(Kind::Read).record_in(&group, total_ns, 1);
            if quorum_ns.is_some() {
                binding.read_stages[0].add_in(&group, stages[0]);
                binding.read_stages[1].add_in(&group, stages[1]);
            }
        }
    }
}
