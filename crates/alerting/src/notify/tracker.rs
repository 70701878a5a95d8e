//! Tracks which alerts have been reported, and determines the notifications that are due after an
//! evaluation. The tracker only inspects and copies alerts, because it runs on the thread that
//! evaluates rules and must not delay that thread.
//!
//! As at its receivers, an alert is identified by its labels alone. If several rules have an alert
//! with the same labels, it fires for as long as any of them does.
//!
//! Alertmanager handlers follow Prometheus's `rules/alerting.go`: an alert is sent as soon as it
//! fires or resolves, and again after each resend delay until the rule manager discards it. Other
//! handlers receive only state changes. Silenced alerts are not sent. When a silence ends, the
//! alerts that it held back are sent to every handler if they are still firing. [`Faults`] decides
//! when webhooks get the changes of alerts about a cluster.

mod round;

use super::faults::{Changes, Fault, Faults};
use super::missed::Repeat;
use super::notification::{GroupChange, Notice, PostableAlert, ReportedAlert};
use super::pending;
use crate::rules::incidents::{GroupName, Incident, Ledger};
use crate::rules::{Alert, AlertState, Evaluation, Rules};
use round::{Round, RuleContext};
use std::cell::OnceCell;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use tachometer_diagnosis::Diagnosis;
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
    alerts: BTreeMap<Labels, TrackedAlert>,
    /// Holds the incident of each entry in `alerts`. `None` before the first evaluation.
    ledger: Option<Arc<Ledger>>,
    faults: Faults,
    /// The base URL for links, as of the latest evaluation.
    external_url: Arc<str>,
}

/// The notification state of one alert.
#[derive(Debug)]
struct TrackedAlert {
    incident: Arc<Incident>,
    /// Whether the incident began in an earlier process, and this one has not reported it yet.
    is_inherited: bool,
    /// A copy of the alert from when it was reported as firing. `None` until then, and again once
    /// the alert has resolved.
    reported: Option<ReportedAlert>,
    /// When the alert was last queued for each Alertmanager handler.
    last_queued_ms: Vec<Option<i64>>,
    /// The fault of the alert's latest diagnosis.
    fault: Option<Arc<Fault>>,
}

impl TrackedAlert {
    /// Takes over the diagnosis of `alert`, and returns whether its fault is new.
    fn follow_diagnosis(&mut self, alert: &Alert, rules: &Rules) -> bool {
        let diagnosis = Diagnosis::of(&alert.annotations);
        let stands = self.fault.as_ref().is_some_and(|fault| fault.outlasts(diagnosis));
        if !stands {
            self.fault = Fault::of(alert, rules).map(Arc::new);
        }
        let Some(fault) = &self.fault else { return false };
        if let Some(reported) = &mut self.reported {
            reported.alert.annotations = alert.annotations.clone();
            reported.fault = Some(fault.clone());
        }
        !stands
    }
}

impl Tracker {
    /// Returns the notifications that are due after this evaluation.
    pub(super) fn process_evaluation(
        &mut self,
        now_ms: i64,
        evaluation: &Evaluation,
        rules: &Rules,
    ) -> DueNotifications {
        let Tracker { subscriptions, alerts, ledger, faults, .. } = self;
        let ledger = ledger.get_or_insert_with(|| rules.ledgers.claim());
        let mut round = Round {
            now_ms,
            rules,
            subscriptions,
            ledger,
            due: DueNotifications::default(),
            faults,
            changed: Vec::new(),
        };
        round.due.postable_alerts.resize_with(subscriptions.resend_delays_ms.len(), Vec::new);
        let mut later_notices = Vec::new();
        if subscriptions.needs_pending {
            [round.due.notices, later_notices] = pending::notices(evaluation, rules);
        }

        round.track_saved_incidents(alerts);
        let current = leading_alerts(rules);
        for group in &rules.groups {
            for (rule, state) in group.group.rules().iter().zip(&group.rules) {
                let rule = RuleContext { group, rule, generator_url: OnceCell::new() };
                for alert in state.alerts.values() {
                    if current.get(&alert.labels).is_some_and(|lead| std::ptr::eq(*lead, alert)) {
                        let tracked = alerts.entry(alert.labels.clone());
                        let tracked = tracked.or_insert_with(|| round.open_incident(&rule, alert));
                        round.process_alert(&rule, tracked, alert);
                    }
                }
            }
        }
        let pending_again: HashSet<_> = (evaluation.transitions.iter())
            .filter(|change| (change.from, change.to) == (AlertState::Firing, AlertState::Pending))
            .map(|change| &change.alert.labels)
            .collect();
        let pending = OnceCell::<HashSet<_>>::new();
        let is_pending = |labels: &Labels| {
            let alerts = rules.alerts().filter(|(.., alert)| alert.state == AlertState::Pending);
            let all = pending.get_or_init(|| alerts.map(|(.., alert)| &alert.labels).collect());
            all.contains(labels) && !pending_again.contains(labels)
        };
        alerts.retain(|labels, tracked| {
            // After a long downtime, alerts start anew. One that fires continues its incident.
            let may_continue = || {
                tracked.is_inherited
                    && tracked.incident.read(|progress| !progress.is_over)
                    && (is_pending(labels) || rules.is_undecided(labels))
            };
            let is_kept =
                current.contains_key(labels) || rules.orphans.contains(labels) || may_continue();
            if !is_kept {
                round.end_unresolved(tracked);
                round.ledger.retire(labels, now_ms);
            }
            is_kept
        });
        round.resolve_leftovers(alerts);

        round.due.notices.extend(later_notices);
        let Round { mut due, changed, .. } = round;
        if self.subscriptions.needs_groups {
            for reported in self.alerts.values_mut().filter_map(|one| one.reported.as_mut()) {
                reported.is_silenced = rules.is_silenced(&reported.alert, now_ms);
            }
            self.external_url = rules.settings().external_url.trim_end_matches('/').into();
            let firing = self.alerts.values().filter_map(|tracked| tracked.reported.as_ref());
            let changes = self.faults.select(now_ms, changed, firing, rules);
            due.group_changes = self.group_changes(changes);
        }
        due
    }

