//! Breaks the sum of a counter or histogram down into the series that [`Worst`](crate::Worst)
//! exports: one for each selected group, such as each of the slowest queues, and a remainder for
//! all other groups.
//!
//! The exported series must never decrease, and must add up to the sum. Their increases must also
//! add up to the sum's increase, even though a receiver sees no increase before the first sample of
//! a series or after the last. Three rules achieve this:
//!
//! - Between two exports, the series of each selected group grows by that group's increase, and the
//!   remainder grows by the rest. Values never move between series that continue.
//! - A group's series stays at zero for the [handover](crate::Worst::handover) time before it
//!   grows, and keeps its final value for that time before it is removed. Both states are exported
//!   at least once. The series then stays absent for another handover time, so that no receiver
//!   sees it go from its final value to zero.
//! - When a group's series is removed, its final value is added to a series for all former groups.
//!   That series gets a new label at the same time, so receivers see a new series whose first
//!   sample already includes the value, and do not count the value as an increase.

use super::amount::{Amount, can_add};
use crate::{Definition, Exemplar, Kind, Moment};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tachometer_model::layout::{Identity, Labels};

/// The current value of one exported series of a selected group.
#[derive(Debug)]
pub(super) struct Reading {
    /// The recorded series that are summed into this value. Usually there is one.
    pub(super) sources: Vec<Identity>,
    pub(super) amount: Amount,
    pub(super) exemplars: Option<Arc<[Exemplar]>>,
}

/// A group's share of the sum, which is exported as one series. The group is selected, or was
/// selected until recently.
#[derive(Debug)]
pub(super) struct GroupShare {
    /// The exported value: what the group has recorded while it was selected.
    pub(super) exported: Amount,
    /// When the group was selected.
    pub(super) selected_at: Moment,
    /// The reading at the last export, if the group was selected and the series existed.
    pub(super) last: Option<Reading>,
    /// The monotonic time of the first export without a reading, which is when the share's value
    /// became final. `None` while the share has a reading.
    frozen_at: Option<Duration>,
}

/// The final values of the shares that have been removed.
#[derive(Debug)]
pub(super) struct FormerGroups {
    pub(super) amount: Amount,
    /// The Unix time of the last change.
    pub(super) changed_at: Duration,
    /// The number in the label `remainder="until <number>"`. It is `changed_at` in seconds, or the
    /// previous number plus one if that is larger, so that each change gets a new label.
    pub(super) label_number: u64,
}

/// How one sum is divided between the remainder, the shares of groups and the former groups.
#[derive(Debug)]
pub(super) struct Breakdown {
    definition: Arc<Definition>,
    /// The sum at the last export.
    total: Amount,
    /// The start time of the remainder.
    pub(super) created: Duration,
    pub(super) remainder: Amount,
    /// The part of a float histogram's sum that `remainder` does not have yet, because it may be a
    /// rounding error. Such errors cancel out over time, whereas real falls add up.
    withheld_sum: f64,
    pub(super) shares: BTreeMap<Labels, GroupShare>,
    /// The monotonic removal time of each share that was removed within the last handover time.
    removed_at: BTreeMap<Labels, Duration>,
    pub(super) former_groups: FormerGroups,
}

impl Breakdown {
    pub(super) fn new(definition: &Arc<Definition>, created: Duration) -> Breakdown {
        let zero = Amount::zero(definition);
        Breakdown {
            definition: definition.clone(),
            total: zero.clone(),
            created,
            remainder: zero.clone(),
            withheld_sum: 0.0,
            shares: BTreeMap::new(),
            removed_at: BTreeMap::new(),
            former_groups: FormerGroups { amount: zero, changed_at: created, label_number: 0 },
        }
    }

    /// Converts the values to the metric's current `definition`. Returns `None` if the name has
    /// been registered again for an incompatible metric.
    pub(super) fn converted(mut self, definition: &Arc<Definition>) -> Option<Breakdown> {
        let old = std::mem::replace(&mut self.definition, definition.clone());
        let is_widened = (old.kind, definition.kind) == (Kind::Counter, Kind::FloatCounter);
        if !is_widened && !can_add(&old, definition) {
            return None;
        }

        for share in self.shares.values_mut() {
            share.exported.convert(&old, definition);
            if let Some(reading) = &mut share.last {
                reading.amount.convert(&old, definition);
            }
        }
        self.total.convert(&old, definition);
        self.remainder.convert(&old, definition);
        self.former_groups.amount.convert(&old, definition);
        Some(self)
    }

    /// Distributes the increase from the previous total to `total`. `readings` are the series of
    /// the selected groups. Rounding may have changed the sum of `total` by the fraction `max_error`.
    pub(super) fn update(
        &mut self,
        total: Amount,
        max_error: f64,
        mut readings: BTreeMap<Labels, Reading>,
        now: Moment,
        handover: Duration,
    ) {
        if total.is_nan() {
            return;
        }
        let Breakdown { definition, shares, removed_at, former_groups, .. } = self;
        let is_handover_over = |since: Duration| now.elapsed.saturating_sub(since) >= handover;
        // The part of the sum's increase that no share has taken, which goes to the remainder. It
        // is `None` if the sum fell, as it does when a series from another process is reset.
        let mut unassigned = total.since(&self.total);
        // An empty histogram has no sum, so `unassigned` would lose some of the rounding errors.
        let mut unassigned_sum = total.sum_of_values() - self.total.sum_of_values();
        let mut has_removals = false;
        removed_at.retain(|_, since| !is_handover_over(*since));
        shares.retain(|labels, share| {
            let reading = readings.remove(labels);
            if let (Some(reading), Some(last)) = (&reading, &share.last)
                && reading.sources == last.sources
                && is_handover_over(share.selected_at.elapsed)
            {
                let increase = reading.amount.since(&last.amount);
                // A value that has fallen was reset, so all of it counts as an increase.
                let increase = increase.as_ref().unwrap_or(&reading.amount);
                share.exported.add(increase, definition);
                unassigned = unassigned.take().and_then(|rest| rest.since(increase));
                unassigned_sum -= increase.sum_of_values();
            }

            let should_remove = reading.is_none() && share.frozen_at.is_some_and(is_handover_over);
            if should_remove && !share.exported.is_zero() {
                former_groups.amount.add(&share.exported, definition);
                removed_at.insert(labels.clone(), now.elapsed);
                has_removals = true;
            }
            share.frozen_at =
                if reading.is_some() { None } else { share.frozen_at.or(Some(now.elapsed)) };
            share.last = reading;
            !should_remove
        });
        if has_removals {
            former_groups.changed_at = now.unix;
            former_groups.label_number = now.unix.as_secs().max(former_groups.label_number + 1);
        }

        // The readings that are left have no share yet. Start one for each, unless a share with the
        // same labels was removed too recently.
        readings.retain(|labels, _| !removed_at.contains_key(labels));
        for (labels, reading) in readings {
            let exported = Amount::zero(definition);
            let share =
                GroupShare { exported, selected_at: now, last: Some(reading), frozen_at: None };
            shares.insert(labels, share);
        }

        if let Some(mut increase) = unassigned {
            let max_error = max_error * total.sum_of_values().abs();
            self.withheld_sum =
                increase.take_sum(self.withheld_sum + unassigned_sum, max_error, definition);
            self.remainder.add(&increase, definition);
        }
        self.total = total;
    }
}
