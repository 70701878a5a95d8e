//! Passes a target's position from one pusher to the next, through the [ledger](crate::ledger).
//!
//! The position is a snapshot of the engine, not the state of an encoder. The next pusher encodes
//! that snapshot with its own filter and protocol, and acknowledges the payloads without sending
//! them. This works for any format of deltas, and after the settings have changed.
//!
//! The payloads that the earlier pusher could not deliver are *inherited*. No later delta includes
//! them, so one that is refused is set aside, and queued again ahead of each push. A delta that
//! keeps getting 500 is *detached*: it becomes inherited too, so that a later one can be tried
//! without it.

use super::{PROTOCOL_PANICKED, StartContext, TargetState};
use crate::gap::Gap;
use crate::ledger::{Account, Position, Push};
use crate::metrics::{DropReason, FailureReason};
use crate::protocol::{Part, Payload};
use crate::spool::Entry;
use crate::validated::ValidatedTarget;
use std::collections::HashMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use tachometer_engine::Snapshot;
use tachometer_engine::columns::{
    Filter, LabelSums, Layout, RemovedSeries, SeriesLayout, SnapshotExt as _, SumOver, SumTracker,
    is_cumulative,
};
use tachometer_engine::diagnostics::{self, Level, log_message};
use tachometer_engine::runtime::EngineHandle;

/// The generation of inherited payloads, which no pushed snapshot has.
pub(super) const INHERITED_GENERATION: u64 = 0;

/// Follows what a target of deltas has received.
pub(super) struct Handover {
    account: Account,
    filter: Filter,
    gap: Arc<Gap>,
    /// The last push that is known not to be lost.
    delivered: Option<Push>,
    /// The push after that one, until the next is prepared.
    pending: Option<Push>,
    /// The number of payloads of the latest push that were lost.
    lost_payload_count: usize,
    /// Whether the target's removed series include some that it may have received.
    may_repeat_removed: bool,
    has_logged_standby: bool,
    /// The inherited payloads that the target has refused since the last push.
    set_aside: Vec<Payload>,
    /// Whether inherited payloads have been queued a second time.
    has_requeued: bool,
}

impl Handover {
    /// Returns `None` unless `target` receives deltas.
    pub(super) fn new(target: &ValidatedTarget, start: StartContext<'_>) -> Option<Handover> {
        target.protocol.waits().then(|| Handover {
            account: Account::new(start.ledger.clone(), start.pusher, target),
            filter: target.filter(start.labels).unwrap_or_default(),
            gap: Gap::new(start.registry, start.engine),
            delivered: None,
            pending: None,
            lost_payload_count: 0,
            may_repeat_removed: false,
            has_logged_standby: false,
            set_aside: Vec::new(),
            has_requeued: false,
        })
    }

    /// Counts the pending push as delivered, unless all of its payloads were lost.
    fn settle(&mut self, payload_count: usize) {
        if self.lost_payload_count < payload_count.max(1)
            && let Some(push) = self.pending.take()
        {
            self.delivered = Some(push);
            self.may_repeat_removed |= self.lost_payload_count > 0;
        }
    }
}

impl TargetState {
    /// Whether the target sends nothing yet, because another pusher may be serving its destination.
    pub(crate) fn is_standing_by(&self) -> bool {
        self.handover.as_ref().is_some_and(|handover| !handover.account.has_claim())
    }

    /// Ends the standby if that is possible. Returns the position to [resume](Self::resume) from.
    pub(crate) fn claim_destination(&mut self, is_push_due: bool) -> Option<Position> {
        let handover = self.handover.as_mut().filter(|it| !it.account.has_claim())?;
        let position = handover.account.claim(is_push_due);
        if is_push_due
            && !handover.account.has_claim()
            && !std::mem::replace(&mut handover.has_logged_standby, true)
        {
            let message = format!(
                "push target {:?} sends nothing until an older pusher stops, because that one sends \
                 the same increases to the same destination",
                self.target.name
            );
            log_message(Level::Warn, message);
        }
        position
    }

