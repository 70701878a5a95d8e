//! The state machine of an alert, as in Prometheus. There is one alert for each label set that an
//! alerting rule's expression returns:
//!
//! - inactive → pending: the expression returns the label set;
//! - pending → firing: the expression has returned the label set for the `for` duration;
//! - pending → inactive: the expression no longer returns the label set;
//! - firing → pending: a reload has raised `for` above the alert's age;
//! - firing → resolved: the label set has been absent for `keep_firing_for`.
//!
//! A resolved alert is retained for [`RESOLVED_RETENTION`], and may become pending again.
//!
//! There are three differences from Prometheus. First, an alert does not end merely because its input
//! data is missing, or fire for that reason; see `windows.rs`. Second, a rule that has reached its
//! maximum number of alerts keeps its existing alerts and omits new ones. Third, a rule manager
//! keeps an alert pending until a newer sample confirms it; see `confirmation.rs`.

use super::evaluate::duration_to_ms;
use super::file::Rule;
use crate::rules::limits::{MAX_RULE_ALERTS, RESOLVED_RETENTION};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashMap};
use tachometer_query::{InstantSample, Labels};

/// The state of an alert.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum AlertState {
    /// The alert's condition does not hold.
    Inactive,
    /// The condition holds, but the `for` duration has not yet elapsed.
    Pending,
    /// The condition has held for at least the `for` duration.
    Firing,
    /// The alert was firing and has stopped. Prometheus has no separate state for such an alert: it
    /// calls the alert inactive, and reports it to Alertmanager as resolved.
    Resolved,
}

impl AlertState {
    /// Returns the lowercase name of the state, as used in the Prometheus `alertstate` label.
    pub fn as_str(self) -> &'static str {
        match self {
            AlertState::Inactive => "inactive",
            AlertState::Pending => "pending",
            AlertState::Firing => "firing",
            AlertState::Resolved => "resolved",
        }
    }
}

/// An alert for one label set.
#[derive(Clone, Debug, PartialEq)]
pub struct Alert {
    /// The labels of the expression's result and of the rule, plus `alertname`.
    pub labels: Labels,
    /// The rule's annotations, with their templates expanded.
    pub annotations: Labels,
    /// The current state: pending, firing or resolved.
    pub state: AlertState,
    /// The expression's value when the condition last held. As in Prometheus, this is 0 for a
    /// histogram.
    pub value: f64,
    /// The time the condition began to hold, in milliseconds since the Unix epoch.
    pub active_at_ms: i64,
    /// The time the alert began firing.
    pub fired_at_ms: Option<i64>,
    /// The time the alert resolved.
    pub resolved_at_ms: Option<i64>,
    /// The time since which the alert has been firing only because of `keep_firing_for`.
    pub keep_firing_since_ms: Option<i64>,
}

/// A change of an alert's state.
#[derive(Clone, Debug, PartialEq)]
pub struct Transition {
    /// The time of the change, in milliseconds since the Unix epoch.
    pub time_ms: i64,
    /// The name of the rule's group.
    pub group: String,
    /// The name of the rule.
    pub rule: String,
    /// The previous state.
    pub from: AlertState,
    /// The new state.
    pub to: AlertState,
    /// The alert after the change.
    pub alert: Alert,
    /// Whether a silence covered the alert at the time of the change.
    pub is_silenced: bool,
}

impl Alert {
    /// Creates an alert without annotations and with a value of 0.
    pub(crate) fn new(labels: Labels, state: AlertState, active_at_ms: i64) -> Alert {
        Alert {
            labels,
            annotations: Labels::empty(),
            state,
            value: 0.0,
            active_at_ms,
            fired_at_ms: None,
            resolved_at_ms: None,
            keep_firing_since_ms: None,
        }
    }

    /// Whether the alert is pending or firing.
    pub(crate) fn is_active(&self) -> bool {
        matches!(self.state, AlertState::Pending | AlertState::Firing)
    }
}

/// State changes, each with the previous state and the updated alert.
pub(crate) type StateChanges = Vec<(AlertState, Alert)>;

/// The samples that an expression has returned, by the labels of their alerts.
pub(crate) type Results = HashMap<Labels, InstantSample, foldhash::fast::RandomState>;

