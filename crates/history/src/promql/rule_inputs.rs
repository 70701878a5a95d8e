//! The series that rules read. The store admits them first and retains them longest.
//!
//! A selector's lookback is how far into the past it reads. The lookback of a series is the longest
//! one among the selectors that match that series.

use crate::store::priority::{Demand, Need, Purpose};
use std::collections::HashMap;
use tachometer_engine::Definition;
use tachometer_engine::columns::is_histogram;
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
    /// Its lookback is at least 1.
    need: Need,
    /// Whether this selector for `x` was derived from one for `x_bucket`, `x_sum` or `x_count`. It
    /// then applies only if `x` is a histogram.
    is_classic: bool,
}

impl RuleSelectors {
    /// Adds a selector that looks back `lookback_ms` milliseconds.
    pub fn add(&mut self, matchers: &[Matcher], lookback_ms: i64, purpose: Purpose) {
        let lookback_ms = u32::try_from(lookback_ms.max(1)).unwrap_or(u32::MAX);
        let selector = |matchers, is_classic| Selector {
            matchers,
            need: Need::new(purpose, lookback_ms),
            is_classic,
        };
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
}

impl Demand for RuleSelectors {
    fn need(&self, definition: &Definition, labels: &Labels) -> Need {
        let named = self.by_name.get(&definition.name).into_iter().flatten();
        let selecting = named.chain(&self.unnamed).filter(|selector| {
            (!selector.is_classic || is_histogram(definition.kind))
                && is_selected(definition, labels, &selector.matchers)
        });
        selecting.map(|selector| selector.need).fold(Need::default(), Need::and)
    }

    fn needs(&self) -> Vec<Need> {
        self.by_name.values().flatten().chain(&self.unnamed).map(|selector| selector.need).collect()
    }

    fn selects_name(&self, name: &str) -> bool {
        self.by_name.contains_key(name)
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
