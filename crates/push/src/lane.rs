//! The state of one target: its schedule, spool, attempt in progress and results.
//!
//! This state is called a lane. The scheduler drives each lane and passes in the current time. A
//! lane never blocks and is independent of the others.

mod conditions;
mod responses;

use super::checked::CheckedTarget;
use super::gzip;
use super::metrics::{self, DropReason, Failure};
use super::outcome::Outcome;
use super::protocol::{Part, Payload, Protocol};
use super::sender::Sender;
use super::spool::Spool;
use super::status::TargetStatus;
use conditions::Conditions;
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Instant;
use tachometer_engine::Snapshot;
use tachometer_engine::columns::{
    Cursor, LabelSums, Outgoing, RemovedSeries, SumState, SumTracker, Tracked,
};
use tachometer_engine::naming::Labels;
use tachometer_engine::runtime::{EngineHandle, unix_now};
use tachometer_net::retry::{Backoff, retry_after};
use tachometer_support::limits::{MAX_PUSH_GONE_SERIES, MAX_PUSH_RETRY_AFTER};

/// The schedule, spool and delivery state of one target.
pub(super) struct Lane {
    sender: Sender,
    target: CheckedTarget,
    spool: Spool,
    /// `None` if the engine does not record its own metrics.
    metrics: Option<metrics::TargetMetrics>,
    backoff: Backoff,
    /// When to *prepare* the next snapshot, that is, to encode it as payloads. `None` once the
    /// pusher is stopping.
    due: Option<Instant>,
    /// A snapshot to encode once the earlier payloads are *settled*, that is, delivered or dropped.
    deferred: Option<DueSnapshot>,
    /// The final snapshot, until it has been passed to [`Protocol::finish`].
    final_snapshot: Option<DueSnapshot>,
    /// Selects and sums series as the `export_worst` setting specifies. `None` without that
    /// setting.
    sums: Option<LabelSums>,
    /// Adds the target's labels and the ended series to each snapshot before it is encoded.
    outgoing: Outgoing,
    /// The final values of series that have ended, to include in the next payloads.
    ended: RemovedSeries,
    /// The maximum number of series in `ended`. It grows to the size of the largest snapshot.
    max_ended: usize,
    /// The gauge values of the last prepared snapshot, so that a final value that was already sent
    /// is not sent again. Reset when a payload is lost.
    sent_gauges: Cursor,
    /// Ended series in payloads that await a response, with one entry per prepared snapshot.
    ended_in_flight: VecDeque<RemovedSeries>,
    /// Whether a series was withheld from the last prepared snapshot, and must be sent with the
    /// next.
    has_withheld_series: bool,
    /// The generation of the last prepared snapshot. Initially, that of the engine's latest
    /// snapshot.
    prepared_generation: u64,
    /// The number of payloads made from that snapshot.
    prepared_parts: usize,
    /// When the attempt in progress began.
    attempt_started: Option<Instant>,
    /// Whether a fallback to another format has been logged.
    logged_fallback: bool,
    conditions: Conditions,
    pub(super) status: TargetStatus,
}

/// A snapshot that is due to be pushed.
#[derive(Clone)]
pub(super) struct DueSnapshot {
    pub(super) snapshot: Arc<Snapshot>,
    /// With `export_worst`, the input for the sums: this snapshot and the series that ended before
    /// it.
    pub(super) sum_state: Option<SumState>,
}

/// The state of the engine when the pusher starts.
#[derive(Clone, Copy)]
pub(super) struct StartContext<'a> {
    pub(super) engine: &'a EngineHandle,
    /// The labels that the engine adds to every series.
    pub(super) labels: &'a Labels,
    /// The generation of the latest snapshot. Only later ones are pushed.
    pub(super) generation: u64,
    pub(super) tracker: Option<&'a Arc<SumTracker>>,
    pub(super) now: Instant,
}

