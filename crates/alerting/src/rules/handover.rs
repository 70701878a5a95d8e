//! Passes alerts between rules of the same name, after a reload or a restart.
//!
//! Only its result shows which alerts a rule has. While a rule holds alerts that were
//! [placed](super::orphans) with it, all rules of its name are therefore queried before each
//! evaluation, and an alert moves to those that return its labels.

use super::alert::{Alert, AlertState};
use super::engine::RuleSettings;
use super::evaluate::{RuleContext, duration_to_ms};
use super::orphans::{Position, may_select, shared_label_count};
use super::rule_state::{GroupState, RuleState};
use super::text_budget::TextBudget;
use super::windows::{Interruption, WindowCheck};
use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use tachometer_query::Labels;

/// How certain it is that the alerts of a rule are its own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Tenure {
    #[default]
    Certain,
    /// Some come from a rule with the same expression.
    Likely,
    /// Some come from a rule with another expression.
    Guessed,
}

/// Returns the positions of the alerting rules, by their names.
pub(super) fn alert_rules_by_name(groups: &[GroupState]) -> HashMap<String, Vec<Position>> {
    let mut by_name = HashMap::<_, Vec<_>>::new();
    for (group_index, group) in groups.iter().enumerate() {
        for (index, rule) in group.group.rules.iter().enumerate() {
            if rule.is_alert {
                by_name.entry(rule.name.clone()).or_default().push((group_index, index));
            }
        }
    }
    by_name
}

/// Gives a copy of `alert` to a rule, unless its own alert with those labels has come further.
pub(super) fn adopt(
    state: &mut RuleState,
    alert: &Alert,
    restored_ms: Option<i64>,
    tenure: Tenure,
) {
    let progress = |alert: &Alert| {
        let is_firing = alert.state == AlertState::Firing;
        (is_firing, alert.is_active(), alert.resolved_at_ms, Reverse(alert.active_at_ms))
    };
    if state.alerts.get(&alert.labels).is_none_or(|own| progress(alert) > progress(own)) {
        state.alerts.insert(alert.labels.clone(), alert.clone());
    }
    state.restored_ms = state.restored_ms.max(restored_ms);
    state.tenure = state.tenure.max(tenure);
}

/// What one rule's expression returns before the evaluation.
struct Preview {
    position: Position,
    /// The labels of the rule's alerts, or `None` if it fails.
    returned: Option<HashSet<Labels>>,
    /// The labels of the alerts for which the rule's windows are not full yet.
    undecided: HashSet<Labels>,
}

impl Preview {
    fn returns(&self, labels: &Labels) -> bool {
        self.returned.as_ref().is_some_and(|returned| returned.contains(labels))
    }

    /// Whether the rule may return `labels` once it has its input.
    fn lacks_input(&self, labels: &Labels) -> bool {
        self.returned.is_none() || self.undecided.contains(labels)
    }
}

/// Moves the alerts whose rule is uncertain to the rules that return them at the end of `windows`.
pub(super) fn hand_over(
    groups: &mut [GroupState],
    windows: WindowCheck<'_>,
    settings: &RuleSettings,
) {
    if groups.iter().flat_map(|group| &group.rules).all(|state| state.tenure == Tenure::Certain) {
        return;
    }
    for positions in alert_rules_by_name(groups).into_values() {
        let is_certain =
            |&(group, index): &Position| groups[group].rules[index].tenure == Tenure::Certain;
        if let [(group, index)] = positions[..] {
            groups[group].rules[index].tenure = Tenure::Certain;
        } else if !positions.iter().all(is_certain) {
            let previews = preview(groups, &positions, windows, settings);
            move_alerts(groups, &previews);
        }
    }
}

fn preview(
    groups: &mut [GroupState],
    positions: &[Position],
    windows: WindowCheck<'_>,
    settings: &RuleSettings,
) -> Vec<Preview> {
    let WindowCheck { source, end_ms: now_ms, .. } = windows;
    let mut text_budget = TextBudget::new(groups);
    let mut previews = Vec::new();
    for &(group, index) in positions {
        let offset_ms = duration_to_ms(groups[group].group.query_offset());
        let query_time_ms = now_ms.saturating_sub(offset_ms);
        let context = RuleContext {
            source,
            settings,
            now_ms,
            query_time_ms,
            limit: 0,
            lacks_input: false,
            evidence: None,
            diagnoser: None,
            is_from_bundle: false,
            refresh: super::refresh::Refresh::Always,
            windows: WindowCheck { end_ms: query_time_ms, ..windows },
        };
        let states = || positions.iter().map(|&(group, index)| &groups[group].rules[index]);
        let interruption = Interruption {
            restored_ms: states().filter_map(|state| state.restored_ms).max(),
            outdated_until_ms: states().filter_map(|state| state.outdated_until_ms).max(),
        };
        let alerts = Vec::from_iter(states().flat_map(|state| state.alerts.values()));
        let own_windows = &groups[group].rules[index].windows;
        let undecided = context.windows.undecided(own_windows, interruption, &alerts);

        let GroupState { group: definition, rules, .. } = &mut groups[group];
        let rule = &definition.rules[index];
        let returned = text_budget.with_allowance(&mut rules[index], |_, allowance| {
            let samples = context.query_at(&rule.query, context.query_time_ms).ok()?;
            samples
                .iter()
                .map(|sample| context.alert_labels(rule, sample, allowance).ok())
                .collect()
        });
        previews.push(Preview { position: (group, index), returned, undecided });
    }
    previews
}

/// Moves alerts among the rules of one name. A rule stays uncertain while it has an active alert
/// that no rule returns.
fn move_alerts(groups: &mut [GroupState], previews: &[Preview]) {
    let mut moves = Vec::new();
    for holder in previews {
        let state = &mut groups[holder.position.0].rules[holder.position.1];
        let (tenure, restored_ms) = (std::mem::take(&mut state.tenure), state.restored_ms);
        if tenure == Tenure::Certain {
            continue;
        }
        let is_doubtful = |alert: &mut Alert| {
            alert.is_active() && (tenure == Tenure::Guessed || !holder.returns(&alert.labels))
        };
        let mut doubtful = Vec::new();
        state.alerts.retain(|_, alert| {
            doubtful.extend(is_doubtful(alert).then(|| alert.clone()));
            !is_doubtful(alert)
        });
        moves.extend(doubtful.into_iter().map(|alert| (holder, alert, restored_ms, tenure)));
    }

    for (holder, alert, restored_ms, tenure) in moves {
        let labels = &alert.labels;
        let mut is_returned = false;
        for preview in previews.iter().filter(|preview| preview.returns(labels)) {
            let (group, index) = preview.position;
            adopt(&mut groups[group].rules[index], &alert, restored_ms, Tenure::Certain);
            is_returned = true;
        }
        if !is_returned {
            // A rule that lacks the alert's input keeps it firing. Any other rule ends it.
            let may_return = |preview: &&Preview| {
                let rule = &groups[preview.position.0].group.rules[preview.position.1];
                tenure == Tenure::Guessed
                    && preview.lacks_input(labels)
                    && shared_label_count(rule, labels).is_some()
                    && may_select(rule, labels)
            };
            let keeper = [holder].into_iter().chain(previews).find(may_return).unwrap_or(holder);
            let (group, index) = keeper.position;
            let states = previews.iter().map(|one| &groups[one.position.0].rules[one.position.1]);
            let restored_ms = states.filter_map(|state| state.restored_ms).max();
            adopt(&mut groups[group].rules[index], &alert, restored_ms, tenure);
        }
    }
}
