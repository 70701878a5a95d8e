//! Selects the worst series of a panel, such as those with the highest latency or in a bad state.
//! The dashboard does the same in `worst.js`.
//!
//! A range query over thousands of series is expensive, and only a few fit on the screen. So an
//! instant query ranks them, and the range query is restricted to the labels of the worst.

use std::collections::{BTreeMap, BTreeSet};

use tachometer::query::{InstantSample, METRIC_NAME};
use tachometer_alerting::generate::add_matchers;

use super::bundles::PanelSpec;
use super::names::REPORTERS;
use super::view::Line;
use crate::mapping::escape;

/// The number of series that the ranking selects.
const WORST_SERIES: usize = 12;

/// Names of states that indicate a problem, from the least to the most severe.
const BAD_STATES: [&str; 8] =
    ["candidate", "warning", "none", "stopped", "down", "firing", "critical", "failing"];

/// PromQL keywords and functions that make one series' result depend on other series.
const CROSS_SERIES: [&str; 13] = [
    "absent",
    "absent_over_time",
    "bottomk",
    "count_values",
    "group_left",
    "group_right",
    "ignoring",
    "label_join",
    "label_replace",
    "limitk",
    "on",
    "scalar",
    "topk",
];

/// Defines which values of a series are the worst.
#[derive(Clone, Copy, Debug)]
pub(super) enum Order<'a> {
    Highest,
    Lowest,
    /// The values encode states, and [`BAD_STATES`] ranks them. Each pair is a value and the name
    /// of its state.
    States(&'a [(f64, String)]),
}

impl<'a> Order<'a> {
    /// Returns which values are the worst for the panel's expression at `index`.
    pub fn for_target(panel: &'a PanelSpec, index: usize) -> Order<'a> {
        match panel.thresholds.get(index) {
            Some(threshold) if threshold.operator.starts_with('<') => Order::Lowest,
            Some(_) => Order::Highest,
            None if panel.kind == "timeline" => Order::States(&panel.states),
            None if panel.low_is_worse => Order::Lowest,
            None => Order::Highest,
        }
    }

    /// Returns a score for `value` that is higher for worse values. A state scores its one-based
    /// position in [`BAD_STATES`], or 0 if it is not a bad state.
    pub fn badness(self, value: f64) -> f64 {
        match self {
            Order::Highest => value,
            Order::Lowest => -value,
            Order::States(states) => {
                let name = states.iter().find(|(state, _)| *state == value).map(|(_, name)| name);
                let rank = name.and_then(|name| BAD_STATES.iter().position(|bad| bad == name));
                rank.map_or(0.0, |rank| rank as f64 + 1.0)
            }
        }
    }

    /// Sorts by the latest value, worst first, and then by name. Lines that have ended come last.
    pub fn sort(self, lines: &mut [Line]) {
        let badness = |line: &Line| {
            // Adding zero turns -0 into 0, because `total_cmp` distinguishes them.
            line.last().map_or(f64::NEG_INFINITY, |value| self.badness(value) + 0.0)
        };
        lines.sort_by(|a, b| badness(b).total_cmp(&badness(a)).then_with(|| a.name.cmp(&b.name)));
    }

    /// An expression that selects the worst series of `expression`.
    fn ranking_query(self, expression: &str) -> String {
        match self {
            Order::Highest => format!("topk({WORST_SERIES}, {expression})"),
            Order::Lowest => format!("bottomk({WORST_SERIES}, {expression})"),
            Order::States(states) => {
                // Replace each bad state by its rank, and all other states by 0.
                let mut bad_states = String::new();
                for &(state, _) in states {
                    let rank = self.badness(state);
                    if rank > 0.0 {
                        bad_states += &format!("(({expression}) == {state}) * 0 + {rank} or ");
                    }
                }
                format!("topk({WORST_SERIES}, {bad_states}({expression}) * 0)")
            }
        }
    }
}

/// Restricts the selectors of `expression` to the label values of its worst series. `run_query`
/// must evaluate an instant query, and is used to find those series.
///
/// Returns `None` if the restriction could change the values of the series, or if there are no
/// labels to restrict by.
pub(super) fn restrict(
    expression: &str,
    order: Order<'_>,
    run_query: impl FnOnce(&str) -> Option<Vec<InstantSample>>,
) -> Option<String> {
    let mut words = expression.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    if words.any(|word| CROSS_SERIES.iter().any(|name| name.eq_ignore_ascii_case(word))) {
        return None;
    }
    let worst = run_query(&order.ranking_query(expression))?;
    let mut values: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (name, value) in worst.iter().flat_map(|sample| sample.labels.iter()) {
        values.entry(name).or_default().insert(value);
    }
    let is_common = |name: &str| worst.iter().all(|sample| sample.labels.get(name).is_some());
    // All reports about the nodes of the worst groups are needed to merge them.
    let has_reports = matches!(order, Order::States(_)) && is_common("node");
    let is_free = |name: &str| has_reports && (name == "node" || REPORTERS.contains(&name));
    values.retain(|name, _| *name != METRIC_NAME && is_common(name) && !is_free(name));
    // The pattern starts with an empty alternative, so that it also matches a series that lacks the
    // label.
    let matcher = |(name, values): (&&str, &BTreeSet<&str>)| {
        let pattern: String =
            values.iter().flat_map(|value| ["|".to_owned(), escape(value)]).collect();
        format!("{name}=~{}", serde_json::Value::from(pattern))
    };
    let matchers: Vec<String> = values.iter().map(matcher).collect();
    (!matchers.is_empty()).then(|| add_matchers(expression, &matchers.join(",")))
}

#[cfg(test)]
mod tests {
    use tachometer::query::{Labels, Query, Sample};

    use super::*;

    fn sample(group: &str) -> InstantSample {
        let labels = Labels::new([(METRIC_NAME, "lag"), ("group", group)]);
        InstantSample { labels, time_ms: 0, value: Sample::Float(1.0) }
    }

    #[test]
    fn selectors_are_restricted_to_the_worst_labels() {
        let worst = |ranking_query: &str| {
            assert_eq!(ranking_query, "bottomk(12, a - b)");
            Some(vec![sample("x.1"), sample("y\"")])
        };
        let restricted = restrict("a - b", Order::Lowest, worst).unwrap();
        assert_eq!(restricted, r#"a{group=~"|x\\.1|y\""} - b{group=~"|x\\.1|y\""}"#);
        Query::parse(&restricted).unwrap();
    }

    #[test]
    fn expressions_that_combine_series_are_not_restricted() {
        for expression in ["a / scalar(sum(a))", "TOPK(3, a)", "a / ON () b", "limitk(3, a)"] {
            let restricted = restrict(expression, Order::Highest, |_| Some(vec![sample("x")]));
            assert_eq!(restricted, None, "{expression}");
        }
    }
}
