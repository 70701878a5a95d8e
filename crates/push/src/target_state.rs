//! The state of one target on the pusher's thread: its schedule, its [`Protocol`], its [`Spool`] of
//! queued payloads and its status. Nothing here waits for the network or for another target.
//!
//! When a series is removed from the registry, its final value is added to the next snapshot that
//! is passed to [`Protocol::prepare`], so that its last updates are not lost.

mod handover;
mod responses;

use super::final_values::FinalValues;
use super::gzip;
use super::ledger::Ledger;
use super::metrics::{self, DropReason, FailureReason, Reporter, TargetMetrics};
use super::protocol::{Part, Payload, Protocol};
use super::route::Route;
use super::second_chance::SecondChance;
use super::spool::Spool;
use super::status::TargetStatus;
use super::validated::ValidatedTarget;
use crate::limits::MAX_PUSH_GONE_SERIES;
use handover::{Handover, INHERITED_GENERATION};
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Instant;
use tachometer_engine::columns::{
    Cursor, LabelSums, RemovedSeries, SnapshotPreparer, SumState, SumTracker, Tracked,
};
use tachometer_engine::naming::Labels;
use tachometer_engine::runtime::EngineHandle;
use tachometer_engine::{Registry, Snapshot};
use tachometer_net::delivery::{MAX_FLUSH_REFUSALS, Patience, Reason, Status};

const PROTOCOL_PANICKED: &str = "its protocol panicked";

/// The schedule, spool and delivery state of one target.
pub(super) struct TargetState {
    target: ValidatedTarget,
    pub(super) spool: Spool,
    /// `None` if self-monitoring metrics are turned off.
    metrics: Option<TargetMetrics>,
    reporter: Reporter,
    patience: Patience,
    second_chance: SecondChance,
    /// When to prepare the next snapshot. `None` once the pusher is stopping.
    pub(super) next_push_at: Option<Instant>,
    /// A snapshot to prepare once the earlier payloads have been delivered or dropped.
    deferred_snapshot: Option<DueSnapshot>,
    /// The final snapshot, until it has been passed to [`Protocol::finish`].
    final_snapshot: Option<DueSnapshot>,
    /// Implements the target's filter, and the engine's `export_worst` setting, which exports the
    /// worst values of a label and sums the rest.
    sums: LabelSums,
    /// Adds the target's labels and the removed series to each snapshot before it is encoded.
    preparer: SnapshotPreparer,
    /// The final values of removed series, to include in the next payloads.
    removed_series: RemovedSeries,
    /// The capacity of `removed_series`. It grows to the size of the largest snapshot.
    max_removed: usize,
    /// The gauge values of the last prepared snapshot. If a gauge is removed without having changed
    /// since then, its value is not sent again. Reset when a payload is lost.
    sent_gauges: Cursor,
    /// The removed series in queued payloads, with one entry per prepared snapshot, if the next
    /// payload takes the place of a lost one.
    queued_removals: VecDeque<RemovedSeries>,
    /// The removed series in queued and lost payloads, for any other target.
    final_values: FinalValues,
    /// Whether a live series was left out of the last prepared snapshot, because a removed series
    /// had the same labels. The next push must then happen even if there is no newer snapshot.
    pub(super) has_withheld_series: bool,
    /// The generation (sequence number) of the last prepared snapshot. It starts at
    /// [`StartContext::generation`].
    prepared_generation: u64,
    /// What the next pusher must know to continue. `None` unless the target receives deltas.
    handover: Option<Handover>,
    /// The number of connections that the target has refused since the latest flush began.
    flush_refusals: u8,
    /// The number of payloads made from the last prepared snapshot.
    prepared_payload_count: usize,
    /// The generation of the latest snapshot that was due to be pushed, even if it is deferred.
    due_generation: u64,
    /// The value of `due_generation` when a payload or a point was last dropped or rejected.
    pub(super) last_loss: Option<u64>,
    /// The last snapshot that was passed to [`Protocol::prepare`], until the spool is empty.
    last_prepared: Option<Arc<Snapshot>>,
    /// Whether a fallback to another format has been logged.
    has_logged_fallback: bool,
    /// See [`TargetStatus::rejected`].
    rejected_points: u64,
    /// See [`TargetStatus::last_rejection`].
    last_rejection: Option<String>,
}

