//! Notices about pending alerts, for the handlers that opt in to them.

use super::notification::Notice;
use crate::rules::{AlertState, Evaluation, Rules, Transition};
use std::sync::Arc;

/// Returns notices for the alerts that became pending, or stopped being pending without firing.
///
/// The first list precedes the notices about firing alerts. The second follows them, and has the
/// alerts that went from firing to pending. All handlers are first told that those are inactive.
pub(super) fn notices(evaluation: &Evaluation, rules: &Rules) -> [Vec<Arc<Notice>>; 2] {
    let mut notices = [Vec::new(), Vec::new()];
    for transition in &evaluation.transitions {
        let has_fired = !matches!(transition.to, AlertState::Pending | AlertState::Inactive);
        if !has_fired && !transition.is_silenced {
            let was_firing = transition.from == AlertState::Firing;
            notices[usize::from(was_firing)].push(Arc::new(Notice {
                time_ms: transition.time_ms,
                file: file_of(transition, rules),
                group: transition.group.clone(),
                rule: transition.rule.clone(),
                from: if was_firing { AlertState::Inactive } else { transition.from },
                to: transition.alert.state,
                alert: transition.alert.clone(),
            }));
        }
    }
    notices
}

/// Returns the file of the rule whose alert became pending or inactive, or an empty string if its
/// group no longer exists.
///
/// A transition does not include its file, and several files can have a group of the same name.
/// Among those groups, this function prefers a group that has the rule. If several do, it prefers a
/// group whose alerts are consistent with the transition.
fn file_of(transition: &Transition, rules: &Rules) -> String {
    let candidates = rules.groups.iter().filter(|state| state.group.name() == transition.group);
    let best = candidates.min_by_key(|group_state| {
        let (mut has_rule, mut has_alert) = (false, false);
        for (rule, state) in group_state.group.rules().iter().zip(&group_state.rules) {
            if rule.name() == transition.rule {
                has_rule = true;
                has_alert |= state.alerts.contains_key(&transition.alert.labels);
            }
        }
        // A rule discards an alert that becomes inactive.
        let should_have_alert = transition.to == AlertState::Pending;
        // The lowest key wins, and `false` sorts before `true`.
        (!has_rule, has_alert != should_have_alert)
    });
    best.map(|group_state| group_state.file.clone()).unwrap_or_default()
}