impl Lane {
    pub(super) fn new(
        sender: Sender,
        target: CheckedTarget,
        spool: Spool,
        metrics: Option<metrics::TargetMetrics>,
        start: StartContext<'_>,
    ) -> Lane {
        let StartContext { engine, labels, generation: prepared_generation, tracker, now } = start;
        let outgoing = Outgoing::new(target.labels(labels));
        let (first_delay, longest_delay) = target.settings.retry;
        let backoff = Backoff::new(first_delay, longest_delay, MAX_PUSH_RETRY_AFTER);
        let due = now.checked_add(target.settings.interval);
        let status = TargetStatus { name: target.name.clone(), ..TargetStatus::default() };
        let mut lane = Lane {
            sender,
            conditions: Conditions::new(engine, &target.name),
            target,
            spool,
            metrics,
            backoff,
            due,
            deferred: None,
            final_snapshot: None,
            sums: tracker.cloned().map(LabelSums::with_tracker),
            outgoing,
            ended: RemovedSeries::default(),
            max_ended: MAX_PUSH_GONE_SERIES,
            sent_gauges: Cursor::new(Tracked::Scalars),
            ended_in_flight: VecDeque::new(),
            has_withheld_series: false,
            prepared_generation,
            prepared_parts: 0,
            attempt_started: None,
            logged_fallback: false,
            status,
        };
        for (_, reason) in lane.spool.shrink() {
            lane.count_drop(reason);
        }
        lane.update_status();
        lane
    }

    /// Returns when the lane next needs to run if no event arrives.
    pub(super) fn next_wakeup(&self) -> Option<Instant> {
        let retry = self.backoff.retry_at().filter(|_| self.spool.first().is_some());
        [retry, self.due].into_iter().flatten().min()
    }

    /// Returns `true` if an attempt can start now.
    fn is_ready(&self, now: Instant) -> bool {
        self.attempt_started.is_none()
            && self.spool.first().is_some()
            && self.backoff.retry_at().is_none_or(|at| at <= now)
    }

    /// Whether nothing is left to send.
    pub(super) fn is_done(&self) -> bool {
        self.spool.len() == 0 && self.deferred.is_none() && self.final_snapshot.is_none()
    }

    /// If a push is due, prepares the `latest` snapshot and the series that ended since the
    /// previous one.
    pub(super) fn tick(
        &mut self,
        now: Instant,
        latest: impl FnOnce() -> (DueSnapshot, RemovedSeries),
    ) {
        let Some(due) = self.due.filter(|due| *due <= now) else { return };
        // Missed ticks are skipped.
        let missed = now.saturating_duration_since(due).as_nanos()
            / self.target.settings.interval.as_nanos();
        let steps = u32::try_from(missed).unwrap_or(u32::MAX).saturating_add(1);
        self.due =
            self.target.settings.interval.checked_mul(steps).and_then(|by| due.checked_add(by));
        let (due_snapshot, ended) = latest();
        self.prepare_or_defer(due_snapshot, ended);
    }

    /// Queues the final snapshot. Cancels the backoff, but not a delay that the server requested.
    pub(super) fn finish(&mut self, final_snapshot: DueSnapshot, ended: RemovedSeries) {
        self.due = None;
        self.backoff.reset();
        self.final_snapshot = Some(final_snapshot.clone());
        self.prepare_or_defer(final_snapshot, ended);
        self.prepare_deferred();
    }

    /// Prepares the deferred snapshot and the final payloads, unless earlier payloads must be
    /// settled first.
    fn prepare_deferred(&mut self) {
        if !self.spool.has_entries_from_this_process()
            && let Some(deferred) = self.deferred.take()
        {
            self.prepare(&deferred);
        }
        if self.deferred.is_none()
            && let Some(final_snapshot) = self.final_snapshot.take()
        {
            let final_snapshot = self.select_series(&final_snapshot);
            self.enqueue_payloads(|protocol, payloads| protocol.finish(&final_snapshot, payloads));
        }
    }

    /// Returns the series to export.
    ///
    /// With the `export_worst` setting, only the worst groups of series are exported individually.
    /// That selection changes only in this call, so the target receives the first value of a
    /// group's series when the group is selected, and the last value when it is deselected.
    fn select_series(&mut self, due_snapshot: &DueSnapshot) -> Arc<Snapshot> {
        match (&mut self.sums, &due_snapshot.sum_state) {
            (Some(sums), Some(sum_state)) => sums.of_state(sum_state),
            _ => due_snapshot.snapshot.clone(),
        }
    }

