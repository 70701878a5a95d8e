//! Finds rules that read metrics that do not exist. A misspelt name is not an error in PromQL: the
//! rule returns nothing, and appears healthy forever.
//!
//! A metric exists if it has series, if a rule records it, or if this process has registered it.
//! Registration counts because a metric has no series before its first update. A missing metric is
//! not reported if the rule can have a result without it, as with `b` in `a or b`, `a unless b` and
//! `absent(b)`. Nor is one that the diagnoser expects to appear later.

use super::engine::Rules;
use super::evaluate::{ALERTS, ALERTS_FOR_STATE, duration_to_ms};
use crate::rules::limits::RULE_METRICS_PERIOD;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use tachometer_engine::WeakRegistry;
use tachometer_engine::naming::registered_names;
use tachometer_query::spelling::nearest;
use tachometer_query::syntax::{Inspect, Node, Op};
use tachometer_query::{METRIC_NAME, MatchOp, Matcher, Source};

/// The result of checking that one rule's metrics exist.
#[derive(Clone, Debug, Default)]
pub struct MetricCheck {
    /// Whether all of the rule's metrics exist, in which case they are not checked again.
    all_exist: bool,
    /// The times of the first and the last check.
    checked_ms: Option<(i64, i64)>,
    /// A message that names the missing metrics and the closest existing names.
    pub note: Option<Arc<str>>,
    /// The missing names, and the number of existing names, when `note` was written. `note` is
    /// rewritten only if either changes.
    note_key: (String, usize),
}

impl MetricCheck {
    /// Whether a check is due. The time between checks doubles up to [`RULE_METRICS_PERIOD`],
    /// because most metrics appear at startup.
    fn is_check_due(&self, now_ms: i64) -> bool {
        let Some((first_ms, last_ms)) = self.checked_ms else { return !self.all_exist };
        let delay_ms = last_ms.saturating_sub(first_ms).min(duration_to_ms(RULE_METRICS_PERIOD));
        // A check is also due if the clock has stepped back.
        !self.all_exist && !(0..delay_ms).contains(&now_ms.saturating_sub(last_ms))
    }
}

/// Returns the metrics that an expression needs for a result but for which `exists` is `false`.
fn missing_metrics<'a>(node: &'a Node, exists: &mut dyn FnMut(&str) -> bool) -> Vec<&'a str> {
    let mut missing_in = |nodes: &[&'a Node]| -> Vec<&'a str> {
        nodes.iter().flat_map(|node| missing_metrics(node, exists)).collect()
    };
    match node {
        Node::Selector(expr) | Node::Matrix(expr, _) => {
            // As with the `or` operator, report the first alternative if all are missing.
            let mut missing = expr.alternatives().map(|matchers| {
                matchers.iter().find_map(Matcher::metric).filter(|name| !exists(name))
            });
            let first = missing.next().flatten();
            first.filter(|_| missing.all(|name| name.is_some())).into_iter().collect()
        }
        Node::Subquery(expr) => missing_in(&[&expr.inner]),
        Node::Paren(inner) | Node::Negate(inner) => missing_in(&[inner]),
        Node::Aggregate(expr) => missing_in(&[&expr.inner]),
        Node::Binary(expr) => match expr.op {
            Op::Or if missing_in(&[&expr.rhs]).is_empty() => Vec::new(),
            Op::Or | Op::Unless => missing_in(&[&expr.lhs]),
            _ => missing_in(&[&expr.lhs, &expr.rhs]),
        },
        Node::Call(name, _, args) if !name.starts_with("absent") => {
            missing_in(&args.iter().collect::<Vec<_>>())
        }
        _ => Vec::new(),
    }
}

/// Returns a message that names each `missing` metric and the most similar of the existing `names`.
fn describe(missing: &[&str], names: &BTreeSet<String>) -> Arc<str> {
    let messages =
        missing.iter().map(|missing| match nearest(missing, names.iter().map(String::as_str)) {
            Some(name) => format!("there is no metric {missing} so far, the nearest is {name}"),
            None => format!("there is no metric {missing} so far"),
        });
    messages.collect::<Vec<_>>().join("; ").into()
}