/// A snapshot that is due to be pushed.
#[derive(Clone)]
pub(super) struct DueSnapshot {
    pub(super) snapshot: Arc<Snapshot>,
    /// The input for `TargetState::sums`: this snapshot and the series removed before it.
    pub(super) sum_state: SumState,
}

/// The state of the engine when the pusher starts.
#[derive(Clone, Copy)]
pub(super) struct StartContext<'a> {
    pub(super) engine: &'a EngineHandle,
    pub(super) registry: &'a Registry,
    /// The labels that the engine adds to every series.
    pub(super) labels: &'a Labels,
    pub(super) ledger: &'a Arc<Ledger>,
    /// Identifies the pusher in the ledger.
    pub(super) pusher: u64,
    /// The generation of the latest snapshot. Only later ones are pushed.
    pub(super) generation: u64,
    pub(super) now: Instant,
}

impl TargetState {
    pub(super) fn new(
        target: ValidatedTarget,
        spool: Spool,
        metrics: Option<TargetMetrics>,
        tracker: Arc<SumTracker>,
        start: StartContext<'_>,
    ) -> TargetState {
        let mut state = TargetState {
            reporter: metrics::reporter(start.engine, &target.name, metrics.as_ref()),
            next_push_at: start.now.checked_add(target.settings.interval),
            preparer: SnapshotPreparer::new(target.labels(start.labels)),
            handover: Handover::new(&target, start),
            flush_refusals: 0,
            target,
            spool,
            metrics,
            patience: Patience::default(),
            second_chance: SecondChance::default(),
            deferred_snapshot: None,
            final_snapshot: None,
            sums: LabelSums::with_tracker(tracker),
            removed_series: RemovedSeries::default(),
            max_removed: MAX_PUSH_GONE_SERIES,
            sent_gauges: Cursor::new(Tracked::Scalars),
            queued_removals: VecDeque::new(),
            final_values: FinalValues::default(),
            has_withheld_series: false,
            prepared_generation: start.generation,
            prepared_payload_count: 0,
            due_generation: start.generation,
            last_loss: None,
            last_prepared: None,
            has_logged_fallback: false,
            rejected_points: 0,
            last_rejection: None,
        };
        // A spool file from an earlier process may hold more than the current limits allow.
        for (_, reason) in state.spool.drop_excess() {
            state.count_drop(reason);
        }
        state
    }

    /// Prepares the current push, and schedules the next. `removed` has the series that were
    /// removed since the previous push.
    pub(super) fn start_push(&mut self, now: Instant, latest: DueSnapshot, removed: RemovedSeries) {
        let Some(due_at) = self.next_push_at else { return };
        let interval = self.target.settings.interval;
        // If this push is late by whole intervals, skip them instead of catching up.
        let missed_intervals =
            now.saturating_duration_since(due_at).as_nanos() / interval.as_nanos();
        let steps = u32::try_from(missed_intervals).unwrap_or(u32::MAX).saturating_add(1);
        self.next_push_at = interval.checked_mul(steps).and_then(|delay| due_at.checked_add(delay));
        self.prepare_or_defer(latest, removed);
    }

    /// Prepares a push that is not on the schedule.
    pub(super) fn begin_flush(&mut self, latest: DueSnapshot, removed: RemovedSeries) {
        self.flush_refusals = 0;
        self.prepare_or_defer(latest, removed);
    }

    /// Stops the regular pushes, and queues the final snapshot.
    pub(super) fn queue_final_snapshot(
        &mut self,
        final_snapshot: DueSnapshot,
        removed: RemovedSeries,
    ) {
        self.next_push_at = None;
        self.final_snapshot = Some(final_snapshot.clone());
        self.begin_flush(final_snapshot, removed);
        self.prepare_deferred();
    }