    /// Continues from the position of an earlier pusher. Returns the tracker that replaces the
    /// target's, if any. It starts at that position, and the caller must advance it. `current` has
    /// the series that exist, and those that have ended since that position.
    pub(crate) fn resume(
        &mut self,
        position: Position,
        engine: &EngineHandle,
        current: &Snapshot,
    ) -> Option<Arc<SumTracker>> {
        let Position { last_push, unsent, removed, .. } = position;
        self.max_removed = self.max_removed.max(removed.required_limit());
        let tracker = last_push.and_then(|push| self.replay(push, engine, current));
        self.queue_inherited(unsent);
        self.removed_series = removed;
        tracker
    }

    /// Adds the series that were removed while no pusher ran to the next push.
    pub(crate) fn add_missed(&mut self, missed: RemovedSeries) {
        self.max_removed += missed.required_limit();
        self.removed_series.join(missed, self.max_removed);
    }

    /// Detaches the queued deltas, and queues the deferred snapshot behind them. Does nothing if the
    /// spool might overflow, because no later delta would make up for a dropped one.
    pub(super) fn detach_deltas(&mut self) {
        let Some(handover) = &mut self.handover else { return };
        let Some(snapshot) = self.deferred_snapshot.take_if(|_| self.spool.is_half_empty()) else {
            return;
        };
        let attached = self.spool.parts_mut().filter(|it| it.generation != INHERITED_GENERATION);
        let detach = |part: &mut Part| {
            std::mem::replace(part, Part { generation: INHERITED_GENERATION, index: part.index })
        };
        let parts = Vec::from_iter(attached.map(detach));
        handover.has_requeued &= parts.is_empty();
        for part in parts {
            self.tell_protocol(|protocol| protocol.acknowledged(part, &[]));
        }
        self.prepare(&snapshot);
    }

    fn queue_inherited(&mut self, payloads: Vec<Payload>) {
        for (index, payload) in payloads.into_iter().enumerate() {
            let part = Part { generation: INHERITED_GENERATION, index };
            for (_, reason) in self.spool.push(payload, part) {
                self.count_drop(reason);
            }
        }
    }

    /// Whether `entry` is a delta that an earlier pusher has left, in the ledger or a spool file.
    pub(super) fn is_inherited(&self, entry: &Entry) -> bool {
        self.handover.is_some()
            && entry.part.is_none_or(|part| part.generation == INHERITED_GENERATION)
    }

    /// Keeps a refused inherited payload for the next push. One whose content is to blame gets only
    /// a second attempt, as any delta does.
    pub(super) fn set_aside(&mut self, entry: &Entry, is_blamed: bool) {
        self.count_drop(DropReason::Refused);
        if let Some(handover) = self.handover.as_mut().filter(|it| !(is_blamed && it.has_requeued))
        {
            handover.set_aside.push(Payload::clone(&entry.payload));
        }
    }

    /// Queues the payloads that were set aside, unless they could displace those of a push.
    pub(super) fn requeue_set_aside(&mut self) {
        if let Some(handover) = self.handover.as_mut().filter(|it| !it.set_aside.is_empty())
            && !self.spool.has_entries_from_this_process()
        {
            handover.has_requeued = true;
            let payloads = std::mem::take(&mut handover.set_aside);
            self.queue_inherited(payloads);
        }
    }

    /// Puts the sums and the protocol in the state that they would have after delivering `push`.
    fn replay(
        &mut self,
        push: Push,
        engine: &EngineHandle,
        current: &Snapshot,
    ) -> Option<Arc<SumTracker>> {
        let handover = self.handover.as_mut()?;
        // The snapshot may be from an earlier engine, whose generations were higher.
        let mut snapshot = Arc::new(push.snapshot.before_first_generation());
        let (filter, part) = (handover.filter.clone(), diagnostics::Part::Push);
        let parts = Arc::new(with_labels_of(current, push.snapshot.before_first_generation()));
        let tracker = SumTracker::new(engine, parts.clone(), &SumOver::new(), filter, part);
        let tracker = (!tracker.is_idle()).then_some(tracker);
        if let Some(tracker) = &tracker {
            self.sums = LabelSums::with_tracker(tracker.clone());
            snapshot = self.sums.combine_state(&tracker.advance(parts));
        }
        let is_final = false;
        let (snapshot, _) = self.preparer.prepare(&snapshot, &push.displacing, is_final);
        handover.delivered = Some(push);

        let snapshot = self.remove_buckets(snapshot);
        let protocol = &mut *self.target.protocol;
        let acknowledge = AssertUnwindSafe(|| {
            let mut payloads = Vec::new();
            protocol.prepare(&snapshot, &mut payloads);
            for index in 0..payloads.len() {
                protocol.acknowledged(Part { generation: 0, index }, &[]);
            }
        });
        if catch_unwind(acknowledge).is_err() {
            self.reporter.count_failure(FailureReason::Panic, PROTOCOL_PANICKED);
        }
        tracker
    }

