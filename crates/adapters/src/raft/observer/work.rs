//! Times the work that a `Ready` gives to the application, and reports it as in progress.

use crate::consensus::timeline::{AppendNumber, Timeline};
use std::collections::VecDeque;
use std::sync::Arc;
use tachometer_catalogue::raft::{Direction, Outcome, RaftMetrics};
use tachometer_engine::{Operation, Stamp};

/// The initial capacity of each queue, which is enough unless the application has a backlog.
const QUEUE_CAPACITY: usize = 8;

/// The maximum number of batches that are timed while they wait to be applied.
const MAX_UNAPPLIED_BATCHES: usize = 1_024;

/// A `RawNode` method that takes this long is taken to have waited for the storage.
const MIN_STORAGE_WAIT_NS: u64 = 1_000_000;

/// A loop that has had no event for a shorter time may well be idle while another thread applies.
const MIN_INLINE_APPLY_NS: u64 = 20_000_000;

/// The work that the application has not reported as done.
pub(super) struct Work {
    timeline: Arc<Timeline>,
    /// When the application got the `Ready` that it has not advanced yet.
    current_ready: Option<Stamp>,
    unpersisted: VecDeque<Append>,
    /// The number of each `Ready` whose snapshot is not persisted yet.
    installs: VecDeque<(u64, Operation<'static>)>,
    /// The last index of each batch of committed entries that is not applied yet, and its start.
    unapplied: VecDeque<(u64, Stamp)>,
    /// Since when the loop has had entries to apply, if it has done nothing else since.
    inline_since: Option<Stamp>,
}

/// The entries of a `Ready` that is not persisted yet.
struct Append {
    /// The value of `Ready::number`.
    ready: u64,
    last_index: u64,
    mark: Option<AppendNumber>,
    started: Stamp,
}

impl Work {
    pub fn new(timeline: Arc<Timeline>) -> Work {
        Work {
            timeline,
            current_ready: None,
            unpersisted: VecDeque::with_capacity(QUEUE_CAPACITY),
            installs: VecDeque::new(),
            inline_since: None,
            unapplied: VecDeque::with_capacity(QUEUE_CAPACITY),
        }
    }

    /// Runs a `RawNode` method that starts at `now`. Also returns when it ended, or `now` on a node
    /// that has never led.
    #[inline]
    pub fn run_call<R>(&self, now: Stamp, call: impl FnOnce() -> R) -> (R, Stamp) {
        let readies = usize::from(self.current_ready.is_some());
        self.timeline.readies.set(readies + 1, self.current_ready.or(Some(now)));
        let result = call();
        self.timeline.readies.set(readies, self.current_ready);
        let ended = if self.timeline.has_led() { Stamp::now() } else { now };
        if ended.ns_since(now) >= MIN_STORAGE_WAIT_NS {
            self.timeline.log.add(now, ended);
        }
        (result, ended)
    }

    /// Called when the loop handles a message, a tick or a proposal. If entries are still being
    /// applied, another thread does that.
    #[inline]
    pub fn on_event(&mut self) {
        self.inline_since = None;
    }

    /// Starts a `Ready` without a snapshot. `last_index` is that of its last entry.
    pub fn start_ready(
        &mut self,
        ready: u64,
        last_index: Option<u64>,
        mark: Option<AppendNumber>,
        now: Stamp,
    ) {
        self.current_ready = Some(now);
        self.timeline.readies.set(1, Some(now));
        if let Some(last_index) = last_index {
            // The node can do nothing else until the application advances the `Ready`.
            self.timeline.log.start(now);
            if let Some(mark) = mark {
                self.timeline.on_flush_started(mark);
            }
            self.unpersisted.push_back(Append { ready, last_index, mark, started: now });
            self.publish_appends();
        }
    }

    /// Starts a `Ready` with a snapshot. It does not count as a `ready` operation, because it may
    /// take much longer than other `Ready`s, and would look stalled.
    pub fn start_install(&mut self, ready: u64, install: Operation<'static>) {
        self.end_ready(Stamp::now);
        self.installs.push_back((ready, install));
    }

    pub fn end_ready(&mut self, now: impl FnOnce() -> Stamp) {
        self.current_ready = None;
        self.timeline.readies.set(0, None);
        self.timeline.log.stop(now);
    }

    /// Called when the `Ready`s up to `number` are persisted.
    pub fn on_persisted(&mut self, number: u64, now: Stamp, metrics: &RaftMetrics) {
        let done_count = self.unpersisted.partition_point(|append| append.ready <= number);
        for Append { mark, started, .. } in self.unpersisted.drain(..done_count) {
            metrics.log_append_duration.record(now.ns_since(started));
            if let Some(mark) = mark {
                self.timeline.on_durable(mark, now);
            }
        }
        self.publish_appends();
        let done_count = self.installs.partition_point(|(ready, _)| *ready <= number);
        for (_, install) in self.installs.drain(..done_count) {
            metrics.snapshot_transfers.at((Direction::Receive, Outcome::Ok)).inc();
            metrics.snapshot_apply_duration.record_duration(install.stop());
        }
    }

    pub fn start_apply(&mut self, last_index: u64, now: Stamp) {
        self.inline_since.get_or_insert(now);
        // The queue must stay bounded even if the application never reports what it has applied.
        if self.unapplied.len() < MAX_UNAPPLIED_BATCHES {
            self.unapplied.push_back((last_index, now));
            self.publish_applies(now);
        } else {
            self.timeline.recorder.dropped_timings.inc();
        }
    }

    /// Called when the entries up to `index` are applied. Without `metrics`, nothing is recorded.
    pub fn on_applied(&mut self, index: u64, now: Stamp, metrics: Option<&RaftMetrics>) {
        let done_count = self.unapplied.partition_point(|(last, _)| *last <= index);
        for (_, started) in self.unapplied.drain(..done_count) {
            if let Some(metrics) = metrics {
                metrics.apply_duration.record(now.ns_since(started));
            }
        }
        self.publish_applies(now);
        if let Some(since) = self.inline_since.take() {
            if now.ns_since(since) >= MIN_INLINE_APPLY_NS {
                self.timeline.inline_apply.add(since, now);
            }
            self.inline_since = self.unapplied.front().map(|_| now);
        }
        self.timeline.on_applied(index, now, metrics.is_some());
    }

    /// Ends the work whose completion the application reported directly to the `RawNode`, bypassing
    /// the wrapper. It would otherwise look stalled. `purged` is the last index of the snapshot.
    pub fn end_bypassed(&mut self, persisted: u64, purged: u64, applied: u64, now: Stamp) {
        self.end_ready(|| now);
        let done = self.unpersisted.iter().take_while(|append| append.last_index <= persisted);
        self.unpersisted.drain(..done.count());
        self.publish_appends();
        // If an entry after a snapshot has been persisted, then so has the snapshot.
        if purged < persisted {
            self.installs.clear();
        }
        if self.unapplied.front().is_some_and(|(last, _)| *last <= applied) {
            self.on_applied(applied, now, None);
        }
    }

    fn publish_appends(&self) {
        let oldest = self.unpersisted.front().map(|append| append.started);
        self.timeline.log_writes.set(self.unpersisted.len(), oldest);
    }

    fn publish_applies(&self, now: Stamp) {
        let oldest = self.unapplied.front().map(|(_, started)| *started);
        self.timeline.applies.set(self.unapplied.len(), oldest);
        match oldest {
            Some(_) => self.timeline.machine.start(now),
            None => self.timeline.machine.stop(|| now),
        }
    }
}
