//! Times the appends of a log that makes entries durable in the background.

use crate::primitives::tally::Tally;
use crate::series::Kind;
use crate::time::{Instant, now};
use crate::timeline::{AppendNumber, Timeline};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Once};
use std::time::Duration;
use tachometer_engine::adapter::probe::Loan;

use tachometer_engine::diagnostics::{Level, log_message};
use tachometer_engine::{Operation, Operations};

/// The value of `Flushes::marked_append` if the stages of the latest append are not being tracked.
const UNMARKED: u64 = u64::MAX;

/// The state that a log's wrapper shares with its [`AppendTimer`]s.
///
/// All accesses are relaxed, because no word publishes another.
#[derive(Debug)]
#[repr(C)]
pub(crate) struct Flushes {
    /// The number under which the timeline tracks the latest append, or [`UNMARKED`].
    marked_append: AtomicU64,
    /// Whether the log times its own appends. This is set when the log first starts a timer.
    is_timed_by_log: AtomicBool,
    /// Whether the node does nothing else until an append is durable, as openraft 0.9 does.
    pub blocks_node: bool,
    /// The number of `Appending`s that were dropped unfinished since the last one began. Any thread
    /// adds to this.
    dropped: Tally,
    timeline: Arc<Timeline>,
    in_progress: Operations,
    warning: Once,
}

impl Flushes {
    pub fn new(blocks_node: bool, timeline: Arc<Timeline>, in_progress: Operations) -> Flushes {
        let marked_append = AtomicU64::new(UNMARKED);
        let is_timed_by_log = AtomicBool::new(false);
        Flushes {
            marked_append,
            is_timed_by_log,
            blocks_node,
            timeline,
            in_progress,
            dropped: Tally::default(),
            warning: Once::new(),
        }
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

    /// Called when a node starts. The flushes that were dropped when its predecessor stopped are
    /// not the log's mistake, and must not be reported.
    pub fn forget_dropped(&self) {
        self.dropped.take();
    }

    /// Counts the dropped flushes as missing timings, and warns once. The time until the drop is
    /// not recorded as a duration, because it would make a disk look fast that was never timed.
    #[cold]
    fn report_dropped(&self) {
        self.timeline.recorder.dropped_timings.add(self.dropped.take());
        self.timeline.sampling.on_trouble();
        self.warning.call_once(|| {
            let message = "an append to the Raft log is not timed, because its `Appending` was dropped; unless \
                           the append has failed, call `Appending::durable` when its entries are durable";
            log_message(Level::Warn, message.to_owned());
        });
    }

    pub fn oldest_age(&self) -> Duration {
        self.in_progress.oldest_age().max(self.timeline.flush.read().1)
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
    pub(crate) fn new(flushes: Option<Arc<Flushes>>) -> AppendTimer {
        AppendTimer { flushes }
    }

    /// Marks the start of an append, which then counts as in progress. Call this in each `append`
    /// of the log. From the first call on, the log's wrapper does not time appends.
    #[inline]
    pub fn start(&mut self) -> Appending {
        let Some(flushes) = &self.flushes else { return Appending(None) };
        flushes.set_timed_by_log(true);
        if flushes.dropped.peek() > 0 {
            flushes.report_dropped();
        }
        let started = now();
        let overlapping = (!flushes.timeline.flush.claim(started))
            .then(|| flushes.in_progress.start().into_owned());
        let number = Some(flushes.marked_append.load(Relaxed)).filter(|number| *number != UNMARKED);
        let number = number.map(AppendNumber);
        if let Some(number) = number {
            flushes.timeline.on_flush_started(number);
        }
        let loan =
            (flushes.blocks_node && number.is_some()).then(|| flushes.timeline.log.lend(started));
        Appending(Some(Flush {
            flushes: flushes.clone(),
            started,
            overlapping,
            number,
            loan,
            is_recorded: false,
        }))
    }
}

/// An append in progress. Dropping it, as after an I/O error, ends the append without a duration.
/// If the log goes on, that counts in `raft_dropped_timings_total`, and the first time logs a
/// warning.
#[derive(Debug)]
#[must_use = "an append is recorded only when this is finished"]
pub struct Appending(Option<Flush>);

#[derive(Debug)]
struct Flush {
    flushes: Arc<Flushes>,
    started: Instant,
    /// Tracks the flush as an operation in progress if it overlaps another. It is `None` if the
    /// flush is tracked in `Timeline::flush`, which is cheaper but holds only one.
    overlapping: Option<Operation<'static>>,
    number: Option<AppendNumber>,
    /// Keeps the log's busy clock running while the node waits for this flush.
    loan: Option<Loan>,
    is_recorded: bool,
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
        let timeline = &flush.flushes.timeline;
        let duration_ns = timeline.recorder.on_durable(flush.started, now);
        timeline.sampling.record(Kind::Append, duration_ns, 1, now);
        flush.is_recorded = true;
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
        if self.overlapping.is_none() {
            self.flushes.timeline.flush.free();
        }
        if !self.is_recorded {
            self.release_node(now);
            self.flushes.dropped.add(1);
        }
    }
}