    /// Records the outcome of the last push, all of whose payloads have left the spool.
    pub(super) fn settle_last_push(&mut self) {
        if let Some(handover) = &mut self.handover {
            handover.settle(self.prepared_payload_count);
        }
    }

    /// Records that `snapshot` and the `removed` series are about to be encoded.
    pub(super) fn record_push(&mut self, snapshot: &Arc<Snapshot>, removed: &RemovedSeries) {
        let Some(handover) = &mut self.handover else { return };
        let displacing =
            if self.has_withheld_series { removed.clone() } else { Default::default() };
        handover.pending = Some(Push { snapshot: snapshot.clone(), displacing });
        handover.lost_payload_count = 0;
        handover.may_repeat_removed = false;
    }

    /// Records that the snapshot of the last push is about to be encoded again.
    pub(super) fn record_repetition(&mut self) {
        let Some(handover) = &mut self.handover else { return };
        handover.settle(self.prepared_payload_count);
        handover.lost_payload_count = 0;
        handover.may_repeat_removed = true;
    }

    /// Records that a payload of the last push was lost.
    pub(super) fn record_loss(&mut self) {
        if let Some(handover) = &mut self.handover {
            handover.lost_payload_count += 1;
        }
    }

    /// Leaves the target's position in the ledger. `unsent` has the payloads that are only in
    /// memory, and `removed` the series that were removed after the final snapshot, up to `latest`.
    pub(super) fn hand_over(
        &mut self,
        unsent: &[Entry],
        removed: RemovedSeries,
        latest: Arc<Snapshot>,
    ) {
        let Some(mut handover) = self.handover.take().filter(|it| it.account.has_claim()) else {
            return;
        };
        // A payload that is still queued counts as delivered, because the next pusher sends it.
        handover.settle(self.prepared_payload_count);
        let unsent = unsent.iter().filter(|entry| entry.part.is_some());
        let unsent = unsent.map(|entry| (*entry.payload).clone());
        let unsent = handover.set_aside.into_iter().chain(unsent).collect();
        if handover.may_repeat_removed {
            self.removed_series = RemovedSeries::default();
        }
        self.removed_series.join(removed, self.max_removed);
        let removed = std::mem::take(&mut self.removed_series);
        handover.gap.begin(latest);
        handover.account.close(Position {
            last_push: handover.delivered,
            unsent,
            removed,
            gap: handover.gap,
        });
    }
}

/// Gives the counters and histograms of `earlier` the labels that they have in `current`, whose
/// engine may add other labels. A sum is known by its labels, so it would otherwise count from zero.
fn with_labels_of(current: &Snapshot, mut earlier: Snapshot) -> Snapshot {
    let Layout { families, scalars, histograms, .. } = &*earlier.columns().layout;
    let (mut families, scalars, histograms) = (families.clone(), *scalars, *histograms);
    for family in families.iter_mut().filter(|family| is_cumulative(family.definition.kind)) {
        let Some(later) = current.columns().layout.family(&family.definition.name) else {
            continue;
        };
        let labels: HashMap<_, _> =
            later.series.iter().map(|series| (series.identity(), &series.labels)).collect();
        let mut all: Vec<SeriesLayout> = family.series.iter().cloned().collect();
        for series in &mut all {
            if let Some(&labels) = labels.get(&series.identity()) {
                series.labels = labels.clone();
            }
        }
        all.sort_by(|a, b| a.labels.cmp(&b.labels));
        family.series = all.into();
    }
    earlier.columns_mut().layout =
        Arc::new(Layout { families, scalars, histograms, ..Layout::unique() });
    earlier
}