    /// Prepares the deferred snapshot if the earlier payloads have left the spool. If the pusher is
    /// stopping and no snapshot remains deferred, also queues the payloads of [`Protocol::finish`].
    fn prepare_deferred(&mut self) {
        if !self.spool.has_entries_from_this_process()
            && let Some(deferred_snapshot) = self.deferred_snapshot.take()
        {
            self.prepare(&deferred_snapshot);
        }
        if self.deferred_snapshot.is_none()
            && let Some(final_snapshot) = self.final_snapshot.take()
        {
            let final_snapshot = self.select_series(&final_snapshot);
            let final_snapshot = self.remove_buckets(final_snapshot);
            self.enqueue_payloads(|protocol, payloads| protocol.finish(&final_snapshot, payloads));
        }
        // No later push can carry the end markers that were lost during the flush, so make one
        // more.
        if !self.spool.has_entries_from_this_process()
            && let Some(snapshot) = self.last_prepared.take()
            && self.next_push_at.is_none()
            && self.target.protocol.has_lost_markers()
        {
            self.record_repetition();
            self.prepared_payload_count = 0;
            self.enqueue_payloads(|protocol, payloads| protocol.prepare(&snapshot, payloads));
        }
    }

    /// Returns the series to export.
    ///
    /// With the `export_worst` setting, only the worst groups of series are exported individually.
    /// The selection changes only in this method, so the target sees every change to it. The target
    /// receives a group's first values when the group is selected, and its last values when the
    /// group is deselected.
    fn select_series(&mut self, due_snapshot: &DueSnapshot) -> Arc<Snapshot> {
        self.sums.combine_state(&due_snapshot.sum_state)
    }

    /// Returns `snapshot` without the histogram buckets that the target's filter drops.
    fn remove_buckets(&mut self, snapshot: Arc<Snapshot>) -> Arc<Snapshot> {
        self.sums.remove_buckets(snapshot)
    }

    /// Records that an attempt of the flush in progress has failed.
    pub(super) fn count_flush_failure(&mut self, reason: Reason) {
        if matches!(self.target.route, Route::UnixDatagrams { .. }) {
            // A local socket that is missing or full gets no second attempt.
            self.flush_refusals = MAX_FLUSH_REFUSALS;
        } else if reason == Reason::Connect {
            self.flush_refusals = self.flush_refusals.saturating_add(1);
        }
    }

    /// Lets a payload that the receiver declines give way to the final one at once. With a spool file,
    /// both are kept for the next run instead.
    pub(super) fn hurry(&mut self) {
        if self.target.settings.spool_file.is_none() {
            self.patience.exhaust();
        }
    }

    /// Whether the flush in progress has stopped waiting for this target, because nothing listens.
    pub(super) fn is_left_out_of_flush(&self) -> bool {
        self.flush_refusals >= MAX_FLUSH_REFUSALS
    }

    /// Collects the `removed` series, and prepares the snapshot if it has anything new. If the
    /// protocol [waits](Protocol::waits) and earlier payloads are still queued, defers the snapshot
    /// instead.
    fn prepare_or_defer(&mut self, due_snapshot: DueSnapshot, removed: RemovedSeries) {
        if self.is_standing_by() {
            return;
        }
        let snapshot = &due_snapshot.snapshot;
        self.due_generation = snapshot.generation();
        self.max_removed = self.max_removed.max(snapshot.len()).max(removed.required_limit());
        self.removed_series.join(removed, self.max_removed);
        // Count the removed series that did not fit within `max_removed`.
        for _ in 0..std::mem::take(&mut self.removed_series.omitted_count) {
            self.count_drop(DropReason::TooManyEnded);
        }

        self.requeue_set_aside();
        if snapshot.generation() <= self.prepared_generation && !self.has_withheld_series {
            return;
        }
        if self.target.protocol.waits() && self.spool.has_entries_from_this_process() {
            self.deferred_snapshot = Some(due_snapshot);
        } else {
            self.prepare(&due_snapshot);
        }
    }

