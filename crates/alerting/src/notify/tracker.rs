//! Tracks which alerts have been reported, and determines the notifications that are due after an
//! evaluation. The tracker only inspects and copies alerts, because it runs on the thread that
//! evaluates rules and must not delay that thread.
//!
//! Alertmanager handlers follow Prometheus's `rules/alerting.go`: an alert is sent as soon as it
//! fires or resolves, and again after each resend delay until the rule manager discards it. Other
//! handlers receive only state changes. Silenced alerts are not sent. When a silence ends, the
//! alerts that it held back are sent to every handler if they are still firing.

use super::notification::{
    GroupChange, Notice, PostableAlert, ReportedAlert, starts_ms, with_external_labels,
};
use crate::rules::{Alert, AlertState, Evaluation, Rules, Transition, duration_to_ms};
use std::cell::OnceCell;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use tachometer_net::url::encode_form;
use tachometer_query::Labels;

/// The kinds of notification that the handlers need, and the labels to add to them.
#[derive(Clone, Debug, Default)]
pub(super) struct Subscriptions {
    /// The resend delay of each Alertmanager handler, in milliseconds.
    pub(super) resend_delays_ms: Vec<i64>,
    /// Whether any handler needs one message per rule group, as a webhook does.
    pub(super) needs_groups: bool,
    /// Whether any handler needs pending alerts.
    pub(super) needs_pending: bool,
    /// The default external labels, which are added to alerts to identify their sender. A label of
    /// the same name in the rules' settings takes precedence.
    pub(super) default_external_labels: Labels,
}

/// The notifications that are due after one evaluation.
#[derive(Debug, Default)]
pub(super) struct DueNotifications {
    /// The alerts for each Alertmanager handler, in the order of
    /// [`Subscriptions::resend_delays_ms`].
    pub(super) postable_alerts: Vec<Vec<Arc<PostableAlert>>>,
    /// The state changes for logs and callbacks.
    pub(super) notices: Vec<Arc<Notice>>,
    /// The changes to each rule group, for webhooks.
    pub(super) group_changes: Vec<Arc<GroupChange>>,
}

#[derive(Debug, Default)]
pub(super) struct Tracker {
    pub(super) subscriptions: Subscriptions,
    alerts: BTreeMap<RuleId, HashMap<Labels, TrackedAlert>>,
    /// The number of the current evaluation. The first is 1.
    evaluation_number: u64,
}

/// Identifies a rule, even after the rule files have been reloaded.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct RuleId {
    file: String,
    group: String,
    /// The number of earlier rules in the group that have the same name. Unlike the rule's index,
    /// this number does not change when rules with other names are added or removed.
    occurrence: usize,
    rule: String,
}

/// The notification state of one alert.
#[derive(Debug)]
struct TrackedAlert {
    /// The number of the last evaluation that included the alert.
    last_evaluation: u64,
    /// When the alert started firing. If a later evaluation gives a different time, the alert has
    /// resolved and fired again.
    fired_at_ms: Option<i64>,
    /// A copy of the alert from when it was reported as firing. `None` until then, and again once
    /// the alert has resolved.
    reported: Option<ReportedAlert>,
    /// When the alert was last queued for each Alertmanager handler.
    last_queued_ms: Vec<Option<i64>>,
}

/// The changed alerts, by file and group.
type ChangesByGroup = BTreeMap<(String, String), Vec<ReportedAlert>>;

impl Tracker {
    /// Returns the notifications that are due after this evaluation. `dropped_alerts` holds the
    /// firing alerts whose notifications were dropped.
    pub(super) fn process_evaluation(
        &mut self,
        now_ms: i64,
        evaluation: &Evaluation,
        rules: &Rules,
        dropped_alerts: &HashSet<Labels>,
    ) -> DueNotifications {
        self.evaluation_number += 1;
        let mut due = DueNotifications::default();
        due.postable_alerts.resize_with(self.subscriptions.resend_delays_ms.len(), Vec::new);
        if self.subscriptions.needs_pending {
            due.notices = pending_notices(evaluation, rules);
        }

        let mut changed = ChangesByGroup::new();
        let external_labels = with_external_labels(
            &rules.settings().external_labels,
            &self.subscriptions.default_external_labels,
        );
        for group_state in &rules.groups {
            let group_rules = group_state.group.rules();
            for (index, (rule, state)) in group_rules.iter().zip(&group_state.rules).enumerate() {
                if state.alerts.is_empty() {
                    continue;
                }
                let earlier_rules = group_rules[..index].iter();
                let rule_id = RuleId {
                    file: group_state.file.clone(),
                    group: group_state.group.name().to_owned(),
                    occurrence: earlier_rules.filter(|other| other.name() == rule.name()).count(),
                    rule: rule.name().to_owned(),
                };
                let context = RuleContext {
                    now_ms,
                    rules,
                    dropped_alerts,
                    external_labels: &external_labels,
                    interval_ms: duration_to_ms(group_state.interval),
                    evaluation_number: self.evaluation_number,
                    rule_id: &rule_id,
                    subscriptions: &self.subscriptions,
                    expression: rule.query().text(),
                    generator_url: OnceCell::new(),
                };
                let tracked = self.alerts.entry(rule_id.clone()).or_default();
                for alert in state.alerts.values() {
                    context.process_alert(tracked, alert, &mut due, &mut changed);
                }
            }
        }
        self.remove_absent(now_ms, rules, &mut due);

        if self.subscriptions.needs_groups {
            for ((file, group), changed) in changed {
                due.group_changes.push(Arc::new(GroupChange {
                    still_firing: self.other_firing_alerts(&file, &group, &changed, rules, now_ms),
                    file: file.into(),
                    group: group.into(),
                    changed,
                    external_url: rules.settings().external_url.trim_end_matches('/').into(),
                    external_labels: external_labels.clone(),
                }));
            }
        }
        due
    }