/// Updates a rule's alerts from the current result of its expression.
///
/// `annotate` updates the annotations of an alert from its sample, and is told whether the alert's state
/// changes. An active alert that is missing from `results` ends only if `has_cleared` returns
/// `true` for it. A pending alert fires only if `is_confirmed` does.
///
/// Returns the state changes, and the number of new alerts that were omitted because `max_alerts`
/// alerts were already active.
#[expect(clippy::too_many_arguments, reason = "the closures are the steps that need a query")]
pub(crate) fn advance(
    alerts: &mut BTreeMap<Labels, Alert>,
    mut results: Results,
    now_ms: i64,
    rule: &Rule,
    max_alerts: usize,
    has_cleared: impl Fn(&Alert) -> bool,
    is_confirmed: impl Fn(&Alert) -> bool,
    mut annotate: impl FnMut(&mut Alert, &InstantSample, bool),
) -> (StateChanges, usize) {
    let mut changes = Vec::new();
    let (for_ms, keep_firing_ms) = (duration_to_ms(rule.hold), duration_to_ms(rule.keep_firing));
    alerts.retain(|labels, alert| {
        if results.contains_key(labels) || (alert.is_active() && !has_cleared(alert)) {
            return true;
        }
        match alert.state {
            AlertState::Firing => {
                let since_ms = *alert.keep_firing_since_ms.get_or_insert(now_ms);
                if keep_firing_ms > 0 && now_ms.saturating_sub(since_ms) < keep_firing_ms {
                    return true;
                }
                alert.state = AlertState::Resolved;
                alert.resolved_at_ms = Some(now_ms);
                changes.push((AlertState::Firing, alert.clone()));
                true
            }
            AlertState::Resolved => {
                let resolved_at_ms = alert.resolved_at_ms.unwrap_or(now_ms);
                now_ms.saturating_sub(resolved_at_ms) <= duration_to_ms(RESOLVED_RETENTION)
            }
            AlertState::Pending | AlertState::Inactive => {
                alert.state = AlertState::Inactive;
                changes.push((AlertState::Pending, alert.clone()));
                false
            }
        }
    });

    let ended_count = changes.len();
    let mut update = |alert: &mut Alert, sample: InstantSample| {
        let elapsed_ms = now_ms.saturating_sub(alert.active_at_ms);
        let fires =
            alert.state != AlertState::Firing && elapsed_ms >= for_ms && is_confirmed(alert);
        alert.value = sample.value.as_float().unwrap_or(0.0);
        annotate(alert, &sample, fires || alert.state == AlertState::Inactive);

        alert.keep_firing_since_ms = None;
        if alert.state == AlertState::Inactive {
            alert.state = AlertState::Pending;
            changes.push((AlertState::Inactive, alert.clone()));
        }
        if fires {
            alert.state = AlertState::Firing;
            alert.fired_at_ms = Some(now_ms);
            changes.push((AlertState::Pending, alert.clone()));
        }
        // Also compare the time for which the alert was pending, so that a clock that is set back
        // does not count as a longer `for`.
        let fired_too_early = |fired_ms: i64| fired_ms.saturating_sub(alert.active_at_ms) < for_ms;
        if elapsed_ms < for_ms && alert.fired_at_ms.is_some_and(fired_too_early) {
            alert.state = AlertState::Pending;
            alert.fired_at_ms = None;
            changes.push((AlertState::Firing, alert.clone()));
        }
    };

    let mut room = max_alerts;
    for alert in alerts.values_mut().filter(|alert| alert.is_active()) {
        room = room.saturating_sub(1);
        if let Some(sample) = results.remove(&alert.labels) {
            update(alert, sample);
        }
    }
    let mut new = Vec::from_iter(results);
    new.sort_by(|a, b| a.0.cmp(&b.0));
    let omitted = new.len().saturating_sub(room);
    for (position, (labels, sample)) in new.into_iter().enumerate() {
        // A resolved alert starts again as a new one.
        alerts.remove(&labels);
        if position < room {
            let alert = Alert::new(labels.clone(), AlertState::Inactive, now_ms);
            update(alerts.entry(labels).or_insert(alert), sample);
        }
    }
    changes[ended_count..].sort_by(|a, b| a.1.labels.cmp(&b.1.labels));
    prune_resolved(alerts);
    (changes, omitted)
}

/// Drops the oldest resolved alerts if there are more than [`MAX_RULE_ALERTS`].
fn prune_resolved(alerts: &mut BTreeMap<Labels, Alert>) {
    let mut resolved_times: Vec<_> =
        alerts.values().filter_map(|alert| alert.resolved_at_ms).collect();
    if let Some(cutoff_index) = resolved_times.len().checked_sub(MAX_RULE_ALERTS + 1) {
        let (_, cutoff_ms, _) = resolved_times.select_nth_unstable(cutoff_index);
        alerts.retain(|_, alert| alert.resolved_at_ms.is_none_or(|time_ms| time_ms > *cutoff_ms));
    }
}

/// The rank of an alert's severity, where 0 is `page`, 1 is `critical`, and higher is less severe.
pub(crate) fn severity_rank(labels: &Labels) -> usize {
    crate::severity::rank(labels.get("severity").unwrap_or_default())
}
