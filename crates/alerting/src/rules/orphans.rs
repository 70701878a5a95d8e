//! Finds the rule for alerts that have lost theirs, in a reload or a restart.
//!
//! An alert is identified by its labels. Each is first given to the rule that is most likely to
//! return those labels, so that it is visible at once. The next evaluation
//! [corrects](super::handover) that guess.

use super::alert::{Alert, AlertState};
use super::engine::Evaluation;
use super::file::Rule;
use super::handover::{Tenure, adopt, alert_rules_by_name};
use super::presence::may_match;
use super::rule_state::GroupState;
use super::silence::Silences;
use super::state::adjust_for_gap;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use tachometer_query::Labels;
use tachometer_query::syntax::Inspect;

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
    /// See `RuleState::restored_ms`. While the alerts wait, this follows the evaluations.
    pub(crate) restored_ms: Option<i64>,
    /// Until when the alerts wait for their rule, which a restarted program may load at any time.
    /// `None` if the rule was removed.
    pub(crate) wait_until_ms: Option<i64>,
}

/// Returns how many of the labels that `rule` sets are among `labels`, or `None` if the rule sets a
/// constant label that is not.
pub(super) fn shared_label_count(rule: &Rule, labels: &Labels) -> Option<usize> {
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

/// Whether `rule` has a selector that does not contradict the `labels` of an alert.
pub(super) fn may_select(rule: &Rule, labels: &Labels) -> bool {
    rule.query.any_selector(|matchers, _| may_match(matchers, labels))
}

impl Origin {
    /// Rates rule `index` of `group` as the rule of the alert with `labels`. Greater is better.
    /// Returns `None` if the rule cannot produce the alert.
    fn fit(&self, group: &GroupState, index: usize, labels: &Labels) -> Option<impl Ord + use<>> {
        let rule = &group.group.rules[index];
        Some((
            shared_label_count(rule, labels)?,
            rule.query.text() == self.expr,
            may_select(rule, labels),
            [group.group.name == self.group, group.file == self.file, index == self.index],
        ))
    }
}

/// The alerts that have no rule.
#[derive(Debug, Default)]
pub(crate) struct Orphans(pub(crate) Vec<Orphan>);

impl Orphans {
    /// Moves each alert to the rule in `groups` that is most likely to produce it, if any can.
    pub(crate) fn place(&mut self, groups: &mut [GroupState]) {
        let by_name = alert_rules_by_name(groups);
        for Orphan { origin, alerts, restored_ms, wait_until_ms } in &mut self.0 {
            let Some(candidates) = by_name.get(&origin.rule) else { continue };
            alerts.retain(|labels, alert| {
                let fit = |&(group, index): &Position| {
                    Some((origin.fit(&groups[group], index, labels)?, Reverse((group, index))))
                };
                let Some((_, Reverse((group, index)))) = candidates.iter().filter_map(fit).max()
                else {
                    return true;
                };
                let GroupState { group, rules, .. } = &mut groups[group];
                let is_same_expr = group.rules[index].query.text() == origin.expr;
                let tenure = if is_same_expr { Tenure::Likely } else { Tenure::Guessed };
                adopt(&mut rules[index], alert, *restored_ms, tenure);
                false
            });
            // If the rule is loaded but has other labels now, there is nothing to wait for.
            let is_former_group = |&(group, _): &Position| {
                groups[group].file == origin.file && groups[group].group.name == origin.group
            };
            if candidates.iter().any(is_former_group) {
                *wait_until_ms = None;
            }
        }
        self.0.retain(|orphan| !orphan.alerts.is_empty());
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
