//! Replaces the rules when files are reloaded, without interrupting their alerts.
//!
//! As in Prometheus, a rule with the same file, group, name and labels keeps its alerts and its
//! status, whatever else changed. If several rules are equal in these respects, the old and new
//! ones are paired in order. If a rule was removed, the next evaluation resolves its alerts and
//! marks its series as stale.

use super::alert::{Alert, AlertState};
use super::engine::{Evaluation, GroupState, RuleState, Rules};
use super::file::{Rule, RuleFile};
use super::silence::Silences;
use std::collections::{HashMap, HashSet, VecDeque};
use std::mem;
use tachometer_query::Labels;

/// The alerts and series of removed rules, which the next evaluation ends.
#[derive(Debug, Default)]
pub(crate) struct RemovedRules {
    /// The pending and firing alerts, each with the names of its group and rule.
    alerts: Vec<(String, String, Alert)>,
    series: HashSet<Labels>,
}

/// Identifies a rule across reloads: whether it is an alerting rule, its name, and its unexpanded
/// labels.
fn identity(rule: &Rule) -> (bool, &str, Vec<(&str, &str)>) {
    (rule.is_alert(), rule.name(), rule.labels().collect())
}

impl RemovedRules {
    fn add_rule(&mut self, group: &str, rule: &str, state: RuleState) {
        let alerts = state.alerts.into_values().filter(Alert::is_active);
        self.alerts.extend(alerts.map(|alert| (group.to_owned(), rule.to_owned(), alert)));
        self.series.extend(state.last_series.iter().cloned());
    }

    /// Reports the firing alerts as resolved, and the pending alerts as inactive.
    pub(crate) fn end_alerts(&mut self, now_ms: i64, silences: &Silences, out: &mut Evaluation) {
        for (group, rule, mut alert) in mem::take(&mut self.alerts) {
            let from = alert.state;
            if from == AlertState::Firing {
                alert.state = AlertState::Resolved;
                alert.resolved_at_ms = Some(now_ms);
            } else {
                alert.state = AlertState::Inactive;
            }
            out.push_transition(now_ms, group, rule, from, alert, silences);
        }
    }

    /// Takes the series of the removed rules, and returns those that no rule in `groups` records.
    pub(crate) fn take_ended_series(&mut self, groups: &[GroupState]) -> Vec<Labels> {
        let mut series = mem::take(&mut self.series);
        if !series.is_empty() {
            let rules = groups.iter().flat_map(|group| &group.rules);
            let recorded: HashSet<_> = rules.flat_map(|state| &*state.last_series).collect();
            series.retain(|labels| !recorded.contains(labels));
        }
        series.into_iter().collect()
    }
}

impl Rules {
    /// Replaces all rules with those in `files`.
    ///
    /// A rule with the same file, group, name and labels keeps its alerts and its status, even if
    /// its expression changed. For removed rules, the next evaluation reports firing alerts as
    /// resolved and pending alerts as inactive, and marks their series as stale. Silences are kept.
    ///
    /// ```
    /// # use tachometer::{Engine, History, Registry};
    /// # let engine = Engine::builder().registry(&Registry::new()).start()?;
    /// # let history = History::builder().start(&engine)?;
    /// use tachometer::rules::{AlertState, RuleFile, RuleSettings, Rules};
    /// let file = |text| RuleFile::parse("raft.yml", text);
    /// let rule = "groups: [{name: g, rules: [{alert: A, expr: vector(1)}]}]";
    /// let mut rules = Rules::new([file(rule)?], RuleSettings::default());
    /// rules.evaluate(1_000, &history);
    /// rules.replace([file(&rule.replace("vector(1)", "vector(2)"))?]);
    /// assert!(rules.evaluate(2_000, &history).transitions.is_empty(), "the alert keeps firing");
    /// rules.replace([]);
    /// assert_eq!(rules.evaluate(3_000, &history).transitions[0].to, AlertState::Resolved);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn replace(&mut self, files: impl IntoIterator<Item = RuleFile>) {
        let old_groups =
            mem::replace(&mut self.groups, GroupState::from_files(files, &self.settings));
        for old in old_groups {
            let is_same_group =
                |new: &&mut GroupState| new.file == old.file && new.group.name == old.group.name;
            // The indices of the new rules that are not yet paired with an old rule, by identity.
            let mut indices: HashMap<_, VecDeque<usize>> = HashMap::new();
            let mut new_states: &mut [RuleState] = &mut [];
            if let Some(new) = self.groups.iter_mut().find(is_same_group) {
                new.interval_number = old.interval_number;
                new.last_evaluation = old.last_evaluation;
                for (index, rule) in new.group.rules.iter().enumerate() {
                    indices.entry(identity(rule)).or_default().push_back(index);
                }
                new_states = &mut new.rules;
            }

            for (rule, state) in old.group.rules.iter().zip(old.rules) {
                if let Some(index) = indices.get_mut(&identity(rule)).and_then(VecDeque::pop_front)
                {
                    // Reset the state that depends on the expression, which may have changed.
                    let (metrics, bindings) = Default::default();
                    new_states[index] = RuleState { metrics, bindings, ..state };
                } else {
                    self.removed.add_rule(&old.group.name, &rule.name, state);
                }
            }
        }
    }
}
