//! The priority of each series. The store admits the series with priority first, and retains them
//! longest.
//!
//! A series' [`Need`] says what it is read for, and how far into the past it must stay readable.

use std::fmt::Debug;
use std::sync::{Arc, Weak};
use tachometer_engine::Definition;
use tachometer_engine::external::SCRAPE_TIME;
use tachometer_engine::naming::Labels;

/// What a series is read for, from the least to the most important.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Purpose {
    /// Only occasional queries read it.
    #[default]
    Queries,
    /// It explains alerts.
    Explanations,
    /// Rules read it, but none that pages.
    Rules,
    /// A critical alert depends on it.
    Pages,
}

/// What the regular readers need of a series.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Need {
    pub(crate) purpose: Purpose,
    /// How far back they read it, or 0 if they do not.
    pub(crate) lookback_ms: u32,
    /// How far back pages read it.
    pub(super) page_ms: u32,
}

impl Need {
    pub(crate) fn new(purpose: Purpose, lookback_ms: u32) -> Need {
        Need {
            purpose,
            lookback_ms,
            page_ms: if purpose == Purpose::Pages { lookback_ms } else { 0 },
        }
    }

    pub(crate) fn and(self, other: Need) -> Need {
        Need {
            purpose: self.purpose.max(other.purpose),
            lookback_ms: self.lookback_ms.max(other.lookback_ms),
            page_ms: self.page_ms.max(other.page_ms),
        }
    }
}

/// The series that one regular reader needs, such as a set of rules.
pub(crate) trait Demand: Debug + Send + Sync {
    fn need(&self, definition: &Definition, labels: &Labels) -> Need;

    /// Returns the need of each of the reader's selectors.
    fn needs(&self) -> Vec<Need>;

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

    /// Returns what all readers need of a series. Self-monitoring metrics and alerts always have
    /// priority, because they explain missing data and incidents.
    pub(super) fn need(&self, definition: &Definition, labels: &Labels) -> Need {
        let at_least = |purpose| Need::new(purpose, 1);
        let minimum = match definition.name.as_str() {
            // Any series that is read may take its timestamps from these scrape times.
            SCRAPE_TIME => self.needs().fold(at_least(Purpose::Rules), Need::and),
            name if name.starts_with("tachometer_") => at_least(Purpose::Rules),
            _ if is_alert(definition) => at_least(Purpose::Explanations),
            _ => Need::default(),
        };
        self.demands
            .iter()
            .map(|(demand, _)| demand.need(definition, labels))
            .fold(minimum, Need::and)
    }

    fn needs(&self) -> impl Iterator<Item = Need> {
        self.demands.iter().flat_map(|(demand, _)| demand.needs())
    }

    /// Returns the longest lookback that is at most `max_ms`, or 0 if none is that short. Returns
    /// `None` if there are no demands.
    pub(super) fn longest_lookback_ms(&self, max_ms: i64) -> Option<i64> {
        let within =
            self.needs().map(|need| i64::from(need.lookback_ms)).filter(|ms| *ms <= max_ms);
        (!self.is_empty()).then(|| within.max().unwrap_or(0))
    }

    /// Returns how far back pages read, if any rule pages.
    pub(super) fn page_window_ms(&self) -> Option<i64> {
        self.needs().map(|need| i64::from(need.page_ms)).max().filter(|ms| *ms > 0)
    }
}