    /// Removes the alerts that are absent from this evaluation. If an absent alert was reported as
    /// firing, its rule must have been removed. The alert is then reported as inactive rather than
    /// resolved, because its condition may still hold.
    fn remove_absent(&mut self, now_ms: i64, rules: &Rules, due: &mut DueNotifications) {
        self.alerts.retain(|rule_id, alerts| {
            alerts.retain(|_, tracked| {
                if tracked.last_evaluation == self.evaluation_number {
                    return true;
                }
                if let Some(mut reported) = tracked.reported.take()
                    && !rules.is_silenced(&reported.alert, now_ms)
                {
                    reported.alert.state = AlertState::Inactive;
                    due.notices.push(rule_id.notice(now_ms, AlertState::Firing, &reported.alert));
                }
                false
            });
            !alerts.is_empty()
        });
    }

    /// Returns the group's firing alerts that are neither in `changed` nor silenced.
    fn other_firing_alerts(
        &self,
        file: &str,
        group: &str,
        changed: &[ReportedAlert],
        rules: &Rules,
        now_ms: i64,
    ) -> Vec<ReportedAlert> {
        let changed: HashSet<_> = changed.iter().map(ReportedAlert::identity).collect();
        let mut others = Vec::new();
        for (rule_id, alerts) in &self.alerts {
            if rule_id.file != file || rule_id.group != group {
                continue;
            }
            for reported in alerts.values().filter_map(|tracked| tracked.reported.as_ref()) {
                if !changed.contains(&reported.identity())
                    && !rules.is_silenced(&reported.alert, now_ms)
                {
                    others.push(reported.clone());
                }
            }
        }
        others
    }
}

impl RuleId {
    fn notice(&self, time_ms: i64, from: AlertState, alert: &Alert) -> Arc<Notice> {
        let RuleId { file, group, rule, .. } = self.clone();
        Arc::new(Notice { time_ms, file, group, rule, from, to: alert.state, alert: alert.clone() })
    }
}

/// The context for processing one rule's alerts in one evaluation.
struct RuleContext<'a> {
    now_ms: i64,
    rules: &'a Rules,
    dropped_alerts: &'a HashSet<Labels>,
    /// The external labels, which are added to each alert for Alertmanager.
    external_labels: &'a Labels,
    /// The evaluation interval of the rule's group.
    interval_ms: i64,
    evaluation_number: u64,
    rule_id: &'a RuleId,
    subscriptions: &'a Subscriptions,
    /// The rule's expression, as written.
    expression: &'a str,
    /// The link to that expression, which is built on first use.
    generator_url: OnceCell<Arc<str>>,
}

