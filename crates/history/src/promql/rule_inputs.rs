//! The series that rules read. The store admits them first and retains them longest.
//!
//! A selector's lookback is how far into the past it reads. The lookback of a series is the longest
//! one among the selectors that match that series.

use crate::store::Store;
use std::collections::HashMap;
use std::sync::{Arc, Weak};
use tachometer_engine::Definition;
use tachometer_engine::columns::is_histogram;
use tachometer_engine::external::SCRAPE_TIME;
use tachometer_engine::naming::Labels;
use tachometer_query::{METRIC_NAME, Matcher};

/// The selectors of a set of rules, which determine the series that those rules read.
#[derive(Debug, Default)]
pub struct RuleSelectors {
    /// The selectors that require a specific metric name, by that name.
    by_name: HashMap<String, Vec<Selector>, foldhash::fast::RandomState>,
    /// The selectors that do not require a specific metric name.
    unnamed: Vec<Selector>,
}

#[derive(Debug)]
struct Selector {
    matchers: Vec<Matcher>,
    /// The lookback in milliseconds, at least 1.
    lookback_ms: u32,
    /// Whether this selector for `x` was derived from one for `x_bucket`, `x_sum` or `x_count`. It
    /// then applies only if `x` is a histogram.
    is_classic: bool,
}

impl RuleSelectors {
    /// Adds a selector that looks back `lookback_ms` milliseconds.
    pub fn add(&mut self, matchers: &[Matcher], lookback_ms: i64) {
        let lookback_ms = u32::try_from(lookback_ms.max(1)).unwrap_or(u32::MAX);
        let selector = |matchers, is_classic| Selector { matchers, lookback_ms, is_classic };
        let Some(name) = matchers.iter().find_map(Matcher::metric) else {
            return self.unnamed.push(selector(matchers.to_vec(), false));
        };
        self.by_name.entry(name.to_owned()).or_default().push(selector(matchers.to_vec(), false));
        // A selector such as `x_bucket` also reads the histogram `x`.
        if let Some(classic) = super::classic::ClassicSelector::of(matchers)
            && let Some(name) = classic.matchers.iter().find_map(Matcher::metric).map(str::to_owned)
        {
            self.by_name.entry(name).or_default().push(selector(classic.matchers, true));
        }
    }

    fn iter(&self) -> impl Iterator<Item = &Selector> {
        self.by_name.values().flatten().chain(&self.unnamed)
    }

    /// Returns the longest lookback, in milliseconds, of the selectors that match a series, or 0.
    fn lookback_ms(&self, definition: &Definition, labels: &Labels) -> u32 {
        let named = self.by_name.get(&definition.name).into_iter().flatten();
        let selecting = named.chain(&self.unnamed).filter(|selector| {
            (!selector.is_classic || is_histogram(definition.kind))
                && is_selected(definition, labels, &selector.matchers)
        });
        selecting.map(|selector| selector.lookback_ms).max().unwrap_or(0)
    }
}

/// Returns `true` if the series with this definition and these labels satisfies all `matchers`.
pub(super) fn is_selected<'a>(
    definition: &Definition,
    labels: &Labels,
    matchers: impl IntoIterator<Item = &'a Matcher>,
) -> bool {
    matchers.into_iter().all(|matcher| match matcher.name() {
        METRIC_NAME => matcher.matches_value(&definition.name),
        name => matcher.matches_value(labels.get(name).unwrap_or_default()),
    })
}

/// The selectors of all rule managers that read a history.
#[derive(Clone, Debug, Default)]
pub(crate) struct RuleInputs {
    /// The selectors of each manager, and the [`PriorityGuard`] that keeps them in effect.
    all: Vec<(Arc<RuleSelectors>, Weak<()>)>,
    /// Whether the next [`Store::apply_rule_changes`] must recompute the lookback of all series,
    /// even if no [`PriorityGuard`] was dropped.
    has_changed: bool,
}

impl RuleInputs {
    /// Adds selectors, which stay in effect until the returned [`PriorityGuard`] is dropped.
    pub(crate) fn add(&mut self, selectors: RuleSelectors) -> PriorityGuard {
        let owner = Arc::new(());
        self.all.push((Arc::new(selectors), Arc::downgrade(&owner)));
        self.has_changed = true;
        PriorityGuard { _owner: owner }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Returns the longest lookback, in milliseconds, of the selectors that match a series, or 0.
    pub(crate) fn lookback_ms(&self, definition: &Definition, labels: &Labels) -> u32 {
        if definition.name == SCRAPE_TIME {
            // This series holds scrape times. Any series that a rule reads may take its timestamps
            // from those times, so this series gets the longest lookback of all.
            return self.longest_lookback_ms(i64::MAX).map_or(1, |longest| longest.max(1) as u32);
        }
        let lookbacks =
            self.all.iter().map(|(selectors, _)| selectors.lookback_ms(definition, labels));
        lookbacks.max().unwrap_or(0)
    }

    /// Returns the longest lookback that is at most `max_ms`, or 0 if none is that short. Returns
    /// `None` if there are no rules.
    pub(crate) fn longest_lookback_ms(&self, max_ms: i64) -> Option<i64> {
        let all = self.all.iter().flat_map(|(selectors, _)| selectors.iter());
        let within = all.map(|selector| i64::from(selector.lookback_ms)).filter(|ms| *ms <= max_ms);
        (!self.is_empty()).then(|| within.max().unwrap_or(0))
    }

    /// Whether a rule selects the metric by its name.
    pub(crate) fn selects_name(&self, name: &str) -> bool {
        self.all.iter().any(|(selectors, _)| selectors.by_name.contains_key(name))
    }

    /// Returns a copy that is marked as changed, so that a new store applies it to its series.
    pub(crate) fn for_another_store(&self) -> RuleInputs {
        RuleInputs { has_changed: true, ..self.clone() }
    }
}

/// Gives priority to the series that a set of rules reads, until it is dropped.
#[derive(Debug)]
#[must_use = "the series lose their priority when this is dropped"]
pub struct PriorityGuard {
    _owner: Arc<()>,
}

impl Store {
    /// Updates the lookback of all series if rules were added or removed, and returns `true` in
    /// that case.
    pub(crate) fn apply_rule_changes(&mut self) -> bool {
        let rule_inputs = &mut self.admission.rule_inputs;
        let len_before = rule_inputs.all.len();
        rule_inputs.all.retain(|(_, owner)| owner.strong_count() > 0);
        if !std::mem::take(&mut rule_inputs.has_changed) && rule_inputs.all.len() == len_before {
            return false;
        }
        for id in 0..self.series.len() {
            let key = self.series[id].as_ref().map(|series| &series.key);
            let lookback_ms = key.map_or(0, |key| self.lookback_ms(&key.definition, &key.labels));
            if let Some(series) = &mut self.series[id] {
                series.lookback_ms = lookback_ms;
            }
        }
        true
    }
}