    /// Returns whether the alert with these labels was last reported as firing.
    pub(super) fn is_firing(&self, labels: &Labels) -> bool {
        self.alerts.get(labels).is_some_and(|tracked| tracked.reported.is_some())
    }

    /// Reports those of the `missed` alerts again that are firing and not silenced, and the missed
    /// resolutions of alerts that do not fire again.
    pub(super) fn repeat(&self, now_ms: i64, missed: Repeat, rules: &Rules) -> DueNotifications {
        let (mut notices, mut changes) = (Vec::new(), Changes::new());
        for reported in missed.resolved.into_iter().filter(|it| !self.is_firing(&it.alert.labels)) {
            let group = reported.incident.identity.webhook_group();
            changes.entry(group).or_default().push(ReportedAlert { is_repeat: false, ..reported });
        }
        let firing =
            missed.firing.iter().filter_map(|labels| self.alerts.get(labels)?.reported.as_ref());
        for reported in firing.filter(|reported| !rules.is_silenced(&reported.alert, now_ms)) {
            let (identity, alert) = (&reported.incident.identity, &reported.alert);
            notices.push(Arc::new(Notice {
                time_ms: now_ms,
                file: identity.file.clone(),
                group: identity.group.clone(),
                rule: alert.labels.get("alertname").unwrap_or_default().to_owned(),
                from: AlertState::Pending,
                to: AlertState::Firing,
                alert: alert.clone(),
            }));
            let change = ReportedAlert { is_repeat: false, ..reported.clone() };
            changes.entry(identity.webhook_group()).or_default().push(change);
        }
        DueNotifications {
            postable_alerts: vec![Vec::new(); self.subscriptions.resend_delays_ms.len()],
            notices,
            group_changes: self.group_changes(changes),
        }
    }

    /// Returns the notifications that are due because the notifier stops.
    pub(super) fn flush(&mut self) -> DueNotifications {
        let changes = self.faults.flush();
        DueNotifications {
            postable_alerts: vec![Vec::new(); self.subscriptions.resend_delays_ms.len()],
            notices: Vec::new(),
            group_changes: self.group_changes(changes),
        }
    }

    /// Adds each group's other firing alerts to its changes.
    fn group_changes(&self, changes: Changes) -> Vec<Arc<GroupChange>> {
        let complete = |(name, changed): (GroupName, Vec<ReportedAlert>)| {
            let changed_labels: HashSet<_> = changed.iter().map(|one| &one.alert.labels).collect();
            let is_other = |reported: &&ReportedAlert| {
                reported.incident.identity.is_sent_in(&name)
                    && !changed_labels.contains(&reported.alert.labels)
                    && !reported.is_silenced
            };
            let firing = self.alerts.values().filter_map(|tracked| tracked.reported.as_ref());
            let still_firing: Vec<_> = firing.filter(is_other).cloned().collect();
            Arc::new(GroupChange {
                file: name.0.into(),
                group: name.1.into(),
                headlines: self.faults.headlines(&changed, &still_firing),
                changed,
                still_firing,
                external_url: self.external_url.clone(),
            })
        };
        changes.into_iter().map(complete).collect()
    }
}

/// Returns the firing and resolved alerts by their labels. Of those with the same labels, the first
/// firing one is chosen, or else the one that resolved last.
fn leading_alerts(rules: &Rules) -> HashMap<&Labels, &Alert, foldhash::fast::RandomState> {
    let end_ms = |alert: &Alert| alert.resolved_at_ms.unwrap_or(i64::MAX);
    let mut leading = HashMap::default();
    for (.., alert) in rules.alerts() {
        if matches!(alert.state, AlertState::Firing | AlertState::Resolved) {
            let lead: &mut &Alert = leading.entry(&alert.labels).or_insert(alert);
            if end_ms(alert) > end_ms(lead) {
                *lead = alert;
            }
        }
    }
    leading
}
