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
//! when webhooks get the changes of alerts that have a diagnosis.

use super::faults::{Changes, FaultId, Faults};
use super::notification::{
    GroupChange, Notice, PostableAlert, ReportedAlert, fired_ms, starts_ms,
    with_diagnosis_in_summary, with_external_labels,
};
use super::pending;
use crate::rules::incidents::{GroupName, Identity, Incident, Ledger, Leftover, Progress};
use crate::rules::status::{Diagnosis, GroupState};
use crate::rules::{Alert, AlertState, Evaluation, Rule, Rules, duration_to_ms};
use std::cell::OnceCell;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use tachometer_net::url::encode_form;
use tachometer_query::Labels;
use tachometer_support::limits::RULE_OUTAGE_TOLERANCE;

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
    /// The fault and the cause of the alert's latest diagnosis.
    diagnosed: Option<(FaultId, String)>,
}

impl TrackedAlert {
    /// Takes over the diagnosis of `alert`, and returns whether its fault or its cause is new.
    fn follow_diagnosis(&mut self, alert: &Alert) -> bool {
        if let Some(reported) = &mut self.reported
            && let [Some(old), Some(new)] =
                [&reported.alert, alert].map(|it| Diagnosis::of(&it.annotations))
            && old.fault() == new.fault()
        {
            reported.alert.annotations = alert.annotations.clone();
            return false;
        }
        // An alert stays with its fault if the evidence fades so far that nothing is named.
        let replaces = |new: &Diagnosis<'_>| {
            self.diagnosed.is_none() || new.node.is_some() || new.cause != "unknown"
        };
        let cause =
            Diagnosis::of(&alert.annotations).filter(replaces).map(|new| new.cause.to_owned());
        let latest = FaultId::of(alert).zip(cause);
        let is_new = latest.is_some() && latest != self.diagnosed;
        if is_new {
            self.diagnosed = latest;
        }
        if let (Some(reported), Some((fault, _))) = (&mut self.reported, &self.diagnosed) {
            reported.alert.annotations = alert.annotations.clone();
            reported.fault = Some(fault.clone());
        }
        is_new
    }
}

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
        let Tracker { subscriptions, alerts, ledger, faults, .. } = self;
        let ledger = ledger.get_or_insert_with(|| rules.ledgers.claim());
        let mut round = Round {
            now_ms,
            rules,
            dropped_alerts,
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
            let changes = self.faults.select(now_ms, changed, firing, dropped_alerts);
            due.group_changes = self.group_changes(changes);
        }
        due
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

/// Rebuilds the report with which another process opened `incident`.
fn recall(incident: &Arc<Incident>) -> ReportedAlert {
    let Identity { labels, starts_ms, .. } = &incident.identity;
    let mut alert = Alert::new(labels.clone(), AlertState::Firing, *starts_ms);
    alert.fired_at_ms = Some(*starts_ms);
    ReportedAlert {
        alert,
        generator_url: "".into(),
        incident: incident.clone(),
        is_repeat: true,
        fault: None,
        is_silenced: false,
    }
}

/// The rule whose alerts are being processed.
struct RuleContext<'a> {
    group: &'a GroupState,
    rule: &'a Rule,
    /// The link to the rule's expression, which is built on first use.
    generator_url: OnceCell<Arc<str>>,
}

/// The processing of one evaluation.
struct Round<'a> {
    now_ms: i64,
    rules: &'a Rules,
    dropped_alerts: &'a HashSet<Labels>,
    subscriptions: &'a Subscriptions,
    ledger: &'a Ledger,
    due: DueNotifications,
    faults: &'a mut Faults,
    /// The changed alerts for webhooks.
    changed: Vec<ReportedAlert>,
}