impl RuleContext<'_> {
    /// Returns the link to the rule's expression, in the format of Prometheus's graph page.
    fn generator_url(&self) -> Arc<str> {
        let build = || {
            let base = self.rules.settings().external_url.trim_end_matches('/');
            // Prometheus uses Go's form encoding, which writes a space as `+`.
            let query =
                encode_form([("g0.expr", self.expression), ("g0.tab", "1")]).replace("%20", "+");
            format!("{base}/graph?{query}").into()
        };
        self.generator_url.get_or_init(build).clone()
    }

    /// Updates the tracked state of `alert`, and adds any notifications about it to `due` and
    /// `changed`.
    fn process_alert(
        &self,
        tracked_alerts: &mut HashMap<Labels, TrackedAlert>,
        alert: &Alert,
        due: &mut DueNotifications,
        changed: &mut ChangesByGroup,
    ) {
        let is_firing = match alert.state {
            AlertState::Firing => true,
            AlertState::Resolved => false,
            AlertState::Pending | AlertState::Inactive => return,
        };
        let tracked = tracked_alerts.entry(alert.labels.clone()).or_insert_with(|| TrackedAlert {
            last_evaluation: 0,
            fired_at_ms: alert.fired_at_ms,
            reported: None,
            last_queued_ms: vec![None; self.subscriptions.resend_delays_ms.len()],
        });
        tracked.last_evaluation = self.evaluation_number;
        // An alert that has fired again is treated as a new one.
        if tracked.fired_at_ms != alert.fired_at_ms {
            tracked.fired_at_ms = alert.fired_at_ms;
            tracked.reported = None;
            tracked.last_queued_ms.fill(None);
        }

        // Check the alert against the silences at most once, and only if a notification is due.
        let silenced = OnceCell::new();
        let is_silenced = || *silenced.get_or_init(|| self.rules.is_silenced(alert, self.now_ms));
        // A resolved alert is normally reported only if it was reported as firing. After a restart,
        // it is unknown what the previous process reported. The first evaluation therefore reports
        // resolved alerts too, because a duplicate is better than a lost notification.
        let is_first_evaluation = self.evaluation_number == 1;
        let to_reported =
            || ReportedAlert { alert: alert.clone(), generator_url: self.generator_url() };
        let was_reported = tracked.reported.is_some();
        let should_notify = if is_firing && was_reported {
            // Repeat the report only if a full queue dropped it.
            self.dropped_alerts.contains(&alert.labels) && !is_silenced()
        } else if is_firing {
            tracked.reported = if is_silenced() { None } else { Some(to_reported()) };
            tracked.reported.is_some()
        } else if was_reported {
            tracked.reported = None;
            !is_silenced()
        } else {
            is_first_evaluation && alert.resolved_at_ms == Some(self.now_ms) && !is_silenced()
        };
        if should_notify {
            let from = if is_firing { AlertState::Pending } else { AlertState::Firing };
            due.notices.push(self.rule_id.notice(self.now_ms, from, alert));
            let group = (self.rule_id.file.clone(), self.rule_id.group.clone());
            changed.entry(group).or_default().push(to_reported());
        }

        // Queue the alert for each Alertmanager handler that is due to receive it.
        for (index, queued_ms) in tracked.last_queued_ms.iter_mut().enumerate() {
            let resend_delay_ms = self.subscriptions.resend_delays_ms[index];
            let is_due = match *queued_ms {
                None => is_firing || is_first_evaluation,
                // Resend if the alert has resolved since it was last sent, if the clock went
                // backwards so that the elapsed time is unknown, or if the delay has passed.
                Some(queued_ms) => {
                    alert.resolved_at_ms.is_some_and(|resolved| resolved > queued_ms)
                        || self.now_ms < queued_ms
                        || self.now_ms - queued_ms > resend_delay_ms
                }
            };
            if is_due && !is_silenced() {
                *queued_ms = Some(self.now_ms);
                due.postable_alerts[index]
                    .push(Arc::new(self.postable_alert(alert, resend_delay_ms)));
            }
        }
    }

    fn postable_alert(&self, alert: &Alert, resend_delay_ms: i64) -> PostableAlert {
        // Alertmanager resolves the alert at `ends_ms` unless it is resent. The factor 4 comes from
        // Prometheus, and keeps the alert valid even if two evaluations or deliveries fail.
        let validity_ms = 4_i64.saturating_mul(resend_delay_ms.max(self.interval_ms));
        let ends_ms = alert.resolved_at_ms.unwrap_or(self.now_ms.saturating_add(validity_ms));
        PostableAlert {
            labels: with_external_labels(&alert.labels, self.external_labels),
            annotations: alert.annotations.clone(),
            starts_ms: starts_ms(alert),
            ends_ms,
            generator_url: self.generator_url(),
            is_resolved: alert.state == AlertState::Resolved,
        }
    }
}

/// Returns notices for the alerts that became pending, or stopped being pending without firing.
fn pending_notices(evaluation: &Evaluation, rules: &Rules) -> Vec<Arc<Notice>> {
    let mut notices = Vec::new();
    for transition in &evaluation.transitions {
        let has_fired = !matches!(transition.to, AlertState::Pending | AlertState::Inactive);
        if !has_fired && !transition.is_silenced {
            notices.push(Arc::new(Notice {
                time_ms: transition.time_ms,
                file: file_of(transition, rules),
                group: transition.group.clone(),
                rule: transition.rule.clone(),
                from: transition.from,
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
