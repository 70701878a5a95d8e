//! The priority of each series. The store admits the series with priority first, and retains them
//! longest.
//!
//! A series' priority is its lookback: how far into the past it must stay readable, in milliseconds.
//! A series with a lookback of 0 has no priority.

use std::fmt::Debug;
use std::sync::{Arc, Weak};
use tachometer_engine::Definition;
use tachometer_engine::external::SCRAPE_TIME;
use tachometer_engine::naming::Labels;

/// The series that one regular reader needs, such as a set of rules.
pub(crate) trait Demand: Debug + Send + Sync {
    /// Returns how far back the reader reads a series, or 0 if it does not read it.
    fn lookback_ms(&self, definition: &Definition, labels: &Labels) -> u32;

    /// Returns the reader's longest lookback that is at most `max_ms`, or 0 if none is that short.
    fn longest_lookback_ms(&self, max_ms: i64) -> i64;

    /// Whether the reader asks for the metric `name` by its name.
    fn selects_name(&self, name: &str) -> bool;
}

/// Gives priority to the series that a reader needs, until it is dropped.
#[derive(Debug)]
#[must_use = "the series lose their priority when this is dropped"]
pub struct PriorityGuard {
    _owner: Arc<()>,
}

pub(super) fn is_alert(definition: &Definition) -> bool {
    matches!(definition.name.as_str(), "ALERTS" | "ALERTS_FOR_STATE")
}

/// The demands of all regular readers of a store.
#[derive(Debug, Default)]
pub(crate) struct Priorities {
    /// Each demand, and the [`PriorityGuard`] that keeps it in effect.
    demands: Vec<(Arc<dyn Demand>, Weak<()>)>,
    /// Whether demands were added since the last [`Priorities::take_change`].
    has_changed: bool,
}

impl Priorities {
    /// Adds a demand, which is in effect from the next snapshot until the guard is dropped.
    pub(crate) fn add(&mut self, demand: impl Demand + 'static) -> PriorityGuard {
        let owner = Arc::new(());
        self.demands.push((Arc::new(demand), Arc::downgrade(&owner)));
        self.has_changed = true;
        PriorityGuard { _owner: owner }
    }

    /// Replaces the demands by those of another store.
    pub(crate) fn copy_from(&mut self, other: &Priorities) {
        *self = Priorities { demands: other.demands.clone(), has_changed: true };
    }

    /// Drops the demands whose guards are gone. Returns `true` if the demands have changed since the
    /// last call.
    pub(super) fn take_change(&mut self) -> bool {
        let len_before = self.demands.len();
        self.demands.retain(|(_, owner)| owner.strong_count() > 0);
        std::mem::take(&mut self.has_changed) || self.demands.len() < len_before
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.demands.is_empty()
    }

    /// Whether any reader asks for the metric `name` by its name.
    pub(crate) fn selects_name(&self, name: &str) -> bool {
        self.demands.iter().any(|(demand, _)| demand.selects_name(name))
    }

    /// Returns the longest lookback of any reader of a series. Self-monitoring metrics and alerts
    /// get at least 1, and thus priority, because they explain missing data and incidents.
    pub(super) fn lookback_ms(&self, definition: &Definition, labels: &Labels) -> u32 {
        if definition.name == SCRAPE_TIME {
            // This series holds scrape times. Any series that is read may take its timestamps from
            // those times, so this series gets the longest lookback of all.
            return self.longest_lookback_ms(i64::MAX).map_or(1, |longest| longest.max(1) as u32);
        }
        let minimum = u32::from(definition.name.starts_with("tachometer_") || is_alert(definition));
        let all = self.demands.iter().map(|(demand, _)| demand.lookback_ms(definition, labels));
        all.fold(minimum, u32::max)
    }

    /// Returns the longest lookback that is at most `max_ms`, or 0 if none is that short. Returns
    /// `None` if there are no demands.
    pub(super) fn longest_lookback_ms(&self, max_ms: i64) -> Option<i64> {
        self.demands.iter().map(|(demand, _)| demand.longest_lookback_ms(max_ms)).max()
    }
}
