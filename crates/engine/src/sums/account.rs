//! Divides the increases of one sum between the selected groups and the remainder, which stands for
//! all other groups.
//!
//! A *group* is one value of the label that [`Worst`](crate::Worst) names, such as one queue among
//! thousands. The *sum* is the total of a counter or histogram over all groups. The worst groups
//! are *selected*, which means that they are exported as series of their own.
//!
//! The exported series must never decrease, and must add up to the sum. Their increases must also
//! add up to the sum's increase, even though a receiver sees no increase before the first sample of
//! a series or after the last. Three rules achieve this:
//!
//! - Between two exports, each selected group gains its own increase, and the remainder gains the
//!   rest. Values never move between series that continue.
//! - A group's series is zero for the [handover](crate::Worst::handover) time before it gains
//!   anything, and keeps its final value for that time before it is removed. Both states are
//!   exported at least once. The series then stays absent for another handover time, so that no
//!   receiver sees it go from its final value to zero.
//! - When a group's series is removed, its final value is added to the *departed* series. That
//!   series gets a new label at the same time, so receivers see a new series whose first sample
//!   already includes the value, and do not count the value as an increase.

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

/// One exported series of a group that is selected, or was selected until recently.
#[derive(Debug)]
pub(super) struct Share {
    /// The exported value: what the group has recorded while it was selected.
    pub(super) exported: Amount,
    /// When the group was selected.
    pub(super) selected_at: Moment,
    /// The reading at the last export, if the group was selected and the series existed.
    pub(super) last: Option<Reading>,
    /// The monotonic time of the first export without a reading, which is when the share's value
    /// became final. `None` while the share has a reading.
    left_at: Option<Duration>,
}

/// The final values of the shares that have been removed.
#[derive(Debug)]
pub(super) struct Departed {
    pub(super) amount: Amount,
    /// The Unix time of the last change.
    pub(super) changed_at: Duration,
    /// The number in the label `remainder="until <stamp>"`. It is `changed_at` in seconds, or the
    /// previous stamp plus one if that is larger, so that each change gets a new label.
    pub(super) stamp: u64,
}

/// How one sum is divided between the remainder, the shares of groups and the departed series.
#[derive(Debug)]
pub(super) struct Account {
    definition: Arc<Definition>,
    /// The sum at the last export.
    total: Amount,
    /// The start time of the remainder.
    pub(super) created: Duration,
    pub(super) remainder: Amount,
    pub(super) shares: BTreeMap<Labels, Share>,
    /// The monotonic removal time of each share that was removed within the last handover time.
    removed: BTreeMap<Labels, Duration>,
    pub(super) departed: Departed,
}

impl Account {
    pub(super) fn new(definition: &Arc<Definition>, created: Duration) -> Account {
        let zero = Amount::zero(definition);
        Account {
            definition: definition.clone(),
            total: zero.clone(),
            created,
            remainder: zero.clone(),
            shares: BTreeMap::new(),
            removed: BTreeMap::new(),
            departed: Departed { amount: zero, changed_at: created, stamp: 0 },
        }
    }

    /// Converts the values to the metric's current `definition`. Returns `None` if the name has
    /// been registered again for an incompatible metric.
    pub(super) fn converted(mut self, definition: &Arc<Definition>) -> Option<Account> {
        let old = std::mem::replace(&mut self.definition, definition.clone());
        let is_widened = (old.kind, definition.kind) == (Kind::Counter, Kind::FloatCounter);
        if !is_widened && !can_add(&old, definition) {
            return None;
        }
        let shares = self.shares.values_mut().flat_map(|Share { exported, last, .. }| {
            last.iter_mut().map(|last| &mut last.amount).chain([exported])
        });
        for amount in
            shares.chain([&mut self.total, &mut self.remainder, &mut self.departed.amount])
        {
            amount.convert(&old, definition);
        }
        Some(self)
    }

    /// Distributes the increase from the previous total to `total`. `readings` are the series of
    /// the selected groups.
    pub(super) fn update(
        &mut self,
        total: Amount,
        mut readings: BTreeMap<Labels, Reading>,
        now: Moment,
        handover: Duration,
    ) {
        if total.is_nan() {
            return;
        }
        let Account { definition, shares, removed, departed, .. } = self;
        let is_handover_over = |since: Duration| now.elapsed.saturating_sub(since) >= handover;
        // The part of the sum's increase that no share has taken, which goes to the remainder. It
        // is `None` if the sum fell, as it does when a series from another process is reset.
        let mut unassigned = total.since(&self.total);
        let mut has_departures = false;
        removed.retain(|_, since| !is_handover_over(*since));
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
            }
            let departs = reading.is_none() && share.left_at.is_some_and(is_handover_over);
            if departs && !share.exported.is_zero() {
                departed.amount.add(&share.exported, definition);
                removed.insert(labels.clone(), now.elapsed);
                has_departures = true;
            }
            share.left_at = reading.is_none().then(|| share.left_at.unwrap_or(now.elapsed));
            share.last = reading;
            !departs
        });
        if has_departures {
            departed.changed_at = now.unix;
            departed.stamp = now.unix.as_secs().max(departed.stamp + 1);
        }
        // The readings that are left have no share yet. Start one for each, unless a share with the
        // same labels was removed too recently.
        readings.retain(|labels, _| !removed.contains_key(labels));
        for (labels, reading) in readings {
            let exported = Amount::zero(definition);
            let share = Share { exported, selected_at: now, last: Some(reading), left_at: None };
            shares.insert(labels, share);
        }
        if let Some(mut increase) = unassigned {
            increase.drop_rounding_error(&total, definition);
            self.remainder.add(&increase, definition);
        }
        self.total = total;
    }
}