    /// Encodes a snapshot together with the removed series, and queues the payloads.
    fn prepare(&mut self, due_snapshot: &DueSnapshot) {
        let snapshot = &self.select_series(due_snapshot);
        self.settle_last_push();
        self.prepared_generation = snapshot.generation();
        self.second_chance.prepare(self.prepared_generation, self.spool.oldest_generation());
        self.prepared_payload_count = 0;

        let keeps_only_latest = self.target.settings.keeps_only_latest;
        if keeps_only_latest {
            // The new payload replaces all queued payloads except the one in flight, so it must
            // include their removed series.
            let in_flight_count = usize::from(self.spool.is_sending_entry_from_this_process());
            while self.queued_removals.len() > in_flight_count
                && let Some(removed) = self.queued_removals.pop_back()
            {
                self.requeue_removed_series(removed);
                self.sent_gauges = Cursor::new(Tracked::Scalars);
            }
        } else {
            // Any remaining entries belong to payloads that have already left the spool.
            self.queued_removals.clear();
        }

        let is_final = self.final_snapshot.is_some();
        let mut removed = std::mem::take(&mut self.removed_series);
        if self.target.protocol.waits() || keeps_only_latest {
            self.queued_removals.push_back(removed.clone());
        } else {
            self.final_values.forget_delivered(self.spool.oldest_generation());
            if is_final {
                self.final_values.make_due();
            }
            self.final_values.prepare(snapshot, &mut removed, self.max_removed);
        }
        removed.omit_sent(&self.sent_gauges);
        self.sent_gauges.advance(snapshot);
        let (snapshot, has_withheld_series) = self.preparer.prepare(snapshot, &removed, is_final);
        let snapshot = self.remove_buckets(snapshot);
        self.has_withheld_series = has_withheld_series;
        self.last_prepared = Some(snapshot.clone());
        self.record_push(&due_snapshot.snapshot, &removed);
        self.enqueue_payloads(|protocol, payloads| protocol.prepare(&snapshot, payloads));
    }

    /// Calls `encode` to get payloads from the protocol, and adds them to the spool. If `encode`
    /// panics, nothing is added.
    fn enqueue_payloads(&mut self, encode: impl FnOnce(&mut dyn Protocol, &mut Vec<Payload>)) {
        let mut payloads = Vec::new();
        let protocol = &mut *self.target.protocol;
        let encode = AssertUnwindSafe(|| encode(protocol, &mut payloads));
        if catch_unwind(encode).is_err() {
            self.record_loss();
            let is_refused = true;
            self.final_values.record_loss(self.prepared_generation, is_refused);
            self.last_loss = Some(self.due_generation);
            self.reporter.log_data_loss(PROTOCOL_PANICKED);
            return self.reporter.count_failure(FailureReason::Panic, PROTOCOL_PANICKED);
        }

        for mut payload in payloads {
            if self.target.settings.gzip {
                gzip::compress(&mut payload);
            }
            let part =
                Part { generation: self.prepared_generation, index: self.prepared_payload_count };
            self.prepared_payload_count += 1;
            for (part, reason) in self.spool.push(payload, part) {
                if reason == DropReason::Full && self.target.settings.keeps_only_latest {
                    self.count_drop(DropReason::Superseded);
                } else {
                    self.handle_lost_payload(part, reason);
                }
            }
        }
    }

