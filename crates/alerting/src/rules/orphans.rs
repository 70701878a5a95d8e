//! Finds the rule for alerts that have lost theirs, in a reload or a restart.
//!
//! An alert is identified by its labels. It therefore goes to a rule that can produce those labels,
//! wherever that rule is. The expression, file, group and position only choose among such rules.

use super::alert::{Alert, AlertState};
use super::engine::{Evaluation, GroupState, RuleState};
use super::file::Rule;
use super::silence::Silences;
use super::state::adjust_for_gap;
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, HashSet};
use tachometer_query::Labels;

/// The index of a group, and that of a rule in the group.
pub(crate) type Position = (usize, usize);

/// Describes the rule that had an alert.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Origin {
    pub(crate) file: String,
    pub(crate) group: String,
    pub(crate) index: usize,
    pub(crate) rule: String,
    pub(crate) expr: String,
}

impl Origin {
    pub(crate) fn new(group: &GroupState, index: usize) -> Origin {
        let rule = &group.group.rules[index];
        Origin {
            file: group.file.clone(),
            group: group.group.name.clone(),
            index,
            rule: rule.name.clone(),
            expr: rule.query.text().to_owned(),
        }
    }
}

/// The alerts of one former rule.
#[derive(Debug)]
pub(crate) struct Orphan {
    pub(crate) origin: Origin,
    pub(crate) alerts: BTreeMap<Labels, Alert>,
    /// See [`RuleState::restored_ms`]. While the alerts wait, this follows the evaluations.
    pub(crate) restored_ms: Option<i64>,
    /// Until when the alerts wait for their rule, which a restarted program may load at any time.
    /// `None` if the rule was removed.
    pub(crate) wait_until_ms: Option<i64>,
}

/// How well a rule suits an [`Orphan`]. Greater is better, and the fields are in order of
/// importance.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Fit {
    shared_label_count: usize,
    is_same_expr: bool,
    is_free: bool,
    /// Whether the group, the file and the index are the same.
    is_same_location: [bool; 3],
    position: Reverse<Position>,
}

impl Orphan {
    /// Returns the position of the former rule, if it seems to be unchanged.
    fn former_position(&self, groups: &[GroupState]) -> Option<Position> {
        let Origin { file, group, index, .. } = &self.origin;
        let is_same = |state: &GroupState| state.file == *file && state.group.name == *group;
        let group_index = groups.iter().position(is_same)?;
        let rule = groups[group_index].group.rules.get(*index)?;
        self.shared_label_count(rule)?;
        (rule.is_alert && Origin::new(&groups[group_index], *index) == self.origin)
            .then_some((group_index, *index))
    }

    /// Rates the rule at `position`, which has the alerts' name. Returns `None` if it cannot
    /// produce the alerts, or is a different rule that `is_free` shows to have a predecessor of its
    /// own.
    fn fit(&self, groups: &[GroupState], position: Position, is_free: bool) -> Option<Fit> {
        let (origin, group, index) = (&self.origin, &groups[position.0], position.1);
        let rule = &group.group.rules[index];
        let shared_label_count = self.shared_label_count(rule)?;
        let is_same_expr = rule.query.text() == origin.expr;
        let overlaps = || self.alerts.keys().any(|key| group.rules[index].alerts.contains_key(key));
        (is_same_expr || is_free || overlaps()).then_some(Fit {
            shared_label_count,
            is_same_expr,
            is_free,
            is_same_location: [
                group.group.name == origin.group,
                group.file == origin.file,
                index == origin.index,
            ],
            position: Reverse(position),
        })
    }

    /// Returns how many of the labels that `rule` sets the alerts have, or `None` if the rule sets
    /// a constant label that they do not have.
    fn shared_label_count(&self, rule: &Rule) -> Option<usize> {
        // All alerts of a rule have the same constant labels.
        let labels = self.alerts.keys().next()?;
        let mut count = 0;
        for (name, text) in rule.labels().filter(|(name, _)| *name != "alertname") {
            let value = labels.get(name);
            if !text.contains("{{") && value.unwrap_or_default() != text {
                return None;
            }
            count += usize::from(value.is_some());
        }
        Some(count)
    }

