//! Metrics that a rule reads and that are not there. In PromQL a misspelt name is no error: the rule results in nothing, and looks
//! well for ever.
//!
//! A metric is there if it has series, if a rule records it, or if this process has registered it: its first event may be yet to
//! come. What an expression can do without, thanks to `or`, `unless` or `absent`, is not missed.

use super::engine::Rules;
use super::evaluate::{ALERTS, ALERTS_FOR_STATE, millis};
use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use tachometer_engine::WeakRegistry;
use tachometer_engine::naming::registered_names;
use tachometer_limits::RULE_METRICS_PERIOD;
use tachometer_query::spelling::nearest;
use tachometer_query::syntax::Inspect;
use tachometer_query::syntax::{Node, Op};
use tachometer_query::{METRIC_NAME, MatchOp, Matcher, Source};

/// What is known of the metrics of one rule.
#[derive(Clone, Debug, Default)]
pub struct Metrics {
    /// Then they are not looked for again.
    are_there: bool,
    /// When they were looked for first, and last.
    looked_ms: Option<(i64, i64)>,
    /// Which are not there, and the nearest names that are.
    pub note: Option<Arc<str>>,
    /// What the note is about, and how many names there were to choose from.
    about: (String, usize),
}

impl Metrics {
    /// Often at first, as most come with a process's start.
    fn are_due(&self, now_ms: i64) -> bool {
        let is_over = |(first, last): (i64, i64)| {
            let passed = now_ms.saturating_sub(last);
            passed < 0 || passed >= last.saturating_sub(first).min(millis(RULE_METRICS_PERIOD))
        };
        !self.are_there && self.looked_ms.is_none_or(is_over)
    }
}

/// The metrics that `is_there` denies, and without which an expression results in nothing.
fn missed<'a>(node: &'a Node, is_there: &mut dyn FnMut(&str) -> bool) -> Vec<&'a str> {
    let mut all = |nodes: &[&'a Node]| -> Vec<&'a str> {
        nodes.iter().flat_map(|node| missed(node, is_there)).collect()
    };
    match node {
        Node::Selector(one) | Node::Matrix(one, _) => {
            let name = one.matchers.iter().find_map(Matcher::metric);
            name.filter(|name| !is_there(name)).into_iter().collect()
        }
        Node::Subquery(one) => all(&[&one.inner]),
        Node::Paren(inner) | Node::Negate(inner) => all(&[inner]),
        Node::Aggregate(one) => all(&[&one.inner]),
        Node::Binary(one) => match one.op {
            Op::Or if all(&[&one.rhs]).is_empty() => Vec::new(),
            Op::Or | Op::Unless => all(&[&one.lhs]),
            _ => all(&[&one.lhs, &one.rhs]),
        },
        Node::Call(name, _, args) if !name.starts_with("absent") => {
            all(&args.iter().collect::<Vec<_>>())
        }
        _ => Vec::new(),
    }
}

/// Whether a metric had series lately, if the source can be read.
fn has_series(source: &dyn Source, name: &str, (from_ms, now_ms): (i64, i64)) -> Option<bool> {
    let name = Matcher::new(METRIC_NAME, MatchOp::Equal, name).ok()?;
    Some(!source.label_values(METRIC_NAME, &[name], from_ms, now_ms).ok()?.is_empty())
}

fn described(missing: &[&str], names: &BTreeSet<String>) -> Arc<str> {
    let described =
        missing.iter().map(|missing| match nearest(missing, names.iter().map(String::as_str)) {
            Some(name) => format!("there is no metric {missing} so far, the nearest is {name}"),
            None => format!("there is no metric {missing} so far"),
        });
    described.collect::<Vec<_>>().join("; ").into()
}

impl Rules {
    /// Returns the rules that read a metric that does not exist, for example because of a typo.
    ///
    /// Each item has the group name, the rule name, and a message that names the missing metric and
    /// the closest existing name. A note is cleared once the metric appears.
    ///
    /// The rules of a `RuleManager` also have a note if they read further back than its history
    /// reaches.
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
        self.groups.iter().flat_map(|running| {
            let rules = running.group.rules.iter().zip(&running.rules);
            rules.filter_map(|(rule, state)| {
                Some((running.group.name(), rule.name(), state.note()?))
            })
        })
    }

    /// Looks for the metrics of rules that had no result so far.
    pub(crate) fn look_for_metrics(&mut self, now_ms: i64, source: &dyn Source) {
        let Rules { groups, registry, settings, .. } = self;
        let mut is_any_due = false;
        for state in groups.iter_mut().flat_map(|group| &mut group.rules) {
            if state.status.series > 0 {
                state.metrics = Metrics { are_there: true, ..Metrics::default() };
            }
            is_any_due |= state.metrics.are_due(now_ms);
        }
        if !is_any_due {
            return;
        }
        let rules = groups.iter().flat_map(|one| one.group.rules.iter().zip(&one.rules));
        let made = rules.filter(|(rule, state)| !rule.is_alert && state.metrics.note.is_none());
        let (there, made): (Vec<_>, Vec<_>) = made.partition(|(_, state)| state.status.series > 0);
        let made: HashSet<String> = made.iter().map(|(rule, _)| rule.name.clone()).collect();
        let registry = registry.as_ref().and_then(WeakRegistry::upgrade);
        let mut names: BTreeSet<String> = registry.iter().flat_map(registered_names).collect();
        names.extend(there.iter().map(|(rule, _)| rule.name.clone()));
        names.extend([ALERTS, ALERTS_FOR_STATE].map(str::to_owned));
        let time = (now_ms.saturating_sub(millis(settings.query.lookback)), now_ms);
        let mut known: HashMap<String, Option<bool>> = HashMap::new();
        let mut missing = Vec::new();
        for running in groups {
            for (rule, state) in running.group.rules.iter().zip(&mut running.rules) {
                if !state.metrics.are_due(now_ms) {
                    continue;
                }
                // What a rule is to record may come, or not, if that one misses something.
                let mut are_there = true;
                let found = missed(rule.query.root(), &mut |name| {
                    let is_there = known.entry(name.to_owned()).or_insert_with(|| {
                        if names.contains(name) {
                            Some(true)
                        } else {
                            has_series(source, name, time)
                        }
                    });
                    are_there &= *is_there == Some(true);
                    *is_there != Some(false) || made.contains(name)
                });
                let metrics = &mut state.metrics;
                let first = metrics.looked_ms.map_or(now_ms, |(first, _)| first);
                (metrics.are_there, metrics.looked_ms) = (are_there, Some((first, now_ms)));
                match found.is_empty() {
                    true => metrics.note = None,
                    false => missing.push((found, metrics)),
                }
            }
        }
        if registry.is_none() && !missing.is_empty() {
            names.extend(source.label_values(METRIC_NAME, &[], time.0, time.1).unwrap_or_default());
        }
        for (missing, metrics) in missing {
            // Comparing with all names takes time.
            let about = (missing.join(" "), names.len());
            if metrics.note.is_none() || metrics.about != about {
                (metrics.note, metrics.about) = (Some(described(&missing, &names)), about);
            }
        }
    }
}