    /// Collects the `ended` series, and prepares the snapshot if it has anything new. If the
    /// protocol [waits](Protocol::waits) and earlier payloads are still queued, defers the snapshot
    /// instead.
    fn prepare_or_defer(&mut self, due_snapshot: DueSnapshot, ended: RemovedSeries) {
        let snapshot = &due_snapshot.snapshot;
        self.max_ended = self.max_ended.max(snapshot.len()).max(ended.required_limit());
        self.ended.join(ended, self.max_ended);
        let left_out = std::mem::take(&mut self.ended.left_out);
        for _ in 0..left_out {
            self.count_drop(DropReason::TooManyEnded);
        }
        if snapshot.generation() <= self.prepared_generation && !self.has_withheld_series {
            return;
        }
        if self.target.protocol.waits() && self.spool.has_entries_from_this_process() {
            self.deferred = Some(due_snapshot);
        } else {
            self.prepare(&due_snapshot);
        }
    }

    fn prepare(&mut self, due_snapshot: &DueSnapshot) {
        let snapshot = &self.select_series(due_snapshot);
        self.prepared_generation = snapshot.generation();
        self.prepared_parts = 0;
        let supersedes = self.target.settings.supersedes;
        // With `supersedes`, the new payload replaces the queued ones that are not being sent, so
        // it must carry their ended series too. Otherwise, the remaining entries of
        // `ended_in_flight` belong to settled payloads and are discarded.
        let in_flight = usize::from(supersedes && self.spool.is_sending_entry_from_this_process());
        let superseded = self.ended_in_flight.split_off(in_flight.min(self.ended_in_flight.len()));
        if supersedes {
            for ended in superseded.into_iter().rev() {
                self.requeue_ended(ended);
            }
        }
        let (mut ended, is_final) =
            (std::mem::take(&mut self.ended), self.final_snapshot.is_some());
        ended.omit_sent(&self.sent_gauges);
        self.sent_gauges.advance(snapshot);
        let (snapshot, has_withheld_series) = self.outgoing.of(snapshot, &ended, is_final);
        self.has_withheld_series = has_withheld_series;
        // Remember the ended series, to resend them if the payload is lost. That applies only if
        // the protocol waits for each delivery or newer payloads replace older ones. Other
        // protocols send ended series once, with the time of this snapshot.
        if self.target.protocol.waits() || supersedes {
            self.ended_in_flight.push_back(ended);
        }
        self.enqueue_payloads(|protocol, payloads| protocol.prepare(&snapshot, payloads));
    }

    fn enqueue_payloads(&mut self, make: impl FnOnce(&mut dyn Protocol, &mut Vec<Payload>)) {
        let mut payloads = Vec::new();
        let protocol = &mut *self.target.protocol;
        let make = AssertUnwindSafe(|| make(protocol, &mut payloads));
        if catch_unwind(make).is_err() {
            self.conditions.lost("its protocol panicked");
            return self.record_failure(Failure::Panic, "its protocol panicked".to_owned());
        }
        for mut payload in payloads {
            if self.target.settings.gzip {
                gzip::compress(&mut payload);
            }
            let part = Part { generation: self.prepared_generation, index: self.prepared_parts };
            self.prepared_parts += 1;
            for (part, reason) in self.spool.push(payload, part) {
                if reason == DropReason::Full && self.target.settings.supersedes {
                    self.count_drop(DropReason::Superseded);
                } else {
                    self.discard(part, reason);
                }
            }
        }
        self.update_status();
    }

    /// Starts an attempt if one is due.
    pub(super) fn step(&mut self, now: Instant) {
        if let Some(entry) = self.spool.first().filter(|_| self.is_ready(now)) {
            self.sender.send(entry.payload.clone());
            self.attempt_started = Some(now);
            self.spool.sending = true;
            self.backoff.begin_attempt();
        }
    }