    /// Counts a lost payload, requeues its removed series, and notifies the protocol. A payload
    /// that is inherited, or whose `part` is `None` because an earlier process prepared it, is only
    /// counted.
    fn handle_lost_payload(&mut self, part: Option<Part>, reason: DropReason) {
        self.count_drop(reason);
        let Some(part) = part.filter(|part| part.generation != INHERITED_GENERATION) else {
            return;
        };
        self.record_loss();
        self.final_values.record_loss(part.generation, reason != DropReason::Full);
        self.sent_gauges = Cursor::new(Tracked::Scalars);
        // Requeue all of the snapshot's removed series. Some may have been delivered in another of
        // its payloads, but encoding their final values again does not count them twice.
        let lost = self.queued_removals.pop_front().unwrap_or_default();
        // What a lost delta carried is part of the next one.
        let is_rejected = reason == DropReason::Refused && !self.target.protocol.waits();
        let is_resent = !is_rejected || self.second_chance.grant(part.generation);
        if is_resent {
            self.requeue_removed_series(lost);
        }
        if is_rejected {
            self.tell_protocol(|protocol| protocol.rejected(part, is_resent));
        } else {
            self.tell_protocol(|protocol| protocol.lost(part));
        }
    }

    /// Calls `tell`, and counts a panic in it.
    fn tell_protocol(&mut self, tell: impl FnOnce(&mut dyn Protocol)) {
        let protocol = &mut *self.target.protocol;
        if catch_unwind(AssertUnwindSafe(|| tell(protocol))).is_err() {
            self.reporter.count_failure(FailureReason::Panic, PROTOCOL_PANICKED);
        }
    }

    /// Queues `removed` for the next payloads, ahead of the series that were removed later.
    fn requeue_removed_series(&mut self, removed: RemovedSeries) {
        let removed_later = std::mem::replace(&mut self.removed_series, removed);
        self.removed_series.join(removed_later, self.max_removed);
    }

    fn count_drop(&mut self, reason: DropReason) {
        if reason != DropReason::Superseded {
            self.last_loss = Some(self.due_generation);
        }
        self.reporter.count_dropped(reason, 1);
        self.reporter.log_data_loss(match reason {
            // No data is lost when a newer payload replaces an older one. A refusal was already
            // logged with its outcome.
            DropReason::Superseded | DropReason::Refused => return,
            DropReason::Full => "its spool is full; restore the target or raise the spool's limits",
            DropReason::TooLarge => "a payload is larger than its spool; raise the spool's size",
            DropReason::Shutdown => "the pusher stopped before everything was delivered",
            DropReason::TooManyEnded => "too many series ended between two deliveries",
            DropReason::Damaged => "part of its spool file is damaged",
        });
    }

    /// Reports the state of the spool, and returns the target's status.
    pub(super) fn update_status(&mut self) -> TargetStatus {
        if std::mem::take(&mut self.spool.is_damaged) {
            self.count_drop(DropReason::Damaged);
        }
        for _ in 0..std::mem::take(&mut self.spool.file_failures) {
            self.reporter
                .count_failure(FailureReason::Spool, "its spool file could not be written");
        }
        self.reporter.set_queue_length(self.spool.len());
        if let Some(metrics) = &self.metrics {
            metrics.spool_bytes.set(self.spool.bytes() as f64);
        }

        let Status { waiting, sent, dropped, last_success, last_error } =
            self.reporter.status.clone();
        TargetStatus {
            name: self.target.name.clone(),
            waiting,
            waiting_bytes: self.spool.bytes(),
            sent,
            dropped,
            rejected: self.rejected_points,
            last_rejection: self.last_rejection.clone(),
            last_success,
            last_error,
            spool_error: self.spool.file_error(),
        }
    }

    /// Closes the spool. The returned status counts the payloads that were not delivered before the
    /// pusher stopped. `removed` has the series that were removed after the final snapshot, up to
    /// the snapshot `latest`.
    pub(super) fn close(mut self, removed: RemovedSeries, latest: Arc<Snapshot>) -> TargetStatus {
        let waiting = self.spool.len() + usize::from(self.deferred_snapshot.is_some());
        let waiting_bytes = self.spool.bytes();
        self.spool.is_sending = false;
        let unsent = self.spool.close();
        self.hand_over(&unsent, removed, latest);
        for entry in unsent {
            self.handle_lost_payload(entry.part, DropReason::Shutdown);
        }
        if self.deferred_snapshot.is_some() {
            self.count_drop(DropReason::Shutdown);
        }
        TargetStatus { waiting, waiting_bytes, ..self.update_status() }
    }
}