impl Round<'_> {
    fn track(&self, incident: Arc<Incident>, is_inherited: bool) -> TrackedAlert {
        let last_queued_ms = vec![None; self.subscriptions.resend_delays_ms.len()];
        TrackedAlert { incident, is_inherited, reported: None, last_queued_ms, diagnosed: None }
    }

    /// Starts tracking the incidents that were loaded from a state file.
    fn track_saved_incidents(&self, alerts: &mut BTreeMap<Labels, TrackedAlert>) {
        let incidents = self.ledger.incidents.lock();
        if incidents.len() > alerts.len() {
            for (labels, incident) in incidents.iter() {
                alerts.entry(labels.clone()).or_insert_with(|| self.track(incident.clone(), true));
            }
        }
    }

    fn open_incident(&mut self, rule: &RuleContext<'_>, alert: &Alert) -> TrackedAlert {
        let own = (rule.group.file.clone(), rule.group.group.name().to_owned());
        let joined = self.subscriptions.needs_groups.then(|| self.faults.group_for(alert, &own));
        let identity = Identity {
            labels: alert.labels.clone(),
            sender: with_external_labels(
                &self.rules.settings().external_labels,
                &self.subscriptions.default_external_labels,
            ),
            joined_group: joined.filter(|joined| *joined != own),
            file: own.0,
            group: own.1,
            starts_ms: fired_ms(alert),
        };
        // An alert that is already resolved was restored without its incident. If it has only just
        // resolved, that is reported, because a duplicate is better than a lost notification.
        let is_over = alert.resolved_at_ms.is_some_and(|time_ms| time_ms != self.now_ms);
        let incident = self.ledger.insert(identity, Progress { is_over, ..Progress::default() });
        self.track(incident, alert.state == AlertState::Resolved)
    }

    /// Updates the tracked state of `alert`, and adds any notifications about it.
    fn process_alert(&mut self, rule: &RuleContext<'_>, tracked: &mut TrackedAlert, alert: &Alert) {
        let is_firing = alert.state == AlertState::Firing;
        let (was_over, is_open_somewhere) =
            tracked.incident.read(|progress| (progress.is_over, !progress.open_at.is_empty()));
        if is_firing && was_over {
            if tracked.is_inherited && is_open_somewhere {
                // The earlier process did not deliver the resolution, so the incident continues.
                tracked.incident.update(|progress| progress.is_over = false);
            } else {
                self.ledger.retire(&alert.labels, self.now_ms);
                *tracked = self.open_incident(rule, alert);
            }
        }

        let is_inherited = tracked.is_inherited;
        let has_new_diagnosis = (is_firing || is_inherited) && tracked.follow_diagnosis(alert);
        // Check the alert against the silences at most once, and only if a notification is due.
        let (rules, now_ms, silenced) = (self.rules, self.now_ms, OnceCell::new());
        let is_silenced = || *silenced.get_or_init(|| rules.is_silenced(alert, now_ms));
        if is_firing {
            // Repeat a report only if a full queue dropped it.
            let is_due = tracked.reported.is_none() || self.dropped_alerts.contains(&alert.labels);
            if is_due && !is_silenced() {
                tracked.is_inherited = false;
                tracked.reported = Some(self.report(rule, tracked, alert, is_inherited));
            }
        } else if !was_over {
            tracked.incident.update(|progress| progress.is_over = true);
            tracked.is_inherited = false;
            if (tracked.reported.take().is_some() || is_inherited) && !is_silenced() {
                self.report(rule, tracked, alert, false);
            }
        } else if std::mem::take(&mut tracked.is_inherited) && !is_silenced() {
            self.push_change(self.to_reported(rule, tracked, alert, true));
        }

        // Queue the alert for each Alertmanager handler that is due to receive it.
        for (index, queued_ms) in tracked.last_queued_ms.iter_mut().enumerate() {
            let resend_delay_ms = self.subscriptions.resend_delays_ms[index];
            let is_due = match *queued_ms {
                None => is_firing || is_inherited,
                // Resend if the alert has resolved since it was last sent, if the clock went
                // backwards so that the elapsed time is unknown, if the delay has passed, or if
                // the diagnosis has changed.
                Some(queued_ms) => {
                    alert.resolved_at_ms.is_some_and(|resolved| resolved > queued_ms)
                        || now_ms < queued_ms
                        || now_ms - queued_ms > resend_delay_ms
                        || has_new_diagnosis
                }
            };
            if is_due && !is_silenced() {
                *queued_ms = Some(now_ms);
                let postable = self.to_postable(rule, &tracked.incident, alert, resend_delay_ms);
                self.due.postable_alerts[index].push(Arc::new(postable));
            }
        }
    }

    /// Ends an incident whose alert has not resolved: it is gone, or it is pending again. The
    /// condition may still hold, so logs and callbacks are told that the alert is inactive. Webhooks
    /// have no such state, so it is resolved for them.
    fn end_unresolved(&mut self, tracked: &mut TrackedAlert) {
        let incident = tracked.incident.clone();
        let was_over = incident.read(|progress| progress.is_over);
        incident.update(|progress| progress.is_over = true);
        let inherited = || tracked.is_inherited.then(|| recall(&incident));
        let Some(mut last) = tracked.reported.take().or_else(inherited) else { return };
        if !was_over && !self.rules.is_silenced(&last.alert, self.now_ms) {
            last.alert.state = AlertState::Inactive;
            let Identity { file, group, .. } = &incident.identity;
            self.push_notice(file, group, AlertState::Firing, &last.alert);
        }
        // If the incident was already over, the earlier process may not have delivered that.
        self.push_resolution(last, was_over);
    }

    /// Resolves the leftovers of other processes once their alerts no longer fire, and forgets
    /// those that no webhook has open. If a webhook has refused a resolution, the incident is kept
    /// for [`RULE_OUTAGE_TOLERANCE`], so that a restart in that time sends it again.
    fn resolve_leftovers(&mut self, alerts: &BTreeMap<Labels, TrackedAlert>) {
        let (ledger, now_ms) = (self.ledger, self.now_ms);
        ledger.leftovers.lock().retain_mut(|Leftover { incident, resolved_ms }| {
            let latest = alerts.get(&incident.identity.labels);
            let has_ended = latest.is_none_or(|one| one.incident.read(|progress| progress.is_over));
            if resolved_ms.is_none() && has_ended {
                *resolved_ms = Some(now_ms);
                incident.update(|progress| progress.is_over = true);
                self.push_resolution(recall(incident), true);
            }
            let age_ms = now_ms.saturating_sub(resolved_ms.unwrap_or(now_ms));
            // Any other reference is a notification that is still to be delivered.
            Arc::strong_count(incident) > 1
                || (age_ms < duration_to_ms(RULE_OUTAGE_TOLERANCE)
                    && incident.read(|progress| !progress.open_at.is_empty()))
        });
    }

    fn push_resolution(&mut self, mut last: ReportedAlert, is_repeat: bool) {
        last.alert.state = AlertState::Resolved;
        last.alert.resolved_at_ms = Some(self.now_ms);
        if !self.rules.is_silenced(&last.alert, self.now_ms) {
            self.push_change(ReportedAlert { is_repeat, is_silenced: false, ..last });
        }
    }

    /// Reports to logs, callbacks and webhooks that `alert` has fired or resolved.
    fn report(
        &mut self,
        rule: &RuleContext<'_>,
        tracked: &TrackedAlert,
        alert: &Alert,
        is_repeat: bool,
    ) -> ReportedAlert {
        let reported = self.to_reported(rule, tracked, alert, is_repeat);
        let from = if reported.is_firing() { AlertState::Pending } else { AlertState::Firing };
        self.push_notice(&rule.group.file, rule.group.group.name(), from, alert);
        self.push_change(reported.clone());
        reported
    }

    fn push_notice(&mut self, file: &str, group: &str, from: AlertState, alert: &Alert) {
        self.due.notices.push(Arc::new(Notice {
            time_ms: self.now_ms,
            file: file.to_owned(),
            group: group.to_owned(),
            rule: alert.labels.get("alertname").unwrap_or_default().to_owned(),
            from,
            to: alert.state,
            alert: alert.clone(),
        }));
    }

    fn push_change(&mut self, reported: ReportedAlert) {
        if self.subscriptions.needs_groups {
            self.changed.push(reported);
        }
    }

    /// Returns the link to the rule's expression, in the format of Prometheus's graph page.
    fn generator_url(&self, rule: &RuleContext<'_>) -> Arc<str> {
        let build = || {
            let base = self.rules.settings().external_url.trim_end_matches('/');
            let query = encode_form([("g0.expr", rule.rule.query().text()), ("g0.tab", "1")]);
            // Prometheus uses Go's form encoding, which writes a space as `+`.
            format!("{base}/graph?{}", query.replace("%20", "+")).into()
        };
        rule.generator_url.get_or_init(build).clone()
    }

    fn to_reported(
        &self,
        rule: &RuleContext<'_>,
        tracked: &TrackedAlert,
        alert: &Alert,
        is_repeat: bool,
    ) -> ReportedAlert {
        let (alert, incident) = (alert.clone(), tracked.incident.clone());
        let fault = tracked.diagnosed.as_ref().map(|(fault, _)| fault.clone());
        let generator_url = self.generator_url(rule);
        ReportedAlert { alert, generator_url, incident, is_repeat, fault, is_silenced: false }
    }

    fn to_postable(
        &self,
        rule: &RuleContext<'_>,
        incident: &Incident,
        alert: &Alert,
        resend_delay_ms: i64,
    ) -> PostableAlert {
        // Alertmanager resolves the alert at `ends_ms` unless it is resent. The factor 4 comes from
        // Prometheus, and keeps the alert valid even if two evaluations or deliveries fail.
        let interval_ms = duration_to_ms(rule.group.interval);
        let validity_ms = 4_i64.saturating_mul(resend_delay_ms.max(interval_ms));
        let ends_ms = alert.resolved_at_ms.unwrap_or(self.now_ms.saturating_add(validity_ms));
        PostableAlert {
            labels: with_external_labels(&alert.labels, &incident.identity.sender),
            annotations: with_diagnosis_in_summary(&alert.annotations),
            starts_ms: starts_ms(alert, incident, Some(ends_ms)),
            ends_ms,
            generator_url: self.generator_url(rule),
            is_resolved: alert.state == AlertState::Resolved,
        }
    }
}
