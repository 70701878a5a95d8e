//! Times the appends of a log that makes entries durable in the background.

use super::state::ProbeState;
use crate::consensus::timeline::{AppendNumber, Timeline};
use crate::consensus::{Instant, now};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tachometer_engine::adapter::probe::Loan;
use tachometer_engine::adapter::started_at;
use tachometer_engine::{Histogram, Operation, Operations};

/// The value of `Flushes::marked_append` if the append has no mark.
const UNMARKED: u64 = u64::MAX;

/// The state that a log's wrapper shares with its [`AppendTimer`]s.
///
/// All accesses are relaxed, because only the log's task makes them.
#[derive(Debug)]
#[repr(C)]
pub(crate) struct Flushes {
    /// The number of the latest append in the timeline.
    marked_append: AtomicU64,
    /// Whether the log times its own appends. It says so, or shows it by starting a timer.
    is_timed_by_log: AtomicBool,
    /// Whether the node does nothing else until an append is durable, as openraft 0.9 does.
    pub blocks_node: bool,
    timeline: Arc<Timeline>,
    in_progress: Operations,
    durations: Histogram,
}

impl Flushes {
    pub fn new(
        blocks_node: bool,
        timeline: Arc<Timeline>,
        in_progress: Operations,
        durations: Histogram,
    ) -> Flushes {
        let marked_append = AtomicU64::new(UNMARKED);
        let is_timed_by_log = AtomicBool::new(false);
        Flushes { marked_append, is_timed_by_log, blocks_node, timeline, in_progress, durations }
    }

    #[inline]
    pub fn is_timed_by_log(&self) -> bool {
        self.is_timed_by_log.load(Relaxed)
    }

    #[inline]
    pub fn set_timed_by_log(&self, is_timed: bool) {
        self.is_timed_by_log.store(is_timed, Relaxed);
    }

    /// Called before the log is given entries.
    #[inline]
    pub fn on_append(&self, number: Option<AppendNumber>) {
        self.marked_append.store(number.map_or(UNMARKED, |number| number.0), Relaxed);
    }

    pub fn oldest_age(&self) -> Duration {
        self.in_progress.oldest_age()
    }
}

/// Times appends from the request until the entries are durable. Created by
/// `Probe::append_timer`.
#[derive(Debug)]
pub struct AppendTimer {
    /// `None` if the probe is off.
    flushes: Option<Arc<Flushes>>,
}

impl AppendTimer {
    pub(crate) fn new<Id, K>(state: Option<&ProbeState<Id, K>>) -> AppendTimer {
        AppendTimer { flushes: state.map(|state| state.flushes.clone()) }
    }

    /// Marks the start of an append, which then counts as in progress. Call this in each `append` of the
    /// log. From the first call on, the log's wrapper does not time appends.
    #[inline]
    pub fn start(&mut self) -> Appending {
        let Some(flushes) = &self.flushes else { return Appending(None) };
        flushes.set_timed_by_log(true);
        let write = flushes.in_progress.start().into_owned();
        let started = Instant::of(started_at(&write));
        let number = Some(flushes.marked_append.load(Relaxed)).filter(|number| *number != UNMARKED);
        let number = number.map(AppendNumber);
        if let Some(number) = number {
            flushes.timeline.on_flush_started(number);
        }
        let loan =
            (flushes.blocks_node && number.is_some()).then(|| flushes.timeline.log.lend(started));
        Appending(Some(Flush { flushes: flushes.clone(), write, number, loan }))
    }
}

/// An append in progress. Dropping it ends the append without recording its duration.
#[derive(Debug)]
#[must_use = "an append is recorded only when this is finished"]
pub struct Appending(Option<Flush>);

#[derive(Debug)]
struct Flush {
    flushes: Arc<Flushes>,
    write: Operation<'static>,
    number: Option<AppendNumber>,
    /// Keeps the log's busy clock running while the node waits for this flush.
    loan: Option<Loan>,
}

impl Appending {
    /// Marks the entries as durable, and records the duration. Call this when the log's
    /// durability guarantee is met, such as after `fsync`.
    #[inline]
    pub fn durable(self) {
        let Some(mut flush) = self.0 else { return };
        let now = now();
        if let Some(number) = flush.number {
            flush.flushes.timeline.on_durable(number, now);
        }
        flush.release_node(|| now);
        let Flushes { timeline, durations, .. } = &*flush.flushes;
        durations.record(timeline.recorder.on_durable(Instant::of(started_at(&flush.write)), now));
    }
}

impl Flush {
    #[inline]
    fn release_node(&mut self, now: impl FnOnce() -> Instant) {
        if let Some(loan) = self.loan.take() {
            self.flushes.timeline.log.end_loan(loan, now());
        }
    }
}

impl Drop for Flush {
    #[inline]
    fn drop(&mut self) {
        self.release_node(now);
    }
}