    /// Gives the alerts to a rule. If it has an alert with the same labels, as the duplicate of a
    /// rule does, the one that has come further is kept.
    fn merge_into(self, state: &mut RuleState) {
        let progress =
            |alert: &Alert| (alert.state == AlertState::Firing, Reverse(alert.active_at_ms));
        state.restored_ms = state.restored_ms.max(self.restored_ms);
        for (labels, alert) in self.alerts {
            let is_further = |own: &Alert| {
                own.is_active() && alert.is_active() && progress(&alert) > progress(own)
            };
            if state.alerts.get(&labels).is_none_or(is_further) {
                state.alerts.insert(labels, alert);
            }
        }
    }
}

/// The alerts that have no rule.
#[derive(Debug, Default)]
pub(crate) struct Orphans(pub(crate) Vec<Orphan>);

impl Orphans {
    /// Moves alerts to the rules in `groups` that can produce them. `taken` holds the rules that
    /// already have the alerts of their own predecessor.
    pub(crate) fn place(&mut self, groups: &mut [GroupState], mut taken: HashSet<Position>) {
        let mut by_name = HashMap::<String, Vec<Position>>::new();
        for (group_index, group) in groups.iter().enumerate() {
            for (index, rule) in group.group.rules.iter().enumerate() {
                if rule.is_alert {
                    by_name.entry(rule.name.clone()).or_default().push((group_index, index));
                }
            }
        }

        // If all rules of a name are where they were, as after most restarts, there is no choice.
        let positions = Vec::from_iter(self.0.iter().map(|orphan| orphan.former_position(groups)));
        let moved = self.0.iter().zip(&positions).filter(|(_, position)| position.is_none());
        let moved_names: HashSet<_> = moved.map(|(orphan, _)| orphan.origin.rule.clone()).collect();
        for (orphan, position) in std::mem::take(&mut self.0).into_iter().zip(positions) {
            match position.filter(|_| !moved_names.contains(&orphan.origin.rule)) {
                Some((group, index)) => orphan.merge_into(&mut groups[group].rules[index]),
                None => self.0.push(orphan),
            }
        }

        // Unchanged expressions go first, so that an edited rule does not take their place.
        for needs_same_expr in [true, false] {
            for orphan in std::mem::take(&mut self.0) {
                let candidates = by_name.get(&orphan.origin.rule).into_iter().flatten();
                let fit = |&position| orphan.fit(groups, position, !taken.contains(&position));
                match candidates.filter_map(fit).max() {
                    Some(Fit { is_same_expr, position: Reverse((group, index)), .. })
                        if is_same_expr || !needs_same_expr =>
                    {
                        taken.insert((group, index));
                        orphan.merge_into(&mut groups[group].rules[index]);
                    }
                    _ => self.0.push(orphan),
                }
            }
        }
    }

    /// Ends the alerts that no longer wait for a rule. Firing alerts are reported as resolved, and
    /// pending alerts as inactive.
    pub(crate) fn end_alerts(&mut self, now_ms: i64, silences: &Silences, out: &mut Evaluation) {
        let is_over = |orphan: &mut Orphan| orphan.wait_until_ms.is_none_or(|end| now_ms >= end);
        for Orphan { origin, alerts, .. } in self.0.extract_if(.., is_over) {
            for mut alert in alerts.into_values().filter(Alert::is_active) {
                let from = alert.state;
                if from == AlertState::Firing {
                    alert.state = AlertState::Resolved;
                    alert.resolved_at_ms = Some(now_ms);
                } else {
                    alert.state = AlertState::Inactive;
                }
                let (group, rule) = (origin.group.clone(), origin.rule.clone());
                out.push_transition(now_ms, group, rule, from, alert, silences);
            }
        }
        // Like downtime, the wait does not count towards `for`.
        for orphan in &mut self.0 {
            let since_ms = orphan.restored_ms.replace(now_ms).unwrap_or(now_ms);
            for alert in orphan.alerts.values_mut() {
                adjust_for_gap(alert, now_ms.saturating_sub(since_ms));
            }
        }
    }

    /// Whether an alert with these labels waits for its rule.
    #[cfg(feature = "notify")]
    pub(crate) fn contains(&self, labels: &Labels) -> bool {
        self.0.iter().any(|orphan| orphan.alerts.contains_key(labels))
    }
}