    /// Ends the attempt in progress and applies its `outcome`.
    pub(super) fn settle(&mut self, outcome: Outcome, now: Instant) {
        if let (Some(started), Some(metrics)) = (self.attempt_started.take(), &self.metrics) {
            metrics.duration.record_duration(started.elapsed());
        }
        self.spool.sending = false;
        match outcome {
            Outcome::Responded(response) => {
                if !self.handle_response(&response) {
                    let header = response.answer().header("retry-after");
                    let header = header.filter(|_| matches!(response.status, 429 | 503));
                    let delay = header.and_then(|header| retry_after(header, unix_now()));
                    self.backoff.record_failure(delay, now);
                }
            }
            Outcome::Retry(reason, delay) => {
                self.record_retry(Failure::Status, reason);
                self.backoff.record_failure(delay, now);
            }
            #[cfg(feature = "grpc")]
            Outcome::Refused(reason) => {
                self.record_refusal(reason);
                // The server responded, so there is no need to back off.
                self.backoff.reset();
                self.discard_first(DropReason::Refused);
            }
            Outcome::PartlySent(sent, failure) => {
                // Datagrams that the operating system accepted must not be sent twice.
                self.spool.trim_first(sent);
                self.backoff.reset();
                return self.settle(*failure, now);
            }
            Outcome::Failed(failure, reason) => {
                self.record_retry(failure, reason);
                self.backoff.record_failure(None, now);
            }
        }
        self.prepare_deferred();
        self.update_status();
    }

    fn discard_first(&mut self, reason: DropReason) {
        if let Some(entry) = self.spool.pop() {
            self.discard(entry.part, reason);
        }
    }

    /// Accounts for a lost payload. `part` is `None` if an earlier process prepared it.
    fn discard(&mut self, part: Option<Part>, reason: DropReason) {
        self.count_drop(reason);
        let Some(part) = part else { return };
        self.sent_gauges = Cursor::new(Tracked::Scalars);
        // Requeue all of the snapshot's ended series. Those in parts that were already delivered
        // are not counted twice.
        let lost = self.ended_in_flight.pop_front().unwrap_or_default();
        self.requeue_ended(lost);
        let protocol = &mut self.target.protocol;
        if catch_unwind(AssertUnwindSafe(|| protocol.lost(part))).is_err() {
            self.record_failure(Failure::Panic, "its protocol panicked".to_owned());
        }
    }

    /// Queues `ended` for the next payloads, ahead of the series that have ended since.
    fn requeue_ended(&mut self, ended: RemovedSeries) {
        let ended_later = std::mem::replace(&mut self.ended, ended);
        self.ended.join(ended_later, self.max_ended);
    }

    fn count_drop(&mut self, reason: DropReason) {
        self.status.dropped += 1;
        self.conditions.dropped(reason);
        if let Some(metrics) = &self.metrics {
            metrics.dropped.at(reason).inc();
        }
    }

    fn record_failure(&mut self, failure: Failure, reason: String) {
        if let Some(metrics) = &self.metrics {
            metrics.failures.at(failure).inc();
        }
        self.status.last_error = Some(reason);
    }

    fn record_retry(&mut self, failure: Failure, reason: String) {
        self.conditions.failed(&reason);
        self.record_failure(failure, reason);
    }

    /// Records that the target permanently rejected the payload.
    fn record_refusal(&mut self, reason: String) {
        self.conditions.lost(&reason);
        self.record_failure(Failure::Refused, reason);
    }

    /// Copies the spool's state to the status and the metrics.
    fn update_status(&mut self) {
        if std::mem::take(&mut self.spool.is_damaged) {
            self.count_drop(DropReason::Damaged);
        }
        self.status.spool_error = self.spool.file_error();
        let failures = std::mem::take(&mut self.spool.file_failures);
        if failures > 0 {
            if let Some(metrics) = &self.metrics {
                metrics.failures.at(Failure::Spool).add(failures);
            }
            self.status.last_error = Some("its spool file could not be written".to_owned());
        }
        let (waiting, bytes) = (self.spool.len(), self.spool.bytes());
        if let Some(metrics) = &self.metrics {
            metrics.spool_entries.set(waiting as f64);
            metrics.spool_bytes.set(bytes as f64);
        }
        (self.status.waiting, self.status.waiting_bytes) = (waiting, bytes);
    }

    /// Aborts the attempt in progress and closes the spool.
    pub(super) fn close(mut self) -> TargetStatus {
        let waiting = (self.spool.len() + usize::from(self.deferred.is_some()), self.spool.bytes());
        self.spool.sending = false;
        for entry in self.spool.close() {
            self.discard(entry.part, DropReason::Shutdown);
        }
        if self.deferred.take().is_some() {
            self.count_drop(DropReason::Shutdown);
        }
        self.update_status();
        (self.status.waiting, self.status.waiting_bytes) = waiting;
        self.status
    }
}
