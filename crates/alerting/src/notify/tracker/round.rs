//! Opens and ends the incident of each alert after one evaluation, and builds its notifications.

use super::{DueNotifications, Subscriptions, TrackedAlert};
use crate::notify::faults::Faults;
use crate::notify::notification::{
    Notice, PostableAlert, ReportedAlert, fired_ms, starts_ms, with_diagnosis_in_summary,
    with_external_labels,
};
use crate::rules::incidents::{Identity, Incident, Ledger, Leftover, Progress};
use crate::rules::limits::RULE_OUTAGE_TOLERANCE;
use crate::rules::status::GroupState;
use crate::rules::{Alert, AlertState, Rule, Rules, duration_to_ms};
use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use tachometer_net::url::encode_form;
use tachometer_query::Labels;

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
pub(super) struct RuleContext<'a> {
    pub(super) group: &'a GroupState,
    pub(super) rule: &'a Rule,
    /// The link to the rule's expression, which is built on first use.
    pub(super) generator_url: OnceCell<Arc<str>>,
}

/// The processing of one evaluation.
pub(super) struct Round<'a> {
    pub(super) now_ms: i64,
    pub(super) rules: &'a Rules,
    pub(super) subscriptions: &'a Subscriptions,
    pub(super) ledger: &'a Ledger,
    pub(super) due: DueNotifications,
    pub(super) faults: &'a mut Faults,
    /// The changed alerts for webhooks.
    pub(super) changed: Vec<ReportedAlert>,
}

impl Round<'_> {
    fn track(&self, incident: Arc<Incident>, is_inherited: bool) -> TrackedAlert {
        let last_queued_ms = vec![None; self.subscriptions.resend_delays_ms.len()];
        TrackedAlert { incident, is_inherited, reported: None, last_queued_ms, fault: None }
    }

    /// Starts tracking the incidents that were loaded from a state file.
    pub(super) fn track_saved_incidents(&self, alerts: &mut BTreeMap<Labels, TrackedAlert>) {
        let incidents = self.ledger.incidents.lock();
        if incidents.len() > alerts.len() {
            for (labels, incident) in incidents.iter() {
                alerts.entry(labels.clone()).or_insert_with(|| self.track(incident.clone(), true));
            }
        }
    }

    pub(super) fn open_incident(&mut self, rule: &RuleContext<'_>, alert: &Alert) -> TrackedAlert {
        let own = (rule.group.file.clone(), rule.group.group.name().to_owned());
        let joined = self
            .subscriptions
            .needs_groups
            .then(|| self.faults.group_for(self.now_ms, alert, &own, self.rules));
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
    pub(super) fn process_alert(
        &mut self,
        rule: &RuleContext<'_>,
        tracked: &mut TrackedAlert,
        alert: &Alert,
    ) {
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
        let has_new_diagnosis =
            (is_firing || is_inherited) && tracked.follow_diagnosis(alert, self.rules);
        // Check the alert against the silences at most once, and only if a notification is due.
        let (rules, now_ms, silenced) = (self.rules, self.now_ms, OnceCell::new());
        let is_silenced = || *silenced.get_or_init(|| rules.is_silenced(alert, now_ms));
        if is_firing {
            if tracked.reported.is_none() && !is_silenced() {
                tracked.is_inherited = false;
                tracked.reported = Some(self.report(rule, tracked, alert, is_inherited));
            }
        } else if !was_over {
            tracked.incident.update(|progress| progress.is_over = true);
            tracked.is_inherited = false;
            // A silence does not hold back a resolution, or the incident would stay open.
            if tracked.reported.take().is_some() || is_inherited {
                self.report(rule, tracked, alert, false);
            }
        } else if std::mem::take(&mut tracked.is_inherited) {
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
    pub(super) fn end_unresolved(&mut self, tracked: &mut TrackedAlert) {
        let incident = tracked.incident.clone();
        let was_over = incident.read(|progress| progress.is_over);
        incident.update(|progress| progress.is_over = true);
        let inherited = || tracked.is_inherited.then(|| recall(&incident));
        let Some(mut last) = tracked.reported.take().or_else(inherited) else { return };
        if !was_over {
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
    pub(super) fn resolve_leftovers(&mut self, alerts: &BTreeMap<Labels, TrackedAlert>) {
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
        self.push_change(ReportedAlert { is_repeat, is_silenced: false, ..last });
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
        let fault = tracked.fault.clone();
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