impl Rules {
    /// Returns the rules that read a metric that does not exist, for example because of a typo.
    ///
    /// Each item has the group name, the rule name, and a note that names the missing metric and
    /// the closest existing name. The note is cleared once the metric appears.
    ///
    /// A rule in a `RuleManager` also has a note if it reads further back than the manager's
    /// history reaches.
    ///
    /// ```
    /// # use tachometer::{Engine, History, ManualClock, Registry, rules::{RuleFile, RuleSettings, Rules}};
    /// # let registry = Registry::new();
    /// # let engine = Engine::builder().registry(&registry).manual(&ManualClock::at(std::time::Duration::from_secs(9))).start()?;
    /// # let history = History::builder().start(&engine)?;
    /// registry.counter("commits_total", "Commits.")?.inc();
    /// let file = RuleFile::parse("f.yml", "groups: [{name: g, rules: [{alert: Idle, expr: 'rate(comits_total[1m]) == 0'}]}]")?;
    /// let mut rules = Rules::new([file], RuleSettings::default());
    /// engine.refresh();
    /// rules.evaluate(9_000, &history);
    /// let notes: Vec<_> = rules.notes().collect();
    /// assert_eq!(notes, [("g", "Idle", "there is no metric comits_total so far, the nearest is commits_total")]);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn notes(&self) -> impl Iterator<Item = (&str, &str, &str)> {
        self.iter()
            .filter_map(|(group, rule, state)| Some((group.name(), rule.name(), state.note()?)))
    }

    /// Checks the metrics of rules that have had no result yet.
    pub(crate) fn check_metrics(&mut self, now_ms: i64, source: &dyn Source) {
        let mut is_any_due = false;
        for state in self.groups.iter_mut().flat_map(|group| &mut group.rules) {
            if state.status.series > 0 {
                state.metrics = MetricCheck { all_exist: true, ..MetricCheck::default() };
            }
            is_any_due |= state.metrics.is_check_due(now_ms);
        }
        if !is_any_due {
            return;
        }

        let registry = self.registry.as_ref().and_then(WeakRegistry::upgrade);
        // The names of the metrics that are known to exist without reading the source.
        let mut names: BTreeSet<String> = registry.iter().flat_map(registered_names).collect();
        names.extend([ALERTS, ALERTS_FOR_STATE].map(str::to_owned));
        let mut not_yet_recorded = BTreeSet::new();
        for (_, rule, state) in self.iter() {
            if !rule.is_alert && state.metrics.note.is_none() {
                let set = if state.status.series > 0 { &mut names } else { &mut not_yet_recorded };
                set.insert(rule.name.clone());
            }
        }

        let from_ms = now_ms.saturating_sub(duration_to_ms(self.settings.query.lookback));
        let stored_names =
            |matchers: &[Matcher]| source.label_values(METRIC_NAME, matchers, from_ms, now_ms).ok();
        // Returns whether a metric exists, or `None` if the source cannot be read.
        let has = |name: &str| {
            let matcher = Matcher::new(METRIC_NAME, MatchOp::Equal, name).ok()?;
            Some(names.contains(name) || !stored_names(&[matcher])?.is_empty())
        };
        let look_up = |name: &String| {
            if has(name)? {
                return Some(true);
            }
            self.diagnoser.announced_by(name).map_or(Some(false), has)
        };

        let mut exists_by_name: HashMap<String, Option<bool>> = HashMap::new();
        let mut failed_checks = Vec::new();
        for group_state in &mut self.groups {
            for (rule, state) in group_state.group.rules.iter().zip(&mut group_state.rules) {
                if !state.metrics.is_check_due(now_ms) {
                    continue;
                }
                // A metric that a recording rule has yet to record is not reported. It is checked
                // again later, because the recording rule's own inputs may turn out to be missing.
                let mut all_exist = true;
                let missing_names = missing_metrics(rule.query.root(), &mut |name| {
                    let exists = exists_by_name.entry(name.to_owned()).or_insert_with_key(look_up);
                    all_exist &= *exists == Some(true);
                    *exists != Some(false) || not_yet_recorded.contains(name)
                });
                let metrics = &mut state.metrics;
                let first = metrics.checked_ms.map_or(now_ms, |(first, _)| first);
                metrics.all_exist = all_exist;
                metrics.checked_ms = Some((first, now_ms));
                if missing_names.is_empty() {
                    metrics.note = None;
                } else {
                    failed_checks.push((missing_names, metrics));
                }
            }
        }

        // Without a registry, take the candidates for the closest name from the source.
        if registry.is_none() && !failed_checks.is_empty() {
            names.extend(stored_names(&[]).unwrap_or_default());
        }
        for (missing, metrics) in failed_checks {
            // Reuse the note if possible, because comparing with all names is slow.
            let note_key = (missing.join(" "), names.len());
            if metrics.note.is_none() || metrics.note_key != note_key {
                metrics.note = Some(describe(&missing, &names));
                metrics.note_key = note_key;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tachometer_query::Query;

    #[test]
    fn a_selector_needs_only_one_of_its_alternatives() {
        for (text, expected) in [
            (r#"{__name__="a" or __name__="up"}"#, &[][..]),
            (r#"{__name__="up" or __name__="a"}"#, &[]),
            (r#"rate({__name__="a" or job="db"}[1m])"#, &[]),
            (r#"{__name__="a" or __name__="b"}"#, &["a"]),
            (r#"a{job="db" or job="web"}"#, &["a"]),
        ] {
            let query = Query::parse(text).unwrap();
            assert_eq!(missing_metrics(query.root(), &mut |name| name == "up"), expected, "{text}");
        }
    }
}
